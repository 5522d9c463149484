/* kvd init --from. The backups are restored and verified while the old cluster may still
 * run. recovery_plan.c has the order of the checks. */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/local_time.h"
#include "base/minmax.h"
#include "cli/history/moment.h"
#include "cli/history/restore_files.h"
#include "cli/print/quote.h"
#include "cli/setup/drill.h"
#include "cli/setup/member_config.h"
#include "cli/setup/recover.h"
#include "node/backup/backup_folders.h"
#include "node/pki/trust_dir.h"

/* Held until the command exits: the staged data takes its disk space until then. */
static struct backup_locks locks;

static bool is_same_file(const char *a, const char *b)
{
    struct stat first;
    struct stat second;

    return stat(a, &first) == 0 && stat(b, &second) == 0 &&
           first.st_dev == second.st_dev && first.st_ino == second.st_ino;
}

static void on_restored(void *owner, const struct restore_outcome *outcome)
{
    struct recovery *r = owner;
    const struct backup_plan *plan = outcome->plan;
    int64_t at_ms = plan->n_archives > 0 ? r->state.at_ms : outcome->about.taken_ms;
    const char *subject = "The backups are verified and restore";

    if (outcome->data_dir != NULL) {
        char *name = quote_unless_plain(slice_str(outcome->data_dir));

        subject =
            installation_printf(r->in, "The data in %s is verified and restores", name);
        free(name);
        r->is_own_data = is_same_file(outcome->data_dir, r->in->data_dir);
    }
    r->is_staged = true;
    r->reached_ms = i64_max(at_ms, plan->reach.at_ms);
    r->old.id = outcome->about.cluster;
    r->in->record.predecessor = (int64_t)outcome->about.cluster;
    r->summary = installation_printf(
        r->in, "%s %s.%s\n%s", subject, recovery_moment(r, r->state.revision, at_ms),
        r->intent == WANT_TEST ? "" : " Any later writes are lost.",
        plan->notes ? plan->notes : "");
}

/* Shows how the time was understood, before a restore that can take long. */
static void print_target(int64_t at_ms)
{
    char when[LOCAL_TIME_TEXT];

    local_time_zoned(at_ms, when);
    fprintf(stderr,
            at_ms % 1000 == 0 ? "Target: %s. The restore stops before that second.\n"
                              : "Target: within the second %s.\n",
            when);
}

/* The trust file also knows the members that joined after the backup. */
static bool is_at_listed_url(struct recovery *r)
{
    struct installation *in = r->in;
    struct old_cluster *current = arena_alloc(&in->arena, sizeof(*current));
    struct recovered_ca ca;
    bool is_member;

    (void)recovered_ca_choose(in, r->state.trust, &ca, &(struct err){0});
    is_member = !ca.is_foreign && in->here.record.recovery != RECOVERY_TEST_COPY;
    old_cluster_init(in, current, is_member ? ca.in_file : NULL, NULL);
    recovered_ca_close(&ca);
    return old_cluster_lists_own_url(in, &r->of_data) ||
           old_cluster_lists_own_url(in, current);
}

static void ask_members_of_data(struct recovery *r)
{
    old_cluster_init(r->in, &r->of_data, NULL, &r->state);
    if (r->state.trust != NULL) {
        token_set_cas(&r->of_data.trust, r->state.trust->authority);
    }
    (void)old_cluster_ask(r->in, &r->of_data, NULL, &(struct err){0});
}

/* The restored state records whether it is a test copy's, so --force needs this part of
 * the probe early. At an old member's URL, a copy would serve that member's clients. */
static bool confirm_test_copy(void *owner)
{
    struct recovery *r = owner;

    ask_members_of_data(r);
    r->is_test_copy = old_cluster_has_quorum(&r->of_data, NULL) && !is_at_listed_url(r);
    return r->is_test_copy;
}

static int restore(struct recovery *r, struct err *err)
{
    const struct setup_options *o = &r->in->options;
    struct backup_goal goal = {
        .revision = o->revision, .allow_gap = o->allow_gap, .short_options = true};
    struct restore_files how = {.restore = r->restore,
                                .pipe = o->pipe,
                                .stop = o->stop,
                                .allow_gap = o->allow_gap,
                                .keeps_reserve = true,
                                .drops_revoked_keys = r->intent != WANT_TEST,
                                .checks_first = r->in->sets_owner,
                                .stays = r->intent == WANT_TEST,
                                .backup_dir = r->intent == WANT_TEST
                                                  ? drill_member_backup_dir(r->in)
                                                  : member_config_backup_dir(r->in),
                                .locks = &locks,
                                .sources = stderr,
                                .report = on_restored,
                                .owner = r};
    int rc = o->at != NULL ? moment_parse(o->at, moment_now_ms(), &goal.at_ms, err) : 0;

    how.restore.clones = r->intent == WANT_FORCED || r->intent == WANT_TEST;
    how.restore.confirm_clone = r->intent == WANT_FORCED ? confirm_test_copy : NULL;
    how.restore.owner = r;
    how.restore.past =
        i64_max(how.restore.past, backup_folders_highest_revision(o->from));
    if (rc == 0 && o->at != NULL) {
        print_target(goal.at_ms);
    }
    if (rc != 0 || restore_files_run(&how, o->from, &goal, err) != 0 ||
        (how.stays && restore_files_check_space(&how, 0, err) != 0)) {
        return err_prefix(err, err->code, "nothing was changed");
    }
    return 0;
}

/* ---- the findings ---- */

/* The first cluster with a quorum is the one that a refusal names. */
static void note_quorum(struct recovery *r, const struct old_cluster *cluster,
                        const char *which)
{
    struct installation *in = r->in;
    const char *running = old_cluster_describe(in, cluster);
    bool remains = old_cluster_keeps_quorum(in, cluster);

    if (remains && r->found[FINDING_QUORUM_REMAINS] == NULL) {
        r->found[FINDING_QUORUM_REMAINS] = installation_printf(
            in,
            "a quorum answers (%s), and a second cluster at a member's URL would take "
            "its clients; nothing was changed. To replace that cluster, stop all its "
            "members; for a test copy, replace --force with --test",
            running);
    }
    if (!old_cluster_has_quorum(cluster, NULL) || r->found[FINDING_QUORUM] != NULL) {
        return;
    }
    /* The operator cannot stop a supervised member and still use exec. */
    r->found[FINDING_QUORUM] = installation_printf(
        in,
        "the backups are verified up to revision %" PRId64 ", but a quorum of %s answers "
        "(%s); nothing was changed. To replace that cluster, stop %s",
        r->state.revision, which, running,
        in->container != NULL && !remains
            ? "any other containers and add --force, which stops this container's member"
            : "all its members; to add this machine to it, use kvd join; for a test "
              "copy, use --test");
}

static void note_survivors(struct recovery *r)
{
    int64_t revision = r->state.revision;

    for (size_t i = 0; i < r->old.n_members; i++) {
        const struct old_member *member = &r->old.members[i];

        if (member->status != NULL && member->status->header->revision > revision) {
            revision = member->status->header->revision;
            r->found[FINDING_BETTER_SURVIVOR] = installation_printf(
                r->in,
                "the backups end at revision %" PRId64 ", but %s has survived with "
                "revision %" PRId64 "; nothing was changed. Run kvd init --from-survivor "
                "on its machine or, to lose those writes, add --force",
                r->state.revision, old_member_name(member), revision);
        } else if (member->status == NULL && member->running && member->asked &&
                   r->in->options.stop_before != NULL) {
            r->found[FINDING_BETTER_SURVIVOR] = installation_printf(
                r->in,
                "%s is still running or restarting, and may have later writes; nothing "
                "was changed. If it also logs apply-failed, stop it and repeat this "
                "command. Otherwise run kvd init --from-survivor on its machine",
                old_member_name(member));
            return;
        } else if (member->status == NULL && member->running && member->asked) {
            r->found[FINDING_BETTER_SURVIVOR] = installation_printf(
                r->in,
                "%s has survived and may have later writes than the backups, which this "
                "machine cannot ask it for; nothing was changed. Run kvd init "
                "--from-survivor on its machine. If that finds no data, or to lose those "
                "writes, stop it and repeat this command",
                old_member_name(member));
            return;
        }
    }
}

/* After an earlier restore, the trust file no longer lists the data's members, although
 * they may never have stopped. */
static bool data_has_dropped_members(const struct recovery *r)
{
    const struct inspection *here = &r->in->here;

    return r->ca.in_data != NULL && r->ca.newest != r->ca.in_data && here->has_record &&
           plan_recovers(here->record.goal);
}

/* Asks up to three clusters, once each: that of this machine's trust file if the data is
 * not from it, that of the newest trust file, and that of the data. */
static int probe(struct recovery *r, struct err *err)
{
    struct installation *in = r->in;
    const struct recovered_ca *ca = &r->ca;
    uint64_t id = r->old.id;

    if (r->intent == WANT_FORCED) {
        note_quorum(r, &r->of_data, "the old cluster");
    }
    if (r->is_test_copy) {
        recovery_note_original(r, ca->is_foreign ? NULL : &r->state);
    }
    if (ca->in_file != NULL && (ca->is_foreign || ca->in_data == NULL)) {
        old_cluster_init(in, &r->old, ca->in_file, NULL);
        if (old_cluster_ask(in, &r->old, NULL, err) != 0) {
            return err->code;
        }
        note_quorum(r, &r->old, "this machine's current cluster");
    }
    old_cluster_init(in, &r->old, ca->in_data != NULL ? ca->newest : NULL, &r->state);
    r->old.id = ca->in_data == NULL ? id : 0;
    if (old_cluster_ask(in, &r->old, NULL, err) != 0) {
        return err->code;
    }
    note_quorum(r, &r->old, "the old cluster");
    note_survivors(r);
    if (r->intent != WANT_FORCED && data_has_dropped_members(r)) {
        ask_members_of_data(r);
        /* Their addresses may have been reused, so only a quorum with its CA counts. */
        if (r->of_data.quorum_at != NULL) {
            note_quorum(r, &r->of_data, "the old cluster");
        }
    }
    return 0;
}

/* ---- the command ---- */

/* With a target, the operator wants an older state. */
static void report_uncompared(struct recovery *r)
{
    const struct setup_options *o = &r->in->options;

    for (size_t i = 0; o->at == NULL && o->revision == 0 && i < r->old.n_members; i++) {
        const struct old_member *member = &r->old.members[i];

        if (member->running && member->status == NULL) {
            r->summary = installation_printf(
                r->in, "%s%s answers and may have later writes; see --from-survivor.\n",
                r->summary, old_member_name(member));
        }
    }
}

/* A recovery also accepts a CA that the data does not know, but that proves nothing. */
static int check_saved_key(struct recovery *r, struct err *err)
{
    const struct recovered_ca *ca = &r->ca;

    if (ca->in_data == NULL ||
        !trust_dir_shares_ca(&ca->authority, ca->in_data->authority)) {
        return err_set(err, ERR_INVALID,
                       "--ca-key cannot be checked, because the restored data does not "
                       "know its CA; nothing was changed. If the key is from a later CA "
                       "rotation, test it with later backups");
    }
    r->summary = installation_printf(
        r->in, "%sThe saved CA key matches this data, and was not installed.%s%s\n",
        r->summary, ca->caveat != NULL ? " " : "", ca->caveat != NULL ? ca->caveat : "");
    return 0;
}

/* The original's clients would trust a copy with its CA. Only --force keeps a --ca-key.
 */
static int separate_ca(struct recovery *r, struct err *err)
{
    bool has_key = r->in->options.ca_key != NULL;

    if (has_key && r->intent != WANT_TEST) {
        return 0;
    }
    if (has_key && check_saved_key(r, err) != 0) {
        return err->code;
    }
    return r->ca.is_new ? 0 : recovered_ca_renew(&r->ca, err);
}

static int stage_and_check(struct recovery *r, struct err *err)
{
    if (restore(r, err) != 0 ||
        recovered_ca_choose(r->in, r->state.trust, &r->ca, err) != 0 ||
        (r->intent != WANT_TEST && probe(r, err) != 0) || recovery_decide(r, err) != 0) {
        return err->code;
    }
    report_uncompared(r);
    return r->is_test_copy ? separate_ca(r, err) : 0;
}

/* A refusal still shows what was verified, but prints nothing on standard output. */
int recover_backups(struct recovery *r, struct err *err)
{
    int rc = stage_and_check(r, err);

    if (rc == 0) {
        recover_name_further(r);
    } else if (r->is_staged) {
        fputs(r->summary, stderr);
    }
    return rc;
}
