/* The file holds the index, its term and a checksum, little endian. The checksum includes
 * the cluster and store IDs, so a file left from another history is ignored. It is
 * overwritten in place by a thread of its own, because even a buffered write can block.
 *
 * A full disk does not stop the member, which then goes without the file. Any other write
 * error does. */
#include "node/datadir/commit_mark.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/mem.h"

#define FILE_NAME "COMMITTED"

struct record {
    uint64_t index;
    uint64_t term;
    uint64_t checksum;
};

static struct record record_of(const struct identity *identity, uint64_t index,
                               uint64_t term)
{
    const uint64_t all[] = {htole64(index), htole64(term), htole64(identity->cluster_id),
                            htole64(identity->store_id)};

    return (struct record){all[0], all[1], htole64(crc32c(0, all, sizeof(all)))};
}

static bool is_full(int rc)
{
    return rc == -ENOSPC || rc == -EDQUOT;
}

static void run_write(struct env_job *job)
{
    struct commit_mark *mark = container_of(job, struct commit_mark, job);
    struct record record =
        record_of(&mark->dir->identity, mark->next_index, mark->next_term);

    mark->rc = disk_write_all(mark->env->disk, mark->file, &record, sizeof(record), 0);
}

static void on_written(struct env_job *job)
{
    struct commit_mark *mark = container_of(job, struct commit_mark, job);
    struct err err;

    mark->busy = false;
    if (mark->rc == 0 || is_full(mark->rc)) {
        mark->index = mark->next_index;
        return;
    }
    err_set(&err, ERR_IO, "write %s/" FILE_NAME ": %s", mark->dir->path,
            strerror(-mark->rc));
    env_fatal(mark->env, err.text);
}

static bool load(struct disk *disk, struct disk_file *file,
                 const struct identity *identity, uint64_t *index, uint64_t *term)
{
    struct record found = {0};

    (void)disk_read_all(disk, file, &found, sizeof(found), 0);
    *index = le64toh(found.index);
    *term = le64toh(found.term);
    return found.checksum == record_of(identity, *index, *term).checksum;
}

static void recall(struct commit_mark *mark, struct raftlog *log)
{
    uint64_t index;
    uint64_t term;

    if (load(mark->env->disk, mark->file, &mark->dir->identity, &index, &term) &&
        raftlog_recall_commit(log, index, term)) {
        mark->index = mark->recalled = index;
    }
}

bool commit_mark_read(struct disk *disk, const char *dir, uint64_t *index, uint64_t *term)
{
    char *path = mem_printf("%s/" FILE_NAME, dir);
    struct identity identity;
    struct disk_file *file;
    struct err ignored;
    bool found = identity_load(&identity, disk, dir, &ignored) == 0 &&
                 disk->ops->open(disk, path, DISK_READ_ONLY, &file) == 0;

    if (found) {
        found = load(disk, file, &identity, index, term) && *term != 0;
        disk->ops->close(file);
    }
    free(path);
    return found;
}

int commit_mark_open(struct commit_mark *mark, struct env *env, const struct datadir *dir,
                     struct raftlog *log, struct err *err)
{
    char *path = mem_printf("%s/" FILE_NAME, dir->path);
    int rc;

    *mark = (struct commit_mark){
        .env = env, .dir = dir, .job = {.run = run_write, .done = on_written}};
    rc = env->disk->ops->open(env->disk, path, DISK_CREATE, &mark->file);
    if (rc == 0) {
        recall(mark, log);
    } else if (is_full(rc)) {
        mark->index = UINT64_MAX;
        rc = 0;
    } else {
        rc = err_set(err, ERR_IO, "open %s: %s", path, strerror(-rc));
    }
    free(path);
    return rc;
}

void commit_mark_turn(struct commit_mark *mark, const struct raftlog *log)
{
    uint64_t index = raftlog_last_applicable(log);

    if (!mark->busy && index > mark->index) {
        mark->next_index = index;
        mark->next_term = raftlog_committed_term(log, index);
        mark->busy = true;
        env_submit(mark->env, ENV_LANE_MARK, &mark->job);
    }
}

void commit_mark_close(struct commit_mark *mark)
{
    CHECK(!mark->busy);
    if (mark->file != NULL) {
        mark->env->disk->ops->close(mark->file);
        mark->file = NULL;
    }
}
