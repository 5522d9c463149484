/* lookup_begin queues the name and starts a thread. The thread calls the system resolver,
 * stores the result or error, makes the descriptor readable, and exits unless more names
 * are queued.
 *
 * A lookup lives as long as a caller, the name table or the thread refers to it. */
#include "base/lookup.h"

#include <errno.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "base/address.h"
#include "base/check.h"
#include "base/list.h"
#include "base/thread.h"

#define FRESH_MS  2500 /* how long a result is reused; longer than any backoff */
#define NAMES_MAX 64   /* the least recently used name is evicted */

struct lookup {
    struct list waiting; /* in the queue for a thread */
    char host[ADDRESS_HOST_MAX];
    unsigned refs;
    unsigned callers; /* references that callers hold */
    int fd;           /* -1 once finished and without callers */
    bool finished;
    int rc; /* of getaddrinfo */
    struct addrinfo *found;
    int64_t finished_ms;
};

struct name {
    struct list link;
    char host[ADDRESS_HOST_MAX];
    struct sockaddr_storage worked;
    struct lookup *lookup; /* the most recent one */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* guards all below */
static struct list names = {&names, &names};             /* most recently used first */
static size_t n_names;
static struct list queue = {&queue, &queue};
static size_t n_threads;

static int64_t now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* ---- fork ---- */

static void before_fork(void)
{
    pthread_mutex_lock(&lock);
}

static void after_fork(void)
{
    pthread_mutex_unlock(&lock);
}

/* The threads and their lookups stay with the parent. */
static void in_child(void)
{
    pthread_mutex_init(&lock, NULL);
    list_init(&names);
    list_init(&queue);
    n_names = 0;
    n_threads = 0;
}

static void watch_forks(void)
{
    CHECK(pthread_atfork(before_fork, after_fork, in_child) == 0);
}

/* ---- the threads ---- */

static void unref(struct lookup *lookup)
{
    lookup->refs--;
    if (lookup->finished && lookup->callers == 0 && lookup->fd >= 0) {
        close(lookup->fd);
        lookup->fd = -1;
    }
    if (lookup->refs == 0) {
        if (lookup->found != NULL) {
            freeaddrinfo(lookup->found);
        }
        free(lookup);
    }
}

static void finish_lookup(struct lookup *lookup, int rc, struct addrinfo *found)
{
    static const uint64_t one = 1;

    lookup->finished = true;
    lookup->finished_ms = now_ms();
    lookup->rc = rc;
    lookup->found = rc == 0 ? found : NULL;
    CHECK(write(lookup->fd, &one, sizeof(one)) == sizeof(one));
    unref(lookup);
}

static void *work(void *arg)
{
    static const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};

    (void)arg;
    pthread_setname_np(pthread_self(), "kvd-names");
    pthread_mutex_lock(&lock);
    while (!list_empty(&queue)) {
        struct lookup *lookup = container_of(queue.next, struct lookup, waiting);
        struct addrinfo *found = NULL;
        int rc;

        list_del(&lookup->waiting);
        pthread_mutex_unlock(&lock);
        rc = getaddrinfo(lookup->host, NULL, &hints, &found);
        pthread_mutex_lock(&lock);
        finish_lookup(lookup, rc, found);
    }
    n_threads--;
    pthread_mutex_unlock(&lock);
    return NULL;
}

static bool start_thread(void)
{
    pthread_t thread;

    return thread_start(&thread, work, NULL) == 0 && pthread_detach(thread) == 0;
}

static struct lookup *start(const char *host)
{
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    struct lookup *lookup;

    if (fd < 0) {
        return NULL;
    }
    lookup = mem_zero(sizeof(*lookup));
    strcpy(lookup->host, host);
    lookup->fd = fd;
    lookup->refs = 2; /* the thread and the name table */
    list_add_tail(&queue, &lookup->waiting);
    if (n_threads < LOOKUP_THREADS && start_thread()) {
        n_threads++;
    } else if (n_threads == 0) {
        list_del(&lookup->waiting);
        finish_lookup(lookup, EAI_AGAIN, NULL);
    }
    return lookup;
}

/* ---- the name table ---- */

bool lookup_same_host(const struct sockaddr *a, const struct sockaddr *b)
{
    const struct sockaddr_in6 *a6 = (const struct sockaddr_in6 *)a;
    const struct sockaddr_in6 *b6 = (const struct sockaddr_in6 *)b;

    if (a->sa_family != b->sa_family) {
        return false;
    }
    if (a->sa_family == AF_INET) {
        return ((const struct sockaddr_in *)a)->sin_addr.s_addr ==
               ((const struct sockaddr_in *)b)->sin_addr.s_addr;
    }
    return memcmp(&a6->sin6_addr, &b6->sin6_addr, sizeof(a6->sin6_addr)) == 0 &&
           a6->sin6_scope_id == b6->sin6_scope_id;
}

static void evict(struct name *name)
{
    list_del(&name->link);
    n_names--;
    if (name->lookup != NULL) {
        unref(name->lookup);
    }
    free(name);
}

/* Finds or creates the name's entry and moves it to the front of the table. */
static struct name *find(const char *host)
{
    struct name *name = NULL;

    LIST_FOREACH (at, &names) {
        struct name *one = container_of(at, struct name, link);

        if (strcasecmp(one->host, host) == 0) {
            name = one;
            break;
        }
    }
    if (name == NULL) {
        if (n_names == NAMES_MAX) {
            evict(container_of(names.prev, struct name, link));
        }
        name = mem_zero(sizeof(*name));
        strcpy(name->host, host);
        n_names++;
    } else {
        list_del(&name->link);
    }
    list_add_head(&names, &name->link);
    return name;
}

/* Whether the latest result lacks the address that last worked. */
static bool has_moved(const struct name *name)
{
    const struct lookup *lookup = name->lookup;

    if (!lookup->finished || lookup->found == NULL) {
        return false;
    }
    for (const struct addrinfo *at = lookup->found; at != NULL; at = at->ai_next) {
        if (lookup_same_host(at->ai_addr, (const struct sockaddr *)&name->worked)) {
            return false;
        }
    }
    return true;
}

struct lookup *lookup_begin(const char *host, struct sockaddr_storage *worked)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct lookup *lookup;
    struct name *name;

    CHECK(strlen(host) < ADDRESS_HOST_MAX);
    pthread_once(&once, watch_forks);
    pthread_mutex_lock(&lock);
    name = find(host);
    if (name->lookup != NULL && has_moved(name)) {
        name->worked.ss_family = AF_UNSPEC;
    }
    if (name->lookup != NULL && name->lookup->finished &&
        now_ms() - name->lookup->finished_ms > FRESH_MS) {
        unref(name->lookup);
        name->lookup = NULL;
    }
    if (name->lookup == NULL) {
        name->lookup = start(host);
    }
    lookup = name->lookup;
    if (lookup != NULL) {
        lookup->refs++;
        lookup->callers++;
    }
    *worked = name->worked;
    pthread_mutex_unlock(&lock);
    return lookup;
}

void lookup_worked(const char *host, const struct sockaddr_storage *address)
{
    pthread_mutex_lock(&lock);
    find(host)->worked = *address;
    pthread_mutex_unlock(&lock);
}

/* ---- callers ---- */

void lookup_end(struct lookup *lookup)
{
    if (lookup != NULL) {
        pthread_mutex_lock(&lock);
        lookup->callers--;
        unref(lookup);
        pthread_mutex_unlock(&lock);
    }
}

bool lookup_is_finished(struct lookup *lookup)
{
    bool finished;

    pthread_mutex_lock(&lock);
    finished = lookup->finished;
    pthread_mutex_unlock(&lock);
    return finished;
}

int lookup_fd(const struct lookup *lookup)
{
    return lookup->fd;
}

const struct addrinfo *lookup_found(const struct lookup *lookup, const char **why)
{
    *why = lookup->rc != 0 ? gai_strerror(lookup->rc) : NULL;
    return lookup->found;
}
