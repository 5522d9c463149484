/* Streams the archives in order, skips entries that are already applied, and applies the
 * rest, several thousand per transaction. The state machine's maintenance runs between
 * transactions, so neither the SQLite WAL nor the compaction backlog grows. The last
 * entry is applied partially if the target revision lies inside it. */
#include "node/backup/backup_replay.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "kv/kv.h"
#include "node/backup/archive.h"
#include "node/backup/backup_pipe.h"
#include "node/datadir/entry.h"

#define BATCH_ENTRIES 4096

struct replaying {
    const struct backup_replay *replay;
    struct kv *kv;
    bool open; /* a transaction */
    size_t entries;
    size_t bytes;
    bool done; /* the goal is reached */
};

static void commit(struct replaying *r)
{
    if (r->open) {
        kv_commit(r->kv);
        r->open = false;
        r->entries = 0;
        r->bytes = 0;
        kv_upkeep(r->kv);
    }
}

static bool is_reached(const struct replaying *r, const struct raftlog_entry *entry)
{
    const struct backup_goal *goal = &r->replay->goal;

    return (goal->revision != 0 && kv_revision(r->kv) >= goal->revision) ||
           (goal->at_ms != 0 && entry->wall_ms > goal->at_ms);
}

static int check_order(const struct replaying *r, const struct archive_reader *reader,
                       const struct raftlog_entry *entry, struct err *err)
{
    return entry->index == kv_applied_index(r->kv) + 1 &&
                   entry->term >= kv_applied_term(r->kv)
               ? 0
               : err_set(err, ERR_INVALID,
                         "%s does not continue from the restored state: entry %" PRIu64
                         " of term %" PRIu64 " follows entry %" PRIu64
                         " of term %" PRIu64,
                         reader->path, entry->index, entry->term, kv_applied_index(r->kv),
                         kv_applied_term(r->kv));
}

static int apply(struct replaying *r, const struct archive_reader *reader,
                 const struct raftlog_entry *entry, struct err *err)
{
    struct kv_entry kv_entry = entry_for_state(entry);

    kv_entry.revision_max = r->replay->goal.revision;
    if (!r->open) {
        kv_begin(r->kv);
        r->open = true;
    }
    kv_apply(r->kv, &kv_entry, NULL);
    if (kv_applied_index(r->kv) != entry->index) {
        return err_set(err, ERR_IO, "%s: the store has failed", reader->path);
    }
    r->entries++;
    r->bytes += entry->payload.len;
    if (r->entries >= BATCH_ENTRIES || r->bytes >= LIMIT_APPLY_BYTES) {
        commit(r);
    }
    return 0;
}

/* 1: there may be more in the file; 0: there is not, or the goal is reached. */
static int step(struct replaying *r, struct archive_reader *reader, struct err *err)
{
    struct raftlog_entry entry;
    int rc = archive_reader_next(reader, &entry, err);

    if (rc != 1 || entry.index <= kv_applied_index(r->kv)) {
        return rc;
    }
    r->done = is_reached(r, &entry);
    if (r->done) {
        return 0;
    }
    rc = check_order(r, reader, &entry, err);
    rc = rc == 0 ? apply(r, reader, &entry, err) : rc;
    return rc == 0 ? 1 : rc;
}

/* The whole file was applied: is the state what it was then? */
static int check_state(const struct replaying *r, const struct archive_reader *reader,
                       struct err *err)
{
    const struct archive_about *about = &reader->about;
    uint64_t hash = kv_state_hash(r->kv);

    return about->hash == 0 || about->last != kv_applied_index(r->kv) ||
                   about->hash == hash
               ? 0
               : err_set(err, ERR_INVALID,
                         "replaying %s produces a different state than the member had: "
                         "hash %016" PRIx64 ", expected %016" PRIx64,
                         reader->path, hash, about->hash);
}

static int apply_archive(struct replaying *r, const char *path, int fd, struct err *err)
{
    struct archive_reader reader;
    int rc = archive_reader_open(&reader, fd, path, err);

    if (rc == 0 && reader.about.cluster != r->replay->cluster) {
        rc = err_set(err, ERR_INVALID,
                     "%s belongs to cluster %016" PRIx64
                     ", but the backup belongs to %016" PRIx64,
                     path, reader.about.cluster, r->replay->cluster);
    }
    rc = rc == 0 ? 1 : rc;
    while (rc == 1) {
        rc = step(r, &reader, err);
    }
    if (rc == 0 && !r->done && r->replay->goal.revision == 0) {
        rc = check_state(r, &reader, err);
    }
    archive_reader_close(&reader);
    return rc;
}

static int open_archive(struct replaying *r, const char *path, struct err *err)
{
    const char *command = backup_name_is_piped(path) ? r->replay->pipe : NULL;
    int file = open(path, O_RDONLY | O_CLOEXEC);
    struct backup_pipe pipe = {0};
    struct err why;
    int from = file;
    int rc = 0;

    if (file < 0) {
        return err_set(err, ERR_IO, "open %s: %s", path, strerror(errno));
    }
    if (command != NULL) {
        rc = backup_pipe_open(&pipe, command, file, -1, r->replay->mask, &from, err);
    }
    if (rc == 0) {
        rc = apply_archive(r, path, from, err);
    }
    if (command != NULL && from >= 0) {
        close(from);
        if (backup_pipe_close(&pipe, &why) != 0 && rc != 0) {
            *err = why; /* else it only had more to say than was needed */
        }
    }
    close(file);
    return rc;
}

int backup_replay(const struct backup_replay *replay, struct kv *kv, struct err *err)
{
    struct replaying r = {.replay = replay, .kv = kv};
    int rc = 0;

    for (size_t i = 0; rc == 0 && !r.done && i < replay->n_archives; i++) {
        rc = open_archive(&r, replay->archives[i], err);
    }
    commit(&r);
    if (rc == 0 && replay->goal.revision != 0 &&
        kv_revision(kv) != replay->goal.revision) {
        rc = err_set(err, ERR_INVALID,
                     "the archive ends at revision %" PRId64 ", before %" PRId64,
                     kv_revision(kv), replay->goal.revision);
    }
    return rc;
}
