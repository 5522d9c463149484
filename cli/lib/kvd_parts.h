/* What the public functions of libkvd share. Each kvd_*.c is one chapter of kvd.h; it
 * translates between its structs and the messages, and leaves the work to client.h,
 * watch.h and keepalive.h. */
#ifndef KVD_LIB_KVD_PARTS_H
#define KVD_LIB_KVD_PARTS_H

#include "base/arena.h"
#include "cli/lib/client.h"
#include "cli/lib/dispatch.h"
#include "cli/lib/keepalive.h"
#include "cli/lib/kvd.h"
#include "cli/lib/refcount.h"
#include "cli/lib/watch.h"
#include "lock.pb-c.h"
#include "rpc.pb-c.h"

/* What the client stands on, for those who print replies as they come: one connection for
 * both. */
struct client *kvd_inner(struct kvd_client *client);

/* ---- errors: fill *err (may be NULL) and return the code ---- */

int kvd_fail(struct kvd_error *err, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* From the inner layer's: rc and the message, and the request if a server answered. */
int kvd_fail_from(struct kvd_error *err, const struct err *why,
                  const struct client_request *request);

/* ---- calls ---- */

struct kvd_call {
    const struct client_method *method;
    const ProtobufCMessage *message;
    int64_t timeout_ms; /* 0: the client's */
    bool patient;
    bool fenced; /* a failed precondition is the fence's */
    /* Ends the call once it is set; NULL: the client's. With one of its own a call is
     * also made when the client is canceled, but somebody must hold the client. */
    const atomic_bool *canceled;
};

/* For calls that end something: they are not canceled. */
extern const atomic_bool kvd_never;

/* Calls, and tells how in the request: its `canceled` is as above. */
int kvd_request(struct kvd_client *client, struct client_request *request,
                struct arena *arena, void *reply, struct kvd_error *err);

int kvd_ask(struct kvd_client *client, const struct kvd_call *call, struct arena *arena,
            void *reply, struct kvd_error *err);

/* kvd_get with the `canceled` of a call. */
int kvd_get_until(struct kvd_client *client, struct kvd_keys keys,
                  const struct kvd_get_options *options, const atomic_bool *canceled,
                  struct kvd_result **out, struct kvd_error *err);

/* ---- between structs and messages ---- */

static inline ProtobufCBinaryData kvd_binary(struct kvd_bytes bytes)
{
    return (ProtobufCBinaryData){.len = bytes.len, .data = (uint8_t *)bytes.ptr};
}

static inline struct kvd_bytes kvd_bytes_in(ProtobufCBinaryData data)
{
    return kvd_bytes_of(data.data, data.len);
}

struct kvd_bytes kvd_copy(struct arena *arena, struct kvd_bytes bytes);

/* The two keys of a range as etcd writes it; made in the arena. False: too large. */
bool kvd_range_of(struct kvd_keys keys, struct arena *arena, ProtobufCBinaryData *key,
                  ProtobufCBinaryData *end);
bool kvd_keys_contain(struct kvd_keys keys, struct kvd_bytes key);
struct kvd_kv kvd_kv_of(const Mvccpb__KeyValue *kv);
const struct kvd_kv *kvd_kvs_of(struct arena *arena, Mvccpb__KeyValue *const *kvs,
                                size_t n);

/* NULL when there is no fence. */
Kvd__V1__Fence *kvd_fence_of(struct arena *arena, struct kvd_fence fence);

/* Messages of single operations; shared with transactions. */
bool kvd_get_message(struct kvd_keys keys, const struct kvd_get_options *options,
                     struct arena *arena, Etcdserverpb__RangeRequest *out);
void kvd_put_message(struct kvd_bytes key, struct kvd_bytes value,
                     const struct kvd_put_options *options,
                     Etcdserverpb__PutRequest *out);
bool kvd_delete_message(struct kvd_keys keys, const struct kvd_delete_options *options,
                        struct arena *arena, Etcdserverpb__DeleteRangeRequest *out);
void kvd_result_of_range(struct arena *arena, const Etcdserverpb__RangeResponse *res,
                         struct kvd_result *out);
void kvd_result_of_put(struct arena *arena, const Etcdserverpb__PutResponse *res,
                       struct kvd_result *out);
void kvd_result_of_delete(struct arena *arena,
                          const Etcdserverpb__DeleteRangeResponse *res,
                          struct kvd_result *out);

/* The request of a transaction, which owns it. NULL if it is too large. */
const ProtobufCMessage *kvd_txn_message(struct kvd_txn *txn);

/* Memory of a result: a block that holds the arena and, first, the struct that the caller
 * gets. */
void *kvd_new(size_t size, struct arena **arena);
void kvd_free(void *result);

/* The news as the public struct; lives in the news' arena. */
void kvd_news_of(struct watch_news *news, struct kvd_news *out);

/* ---- losses ---- */

/* One who wants to know that a lease is lost. The lease's own callback is the first. */
struct kvd_lease_user {
    struct list link;                                                 /* private */
    void (*lost)(struct kvd_lease_user *user, const struct err *why); /* I/O thread */
};

/* The lease's memory stays until it is let go, also when the program closes it. */
void kvd_lease_use(struct kvd_lease *lease, struct kvd_lease_user *user);
void kvd_lease_use_no_more(struct kvd_lease *lease, struct kvd_lease_user *user);
void kvd_lease_let_go(struct kvd_lease *lease);

/* Why kvd_lease_left_ms has returned 0. */
void kvd_lease_why_lost(struct kvd_lease *lease, struct err *why);

/* For a holder that gives up well before the TTL; the default is 3. */
void kvd_lease_set_renewals(struct kvd_lease *lease, int per_ttl);

/* kvd_lease_close with a timeout; 0: the client's. */
int kvd_lease_end(struct kvd_lease *lease, int64_t timeout_ms, struct kvd_error *err);

/* Who we are, for people who look at a lock. */
struct kvd_identity {
    char owner[128];
    char host[128];
};

void kvd_identify(struct kvd_identity *out);

/* Returns KVD_BUSY with a message that names the holder. */
int kvd_lock_fail_busy(const Kvd__V1__AcquireResponse *res, struct kvd_bytes name,
                       struct kvd_error *err);

uint64_t kvd_lock_cluster(const struct kvd_lock *lock); /* its id */

/* The lock takes over the scope that it was acquired with, and closes it on release. */
void kvd_lock_give_scope(struct kvd_lock *lock);

/* A warning that is told at most once, by the thread for warnings. */
struct kvd_warning {
    struct dispatch_job job; /* private, as all of it */
    struct kvd_client *client;
    kvd_lost_cb lost;
    void *owner;
    struct kvd_error why;
    bool raised;
    void (*free)(struct kvd_warning *warning);
};

/* free is called instead of the closing function's own end when that is called from
 * inside the callback. */
void kvd_warning_init(struct kvd_warning *warning, struct kvd_client *client,
                      kvd_lost_cb lost, void *owner,
                      void (*free)(struct kvd_warning *warning));
void kvd_warning_raise(struct kvd_warning *warning, const struct err *why); /* I/O */

/* False: inside the callback; free will be called. */
bool kvd_warning_remove(struct kvd_warning *warning);

#endif
