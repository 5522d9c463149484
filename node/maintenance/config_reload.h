/* Reloads the log level and format from the configuration after SIGHUP, by the rules of
 * node/config/file_reload.h. A worker parses the configuration. After a failure the
 * previous settings stay in effect, and it is parsed again until it is valid. */
#ifndef KVD_NODE_MAINTENANCE_CONFIG_RELOAD_H
#define KVD_NODE_MAINTENANCE_CONFIG_RELOAD_H

#include "base/env.h"
#include "node/config/config.h"
#include "node/config/file_reload.h"
#include "node/metrics/metrics.h"

/* All fields are private. */
struct config_reload {
    struct env *env;
    struct metrics *metrics;
    int argc;
    char **argv;
    const char *path; /* NULL without --config-file */
    bool had_content; /* at startup */
    uint64_t due_ms;
    bool requested;
    bool working;
    struct reload_status status;
    struct env_job job;
    struct file_reload file; /* the job's from here on */
    bool is_forced;
    bool has_result;
    struct config result;
    struct err err;
};

/* All arguments must outlive reload. */
void config_reload_init(struct config_reload *reload, const struct config *config,
                        int argc, char **argv, struct env *env, struct metrics *metrics);

void config_reload_request(struct config_reload *reload);
void config_reload_tick(struct config_reload *reload, uint64_t now_ms);
uint64_t config_reload_deadline_ms(const struct config_reload *reload);

/* True if no worker is parsing; required before reload is released. */
bool config_reload_idle(const struct config_reload *reload);

#endif
