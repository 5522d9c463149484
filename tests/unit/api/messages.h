/* Generates and compares random messages of any type. */
#ifndef KVD_TESTS_UNIT_API_MESSAGES_H
#define KVD_TESTS_UNIT_API_MESSAGES_H

#include <protobuf-c/protobuf-c.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/field_size.h"
#include "base/arena.h"
#include "base/buf.h"
#include "base/check.h"

struct maker {
    struct arena *arena;
    unsigned seed;
    int depth;
};

static inline uint64_t any_number(struct maker *m)
{
    uint64_t number = (uint64_t)rand_r(&m->seed) << 40 ^
                      (uint64_t)rand_r(&m->seed) << 20 ^ (uint64_t)rand_r(&m->seed);

    return number >> rand_r(&m->seed) % 64;
}

static inline ProtobufCMessage *make_message(struct maker *m,
                                             const ProtobufCMessageDescriptor *type);

static inline void make_value(struct maker *m, const ProtobufCFieldDescriptor *field,
                              void *out)
{
    static const char *const texts[] = {"", "a", "\"\\/\b\n\t\x01\x7f<&>",
                                        "\xc3\xa4\xf0\x9f\x98\x80"};
    const ProtobufCEnumDescriptor *names = field->descriptor;
    ProtobufCBinaryData *bytes = out;
    uint64_t number = any_number(m);

    switch (field->type) {
    case PROTOBUF_C_TYPE_BOOL:
        *(protobuf_c_boolean *)out = number % 2;
        break;
    case PROTOBUF_C_TYPE_ENUM: /* including unnamed values */
        *(int *)out =
            number % 8 == 0 ? 77 : names->values[number % names->n_values].value;
        break;
    case PROTOBUF_C_TYPE_STRING:
        *(char **)out = arena_text(m->arena, texts[number % 4]);
        break;
    case PROTOBUF_C_TYPE_BYTES:
        bytes->len = number % 70;
        bytes->data = arena_alloc(m->arena, bytes->len + 1);
        for (size_t i = 0; i < bytes->len; i++) {
            bytes->data[i] = (uint8_t)rand_r(&m->seed);
        }
        break;
    case PROTOBUF_C_TYPE_MESSAGE:
        *(ProtobufCMessage **)out = make_message(m, field->descriptor);
        break;
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_UINT32:
        *(uint32_t *)out = (uint32_t)number;
        break;
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
        *(uint64_t *)out = number % 5 == 0 ? ~number : number;
        break;
    default:
        CHECK(!"a type that the JSON gateway does not know");
    }
}

static inline void make_field(struct maker *m, const ProtobufCFieldDescriptor *field,
                              char *message)
{
    bool is_message = field->type == PROTOBUF_C_TYPE_MESSAGE;

    if (rand_r(&m->seed) % 3 == 0 || (is_message && m->depth > 6)) {
        return;
    }
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        size_t n = (size_t)rand_r(&m->seed) % 4;
        char *items = arena_zero(m->arena, n * field_size(field) + 1);

        for (size_t i = 0; i < n; i++) {
            make_value(m, field, items + i * field_size(field));
        }
        *(size_t *)(message + field->quantifier_offset) = n;
        *(void **)(message + field->offset) = items;
        return;
    }
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        if (*(uint32_t *)(message + field->quantifier_offset) != 0) {
            return;
        }
        *(uint32_t *)(message + field->quantifier_offset) = field->id;
    }
    make_value(m, field, message + field->offset);
}

static inline ProtobufCMessage *make_message(struct maker *m,
                                             const ProtobufCMessageDescriptor *type)
{
    ProtobufCMessage *message = arena_zero(m->arena, type->sizeof_message);

    type->message_init(message);
    m->depth++;
    for (unsigned i = 0; i < type->n_fields; i++) {
        make_field(m, &type->fields[i], (char *)message);
    }
    m->depth--;
    return message;
}

static inline bool is_same(const ProtobufCMessage *a, const ProtobufCMessage *b)
{
    size_t len = protobuf_c_message_get_packed_size(a);
    struct buf one = BUF_INIT(len + 1);
    struct buf other = BUF_INIT(len + 1);
    bool same = protobuf_c_message_get_packed_size(b) == len;

    if (same) {
        protobuf_c_message_pack(a, buf_reserve(&one, len));
        protobuf_c_message_pack(b, buf_reserve(&other, len));
        buf_commit(&one, len);
        buf_commit(&other, len);
        same = slice_eq(buf_slice(&one), buf_slice(&other));
    }
    buf_close(&one);
    buf_close(&other);
    return same;
}

#endif
