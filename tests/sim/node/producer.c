#include "tests/sim/node/producer.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/decode.h"
#include "api/status.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "history.pb-c.h"
#include "rpc.pb-c.h"
#include "tests/sim/world/sim_caller.h"

#define ASKING SIZE_MAX /* the call under way is NewRequestID */

enum item_state {
    ITEM_OPEN,     /* no attempt can have been applied */
    ITEM_IN_DOUBT, /* one may have been */
    ITEM_APPLIED,
    ITEM_REJECTED, /* its ID expired while it was open */
    ITEM_UNKNOWN,  /* its ID expired while it was in doubt */
};

struct item {
    enum item_state state;
    char id[LIMIT_REQUEST_ID + 1];
    int64_t revision; /* of the reply, like the next one */
    int64_t previous; /* revision of the item before it; 0: none */
};

struct producer {
    struct producer_options o;
    struct sim_caller caller;
    char key[32];
    char issued[64]; /* "": ask for an ID */
    struct item *items;
    size_t n;
    size_t sent; /* the item of the call under way, or ASKING */
    uint64_t due_ms;
    bool stopping;
    struct producer_counts counts;
    char complaint[160];
};

static bool percent(struct producer *producer, uint32_t chance)
{
    return sim_rng_chance(&producer->o.place.rng, chance * 10000);
}

static void complain(struct producer *producer, const char *text)
{
    snprintf(producer->complaint, sizeof(producer->complaint), "item %zu of %s: %s",
             producer->sent, producer->key, text);
}

/* ---- calls ---- */

static void ask_for_id(struct producer *producer)
{
    Kvd__V1__NewRequestIDRequest request = KVD__V1__NEW_REQUEST_IDREQUEST__INIT;

    producer->sent = ASKING;
    sim_caller_call(&producer->caller, "/kvd.v1.History/NewRequestID", &request.base,
                    1000);
}

/* Short timeouts leave attempts in flight while the next one is sent. */
static void send_item(struct producer *producer, size_t number)
{
    Etcdserverpb__PutRequest request = ETCDSERVERPB__PUT_REQUEST__INIT;
    char value[24];

    snprintf(value, sizeof(value), "%zu", number);
    request.key = (ProtobufCBinaryData){strlen(producer->key), (uint8_t *)producer->key};
    request.value = (ProtobufCBinaryData){strlen(value), (uint8_t *)value};
    request.prev_kv = true;
    producer->sent = number;
    sim_rpc_set_request_id(&producer->caller.rpc, producer->items[number].id);
    sim_caller_call(&producer->caller, "/etcdserverpb.KV/Put", &request.base,
                    percent(producer, 30) ? sim_rng_between(&producer->o.place.rng, 1, 20)
                                          : 2000);
}

static void send_new_item(struct producer *producer)
{
    struct item *item;

    producer->items = mem_grow(producer->items, (producer->n + 1) * sizeof(*item));
    item = &producer->items[producer->n];
    *item = (struct item){.state = ITEM_OPEN};
    snprintf(item->id, sizeof(item->id), "%s.%zu", producer->issued, producer->n);
    send_item(producer, producer->n++);
}

/* ---- answers ---- */

static void take_id(struct producer *producer, struct slice reply, struct arena *arena)
{
    const Kvd__V1__NewRequestIDResponse *res = (const void *)api_decode(
        &kvd__v1__new_request_idresponse__descriptor, reply, arena, NULL);

    CHECK(res != NULL);
    snprintf(producer->issued, sizeof(producer->issued), "%s", res->id);
}

static void take_result(struct producer *producer, struct item *item, struct slice reply,
                        struct arena *arena)
{
    const Etcdserverpb__PutResponse *res = (const void *)api_decode(
        &etcdserverpb__put_response__descriptor, reply, arena, NULL);
    int64_t previous;

    CHECK(res != NULL);
    previous = res->prev_kv != NULL ? res->prev_kv->mod_revision : 0;
    if (item->state == ITEM_REJECTED || item->state == ITEM_UNKNOWN) {
        complain(producer, "its ID was accepted after it had expired");
    } else if (item->state != ITEM_APPLIED) {
        item->state = ITEM_APPLIED;
        item->revision = res->header->revision;
        item->previous = previous;
    } else if (item->revision != res->header->revision || item->previous != previous) {
        complain(producer, "a retry returned another result");
    } else {
        producer->counts.replays++;
    }
}

static void take_expiry(struct producer *producer, struct item *item)
{
    producer->counts.expired++;
    if (!producer->o.ids_expire) {
        complain(producer, "its ID expired although nothing was evicted");
    }
    if (item->state == ITEM_OPEN || item->state == ITEM_IN_DOUBT) {
        item->state = item->state == ITEM_OPEN ? ITEM_REJECTED : ITEM_UNKNOWN;
        producer->issued[0] = '\0';
    }
}

static void on_answered(void *owner, int code, const char *text, struct slice reply)
{
    struct producer *producer = owner;
    struct item *item =
        producer->sent != ASKING ? &producer->items[producer->sent] : NULL;
    struct arena arena = {.max = MIB};

    if (item == NULL) {
        if (code == GRPC_OK) {
            take_id(producer, reply, &arena);
        }
    } else if (code == GRPC_OK) {
        take_result(producer, item, reply, &arena);
    } else if (strcmp(text, api_status_text(API_REQUEST_ID_EXPIRED)) == 0) {
        take_expiry(producer, item);
    } else if (strstr(text, "request ID") != NULL) {
        complain(producer, text);
    } else if (item->state == ITEM_OPEN && !sim_rpc_says_refused(text)) {
        item->state = ITEM_IN_DOUBT;
    }
    arena_close(&arena);
    producer->due_ms =
        env_mono_ms(producer->o.place.env) +
        sim_rng_between(&producer->o.place.rng, 0, producer->o.think_ms_max);
}

/* ---- the actor ---- */

struct producer *producer_open(const struct producer_options *options)
{
    struct producer *producer = mem_zero(sizeof(*producer));

    producer->o = *options;
    snprintf(producer->key, sizeof(producer->key), "/sim/q/%" PRIu32, options->number);
    sim_caller_open(&producer->caller, &producer->o.place, on_answered, producer);
    return producer;
}

static bool is_pending(const struct producer *producer)
{
    return producer->n > 0 && producer->items[producer->n - 1].state <= ITEM_IN_DOUBT;
}

static void producer_turn(void *owner)
{
    struct producer *producer = owner;

    sim_caller_step(&producer->caller);
    if (!sim_caller_ready(&producer->caller) ||
        env_mono_ms(producer->o.place.env) < producer->due_ms) {
        return;
    }
    if (is_pending(producer)) {
        send_item(producer, producer->n - 1);
    } else if (producer->stopping) {
        return;
    } else if (producer->issued[0] == '\0' || percent(producer, 15)) {
        ask_for_id(producer);
    } else if (producer->n > 0 && percent(producer, 35)) {
        send_item(producer,
                  percent(producer, 50)
                      ? producer->n - 1
                      : sim_rng_between(&producer->o.place.rng, 0, producer->n - 1));
    } else {
        send_new_item(producer);
    }
}

static uint64_t producer_due_ms(void *owner)
{
    const struct producer *producer = owner;
    uint64_t due_ms = sim_caller_due_ms(&producer->caller);

    return due_ms != UINT64_MAX || (producer->stopping && !is_pending(producer))
               ? due_ms
               : producer->due_ms;
}

static void producer_stop(void *owner)
{
    ((struct producer *)owner)->stopping = true;
}

static bool producer_idle(const void *owner)
{
    const struct producer *producer = owner;

    return !producer->caller.busy && !is_pending(producer);
}

static const char *producer_complaint(const void *owner)
{
    const struct producer *producer = owner;

    return producer->complaint[0] != '\0' ? producer->complaint : NULL;
}

static void producer_close(void *owner)
{
    struct producer *producer = owner;

    sim_caller_close(&producer->caller);
    free(producer->items);
    free(producer);
}

const struct sim_actor producer_actor = {
    .program = {.turn = producer_turn, .deadline_ms = producer_due_ms},
    .stop = producer_stop,
    .idle = producer_idle,
    .complaint = producer_complaint,
    .close = producer_close,
};

/* ---- the end ---- */

static const char *judge(const struct item *item, size_t n_found, int64_t revision)
{
    if (n_found > 1) {
        return "is in the queue twice";
    }
    if (item->state == ITEM_APPLIED && revision != item->revision) {
        return "is not in the queue at the acknowledged revision";
    }
    return item->state == ITEM_REJECTED && n_found > 0 ? "was rejected but applied"
                                                       : NULL;
}

int producer_check(const struct producer *producer, const struct chronicle *chronicle,
                   struct err *err)
{
    for (size_t number = 0; number < producer->n; number++) {
        size_t n_found = 0;
        int64_t revision = 0;
        const char *fault;
        char value[24];

        snprintf(value, sizeof(value), "%zu", number);
        for (size_t i = 0; i < chronicle->n_changes; i++) {
            const struct change *change = &chronicle->changes[i];

            if (slice_eq(change->value, slice_str(value)) &&
                slice_eq(chronicle_name(chronicle, change->key),
                         slice_str(producer->key))) {
                n_found++;
                revision = change->revision;
            }
        }
        fault = judge(&producer->items[number], n_found, revision);
        if (fault != NULL) {
            return err_set(err, ERR_CORRUPT, "item %zu of %s %s", number, producer->key,
                           fault);
        }
    }
    return 0;
}

struct producer_counts producer_count(const struct producer *producer)
{
    return producer->counts;
}
