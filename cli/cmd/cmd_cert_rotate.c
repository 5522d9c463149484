/* kvctl cert rotate-ca: starts or finishes a CA rotation, and waits for the members. Each
 * step is derived from the cluster's state, so the command can be repeated at any point.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/bytes.h"
#include "base/mem.h"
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
    int64_t wait_ms;
};

struct rotation {
    struct session *session;
    const struct rotate_options *options;
    Kvd__V1__ListTrustResponse *list;
    Kvd__V1__ListedKey **lagging; /* the keys that the current phase waits for */
    size_t n_lagging;
};

static Kvd__V1__Authority__Phase phase_of(const struct rotation *r)
{
    return r->list->authority->phase;
}

static int look(struct rotation *r, struct err *err)
{
    int rc = trust_list(r->session, &r->list, err);

    if (rc != 0) {
        return rc;
    }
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

static void print_lagging(const struct rotation *r, const char *title)
{
    char id[TRUST_ID_TEXT];

    fprintf(stderr, "%s\n", title);
    for (size_t i = 0; i < r->n_lagging; i++) {
        const Kvd__V1__ListedKey *key = r->lagging[i];

        if (key->member_id != 0) {
            fprintf(stderr, "  member %s\n", key->name);
        } else {
            fprintf(stderr, "  user %s%s%s, key %.*s\n", key->user,
                    key->name[0] != '\0' ? " on " : "", key->name, TRUST_SHORT_ID,
                    trust_id_text(key->id, id));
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

static int members_lag(const struct rotation *r, struct err *err)
{
    print_lagging(r, "These members have not installed the new CA:");
    return err_set(err, ERR_REFUSED,
                   "the CA rotation is waiting for %zu member%s; start or remove %s, and "
                   "repeat this command%s",
                   r->n_lagging, r->n_lagging == 1 ? "" : "s",
                   r->n_lagging == 1 ? "it" : "them",
                   r->options->finish ? "; with --force, a skipped member is locked out "
                                        "and needs a new invitation"
                                      : "");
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
    if (rc == ERR_REFUSED && refusal_in(err->text) == REFUSAL_ROTATION_WAITS &&
        phase_of(r) != USERS) {
        return err_set(err, rc,
                       "the members cannot be skipped: too few voters would remain, or "
                       "another member is behind; see kvctl cert list");
    }
    if (rc != 0 &&
        (rc != ERR_REFUSED || refusal_in(err->text) != REFUSAL_ROTATION_RUNNING)) {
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

/* ---- starting ---- */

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
    rc = update_own(r, err);
    if (rc == 0 && !print_json(r)) {
        fputs(
            "All members trust the new CA. Contexts pick it up when they are next used\n"
            "or renewed (kvctl cert renew). Restart applications that do not reload\n"
            "their TLS files, and then run: kvctl cert rotate-ca --finish\n",
            out);
        fflush(out);
        if (r->n_lagging > 0) {
            print_lagging(r, "These keys do not have the new CA yet:");
        }
    }
    return rc;
}

/* ---- finishing ---- */

static int end_members_phase(struct rotation *r, struct err *err)
{
    Kvd__V1__Authority__Phase phase = phase_of(r);
    int rc = await_members(r, err);

    if (rc != 0 || phase_of(r) != phase) {
        return rc;
    }
    if (!r->options->force) {
        return members_lag(r, err);
    }
    print_lagging(r, "Skipping these members; each needs kvctl invite --replace:");
    return send_request(r, true, err);
}

static int end_users_phase(struct rotation *r, struct err *err)
{
    int rc = update_own(r, err);

    if (rc != 0 || phase_of(r) != USERS) {
        return rc;
    }
    if (r->n_lagging > 0 && !r->options->force) {
        print_lagging(r, "These keys do not have the new CA yet:");
        return err_set(
            err, ERR_REFUSED,
            "finishing would lock out %zu key%s; run kvctl cert renew on those "
            "hosts, revoke the keys, or pass --force",
            r->n_lagging, r->n_lagging == 1 ? "" : "s");
    }
    if (r->n_lagging > 0) {
        print_lagging(r, "Skipping these keys; their owners need kvctl login again:");
    }
    return send_request(r, true, err);
}

static int finish(struct rotation *r, struct err *err)
{
    bool was_running = phase_of(r) != STABLE;
    FILE *out = r->session->printer.out;
    char id[TRUST_ID_TEXT];
    int rc = 0;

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
        rc = update_own(r, err);
    }
    if (rc == 0 && !print_json(r)) {
        fprintf(out, "%s; the cluster's CA is %.*s.\n",
                was_running ? "The CA rotation is complete"
                            : "No CA rotation is in progress",
                TRUST_SHORT_ID, trust_id_text(r->list->authority->ca_id, id));
        if (was_running) {
            fputs("Replace your saved copy of ca.key with one from a member's trust "
                  "directory.\n",
                  out);
        }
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
    rc = look(&r, err);
    if (rc == 0) {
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
     "with --finish: lock out the users and members that lack the new CA"},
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
        "--finish, which lists the keys that still lack the new CA and, without\n"
        "--force, exits with code 1 if there are any. Both steps can be repeated.\n\n"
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
