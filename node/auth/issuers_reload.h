/* Keeps --token-issuers and the issuers' keys current.
 *
 * issuers_reload_open reads the issuers file at startup, where an error in it is fatal.
 * From then on one job on a worker checks that file and advances each key source
 * (key_source.h), by the rules of node/config/file_reload.h. Whatever fails keeps its
 * previous content and affects nothing else. */
#ifndef KVD_NODE_AUTH_ISSUERS_RELOAD_H
#define KVD_NODE_AUTH_ISSUERS_RELOAD_H

#include "base/env.h"
#include "node/auth/issuers.h"
#include "node/config/file_reload.h"

struct issuers_reload {
    struct issuers *now; /* NULL: the option is not set */
    uint64_t n_read;     /* changes when cached token results are invalid */
    uint64_t n_runs;     /* completed runs of key commands */
    uint64_t n_failing;  /* files and commands whose last load failed */
    struct env *env;     /* private from here on */
    const char *path;
    uint64_t due_ms;             /* of the next job */
    uint64_t check_ms;           /* of the next check of the issuers file */
    bool forced;                 /* by SIGHUP */
    struct reload_status status; /* of the issuers file */
    bool working;
    struct env_job job;
    uint64_t job_ms; /* owned by the job from here on */
    struct file_reload file;
    bool checks_file;
    bool has_result;
    bool reads_all;
    struct issuers *retired; /* to be closed, which may wait for a command to die */
    struct issuers *fresh;   /* NULL: no change */
    struct err err;
};

/* path may be NULL; it must outlive this. */
int issuers_reload_open(struct issuers_reload *reload, const char *path, struct env *env,
                        struct err *err);
void issuers_reload_tick(struct issuers_reload *reload, uint64_t now_ms);
uint64_t issuers_reload_deadline_ms(const struct issuers_reload *reload);

/* Reads all files again, changed or not, and runs all key commands. */
void issuers_reload_now(struct issuers_reload *reload);

/* As issuers_request_keys, and schedules the run. */
bool issuers_reload_request(struct issuers_reload *reload, const char *token,
                            uint64_t since_ms);

/* A number that changes whenever waiting for keys may have become unnecessary. */
uint64_t issuers_reload_progress(const struct issuers_reload *reload);

/* Describes failure i of n_failing. *issuer is NULL for the issuers file itself. Both
 * texts are borrowed until the loop continues. */
const char *issuers_reload_get_failure(const struct issuers_reload *reload, size_t i,
                                       const char **issuer);

/* True if no worker is reading; required before closing. */
bool issuers_reload_idle(const struct issuers_reload *reload);
void issuers_reload_close(struct issuers_reload *reload);

#endif
