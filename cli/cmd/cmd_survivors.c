/* kvctl member survivors: selects the member to recover from after quorum loss.
 *
 * Each endpoint reports its last Raft log entry. The longest log of the latest term
 * contains every acknowledged write if the survivors intersect every possible majority.
 * Otherwise, writes stored only on the lost members may be missing. */
#include <inttypes.h>
#include <string.h>

#include "api/quorum.h"
#include "cli/admin/member.h"
#include "cli/admin/trust.h"
#include "cli/admin/yielded.h"
#include "cli/command.h"
#include "cli/lib/refusal.h"
#include "cli/print/print_ops.h"

struct survivor {
    const struct endpoint *endpoint;
    const Etcdserverpb__StatusResponse *status; /* NULL: no response */
    const char *why;
    int cause;
};

static void ask(struct session *session, const struct endpoint *endpoint,
                struct survivor *out)
{
    Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
    struct client *client = session_client_of(session, endpoint, 1);
    struct err err;

    *out = (struct survivor){.endpoint = endpoint};
    if (client_call(client, &client_status, &request.base, &session->arena, &out->status,
                    &err) != 0) {
        out->status = NULL;
        out->why = arena_text(&session->arena, err.text);
        out->cause = err.cause;
    }
    client_close(client);
}

static bool is_better(const Etcdserverpb__StatusResponse *a,
                      const Etcdserverpb__StatusResponse *b)
{
    return a->lastlogterm != b->lastlogterm ? a->lastlogterm > b->lastlogterm
                                            : a->lastlogindex > b->lastlogindex;
}

/* Returns a survivor's local member list, or NULL. */
static const Etcdserverpb__MemberListResponse *known_members(struct session *session)
{
    Etcdserverpb__MemberListResponse *list;
    struct err err;

    return member_list(session, false, &list, &err) == 0 ? list : NULL;
}

static const char *name_of(struct session *session,
                           const Etcdserverpb__MemberListResponse *list,
                           const struct survivor *survivor)
{
    for (size_t i = 0; list != NULL && i < list->n_members; i++) {
        if (list->members[i]->id == survivor->status->header->member_id) {
            return member_label(session, list->members[i]);
        }
    }
    return survivor->endpoint->text;
}

/* Returns an earlier endpoint of the same member, or NULL. */
static const struct survivor *find_duplicate(const struct survivor *all, size_t at)
{
    for (size_t i = 0; i < at; i++) {
        if (all[i].status != NULL &&
            all[i].status->header->member_id == all[at].status->header->member_id) {
            return &all[i];
        }
    }
    return NULL;
}

/* Logs of different clusters cannot be compared. */
static int ask_all(struct session *session, struct survivor *all, struct err *err)
{
    const struct survivor *first = NULL;

    for (size_t i = 0; i < session->n_endpoints; i++) {
        ask(session, &session->endpoints[i], &all[i]);
        if (all[i].status == NULL) {
            continue;
        }
        first = first != NULL ? first : &all[i];
        if (all[i].status->header->cluster_id != first->status->header->cluster_id) {
            return err_set(err, ERR_REFUSED,
                           "%s and %s belong to different clusters; correct --endpoints",
                           first->endpoint->text, all[i].endpoint->text);
        }
    }
    return 0;
}

static void print_position(FILE *out, const char *name,
                           const Etcdserverpb__StatusResponse *status)
{
    fprintf(out, "%s: last entry %" PRIu64 " of term %" PRIu64 "%s%s\n", name,
            status->lastlogindex, status->lastlogterm,
            status->islearner ? ", a learner" : "",
            status_has_yielded(status) ? ", dropped by a recovery" : "");
}

static void warn_if_replaced(FILE *out, const struct survivor *best)
{
    if (status_has_yielded(best->status)) {
        fputs(
            "\nA recovered cluster has replaced this one: run kvd join on these "
            "members.\n"
            "Only if that recovery was a mistake, stop its cluster and continue below,\n"
            "which loses the writes that it has accepted.\n",
            out);
    }
}

static void advise(FILE *out, const char *best,
                   const Etcdserverpb__MemberListResponse *list, size_t n_left,
                   bool managed)
{
    size_t voters = list != NULL ? member_count_voters(list) : 0;

    fprintf(out, "\nThe best member to recover from is %s. ", best);
    if (voters > 0 && n_left > voters - (voters / 2 + 1)) {
        fputs("It has every acknowledged write.\n", out);
    } else {
        fputs(
            "Writes may be missing if they were\n"
            "stored only on members that are not listed with an entry above. If such a\n"
            "member is running, repeat this command on its machine: the higher term is\n"
            "better, and then the higher entry.\n",
            out);
    }
    if (managed) {
        fprintf(out,
                "Only if the other members are permanently lost, run kvd init "
                "--from-survivor\non the machine of %s, and then kvd join on the "
                "others.\nFirst stop the lost members, or disconnect them from all "
                "clients.\n",
                best);
        return;
    }
    fprintf(out,
            "Only if the other members are permanently lost:\n"
            "  1. on the machine of %s, as root, save a backup with kvctl snapshot save\n"
            "  2. stop kvd on all survivors, and stop or disconnect the lost members\n"
            "  3. copy the data directory of %s to a safe place\n"
            "  4. there, as kvd's user, run kvd once with its usual options and\n"
            "     --force-new-cluster; it then exits. Start it normally\n"
            "  5. empty the data directories of all other old members, which could "
            "otherwise\n"
            "     resume the old cluster\n"
            "  6. add each with kvctl member add, and start it with the printed "
            "settings\n",
            best, best);
}

static bool has_quorum(const struct session *session, const struct survivor *all,
                       const Etcdserverpb__MemberListResponse *list)
{
    struct quorum quorum = {0};

    for (size_t i = 0; list != NULL && i < list->n_members; i++) {
        enum quorum_sign sign = QUORUM_SILENT;

        for (size_t k = 0; k < session->n_endpoints; k++) {
            if (all[k].status != NULL && !status_has_yielded(all[k].status) &&
                all[k].status->header->member_id == list->members[i]->id) {
                sign = QUORUM_RUNNING;
            }
        }
        quorum_count(&quorum, !list->members[i]->islearner, sign);
    }
    for (size_t k = 0; k < session->n_endpoints; k++) {
        if (all[k].status != NULL && all[k].status->leader != 0) {
            quorum_count(&quorum, false, QUORUM_PROVEN);
        }
    }
    return quorum_is_alive(&quorum);
}

static void report_quorum(struct session *session, const struct survivor *all,
                          const Etcdserverpb__MemberListResponse *list, bool managed)
{
    FILE *out = session->printer.out;

    for (size_t i = 0; i < session->n_endpoints; i++) {
        if (all[i].status != NULL && all[i].status->leader != 0) {
            fprintf(out,
                    "%s has a leader: the cluster has a quorum and no data is lost.\n"
                    "Replace lost members with %s.\n",
                    name_of(session, list, &all[i]),
                    managed ? "kvctl invite --replace and kvd join"
                            : "kvctl member replace or kvd --rejoin");
            return;
        }
    }
    fputs("\nA majority of the voters is running, so the quorum is not lost, but it has "
          "no\nleader at present. Run kvctl doctor, and check the network between the "
          "members.\nIf they cannot be repaired, stop all but the one with the highest "
          "term and\nentry, and repeat this command.\n",
          out);
}

static bool is_managed(struct session *session)
{
    return session->renewal != NULL ||
           (session->settings.cert != NULL && trust_caller(session) != NULL);
}

/* If a CA rotation skipped the caller and a member, only that member responds, although
 * the others have a quorum. */
static int check_same_ca(struct session *session, const struct survivor *all,
                         struct err *err)
{
    for (size_t i = 0; i < session->n_endpoints; i++) {
        if ((all[i].cause & CAUSE_UNKNOWN_CA) != 0 && is_managed(session)) {
            return err_set_cause(
                err, ERR_REFUSED, CAUSE_UNKNOWN_CA,
                "%s is running and may have a quorum, but " TLS_TEXT_UNKNOWN_CA
                "; if this context missed a CA rotation, run kvctl login again; if that "
                "member missed one, stop it and repeat this command",
                all[i].endpoint->text);
        }
    }
    return 0;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const Etcdserverpb__MemberListResponse *list;
    FILE *out = session->printer.out;
    const struct survivor *best = NULL;
    struct survivor *all;
    size_t n_left = 0;
    int rc = session_discover(session, err);

    (void)values;
    (void)args;
    (void)n_args;
    if (rc != 0) {
        return exit_code_of(rc);
    }
    all = arena_alloc(&session->arena, session->n_endpoints * sizeof(*all));
    if (ask_all(session, all, err) != 0) {
        return EXIT_ERROR;
    }
    list = known_members(session);
    for (size_t i = 0; i < session->n_endpoints; i++) {
        struct survivor *survivor = &all[i];

        if (survivor->status == NULL) {
            fprintf(out, "%s: no response: %s\n", survivor->endpoint->text,
                    survivor->why);
            continue;
        }
        if (survivor->status->leader != 0) {
            break;
        }
        if (find_duplicate(all, i) != NULL) {
            fprintf(out, "%s: the same member as %s; counted once\n",
                    survivor->endpoint->text, find_duplicate(all, i)->endpoint->text);
            continue;
        }
        print_position(out, name_of(session, list, survivor), survivor->status);
        n_left += !survivor->status->islearner;
        if (best == NULL || is_better(survivor->status, best->status)) {
            best = survivor;
        }
    }
    if (has_quorum(session, all, list)) {
        report_quorum(session, all, list, is_managed(session));
        return EXIT_OK;
    }
    if (best == NULL) {
        err_set(err, ERR_NETWORK,
                "no endpoint responded; list all members in --endpoints");
        return EXIT_CONNECTION;
    }
    if (check_same_ca(session, all, err) != 0) {
        return EXIT_ERROR;
    }
    warn_if_replaced(out, best);
    advise(out, name_of(session, list, best), list, n_left, is_managed(session));
    return EXIT_OK;
}

const struct command command_member_survivors = {
    .name = "member survivors",
    .args = "",
    .summary = "find the best member to recover from after quorum loss",
    .details = "Compares the Raft logs of the members in the context or in\n"
               "--endpoints. Reports the best member for kvd init --from-survivor\n"
               "(in the manual setup, --force-new-cluster), the steps, and whether\n"
               "acknowledged writes may be missing. It changes nothing. Without a\n"
               "quorum, a password works only on the member's own machine, for root or\n"
               "the user that runs kvd; a client certificate works everywhere.\n\n"
               "Example:\n"
               "  kvctl member survivors\n",
    .output = OUTPUT_TEXT,
    .run = run,
};
