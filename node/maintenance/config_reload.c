/* The job runs only after a request, and then until one load has succeeded. */
#include "node/maintenance/config_reload.h"

#include "base/log.h"
#include "base/mem.h"
#include "node/config/settings.h"

extern char **environ;

static int parse(struct config_reload *reload)
{
    enum config_verdict verdict;
    int rc = config_parse(&reload->result, reload->argc, reload->argv, environ, &verdict,
                          &reload->err);

    /* Log rotation sends SIGHUP too, possibly while the file is being rewritten. */
    if (rc == 0 && reload->had_content && file_mark_at(reload->path).size == 0) {
        rc = err_set(&reload->err, ERR_INVALID,
                     "--config-file=%s: the file is empty; to use the defaults, leave a "
                     "comment in it",
                     reload->path);
    }
    return rc;
}

static void work(struct env_job *job)
{
    struct config_reload *reload = container_of(job, struct config_reload, job);

    reload->has_result = false;
    if (file_reload_begin(&reload->file, reload->is_forced)) {
        reload->err.code = parse(reload);
        reload->has_result = file_reload_end(&reload->file, reload->err.code);
    }
}

static void commit(struct config_reload *reload)
{
    reload_status_record(&reload->status, &reload->err);
    reload->metrics->reload_errors[METRIC_RELOAD_CONFIG] = reload->status.err;
    if (reload->err.code == 0) {
        reload->due_ms = UINT64_MAX;
        log_setup(reload->result.log_level, reload->result.log_format);
        log_info("config-reloaded",
                 "reloaded the log level and format; other settings require a restart");
    } else if (reload_status_should_log(&reload->status, reload->is_forced)) {
        log_error("config-reload-failed", "cannot reload the configuration",
                  LOG_TEXT("error", reload->err.text));
    }
}

static void on_worked(struct env_job *job)
{
    struct config_reload *reload = container_of(job, struct config_reload, job);

    reload->working = false;
    if (reload->has_result) {
        commit(reload);
    }
    config_close(&reload->result);
    reload->result = (struct config){0};
}

void config_reload_init(struct config_reload *reload, const struct config *config,
                        int argc, char **argv, struct env *env, struct metrics *metrics)
{
    const char *path = settings_meta(config->settings, OPTION_META_CONFIG_FILE)->text;

    *reload = (struct config_reload){
        .env = env,
        .metrics = metrics,
        .argc = argc,
        .argv = argv,
        .path = path,
        .had_content = file_mark_at(path).size > 0,
        .due_ms = UINT64_MAX,
        .job = {.run = work, .done = on_worked},
    };
    file_reload_init(&reload->file, &path, 1);
}

void config_reload_request(struct config_reload *reload)
{
    reload->requested = true;
    reload->env->ops->wake(reload->env);
}

void config_reload_tick(struct config_reload *reload, uint64_t now_ms)
{
    if (now_ms < config_reload_deadline_ms(reload)) {
        return;
    }
    reload->working = true;
    reload->is_forced = reload->requested;
    reload->requested = false;
    reload->due_ms = now_ms + FILE_RELOAD_CHECK_MS;
    env_submit(reload->env, ENV_LANE_WORK, &reload->job);
}

uint64_t config_reload_deadline_ms(const struct config_reload *reload)
{
    return reload->working ? UINT64_MAX : reload->requested ? 0 : reload->due_ms;
}

bool config_reload_idle(const struct config_reload *reload)
{
    return !reload->working;
}
