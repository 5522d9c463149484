/* One source of an issuer's signing keys: a file, or a command that prints them. Each
 * source is reloaded and fails independently of the others. After a failure it keeps its
 * previous keys.
 *
 * A reload has three steps that never overlap: key_source_plan on the loop,
 * key_source_work on a worker, and key_source_commit on the loop. The public fields and
 * key_source_request belong to the loop throughout. Times are monotonic. */
#ifndef KVD_NODE_AUTH_KEY_SOURCE_H
#define KVD_NODE_AUTH_KEY_SOURCE_H

#include <stdbool.h>
#include <stdint.h>

#include "node/auth/key_command.h"
#include "node/auth/trusted_keys.h"
#include "node/config/file_reload.h"

#define KEY_SOURCE_POLL_MS 20 /* between checks of a running command */

struct key_source {
    char *issuer;
    char *text;      /* the path or the command */
    char *directory; /* in which the command runs; NULL for a file */
    struct trusted_keys keys;
    struct reload_status status;
    uint64_t n_loads; /* completed, whether successful or not */

    uint64_t requested_ms; /* private from here on; a run must begin at or after this */
    uint64_t loaded_ms;    /* when the last completed run began */
    uint64_t began_ms;     /* when the last run began */
    uint64_t due_ms;
    bool is_due;
    bool is_forced;
    struct file_reload file; /* the worker's from here on */
    struct key_command command;
    bool has_result;
    struct trusted_keys result;
    struct err result_err;
};

/* directory is NULL for a file, which is read immediately. A command first runs when the
 * source is planned. */
struct key_source *key_source_new(const char *issuer, const char *text,
                                  const char *directory);
void key_source_free(struct key_source *source);

/* Whether the keys may be outdated because the last load failed. A valid key set without
 * a signing key is an error too, but not an outdated one: it revokes all keys. */
bool key_source_is_stale(const struct key_source *source);

/* Requests a run of the command that begins at or after since_ms, within the rate limit.
 * Returns false if such a run has completed, and for a file. */
bool key_source_request(struct key_source *source, uint64_t since_ms);

/* When the next step is due. Not while a worker has the source. */
uint64_t key_source_due_ms(const struct key_source *source);

/* With force, a file is read even if it is unchanged, and a command is requested. */
void key_source_plan(struct key_source *source, uint64_t now_ms, bool force);
void key_source_work(struct key_source *source, uint64_t now_ms);

/* Returns whether the keys changed. */
bool key_source_commit(struct key_source *source);

/* Completes the first load, waiting for a command. Not for the loop. */
int key_source_load(struct key_source *source, struct err *err);

#endif
