/* kvd init --from and --from-survivor: stages a single-member cluster with the recovered
 * data, and replaces this machine's member with it. The new state has no CA, so the first
 * start takes that from the trust file, as after kvd init. */
#include "cli/setup/recover.h"

#include <inttypes.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <string.h>

#include "base/hex.h"
#include "base/local_time.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "cli/print/quote.h"
#include "cli/setup/aside.h"
#include "cli/setup/commands.h"
#include "cli/setup/container_setup.h"
#include "cli/setup/inspect.h"
#include "cli/setup/member_config.h"
#include "cli/setup/network.h"
#include "cli/setup/owner.h"
#include "cli/setup/replacement.h"
#include "cli/setup/service.h"
#include "cli/setup/standing.h"
#include "node/backup/backup_folders.h"
#include "node/pki/trust_dir.h"

#define KEYS_SHOWN 10

/* ---- the report ---- */

const char *recovery_moment(struct recovery *r, int64_t revision, int64_t at_ms)
{
    char when[LOCAL_TIME_TEXT];

    if (at_ms == 0 || !local_time_zoned(at_ms, when)) {
        return installation_printf(r->in, "revision %" PRId64, revision);
    }
    return installation_printf(r->in, "revision %" PRId64 " of %s", revision, when);
}

static void add_line(struct recovery *r, const char *line)
{
    struct setup_record *record = &r->in->record;

    record->report = installation_printf(r->in, "%s%s\n", record->report, line);
}

static const char *quoted(struct recovery *r, const char *text)
{
    char *plain = quote_unless_plain(slice_str(text));
    const char *copy = arena_text(&r->in->arena, plain);

    free(plain);
    return copy;
}

static bool is_old_member(const struct recovery *r, const char *peer_url)
{
    for (size_t i = 0; i < r->old.n_members; i++) {
        if (strcmp(r->old.members[i].is.peer_url, peer_url) == 0) {
            return true;
        }
    }
    return false;
}

/* After an earlier recovery, only the data still lists the members that it dropped. */
static void add_members_of_data(struct recovery *r)
{
    struct old_cluster *old = &r->old;

    for (size_t i = 0; r->in->goal == GOAL_RESTORE && i < r->state.n_members; i++) {
        if (!is_old_member(r, r->state.members[i].peer_url) &&
            old->n_members < ARRAY_LEN(old->members)) {
            old->members[old->n_members++] =
                (struct old_member){.is = r->state.members[i]};
        }
    }
}

/* Whether it is this machine's member, which the recovery gives another address. */
static bool is_predecessor(struct installation *in, const struct old_member *member)
{
    const struct setup_record *first = &in->here.record;
    uint64_t cluster;
    uint64_t id;

    if (member->running && !replacement_is_running(in)) {
        return false; /* this machine has a copy of its files */
    }
    if (member_dir_identity(in->data_dir, &cluster, &id, &(struct err){0}) == 0) {
        return id == member->is.id;
    }
    return in->here.has_record && !plan_recovers(first->goal) &&
           strcmp(first->name, member->is.name) == 0;
}

static const char *describe_return(const struct recovery *r)
{
    if (!r->is_staged) {
        return ""; /* the running survivor's data has not been read */
    }
    if (installation_has(r->in, r->in->trust_dir,
                         installation_printf(r->in, TRUST_DROPPED_FORMAT,
                                             (uint64_t)r->in->record.predecessor))) {
        return ", or keep it stopped: the members of the earlier recovery do not yield";
    }
    return recovered_ca_proves_drop(r->in, &r->ca, &r->state)
               ? ". One that starts yields if it reaches this member"
               : ", or keep it stopped: a majority of them would resume the old cluster";
}

static void report_members(struct recovery *r)
{
    struct installation *in = r->in;
    const char *own = installation_url(in, in->record.address, in->record.peer_port);
    const char *names = NULL;
    bool has_running = false;
    bool has_moved = r->old.n_members > 0;

    if (r->is_test_copy) {
        add_line(r, "This is a test copy: it replaces nothing, so leave the original "
                    "cluster's members and clients as they are. To replace that cluster "
                    "instead, stop all its members and restore without --force.");
        if (in->here.record.recovery == RECOVERY_TEST_COPY) {
            add_line(r, "Only the earlier test copy here is set aside.");
        }
        return;
    }
    for (size_t i = 0; i < r->old.n_members; i++) {
        const struct old_member *member = &r->old.members[i];
        const char *name = installation_printf(in, "%s%s", old_member_name(member),
                                               member->running ? " (still running)" : "");

        if (strcmp(member->is.peer_url, own) == 0) {
            has_moved = false;
        } else if (!is_predecessor(in, member)) {
            has_running |= member->running;
            names = names != NULL ? installation_printf(in, "%s, %s", names, name) : name;
        }
    }
    if (!has_moved && in->options.force && in->goal == GOAL_RESTORE &&
        old_cluster_has_quorum(&r->old, NULL)) {
        add_line(r, "This is a rollback: it replaces the running cluster, because this "
                    "machine is a member. To test a restore, use another machine.");
    }
    if (names != NULL && in->container != NULL) {
        add_line(r, installation_printf(
                        in,
                        "Dropped members: %s. Start their containers only while this "
                        "member runs, or they may serve a second cluster. Each that "
                        "still has its volume needs kvd join; see its log.",
                        names));
    } else if (names != NULL) {
        add_line(r,
                 installation_printf(in, "Dropped members: %s. Run kvd join on each%s.",
                                     names, describe_return(r)));
    }
    if (in->options.force && r->old.quorum_at != NULL && names != NULL &&
        (has_running || in->container == NULL)) {
        add_line(r, "Stop the members that are still running now: until then, clients "
                    "can reach two clusters, and a lock can have two holders.");
    }
    if (has_moved && in->options.force && in->goal == GOAL_RESTORE) {
        add_line(r, "No quorum of the old cluster answered, so this is a recovery. If "
                    "this is a drill, leave that cluster's members and clients as they "
                    "are, and keep this machine's backups apart from theirs.");
    }
    if (has_moved) {
        add_line(r, "No old member had this address, so update the clients' endpoints.");
    }
}

/* The administrators' keys of the members go with those members. */
static void report_keys(struct recovery *r)
{
    size_t n = 0;

    for (size_t i = 0; i < r->state.n_user_keys; i++) {
        const Kvd__V1__ListedKey *key = r->state.user_keys[i];
        char id[2 * KEY_ID_SIZE + 1];

        if (key->owner.len > 0 || key->id.len != KEY_ID_SIZE) {
            continue;
        }
        if (n++ == 0) {
            add_line(r, "These users' keys are valid again; repeat any later kvctl cert "
                        "revoke or user delete:");
        }
        if (n <= KEYS_SHOWN) {
            hex_encode(key->id.data, KEY_ID_SIZE, id);
            add_line(r, installation_printf(r->in, "  %.16s  %s  %s", id,
                                            quoted(r, key->user), quoted(r, key->name)));
        }
    }
    if (n > KEYS_SHOWN) {
        add_line(r, installation_printf(r->in, "  and %zu more; see kvctl cert list",
                                        n - KEYS_SHOWN));
    }
}

static void report_clients(struct recovery *r)
{
    static const char login[] = "a token from kvctl invite --user NAME, and kvctl login "
                                "TOKEN --force";
    const char *why = NULL;

    /* A survivor has a trust file, but its database can lag behind its Raft log.
     * Recovered data has no CA until its first start. */
    if (r->in->goal == GOAL_RESTORE && r->ca.in_data == NULL &&
        !(r->is_own_data && r->ca.in_file != NULL)) {
        why = "The data is from a cluster without managed certificates";
    } else if (r->ca.is_new) {
        why = "The old CA's key is not here (see --ca-key), so the cluster has a new CA";
    }
    if (why != NULL) {
        add_line(r, installation_printf(r->in, "%s. Every client%s needs %s.", why,
                                        r->is_test_copy ? " of the copy" : "", login));
    } else {
        add_line(r,
                 "The CA is kept, so clients reconnect with their certificates. Those "
                 "that enrolled later need a new invitation, as do those that used the "
                 "administrator's context of another machine's old member.");
    }
    if (why == NULL && r->ca.caveat != NULL) {
        add_line(r, r->ca.caveat);
    }
    report_keys(r);
    if (r->is_staged && !r->state.auth_enabled) {
        add_line(r, "Authentication is disabled in this data, so every client that logs "
                    "in has full access; see kvctl auth enable.");
    }
}

/* A survivor's whole Raft log becomes part of the new cluster. */
static void report_old_data(struct recovery *r)
{
    struct installation *in = r->in;
    struct aside_history *restored = arena_alloc(&in->arena, sizeof(*restored));
    const char *shown = in->data_dir;

    if (in->goal != GOAL_RESTORE || replacement_is_running(in)) {
        return;
    }
    if (r->is_own_data && !in->options.allow_gap && in->options.stop_before == NULL) {
        add_line(
            r, "The old data is the source of this restore, so it has no later writes.");
        return;
    }
    if (!in->options.dry_run) {
        shown = installation_printf(in, "%s/%s", in->data_dir, replacement_aside(in));
    }
    restored->timelines = r->state.timelines;
    restored->revision = r->state.revision;
    restored->at_ms = r->state.at_ms;
    in->record.report = installation_printf(
        in, "%s%s", in->record.report,
        aside_describe(in, in->data_dir, shown, restored,
                       in->here.record.recovery == RECOVERY_TEST_COPY));
}

/* ---- the decision ---- */

void recovery_note_original(struct recovery *r, const struct state_facts *facts)
{
    struct err why;

    r->found[FINDING_ORIGINAL_APART] = "";
    if (standing_check_spare(r->in, facts, &why) != 0) {
        r->found[FINDING_MEMBER_IN_USE] = arena_text(&r->in->arena, why.text);
    }
}

int recovery_decide(struct recovery *r, struct err *err)
{
    const char *reason = NULL;
    enum recovery_decision decision = recovery_plan_decide(r->intent, r->found, &reason);

    r->is_test_copy = decision == DECISION_TEST_COPY;
    return decision == DECISION_REFUSE ? err_set(err, ERR_REFUSED, "%s", reason) : 0;
}

/* ---- the command ---- */

/* Backups from before an edit of backup-dir may remain in the default directory. */
static int64_t highest_backed_up(struct installation *in)
{
    const char *dir = member_config_backup_dir(in);
    int64_t highest = backup_folders_highest_revision(dir);

    return strcmp(dir, in->backup_dir) == 0
               ? highest
               : i64_max(highest, backup_folders_highest_revision(in->backup_dir));
}

/* The salt makes the cluster's ID and its invitations unique. */
static int prepare(struct recovery *r, struct err *err)
{
    struct installation *in = r->in;
    struct setup_record *record = &in->record;
    uint8_t random[16];
    char salt[2 * sizeof(random) + 1];
    const char *url;

    if (network_choose(in, NULL, err) != 0 || member_config_check(in, NULL, err) != 0) {
        return err->code;
    }
    if (RAND_bytes(random, sizeof(random)) != 1) {
        return err_set(err, ERR_IO, "cannot generate random bytes");
    }
    hex_encode(random, sizeof(random), salt);
    record->invitation = arena_text(&in->arena, salt);
    if (in->goal == GOAL_RESTORE) {
        record->fingerprint = inspect_fingerprint(in, in->options.from, 0);
    }
    url = installation_url(in, record->address, record->peer_port);
    r->state.arena = &in->arena;
    r->restore = (struct restore_options){
        .data_dir = replacement_data(in),
        .name = record->name,
        .initial_cluster = installation_printf(in, "%s=%s", record->name, url),
        .initial_cluster_token = record->invitation,
        .initial_advertise_peer_urls = url,
        .past = i64_max(in->options.past, highest_backed_up(in)),
        .compacts_etcd = true,
        .facts = &r->state};
    log_setup(LOG_ERROR, LOG_CONSOLE); /* replayed entries log what happened long ago */
    return replacement_open(in, err);
}

static int stage(struct recovery *r, struct err *err)
{
    struct installation *in = r->in;
    int rc = owner_enter(in, err);

    if (rc != 0) {
        return rc;
    }
    rc = in->goal == GOAL_SURVIVOR ? recover_survivor(r, err) : recover_backups(r, err);
    if (rc == 0 && !in->options.dry_run) {
        rc = recovered_ca_stage(in, &r->ca, &r->state, r->is_test_copy, err);
    }
    owner_leave(in);
    return rc;
}

static int commit(struct recovery *r, struct err *err)
{
    struct installation *in = r->in;

    in->record.report = installation_printf(in, "%s%s", in->record.report, r->summary);
    in->record.recovery = r->is_test_copy ? RECOVERY_TEST_COPY : RECOVERY_REPLACES;
    in->record.lifetime_s = r->ca.authority.lifetime_s;
    if (r->intent != WANT_TEST) {
        add_members_of_data(r);
        report_members(r);
        report_clients(r);
    }
    if ((!in->options.dry_run && replacement_stop_member(in, err) != 0) ||
        (in->container != NULL && container_setup_check(in, &r->old, err) != 0)) {
        return err->code;
    }
    if (in->options.dry_run) {
        report_old_data(r);
        return replacement_may_be_running(in) ? 0 : network_check_ports(in, err);
    }
    if (network_check_ports(in, err) != 0) {
        return err->code;
    }
    report_old_data(r);
    if (in->goal == GOAL_RESTORE) { /* only now has the former member stopped archiving */
        (void)inspect_backups(in->options.from, 0, &in->record.position);
    }
    return replacement_commit(in, err);
}

/* A member that fails at an entry never settles, and its supervisor keeps restarting it
 * on the data that is to be read. */
static int settle_container(struct installation *in, struct err *err)
{
    if (in->options.stop_before == NULL) {
        return container_setup_settle(in, err);
    }
    return in->options.dry_run ? 0 : service_stop(in, err);
}

int setup_recover(struct installation *in, struct err *err)
{
    struct recovery *r = arena_zero(&in->arena, sizeof(*r));
    int rc;

    r->in = in;
    r->intent = recovery_plan_intent(&in->options);
    rc = in->container != NULL ? settle_container(in, err) : 0;
    if (rc == 0) {
        rc = prepare(r, err);
    }
    if (rc == 0) {
        rc = stage(r, err);
    }
    if (rc == 0) {
        rc = commit(r, err);
    }
    recovered_ca_close(&r->ca);
    return rc;
}
