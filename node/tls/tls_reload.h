/* The terms of TLS with clients and with members, kept up to date with their files.
 *
 * Happy path: tls_reload_open reads the files once, while the daemon starts; then once a
 * second tls_reload_tick asks the system whether one of them was changed; if so, a worker
 * reads all of that side, and the new terms are those of the next connections. What can
 * fail: at the start any file, and with it the start; later the new files, then the terms
 * stay as they were and one line says why. Two files that belong together cannot be
 * replaced at once, so what is wrong is read a second time before anything is said. */
#ifndef KVD_NODE_TLS_TLS_RELOAD_H
#define KVD_NODE_TLS_TLS_RELOAD_H

#include <stdbool.h>
#include <stdint.h>

#include "base/env.h"
#include "base/small_file.h"
#include "node/metrics/metrics.h"
#include "node/tls/tls_context.h"

struct tls_reload_side {
    enum net_security security;
    bool used;        /* some URL is https */
    uint64_t n_reads; /* of its files: other terms have another number */
    struct tls_context terms;
    struct file_mark marks[TLS_TERMS_FILES];
    uint64_t renew_ms; /* no renewal of a self-signed certificate before this time */
    bool due;          /* to be read again */
    bool doubted;      /* what was read was of no use; when it still is, that is logged */
    char said[ERR_TEXT_MAX]; /* the trouble that was logged last */
    /* The job that reads again. */
    const struct config *config;
    struct tls_reload *sides;
    struct env_job job;
    bool working;
    struct tls_context fresh; /* the job's */
    int rc;                   /* likewise */
    struct err err;           /* likewise */
};

struct tls_reload {
    struct env *env;
    struct metrics *metrics; /* NULL until tls_reload_measure */
    struct tls_reload_side items[2];
    uint64_t look_ms; /* at the files, next time */
    uint64_t warn_ms; /* about what runs out, next time */
};

/* config and env must outlive it. */
int tls_reload_open(struct tls_reload *sides, const struct config *config,
                    struct env *env, struct err *err);

/* From here on metrics show what there is to count. */
void tls_reload_measure(struct tls_reload *sides, struct metrics *metrics);

/* Valid until the next tick; what began on it goes on. */
const struct tls_context *tls_reload_get(const struct tls_reload *sides,
                                         enum net_security security);

/* Another number when they are others. */
static inline uint64_t tls_reload_number(const struct tls_reload *sides,
                                         enum net_security security)
{
    return sides->items[security == NET_TLS_PEER].n_reads;
}

void tls_reload_tick(struct tls_reload *sides, uint64_t now_ms);
uint64_t tls_reload_deadline_ms(const struct tls_reload *sides);

/* Reads all files again, changed or not. */
void tls_reload_reload(struct tls_reload *sides);

/* No worker reads; only then may it be closed. */
bool tls_reload_idle(const struct tls_reload *sides);
void tls_reload_close(struct tls_reload *sides);

#endif
