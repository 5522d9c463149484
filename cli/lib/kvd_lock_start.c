/* Acquires a lock without blocking the caller. A thread of the library runs
 * kvd_lock_acquire in a scope of its own, so that it can be canceled alone, and signals
 * an eventfd when it has the result. An acquired lock takes over the scope. */
#include <errno.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/thread.h"
#include "cli/lib/kvd_parts.h"

struct kvd_pending {
    struct kvd_client *scope;
    struct kvd_bytes name;           /* a copy */
    struct kvd_lock_options options; /* with copies of the strings */
    struct kvd_lease_user user;      /* keeps the memory of options.lease */
    int fd;
    pthread_t thread;

    int rc; /* this and what follows are the thread's until it is joined */
    struct kvd_lock *lock;
    struct kvd_error err;
};

static void *copy_of(const void *bytes, size_t len)
{
    void *copy = mem_zero(len + 1);

    return len > 0 ? memcpy(copy, bytes, len) : copy;
}

static char *copy_text(const char *text)
{
    return text != NULL ? copy_of(text, strlen(text)) : NULL;
}

/* kvd_lock_acquire reports the loss. */
static void ignore_loss(struct kvd_lease_user *user, const struct err *why)
{
    (void)user;
    (void)why;
}

static void *acquire(void *arg)
{
    struct kvd_pending *pending = arg;

    pending->rc = kvd_lock_acquire(pending->scope, pending->name, &pending->options,
                                   &pending->lock, &pending->err);
    CHECK(eventfd_write(pending->fd, 1) == 0);
    return NULL;
}

static void free_pending(struct kvd_pending *pending)
{
    if (pending->options.lease != NULL) {
        kvd_lease_use_no_more(pending->options.lease, &pending->user);
        kvd_lease_let_go(pending->options.lease);
    }
    if (pending->fd >= 0) {
        close(pending->fd);
    }
    kvd_close(pending->scope);
    free((void *)pending->name.ptr);
    free((void *)pending->options.owner);
    free((void *)pending->options.hold);
    free(pending);
}

int kvd_lock_start(struct kvd_client *client, struct kvd_bytes name,
                   const struct kvd_lock_options *options, struct kvd_pending **out,
                   struct kvd_error *err)
{
    struct kvd_pending *pending;
    struct kvd_client *scope;
    int rc = kvd_scope(client, &scope, err);

    if (rc != 0) {
        return rc;
    }
    pending = mem_zero(sizeof(*pending));
    pending->scope = scope;
    pending->name = kvd_bytes_of(copy_of(name.ptr, name.len), name.len);
    if (options != NULL) {
        pending->options = *options;
        pending->options.owner = copy_text(options->owner);
        pending->options.hold = copy_text(options->hold);
    }
    if (pending->options.lease != NULL) {
        pending->user.lost = ignore_loss;
        kvd_lease_use(pending->options.lease, &pending->user);
    }
    pending->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    rc = pending->fd < 0 ? errno : thread_start(&pending->thread, acquire, pending);
    if (rc != 0) {
        free_pending(pending);
        return kvd_fail(err, KVD_SYSTEM, "cannot start waiting for the lock: %s",
                        strerror(rc));
    }
    *out = pending;
    return 0;
}

int kvd_pending_fd(const struct kvd_pending *pending)
{
    return pending->fd;
}

void kvd_pending_cancel(struct kvd_pending *pending)
{
    kvd_cancel(pending->scope);
}

int kvd_lock_finish(struct kvd_pending *pending, struct kvd_lock **out,
                    struct kvd_error *err)
{
    int rc = kvd_check_process(pending->scope, err);

    if (rc != 0) {
        return rc;
    }
    pthread_join(pending->thread, NULL);
    rc = pending->rc;
    if (rc == 0) {
        kvd_lock_give_scope(pending->lock);
        pending->scope = NULL;
        *out = pending->lock;
    } else if (err != NULL) {
        *err = pending->err;
    }
    free_pending(pending);
    return rc;
}
