/* Encodes fields from last to first: the value, then its length if it has one, then the
 * tag. Fails only if the buffer is too small. */
#include "api/encode.h"

#include <string.h>

#include "api/field_size.h"

struct room {
    uint8_t *begin;
    uint8_t *at; /* what is written so far begins here */
};

static bool put_bytes(struct room *room, const void *bytes, size_t len)
{
    if ((size_t)(room->at - room->begin) < len) {
        return false;
    }
    room->at -= len;
    if (len > 0) {
        memcpy(room->at, bytes, len);
    }
    return true;
}

static bool put_long_varint(struct room *room, uint64_t value)
{
    size_t len = (size_t)(63 - __builtin_clzll(value | 1)) / 7 + 1;
    uint8_t *to;

    if ((size_t)(room->at - room->begin) < len) {
        return false;
    }
    room->at -= len;
    for (to = room->at; value >= 0x80; value >>= 7) {
        *to++ = (uint8_t)(value | 0x80);
    }
    *to = (uint8_t)value;
    return true;
}

/* Tags, most lengths and many numbers take one byte. */
static inline bool put_varint(struct room *room, uint64_t value)
{
    if (value >= 0x80 || room->at == room->begin) {
        return put_long_varint(room, value);
    }
    *--room->at = (uint8_t)value;
    return true;
}

static bool put_tag(struct room *room, const ProtobufCFieldDescriptor *field,
                    ProtobufCWireType type)
{
    return put_varint(room, (uint64_t)field->id << 3 | type);
}

static bool put_run(struct room *room, const ProtobufCFieldDescriptor *field,
                    const void *bytes, size_t len)
{
    return put_bytes(room, bytes, len) && put_varint(room, len) &&
           put_tag(room, field, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
}

static bool put_number(struct room *room, const ProtobufCFieldDescriptor *field,
                       uint64_t value)
{
    return put_varint(room, value) && put_tag(room, field, PROTOBUF_C_WIRE_TYPE_VARINT);
}

static bool put_message(struct room *room, const ProtobufCMessage *message);

static bool put_inner(struct room *room, const ProtobufCFieldDescriptor *field,
                      const ProtobufCMessage *inner)
{
    const uint8_t *end = room->at;

    return (inner == NULL || put_message(room, inner)) &&
           put_varint(room, (uint64_t)(end - room->at)) &&
           put_tag(room, field, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
}

/* always: also a value that is the default, as in lists and choices. */
static bool put_value(struct room *room, const ProtobufCFieldDescriptor *field,
                      const void *member, bool always)
{
    const ProtobufCBinaryData *run = member;
    const char *text;
    uint64_t number;

    switch (field->type) {
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_UINT64:
        number = *(const uint64_t *)member;
        break;
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_ENUM:
        number = (uint64_t)(int64_t) * (const int32_t *)member;
        break;
    case PROTOBUF_C_TYPE_UINT32:
        number = *(const uint32_t *)member;
        break;
    case PROTOBUF_C_TYPE_BOOL:
        number = *(const protobuf_c_boolean *)member != 0;
        break;
    case PROTOBUF_C_TYPE_BYTES:
        return (run->len == 0 && !always) || put_run(room, field, run->data, run->len);
    case PROTOBUF_C_TYPE_STRING:
        text = *(const char *const *)member;
        text = text != NULL ? text : "";
        return (text[0] == '\0' && !always) || put_run(room, field, text, strlen(text));
    case PROTOBUF_C_TYPE_MESSAGE:
        return (*(const ProtobufCMessage *const *)member == NULL && !always) ||
               put_inner(room, field, *(const ProtobufCMessage *const *)member);
    default:
        return false;
    }
    return (number == 0 && !always) || put_number(room, field, number);
}

static bool put_list(struct room *room, const ProtobufCFieldDescriptor *field,
                     const uint8_t *elements, size_t n)
{
    if (n > 0 && (field->flags & PROTOBUF_C_FIELD_FLAG_PACKED) != 0) {
        return false;
    }
    while (n > 0) {
        n--;
        if (!put_value(room, field, elements + n * field_size(field), true)) {
            return false;
        }
    }
    return true;
}

/* Of a choice, the field that is set; one that points nowhere is not. */
static bool put_choice(struct room *room, const ProtobufCFieldDescriptor *field,
                       const void *member, uint32_t chosen)
{
    bool points =
        field->type == PROTOBUF_C_TYPE_MESSAGE || field->type == PROTOBUF_C_TYPE_STRING;

    if (chosen != field->id || (points && *(const void *const *)member == NULL)) {
        return true;
    }
    return put_value(room, field, member, true);
}

static bool put_field(struct room *room, const ProtobufCFieldDescriptor *field,
                      const uint8_t *message)
{
    const uint8_t *member = message + field->offset;
    const uint8_t *quantifier = message + field->quantifier_offset;

    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        return put_list(room, field, *(const uint8_t *const *)member,
                        *(const size_t *)quantifier);
    }
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        return put_choice(room, field, member, *(const uint32_t *)quantifier);
    }
    return put_value(room, field, member, false);
}

static bool put_message(struct room *room, const ProtobufCMessage *message)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;

    if (message->n_unknown_fields > 0) {
        return false;
    }
    for (unsigned i = type->n_fields; i > 0; i--) {
        if (!put_field(room, &type->fields[i - 1], (const uint8_t *)message)) {
            return false;
        }
    }
    return true;
}

bool api_encode(const ProtobufCMessage *message, uint8_t *room, size_t len,
                struct slice *out)
{
    struct room left = {.begin = room, .at = room + len};

    if (!put_message(&left, message)) {
        return false;
    }
    *out = slice_of(left.at, (size_t)(room + len - left.at));
    return true;
}
