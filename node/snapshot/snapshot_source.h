/* The copy of the state that other members fetch: one private file, DIR/copy.db, shared
 * by all who fetch at a time. It can be read up to `filled` while it is being made. It
 * goes when nobody used it for LIMIT_COPY_IDLE_MS, and at the next start.
 *
 * Where one client alone wants it, most of it never sees the disk: each slice is passed
 * on in memory while that client keeps up. The file has the others. */
#ifndef KVD_NODE_SNAPSHOT_SNAPSHOT_SOURCE_H
#define KVD_NODE_SNAPSHOT_SNAPSHOT_SOURCE_H

#include <stdbool.h>
#include <stdint.h>

#include "api/backup.h"
#include "base/digest.h"
#include "base/env.h"
#include "kv/kv.h"
#include "node/metrics/metrics.h"
#include "raftlog/raftlog.h"

/*   NONE ---use---> ASKED --kv lets us--> FILLING --all of it--> WHOLE
 *    ^-------------------+-- no room ---------+-- failed ------------+   unused */
enum snapshot_source_state {
    COPY_NONE,
    COPY_ASKED,
    COPY_FILLING,
    COPY_WHOLE,
    COPY_NSTATES
};

struct snapshot_source_options {
    struct env *env;
    struct kv *kv;
    struct raftlog *log;
    struct metrics *metrics;
    const char *dir; /* the data directory; must outlive the copy */
};

struct snapshot_source {
    struct snapshot_source_options options;
    enum snapshot_source_state state;
    uint64_t id;        /* of this copy, never 0 while FILLING or WHOLE */
    struct kv_copy of;  /* what it is a copy of */
    int64_t taken_ms;   /* since 1970 */
    uint64_t filled;    /* bytes of the file that can be read */
    uint64_t checksum;  /* of the whole, once WHOLE */
    bool is_deferred;   /* set by the owner: no copy begins for now */
    char *path;         /* private, as all below */
    size_t users;       /* of this copy */
    uint64_t unused_ms; /* since when there are none */
    struct env_job job; /* one slice */
    bool working;       /* it is under way */
    /* Open until the copy is dropped, so that the unlink frees nothing. */
    struct disk_file *file;
    size_t n_closing; /* see snapshot_source_close_file */
    bool is_stopped;
    uint8_t *slice;   /* LIMIT_COPY_SLICE bytes */
    bool is_outdated; /* see snapshot_source_outdate */
    bool is_shared;   /* others than one client want it */
    bool passes;      /* slices are passed on in memory, ... */
    bool is_given;    /* ... to the one who uses it, or did */
    bool in_memory;   /* the slice was read, and neither taken nor written */
    uint64_t held_ms; /* it waits to be taken until then; 0: it does not */
    struct digest *digest;
    struct err err; /* of the job; later why there is no copy */
    int rc;
    uint64_t at_least;  /* asked: the index that the copy must hold */
    uint64_t again_ms;  /* asked: kv is looked at again then */
    uint64_t failed_ms; /* when the last one failed; 0: it did not */
};

void snapshot_source_init(struct snapshot_source *copy,
                          const struct snapshot_source_options *options);

/* A copy of the state as of at_least or later, that with this id (0: any) before others.
 * alone: for a client that takes slices (snapshot_source_take). 1: the caller is a user
 * of it until snapshot_source_leave; 0: ask again in a later turn; negative: there is
 * none, err says why. */
int snapshot_source_use(struct snapshot_source *copy, uint64_t id, uint64_t at_least,
                        bool alone, uint64_t now_ms, struct err *err);

/* The slice at offset, in exchange for a buffer of LIMIT_COPY_SLICE bytes. False: it is
 * in the file, or was not read yet. */
bool snapshot_source_take(struct snapshot_source *copy, uint64_t offset, uint8_t **bytes);

/* The copy with that id, if it is still there, is used by one less. */
void snapshot_source_leave(struct snapshot_source *copy, uint64_t id, uint64_t now_ms);

/* Closes a file of this or an earlier copy, or NULL, on the bulk lane. The last close of
 * a deleted file frees its blocks, which can take seconds. */
void snapshot_source_close_file(struct snapshot_source *copy, struct disk_file *file);

/* A former user still reads the copy with that id, so its idle time starts again. */
void snapshot_source_touch(struct snapshot_source *copy, uint64_t id, uint64_t now_ms);

/* Removes the copy to free disk space, unless a job is running. Its users fail. */
void snapshot_source_evict(struct snapshot_source *copy, const struct err *why,
                           uint64_t now_ms);

/* The database has shrunk or is about to: an existing copy is not kept for later users.
 */
void snapshot_source_outdate(struct snapshot_source *copy);

/* What a backup made of it says of itself. */
struct backup_about snapshot_source_about(const struct snapshot_source *copy,
                                          uint64_t cluster, uint64_t member);

/* Once a turn, while no batch is open: begins, fills, ends. */
void snapshot_source_continue(struct snapshot_source *copy, uint64_t now_ms);
uint64_t snapshot_source_deadline_ms(const struct snapshot_source *copy);

/* No job is under way. */
bool snapshot_source_idle(const struct snapshot_source *copy);

/* It goes, whoever uses it; idle. */
void snapshot_source_drop(struct snapshot_source *copy);

/* The event loop has ended: from now on, files are closed at once. */
void snapshot_source_stop(struct snapshot_source *copy);
void snapshot_source_close(struct snapshot_source *copy);

#endif
