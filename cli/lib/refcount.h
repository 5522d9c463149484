/* Lifetime of a client. It is referenced by calls in progress, running callbacks, and its
 * parts: the watches, leases, locks and other objects opened with it.
 *
 * kvd_close cancels all waits, waits for calls and callbacks to finish, and stops the
 * parts. Memory and the library's threads are released with the last part, so objects can
 * be closed in any order and from any thread.
 *
 * A scope is a client that shares another client's connection and is a part of that
 * client. One mutex protects the lifetimes of everything on a connection. It is acquired
 * before any other mutex, and never on the I/O thread. */
#ifndef KVD_CLI_LIB_REFCOUNT_H
#define KVD_CLI_LIB_REFCOUNT_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "base/list.h"
#include "cli/lib/kvd.h"

struct kvd_part;
struct withdrawals;

/* Both run with the mutex held. They may use the I/O thread but must not wait for
 * callbacks. */
struct kvd_part_events {
    void (*cancel)(struct kvd_part *part); /* wake waiters; canceled is set */
    void (*stop)(struct kvd_part *part);   /* client closed; no more events */
};

struct kvd_part {
    struct kvd_client *client;
    atomic_bool canceled;                 /* further waits must fail */
    const struct kvd_part_events *events; /* private from here on */
    struct list link;
    size_t n_inside;
};

/* State shared by all clients on one connection. */
struct kvd_root {
    struct client *inner;
    struct keeper *keeper;
    struct withdrawals *withdrawals;
    struct dispatch *news;     /* callbacks of watches, observers, caches */
    struct dispatch *warnings; /* callbacks that report a loss */
    struct dispatch *upkeep;   /* caches without a callback; runs no program code */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    unsigned n_forks; /* fork count at creation */
};

/* Initializes a root that belongs to the calling process. */
void kvd_root_init(struct kvd_root *root);

/* Returns KVD_INVALID if the client was opened by the parent before a fork: the child
 * lacks its threads, and its mutexes may be locked forever. Call this first. */
int kvd_check_process(const struct kvd_client *client, struct kvd_error *err);

struct kvd_client {
    struct client *inner; /* this and the next three are the root's */
    struct keeper *keeper;
    struct dispatch *news;
    struct dispatch *warnings;
    atomic_bool canceled; /* its calls are canceled */

    struct kvd_root *root; /* private from here on */
    struct kvd_part part;  /* for a scope; otherwise client is NULL */
    atomic_bool ended;     /* no more callbacks */
    bool held;             /* by the program; mutex-protected from here on */
    size_t n_calls;        /* this and the next two include scopes */
    size_t n_callbacks;
    size_t n_parts;
    struct list parts;
};

/* Takes ownership of the root. */
struct kvd_client *kvd_client_new(struct kvd_root *root);

/* Bracket each public function that uses the client. On KVD_CANCELED or KVD_INVALID, the
 * function must not proceed. */
int kvd_enter(struct kvd_client *client, struct kvd_error *err);
void kvd_leave(struct kvd_client *client);

/* Call before opening something that has callbacks, so that none can lack its thread.
 * Fails with KVD_SYSTEM. */
int kvd_start_callbacks(struct dispatch *dispatch, struct kvd_error *err);

/* Bracket each callback. If kvd_callback_begin returns false, do not call back. */
bool kvd_callback_begin(struct kvd_client *client);
void kvd_callback_end(struct kvd_client *client);
bool kvd_callbacks_over(const struct kvd_client *client); /* between callbacks */

/* Call between kvd_enter and kvd_leave, once the part is ready for its events. */
void kvd_part_open(struct kvd_part *part, struct kvd_client *client,
                   const struct kvd_part_events *events);

/* Bracket a function that waits on the part; errors are those of kvd_enter. */
int kvd_part_enter(struct kvd_part *part, struct kvd_error *err);
void kvd_part_leave(struct kvd_part *part);
void kvd_part_cancel(struct kvd_part *part);

/* Call first in the part's close function. On return, no thread is inside the part and no
 * more events are delivered. */
void kvd_part_closing(struct kvd_part *part);

/* Call last: drops the part's reference, which may free the client. */
void kvd_part_closed(struct kvd_client *client);

#endif
