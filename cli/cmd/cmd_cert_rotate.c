/* kvctl cert rotate-ca: starts or finishes a CA rotation, and waits for the members. Each
 * step is derived from the cluster's state, so the command can be repeated at any point.
 */
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "api/bytes.h"
#include "base/local_time.h"
#include "base/mem.h"
#include "cli/admin/key_history.h"
#include "cli/admin/named_keys.h"
#include "cli/admin/trust.h"
#include "cli/command.h"
#include "cli/lib/refusal.h"
#include "cli/lib/socket.h"
#include "cli/print/print_ops.h"
#include "cli/trust/credentials.h"
#include "cli/trust/renewal.h"

#define STABLE       KVD__V1__AUTHORITY__PHASE__STABLE
#define DISTRIBUTING KVD__V1__AUTHORITY__PHASE__DISTRIBUTING
#define USERS        KVD__V1__AUTHORITY__PHASE__USERS
#define MEMBERS      KVD__V1__AUTHORITY__PHASE__MEMBERS
#define POLL_US      200000
#define QUIET_MS     2000 /* before the command says whom it waits for */

struct rotate_options {
    bool finish;
    bool force;
    bool dismiss;
    int64_t wait_ms;
};

struct rotation {
    struct session *session;
    const struct rotate_options *options;
    Kvd__V1__ListTrustResponse *list;
    Kvd__V1__ListedKey **lagging; /* the keys that the current phase waits for */
    size_t n_lagging;
    bool asks_members; /* for their reports of connections */
    struct key_history history;
    /* --force applies to the phase in which the command began, because a refusal can have
     * named only those who held up that one. */
    Kvd__V1__Authority__Phase first_phase;
};

static Kvd__V1__Authority__Phase phase_of(const struct rotation *r)
{
    return r->list->authority->phase;
}

static int look(struct rotation *r, struct err *err)
{
    int rc = r->asks_members ? trust_list_uses(r->session, &r->list, err)
                             : trust_list(r->session, &r->list, err);

    if (rc != 0) {
        return rc;
    }
    key_history_init(&r->history, r->list, &r->session->arena);
    r->lagging = arena_alloc(&r->session->arena,
                             (r->list->n_keys + 1) * sizeof(Kvd__V1__ListedKey *));
    r->n_lagging = 0;
    for (size_t i = 0; i < r->list->n_keys && phase_of(r) != STABLE; i++) {
        Kvd__V1__ListedKey *key = r->list->keys[i];

        if ((key->member_id == 0) == (phase_of(r) == USERS) &&
            key->progress < (phase_of(r) == DISTRIBUTING
                                 ? KVD__V1__LISTED_KEY__PROGRESS__TRUSTS
                                 : KVD__V1__LISTED_KEY__PROGRESS__PRESENTS)) {
            r->lagging[r->n_lagging++] = key;
        }
    }
    return 0;
}

static void print_user(const struct rotation *r, const Kvd__V1__ListedKey *key)
{
    const Kvd__V1__KeyUse *use = key_history_last(&r->history, key);
    char *text = key_history_key_text(key);
    char when[LOCAL_TIME_TEXT] = "";

    if (use != NULL) {
        local_time_text(key_history_time_ms(use->age_ms), when);
    }
    fprintf(stderr, "  %s%s%s\n", text, use != NULL ? ": last seen at " : "", when);
    free(text);
}

static void print_lagging(const struct rotation *r, const char *title)
{
    for (size_t i = 0; i < r->n_lagging; i++) {
        if (i == 0) {
            fprintf(stderr, "%s\n", title);
        }
        if (r->lagging[i]->member_id != 0) {
            fprintf(stderr, "  member %s\n", r->lagging[i]->name);
        } else {
            print_user(r, r->lagging[i]);
        }
    }
}

/* Returns 0 also if the phase has not ended in time. */
static int await_members(struct rotation *r, struct err *err)
{
    Kvd__V1__Authority__Phase phase = phase_of(r);
    struct arena_mark mark = arena_mark(&r->session->arena);
    int64_t began_ms = clock_ms();
    bool announced = false;
    int rc = 0;

    while (rc == 0 && phase_of(r) == phase &&
           clock_ms() - began_ms < r->options->wait_ms) {
        if (!announced && clock_ms() - began_ms >= QUIET_MS) {
            print_lagging(r, "Waiting for:");
            announced = true;
        }
        usleep(POLL_US);
        arena_rewind(&r->session->arena, mark);
        rc = look(r, err);
    }
    return rc;
}

static const Kvd__V1__ListedKey *const *lagging_of(const struct rotation *r)
{
    return (const Kvd__V1__ListedKey *const *)r->lagging;
}

static int members_lag(const struct rotation *r, struct err *err)
{
    named_keys_save(r->list->authority->next_ca_id, lagging_of(r), r->n_lagging);
    print_lagging(r, "These members have not installed the new CA:");
    return err_set(
        err, ERR_REFUSED,
        "the CA rotation is waiting for %zu member%s; start or remove %s, and "
        "repeat this command%s",
        r->n_lagging, r->n_lagging == 1 ? "" : "s", r->n_lagging == 1 ? "it" : "them",
        r->options->force ? ", which then skips a member that still lags" : "");
}

/* Moves the caller's own files along, if kvctl manages them. */
static int update_own(struct rotation *r, struct err *err)
{
    const struct settings *set = &r->session->settings;
    char *dir = credentials_dir_of(set->cert);
    struct renewal_order order = {.dir = dir,
                                  .endpoints = set->endpoints,
                                  .timeout_ms = set->command_timeout_ms,
                                  .retry = ENROLL_RETRY_REACHABLE};
    struct err why;

    if (dir != NULL && renewal_run(&order, &why) != 0) {
        fprintf(stderr, "warning: cannot renew the certificate in %s: %s\n", dir,
                why.text);
    }
    free(dir);
    return look(r, err);
}

/* A refusal because the rotation has moved on is not an error: the caller looks again. */
static int send_request(struct rotation *r, bool finish, struct err *err)
{
    Kvd__V1__RotateRequest request = KVD__V1__ROTATE_REQUEST__INIT;
    const Kvd__V1__RotateResponse *res;
    int rc;

    if (finish) {
        request.finish = true;
        request.next_ca_id = r->list->authority->next_ca_id;
        request.skip =
            arena_alloc(&r->session->arena, (r->n_lagging + 1) * sizeof(*request.skip));
        for (; request.n_skip < r->n_lagging; request.n_skip++) {
            request.skip[request.n_skip] = r->lagging[request.n_skip]->id;
        }
    }
    rc = trust_call(r->session, &client_trust_rotate, &request.base, &res, err);
    if (rc == ERR_REFUSED && refusal_in(err) == REFUSAL_ROTATION_WAITS &&
        phase_of(r) != USERS) {
        return err_set(err, rc,
                       "the members cannot be skipped: too few voters would remain, or "
                       "another member is behind; see kvctl cert list");
    }
    if (rc != 0 && (rc != ERR_REFUSED || refusal_in(err) != REFUSAL_ROTATION_RUNNING)) {
        return rc;
    }
    return look(r, err);
}

static bool print_json(struct rotation *r)
{
    struct printer *p = &r->session->printer;

    if (!print_json_open(p, r->list->header)) {
        return false;
    }
    trust_json_authority(&p->json, r->list->authority);
    trust_json_keys(&p->json, "waiting_for", r->lagging, r->n_lagging);
    print_json_close(p);
    return true;
}

/* Prints the clients whose risk is in the range. */
static void print_clients(const struct old_ca_client *clients, size_t n,
                          enum old_ca_risk least, enum old_ca_risk most,
                          const char *title)
{
    size_t n_printed = 0;

    for (size_t i = 0; i < n; i++) {
        if (clients[i].risk >= least && clients[i].risk <= most) {
            char *text = key_history_client_text(&clients[i]);

            if (n_printed++ == 0) {
                fprintf(stderr, "%s\n", title);
            }
            fprintf(stderr, "  %s\n", text);
            free(text);
        }
    }
}

/* ---- starting ---- */

static void print_connected(const struct rotation *r)
{
    struct old_ca_client *clients;
    size_t n = key_history_all_old_clients(&r->history, &r->session->arena, &clients);

    print_clients(clients, n, OLD_CA_RELOADS, OLD_CA_CONNECTED,
                  "These clients use the old CA; once their files are renewed, restart "
                  "those that do not reload them:");
}

static int start(struct rotation *r, struct err *err)
{
    FILE *out = r->session->printer.out;
    int rc = phase_of(r) <= DISTRIBUTING ? send_request(r, false, err) : 0;

    if (rc == 0 && phase_of(r) == DISTRIBUTING) {
        rc = await_members(r, err);
    }
    if (rc != 0) {
        return rc;
    }
    if (phase_of(r) == DISTRIBUTING) {
        return members_lag(r, err);
    }
    if (phase_of(r) != USERS) {
        return err_set(err, ERR_REFUSED,
                       "the last step of a CA rotation is in progress; complete it with "
                       "kvctl cert rotate-ca --finish");
    }
    r->asks_members = true;
    rc = update_own(r, err);
    if (rc == 0 && !print_json(r)) {
        fputs(
            "All members trust the new CA. Contexts pick it up when they are next used\n"
            "or renewed (kvctl cert renew). Restart applications that do not reload\n"
            "their TLS files, and then run: kvctl cert rotate-ca --finish\n"
            "Always restart programs that use etcd's Go client without kvd's package: "
            "it\n"
            "reloads only its certificate, so --finish cannot see that it lacks the\n"
            "new CA.\n",
            out);
        fflush(out);
        print_lagging(r, "These keys do not have the new CA yet:");
        print_connected(r);
    }
    return rc;
}

/* ---- finishing ---- */

static bool may_skip(const struct rotation *r, const Kvd__V1__ListedKey *const *keys,
                     size_t n)
{
    return r->options->force && phase_of(r) == r->first_phase &&
           named_keys_allow(r->list->authority->next_ca_id, keys, n);
}

static int end_members_phase(struct rotation *r, struct err *err)
{
    Kvd__V1__Authority__Phase phase = phase_of(r);
    int rc = await_members(r, err);

    if (rc != 0 || phase_of(r) != phase) {
        return rc;
    }
    if (!may_skip(r, lagging_of(r), r->n_lagging)) {
        return members_lag(r, err);
    }
    print_lagging(r, "Skipping these members; each needs kvctl invite --replace:");
    return send_request(r, true, err);
}

static void print_affected(const struct rotation *r, const struct old_ca_client *clients,
                           size_t n, bool forced)
{
    char *gaps = key_history_gaps_text(&r->history);

    print_lagging(r, forced ? "Skipping these keys; they stay listed, but their owners "
                              "need kvctl login again:"
                            : "These keys do not have the new CA yet; run kvctl cert "
                              "renew on their hosts, or revoke them:");
    print_clients(
        clients, n, OLD_CA_RECENT, OLD_CA_CONNECTED,
        forced ? "Skipping these clients; they cannot reconnect with the old CA:"
               : "These clients still present the old CA; renew their copy of the files, "
                 "and restart them:");
    print_clients(clients, n, OLD_CA_RELOADS, OLD_CA_RELOADS,
                  "warning: these clients are connected with the old CA; restart each "
                  "one that reads a copy of the renewed files, or does not reload them:");
    print_clients(clients, n, OLD_CA_POSSIBLE, OLD_CA_POSSIBLE,
                  "warning: these clients presented the old CA earlier, and cannot "
                  "reconnect if they still do:");
    fprintf(stderr, "%s\n", gaps);
    free(gaps);
}

/* Returns an error if finishing would cut off a client that may not be skipped. */
static int check_clients(const struct rotation *r, struct err *err)
{
    struct arena *arena = &r->session->arena;
    struct old_ca_client *clients;
    size_t n_clients = key_history_old_clients(&r->history, arena, &clients);
    const Kvd__V1__ListedKey **keys = (const Kvd__V1__ListedKey **)arena_alloc(
        arena, (r->n_lagging + n_clients + 1) * sizeof(void *));
    size_t n = 0;
    bool forced;

    for (; n < r->n_lagging; n++) {
        keys[n] = r->lagging[n];
    }
    for (size_t i = 0; i < n_clients; i++) {
        if (clients[i].risk >= OLD_CA_RECENT) {
            keys[n++] = clients[i].key;
        }
    }
    forced = may_skip(r, keys, n);
    print_affected(r, clients, n_clients, forced);
    if (n == 0 || forced) {
        return 0;
    }
    named_keys_save(r->list->authority->next_ca_id, keys, n);
    return err_set(err, ERR_REFUSED,
                   "finishing would cut off %zu client%s; follow the advice above, or %s",
                   n, n == 1 ? "" : "s",
                   r->options->force ? "repeat this command to skip those too"
                                     : "pass --force, which does not harm a program that "
                                       "reloads renewed files");
}

/* A member that does not report holds up the next phase, in which it can be skipped. */
static int end_users_phase(struct rotation *r, struct err *err)
{
    int rc;

    r->asks_members = true;
    rc = update_own(r, err);
    r->asks_members = false;
    if (rc != 0 || phase_of(r) != USERS) {
        return rc;
    }
    rc = check_clients(r, err);
    return rc == 0 ? send_request(r, true, err) : rc;
}

/* They are not revoked, because those from during the rotation are meant to be used. */
static void warn_of_invitations(const struct rotation *r)
{
    size_t n = 0;

    for (size_t i = 0; i < r->list->n_invitations; i++) {
        const Kvd__V1__Invitation *invitation = r->list->invitations[i];

        n += invitation->used_by.len == 0 && invitation->expires_ms / 1000 >= time(NULL);
    }
    if (n > 0) {
        fprintf(stderr,
                "warning: the cluster still accepts %zu unused invitation%s; if a token "
                "or the old CA key may have leaked, run kvctl invite --list, and kvctl "
                "invite --revoke ID for each\n",
                n, n == 1 ? "" : "s");
    }
}

static int finish(struct rotation *r, struct err *err)
{
    bool was_running = phase_of(r) != STABLE;
    FILE *out = r->session->printer.out;
    char id[TRUST_ID_TEXT];
    int rc = 0;

    r->first_phase = phase_of(r);
    if (!was_running && r->list->authority->exposed) {
        return err_set(err, ERR_REFUSED,
                       "no CA rotation is in progress, and a removed member has the "
                       "current CA's key; run kvctl cert rotate-ca first");
    }
    if (phase_of(r) == DISTRIBUTING) {
        rc = end_members_phase(r, err);
    }
    if (rc == 0 && phase_of(r) == USERS) {
        rc = end_users_phase(r, err);
    }
    if (rc == 0 && phase_of(r) == MEMBERS) {
        rc = end_members_phase(r, err);
    }
    if (rc == 0 && phase_of(r) != STABLE) {
        return err_set(
            err, ERR_REFUSED,
            "another command has changed the CA rotation; see kvctl cert list");
    }
    if (rc == 0) {
        named_keys_forget(r->list->authority->ca_id);
        rc = update_own(r, err);
    }
    if (rc == 0) {
        warn_of_invitations(r);
    }
    if (rc == 0 && !print_json(r)) {
        fprintf(out, "%s; the cluster's CA is %.*s.\n",
                was_running ? "The CA rotation is complete"
                            : "No CA rotation is in progress",
                TRUST_SHORT_ID, trust_id_text(r->list->authority->ca_id, id));
        if (was_running) {
            fputs("Replace your saved copy of ca.key with one from a member's trust "
                  "directory.\nClients trust the old CA until they renew again: run "
                  "kvctl cert renew, and update stored copies of their files.\n",
                  out);
        }
    }
    return rc;
}

/* Only the operator can know what became of a removed member's disk. */
static int dismiss(struct rotation *r, struct err *err)
{
    Kvd__V1__RevokeTrustRequest request = KVD__V1__REVOKE_TRUST_REQUEST__INIT;
    const Kvd__V1__RevokeTrustResponse *res;
    bool is_exposed = r->list->authority->exposed || r->list->authority->next_exposed;
    int rc = 0;

    request.dismiss_exposure = true;
    if (is_exposed) {
        rc = trust_call(r->session, &client_trust_revoke, &request.base, &res, err);
    }
    if (rc == ERR_REFUSED && refusal_in(err) == REFUSAL_TRUST_BAD_REQUEST) {
        return err_set(err, rc,
                       "this member's kvd is too old for --dismiss; upgrade all "
                       "members, then run kvctl upgrade finish");
    }
    rc = rc == 0 ? look(r, err) : rc;
    if (rc == 0 && !print_json(r)) {
        fputs(is_exposed ? "Recorded that the removed members' files are destroyed; the "
                           "CA is unchanged.\n"
                         : "No removed member has the CA's key; nothing was changed.\n",
              r->session->printer.out);
    }
    return rc;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    struct rotation r = {.session = session, .options = values};
    const Kvd__V1__Authority *authority;
    int rc;

    if (r.options->force && !r.options->finish) {
        return command_fail(err, EXIT_ARGUMENTS, "--force needs --finish");
    }
    if (r.options->dismiss && r.options->finish) {
        return command_fail(err, EXIT_ARGUMENTS, "pass either --dismiss or --finish");
    }
    rc = look(&r, err);
    if (rc == 0 && r.options->dismiss) {
        rc = dismiss(&r, err);
    } else if (rc == 0) {
        rc = r.options->finish ? finish(&r, err) : start(&r, err);
    }
    if (rc != 0) {
        return exit_code_of(rc);
    }
    authority = r.list->authority;
    if (authority->phase == STABLE ? authority->exposed : authority->next_exposed) {
        fflush(session->printer.out);
        fputs("warning: a member that had the new CA's key was removed or skipped; "
              "rotate the CA "
              "again after this rotation\n",
              stderr);
    }
    return EXIT_OK;
}

#define FIELD(name) offsetof(struct rotate_options, name)

static const struct option_spec specs[] = {
    {"finish", 0, OPTION_FLAG, FIELD(finish), NULL,
     "switch the members to the new CA, and stop trusting the old one"},
    {"force", 0, OPTION_FLAG, FIELD(force), NULL,
     "with --finish: skip the clients or members that hold up the current step"},
    {"dismiss", 0, OPTION_FLAG, FIELD(dismiss), NULL,
     "keep the CA, and declare that all files of the removed members are destroyed"},
    {"wait", 0, OPTION_DURATION, FIELD(wait_ms), "TIME",
     "how long to wait for the members in each step (default: 20s)"},
};
static const struct rotate_options defaults = {.wait_ms = 20000};

const struct command command_cert_rotate_ca = {
    .name = "cert rotate-ca",
    .args = "",
    .summary = "replace the cluster's CA without downtime",
    .details =
        "Creates a new CA, which the members trust beside the old one. Contexts\n"
        "pick it up when they are next used or renewed. Then run the command with\n"
        "--finish, which exits with code 1 and names the keys that lack the new CA,\n"
        "the clients that would lose access, and the members that lag. A connected\n"
        "program that uses kvd's own client libraries causes only a warning, because\n"
        "they reload renewed files. Both steps can be repeated.\n\n"
        "--force skips those that hold up the current step, and stops again at a\n"
        "later one. After a refusal, it skips only the keys that kvctl named. A\n"
        "skipped key stays listed, but needs kvctl login again. A skipped member\n"
        "needs kvctl invite --replace.\n\n"
        "A removed member's disk has the CA's key, so kvctl doctor asks for a\n"
        "rotation. If every copy of its files is destroyed, --dismiss ends that\n"
        "warning until the next removal.\n\n"
        "Examples:\n"
        "  kvctl cert rotate-ca\n"
        "  kvctl cert rotate-ca --finish\n",
    .output = OUTPUT_NO_TABLE,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .defaults = &defaults,
    .options_size = sizeof(struct rotate_options),
    .run = run,
};
