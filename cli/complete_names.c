/* A table maps each placeholder of a usage line to a source of names. Because the user is
 * waiting, requests go to any member, use short timeouts and never prompt for a
 * password. */
#include "cli/complete_names.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/prefix.h"
#include "cli/context.h"
#include "cli/lib/socket.h"
#include "cli/print/key_range.h"
#include "cli/print/quote.h"

#define DIAL_MS    300
#define ANSWER_MS  500 /* for the whole completion */
#define KEYS_SHOWN 100

struct names {
    struct session *session;
    struct kvd_client *client;
    const char *first;
    const char *typed;
    const char *lead;
    size_t hidden; /* if nonzero, offer only directories, without this many leading bytes
                      or the slash */
};

static void offer(const struct names *names, struct slice name)
{
    char *plain = quote_unless_plain(name);

    /* Skip names that need quoting. */
    if (plain[0] != '"' && slice_starts_with(name, slice_str(names->typed))) {
        size_t len = strlen(plain);

        if (names->hidden == 0) {
            printf("%s%s\t\n", names->lead, plain);
        } else if (plain[len - 1] == '/') {
            printf("%s%.*s\t\n", names->lead, (int)(len - names->hidden - 1),
                   plain + names->hidden);
        }
    }
    free(plain);
}

/* ---- keys, with "/" as a directory separator ---- */

/* Returns the first key from `from` on if it has the typed prefix; else NULL. */
static struct kvd_result *first_key(const struct names *names, struct slice from)
{
    static const struct kvd_get_options options = {
        .limit = 1, .keys_only = true, .serializable = true};
    /* The user may lack permission to read beyond the prefix. */
    ProtobufCBinaryData end =
        key_range_of_prefix(slice_str(names->typed), &names->session->arena).range_end;
    struct kvd_keys keys = {end.data[0] != 0 ? KVD_UNTIL : KVD_FROM,
                            {from.ptr, from.len},
                            {end.data, end.len}};
    struct kvd_result *found;

    if (kvd_get(names->client, keys, &options, &found, NULL) != 0) {
        return NULL;
    }
    if (found->n_kvs == 0) {
        kvd_result_free(found);
        return NULL;
    }
    return found;
}

/* Offers each key up to its next slash, and skips the other keys with that prefix. */
static void offer_keys(const struct names *names)
{
    int64_t until_ms = clock_ms() + ANSWER_MS;
    struct arena *arena = &names->session->arena;
    size_t typed = strlen(names->typed);
    struct slice from = arena_dup(arena, slice_str(names->typed));
    struct kvd_result *found;

    if (typed == 0) {
        from = slice_of("", 1);
    }
    for (int i = 0; i < KEYS_SHOWN && clock_ms() < until_ms &&
                    (found = first_key(names, from)) != NULL;
         i++) {
        struct slice key = slice_of(found->kvs[0].key.ptr, found->kvs[0].key.len);
        const uint8_t *slash = memchr(key.ptr + typed, '/', key.len - typed);
        uint8_t *next = arena_alloc(arena, key.len + 1);

        key.len = slash != NULL ? (size_t)(slash + 1 - key.ptr) : key.len;
        offer(names, key);
        memcpy(next, key.ptr, key.len);
        next[key.len] = '\0';
        if (slash != NULL) {
            next[key.len - 1]++;
        }
        from = slice_of(next, key.len + (slash == NULL));
        kvd_result_free(found);
    }
}

/* Offers the IDs of the first argument's releases, derived from their keys. */
static void offer_releases(const struct names *names)
{
    struct names keys = *names;
    const char *first = names->first != NULL ? names->first : "";
    size_t len = strlen(first);

    len -= len > 0 && first[len - 1] == '/';
    keys.typed = mem_printf("%.*s/releases/%s", (int)len, first, names->typed);
    keys.hidden = strlen(keys.typed) - strlen(names->typed);
    offer_keys(&keys);
}

/* ---- other names ---- */

static void offer_texts(const struct names *names, char *const *texts, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        offer(names, slice_str(texts[i]));
    }
}

static void offer_users(const struct names *names)
{
    Etcdserverpb__AuthUserListRequest request =
        ETCDSERVERPB__AUTH_USER_LIST_REQUEST__INIT;
    const Etcdserverpb__AuthUserListResponse *res;

    if (session_call(names->session, &client_user_list, &request.base, &res, NULL) == 0) {
        offer_texts(names, res->users, res->n_users);
    }
}

static void offer_roles(const struct names *names)
{
    Etcdserverpb__AuthRoleListRequest request =
        ETCDSERVERPB__AUTH_ROLE_LIST_REQUEST__INIT;
    const Etcdserverpb__AuthRoleListResponse *res;

    if (session_call(names->session, &client_role_list, &request.base, &res, NULL) == 0) {
        offer_texts(names, res->roles, res->n_roles);
    }
}

static void offer_members(const struct names *names)
{
    Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
    const Etcdserverpb__MemberListResponse *res;

    if (session_call(names->session, &client_member_list, &request.base, &res, NULL) ==
        0) {
        for (size_t i = 0; i < res->n_members; i++) {
            offer(names, slice_str(res->members[i]->name));
        }
    }
}

static void offer_locks(const struct names *names)
{
    struct kvd_locks *locks;

    if (kvd_lock_list(names->client, kvd_str(names->typed), KEYS_SHOWN, &locks, NULL) ==
        0) {
        for (size_t i = 0; i < locks->n_locks; i++) {
            offer(names, slice_of(locks->locks[i].name.ptr, locks->locks[i].name.len));
        }
        kvd_locks_free(locks);
    }
}

static void offer_leases(const struct names *names)
{
    struct kvd_lease_ids *leases;

    if (kvd_lease_list(names->client, &leases, NULL) == 0) {
        for (size_t i = 0; i < leases->n_ids; i++) {
            char id[32];

            snprintf(id, sizeof(id), "%016llx", (unsigned long long)leases->ids[i]);
            offer(names, slice_str(id));
        }
        kvd_lease_ids_free(leases);
    }
}

static void offer_contexts(const struct names *names)
{
    struct contexts contexts;
    const char *name;
    json_t *context;

    if (contexts_open(&contexts, &(struct err){0}) == 0) {
        json_object_foreach(contexts.all, name, context)
        {
            offer(names, slice_str(name));
        }
    }
    contexts_close(&contexts);
}

/* ---- dispatch ---- */

static const struct {
    const char *usage;
    const char *group; /* prefix of the command name; "": all */
    const char *kind;
    void (*offer)(const struct names *names); /* NULL: the shell completes them */
} rows[] = {
    {"FILE", "", "files", NULL},
    {"FILE|BACKUP_DIR", "", "files", NULL},
    {"TOKEN|FILE|-", "", "files", NULL},
    {"USER|ID...", "", "words", offer_users},
    {"BACKUP_DIR", "", "folders", NULL},
    {"DIR", "", "folders", NULL},
    {"KEY", "", "keys", offer_keys},
    {"RANGE_END", "", "keys", offer_keys},
    {"PREFIX", "", "keys", offer_keys},
    {"TARGET", "release ", "keys", offer_keys},
    {"SOURCE", "cp", "keys", offer_keys},
    {"TARGET", "cp", "keys", offer_keys},
    {"SOURCE", "mv", "keys", offer_keys},
    {"TARGET", "mv", "keys", offer_keys},
    {"MEMBER", "", "words", offer_members},
    {"OLD", "member ", "words", offer_members},
    {"NAME|ID", "alarm ", "words", offer_members},
    {"USER", "", "words", offer_users},
    {"ROLE", "", "words", offer_roles},
    {"NAME", "user ", "words", offer_users},
    {"NAME", "role ", "words", offer_roles},
    {"NAME", "lock", "words", offer_locks},
    {"NAME", "elect", "words", offer_locks},
    {"NAME", "why", "words", offer_locks},
    {"ID", "release ", "words", offer_releases},
    {"FROM", "release ", "words", offer_releases},
    {"TO", "release ", "words", offer_releases},
    {"ID", "lease ", "words", offer_leases},
    {"ID", "put", "words", offer_leases},
};

/* Returns false if connecting fails or would prompt for a password. */
static bool open_client(struct names *names)
{
    struct settings *set = &names->session->settings;

    set->dial_timeout_ms = DIAL_MS;
    set->command_timeout_ms = ANSWER_MS;
    return context_select(names->session, CONTEXT_INHERIT | CONTEXT_CURRENT,
                          &(struct err){0}) == 0 &&
           (set->user == NULL || set->password != NULL || set->password_file != NULL ||
            strchr(set->user, ':') != NULL) &&
           session_configure(names->session, NULL) == 0 &&
           session_kvd(names->session, &names->client, NULL) == EXIT_OK;
}

bool complete_names(const struct typed_name *typed)
{
    const char *name = typed->command != NULL ? typed->command->name : "";
    struct names names = {.session = typed->session,
                          .first = typed->first,
                          .typed = typed->typed,
                          .lead = typed->lead};

    if (strcmp(typed->usage, "CONTEXT") == 0) {
        puts("words");
        offer_contexts(&names);
        return true;
    }
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (strcmp(rows[i].usage, typed->usage) == 0 &&
            strncmp(rows[i].group, name, strlen(rows[i].group)) == 0) {
            puts(rows[i].kind);
            if (rows[i].offer != NULL && open_client(&names)) {
                rows[i].offer(&names);
            }
            return true;
        }
    }
    return false;
}
