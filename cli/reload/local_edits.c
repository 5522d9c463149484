/* Two lists of files, in the order of their paths: the one from when the folder was put
 * in place, and the one of now. Where they differ first is what is told. */
#include "cli/reload/local_edits.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/files/folder_read.h"

struct edited {
    const char *folder;
    int64_t every_ms;
    int fd;
    pthread_t thread;
    struct tree right; /* only the thread looks, as at what follows */
    bool known;

    pthread_mutex_t mutex; /* of what follows */
    pthread_cond_t changed;
    bool replaced;
    bool closing;
    char *path; /* that was edited, until it is taken */
};

/* NULL: they are the same. */
static const char *find_difference(const struct tree *right, const struct tree *now)
{
    for (size_t i = 0; i < right->n || i < now->n; i++) {
        const struct tree_file *a = i < right->n ? &right->files[i] : NULL;
        const struct tree_file *b = i < now->n ? &now->files[i] : NULL;
        int order = a == NULL ? 1 : b == NULL ? -1 : strcmp(a->path, b->path);

        if (order != 0) { /* one that was deleted, or one that is new */
            return order < 0 ? a->path : b->path;
        }
        if (a->size != b->size || a->changed_ns != b->changed_ns) {
            return a->path;
        }
    }
    return NULL;
}

static void forget(struct edited *edited)
{
    if (edited->known) {
        tree_close(&edited->right);
        edited->known = false;
    }
}

static void look(struct edited *edited)
{
    const char *path;
    struct tree now;

    if (!edited->known || tree_open(&now, edited->folder, 0, NULL) != 0) {
        return;
    }
    path = find_difference(&edited->right, &now);
    if (path != NULL) {
        uint64_t one = 1;
        ssize_t n;

        pthread_mutex_lock(&edited->mutex);
        if (!edited->replaced) { /* else it is that */
            free(edited->path);
            edited->path = mem_strdup(path);
            n = write(edited->fd, &one, sizeof(one));
            (void)n; /* a counter that is set already will do */
        }
        pthread_mutex_unlock(&edited->mutex);
        forget(edited); /* once is enough */
    }
    tree_close(&now);
}

/* With the mutex held: until there is something to do. */
static void wait_a_while(struct edited *edited)
{
    struct timespec until;
    int rc = 0;

    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += edited->every_ms / 1000;
    until.tv_nsec += edited->every_ms % 1000 * 1000000;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    while (rc == 0 && !edited->closing && !edited->replaced) {
        rc = pthread_cond_timedwait(&edited->changed, &edited->mutex, &until);
    }
}

static void *run(void *owner)
{
    struct edited *edited = owner;

    pthread_mutex_lock(&edited->mutex);
    while (!edited->closing) {
        bool replaced = edited->replaced;

        edited->replaced = false;
        pthread_mutex_unlock(&edited->mutex);
        if (replaced) {
            forget(edited);
            edited->known = tree_open(&edited->right, edited->folder, 0, NULL) == 0;
        } else {
            look(edited);
        }
        pthread_mutex_lock(&edited->mutex);
        wait_a_while(edited);
    }
    pthread_mutex_unlock(&edited->mutex);
    return NULL;
}

void edited_replaced(struct edited *edited)
{
    if (edited != NULL) {
        pthread_mutex_lock(&edited->mutex);
        edited->replaced = true;
        free(edited->path);
        edited->path = NULL;
        pthread_cond_broadcast(&edited->changed);
        pthread_mutex_unlock(&edited->mutex);
    }
}

int edited_fd(const struct edited *edited)
{
    return edited != NULL ? edited->fd : -1;
}

char *edited_take(struct edited *edited)
{
    uint64_t count;
    ssize_t n = read(edited->fd, &count, sizeof(count));
    char *path;

    (void)n;
    pthread_mutex_lock(&edited->mutex);
    path = edited->path;
    edited->path = NULL;
    pthread_mutex_unlock(&edited->mutex);
    return path;
}

static void edited_free(struct edited *edited)
{
    forget(edited);
    pthread_mutex_destroy(&edited->mutex);
    pthread_cond_destroy(&edited->changed);
    close(edited->fd);
    free(edited->path);
    free(edited);
}

struct edited *edited_open(const char *folder, int64_t every_ms)
{
    struct edited *edited;
    pthread_condattr_t attributes;

    if (folder == NULL) {
        return NULL;
    }
    edited = mem_zero(sizeof(*edited));
    edited->folder = folder;
    edited->every_ms = every_ms;
    edited->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    pthread_mutex_init(&edited->mutex, NULL);
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&edited->changed, &attributes);
    pthread_condattr_destroy(&attributes);
    if (pthread_create(&edited->thread, NULL, run, edited) != 0) {
        edited_free(edited);
        return NULL;
    }
    return edited;
}

void edited_close(struct edited *edited)
{
    if (edited != NULL) {
        pthread_mutex_lock(&edited->mutex);
        edited->closing = true;
        pthread_cond_broadcast(&edited->changed);
        pthread_mutex_unlock(&edited->mutex);
        pthread_join(edited->thread, NULL);
        edited_free(edited);
    }
}
