/* Opening a database writes to it, so the source is copied first. A backup is checked
 * against its checksums and cut down to its database; kv then verifies every row. */
#include "node/backup/backup_read.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/minmax.h"
#include "kv/kv.h"
#include "node/backup/backup_check.h"
#include "node/backup/backup_pipe.h"
#include "node/backup/backup_write.h"
#include "node/backup/data_copy.h"
#include "node/os/env_blocking.h"

struct backup_read {
    struct env env;
    char *copy;
    struct kv *kv;
    struct err fatal;
};

static int copy_bytes(int from, const char *path, struct backup_write *to,
                      struct err *err)
{
    uint8_t *bytes = mem_alloc(MIB);
    ssize_t n = 1;
    int rc = 0;

    while (rc == 0 && n != 0) {
        n = read(from, bytes, MIB);
        if (n > 0) {
            rc = backup_write_bytes(to, slice_of(bytes, (size_t)n), err);
        } else if (n < 0 && errno != EINTR) {
            rc = err_set(err, ERR_IO, "read %s: %s", path, strerror(errno));
        }
    }
    free(bytes);
    return rc;
}

/* A command that exits early must cause an error, not SIGPIPE. */
static int copy_file(const char *path, const char *pipe, const char *target,
                     struct err *err)
{
    struct backup_write to = {0};
    int from = open(path, O_RDONLY | O_CLOEXEC);
    sigset_t pipes;
    sigset_t mask;
    int rc;

    if (from < 0) {
        return err_set(err, ERR_INVALID, "%s: %s", path, strerror(errno));
    }
    sigemptyset(&pipes);
    sigaddset(&pipes, SIGPIPE);
    pthread_sigmask(SIG_BLOCK, &pipes, &mask);
    rc = backup_write_open(&to, target, pipe, &mask, err);
    if (rc == 0) {
        rc = backup_write_end(&to, copy_bytes(from, path, &to, err), err);
    }
    if (rc == 0) {
        rc = backup_write_keep(&to, err);
    }
    backup_write_close(&to);
    close(from);
    return rc;
}

static int copy_backup(const char *path, const char *pipe, const char *target,
                       struct err *err)
{
    struct backup_about about;
    int rc = copy_file(path, pipe, target, err);
    int fd;

    if (rc != 0) {
        return rc;
    }
    fd = open(target, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return err_set(err, ERR_IO, "open %s: %s", target, strerror(errno));
    }
    rc = backup_check(fd, path, &about, err);
    if (rc == 0 && ftruncate(fd, (off_t)about.size) != 0) {
        rc = err_set(err, ERR_IO, "truncate %s: %s", target, strerror(errno));
    }
    close(fd);
    return rc;
}

static void on_fatal(void *owner, const char *text)
{
    err_set(&((struct backup_read *)owner)->fatal, ERR_IO, "%s", text);
}

static int open_copy(struct backup_read *read, struct err *err)
{
    const struct kv_options options = {
        .env = &read->env, .path = read->copy, .fatal = on_fatal, .fatal_owner = read};

    return kv_open(&read->kv, &options, err);
}

static int finish_open(struct backup_read **out, struct backup_read *read, int rc,
                       struct err *err)
{
    env_blocking_init(&read->env);
    rc = rc == 0 ? open_copy(read, err) : rc;
    if (rc != 0) {
        backup_read_close(read);
        return rc;
    }
    *out = read;
    return 0;
}

int backup_read_open(struct backup_read **out, const char *path, const char *pipe,
                     struct apply_point stop, const char *directory, struct err *err)
{
    struct backup_read *read = mem_zero(sizeof(*read));
    struct data_copy ignored;
    int rc;

    read->copy = mem_printf("%s/state.db", directory);
    rc = stop.entry != 0 || data_copy_is_source(path)
             ? data_copy_make(&ignored, path, DATA_COPY_COMMITTED, stop, read->copy, err)
             : copy_backup(path, pipe, read->copy, err);
    return finish_open(out, read, rc, err);
}

int backup_read_open_own(struct backup_read **out, const char *database, struct err *err)
{
    struct backup_read *read = mem_zero(sizeof(*read));

    read->copy = mem_strdup(database);
    return finish_open(out, read, 0, err);
}

int64_t backup_read_time_ms(const struct backup_read *read)
{
    const struct timeline *line = timelines_last(kv_timelines(read->kv));

    return line != NULL
               ? line->wall_ms + (int64_t)(kv_cluster_ms(read->kv) - line->cluster_ms)
               : 0;
}

int64_t backup_read_revision(const struct backup_read *read)
{
    int64_t restored = kv_restored_revision(read->kv);

    return restored != 0 ? restored : kv_revision(read->kv);
}

int backup_read_range(struct backup_read *read, const Etcdserverpb__RangeRequest *request,
                      struct arena *arena, Etcdserverpb__RangeResponse **out,
                      struct err *err)
{
    Etcdserverpb__RangeResponse *response = NULL;
    struct kv_scan *scan = NULL;
    Etcdserverpb__RangeRequest mapped = *request;
    int64_t newest = backup_read_revision(read);
    enum api_status status;

    /* A restore stores the keys of the restored revision under a later one. */
    if (request->revision == newest) {
        mapped.revision = kv_revision(read->kv);
    }
    status = kv_range_part(read->kv, &mapped, SIZE_MAX, false, arena, &response, &scan);
    if (scan != NULL) {
        ProtobufCMessage *message = NULL;

        while (kv_scan_step(scan, &status, &message) == 0) {
        }
        kv_scan_close(scan);
        response = (Etcdserverpb__RangeResponse *)message;
    }
    if (read->fatal.code != 0) {
        return err_set(err, read->fatal.code, "%s", read->fatal.text);
    }
    if (status == API_COMPACTED || status == API_FUTURE_REV) {
        int64_t oldest = i64_min(kv_compact_revision(read->kv), newest);

        return err_set(err, status == API_COMPACTED ? ERR_STALE : ERR_INVALID,
                       "the backup has revisions %" PRId64 " to %" PRId64
                       ", not %" PRId64,
                       oldest > 1 ? oldest : 1, newest, request->revision);
    }
    if (status != API_OK) {
        return err_set(err, ERR_IO, "read the backup: %s", api_status_text(status));
    }
    *out = response;
    return 0;
}

void backup_read_close(struct backup_read *read)
{
    if (read != NULL) {
        kv_close(read->kv);
        free(read->copy);
        free(read);
    }
}
