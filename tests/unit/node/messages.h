/* Fills every field of a message of any type, and prints messages as text. */
#ifndef KVD_TESTS_UNIT_NODE_MESSAGES_H
#define KVD_TESTS_UNIT_NODE_MESSAGES_H

#include <protobuf-c/protobuf-c.h>

#include "tests/unit/kv/fixture.h"

#define MESSAGES_DEPTH_MAX 4
#define MESSAGES_REPEATED  5 /* at least the alternatives of any repeated message */

static inline size_t field_size(const ProtobufCFieldDescriptor *field)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_BYTES:
        return sizeof(ProtobufCBinaryData);
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
    case PROTOBUF_C_TYPE_MESSAGE:
    case PROTOBUF_C_TYPE_STRING:
        return sizeof(uint64_t);
    default:
        return sizeof(uint32_t);
    }
}

static inline bool is_alternative(const ProtobufCFieldDescriptor *field)
{
    return (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
}

/* ---- filling ---- */

static inline ProtobufCMessage *message_filled(struct fixture *fx,
                                               const ProtobufCMessageDescriptor *type,
                                               unsigned choice, int depth);

static inline void field_fill(struct fixture *fx, const ProtobufCFieldDescriptor *field,
                              void *at, unsigned choice, int depth)
{
    uint64_t number = (uint64_t)field->id * 100 + choice;

    switch (field->type) {
    case PROTOBUF_C_TYPE_MESSAGE:
        *(ProtobufCMessage **)at =
            message_filled(fx, field->descriptor, choice, depth + 1);
        break;
    case PROTOBUF_C_TYPE_STRING:
        *(const char **)at = field->name;
        break;
    case PROTOBUF_C_TYPE_BYTES:
        *(ProtobufCBinaryData *)at = bytes_of(fx, field->name);
        break;
    case PROTOBUF_C_TYPE_BOOL:
    case PROTOBUF_C_TYPE_ENUM:
        *(int *)at = 1;
        break;
    default:
        memcpy(at, &number, field_size(field)); /* little endian */
    }
}

/* Whether the choice selects this alternative of a oneof, in rotation. */
static inline bool is_chosen(const ProtobufCMessageDescriptor *type,
                             const ProtobufCFieldDescriptor *field, unsigned choice)
{
    unsigned before = 0;
    unsigned n = 0;

    for (unsigned i = 0; i < type->n_fields; i++) {
        if (is_alternative(&type->fields[i]) &&
            type->fields[i].quantifier_offset == field->quantifier_offset) {
            before += &type->fields[i] < field;
            n++;
        }
    }
    return choice % n == before;
}

/* choice selects the alternatives of each oneof. */
static inline ProtobufCMessage *message_filled(struct fixture *fx,
                                               const ProtobufCMessageDescriptor *type,
                                               unsigned choice, int depth)
{
    ProtobufCMessage *message = message_new(fx, type);
    uint8_t *base = (uint8_t *)message;

    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        size_t size = field_size(field);

        if ((field->type == PROTOBUF_C_TYPE_MESSAGE && depth == MESSAGES_DEPTH_MAX) ||
            (is_alternative(field) && !is_chosen(type, field, choice))) {
            continue;
        }
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            uint8_t *list = arena_zero(&fx->arena, MESSAGES_REPEATED * size);

            for (unsigned k = 0; k < MESSAGES_REPEATED; k++) {
                field_fill(fx, field, list + k * size, choice + k, depth);
            }
            memcpy(base + field->offset, &list, sizeof(list));
            *(size_t *)(base + field->quantifier_offset) = MESSAGES_REPEATED;
            continue;
        }
        field_fill(fx, field, base + field->offset, choice, depth);
        if (is_alternative(field)) {
            *(uint32_t *)(base + field->quantifier_offset) = field->id;
        }
    }
    return message;
}

/* ---- as text ---- */

static inline void show_message(struct text *out, const ProtobufCMessage *message);

/* Prints numbers as unsigned, since only equality matters. */
static inline void show_field(struct text *out, const ProtobufCFieldDescriptor *field,
                              const void *at)
{
    const ProtobufCBinaryData *bytes = at;
    uint64_t number = 0;

    show(out, " %s", field->name);
    switch (field->type) {
    case PROTOBUF_C_TYPE_MESSAGE:
        show(out, "{");
        show_message(out, *(ProtobufCMessage *const *)at);
        show(out, " }");
        break;
    case PROTOBUF_C_TYPE_STRING:
        show(out, "=%s", *(const char *const *)at);
        break;
    case PROTOBUF_C_TYPE_BYTES:
        show(out, "=%.*s", (int)bytes->len, (const char *)bytes->data);
        break;
    default:
        memcpy(&number, at, field_size(field));
        show(out, "=%" PRIu64, number);
    }
}

static inline bool is_set(const ProtobufCFieldDescriptor *field, const uint8_t *base)
{
    const void *at = base + field->offset;
    uint64_t number = 0;

    if (is_alternative(field)) {
        return *(const uint32_t *)(base + field->quantifier_offset) == field->id;
    }
    switch (field->type) {
    case PROTOBUF_C_TYPE_STRING:
        return (*(const char *const *)at)[0] != '\0';
    case PROTOBUF_C_TYPE_BYTES:
        return ((const ProtobufCBinaryData *)at)->len > 0;
    default:
        memcpy(&number, at, field_size(field));
        return number != 0;
    }
}

/* Prints the fields that are set, with nested messages in braces. Fields added by a later
 * version therefore do not appear. */
static inline void show_message(struct text *out, const ProtobufCMessage *message)
{
    const uint8_t *base = (const uint8_t *)message;

    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];

        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            const uint8_t *list = *(const uint8_t *const *)(base + field->offset);
            size_t n = *(const size_t *)(base + field->quantifier_offset);

            for (size_t k = 0; k < n; k++) {
                show_field(out, field, list + k * field_size(field));
            }
        } else if (is_set(field, base)) {
            show_field(out, field, base + field->offset);
        }
    }
}

#endif
