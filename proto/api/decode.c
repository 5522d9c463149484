/* Decoding of protobuf bytes that a stranger sent.
 *
 * Happy path: scan() walks the bytes field by field along the descriptors, with the open
 * messages on a small stack of its own; then build() fills protobuf-c's structs in the
 * arena. It skips fields that no descriptor knows, so that they are neither stored nor
 * replicated. protobuf-c's own unpacking costs several times as much, and always copies.
 * What can fail: the bytes break the encoding or one of the limits named in decode.h
 * (ERR_INVALID, ERR_TOO_BIG), or the arena's ceiling is reached (ERR_TOO_BIG).
 *
 * Encoding: protobuf.dev, "Encoding". */
#include "api/decode.h"

#include <stdint.h>
#include <string.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/utf8.h"

#define OWN_DEPTH     (LIMIT_MESSAGE_DEPTH + 8)
#define TAG_BYTES     5  /* longest field number and length that protobuf-c takes */
#define VARINT_BYTES  10 /* longest value */
#define LENGTH_MAX    INT32_MAX
#define COUNT_NOLIMIT SIZE_MAX

/* A message whose end has not been reached. */
struct level {
    const ProtobufCMessageDescriptor *type;
    const uint8_t *end;
    unsigned n_plain; /* singular fields seen: more than the type has are repetitions */
};

struct scan {
    const uint8_t *at;
    size_t count_left; /* of what multiplies in memory */
    int depth;
    int depth_max;
    struct level levels[OWN_DEPTH];
};

static const ProtobufCWireType wire_types[] = {
    [PROTOBUF_C_TYPE_INT32] = PROTOBUF_C_WIRE_TYPE_VARINT,
    [PROTOBUF_C_TYPE_SINT32] = PROTOBUF_C_WIRE_TYPE_VARINT,
    [PROTOBUF_C_TYPE_SFIXED32] = PROTOBUF_C_WIRE_TYPE_32BIT,
    [PROTOBUF_C_TYPE_INT64] = PROTOBUF_C_WIRE_TYPE_VARINT,
    [PROTOBUF_C_TYPE_SINT64] = PROTOBUF_C_WIRE_TYPE_VARINT,
    [PROTOBUF_C_TYPE_SFIXED64] = PROTOBUF_C_WIRE_TYPE_64BIT,
    [PROTOBUF_C_TYPE_UINT32] = PROTOBUF_C_WIRE_TYPE_VARINT,
    [PROTOBUF_C_TYPE_FIXED32] = PROTOBUF_C_WIRE_TYPE_32BIT,
    [PROTOBUF_C_TYPE_UINT64] = PROTOBUF_C_WIRE_TYPE_VARINT,
    [PROTOBUF_C_TYPE_FIXED64] = PROTOBUF_C_WIRE_TYPE_64BIT,
    [PROTOBUF_C_TYPE_FLOAT] = PROTOBUF_C_WIRE_TYPE_32BIT,
    [PROTOBUF_C_TYPE_DOUBLE] = PROTOBUF_C_WIRE_TYPE_64BIT,
    [PROTOBUF_C_TYPE_BOOL] = PROTOBUF_C_WIRE_TYPE_VARINT,
    [PROTOBUF_C_TYPE_ENUM] = PROTOBUF_C_WIRE_TYPE_VARINT,
    [PROTOBUF_C_TYPE_STRING] = PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED,
    [PROTOBUF_C_TYPE_BYTES] = PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED,
    [PROTOBUF_C_TYPE_MESSAGE] = PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED,
};

static bool take_varint(const uint8_t **at, const uint8_t *end, size_t len_max,
                        uint64_t *out)
{
    uint64_t value = 0;

    for (size_t i = 0; i < len_max && *at + i < end; i++) {
        uint8_t byte = (*at)[i];

        if (i == VARINT_BYTES - 1 && byte > 1) {
            return false; /* more than 64 bits */
        }
        value |= (uint64_t)(byte & 0x7f) << (7 * i);
        if (byte < 0x80) {
            *at += i + 1;
            *out = value;
            return true;
        }
    }
    return false;
}

/* Passes the value of a field of the given wire type; body gets the bytes of a
 * length-prefixed one. */
static bool take_value(const uint8_t **at, const uint8_t *end,
                       ProtobufCWireType wire_type, struct slice *body)
{
    uint64_t number;

    switch (wire_type) {
    case PROTOBUF_C_WIRE_TYPE_VARINT:
        return take_varint(at, end, VARINT_BYTES, &number);
    case PROTOBUF_C_WIRE_TYPE_64BIT:
        number = 8;
        break;
    case PROTOBUF_C_WIRE_TYPE_32BIT:
        number = 4;
        break;
    case PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED:
        if (!take_varint(at, end, TAG_BYTES, &number) || number > LENGTH_MAX) {
            return false;
        }
        break;
    default:
        return false; /* groups, and types that do not exist */
    }
    if (number > (uint64_t)(end - *at)) {
        return false;
    }
    *body = slice_of(*at, number);
    *at += number;
    return true;
}

/* Fields are sorted by number, and most are numbered without gaps. */
static const ProtobufCFieldDescriptor *find_field(const ProtobufCMessageDescriptor *type,
                                                  unsigned id)
{
    return id <= type->n_fields && type->fields[id - 1].id == id
               ? &type->fields[id - 1]
               : protobuf_c_message_descriptor_get_field(type, id);
}

/* ---- checking ---- */

static int scan_count(struct scan *scan, size_t n, const char *type, struct err *err)
{
    if (n > scan->count_left) {
        return err_set(err, ERR_TOO_BIG, "%s: more than %d elements in one message", type,
                       LIMIT_MESSAGE_FIELDS);
    }
    scan->count_left -= n;
    return 0;
}

/* Repeated numbers in one length-prefixed field. */
static int scan_packed(struct scan *scan, const ProtobufCFieldDescriptor *field,
                       struct slice body, struct err *err)
{
    const uint8_t *at = body.ptr;
    const uint8_t *end = body.ptr + body.len;
    size_t n = 0;

    while (at < end) {
        struct slice number;

        if (!take_value(&at, end, wire_types[field->type], &number)) {
            return err_set(err, ERR_INVALID, "%s: malformed packed field", field->name);
        }
        n++;
    }
    return scan_count(scan, n, field->name, err);
}

static int scan_push(struct scan *scan, const ProtobufCMessageDescriptor *type,
                     struct slice body, struct err *err)
{
    if (scan->depth == scan->depth_max) {
        return err_set(err, ERR_TOO_BIG, "%s: nested deeper than %d messages", type->name,
                       scan->depth_max);
    }
    scan->levels[scan->depth++] =
        (struct level){.type = type, .end = body.ptr + body.len};
    scan->at = body.ptr;
    return 0;
}

/* A field that the descriptor has, in the wire type that it wants. */
static int scan_known(struct scan *scan, struct level *level,
                      const ProtobufCFieldDescriptor *field, struct slice body,
                      struct err *err)
{
    int rc = 0;

    if (field->label == PROTOBUF_C_LABEL_REPEATED ||
        field->type == PROTOBUF_C_TYPE_MESSAGE ||
        ++level->n_plain > level->type->n_fields) {
        rc = scan_count(scan, 1, level->type->name, err);
    }
    if (rc == 0 && field->type == PROTOBUF_C_TYPE_MESSAGE) {
        return scan_push(scan, field->descriptor, body, err);
    }
    if (rc == 0 && field->type == PROTOBUF_C_TYPE_STRING &&
        (!utf8_valid(body) || (body.len > 0 && memchr(body.ptr, 0, body.len) != NULL))) {
        return err_set(err, ERR_INVALID, "%s.%s: not UTF-8 text", level->type->name,
                       field->name);
    }
    return rc;
}

static int scan_field(struct scan *scan, struct level *level, struct err *err)
{
    const ProtobufCFieldDescriptor *field;
    struct slice body = {0};
    ProtobufCWireType wire_type;
    uint64_t tag;

    if (!take_varint(&scan->at, level->end, TAG_BYTES, &tag) || tag > UINT32_MAX ||
        tag >> 3 == 0) {
        return err_set(err, ERR_INVALID, "%s: invalid field number", level->type->name);
    }
    wire_type = (ProtobufCWireType)(tag & 7);
    field = find_field(level->type, (unsigned)(tag >> 3));
    if (!take_value(&scan->at, level->end, wire_type, &body)) {
        return err_set(err, ERR_INVALID, "%s.%s: malformed or truncated",
                       level->type->name,
                       field != NULL ? field->name : "(unknown field)");
    }
    if (field == NULL) {
        return scan_count(scan, 1, level->type->name, err);
    }
    if (wire_type == wire_types[field->type]) {
        return scan_known(scan, level, field, body, err);
    }
    if (wire_type == PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED &&
        field->label == PROTOBUF_C_LABEL_REPEATED) {
        return scan_packed(scan, field, body, err);
    }
    return err_set(err, ERR_INVALID, "%s.%s: unexpected wire type %d", level->type->name,
                   field->name, (int)wire_type);
}

static int scan_all(struct scan *scan, const ProtobufCMessageDescriptor *type,
                    struct slice bytes, struct err *err)
{
    int rc = scan_push(scan, type, bytes, err);

    while (rc == 0 && scan->depth > 0) {
        struct level *level = &scan->levels[scan->depth - 1];

        if (scan->at == level->end) {
            scan->depth--;
        } else {
            rc = scan_field(scan, level, err);
        }
    }
    return rc;
}

/* ---- building, from bytes that passed the scan ---- */

struct builder {
    struct arena *arena;
    bool borrows; /* bytes fields point into the input */
};

static size_t element_size(ProtobufCType type)
{
    switch (type) {
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
    case PROTOBUF_C_TYPE_DOUBLE:
        return sizeof(uint64_t);
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE:
        return sizeof(void *);
    case PROTOBUF_C_TYPE_BYTES:
        return sizeof(ProtobufCBinaryData);
    default:
        return sizeof(uint32_t); /* also protobuf_c_boolean and enums */
    }
}

/* Where the field's next value goes, or NULL. An array doubles when it is full. */
static void *place_for(const struct builder *builder, ProtobufCMessage *message,
                       const ProtobufCFieldDescriptor *field)
{
    char *member = (char *)message + field->offset;
    void *quantifier = (char *)message + field->quantifier_offset;
    size_t size = element_size(field->type);

    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        char **array = (char **)member;
        size_t n = (*(size_t *)quantifier)++;

        if ((n & (n - 1)) == 0) {
            char *grown = arena_try(builder->arena, (n > 0 ? 2 * n : 1) * size);

            if (grown == NULL) {
                return NULL;
            }
            *array = n > 0 ? memcpy(grown, *array, n * size) : grown;
        }
        return memset(*array + n * size, 0, size);
    }
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        *(uint32_t *)quantifier = field->id;
        memset(member, 0, size);
    }
    return member;
}

static void build_number(ProtobufCType type, const uint8_t **at, const uint8_t *end,
                         void *place)
{
    size_t size = element_size(type);
    uint64_t number = 0;
    uint32_t low;

    if (wire_types[type] == PROTOBUF_C_WIRE_TYPE_VARINT) {
        take_varint(at, end, VARINT_BYTES, &number);
    } else {
        for (size_t i = 0; i < size; i++) {
            number |= (uint64_t) * (*at)++ << (8 * i);
        }
    }
    if (type == PROTOBUF_C_TYPE_SINT32 || type == PROTOBUF_C_TYPE_SINT64) {
        number = type == PROTOBUF_C_TYPE_SINT32 ? (uint32_t)number : number;
        number = (number >> 1) ^ -(number & 1);
    }
    low = type == PROTOBUF_C_TYPE_BOOL ? number != 0 : (uint32_t)number;
    if (size == sizeof(low)) {
        memcpy(place, &low, sizeof(low));
    } else {
        memcpy(place, &number, sizeof(number));
    }
}

static bool build_bytes(const struct builder *builder, struct slice body,
                        ProtobufCBinaryData *place)
{
    *place = (ProtobufCBinaryData){.len = body.len};
    if (body.len == 0) {
        return true;
    }
    if (builder->borrows) {
        place->data = (uint8_t *)body.ptr;
        return true;
    }
    place->data = arena_try(builder->arena, body.len);
    return place->data != NULL && memcpy(place->data, body.ptr, body.len) != NULL;
}

static bool build_text(const struct builder *builder, struct slice body, char **place)
{
    *place = arena_try(builder->arena, body.len + 1);
    if (*place != NULL) {
        memcpy(*place, body.ptr, body.len);
        (*place)[body.len] = '\0';
    }
    return *place != NULL;
}

static bool build(const struct builder *builder, const ProtobufCMessageDescriptor *type,
                  struct slice bytes, ProtobufCMessage **place);

/* encoded: the field without its tag, or only the body if it is length-prefixed. */
static bool build_field(const struct builder *builder, ProtobufCMessage *message,
                        const ProtobufCFieldDescriptor *field, struct slice encoded)
{
    const uint8_t *at = encoded.ptr;
    const uint8_t *end = at + encoded.len;
    void *place;

    if (wire_types[field->type] != PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED) {
        while (at < end && (place = place_for(builder, message, field)) != NULL) {
            build_number(field->type, &at, end, place);
        }
        return at == end;
    }
    place = place_for(builder, message, field);
    if (place == NULL) {
        return false;
    }
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        return build(builder, field->descriptor, encoded, place);
    }
    return field->type == PROTOBUF_C_TYPE_BYTES ? build_bytes(builder, encoded, place)
                                                : build_text(builder, encoded, place);
}

/* Merges into the message at place, if there is one. The scan has bounded the recursion.
 * False: the arena is full. */
static bool build(const struct builder *builder, const ProtobufCMessageDescriptor *type,
                  struct slice bytes, ProtobufCMessage **place)
{
    const uint8_t *at = bytes.ptr;
    const uint8_t *end = at + bytes.len;

    if (*place == NULL) {
        *place = arena_try(builder->arena, type->sizeof_message);
        if (*place == NULL) {
            return false;
        }
        type->message_init(*place);
    }
    while (at < end) {
        const ProtobufCFieldDescriptor *field;
        struct slice encoded;
        uint64_t tag = 0;

        take_varint(&at, end, TAG_BYTES, &tag);
        field = find_field(type, (unsigned)(tag >> 3));
        encoded.ptr = at;
        take_value(&at, end, (ProtobufCWireType)(tag & 7), &encoded);
        encoded.len = (size_t)(at - encoded.ptr);
        if (field != NULL && !build_field(builder, *place, field, encoded)) {
            return false;
        }
    }
    return true;
}

/* ---- public ---- */

static ProtobufCMessage *decode(const ProtobufCMessageDescriptor *type,
                                struct slice bytes, struct builder builder,
                                size_t count_max, int depth_max, struct err *err)
{
    struct scan scan;
    ProtobufCMessage *message = NULL;

    if (bytes.len == 0) {
        bytes.ptr = (const uint8_t *)""; /* pointers are compared below */
    }
    scan.at = bytes.ptr;
    scan.count_left = count_max;
    scan.depth = 0;
    scan.depth_max = depth_max;
    if (scan_all(&scan, type, bytes, err) != 0) {
        return NULL;
    }
    if (!build(&builder, type, bytes, &message)) {
        err_set(err, ERR_TOO_BIG, "%s: %zu bytes need more than %zu bytes of memory",
                type->name, bytes.len, builder.arena->max);
        return NULL;
    }
    return message;
}

ProtobufCMessage *api_decode(const ProtobufCMessageDescriptor *type, struct slice bytes,
                             struct arena *arena, struct err *err)
{
    return decode(type, bytes, (struct builder){arena, false}, LIMIT_MESSAGE_FIELDS,
                  LIMIT_MESSAGE_DEPTH, err);
}

ProtobufCMessage *api_decode_own(const ProtobufCMessageDescriptor *type,
                                 struct slice bytes, struct arena *arena, struct err *err)
{
    return decode(type, bytes, (struct builder){arena, false}, COUNT_NOLIMIT, OWN_DEPTH,
                  err);
}

ProtobufCMessage *api_decode_borrowed(const ProtobufCMessageDescriptor *type,
                                      struct slice bytes, struct arena *arena,
                                      struct err *err)
{
    return decode(type, bytes, (struct builder){arena, true}, COUNT_NOLIMIT, OWN_DEPTH,
                  err);
}
