/* Reloads --token-issuers when its files change.
 *
 * issuers_reload_open reads them at startup, where any error is fatal. A worker then
 * checks once per second for changes and rereads all files. If a reload fails, the
 * previous issuers stay in use and the error is logged once. Related files cannot be
 * replaced atomically, so a failed reload is retried once before it is logged. */
#ifndef KVD_NODE_AUTH_ISSUERS_RELOAD_H
#define KVD_NODE_AUTH_ISSUERS_RELOAD_H

#include "base/env.h"
#include "node/auth/issuers.h"

struct issuers_reload {
    struct issuers *now; /* NULL: the option is not set */
    uint64_t n_read;     /* changes when cached token results are invalid */
    struct env *env;     /* private from here on */
    const char *path;
    uint64_t look_ms;
    bool forced;             /* by SIGHUP */
    bool doubted;            /* the last reload failed */
    char said[ERR_TEXT_MAX]; /* the last error logged */
    bool working;
    struct env_job job;
    struct issuers *fresh; /* job result from here on; NULL: no change */
    bool reads_all;
    int rc;
    struct err err;
};

/* path may be NULL; it must outlive this. */
int issuers_reload_open(struct issuers_reload *reload, const char *path, struct env *env,
                        struct err *err);
void issuers_reload_tick(struct issuers_reload *reload, uint64_t now_ms);
uint64_t issuers_reload_deadline_ms(const struct issuers_reload *reload);

/* Reads all files again, changed or not. */
void issuers_reload_now(struct issuers_reload *reload);

/* True if no worker is reading; required before closing. */
bool issuers_reload_idle(const struct issuers_reload *reload);
void issuers_reload_close(struct issuers_reload *reload);

#endif
