#include "node/auth/audit_file.h"

#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"

#define RETRY_MS 1000

/* ---- opening ---- */

static const char *reason_of(int rc)
{
    static const struct {
        int error;
        const char *text;
    } reasons[] = {
        {ENOENT, "its directory does not exist"},
        {ELOOP, "it is a symbolic link; specify the file itself"},
        {EISDIR, "it is a directory; specify a file"},
        {ESPIPE, "it is a pipe or a terminal; specify a file"},
        {EACCES, "the user that runs kvd has no write permission there"},
    };

    for (size_t i = 0; i < ARRAY_LEN(reasons); i++) {
        if (reasons[i].error == -rc) {
            return reasons[i].text;
        }
    }
    return strerror(-rc);
}

/* What a crash or a full disk left of a line must not become a part of the next one. */
static bool ends_amid_a_line(struct disk *disk, struct disk_file *file)
{
    int64_t size = disk->ops->size(file);
    char last = '\n';

    if (size > 0) {
        disk->ops->read(file, &last, 1, (uint64_t)size - 1);
    }
    return last != '\n';
}

/* Any thread. */
static int open_end(struct audit_file *file)
{
    struct disk *disk = file->env->disk;
    struct disk_file *opened;
    int rc = disk->ops->open(disk, file->path, DISK_CREATE | DISK_APPEND, &opened);

    if (rc < 0) {
        return rc;
    }
    if (disk->ops->write(opened, "", 0, 0) == -ESPIPE) {
        disk->ops->close(opened);
        return -ESPIPE;
    }
    if (ends_amid_a_line(disk, opened)) {
        disk->ops->write(opened, "\n", 1, 0);
    }
    if (file->file != NULL) {
        disk->ops->close(file->file);
    }
    file->file = opened;
    file->begun = 0;
    return 0;
}

int audit_file_open(struct audit_file *file, struct env *env, const char *path,
                    struct err *err)
{
    int rc;

    *file = (struct audit_file){
        .env = env,
        .path = path,
        .writing = BUF_INIT(LIMIT_AUDIT_BYTES),
        .waiting = BUF_INIT(LIMIT_AUDIT_BYTES),
    };
    rc = open_end(file);
    if (rc < 0) {
        return err_set(err, ERR_IO, "open %s: %s", path, reason_of(rc));
    }
    return 0;
}

/* ---- writing ---- */

/* Lines that are whole in the file leave the buffer; of one that is not, the beginning is
 * kept: should the file be another one next time, all of it is written there. */
static int write_some(struct audit_file *file)
{
    struct slice lines = buf_slice(&file->writing);
    ssize_t n = file->env->disk->ops->write(file->file, lines.ptr + file->begun,
                                            lines.len - file->begun, 0);
    const uint8_t *end;

    if (n <= 0) {
        return n < 0 ? (int)n : -ENOSPC;
    }
    file->begun += (size_t)n;
    end = memrchr(lines.ptr, '\n', file->begun);
    if (end != NULL) {
        size_t whole = (size_t)(end + 1 - lines.ptr);

        file->begun -= whole;
        buf_consume(&file->writing, whole);
    }
    return 0;
}

/* On a thread of the work lane. */
static void run(struct env_job *job)
{
    struct audit_file *file = container_of(job, struct audit_file, job);

    file->open_rc = file->reopens ? open_end(file) : 0;
    file->write_rc = 0;
    while (file->write_rc == 0 && buf_len(&file->writing) > 0) {
        file->write_rc = write_some(file);
    }
}

static void submit(struct audit_file *file);

static void on_done(struct env_job *job)
{
    struct audit_file *file = container_of(job, struct audit_file, job);
    bool was_well = file->retry_ms == 0;

    file->busy = false;
    if (file->open_rc < 0) {
        log_error("audit-reopen-failed",
                  "cannot reopen the audit log; still writing to the previous file",
                  LOG_TEXT("path", file->path),
                  LOG_TEXT("error", reason_of(file->open_rc)));
    }
    if (file->write_rc < 0 && was_well) {
        log_error(
            "audit-write-failed",
            "cannot write the audit log; buffering records until the buffer is full",
            LOG_TEXT("path", file->path), LOG_TEXT("error", strerror(-file->write_rc)));
    } else if (file->write_rc == 0 && !was_well) {
        log_info("audit-write-resumed", "audit log writes have resumed",
                 LOG_TEXT("path", file->path));
    }
    file->retry_ms = file->write_rc < 0 ? env_mono_ms(file->env) + RETRY_MS : 0;
    if (file->ending && file->write_rc == 0) {
        submit(file);
    }
}

static bool has_work(const struct audit_file *file)
{
    return file->moved || buf_len(&file->writing) > 0 || buf_len(&file->waiting) > 0;
}

static void submit(struct audit_file *file)
{
    if (file->busy || !has_work(file)) {
        return;
    }
    if (buf_len(&file->writing) == 0) {
        struct buf empty = file->writing;

        file->writing = file->waiting;
        file->waiting = empty;
    }
    file->reopens = file->moved;
    file->moved = false;
    file->busy = true;
    file->job = (struct env_job){.run = run, .done = on_done};
    env_submit(file->env, ENV_LANE_WORK, &file->job);
}

bool audit_file_add(struct audit_file *file, struct slice line)
{
    return buf_append(&file->waiting, line.ptr, line.len) == 0;
}

void audit_file_reopen(struct audit_file *file)
{
    file->moved = true;
}

void audit_file_turn(struct audit_file *file, uint64_t now_ms)
{
    if (now_ms >= file->retry_ms || file->moved) {
        submit(file);
    }
}

uint64_t audit_file_deadline_ms(const struct audit_file *file)
{
    if (file->busy || !has_work(file)) {
        return UINT64_MAX;
    }
    return file->moved ? 0 : file->retry_ms;
}

/* ---- the end ---- */

void audit_file_end(struct audit_file *file)
{
    file->ending = true;
    submit(file);
}

bool audit_file_idle(const struct audit_file *file)
{
    return !file->busy;
}

void audit_file_close(struct audit_file *file)
{
    if (file->env == NULL) {
        return;
    }
    CHECK(!file->busy);
    if (buf_len(&file->writing) > 0 || buf_len(&file->waiting) > 0) {
        log_error("audit-lost", "the last audit log records were not written",
                  LOG_TEXT("path", file->path));
    }
    if (file->file != NULL) {
        file->env->disk->ops->close(file->file);
    }
    buf_close(&file->writing);
    buf_close(&file->waiting);
    *file = (struct audit_file){0};
}
