#include "cli/trust/renew_all.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/local_time.h"
#include "base/mem.h"
#include "cli/context_file.h"
#include "cli/lib/refusal.h"
#include "cli/trust/credentials.h"
#include "cli/trust/renewal.h"

struct tally {
    size_t n;
    size_t n_failed;
    int rc;
};

static bool is_typed(const struct session *session, const char *option)
{
    return (session->from_arguments & context_option_bit(option)) != 0;
}

/* A member without a leader cannot confirm that the cluster still accepts the key and the
 * CA. Its certificate is still better than one that expires during an outage. */
static void renew_unconfirmed(struct renewal_order order,
                              const struct stored_credentials *stored)
{
    order.retry = ENROLL_RETRY_REACHABLE;
    if (credentials_are_due(stored, time(NULL)) &&
        renewal_run(&order, &(struct err){0}) == 0) {
        fprintf(stderr, "%s: renewed, but not confirmed by a majority of the members\n",
                order.dir);
    }
}

static void renew_one(struct session *session, const char *dir, const char *endpoints,
                      struct tally *tally)
{
    const struct settings *set = &session->settings;
    struct renewal_order order = {
        .dir = dir,
        .endpoints = is_typed(session, "endpoints") ? set->endpoints : endpoints,
        .timeout_ms = set->command_timeout_ms,
        .retry = ENROLL_RETRY_LEADER,
    };
    struct stored_credentials before, after = {0};
    char until[LOCAL_TIME_TEXT] = "";
    struct err err;
    int rc = credentials_load(dir, &before, &err);

    if (rc == 0) {
        rc = renewal_run(&order, &err);
        if (rc == ERR_REFUSED || rc == ERR_NETWORK) {
            renew_unconfirmed(order, &before);
        }
    }
    if (rc == 0) {
        rc = credentials_load(dir, &after, &err);
    }
    if (rc == 0 && after.cert == NULL) {
        rc = err_set(&err, ERR_INVALID, "there is no certificate; repeat the command");
    }
    if (rc == 0) {
        bool same =
            before.cert != NULL && slice_eq(cert_der(before.cert), cert_der(after.cert));

        local_time_text(cert_until_s(after.cert) * 1000, until);
        fprintf(session->printer.out, "%s: %s, valid until %s\n", dir,
                same ? "not due" : "renewed", until);
        fflush(session->printer.out);
    } else {
        fprintf(stderr, "%s: %s\n", dir, err.text);
        if ((err.cause & CAUSE_OTHER_CA) != 0) {
            fputs(RENEWAL_TEXT_LOGIN_AGAIN "\n", stderr);
        }
        tally->n_failed++;
        tally->rc = rc;
    }
    tally->n++;
    credentials_close(&before);
    credentials_close(&after);
}

static int renew_contexts(struct session *session, struct tally *tally, struct err *err)
{
    const char *selected = session->settings.context;
    const char *only =
        is_typed(session, "context") || login_dir_is_named(selected) ? selected : NULL;
    struct contexts contexts;
    const char *name;
    json_t *context;
    int rc = contexts_open_for(&contexts, &only, err);

    if (rc == 0 && only != NULL) {
        rc = contexts_find(&contexts, only, &context, err);
    }
    json_object_foreach(rc == 0 ? contexts.all : NULL, name, context)
    {
        char *dir = credentials_dir_of(context_stored(context, "cert"));

        if (dir != NULL && (only == NULL || strcmp(name, only) == 0)) {
            renew_one(session, dir, context_stored(context, "endpoints"), tally);
        }
        free(dir);
    }
    if (rc == 0 && tally->n == 0 && only != NULL) {
        rc =
            err_set(err, ERR_INVALID, "the context \"%s\" is not from kvctl login", only);
    } else if (rc == 0 && tally->n == 0) {
        fputs("There is no context from kvctl login to renew.\n", stderr);
    }
    contexts_close(&contexts);
    return rc;
}

int renew_all_credentials(struct session *session, const char *const *dirs, size_t n,
                          struct err *err)
{
    struct tally tally = {0};
    int rc = n == 0 ? renew_contexts(session, &tally, err) : 0;

    for (size_t i = 0; i < n; i++) {
        renew_one(session, dirs[i], NULL, &tally);
    }
    if (tally.n_failed > 0) {
        return err_set(err, tally.rc, "%zu of %zu certificates could not be renewed",
                       tally.n_failed, tally.n);
    }
    return rc;
}
