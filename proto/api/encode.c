/* Encodes fields from last to first: the value, then its length if it has one, then the
 * tag. Fails only if the buffer is too small. */
#include "api/encode.h"

#include <string.h>

#include "api/field_size.h"

struct encoder {
    uint8_t *begin;
    uint8_t *at; /* start of the bytes written so far */
};

static bool put_bytes(struct encoder *encoder, const void *bytes, size_t len)
{
    if ((size_t)(encoder->at - encoder->begin) < len) {
        return false;
    }
    encoder->at -= len;
    if (len > 0) {
        memcpy(encoder->at, bytes, len);
    }
    return true;
}

static bool put_long_varint(struct encoder *encoder, uint64_t value)
{
    size_t len = (size_t)(63 - __builtin_clzll(value | 1)) / 7 + 1;
    uint8_t *to;

    if ((size_t)(encoder->at - encoder->begin) < len) {
        return false;
    }
    encoder->at -= len;
    for (to = encoder->at; value >= 0x80; value >>= 7) {
        *to++ = (uint8_t)(value | 0x80);
    }
    *to = (uint8_t)value;
    return true;
}

/* Tags, most lengths and many numbers take one byte. */
static inline bool put_varint(struct encoder *encoder, uint64_t value)
{
    if (value >= 0x80 || encoder->at == encoder->begin) {
        return put_long_varint(encoder, value);
    }
    *--encoder->at = (uint8_t)value;
    return true;
}

static bool put_tag(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                    ProtobufCWireType type)
{
    return put_varint(encoder, (uint64_t)field->id << 3 | type);
}

static bool put_delimited(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                          const void *bytes, size_t len)
{
    return put_bytes(encoder, bytes, len) && put_varint(encoder, len) &&
           put_tag(encoder, field, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
}

static bool put_number(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                       uint64_t value)
{
    return put_varint(encoder, value) &&
           put_tag(encoder, field, PROTOBUF_C_WIRE_TYPE_VARINT);
}

static bool put_message(struct encoder *encoder, const ProtobufCMessage *message);

static bool put_inner(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                      const ProtobufCMessage *inner)
{
    const uint8_t *end = encoder->at;

    return (inner == NULL || put_message(encoder, inner)) &&
           put_varint(encoder, (uint64_t)(end - encoder->at)) &&
           put_tag(encoder, field, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
}

/* With `always`, a default value is encoded too, as repeated and oneof fields require. */
static bool put_value(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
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
        return (run->len == 0 && !always) ||
               put_delimited(encoder, field, run->data, run->len);
    case PROTOBUF_C_TYPE_STRING:
        text = *(const char *const *)member;
        text = text != NULL ? text : "";
        return (text[0] == '\0' && !always) ||
               put_delimited(encoder, field, text, strlen(text));
    case PROTOBUF_C_TYPE_MESSAGE:
        return (*(const ProtobufCMessage *const *)member == NULL && !always) ||
               put_inner(encoder, field, *(const ProtobufCMessage *const *)member);
    default:
        return false;
    }
    return (number == 0 && !always) || put_number(encoder, field, number);
}

static bool put_repeated(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                         const uint8_t *elements, size_t n)
{
    if (n > 0 && (field->flags & PROTOBUF_C_FIELD_FLAG_PACKED) != 0) {
        return false;
    }
    while (n > 0) {
        n--;
        if (!put_value(encoder, field, elements + n * field_size(field), true)) {
            return false;
        }
    }
    return true;
}

/* Encodes a oneof field if it is the one that is set and is not a NULL pointer. */
static bool put_oneof(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                      const void *member, uint32_t chosen)
{
    bool is_pointer =
        field->type == PROTOBUF_C_TYPE_MESSAGE || field->type == PROTOBUF_C_TYPE_STRING;

    if (chosen != field->id || (is_pointer && *(const void *const *)member == NULL)) {
        return true;
    }
    return put_value(encoder, field, member, true);
}

static bool put_field(struct encoder *encoder, const ProtobufCFieldDescriptor *field,
                      const uint8_t *message)
{
    const uint8_t *member = message + field->offset;
    const uint8_t *quantifier = message + field->quantifier_offset;

    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        return put_repeated(encoder, field, *(const uint8_t *const *)member,
                            *(const size_t *)quantifier);
    }
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        return put_oneof(encoder, field, member, *(const uint32_t *)quantifier);
    }
    return put_value(encoder, field, member, false);
}

static bool put_message(struct encoder *encoder, const ProtobufCMessage *message)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;

    if (message->n_unknown_fields > 0) {
        return false;
    }
    for (unsigned i = type->n_fields; i > 0; i--) {
        if (!put_field(encoder, &type->fields[i - 1], (const uint8_t *)message)) {
            return false;
        }
    }
    return true;
}

bool api_encode(const ProtobufCMessage *message, uint8_t *buffer, size_t len,
                struct slice *out)
{
    struct encoder encoder = {.begin = buffer, .at = buffer + len};

    if (!put_message(&encoder, message)) {
        return false;
    }
    *out = slice_of(encoder.at, (size_t)(buffer + len - encoder.at));
    return true;
}
