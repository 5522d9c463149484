#include "node/auth/issuers_reload.h"

#include "base/check.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/auth/issuers_private.h"

static void read_file(struct issuers_reload *reload)
{
    int rc = issuers_read(&reload->fresh, reload->path, &reload->err);

    if (rc == 0) {
        rc = issuers_check_successor(reload->now, reload->fresh, &reload->err);
    }
    reload->err.code = rc;
    reload->has_result = file_reload_end(&reload->file, rc);
    if (rc != 0 || !reload->has_result) {
        issuers_close(reload->fresh);
        reload->fresh = NULL;
    }
}

/* Runs on a worker, because reading files may block. */
static void work(struct env_job *job)
{
    struct issuers_reload *reload = container_of(job, struct issuers_reload, job);

    issuers_close(reload->retired);
    reload->retired = NULL;
    reload->has_result = false;
    if (reload->checks_file && file_reload_begin(&reload->file, reload->reads_all)) {
        read_file(reload);
    }
    for (size_t i = 0; i < reload->now->n_sources; i++) {
        key_source_work(reload->now->sources[i], reload->job_ms);
    }
}

static void commit_source(struct issuers_reload *reload, struct key_source *source)
{
    uint64_t n_loads = source->n_loads;
    bool was_logged = source->status.logged[0] != '\0';
    bool changed = key_source_commit(source);
    bool recovered = was_logged && source->status.err.code == 0;

    reload->n_read += changed;
    reload->n_runs += source->directory != NULL ? source->n_loads - n_loads : 0;
    if (changed || recovered) {
        log_info(
            "token-issuers-read", "loaded the signing keys of a token issuer",
            LOG_TEXT("issuer", source->issuer),
            LOG_TEXT("file", source->directory == NULL ? source->text : reload->path),
            LOG_UINT("keys", source->keys.n));
    }
}

static void commit_file(struct issuers_reload *reload)
{
    reload_status_record(&reload->status, &reload->err);
    if (reload_status_should_log(&reload->status, reload->reads_all)) {
        log_error("token-issuers-failed",
                  "cannot reload --token-issuers; the previous issuers remain in use",
                  LOG_TEXT("error", reload->status.err.text));
    }
    if (reload->fresh != NULL) {
        issuers_inherit(reload->fresh, reload->now);
        reload->retired = reload->now;
        reload->now = reload->fresh;
        reload->fresh = NULL;
        reload->n_read++;
        log_info("token-issuers-read", "reloaded the token issuers",
                 LOG_TEXT("file", reload->path));
    }
}

static void report_failures(struct issuers_reload *reload, bool immediately)
{
    reload->n_failing = reload->status.err.code != 0;
    for (size_t i = 0; i < reload->now->n_sources; i++) {
        struct key_source *source = reload->now->sources[i];
        bool is_new_command_failure =
            source->directory != NULL && source->status.logged[0] == '\0';

        reload->n_failing += source->status.err.code != 0;
        if (reload_status_should_log(&source->status,
                                     immediately || is_new_command_failure)) {
            log_error("token-issuers-failed",
                      "cannot load the signing keys of a token issuer",
                      LOG_TEXT("issuer", source->issuer),
                      LOG_TEXT("error", source->status.err.text),
                      LOG_UINT("keys_kept", source->keys.n));
        }
    }
}

static void schedule(struct issuers_reload *reload)
{
    reload->due_ms = reload->forced || reload->retired != NULL ? 0 : reload->check_ms;
    for (size_t i = 0; i < reload->now->n_sources; i++) {
        reload->due_ms =
            u64_min(reload->due_ms, key_source_due_ms(reload->now->sources[i]));
    }
}

static void on_work_done(struct env_job *job)
{
    struct issuers_reload *reload = container_of(job, struct issuers_reload, job);

    reload->working = false;
    for (size_t i = 0; i < reload->now->n_sources; i++) {
        commit_source(reload, reload->now->sources[i]);
    }
    if (reload->has_result) {
        commit_file(reload);
    }
    report_failures(reload, reload->reads_all);
    schedule(reload);
}

int issuers_reload_open(struct issuers_reload *reload, const char *path, struct env *env,
                        struct err *err)
{
    int rc;

    *reload = (struct issuers_reload){
        .env = env,
        .path = path,
        .job = {.run = work, .done = on_work_done},
    };
    if (path == NULL) {
        return 0;
    }
    file_reload_init(&reload->file, &path, 1);
    rc = issuers_read(&reload->now, path, err);
    if (rc == 0) {
        report_failures(reload, true);
    }
    return rc;
}

void issuers_reload_tick(struct issuers_reload *reload, uint64_t now_ms)
{
    if (now_ms < issuers_reload_deadline_ms(reload)) {
        return;
    }
    reload->working = true;
    reload->job_ms = now_ms;
    reload->reads_all = reload->forced;
    reload->forced = false;
    reload->checks_file = reload->reads_all || now_ms >= reload->check_ms;
    if (reload->checks_file) {
        reload->check_ms = now_ms + FILE_RELOAD_CHECK_MS;
    }
    for (size_t i = 0; i < reload->now->n_sources; i++) {
        key_source_plan(reload->now->sources[i], now_ms, reload->reads_all);
    }
    env_submit(reload->env, ENV_LANE_WORK, &reload->job);
}

uint64_t issuers_reload_deadline_ms(const struct issuers_reload *reload)
{
    return reload->now != NULL && !reload->working ? reload->due_ms : UINT64_MAX;
}

void issuers_reload_now(struct issuers_reload *reload)
{
    reload->forced = true;
    reload->due_ms = 0;
}

bool issuers_reload_request(struct issuers_reload *reload, const char *token,
                            uint64_t since_ms)
{
    bool waits = issuers_request_keys(reload->now, token, since_ms);

    if (!reload->working) {
        schedule(reload);
    }
    return waits;
}

uint64_t issuers_reload_progress(const struct issuers_reload *reload)
{
    return reload->n_read + reload->n_runs;
}

const char *issuers_reload_get_failure(const struct issuers_reload *reload, size_t i,
                                       const char **issuer)
{
    for (size_t at = 0; at < reload->now->n_sources; at++) {
        const struct key_source *source = reload->now->sources[at];

        if (source->status.err.code != 0 && i-- == 0) {
            *issuer = source->issuer;
            return source->status.err.text;
        }
    }
    CHECK(i == 0);
    CHECK(reload->status.err.code != 0);
    *issuer = NULL;
    return reload->status.err.text;
}

bool issuers_reload_idle(const struct issuers_reload *reload)
{
    return !reload->working;
}

void issuers_reload_close(struct issuers_reload *reload)
{
    CHECK(!reload->working);
    issuers_close(reload->retired);
    issuers_close(reload->now);
    reload->retired = NULL;
    reload->now = NULL;
}
