/* The global options and the life of a command's belongings. */
#include "cli/session.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/context_mark.h"
#include "cli/denial.h"
#include "cli/errors.h"
#include "cli/exit.h"
#include "cli/lib/kvd_parts.h"
#include "cli/lib/refusal.h"
#include "cli/secret.h"
#include "cli/trust/auto_renew.h"

#define FIELD(name) offsetof(struct settings, name)

const struct option_spec settings_specs[] = {
    {"context", 0, OPTION_TEXT, FIELD(context), "CONTEXT",
     "use the endpoints, TLS options and user of this context or login directory"},
    {"endpoints", 0, OPTION_TEXT, FIELD(endpoints), "LIST",
     "server addresses, separated by commas or white space (default: 127.0.0.1:2379)"},
    {"discovery-srv", 'd', OPTION_TEXT, FIELD(discovery_srv), "DOMAIN",
     "discover endpoints from the domain's SRV records _etcd-client-ssl and "
     "_etcd-client"},
    {"discovery-srv-name", 0, OPTION_TEXT, FIELD(discovery_srv_name), "TEXT",
     "suffix for SRV discovery: query _etcd-client-ssl-TEXT and _etcd-client-TEXT"},
    {"insecure-discovery", 0, OPTION_FLAG, FIELD(insecure_discovery), NULL,
     "accept SRV records of unencrypted endpoints (default: true)"},
    {"fixed-endpoints", 0, OPTION_FLAG, FIELD(fixed_endpoints), NULL,
     "use only the given endpoints; do not discover other members"},
    {"write-out", 'w', OPTION_TEXT, FIELD(write_out), "FORMAT",
     "output format: simple (default), table, json, json-base64, fields or raw"},
    {"user", 0, OPTION_TEXT, FIELD(user), "NAME[:PASSWORD]",
     "user to authenticate as; prompts for the password if none is given"},
    {"password", 0, OPTION_TEXT, FIELD(password), "TEXT",
     "password for --user; visible in ps, so prefer KVCTL_PASSWORD"},
    {"password-file", 0, OPTION_TEXT, FIELD(password_file), "FILE",
     "read the password for --user from FILE at every login"},
    {"token-file", 0, OPTION_TEXT, FIELD(token_file), "FILE",
     "authenticate with the OIDC token in FILE, which is reread when it changes"},
    {"command-timeout", 0, OPTION_DURATION, FIELD(command_timeout_ms), "TIME",
     "timeout for each request (default: 5s)"},
    {"dial-timeout", 0, OPTION_DURATION, FIELD(dial_timeout_ms), "TIME",
     "timeout for connecting to a server (default: 2s)"},
    {"cacert", 0, OPTION_TEXT, FIELD(cacert), "FILE",
     "CA certificates for verifying servers (default: the system CAs)"},
    {"cert", 0, OPTION_TEXT, FIELD(cert), "FILE", "client certificate for mutual TLS"},
    {"key", 0, OPTION_TEXT, FIELD(key), "FILE",
     "private key for --cert (default: read from the certificate file)"},
    {"insecure-transport", 0, OPTION_FLAG, FIELD(insecure_transport), NULL,
     "do not use TLS for endpoints without a scheme (default: true)"},
    {"insecure-skip-tls-verify", 0, OPTION_FLAG, FIELD(insecure_skip_tls_verify), NULL,
     "do not verify the server's certificate; for testing only"},
    {"hex", 0, OPTION_FLAG, FIELD(hex), NULL,
     "print keys and values in hexadecimal (\\x61\\x62)"},
    {"debug", 0, OPTION_FLAG, FIELD(debug), NULL, "print debug messages on stderr"},
    {"help", 'h', OPTION_FLAG, FIELD(help), NULL, "show help for the command"},
};
const size_t settings_n_specs = ARRAY_LEN(settings_specs);

const struct settings settings_defaults = {
    .endpoints = "127.0.0.1:2379",
    .write_out = "simple",
    .dial_timeout_ms = 2000,
    .command_timeout_ms = 5000,
    .insecure_transport = true,
    .insecure_discovery = true,
};

void session_open(struct session *session)
{
    *session =
        (struct session){.settings = settings_defaults, .printer = {.out = stdout}};
    arena_init(&session->arena, LIMIT_CLIENT_ARENA);
}

void session_take_password(struct session *session, const char *password)
{
    auto_renew_stop(session);
    kvd_close(session->kvd);
    session->kvd = NULL;
    session->settings.password = password;
    session->settings.password_file = NULL;
}

void session_close(struct session *session)
{
    auto_renew_close(session);
    kvd_close(session->kvd);
    session->kvd = NULL;
    context_mark_free(session->mark);
    session->mark = NULL;
    arena_close(&session->arena);
}

/* Each text of the command line is a copy of its own: another pointer is something typed.
 */
void session_put_typed_first(struct session *session, const struct settings *usual)
{
    struct settings *set = &session->settings;
    bool user = set->user != usual->user;
    bool password = set->password != usual->password;
    bool file = set->password_file != usual->password_file;
    bool token = set->token_file != usual->token_file;
    bool with_user = user && !password && strchr(set->user, ':') != NULL;

    if ((token || with_user || file) && !password) {
        set->password = NULL;
    }
    if ((token || with_user || password) && !file) {
        set->password_file = NULL;
    }
    if (token && !user) {
        set->user = NULL;
    }
    if ((user || password || file) && !token) {
        set->token_file = NULL;
    }
}

/* The password may come with the name, by its own option, or from the terminal. */
static int take_user(struct session *session, struct err *err)
{
    struct settings *set = &session->settings;
    const char *password;

    if (set->token_file != NULL && (set->user != NULL || set->password != NULL)) {
        return err_set(err, ERR_INVALID,
                       "--token-file cannot be combined with --user or --password");
    }
    if (set->user == NULL) {
        return set->password == NULL && set->password_file == NULL
                   ? 0
                   : err_set(err, ERR_INVALID, "--password%s needs --user NAME",
                             set->password_file != NULL ? "-file" : "");
    }
    if (set->password_file != NULL) {
        set->password = "";
        return 0;
    }
    if (set->password != NULL) {
        return 0;
    }
    secret_split(set->user, &session->arena, &set->user, &password);
    if (password != NULL) {
        set->password = password;
        return 0;
    }
    if (secret_ask("Password: ", &session->arena, &set->password, err) != 0) {
        return err_prefix(err, ERR_INVALID, "--user %s", set->user);
    }
    return 0;
}

/* Rewrites the setting from the parsed endpoints, so that whatever stores or prints it
 * gets a plain comma-separated list. */
static void join_endpoints(struct session *session, size_t first)
{
    char *list = arena_alloc(&session->arena, session->n_endpoints * ENDPOINT_TEXT_MAX);
    char *end = list;

    for (size_t i = 0; i < session->n_endpoints; i++) {
        end = stpcpy(stpcpy(end, i > 0 ? "," : ""),
                     session->endpoints[(first + i) % session->n_endpoints].text);
    }
    session->settings.endpoints = list;
}

static int take_endpoints(struct session *session, struct err *err)
{
    int n = endpoint_parse_list(session->settings.endpoints, session->endpoints,
                                LIMIT_ENDPOINTS, err);

    session->n_endpoints = n > 0 ? (size_t)n : 0;
    if (n < 0) {
        return n;
    }
    join_endpoints(session, 0);
    return 0;
}

int session_discover(struct session *session, struct err *err)
{
    struct settings *set = &session->settings;
    char *found;

    if (set->discovery_srv == NULL) {
        return 0;
    }
    if (endpoint_discover(set->discovery_srv, set->discovery_srv_name,
                          !set->insecure_discovery, &found, err) != 0) {
        err->code = ERR_NETWORK; /* without servers there is no connection */
        return err_prefix(err, err->code, "--discovery-srv %s", set->discovery_srv);
    }
    set->endpoints = arena_text(&session->arena, found);
    set->discovery_srv = NULL; /* once is enough */
    free(found);
    return take_endpoints(session, err);
}

int session_begin_with(struct session *session, unsigned number, struct err *err)
{
    int rc = session_discover(session, err);

    if (rc == 0) {
        join_endpoints(session, number % session->n_endpoints);
    }
    return rc;
}

int session_configure(struct session *session, struct err *err)
{
    const struct settings *set = &session->settings;

    if (!print_format_parse(set->write_out, &session->printer.format) ||
        (session->printer.format == PRINT_PROTOBUF && !session->printer.etcd)) {
        return err_set(err, ERR_INVALID,
                       "-w \"%s\": the formats are simple, table, json, json-base64, "
                       "fields and raw",
                       set->write_out);
    }
    session->printer.hex = set->hex;
    if (set->dial_timeout_ms == 0 || set->command_timeout_ms == 0) {
        return err_set(err, ERR_INVALID,
                       "a timeout must be greater than 0, for example 5s");
    }
    if (!session->offline && take_user(session, err) != 0) {
        return err->code;
    }
    if (set->discovery_srv_name != NULL && set->discovery_srv == NULL) {
        return err_set(err, ERR_INVALID,
                       "--discovery-srv-name needs --discovery-srv DOMAIN");
    }
    session->endpoints =
        arena_alloc(&session->arena, LIMIT_ENDPOINTS * sizeof(*session->endpoints));
    return take_endpoints(session, err);
}

static void trace_to_stderr(void *owner, const char *line)
{
    (void)owner;
    fprintf(stderr, "debug: %s\n", line);
}

static void report_cut_off(const char *why)
{
    fprintf(stderr, "%s\n", why);
}

/* A file of TLS cannot be used, or the system is out of everything. */
static _Noreturn void die(const struct err *err)
{
    exit_explain(err->text);
    exit((int)exit_code_of(err->code));
}

struct client_options session_client_options(const struct session *session,
                                             const struct endpoint *endpoints, size_t n)
{
    return (struct client_options){
        .endpoints = endpoints,
        .n_endpoints = n,
        .fixed = true,
        .tls = {.always = !session->settings.insecure_transport,
                .skip_verify = session->settings.insecure_skip_tls_verify,
                .ca_file = session->settings.cacert,
                .cert_file = session->settings.cert,
                .key_file = session->settings.key},
        .credentials = {session->settings.user, session->settings.password,
                        session->settings.password_file, session->settings.token_file},
        .dial_timeout_ms = session->settings.dial_timeout_ms,
        .command_timeout_ms = session->settings.command_timeout_ms,
        .trace = session->settings.debug ? trace_to_stderr : NULL,
    };
}

struct client *session_client_of(struct session *session,
                                 const struct endpoint *endpoints, size_t n)
{
    struct client_options options = session_client_options(session, endpoints, n);
    struct client *client;
    struct err err;

    if (client_open(&options, &client, &err) != 0) {
        die(&err);
    }
    client_on_refusal(client, denial_record, session);
    return client;
}

enum exit_code session_kvd(struct session *session, struct kvd_client **out,
                           struct err *err)
{
    struct kvd_options options = {
        .fixed_endpoints = session->settings.fixed_endpoints,
        .user = session->settings.user,
        .password = session->settings.password,
        .timeout_ms = session->settings.command_timeout_ms,
        .dial_timeout_ms = session->settings.dial_timeout_ms,
        .trace = session->settings.debug ? trace_to_stderr : NULL,
        .tls = !session->settings.insecure_transport,
        .insecure_skip_verify = session->settings.insecure_skip_tls_verify,
        .ca_file = session->settings.cacert,
        .cert_file = session->settings.cert,
        .key_file = session->settings.key,
    };
    struct kvd_error error = {0};

    if (session->kvd == NULL) {
        int rc = session_discover(session, err);

        if (rc != 0) {
            return exit_code_of(rc);
        }
        options.endpoints = session->settings.endpoints;
        rc = kvd_open(&options, &session->kvd, &error);
        if (rc == 0 && session->settings.password_file != NULL) {
            rc = kvd_use_password_file(session->kvd, session->settings.password_file,
                                       &error);
        }
        if (rc == 0 && session->settings.token_file != NULL) {
            rc = kvd_use_token_file(session->kvd, session->settings.token_file, &error);
        }
        if (rc != 0) {
            return session_kvd_exit_code(err_from_public(err, rc, &error));
        }
        client_on_refusal(kvd_inner(session->kvd), denial_record, session);
        client_expect(kvd_inner(session->kvd), session->parent, report_cut_off);
        context_mark_apply(session->mark, kvd_inner(session->kvd));
        auto_renew_start(session);
    }
    *out = session->kvd;
    return EXIT_OK;
}

struct client *session_client(struct session *session)
{
    struct kvd_client *client;
    struct err err;

    if (session_kvd(session, &client, &err) != EXIT_OK) {
        die(&err);
    }
    return kvd_inner(client);
}

enum exit_code session_flush(struct session *session, struct err *err)
{
    FILE *out = session->printer.out;

    if (fflush(out) == 0 && ferror(out) == 0) {
        return EXIT_OK;
    }
    err_set(err, ERR_IO, "stdout: %s", strerror(errno));
    clearerr(out); /* or main would report it again, with a later errno */
    return EXIT_ERROR;
}

enum exit_code session_kvd_exit_code(int rc)
{
    static const struct {
        int rc;
        enum exit_code code;
    } rows[] = {
        {KVD_OK, EXIT_OK},
        {KVD_NOT_FOUND, EXIT_CONDITION},
        {KVD_EXISTS, EXIT_CONDITION},
        {KVD_INVALID, EXIT_INPUT},
        {KVD_TOO_BIG, EXIT_INPUT},
        {KVD_UNKNOWN, EXIT_OUTCOME},
        {KVD_TIMEOUT, EXIT_CONNECTION},
        {KVD_NETWORK, EXIT_CONNECTION},
        {KVD_LOST, EXIT_CONNECTION},
        {KVD_BUSY, EXIT_NOT_ACQUIRED},
        {KVD_FENCED, EXIT_FENCED},
        {KVD_COMPACTED, EXIT_COMPACTED},
    };

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (rows[i].rc == rc) {
            return rows[i].code;
        }
    }
    return rc <= ERR_CLI_FIRST ? exit_code_of(rc) : EXIT_ERROR;
}

int session_call(struct session *session, const struct client_method *method,
                 const ProtobufCMessage *request, void *reply, struct err *err)
{
    return client_call(session_client(session), method, request, &session->arena, reply,
                       err);
}

/* The oneof members of an op and its answer have the same numbers. */
static bool answers(const Etcdserverpb__TxnResponse *res,
                    const Etcdserverpb__RequestOp *op)
{
    return res->n_responses == 1 && res->header != NULL &&
           (int)res->responses[0]->response_case == (int)op->request_case;
}

int conditions_explain(const struct conditions *conditions, const char *key,
                       const Etcdserverpb__TxnResponse *res, struct err *err)
{
    const Mvccpb__KeyValue *kv = NULL;

    if (res->n_responses == 1 &&
        res->responses[0]->response_case ==
            ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE &&
        res->responses[0]->response_range->n_kvs == 1) {
        kv = res->responses[0]->response_range->kvs[0];
    }
    if (kv == NULL) {
        return err_set(err, ERR_UNMET, "condition not met: \"%s\" does not exist", key);
    }
    if (conditions->if_absent || conditions->if_rev == 0) {
        return err_set(err, ERR_UNMET,
                       "condition not met: \"%s\" exists, at revision %" PRId64, key,
                       kv->mod_revision);
    }
    if (conditions->if_rev > 0 && conditions->if_rev != kv->mod_revision) {
        return err_set(err, ERR_UNMET,
                       "condition not met: \"%s\" is at revision %" PRId64
                       ", not at %" PRId64,
                       key, kv->mod_revision, conditions->if_rev);
    }
    return err_set(err, ERR_UNMET,
                   "condition not met: \"%s\" has another value, at revision %" PRId64,
                   key, kv->mod_revision);
}

int session_call_if(struct session *session, const struct conditions *conditions,
                    const char *name, ProtobufCBinaryData key,
                    Etcdserverpb__RequestOp *op, Etcdserverpb__ResponseOp **out,
                    struct err *err)
{
    Etcdserverpb__TxnRequest txn;
    Etcdserverpb__TxnResponse *res;
    int rc;

    conditions_txn(conditions, key, op, &session->arena, &txn);
    rc = session_call(session, &client_txn, &txn.base, &res, err);
    if (rc != 0) {
        return rc;
    }
    if (!res->succeeded) {
        return conditions_explain(conditions, name, res, err);
    }
    if (!answers(res, op)) {
        return err_set(
            err, ERR_IO,
            "the write succeeded, but the response does not contain its result");
    }
    *out = res->responses[0];
    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT) {
        (*out)->response_put->header = res->header;
    } else {
        (*out)->response_delete_range->header = res->header;
    }
    return 0;
}
