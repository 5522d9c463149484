/* Double buffering: one buffer is written while the other collects lines. Each write
 * holds whole lines and at most LOG_LINE_MAX bytes, so a pipe does not interleave it with
 * other processes' output. */
#include "base/log_output.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/log_targets.h"
#include "base/thread.h"

#define FLUSH_SECONDS 1

struct lines {
    size_t len;
    char bytes[LIMIT_STDERR_BYTES];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* guards the rest */
static pthread_cond_t changed;
static struct lines buffers[2];
static struct lines *filling = &buffers[0];
static bool started;
static bool writing; /* the other buffer is being written */
static uint64_t unreported;
static atomic_uint_fast64_t lost;

/* Lines that a full disk rejects are only counted: a warning could not be written. */
static void write_all(const void *bytes, size_t len)
{
    const char *text = bytes;

    if (!log_targets_write(slice_of(bytes, len))) {
        for (size_t i = 0; i < len; i++) {
            atomic_fetch_add(&lost, text[i] == '\n');
        }
    }
}

static void write_lines(const struct lines *lines)
{
    size_t at = 0;

    while (at < lines->len) {
        size_t len = lines->len - at;
        const char *end;

        if (len > LOG_LINE_MAX) {
            end = memrchr(lines->bytes + at, '\n', LOG_LINE_MAX);
            len = (size_t)(end + 1 - (lines->bytes + at));
        }
        write_all(lines->bytes + at, len);
        at += len;
    }
}

static void append_line(struct slice line)
{
    if (filling->len + line.len > sizeof(filling->bytes)) {
        unreported++;
        atomic_fetch_add(&lost, 1);
        return;
    }
    memcpy(filling->bytes + filling->len, line.ptr, line.len);
    filling->len += line.len;
}

/* The caller holds the lock. */
static void write_buffer(void)
{
    struct lines *lines = filling;

    filling = lines == &buffers[0] ? &buffers[1] : &buffers[0];
    writing = true;
    pthread_mutex_unlock(&lock);
    write_lines(lines);
    pthread_mutex_lock(&lock);
    lines->len = 0;
    writing = false;
    pthread_cond_broadcast(&changed);
}

static void *run(void *arg)
{
    pthread_mutex_lock(&lock);
    for (;;) {
        uint64_t n = unreported;

        if (filling->len > 0) {
            write_buffer();
        } else if (n > 0) {
            unreported = 0;
            pthread_mutex_unlock(&lock);
            log_warn("log-lines-lost",
                     "dropped log lines because the log output was blocked",
                     LOG_UINT("lines", n));
            pthread_mutex_lock(&lock);
        } else {
            pthread_cond_wait(&changed, &lock);
        }
    }
    return arg;
}

void log_output_start(void)
{
    pthread_condattr_t attributes;
    pthread_t thread;

    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&changed, &attributes);
    pthread_condattr_destroy(&attributes);
    if (thread_start(&thread, run, NULL) != 0) {
        return; /* lines are written directly, so the failure of the start is logged */
    }
    pthread_setname_np(thread, "kvd-stderr");
    pthread_detach(thread);
    started = true;
}

void log_output(struct slice line)
{
    if (!started) {
        write_all(line.ptr, line.len);
        return;
    }
    pthread_mutex_lock(&lock);
    append_line(line);
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&lock);
}

void log_output_flush(void)
{
    struct timespec until;

    if (!started) {
        return;
    }
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += FLUSH_SECONDS;
    pthread_mutex_lock(&lock);
    while ((filling->len > 0 || writing) &&
           pthread_cond_timedwait(&changed, &lock, &until) != ETIMEDOUT) {
    }
    pthread_mutex_unlock(&lock);
}

void log_output_exit(int status)
{
    log_output_flush();
    _exit(status);
}

uint64_t log_output_lost(void)
{
    return atomic_load(&lost);
}
