#include "node/auth/issuers_reload.h"

#include <string.h>

#include "base/check.h"
#include "base/log.h"
#include "base/mem.h"

#define LOOK_MS 1000

/* On a worker: a disk may take its time. */
static void read_again(struct env_job *job)
{
    struct issuers_reload *reload = container_of(job, struct issuers_reload, job);

    reload->rc = 0;
    if (reload->reads_all || issuers_are_old(reload->now)) {
        reload->rc = issuers_read(&reload->fresh, reload->path, &reload->err);
    }
}

static void say_trouble(struct issuers_reload *reload)
{
    if (strcmp(reload->said, reload->err.text) != 0) {
        memcpy(reload->said, reload->err.text, sizeof(reload->said));
        log_error("token-issuers-failed",
                  "cannot reload --token-issuers; the previous issuers remain in use",
                  LOG_TEXT("error", reload->err.text));
    }
}

static void on_read(struct env_job *job)
{
    struct issuers_reload *reload = container_of(job, struct issuers_reload, job);

    reload->working = false;
    if (reload->rc != 0) {
        if (reload->reads_all || reload->doubted) {
            say_trouble(reload);
        }
        reload->doubted = true;
        return;
    }
    reload->doubted = false;
    reload->said[0] = '\0';
    if (reload->fresh != NULL) {
        issuers_close(reload->now);
        reload->now = reload->fresh;
        reload->fresh = NULL;
        reload->n_read++;
        log_info("token-issuers-read", "reloaded token issuers and their keys",
                 LOG_TEXT("file", reload->path));
    }
}

int issuers_reload_open(struct issuers_reload *reload, const char *path, struct env *env,
                        struct err *err)
{
    *reload = (struct issuers_reload){
        .env = env,
        .path = path,
        .job = {.run = read_again, .done = on_read},
        .look_ms = env_mono_ms(env) + LOOK_MS,
    };
    return path != NULL ? issuers_read(&reload->now, path, err) : 0;
}

void issuers_reload_tick(struct issuers_reload *reload, uint64_t now_ms)
{
    if (reload->now != NULL && !reload->working && now_ms >= reload->look_ms) {
        reload->look_ms = now_ms + LOOK_MS;
        reload->working = true;
        reload->reads_all = reload->forced;
        reload->forced = false;
        env_submit(reload->env, ENV_LANE_WORK, &reload->job);
    }
}

uint64_t issuers_reload_deadline_ms(const struct issuers_reload *reload)
{
    return reload->now != NULL && !reload->working ? reload->look_ms : UINT64_MAX;
}

void issuers_reload_now(struct issuers_reload *reload)
{
    reload->forced = true;
    reload->said[0] = '\0';
    reload->look_ms = 0;
}

bool issuers_reload_idle(const struct issuers_reload *reload)
{
    return !reload->working;
}

void issuers_reload_close(struct issuers_reload *reload)
{
    CHECK(!reload->working);
    issuers_close(reload->now);
    reload->now = NULL;
}
