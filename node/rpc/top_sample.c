#include "node/rpc/top_sample.h"

#include "api/bytes.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "base/prefix.h"
#include "kv/groups.h"
#include "node/http/conn.h"
#include "node/node_parts.h"
#include "node/rpc/large_reply.h"

/* ---- the first key of a request ---- */

static bool names_key(const ProtobufCFieldDescriptor *field)
{
    return field->type == PROTOBUF_C_TYPE_BYTES &&
           field->label != PROTOBUF_C_LABEL_REPEATED &&
           (strcmp(field->name, "key") == 0 || strcmp(field->name, "name") == 0 ||
            strcmp(field->name, "prefix") == 0);
}

/* Returns the first message in a field, or NULL. */
static const ProtobufCMessage *first_in(const ProtobufCMessage *message,
                                        const ProtobufCFieldDescriptor *field)
{
    const void *value = (const char *)message + field->offset;
    const void *quantifier = (const char *)message + field->quantifier_offset;

    if (field->type != PROTOBUF_C_TYPE_MESSAGE) {
        return NULL;
    }
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        return *(const size_t *)quantifier > 0
                   ? **(const ProtobufCMessage *const *const *)value
                   : NULL;
    }
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0 &&
        *(const uint32_t *)quantifier != field->id) {
        return NULL;
    }
    return *(const ProtobufCMessage *const *)value;
}

/* Returns an empty slice if there is none. The decoder limits the nesting. */
static struct slice first_key(const ProtobufCMessage *message)
{
    struct slice key = slice_str("");

    for (unsigned i = 0;
         message != NULL && key.len == 0 && i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
        const void *value = (const char *)message + field->offset;

        key = names_key(field) ? api_slice(*(const ProtobufCBinaryData *)value)
                               : first_key(first_in(message, field));
    }
    return key;
}

/* ---- one sample ---- */

static struct slice user_of(const struct call *call)
{
    const char *user =
        call->user != NULL ? call->user : user_stream_user(&call->user_stream);

    if (user == NULL && call->conn != NULL && !call->from_gateway) {
        user = conn_peer_name(call->conn);
    }
    return slice_str(user != NULL ? user : "");
}

/* A command is applied even if its client has disconnected. */
static struct slice address_of(const struct call *call)
{
    const char *address =
        call->conn != NULL ? conn_address(call->conn) : call->client.address;

    return slice_before_last(slice_str(address), ':');
}

static struct slice truncated(struct slice name)
{
    return slice_of(name.ptr, u64_min(name.len, LIMIT_GROUP_NAME));
}

bool top_sample_add_key(struct top_sample *sample, struct slice key,
                        const struct tally_counts *counts)
{
    if (!slice_starts_with(key, sample->prefix)) {
        return false;
    }
    tally_add(&sample->prefixes, kv_group_of(key, sample->prefix.len, sample->depth),
              counts);
    return true;
}

void top_sample_add_client(struct top_sample *sample, struct slice user,
                           struct slice address, const struct tally_counts *counts)
{
    tally_add(&sample->users, truncated(user), counts);
    tally_add(&sample->addresses, truncated(address), counts);
}

void top_sample_add(struct top_sample *sample, const struct call *call, struct slice key,
                    const struct tally_counts *counts)
{
    if (top_sample_add_key(sample, key, counts)) {
        top_sample_add_client(sample, user_of(call), address_of(call), counts);
    }
}

void top_sample_add_unread(struct top_sample *sample, const struct calls *calls)
{
    const struct list *const lists[] = {&calls->opened, &calls->scans, &calls->waiting,
                                        &calls->all};

    for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
        LIST_FOREACH (pos, lists[i]) {
            const struct call *call = container_of(pos, struct call, place);
            size_t bytes = call->stream != NULL ? wire_queued(call->stream) : 0;

            bytes += call->large != NULL ? large_reply_left(call->large) : 0;
            if (bytes > 0) {
                top_sample_add(sample, call, first_key(call->request),
                               &(struct tally_counts){.of[TALLY_UNREAD] = bytes});
            }
        }
    }
}

void top_sample_close(struct top_sample *sample)
{
    list_del(&sample->link);
    tally_close(&sample->users);
    tally_close(&sample->addresses);
    tally_close(&sample->prefixes);
}

/* ---- events of calls ---- */

static bool is_sampled(const struct call *call)
{
    return !list_empty(&call->node->calls.samples) && call->method != RPC_Diagnosis_Top;
}

static void count(const struct call *call, struct slice key, struct tally_counts counts)
{
    LIST_FOREACH (pos, &call->node->calls.samples) {
        top_sample_add(container_of(pos, struct top_sample, link), call, key, &counts);
    }
}

/* message is NULL if the call was rejected before its request was decoded. */
void top_count_message(const struct call *call, const ProtobufCMessage *message)
{
    if (is_sampled(call)) {
        size_t bytes = message != NULL ? protobuf_c_message_get_packed_size(message) : 0;

        count(call, first_key(message),
              (struct tally_counts){{[TALLY_REQUESTS] = 1, [TALLY_RECEIVED] = bytes}});
    }
}

void top_count_end(const struct call *call)
{
    if (is_sampled(call) && rpc_get(call->method)->kind != RPC_BIDI) {
        top_count_message(call, call->request);
    }
}

void top_count_busy(const struct call *call, uint64_t ns)
{
    if (is_sampled(call)) {
        count(call, first_key(call->request),
              (struct tally_counts){.of[TALLY_BUSY] = ns});
    }
}

void top_run(struct call *call, void (*step)(struct call *call))
{
    uint64_t began_ns;

    if (!is_sampled(call)) {
        step(call);
        return;
    }
    began_ns = env_mono_ns(call->node->env);
    step(call);
    top_count_busy(call, env_mono_ns(call->node->env) - began_ns);
}

/* Watch events are counted by top_count_events, which knows their key. */
void top_count_sent(const struct call *call, size_t bytes)
{
    if (is_sampled(call) && call->method != RPC_Watch_Watch) {
        count(call, first_key(call->request),
              (struct tally_counts){.of[TALLY_SENT] = bytes});
    }
}

void top_count_events(const struct call *call, const struct watch *watch,
                      const struct watch_batch *batch)
{
    if (is_sampled(call)) {
        count(call, watch_key(watch),
              (struct tally_counts){.of[TALLY_SENT] = batch->bytes});
    }
}
