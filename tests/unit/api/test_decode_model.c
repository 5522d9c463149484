/* The decoder against protobuf-c's, on random messages of many types. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "api/decode.h"
#include "base/buf.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/varint.h"
#include "command.pb-c.h"
#include "peer.pb-c.h"

#define ROUNDS 3000
#define DEPTH  4

static uint64_t state = 1;

static uint64_t draw(void)
{
    state ^= state << 13;
    state ^= state >> 7;
    state ^= state << 17;
    return state;
}

static void add_varint(struct buf *out, uint64_t value)
{
    uint8_t *at = buf_reserve(out, 10);

    buf_commit(out, (size_t)(varint_write(value, at) - at));
}

static void add_body(struct buf *out, unsigned id, struct buf *body)
{
    add_varint(out, id << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
    add_varint(out, buf_len(body));
    buf_append(out, buf_slice(body).ptr, buf_len(body));
    buf_close(body);
}

static void add_number(struct buf *out, const ProtobufCFieldDescriptor *field,
                       bool tagged)
{
    bool wide = field->type == PROTOBUF_C_TYPE_FIXED64 ||
                field->type == PROTOBUF_C_TYPE_SFIXED64 ||
                field->type == PROTOBUF_C_TYPE_DOUBLE;
    bool narrow = field->type == PROTOBUF_C_TYPE_FIXED32 ||
                  field->type == PROTOBUF_C_TYPE_SFIXED32 ||
                  field->type == PROTOBUF_C_TYPE_FLOAT;
    uint64_t number =
        field->type == PROTOBUF_C_TYPE_BOOL ? draw() % 2 : draw() >> draw() % 64;

    if (tagged) {
        add_varint(out, field->id << 3 | (wide     ? PROTOBUF_C_WIRE_TYPE_64BIT
                                          : narrow ? PROTOBUF_C_WIRE_TYPE_32BIT
                                                   : PROTOBUF_C_WIRE_TYPE_VARINT));
    }
    if (wide || narrow) {
        buf_append(out, &number, wide ? 8 : 4);
    } else {
        add_varint(out, number);
    }
}

static void add_message(struct buf *out, const ProtobufCMessageDescriptor *type,
                        int depth);

static void add_field(struct buf *out, const ProtobufCFieldDescriptor *field, int depth)
{
    struct buf body = BUF_INIT(16 * MIB);

    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        add_message(&body, field->descriptor, depth + 1);
    } else if (field->type == PROTOBUF_C_TYPE_STRING ||
               field->type == PROTOBUF_C_TYPE_BYTES) {
        buf_append(&body, &"abcdefghijklmnopqrstuvwxyz"[draw() % 13], draw() % 13);
    } else if (field->label == PROTOBUF_C_LABEL_REPEATED && draw() % 2 == 0) {
        for (uint64_t n = draw() % 6; n > 0; n--) {
            add_number(&body, field, false);
        }
    } else {
        add_number(out, field, true);
        return;
    }
    add_body(out, field->id, &body);
}

/* Fields come from a random one on, so that any member of a oneof can be the last. */
static void add_message(struct buf *out, const ProtobufCMessageDescriptor *type,
                        int depth)
{
    uint64_t first = draw() % 1000;

    for (unsigned i = 0; i < type->n_fields && depth < DEPTH; i++) {
        const ProtobufCFieldDescriptor *field =
            &type->fields[(first + i) % type->n_fields];
        uint64_t n = draw() % (field->label == PROTOBUF_C_LABEL_REPEATED ? 6 : 2);

        while (n-- > 0) {
            add_field(out, field, depth);
        }
    }
}

static void expect_same(const ProtobufCMessage *ours, const ProtobufCMessage *theirs)
{
    size_t size = protobuf_c_message_get_packed_size(theirs);
    uint8_t *both = mem_alloc(2 * size + 1);

    if (ours == NULL || protobuf_c_message_get_packed_size(ours) != size ||
        memcmp(both, both + size,
               protobuf_c_message_pack(ours, both) &
                   protobuf_c_message_pack(theirs, both + size)) != 0) {
        cr_assert_fail("a %s differs", theirs->descriptor->name);
    }
    free(both);
}

Test(decode_model, random_messages_decode_as_in_protobuf_c)
{
    const ProtobufCMessageDescriptor *const types[] = {
        &kvd__command__command__descriptor,
        &kvd__peer__append_entries__descriptor,
        &kvd__peer__forward__descriptor,
        &kvd__peer__hello__descriptor,
        &kvd__peer__sums__descriptor,
        &etcdserverpb__txn_response__descriptor,
        &etcdserverpb__watch_request__descriptor,
        &etcdserverpb__watch_response__descriptor,
    };
    struct arena arena = {.max = GIB};

    for (size_t i = 0; i < ROUNDS; i++) {
        const ProtobufCMessageDescriptor *type = types[i % ARRAY_LEN(types)];
        struct buf bytes = BUF_INIT(16 * MIB);
        ProtobufCMessage *theirs;

        add_message(&bytes, type, 0);
        theirs =
            protobuf_c_message_unpack(type, NULL, buf_len(&bytes), buf_slice(&bytes).ptr);

        expect_same(api_decode_own(type, buf_slice(&bytes), &arena, NULL), theirs);
        expect_same(api_decode_borrowed(type, buf_slice(&bytes), &arena, NULL), theirs);

        protobuf_c_message_free_unpacked(theirs, NULL);
        buf_close(&bytes);
        arena_close(&arena);
    }
}

Test(decode_model, a_repeated_submessage_is_merged_and_borrowed_bytes_are_not_copied)
{
    static const char text[] = "\x0a\x02\x18\x05\x12\x03\x0a\x01k\x0a\x02\x20\x07";
    struct arena arena = {.max = MIB};
    const Etcdserverpb__RangeResponse *res = (const void *)api_decode_borrowed(
        &etcdserverpb__range_response__descriptor, slice_str(text), &arena, NULL);

    cr_assert_eq(res->header->revision, 5);
    cr_assert_eq(res->header->raft_term, 7);
    cr_assert_eq((const char *)res->kvs[0]->key.data, text + 8);
    arena_close(&arena);
}
