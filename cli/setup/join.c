/* kvd join: redeems a member invitation. A first request changes nothing, and checks the
 * token, the clock, the name and the network. The second adds the member, which first
 * runs as a learner and so cannot affect the quorum. The cluster binds the invitation to
 * the member's key, so both can be repeated. A former member's files are set aside
 * between the two. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/bytes.h"
#include "api/shared_options.h"
#include "base/check.h"
#include "base/hex.h"
#include "cli/lib/socket.h"
#include "cli/setup/admin.h"
#include "cli/setup/commands.h"
#include "cli/setup/container_setup.h"
#include "cli/setup/history_option.h"
#include "cli/setup/member_config.h"
#include "cli/setup/network.h"
#include "cli/setup/refusals.h"
#include "cli/setup/replacement.h"
#include "cli/setup/standing.h"
#include "cli/trust/enroll.h"
#include "node/backup/backup_test_copy.h"
#include "node/offline/member_dir.h"
#include "node/pki/trust_dir.h"

/* Both requests wait for members that are starting or electing a leader; this long unless
 * --timeout is given. */
#define CHECK_MS  15000
#define ENROLL_MS 30000

struct joiner {
    struct installation *in;
    const struct token *token;
    struct cert *member;
    struct cert *admin;
    struct enroll_result result;
};

const char *setup_invitation_id(struct installation *in, const struct token *token)
{
    char hex[2 * KEY_ID_SIZE + 1];
    uint8_t id[KEY_ID_SIZE];

    cert_hash(slice_of(token->secret, sizeof(token->secret)), id);
    hex_encode(id, sizeof(id), hex);
    return arena_text(&in->arena, hex);
}

bool setup_joins_other_cluster(const struct installation *in, const struct token *token)
{
    const Kvd__Command__TrustFile *former = in->here.trust;
    struct token own = {0};

    if (former == NULL) {
        return false;
    }
    token_set_cas(&own, former->peers->authority);
    for (size_t i = 0; i < own.n_cas; i++) {
        if (token_has_ca(token, own.ca_ids[i])) {
            return false;
        }
    }
    return true;
}

/* Within its own cluster, a former member's name shows that it needs to be replaced. */
static bool may_rename(const struct joiner *j)
{
    const struct installation *in = j->in;

    return !in->name_is_given &&
           (in->options.name == NULL || setup_joins_other_cluster(in, j->token));
}

/* The cluster's errors are also those of kvctl member add, and name no token. */
static const char *find_remedy(enum api_status refusal)
{
    if (refusal == API_MEMBER_NAME_TAKEN || refusal == API_PEER_URL_EXIST) {
        return "If this machine takes the place of that member (see kvctl member list), "
               "use a token from kvctl invite --replace NAME. Otherwise it needs its own "
               "--name and --address";
    }
    if (refusal == API_UNHEALTHY || refusal == API_NOT_ENOUGH_STARTED) {
        return "If a member is lost for good, use a token from kvctl invite --replace "
               "NAME";
    }
    return NULL;
}

/* probe may be NULL. */
static int ask(struct joiner *j, bool check_only, const struct network_probe *probe,
               struct err *err)
{
    struct installation *in = j->in;
    const struct setup_record *r = &in->record;
    Kvd__V1__EnrollRequest request = KVD__V1__ENROLL_REQUEST__INIT;
    Kvd__V1__JoinRequest join = KVD__V1__JOIN_REQUEST__INIT;
    int64_t usual_ms = check_only ? CHECK_MS : ENROLL_MS;
    const struct enroll_call call = {
        .token = j->token,
        .caller = j->member,
        .request = &request,
        .timeout_ms = (uint64_t)(in->options.patience_ms != 0 ? in->options.patience_ms
                                                              : usual_ms)};
    int rc;

    join.name = arena_text(&in->arena, r->name);
    join.rename = may_rename(j);
    join.peer_url =
        arena_text(&in->arena, installation_url(in, r->address, r->peer_port));
    if (probe != NULL) {
        join.probe = api_bytes(slice_of(probe->bytes, sizeof(probe->bytes)));
    }
    request.secret = api_bytes(slice_of(j->token->secret, TOKEN_SECRET_SIZE));
    request.user_key = api_bytes(cert_public_key(j->admin));
    request.host = arena_text(&in->arena, installation_host_name(in));
    request.join = &join;
    request.check_only = check_only;
    j->result = (struct enroll_result){0};
    rc = enroll_call(&call, &in->arena, &j->result, err);
    in->remedy = find_remedy(j->result.refusal);
    if (rc == 0 && j->result.response->join == NULL) {
        return err_set(err, ERR_CORRUPT, "the cluster's response has no member list");
    }
    return rc;
}

/* After a container has started, its name can be unknown or outdated for a while. */
static int ask_until_reached(struct joiner *j, const struct network_probe *probe,
                             struct err *err)
{
    int64_t deadline_ms =
        j->in->container != NULL ? container_setup_deadline_ms(j->in) : 0;
    int rc;

    while ((rc = ask(j, true, probe, err)) != 0 &&
           j->result.refusal == API_ENROLL_UNREACHABLE && clock_ms() < deadline_ms) {
        sleep(1);
    }
    return rc;
}

static int check(struct joiner *j, struct err *err)
{
    struct network_probe probe;
    int rc = network_check_ports(j->in, err);

    if (rc == 0) {
        rc = installation_prepare(j->in, err);
    }
    /* kvd would refuse to start, and leave the cluster with an unstarted member. */
    if (rc == 0 && j->in->container != NULL &&
        (j->in->action != ACTION_RESUME || !j->in->here.has_data)) {
        rc = member_dir_check_space(j->in->data_dir, "a new member",
                                    DISK_SPACE_MIN - STATE_SPACE_RESERVE, err);
    }
    if (rc != 0 || network_probe_start(j->in, &probe, err) != 0) {
        return err->code;
    }
    rc = ask_until_reached(j, &probe, err);
    network_probe_stop(&probe);
    if (rc != 0 || enroll_check_clock(j->result.response, err) != 0) {
        return err->code;
    }
    return network_check_members(j->in, j->result.response->join, err);
}

/* Decides whether the former member may be replaced. join may be NULL. */
static void consult_clusters(struct joiner *j, const Kvd__V1__JoinResponse *join)
{
    struct installation *in = j->in;
    const struct inspection *here = &in->here;
    bool can_stay =
        (here->found == FOUND_MEMBER || here->found == FOUND_MEMBER_NO_DATA) &&
        here->contradiction == NULL;

    standing_find(in, j->token, join);
    in->action =
        plan_by_standing(can_stay ? INTENT_JOIN : INTENT_JOIN_ANEW, here->standing);
}

/* The former member may be running and hold the ports, so it is stopped only after the
 * token is known to be valid. A valid token is refused if that member is in the way. */
static int check_former(struct joiner *j, struct err *err)
{
    struct installation *in = j->in;
    int rc = ask(j, true, NULL, err);
    bool is_in_the_way = j->result.refusal == API_MEMBER_NAME_TAKEN ||
                         j->result.refusal == API_PEER_URL_EXIST;

    if ((rc == 0 || is_in_the_way) && !in->options.force) {
        consult_clusters(j, rc == 0 ? j->result.response->join : NULL);
    }
    if (in->action == ACTION_CONFIRM) {
        in->record = in->here.record;
        in->remedy = NULL;
        return 0;
    }
    if (in->action != ACTION_REPLACE) {
        return refusals_explain(in, err);
    }
    if (rc != 0 || enroll_check_clock(j->result.response, err) != 0) {
        return err->code;
    }
    if (in->options.dry_run) {
        return replacement_may_be_running(in) ? 0 : check(j, err);
    }
    return replacement_stop_member(in, err) != 0 ? err->code : check(j, err);
}

static void drop_keys(struct joiner *j)
{
    cert_free(j->member);
    cert_free(j->admin);
    j->member = NULL;
    j->admin = NULL;
}

/* Throwaway keys, so that a failed check leaves no files. */
static int check_as_stranger(struct joiner *j, struct err *err)
{
    int rc;

    drop_keys(j);
    rc = cert_new_key(&j->member, err);
    if (rc == 0) {
        rc = cert_new_key(&j->admin, err);
    }
    if (rc == 0) {
        rc = j->in->action == ACTION_REPLACE ? check_former(j, err) : check(j, err);
    }
    drop_keys(j);
    return rc;
}

static int load_keys(struct joiner *j, struct err *err)
{
    int rc = installation_key(j->in, &j->member, err);

    return rc != 0 ? rc : admin_key(j->in, &j->admin, err);
}

/* ---- the response ---- */

static int check_response(struct installation *in,
                          const Kvd__V1__EnrollResponse *response, struct err *err)
{
    const char *url = installation_url(in, in->record.address, in->record.peer_port);
    const Kvd__V1__JoinResponse *join = response->join;

    if (response->authority == NULL || join->trust == NULL || join->ca_key.len == 0 ||
        !member_name_valid(join->name)) {
        return err_set(err, ERR_CORRUPT, "the cluster's response is incomplete");
    }
    for (size_t i = 0; i < join->n_members; i++) {
        const Etcdserverpb__Member *m = join->members[i];

        if (m->id == join->member_id && m->n_peerurls == 1 &&
            strcmp(m->peerurls[0], url) == 0) {
            return 0;
        }
    }
    return err_set(err, ERR_REFUSED,
                   "the cluster does not list member %s with the peer URL %s; see kvctl "
                   "member list",
                   join->name, url);
}

static int write_trust(struct installation *in, const Kvd__V1__JoinResponse *join,
                       struct err *err)
{
    Kvd__Command__TrustFile file = KVD__COMMAND__TRUST_FILE__INIT;

    file.peers = join->trust;
    file.endorsements = join->endorsements;
    file.n_endorsements = join->n_endorsements;
    if (trust_dir_put(in->trust_dir, TRUST_CA_KEY, api_slice(join->ca_key), err) != 0 ||
        (join->next_ca_key.len > 0 &&
         trust_dir_put(in->trust_dir, TRUST_NEXT_CA_KEY, api_slice(join->next_ca_key),
                       err) != 0)) {
        return err->code;
    }
    return installation_trust(in, &file, err);
}

static const char *list_endpoints(struct installation *in,
                                  const Kvd__V1__EnrollResponse *response)
{
    const char *own = member_config_client_url(in);
    const char *list = own;

    for (size_t i = 0; i < response->n_endpoints; i++) {
        if (strcmp(response->endpoints[i], own) != 0) {
            list = installation_printf(in, "%s,%s", list, response->endpoints[i]);
        }
    }
    return list;
}

/* The names in an adopted cluster need not be unique, and kvd skips its own name. */
static const char *unique_name(struct installation *in, const Kvd__V1__JoinResponse *join,
                               const Etcdserverpb__Member *member)
{
    bool usable = member_name_valid(member->name);

    if (member->id == join->member_id) {
        return join->name;
    }
    for (size_t i = 0; usable && i < join->n_members; i++) {
        usable = join->members[i] == member ||
                 strcmp(join->members[i]->name, member->name) != 0;
    }
    return usable ? member->name : installation_printf(in, "%016" PRIx64, member->id);
}

/* Containers take their options from the environment. A copy in kvd.yaml would outlast
 * the variable, and only on the members that joined. Only these can come from kvd init.
 */
static bool is_copied_in_container(struct installation *in, const char *option)
{
    return strcmp(option, "initial-cluster-token") == 0 ||
           strcmp(option, SHARED_INITIAL_CERT_HOSTS) == 0 ||
           (strcmp(option, SHARED_HISTORY_DAYS) == 0 &&
            !history_option_is_variable(in)) ||
           (strcmp(option, SHARED_CERT_HOSTS) == 0 && getenv("KVD_CERT_HOSTS") == NULL);
}

static int write_config(struct installation *in, const Kvd__V1__JoinResponse *join,
                        struct err *err)
{
    const char **members = arena_alloc(&in->arena, join->n_members * sizeof(*members));
    Kvd__V1__Setting **settings =
        arena_alloc(&in->arena, (join->n_settings + 1) * sizeof(Kvd__V1__Setting *));
    struct member_config_cluster cluster = {.members = members,
                                            .settings = settings,
                                            .listed = join->members,
                                            .n_listed = join->n_members};

    for (size_t i = 0; i < join->n_members; i++) {
        const Etcdserverpb__Member *m = join->members[i];

        if (m->n_peerurls > 0) {
            members[cluster.n_members++] = installation_printf(
                in, "%s=%s", unique_name(in, join, m), m->peerurls[0]);
        }
    }
    for (size_t i = 0; i < join->n_settings; i++) {
        if (in->container == NULL ||
            is_copied_in_container(in, join->settings[i]->name)) {
            settings[cluster.n_settings++] = join->settings[i];
        }
    }
    return member_config_install(in, &cluster, err);
}

static int install(struct installation *in, const Kvd__V1__EnrollResponse *response,
                   struct err *err)
{
    int rc = check_response(in, response, err);

    if (rc != 0) {
        return rc;
    }
    in->record.name = response->join->name;
    rc = installation_save(in, err);
    if (rc == 0) {
        rc = write_trust(in, response->join, err);
    }
    if (rc == 0) {
        rc = admin_install(in, response->authority, api_slice(response->certificate),
                           list_endpoints(in, response), err);
    }
    return rc != 0 ? rc : write_config(in, response->join, err);
}

static int enroll(struct joiner *j, struct err *err)
{
    struct installation *in = j->in;

    if (ask(j, false, NULL, err) == 0) {
        return install(in, j->result.response, err) == 0
                   ? 0
                   : err_prefix(err, err->code,
                                "member %s was added, but is not set up; repeat this "
                                "command after correcting the error",
                                in->record.name);
    }
    if (j->result.may_have_applied) {
        return err_prefix(err, err->code,
                          "the member may have been added; repeat this command");
    }
    if (in->action == ACTION_BEGIN) {
        admin_forget_key(in); /* needs the member's key */
        installation_forget(in);
    }
    return err->code;
}

static int begin(struct joiner *j, struct err *err)
{
    struct installation *in = j->in;
    int rc = network_choose(in, j->token->endpoints, err);

    if (rc == 0) {
        rc = member_config_check(in, NULL, err);
    }
    if (rc == 0) {
        rc = check_as_stranger(j, err);
    }
    /* The cluster's settings can conflict with a former member's. */
    if (rc == 0 && in->action == ACTION_REPLACE) {
        rc = member_config_check(in, j->result.response ? j->result.response->join : NULL,
                                 err);
    }
    if (rc != 0 || in->options.dry_run || in->action == ACTION_CONFIRM) {
        return rc;
    }
    if (in->action == ACTION_BEGIN) {
        rc = installation_save(in, err);
    } else if (replacement_open(in, err) != 0 || replacement_commit(in, err) != 0) {
        rc = err->code;
    }
    return rc != 0 ? rc : load_keys(j, err);
}

/* The interrupted command has added a member with another token. If a new key passes the
 * checks, that member was removed since or this token replaces it. It has never run. */
static int change_key(struct joiner *j, struct err *err)
{
    struct installation *in = j->in;
    const char *url = installation_url(in, in->record.address, in->record.peer_port);

    if (in->here.has_data || check_as_stranger(j, err) != 0) {
        if (!in->here.has_data && j->result.refusal != API_MEMBER_NAME_TAKEN &&
            j->result.refusal != API_PEER_URL_EXIST) {
            return err->code;
        }
        in->remedy = installation_printf(
            in,
            "Repeat it with the same token. Without that token, remove the member at %s "
            "with kvctl member remove, and repeat this command%s",
            url, in->here.has_data ? " with --force and another --name" : "");
        return err_set(err, ERR_REFUSED,
                       "an interrupted kvd join has already added this member; nothing "
                       "was changed");
    }
    admin_forget_key(in);
    (void)unlinkat(in->lock, TRUST_MEMBER_CERT, 0);
    (void)unlinkat(in->lock, TRUST_MEMBER_KEY, 0);
    return load_keys(j, err);
}

static int resume(struct joiner *j, struct err *err)
{
    if (load_keys(j, err) != 0) {
        return err->code;
    }
    if (check(j, err) == 0) {
        return 0;
    }
    if (j->result.refusal == API_KEY_UNLISTED) {
        return err_set(err, ERR_REFUSED,
                       "the member that an interrupted kvd join added has been removed; "
                       "repeat this command with a new token");
    }
    return j->result.refusal == API_KEY_IN_USE ? change_key(j, err) : err->code;
}

int setup_join(struct installation *in, const struct token *token, struct err *err)
{
    struct joiner j = {.in = in, .token = token};
    int rc;

    CHECK(in->record.goal == GOAL_JOIN);
    in->record.invitation = in->invitation;
    if (in->action == ACTION_RESUME) {
        rc = in->options.dry_run ? 0 : resume(&j, err);
    } else {
        rc = begin(&j, err);
    }
    if (rc == 0 && !in->options.dry_run && in->action != ACTION_CONFIRM) {
        rc = enroll(&j, err);
    }
    drop_keys(&j);
    return rc;
}

static void warn_of_test_copy(struct installation *in)
{
    const Kvd__V1__ListTimelinesResponse *history = admin_list_timelines(in);

    if (history != NULL && history->succession != NULL &&
        history->succession->test_copy) {
        fflush(stdout);
        fputs("warning: this cluster is a test copy, so a restore prefers the original's "
              "backups to its own. " TEST_COPY_REMEDY "\n",
              stderr);
    }
}

void setup_join_explain(struct installation *in)
{
    Kvd__Command__TrustFile *file;

    if (!in->record.done) {
        warn_of_test_copy(in);
    }
    if (trust_dir_read(in->trust_dir, &in->arena, &file, NULL) == 0 &&
        file->peers != NULL && file->peers->n_members == 2) {
        fflush(stdout);
        fputs("warning: two voters tolerate no failure: if either member stops, so does "
              "the cluster; add a third member\n",
              stderr);
    }
}
