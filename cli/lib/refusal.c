#include "cli/lib/refusal.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "api/status.h"
#include "base/mem.h"
#include "cli/lib/kvd.h"
#include "cli/lib/tls_explain.h"

/* Texts that are not in status.def. etcd's Lock and Election services pass on internal
 * errors, whose wording differs from that of the other services. */
static const struct {
    const char *text;
    enum refusal refusal;
} other_texts[] = {
    {"election: no leader", REFUSAL_ELECTION_NO_LEADER},
    {"election: not leader", REFUSAL_ELECTION_NOT_LEADER},
    {"mutex: session is expired", REFUSAL_SESSION_EXPIRED},
    {"etcdserver: leader changed", REFUSAL_LEADER_CHANGED},
    {"etcdserver: request timed out, waiting for the applied index took too long",
     REFUSAL_TIMEOUT},
    {"the stream was reset: REFUSED_STREAM", REFUSAL_STREAM_REFUSED},
    {"context canceled", REFUSAL_CANCELED},
    {"lease not found", REFUSAL_LEASE_NOT_FOUND},
    {"mvcc: required revision has been compacted", REFUSAL_COMPACTED},
    {"auth: invalid auth token", REFUSAL_INVALID_AUTH_TOKEN},
    {"auth: revision in header is old", REFUSAL_AUTH_OLD_REVISION},
    {"auth: permission denied", REFUSAL_PERMISSION_DENIED},
};

/* Texts that continue with details, which may quote a user's keys. */
static const struct {
    const char *start;
    enum grpc_code code;
    enum refusal refusal;
} detailed_texts[] = {
    {"kvd: this would be a deadlock", GRPC_FAILED_PRECONDITION, REFUSAL_DEADLOCK},
    {"kvd: prefix quota exceeded", GRPC_RESOURCE_EXHAUSTED, REFUSAL_PREFIX_QUOTA},
    {"kvd: prefix is throttled", GRPC_RESOURCE_EXHAUSTED, REFUSAL_PREFIX_THROTTLED},
    {"kvd: the cluster cannot connect to the new member", GRPC_FAILED_PRECONDITION,
     REFUSAL_ENROLL_UNREACHABLE},
    {"grpc: received message larger than max", GRPC_RESOURCE_EXHAUSTED,
     REFUSAL_MESSAGE_TOO_LARGE},
    {"grpc: error unmarshalling request", GRPC_INTERNAL, REFUSAL_INVALID_REQUEST},
    {"etcdserver: bad leader transferee", GRPC_FAILED_PRECONDITION,
     REFUSAL_BAD_LEADER_TRANSFEREE},
};

_Static_assert((int)REFUSAL_ELECTION_NO_LEADER == (int)API_NSTATUS,
               "enum refusal must begin with enum api_status");
_Static_assert((int)REFUSAL_OTHER <= (int)CAUSE_REFUSAL, "a refusal must fit its bits");

static bool starts_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

/* Skips the "rpc error: code = Name desc = " that Go puts before a nested status. */
static const char *unwrap(const char *text)
{
    static const char code[] = "rpc error: code = ";
    static const char desc[] = " desc = ";
    const char *rest;

    if (!starts_with(text, code)) {
        return text;
    }
    rest = text + strlen(code);
    rest += strcspn(rest, " ");
    return starts_with(rest, desc) ? rest + strlen(desc) : text;
}

enum refusal refusal_of(const char *text)
{
    text = unwrap(text);
    for (int status = 0; status < API_NSTATUS; status++) {
        if (strcmp(text, api_status_text((enum api_status)status)) == 0) {
            return (enum refusal)status;
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(other_texts); i++) {
        if (strcmp(text, other_texts[i].text) == 0) {
            return other_texts[i].refusal;
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(detailed_texts); i++) {
        if (starts_with(text, detailed_texts[i].start)) {
            return detailed_texts[i].refusal;
        }
    }
    return REFUSAL_OTHER;
}

enum refusal refusal_of_start(const char *text)
{
    enum refusal found = REFUSAL_INVALID_REQUEST;
    size_t longest = 0;

    for (int i = API_OK + 1; i < API_NSTATUS; i++) {
        const char *known = api_status_text((enum api_status)i);

        if (strlen(known) > longest && starts_with(text, known)) {
            found = (enum refusal)i;
            longest = strlen(known);
        }
    }
    return found;
}

int refusal_explain(struct err *err, const char *method, int grpc_code, const char *text)
{
    static const char *const advice[REFUSAL_OTHER + 1] = {
        [REFUSAL_NO_LEADER] = "a majority of the members must be running and connected",
        [REFUSAL_TOKEN_KEYS_UNAVAILABLE] = "see token-issuers-failed in the server log",
        [REFUSAL_UNHEALTHY] =
            ("nothing was changed: members must have been connected for 5 seconds; "
             "start any that are down, wait, and repeat the command"),
        [REFUSAL_NOT_ENOUGH_STARTED] = ("nothing was changed: start the member that was "
                                        "added last, wait until it has "
                                        "joined, and repeat the command"),
        [REFUSAL_USER_EMPTY] =
            "authentication is enabled; specify a user (kvctl: --user)",
        [REFUSAL_NO_SPACE] = ("free space with kvctl del and kvctl compaction, or raise "
                              "--quota-backend-bytes on each member"),
    };
    enum refusal refusal = refusal_of(text);
    const char *hint = advice[refusal];

    return err_set_cause(err, ERR_REFUSED, (int)refusal, "%s: %s (%s)%s%s", method, text,
                         grpc_code_name(grpc_code), hint != NULL ? "; " : "",
                         hint != NULL ? hint : "");
}

/* ---- causes ---- */

enum refusal refusal_in(const struct err *err)
{
    return (enum refusal)(err->cause & CAUSE_REFUSAL);
}

bool refusal_txn_too_large(int rc, const struct err *err)
{
    enum refusal refusal = rc == 0 || rc == ERR_UNKNOWN ? REFUSAL_OK : refusal_in(err);

    return rc == ERR_TOO_BIG || refusal == REFUSAL_TOO_MANY_OPS ||
           refusal == REFUSAL_TOO_MUCH_WORK || refusal == REFUSAL_REQUEST_TOO_LARGE ||
           refusal == REFUSAL_MESSAGE_TOO_LARGE;
}

int err_set_cause(struct err *err, int code, int cause, const char *format, ...)
{
    struct err result = {.code = code, .cause = cause};
    va_list args;

    va_start(args, format);
    vsnprintf(result.text, sizeof(result.text), format, args);
    va_end(args);
    err_one_line(result.text);
    if (err != NULL) {
        *err = result;
    }
    return code;
}

const char *refusal_after_quote(const struct err *err, const struct err *quoted)
{
    const char *at = strstr(err->text, quoted->text);

    return at != NULL ? at + strlen(quoted->text) : NULL;
}

int cause_merge(int earlier, int later)
{
    return later | ((later & CAUSE_REFUSAL) != 0 ? earlier & ~CAUSE_REFUSAL : earlier);
}

/* ---- struct kvd_error ---- */

/* Returns the last " (Code)" that ends the message or precedes a semicolon, or NULL. */
static const char *find_code(const char *message, int *code)
{
    const char *last = NULL;

    for (const char *at = strstr(message, " ("); at != NULL; at = strstr(at + 1, " (")) {
        for (int i = 1; i < GRPC_NCODES; i++) {
            const char *name = grpc_code_name(i);
            size_t len = 2 + strlen(name);

            if (starts_with(at + 2, name) && at[len] == ')' &&
                (at[len + 1] == '\0' || at[len + 1] == ';')) {
                last = at;
                *code = i;
            }
        }
    }
    return last;
}

/* Returns what follows the next "Method: " that starts a part of the message, or NULL. */
static const char *after_method(const char *message, const char *from)
{
    for (const char *at = from; *at != '\0'; at++) {
        bool starts_part =
            at == message || (at - message >= 2 && starts_with(at - 2, ": "));
        const char *end = at;

        if (!starts_part || !isupper((unsigned char)*at)) {
            continue;
        }
        while (isalpha((unsigned char)*end)) {
            end++;
        }
        if (starts_with(end, ": ")) {
            return end + 2;
        }
    }
    return NULL;
}

/* A detailed text may have been cut off before its code. */
static bool fits_code(enum refusal refusal, int code)
{
    for (size_t i = 0; i < ARRAY_LEN(detailed_texts); i++) {
        if (detailed_texts[i].refusal == refusal) {
            return code == GRPC_OK || code == GRPC_UNKNOWN ||
                   code == (int)detailed_texts[i].code;
        }
    }
    return code != GRPC_OK;
}

enum refusal refusal_in_public(const struct kvd_error *error)
{
    static const char watch[] = "Watch: ";
    const char *message = error->text;
    int code = GRPC_OK;
    const char *end = find_code(message, &code);

    for (const char *at = after_method(message, message); at != NULL;
         at = after_method(message, at)) {
        bool is_watch = (size_t)(at - message) >= strlen(watch) &&
                        starts_with(at - strlen(watch), watch);
        bool has_code = end != NULL && at < end;
        char text[ERR_TEXT_MAX];
        enum refusal refusal;

        snprintf(text, sizeof(text), "%.*s",
                 has_code ? (int)(end - at) : ERR_TEXT_MAX - 1, at);
        refusal = refusal_of(text);
        if (refusal != REFUSAL_OK && refusal != REFUSAL_OTHER &&
            (is_watch || fits_code(refusal, has_code ? code : GRPC_OK))) {
            return refusal;
        }
    }
    return end != NULL ? REFUSAL_OTHER : REFUSAL_OK;
}

int cause_of_public(const struct kvd_error *error)
{
    return (int)refusal_in_public(error) |
           (strstr(error->text, TLS_TEXT_UNKNOWN_CA) != NULL ? CAUSE_UNKNOWN_CA : 0);
}

int err_from_public(struct err *err, int code, const struct kvd_error *error)
{
    return err_set_cause(err, code, cause_of_public(error), "%s", error->text);
}

bool refusal_names_option(const struct kvd_error *error)
{
    return strstr(error->text, "(kvctl: --") != NULL;
}
