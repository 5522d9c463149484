/* kvctl endpoint status, health and hashkv: every endpoint is asked on its own
 * connection, none stands in for another. With --cluster the endpoints are those that the
 * members publish.
 *
 * An endpoint that fails is reported on stderr (status) or in its row (health); the
 * others are still printed, and the exit code tells. */
#include <inttypes.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "api/status.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/cmd/member.h"
#include "cli/command.h"
#include "cli/print/print_ops.h"
#include "cli/print/rows.h"
#include "cli/requests.h"

#define HASH_TRIES    50 /* while an endpoint does not have the revision yet */
#define HASH_PAUSE_US 100000

struct endpoint_options {
    bool cluster;
    int64_t rev;
};

static const struct option_spec specs[] = {
    {"cluster", 0, OPTION_FLAG, offsetof(struct endpoint_options, cluster), NULL,
     "use the endpoints of all cluster members"},
    {"rev", 0, OPTION_NUMBER, offsetof(struct endpoint_options, rev), "REVISION",
     "hash the keys as of this revision"}, /* hashkv */
};

struct endpoints {
    struct endpoint *list;
    size_t n;
};

/* The client addresses of all members, or those of --endpoints. */
static int choose_endpoints(struct session *session,
                            const struct endpoint_options *options, struct endpoints *out,
                            struct err *err)
{
    Etcdserverpb__MemberListResponse *res;
    int rc = session_discover(session, err);

    if (rc != 0) {
        return rc;
    }
    *out = (struct endpoints){session->endpoints, session->n_endpoints};
    if (!options->cluster) {
        return 0;
    }
    rc = member_list(session, false, &res, err);
    if (rc != 0) {
        return rc;
    }
    *out = (struct endpoints){
        .list = arena_alloc(&session->arena, LIMIT_ENDPOINTS * sizeof(struct endpoint))};
    for (size_t m = 0; m < res->n_members; m++) {
        if (res->members[m]->n_clienturls == 0) {
            fprintf(stderr,
                    "warning: skipping member %" PRIx64 ", which has not started\n",
                    res->members[m]->id);
        }
        for (size_t u = 0; u < res->members[m]->n_clienturls; u++) {
            if (out->n == LIMIT_ENDPOINTS) {
                return err_set(err, ERR_TOO_BIG,
                               "the members advertise more than %d URLs",
                               LIMIT_ENDPOINTS);
            }
            rc =
                endpoint_parse(res->members[m]->clienturls[u], &out->list[out->n++], err);
            if (rc != 0) {
                return rc;
            }
        }
    }
    return out->n > 0 ? 0
                      : err_set(err, ERR_NOT_FOUND,
                                "no member advertises a client URL; omit --cluster");
}

/* ---- status ---- */

static enum exit_code run_status(struct session *session, const void *values,
                                 const char **args, size_t n_args, struct err *err)
{
    Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
    struct endpoint_status *list;
    struct endpoints endpoints;
    size_t n = 0;
    int failed = 0;
    int rc = choose_endpoints(session, values, &endpoints, err);

    (void)args;
    (void)n_args;
    if (rc != 0) {
        return exit_code_of(rc);
    }
    list = arena_alloc(&session->arena, endpoints.n * sizeof(*list));
    for (size_t i = 0; i < endpoints.n; i++) {
        struct client *client = session_client_of(session, &endpoints.list[i], 1);
        const Etcdserverpb__StatusResponse *res;

        rc = client_call(client, &client_status, &request.base, &session->arena, &res,
                         err);
        if (rc == 0) {
            list[n++] = (struct endpoint_status){endpoints.list[i].text, res};
        } else {
            fprintf(stderr, "Failed to get the status of endpoint %s (%s)\n",
                    endpoints.list[i].text, err->text);
            failed = rc;
        }
        client_close(client);
    }
    print_statuses(&session->printer, list, n);
    if (failed != 0) {
        return command_fail(err, exit_code_of(failed), "%zu of %zu endpoints failed",
                            endpoints.n - n, endpoints.n);
    }
    return EXIT_OK;
}

const struct command command_endpoint_status = {
    .name = "endpoint status",
    .args = "",
    .summary = "show the status of each endpoint",
    .details = "The simple format prints these fields: endpoint, ID, version, database\n"
               "size, is leader, is learner, Raft term, Raft index, Raft applied index,\n"
               "errors.\n\n"
               "Example:\n"
               "  kvctl endpoint status --cluster -w table\n",
    .specs = specs,
    .n_specs = 1,
    .options_size = sizeof(struct endpoint_options),
    .run = run_status,
};

/* ---- defragmentation ---- */

static enum exit_code run_defrag(struct session *session, const void *values,
                                 const char **args, size_t n_args, struct err *err)
{
    Etcdserverpb__DefragmentRequest request = ETCDSERVERPB__DEFRAGMENT_REQUEST__INIT;
    struct endpoints endpoints;
    int rc = choose_endpoints(session, values, &endpoints, err);

    (void)args;
    (void)n_args;
    for (size_t i = 0; rc == 0 && i < endpoints.n; i++) {
        struct client *client = session_client_of(session, &endpoints.list[i], 1);
        const Etcdserverpb__DefragmentResponse *res;

        rc = client_call(client, &client_defragment, &request.base, &session->arena, &res,
                         err);
        client_close(client);
        if (rc == 0) {
            fprintf(session->printer.out,
                    session->printer.etcd ? "Finished defragmenting etcd member[%s]\n"
                                          : "Finished defragmenting %s\n",
                    endpoints.list[i].text);
        }
    }
    return exit_code_of(rc);
}

const struct command command_defrag = {
    .name = "defrag",
    .args = "",
    .summary = "defragment etcd members to reclaim disk space",
    .details = "kvd members reclaim space automatically while serving requests, so the\n"
               "command returns immediately. An etcd member blocks until it has\n"
               "finished; defragment one at a time.\n\n"
               "Example:\n"
               "  kvctl defrag --cluster\n",
    .output = OUTPUT_TEXT,
    .specs = specs,
    .n_specs = 1,
    .options_size = sizeof(struct endpoint_options),
    .run = run_defrag,
};

/* ---- health ---- */

static int64_t now_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

/* What a member without a leader says of itself; one that leads or follows need say no
 * more, nor one that does not tell strangers. */
static int check_leader(struct session *session, struct client *client, struct err *err)
{
    Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
    const Etcdserverpb__StatusResponse *status;
    int rc =
        client_call(client, &client_status, &request.base, &session->arena, &status, err);

    if (rc != 0 || status->leader != 0) {
        return rc == ERR_REFUSED ? 0 : rc;
    }
    err_set(err, ERR_REFUSED, "%s",
            status->n_errors > 0 ? status->errors[0] : "no leader");
    for (size_t i = 1; i < status->n_errors; i++) {
        size_t len = strlen(err->text);

        snprintf(err->text + len, sizeof(err->text) - len, "; %s", status->errors[i]);
    }
    return err->code;
}

/* A linearizable read of any key needs a quorum; permission denied is an answer, too.
 * Then the alarms, of which none may be raised. */
static int check_health(struct session *session, struct client *client, struct err *err)
{
    Etcdserverpb__RangeRequest read = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Etcdserverpb__AlarmRequest alarms = ETCDSERVERPB__ALARM_REQUEST__INIT;
    const Etcdserverpb__RangeResponse *found;
    const Etcdserverpb__AlarmResponse *raised;
    int rc;

    read.key = binary_of(slice_str("health"));
    rc = check_leader(session, client, err);
    if (rc != 0) {
        return rc;
    }
    rc = client_call(client, &client_range, &read.base, &session->arena, &found, err);
    if (rc == ERR_REFUSED && client_status_code(client) == GRPC_PERMISSION_DENIED) {
        return 0;
    }
    if (rc != 0) {
        return rc;
    }
    rc = client_call(client, &client_alarm, &alarms.base, &session->arena, &raised, err);
    if (rc == ERR_REFUSED && (client_status_code(client) == GRPC_PERMISSION_DENIED ||
                              client_status_code(client) == GRPC_UNIMPLEMENTED)) {
        return 0;
    }
    if (rc != 0) {
        return rc;
    }
    if (raised->n_alarms > 0) {
        return err_set(err, ERR_REFUSED, "active alarm: %s",
                       raised->alarms[0]->alarm == ETCDSERVERPB__ALARM_TYPE__NOSPACE
                           ? "NOSPACE"
                           : "CORRUPT");
    }
    return 0;
}

static enum exit_code run_health(struct session *session, const void *values,
                                 const char **args, size_t n_args, struct err *err)
{
    struct endpoint_health *list;
    struct endpoints endpoints;
    size_t unhealthy = 0;
    int rc = choose_endpoints(session, values, &endpoints, err);

    (void)args;
    (void)n_args;
    if (rc != 0) {
        return exit_code_of(rc);
    }
    list = arena_alloc(&session->arena, endpoints.n * sizeof(*list));
    for (size_t i = 0; i < endpoints.n; i++) {
        struct client *client = session_client_of(session, &endpoints.list[i], 1);
        int64_t start_ns = now_ns();
        struct slice why;

        rc = check_health(session, client, err);
        why = rc != 0
                  ? arena_dup(&session->arena, slice_of(err->text, strlen(err->text) + 1))
                  : slice_of("", 1);
        list[i] = (struct endpoint_health){
            .endpoint = endpoints.list[i].text,
            .healthy = rc == 0,
            .took_ns = now_ns() - start_ns,
            .error = (const char *)why.ptr,
        };
        unhealthy += rc != 0;
        client_close(client);
    }
    print_healths(&session->printer, list, endpoints.n);
    if (unhealthy > 0 && session->printer.etcd) {
        return command_fail(err, EXIT_ERROR, "unhealthy cluster");
    }
    if (unhealthy > 0) {
        return command_fail(err, EXIT_ERROR, "unhealthy cluster: %zu of %zu endpoints",
                            unhealthy, endpoints.n);
    }
    return EXIT_OK;
}

const struct command command_endpoint_health = {
    .name = "endpoint health",
    .args = "",
    .summary = "check the health of each endpoint",
    .details = "An endpoint is healthy if it serves a linearizable read and no alarm is\n"
               "active. Exits with code 1 if any endpoint is unhealthy.\n\n"
               "Example:\n"
               "  kvctl endpoint health --cluster\n",
    .specs = specs,
    .n_specs = 1,
    .options_size = sizeof(struct endpoint_options),
    .run = run_health,
};

/* ---- hashkv ---- */

struct endpoint_hash {
    const char *endpoint;
    const Etcdserverpb__HashKVResponse *res;
};

static void table_hashes(struct printer *p, const struct endpoint_hash *list, size_t n)
{
    static const char *const headings[] = {"ENDPOINT", "HASH", "REVISION", "COMPACTED",
                                           NULL};
    struct rows rows;

    rows_open(&rows, p, headings);
    for (size_t i = 0; i < n; i++) {
        rows_add(&rows, slice_str(list[i].endpoint));
        rows_add_text(&rows, "%" PRIu32, list[i].res->hash);
        rows_add_text(&rows, "%" PRId64, list[i].res->hash_revision);
        rows_add_text(&rows, "%" PRId64, list[i].res->compact_revision);
    }
    rows_close(&rows);
}

static void write_hashes(struct printer *p, const struct endpoint_hash *list, size_t n)
{
    if (p->format == PRINT_TABLE) {
        table_hashes(p, list, n);
        return;
    }
    if (!print_json_open(p, NULL)) {
        for (size_t i = 0; i < n; i++) {
            fprintf(p->out, "%s, %" PRIu32 "\n", list[i].endpoint, list[i].res->hash);
        }
        return;
    }
    json_name(&p->json, "endpoints");
    json_open_array(&p->json);
    for (size_t i = 0; i < n; i++) {
        json_open_object(&p->json);
        json_name(&p->json, "endpoint");
        json_text(&p->json, slice_str(list[i].endpoint));
        json_name(&p->json, "hash");
        json_uint(&p->json, list[i].res->hash);
        json_name(&p->json, "hash_revision");
        json_int(&p->json, list[i].res->hash_revision);
        json_name(&p->json, "compact_revision");
        json_int(&p->json, list[i].res->compact_revision);
        json_close_object(&p->json);
    }
    json_close_array(&p->json);
    print_json_close(p);
}

/* Hashes can be compared where the compact revisions are equal, too. */
static bool differ(const struct endpoint_hash *list, size_t n)
{
    for (size_t i = 1; i < n; i++) {
        const Etcdserverpb__HashKVResponse *one = list[i].res;

        for (size_t k = 0; k < i; k++) {
            const Etcdserverpb__HashKVResponse *other = list[k].res;

            if (one->hash != other->hash &&
                one->compact_revision == other->compact_revision) {
                return true;
            }
        }
    }
    return false;
}

/* The first one that answers says at which revision; the others wait until they have it,
 * which is soon. */
static int ask_hash(struct session *session, const struct endpoint *endpoint,
                    Etcdserverpb__HashKVRequest *request,
                    const Etcdserverpb__HashKVResponse **res, struct err *err)
{
    struct client *client = session_client_of(session, endpoint, 1);
    int rc;

    for (int tries = 0;; tries++) {
        struct client_request call = {
            .method = &client_hash_kv, .message = &request->base, .patient = true};

        rc = client_ask(client, &call, &session->arena, res, err);
        if (rc != ERR_REFUSED || tries == HASH_TRIES ||
            strstr(err->text, "is a future revision") == NULL) {
            break;
        }
        usleep(HASH_PAUSE_US);
    }
    client_close(client);
    return rc;
}

static enum exit_code run_hashkv(struct session *session, const void *values,
                                 const char **args, size_t n_args, struct err *err)
{
    const struct endpoint_options *options = values;
    Etcdserverpb__HashKVRequest request = ETCDSERVERPB__HASH_KVREQUEST__INIT;
    struct endpoint_hash *list;
    struct endpoints endpoints;
    size_t n = 0;
    int failed = 0;
    int rc = choose_endpoints(session, values, &endpoints, err);

    (void)args;
    (void)n_args;
    if (rc != 0) {
        return exit_code_of(rc);
    }
    request.revision = options->rev;
    list = arena_alloc(&session->arena, endpoints.n * sizeof(*list));
    for (size_t i = 0; i < endpoints.n; i++) {
        rc = ask_hash(session, &endpoints.list[i], &request, &list[n].res, err);
        if (rc == 0) {
            request.revision = list[n].res->hash_revision;
            list[n++].endpoint = endpoints.list[i].text;
        } else {
            fprintf(stderr, "Failed to get the hash of endpoint %s (%s)\n",
                    endpoints.list[i].text, err->text);
            failed = rc;
        }
    }
    write_hashes(&session->printer, list, n);
    if (failed != 0) {
        return command_fail(err, exit_code_of(failed), "%zu of %zu endpoints failed",
                            endpoints.n - n, endpoints.n);
    }
    return differ(list, n)
               ? command_fail(err, EXIT_ERROR, "the endpoints hold different data")
               : EXIT_OK;
}

const struct command command_endpoint_hashkv = {
    .name = "endpoint hashkv",
    .args = "",
    .summary = "compare the members' data by hash",
    .details =
        "Requests the hash of the same revision from every endpoint. The simple\n"
        "format prints the endpoint and its hash. Exits with code 1 if the hashes\n"
        "differ.\n\n"
        "Example:\n"
        "  kvctl endpoint hashkv --cluster\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct endpoint_options),
    .run = run_hashkv,
};
