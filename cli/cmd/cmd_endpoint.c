/* kvctl endpoint status, health and hashkv: every endpoint is asked on its own
 * connection, none stands in for another. With --cluster the endpoints are those that the
 * members publish.
 *
 * An endpoint that fails is reported on stderr (status) or in its row (health); the
 * others are still printed, and the exit code tells. Endpoints of another cluster than
 * the majority's are unhealthy; status and hashkv warn about them. A cluster that a
 * recovery has replaced does not count toward that majority. */
#include <inttypes.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "api/member_urls.h"
#include "api/status.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/admin/health.h"
#include "cli/admin/member.h"
#include "cli/command.h"
#include "cli/lib/recovery_mark.h"
#include "cli/lib/refusal.h"
#include "cli/majority.h"
#include "cli/print/print_etcd.h"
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
    uint64_t listed_by; /* with --cluster: the cluster whose members they are */
    struct affiliation *affiliations; /* one for each endpoint, zero until it responds */
    size_t best; /* an endpoint of the intended cluster, or n; see choose_cluster */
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
    *out = (struct endpoints){.list = session->endpoints, .n = session->n_endpoints};
    if (!options->cluster) {
        return 0;
    }
    rc = member_list(session, false, &res, err);
    if (rc != 0) {
        return rc;
    }
    *out = (struct endpoints){
        .list = arena_alloc(&session->arena, (LIMIT_ENDPOINTS + session->n_endpoints) *
                                                 sizeof(struct endpoint)),
        .listed_by = res->header != NULL ? res->header->cluster_id : 0};
    for (size_t m = 0; m < res->n_members; m++) {
        const Etcdserverpb__Member *member = member_urls_own(
            res->members, res->n_members, res->members[m], &session->arena);

        if (member->n_clienturls == 0) {
            fprintf(stderr,
                    "warning: skipping member %" PRIx64 ", which has not started\n",
                    member->id);
        }
        for (size_t u = 0; u < member->n_clienturls; u++) {
            if (out->n == LIMIT_ENDPOINTS) {
                return err_set(err, ERR_TOO_BIG,
                               "the members advertise more than %d URLs",
                               LIMIT_ENDPOINTS);
            }
            rc = endpoint_parse(member->clienturls[u], &out->list[out->n++], err);
            if (rc != 0) {
                return rc;
            }
        }
    }
    return out->n > 0 ? 0
                      : err_set(err, ERR_NOT_FOUND,
                                "no member advertises a client URL; omit --cluster");
}

/* ---- endpoints of several clusters ---- */

static bool is_listed(const struct endpoints *endpoints, const struct endpoint *endpoint)
{
    for (size_t i = 0; i < endpoints->n; i++) {
        if (strcmp(endpoints->list[i].authority, endpoint->authority) == 0) {
            return true;
        }
    }
    return false;
}

/* Like choose_endpoints. With --cluster, given endpoints of another cluster are added,
 * because the member list that one of them returned would hide them. */
static int choose_to_compare(struct session *session,
                             const struct endpoint_options *options,
                             struct endpoints *out, struct err *err)
{
    int rc = choose_endpoints(session, options, out, err);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0;
         out->listed_by != 0 && session->n_endpoints > 1 && i < session->n_endpoints;
         i++) {
        struct affiliation found = {0};

        if (!is_listed(out, &session->endpoints[i])) {
            struct client *client = session_client_of(session, &session->endpoints[i], 1);

            health_ask_affiliation(client, &session->arena, &found);
            client_close(client);
        }
        if (found.cluster != 0 && found.cluster != out->listed_by) {
            out->list[out->n++] = session->endpoints[i];
        }
    }
    out->affiliations = arena_zero(&session->arena, out->n * sizeof(*out->affiliations));
    return 0;
}

/* Returns false if the member cannot report its rank, as without a quorum. */
static bool ask_rank(struct session *session, const struct endpoint *endpoint,
                     struct sighting *out)
{
    Kvd__V1__ListTimelinesRequest request = KVD__V1__LIST_TIMELINES_REQUEST__INIT;
    struct client *client = session_client_of(session, endpoint, 1);
    const Kvd__V1__ListTimelinesResponse *res;
    int rc = client_call(client, &client_list_timelines, &request.base, &session->arena,
                         &res, &(struct err){0});
    bool is_etcd = rc == ERR_REFUSED && client_status_code(client) == GRPC_UNIMPLEMENTED;

    *out = rc == 0 ? sighting_of(res) : (struct sighting){0};
    client_close(client);
    return rc == 0 || is_etcd;
}

/* Sets endpoints->best by majority. Beside a recovered cluster, the members that it has
 * replaced have no vote, and neither have those that cannot report their rank. */
static void choose_cluster(struct session *session, struct endpoints *endpoints)
{
    const struct affiliation *all = endpoints->affiliations;
    size_t n = endpoints->n;
    struct affiliation *votes = arena_zero(&session->arena, n * sizeof(*votes));
    struct sighting *seen = arena_zero(&session->arena, n * sizeof(*seen));
    bool several = false;
    bool recovered = false;

    endpoints->best = majority_find(all, n);
    for (size_t i = 0; i < n; i++) {
        several |= all[i].cluster != 0 && all[i].cluster != all[endpoints->best].cluster;
    }
    for (size_t i = 0; several && i < n; i++) {
        if (all[i].cluster != 0 && ask_rank(session, &endpoints->list[i], &seen[i])) {
            votes[i] = all[i];
        }
    }
    for (size_t i = 0; i < n; i++) {
        struct recovery_mark mark = {0};

        recovery_mark_follow(&mark, &seen[i]);
        recovered |= mark.rank != 0;
        for (size_t k = 0; k < n; k++) {
            votes[k].cluster =
                recovery_mark_rejects(&mark, &seen[k]) ? 0 : votes[k].cluster;
        }
    }
    if (recovered && majority_find(votes, n) < n) {
        endpoints->best = majority_find(votes, n);
    }
}

/* Returns ERR_REFUSED if endpoint i belongs to another cluster than the chosen one. */
static int check_cluster(const struct endpoints *endpoints, size_t i, struct err *err)
{
    const struct affiliation *all = endpoints->affiliations;
    size_t best = endpoints->best;

    if (all[i].rejects_key && best < endpoints->n) {
        return err_set(err, ERR_REFUSED,
                       "rejects the key that %s accepts, so it may belong to another "
                       "cluster; run kvctl doctor",
                       endpoints->list[best].text);
    }
    if (all[i].cluster == 0 || all[i].cluster == all[best].cluster) {
        return 0;
    }
    return err_set(err, ERR_REFUSED,
                   "belongs to another cluster (%016" PRIx64 ") than %s (%016" PRIx64 ")",
                   all[i].cluster, endpoints->list[best].text, all[best].cluster);
}

/* Returns whether the endpoints belong to several clusters. */
static bool warn_of_clusters(struct session *session, struct endpoints *endpoints)
{
    bool several = false;
    struct err why;

    choose_cluster(session, endpoints);
    for (size_t i = 0; i < endpoints->n; i++) {
        if (check_cluster(endpoints, i, &why) != 0) {
            fprintf(stderr, "warning: %s %s\n", endpoints->list[i].text, why.text);
            several = true;
        }
    }
    return several;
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
    int rc = choose_to_compare(session, values, &endpoints, err);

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
            health_note_header(&endpoints.affiliations[i], res->header);
        } else {
            fprintf(stderr, "Failed to get the status of endpoint %s (%s)\n",
                    endpoints.list[i].text, err->text);
            failed = rc;
        }
        client_close(client);
    }
    print_statuses(&session->printer, list, n);
    warn_of_clusters(session, &endpoints);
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
               "errors. The errors include the reason why a member cannot serve. kvctl\n"
               "warns if the endpoints belong to different clusters.\n\n"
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
        struct client_request call = {.method = &client_defragment,
                                      .message = &request.base,
                                      .timeout_ms = -1,
                                      .retry_ms = session->settings.command_timeout_ms,
                                      .patient = true};

        rc = client_ask(client, &call, &session->arena, &res, err);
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
    .summary = "rewrite members' databases to reclaim disk space",
    .details =
        "Rewrites one member's database at a time and waits until it has finished.\n"
        "A kvd member keeps serving requests, and also does this automatically when\n"
        "half of its file is unused. An etcd member blocks meanwhile.\n"
        "kvctl stops at the first member that fails.\n\n"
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

static enum exit_code run_health(struct session *session, const void *values,
                                 const char **args, size_t n_args, struct err *err)
{
    struct endpoint_health *list;
    struct endpoints endpoints;
    size_t unhealthy = 0;
    int rc = choose_to_compare(session, values, &endpoints, err);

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

        rc = health_check(client, &session->arena, &endpoints.affiliations[i], err);
        why = rc != 0
                  ? arena_dup(&session->arena, slice_of(err->text, strlen(err->text) + 1))
                  : slice_of("", 1);
        list[i] = (struct endpoint_health){
            .endpoint = endpoints.list[i].text,
            .healthy = rc == 0,
            .took_ns = now_ns() - start_ns,
            .error = (const char *)why.ptr,
        };
        client_close(client);
    }
    choose_cluster(session, &endpoints);
    for (size_t i = 0; i < endpoints.n; i++) {
        if (check_cluster(&endpoints, i, err) != 0) {
            list[i].healthy = false;
            list[i].error = arena_text(&session->arena, err->text);
        }
        unhealthy += !list[i].healthy;
    }
    session->unreachable =
        unhealthy == endpoints.n && exit_code_of(rc) == EXIT_CONNECTION;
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
    .details =
        "An endpoint is healthy if it serves a linearizable read, it and a quorum\n"
        "have disk space, no alarm is active, no cutover has made it read-only, and\n"
        "it belongs to the same cluster as most other endpoints. A recovered cluster\n"
        "takes precedence over the one that it replaced. Exits with code 1 if any\n"
        "endpoint is unhealthy.\n\n"
        "Example:\n"
        "  kvctl endpoint health --cluster\n",
    .specs = specs,
    .n_specs = 1,
    .options_size = sizeof(struct endpoint_options),
    .run = run_health,
};

/* ---- hashkv ---- */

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
    if (print_etcd_hashes(p, list, n)) {
        return;
    }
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

/* Hashes can be compared where the compact revisions are equal, too. Between clusters,
 * another compact revision is not a passing state. */
static bool differ(const struct endpoint_hash *list, size_t n, bool several_clusters)
{
    for (size_t i = 1; i < n; i++) {
        const Etcdserverpb__HashKVResponse *one = list[i].res;

        for (size_t k = 0; k < i; k++) {
            const Etcdserverpb__HashKVResponse *other = list[k].res;

            if (one->hash != other->hash &&
                (several_clusters || one->compact_revision == other->compact_revision)) {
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
            refusal_in(err) != REFUSAL_FUTURE_REV) {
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
    bool several_clusters;
    size_t n = 0;
    int failed = 0;
    int rc = choose_to_compare(session, values, &endpoints, err);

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
            health_note_header(&endpoints.affiliations[i], list[n].res->header);
            list[n++].endpoint = endpoints.list[i].text;
        } else {
            fprintf(stderr, "Failed to get the hash of endpoint %s (%s)\n",
                    endpoints.list[i].text, err->text);
            failed = rc;
        }
    }
    write_hashes(&session->printer, list, n);
    several_clusters = warn_of_clusters(session, &endpoints);
    if (failed != 0) {
        return command_fail(err, exit_code_of(failed), "%zu of %zu endpoints failed",
                            endpoints.n - n, endpoints.n);
    }
    return differ(list, n, several_clusters)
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
