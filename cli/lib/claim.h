/* A key that is held under a lease: what locks and candidates of elections have in
 * common. The claim is open while the call that waits for it runs, which may be canceled;
 * armed, once it was granted, it tells of its loss: the lease's, or that of the key,
 * which somebody may delete or overwrite. */
#ifndef KVD_LIB_CLAIM_H
#define KVD_LIB_CLAIM_H

#include <pthread.h>
#include <stdatomic.h>

#include "cli/lib/hold_monitor.h"
#include "cli/lib/kvd_parts.h"

struct claim {
    struct kvd_part part;
    struct kvd_lease *lease; /* private, as what follows */
    bool own_lease;
    struct kvd_lease_user user;
    struct kvd_warning warning;
    struct hold_monitor monitor; /* the I/O thread's */
    struct arena arena;          /* name, key */
    struct kvd_bytes name;
    struct kvd_bytes key;
    int64_t token;    /* create revision of the key */
    int64_t revision; /* at which it was granted */
    bool election;
    const char *hold;      /* of a lock; borrowed */
    bool reusable;         /* a later wait may have the same place in the queue */
    bool may_be_queued;    /* so a failed wait must withdraw */
    bool in_doubt;         /* a member may still apply a request that queues it */
    atomic_bool lost;      /* or canceled, before it was armed */
    bool armed;            /* the I/O thread's */
    struct err why;        /* of the loss; the I/O thread's until lost is set */
    pthread_mutex_t mutex; /* guards woken */
    pthread_cond_t changed;
    bool woken;
};

struct claim_options {
    struct kvd_lease *lease; /* NULL: the claim gets its own */
    int64_t ttl_s;
    bool election;
    const char *hold; /* of a lock; it must outlive the claim */
    bool reusable;    /* the program has named the hold */
    kvd_lost_cb lost;
    void *lost_owner;
    void (*free)(struct kvd_warning *warning); /* as kvd_warning_init */
};

/* Grants a lease unless one is given. Between kvd_enter and kvd_leave. */
int claim_open(struct claim *claim, struct kvd_client *client, struct kvd_bytes name,
               const struct claim_options *options, struct kvd_error *err);

/* Call before the first request. Waits until no earlier withdrawal can remove the claim's
 * place in the queue. timeout_ms and the errors are those of claim_ask. */
int claim_settle(struct claim *claim, int64_t timeout_ms, struct kvd_error *err);

/* Calls and waits up to timeout_ms; 0: the client's, -1: as long as it takes. KVD_LOST:
 * the lease was lost meanwhile; KVD_CANCELED. KVD_TIMEOUT: whether it was granted is not
 * known. */
int claim_ask(struct claim *claim, const struct client_method *method,
              const ProtobufCMessage *message, int64_t timeout_ms, struct arena *arena,
              void *reply, struct kvd_error *err);

/* Sleeps until claim_wake is called or was called since the last sleep. Returns false
 * instead once until_ms has come or the claim is lost or canceled. */
bool claim_sleep(struct claim *claim, int64_t until_ms);
void claim_wake(void *claim); /* from any thread; fits watch_cb */

/* It was granted. KVD_LOST: and lost already; KVD_CANCELED. */
int claim_arm(struct claim *claim, struct kvd_bytes key, int64_t token, int64_t revision,
              struct kvd_error *err);
int64_t claim_left_ms(struct claim *claim);

/* A leader has written this value at this revision; it survives a restore. */
void claim_keep_value(struct claim *claim, struct kvd_bytes value, int64_t revision);

/* From here on no loss is told. False: inside the callback; options->free will be called,
 * otherwise the caller frees. */
bool claim_disarm(struct claim *claim);

/* Like claim_close, for a claim that was not armed. It leaves the queue, in the
 * background if no member answers soon. */
void claim_withdraw(struct claim *claim);

/* Ends its own lease, and frees what the claim holds. The owner calls kvd_part_closed
 * when its memory is gone. */
int claim_close(struct claim *claim, struct kvd_error *err);

#endif
