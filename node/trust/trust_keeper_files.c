/* The job that brings the trust directory to what the keeper wants, and the switch of TLS
 * to its files. Each step compares before it writes, so a job completes whatever an
 * earlier one or a crash left undone, and restores deleted files from memory. */
#include <stdlib.h>

#include "api/bytes.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "node/pki/trust_member.h"
#include "node/rpc/agreed_clock.h"
#include "node/trust/trust_keeper_private.h"

#define CHECK_MS (10 * 60 * 1000) /* notices a deleted key before renewal needs it */

enum { CURRENT, NEXT, N_CAS };

struct keeper_job {
    struct env_job job;
    struct trust_keeper *keeper;
    bool finished;
    struct cert_clock clock;
    struct arena arena;
    Kvd__Command__TrustFile *file; /* NULL: only the proposed key is stored */
    const struct cert *cas[N_CAS];
    const struct cert *proposed;
    /* Results. */
    bool has_file;             /* the trust file is durable */
    bool is_current;           /* ... as are the keys, and the certificates that follow */
    struct cert *found[N_CAS]; /* keys that are in the directory */
    struct tls_context clients, peers;
    struct err err;
    struct err proposed_err;
};

/* ---- on the worker ---- */

/* Sets *err only if a file cannot be read. A missing key comes from another member. */
static void find_key(const char *dir, struct slice der, struct cert **out,
                     struct err *err)
{
    struct err failure = {0};

    if (trust_dir_find_ca(dir, der, out, &failure) != 0 && der.len > 0 &&
        failure.code != ERR_NOT_FOUND) {
        *err = failure;
    }
}

/* The certificate goes along, because its successors inherit its names. */
static int store_identity(const struct trust_keeper *keeper, struct err *err)
{
    const char *dir = keeper->managed.trust_dir;
    struct cert *key = NULL;
    struct cert *cert = NULL;
    struct slice own = cert_public_key(keeper->own);
    int rc = 0;

    if (trust_dir_member_key(dir, &key, NULL) != 0 ||
        !slice_eq(cert_public_key(key), own)) {
        rc = trust_dir_prepare(dir, err);
        if (rc == 0) {
            rc = trust_dir_put_key(dir, TRUST_MEMBER_KEY, keeper->own, err);
        }
    }
    if (rc == 0 && (trust_dir_member_cert(dir, &cert, NULL) != 0 ||
                    !slice_eq(cert_public_key(cert), own))) {
        char *text = cert_text(keeper->presented);

        rc = trust_dir_put(dir, TRUST_MEMBER_CERT, slice_str(text), err);
        cert_text_free(text);
    }
    cert_free(key);
    cert_free(cert);
    return rc;
}

static int reconcile(struct keeper_job *work, struct err *err)
{
    const struct config *config = &work->keeper->managed;
    const char *dir = config->trust_dir;
    const Kvd__V1__Authority *authority = work->file->peers->authority;
    struct cert *issuer = NULL;
    struct err read_err = {0};
    int rc = store_identity(work->keeper, err);

    if (rc == 0) {
        rc = trust_dir_write(dir, work->file, err);
    }
    work->has_file = rc == 0;
    if (rc == 0) {
        rc = trust_dir_place_keys(dir, authority, work->cas[CURRENT], work->cas[NEXT],
                                  err);
    }
    find_key(dir, api_slice(authority->ca), &work->found[CURRENT], &read_err);
    find_key(dir, api_slice(authority->next_ca), &work->found[NEXT], &read_err);
    if (rc == 0) {
        rc = trust_member_refresh(config, work->clock, err);
    }
    work->is_current = rc == 0;
    if (rc == 0 && read_err.code != 0) { /* only a failed job is repeated soon */
        *err = read_err;
        rc = read_err.code;
    }
    if (rc == 0) { /* the next renewal would fail without it */
        rc = trust_dir_find_ca(dir, trust_dir_issuer(authority), &issuer, err);
    }
    cert_free(issuer);
    return rc;
}

/* Also after a failure: the files may have advanced, and each is valid on its own. */
static void load_contexts(struct keeper_job *work)
{
    const struct trust_keeper *keeper = work->keeper;
    const struct config *config = &keeper->managed;
    struct err err;

    if (keeper->load_context(&work->clients, config, NET_TLS_CLIENT, &err) != 0 ||
        keeper->load_context(&work->peers, config, NET_TLS_PEER, &err) != 0) {
        work->err = work->err.code != 0 ? work->err : err;
        work->is_current = false;
    }
}

static void run(struct env_job *job)
{
    struct keeper_job *work = container_of(job, struct keeper_job, job);
    const char *dir = work->keeper->managed.trust_dir;

    if (work->file != NULL) {
        work->err.code = reconcile(work, &work->err);
    }
    if (work->has_file) {
        load_contexts(work);
    }
    if (work->proposed == NULL) {
        return;
    }
    /* After a failure, the file may still hold the only copy of an accepted CA's key. */
    if (work->file != NULL && !work->is_current) {
        work->proposed_err = work->err;
    } else if (trust_dir_prepare(dir, &work->proposed_err) == 0) {
        (void)trust_dir_put_key(dir, TRUST_PROPOSED_CA_KEY, work->proposed,
                                &work->proposed_err);
    }
}

/* ---- on the event loop ---- */

static void on_done(struct env_job *job)
{
    container_of(job, struct keeper_job, job)->finished = true;
}

static void start(struct trust_keeper *keeper, struct cert_clock clock)
{
    struct keeper_job *work = mem_zero(sizeof(*work));
    const struct trust_view *view = &keeper->node->trust;

    *work = (struct keeper_job){
        .job = {.run = run, .done = on_done},
        .keeper = keeper,
        .clock = clock,
        .arena = {.max = TRUST_FILE_MEMORY},
        .cas = {view->ca, view->next_ca},
        .proposed = keeper->stored != NULL ? keeper->proposed : NULL,
    };
    if (keeper->file != NULL) {
        work->file = keeper_copy(&keeper->file->base, &work->arena);
    }
    keeper->job = work;
    keeper->changed = false;
    env_submit(keeper->node->env, ENV_LANE_WORK, &work->job);
}

static void free_job(struct trust_keeper *keeper)
{
    struct keeper_job *work = keeper->job;

    cert_free(work->found[CURRENT]);
    cert_free(work->found[NEXT]);
    tls_context_close(&work->clients);
    tls_context_close(&work->peers);
    arena_close(&work->arena);
    free(work);
    keeper->job = NULL;
}

static bool are_equal(STACK_OF(X509) * a, STACK_OF(X509) * b)
{
    bool equal = sk_X509_num(a) == sk_X509_num(b);

    for (int i = 0; equal && i < sk_X509_num(a); i++) {
        equal = X509_cmp(sk_X509_value(a, i), sk_X509_value(b, i)) == 0;
    }
    return equal;
}

static void switch_tls(struct trust_keeper *keeper, struct keeper_job *work)
{
    const struct tls_context *current = tls_managed_current(keeper->tls, NET_TLS_PEER);

    if (work->peers.accepting == NULL ||
        (current->managed && are_equal(current->chain, work->peers.chain) &&
         are_equal(current->cas, work->peers.cas))) {
        return;
    }
    FAILPOINT(TRUST_SWITCH);
    if (!current->managed) {
        config_trust_warn(&keeper->managed);
    }
    log_info(
        "certificate-installed", "switched to a new certificate or list of CAs",
        LOG_INT("cas", sk_X509_num(work->peers.cas)),
        LOG_INT("valid_s", work->peers.expiries[0].end.at_s - work->clock.now_ms / 1000));
    tls_managed_install(keeper->tls, &work->clients, &work->peers);
    cert_free(keeper->presented);
    keeper->presented = keeper_copy_presented(keeper, false);
    keeper->node->trust.presented = keeper->presented;
}

/* A single failure is not reported: after an adoption, the CA's key is still on its way.
 */
static void report(struct trust_keeper *keeper, const struct err *err)
{
    bool was_failing = keeper->status.logged[0] != '\0';

    reload_status_record(&keeper->status, err);
    if (reload_status_should_log(&keeper->status, false)) {
        log_error("certificate-renewal-failed",
                  "cannot update the trust directory, so this member cannot renew its "
                  "certificate or follow a CA rotation; retrying",
                  LOG_TEXT("error", err->text),
                  LOG_INT("valid_s", cert_until_s(keeper->presented) -
                                         keeper->job->clock.now_ms / 1000));
        tls_managed_report(keeper->tls, err);
    } else if (was_failing && err->code == 0) {
        log_info("certificate-renewal-recovered",
                 "the trust directory is up to date again");
        tls_managed_report(keeper->tls, err);
    }
}

static void note_progress(struct trust_keeper *keeper, const struct keeper_job *work)
{
    const Kvd__V1__Authority *authority = work->file->peers->authority;

    if (work->is_current && work->found[NEXT] != NULL) {
        memcpy(keeper->followed_id, cert_key_id(work->found[NEXT]), KEY_ID_SIZE);
        keeper->followed = authority->phase == KVD__V1__AUTHORITY__PHASE__MEMBERS
                               ? KVD__V1__LISTED_KEY__PROGRESS__PRESENTS
                               : KVD__V1__LISTED_KEY__PROGRESS__TRUSTS;
    }
    if (work->has_file && work->file->founding == NULL) {
        keeper->node->trust.founding = false;
    }
}

static void answer_proposer(struct trust_keeper *keeper, const struct err *err)
{
    void (*stored)(struct call * call) = keeper->stored;
    char *text;

    keeper->stored = NULL;
    if (err->code == 0) {
        FAILPOINT(TRUST_PROPOSE);
        stored(keeper->proposer);
        return;
    }
    text = mem_printf("kvd: member %s cannot store the CA's key: %s",
                      keeper->managed.name, err->text);
    call_fail_text(keeper->proposer, GRPC_FAILED_PRECONDITION, text);
    free(text);
}

static void finish(struct trust_keeper *keeper, uint64_t now_ms)
{
    struct keeper_job *work = keeper->job;
    bool changed = keeper->changed;

    if (work->file != NULL) {
        switch_tls(keeper, work);
        report(keeper, &work->err);
        note_progress(keeper, work);
    }
    for (int i = 0; i < N_CAS; i++) {
        if (work->found[i] != NULL) {
            keeper_add_ca(keeper, work->found[i]);
            work->found[i] = NULL;
        }
    }
    keeper->changed = changed;
    keeper->check_ms = now_ms + (work->err.code != 0 ? KEEPER_RETRY_MS : CHECK_MS);
    if (keeper->stored != NULL && keeper->proposed == work->proposed) {
        answer_proposer(keeper, &work->proposed_err);
    }
    free_job(keeper);
    /* Progress is confirmed in the next iteration, after all threads have the contexts.
     */
    keeper->node->env->ops->wake(keeper->node->env);
}

/* At an adoption, the only member has nobody to ask. Its clock is within the dates of the
 * certificates that it has checked so far, and the new lifetime must take effect. */
static struct cert_clock get_clock(const struct trust_keeper *keeper)
{
    struct cert_clock clock = agreed_clock(keeper->node);

    if (keeper->file != NULL && keeper->node->members.n == 1 &&
        !tls_managed_current(keeper->tls, NET_TLS_PEER)->managed) {
        clock.state = CERT_CLOCK_CONFIRMED;
    }
    return clock;
}

static bool is_due(const struct trust_keeper *keeper, uint64_t now_ms)
{
    if (keeper->file == NULL) {
        return keeper->stored != NULL;
    }
    return keeper->changed || now_ms >= keeper->check_ms ||
           (keeper->status.err.code == 0 &&
            cert_dates_are_due(cert_dates_of(keeper->presented),
                               trust_dir_lifetime_s(keeper->file->peers->authority),
                               get_clock(keeper)));
}

void keeper_files_turn(struct trust_keeper *keeper, uint64_t now_ms)
{
    if (keeper->job == NULL && is_due(keeper, now_ms)) {
        start(keeper, get_clock(keeper));
    } else if (keeper->job != NULL && keeper->job->finished && tls_idle(keeper->tls)) {
        finish(keeper, now_ms);
    }
}

bool keeper_files_idle(const struct trust_keeper *keeper)
{
    return keeper->job == NULL || keeper->job->finished;
}

void keeper_files_close(struct trust_keeper *keeper)
{
    if (keeper->job != NULL) {
        free_job(keeper);
    }
    cert_free(keeper->presented);
}
