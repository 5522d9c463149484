/* Each step converts one token: a field's tag with its number or length, a part of a
 * string, or the end of a message. The open messages are kept on a stack, so the
 * conversion can stop between any two steps. Encoding: protobuf.dev, "Encoding". */
#include "node/gateway/write_json.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include <openssl/evp.h>

#include "base/check.h"
#include "base/err.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/utf8.h"
#include "base/varint.h"

#define DEPTH_MAX   (LIMIT_MESSAGE_DEPTH + 8) /* a reply wraps what was requested */
#define STRING_PART (48 * KIB)                /* a multiple of 3, for base64 */

enum step { STEP_DONE, STEP_NEEDS_INPUT, STEP_MALFORMED };

/* A message whose end has not been reached. */
struct level {
    const ProtobufCMessageDescriptor *type;
    const ProtobufCFieldDescriptor *last; /* last field written, or NULL */
    size_t end;
};

struct json_writer {
    struct buf *out;
    size_t at; /* bytes converted */
    bool begun;
    /* A string, packed numbers or an unknown field (NULL) continue up to run_end. */
    const ProtobufCFieldDescriptor *run;
    size_t run_end;
    int depth;
    struct level levels[DEPTH_MAX];
};

/* ---- output ---- */

static void put(struct buf *out, const void *bytes, size_t len)
{
    CHECK(buf_append(out, bytes, len) == 0);
}

static void put_str(struct buf *out, const char *text)
{
    put(out, text, strlen(text));
}

static void put_escaped(struct buf *out, struct slice text)
{
    size_t from = 0;

    for (size_t i = 0; i < text.len; i++) {
        unsigned separator = utf8_separator(text, i);
        char code[8];

        if (separator != 0 || text.ptr[i] < 0x20 || text.ptr[i] == '"' ||
            text.ptr[i] == '\\') {
            put(out, text.ptr + from, i - from);
            snprintf(code, sizeof(code), "\\u%04x",
                     separator != 0 ? separator : text.ptr[i]);
            put_str(out, code);
            i += separator != 0 ? utf8_separator_len(separator) - 1 : 0;
            from = i + 1;
        }
    }
    put(out, text.ptr + from, text.len - from);
}

/* Omits the end of a part of a string if it may begin a line separator. */
static size_t escapable_len(struct slice part)
{
    if (part.len >= 2 && part.ptr[part.len - 2] == 0xe2) {
        return part.len - 2;
    }
    return part.len - (part.len >= 1 && (part.ptr[part.len - 1] == 0xc2 ||
                                         part.ptr[part.len - 1] == 0xe2));
}

static void put_base64(struct buf *out, struct slice bytes)
{
    size_t len = (bytes.len + 2) / 3 * 4;
    uint8_t *space = buf_reserve(out, len + 1); /* and a final NUL */

    CHECK(space != NULL);
    EVP_EncodeBlock(space, bytes.ptr, (int)bytes.len);
    buf_commit(out, len);
}

static void put_number(struct buf *out, const ProtobufCFieldDescriptor *field,
                       uint64_t value)
{
    const ProtobufCEnumValue *name =
        field->type == PROTOBUF_C_TYPE_ENUM
            ? protobuf_c_enum_descriptor_get_value(field->descriptor, (int)value)
            : NULL;
    char number[32];

    if (name != NULL) {
        json_write_text(name->name, out);
        return;
    }
    switch (field->type) {
    case PROTOBUF_C_TYPE_BOOL:
        put_str(out, value != 0 ? "true" : "false");
        return;
    case PROTOBUF_C_TYPE_ENUM:
    case PROTOBUF_C_TYPE_INT32:
        snprintf(number, sizeof(number), "%" PRId32, (int32_t)value);
        break;
    case PROTOBUF_C_TYPE_UINT32:
        snprintf(number, sizeof(number), "%" PRIu32, (uint32_t)value);
        break;
    case PROTOBUF_C_TYPE_INT64:
        snprintf(number, sizeof(number), "\"%" PRId64 "\"", (int64_t)value);
        break;
    default: /* a test checks for unhandled types */
        snprintf(number, sizeof(number), "\"%" PRIu64 "\"", value);
        break;
    }
    put_str(out, number);
}

static bool is_repeated(const ProtobufCFieldDescriptor *field)
{
    return field != NULL && field->label == PROTOBUF_C_LABEL_REPEATED;
}

/* Writes what precedes a value of the field. */
static void begin_value(struct json_writer *w, const ProtobufCFieldDescriptor *field)
{
    struct level *level = &w->levels[w->depth - 1];

    if (level->last == field && is_repeated(field)) {
        put_str(w->out, ",");
        return;
    }
    if (level->last != NULL) {
        put_str(w->out, is_repeated(level->last) ? "]," : ",");
    }
    json_write_text(field->name, w->out);
    put_str(w->out, is_repeated(field) ? ":[" : ":");
    level->last = field;
}

/* ---- input ---- */

static bool is_string(const ProtobufCFieldDescriptor *field)
{
    return field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_BYTES;
}

static bool is_number(const ProtobufCFieldDescriptor *field)
{
    return !is_string(field) && field->type != PROTOBUF_C_TYPE_MESSAGE;
}

/* value is a number, or the length of a string. */
static bool is_omitted(const ProtobufCFieldDescriptor *field, uint64_t value)
{
    return value == 0 && !is_repeated(field) && field->type != PROTOBUF_C_TYPE_MESSAGE &&
           (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0;
}

/* Reads at offset *len and advances that. The number must end within left bytes. */
static enum step read_varint(struct slice bytes, size_t left, size_t *len,
                             uint64_t *value)
{
    *value = 0;
    for (unsigned i = 0; i < VARINT_MAX && *len < left; i++) {
        if (*len == bytes.len) {
            return STEP_NEEDS_INPUT;
        }
        *value |= (uint64_t)(bytes.ptr[*len] & 0x7f) << 7 * i;
        if (bytes.ptr[(*len)++] < 0x80) {
            return STEP_DONE;
        }
    }
    return STEP_MALFORMED;
}

static enum step read_fixed64(struct slice bytes, size_t left, size_t *len,
                              uint64_t *value)
{
    if (*len + sizeof(*value) > left) {
        return STEP_MALFORMED;
    }
    if (*len + sizeof(*value) > bytes.len) {
        return STEP_NEEDS_INPUT;
    }
    *value = 0;
    for (unsigned i = 0; i < sizeof(*value); i++) {
        *value |= (uint64_t)bytes.ptr[(*len)++] << 8 * i;
    }
    return STEP_DONE;
}

static void advance(struct json_writer *w, struct slice *bytes, size_t len)
{
    w->at += len;
    *bytes = slice_of(bytes->ptr + len, bytes->len - len);
}

/* ---- steps ---- */

static enum step convert_packed(struct json_writer *w, struct slice *bytes)
{
    size_t len = 0;
    uint64_t value;
    enum step step = read_varint(*bytes, w->run_end - w->at, &len, &value);

    if (step == STEP_DONE) {
        begin_value(w, w->run);
        put_number(w->out, w->run, value);
        advance(w, bytes, len);
    }
    return step;
}

static enum step convert_run(struct json_writer *w, struct slice *bytes)
{
    size_t left = w->run_end - w->at;
    struct slice part = slice_of(bytes->ptr, u64_min(bytes->len, STRING_PART));

    if (w->run != NULL && is_number(w->run)) {
        return convert_packed(w, bytes);
    }
    part.len = part.len >= left ? left : part.len / 3 * 3;
    if (part.len < left && w->run != NULL && w->run->type == PROTOBUF_C_TYPE_STRING) {
        part.len = escapable_len(part);
    }
    if (part.len == 0) {
        return STEP_NEEDS_INPUT;
    }
    if (w->run != NULL) {
        (w->run->type == PROTOBUF_C_TYPE_BYTES ? put_base64 : put_escaped)(w->out, part);
        put(w->out, "\"", part.len == left);
    }
    advance(w, bytes, part.len);
    return STEP_DONE;
}

/* Begins a value of len bytes. */
static enum step begin_delimited(struct json_writer *w,
                                 const ProtobufCFieldDescriptor *field, uint64_t len)
{
    if (len > w->levels[w->depth - 1].end - w->at) {
        return STEP_MALFORMED;
    }
    if (field != NULL && field->type == PROTOBUF_C_TYPE_MESSAGE) {
        if (w->depth == DEPTH_MAX) {
            return STEP_MALFORMED;
        }
        begin_value(w, field);
        put_str(w->out, "{");
        w->levels[w->depth++] =
            (struct level){.type = field->descriptor, .end = w->at + len};
        return STEP_DONE;
    }
    if (field != NULL && is_string(field) && !is_omitted(field, len)) {
        begin_value(w, field);
        put_str(w->out, len > 0 ? "\"" : "\"\"");
    }
    w->run = field;
    w->run_end = w->at + len;
    return STEP_DONE;
}

static enum step convert_field(struct json_writer *w, struct slice *bytes)
{
    const struct level *level = &w->levels[w->depth - 1];
    const ProtobufCFieldDescriptor *field;
    size_t len = 0;
    uint64_t tag;
    uint64_t value = 0;
    enum step step = read_varint(*bytes, level->end - w->at, &len, &tag);
    bool is_fixed = (tag & 7) == PROTOBUF_C_WIRE_TYPE_64BIT;

    if (step == STEP_DONE) {
        step = is_fixed ? read_fixed64(*bytes, level->end - w->at, &len, &value)
                        : read_varint(*bytes, level->end - w->at, &len, &value);
    }
    if (step != STEP_DONE) {
        return step;
    }
    advance(w, bytes, len);
    field = protobuf_c_message_descriptor_get_field(level->type, (unsigned)(tag >> 3));
    if ((tag & 7) == PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED) {
        return begin_delimited(w, field, value);
    }
    if (((tag & 7) != PROTOBUF_C_WIRE_TYPE_VARINT && !is_fixed) ||
        (field != NULL && !is_number(field))) {
        return STEP_MALFORMED;
    }
    if (field != NULL && !is_omitted(field, value)) {
        begin_value(w, field);
        put_number(w->out, field, value);
    }
    return STEP_DONE;
}

static enum step convert(struct json_writer *w, struct slice *bytes)
{
    const struct level *level = &w->levels[w->depth - 1];

    if (!w->begun) {
        w->begun = true;
        put_str(w->out, "{");
    }
    if (w->at < w->run_end) {
        return convert_run(w, bytes);
    }
    if (w->at < level->end) {
        return convert_field(w, bytes);
    }
    put_str(w->out, is_repeated(level->last) ? "]}" : "}");
    w->depth--;
    return STEP_DONE;
}

/* ---- public ---- */

struct json_writer *json_writer_new(const ProtobufCMessageDescriptor *type, size_t size)
{
    struct json_writer *w = mem_zero(sizeof(*w));

    w->levels[w->depth++] = (struct level){.type = type, .end = size};
    return w;
}

void json_writer_free(struct json_writer *w)
{
    free(w);
}

int json_writer_feed(struct json_writer *w, struct slice *bytes, struct buf *out,
                     size_t max)
{
    enum step step = STEP_DONE;

    w->out = out;
    while (step == STEP_DONE && w->depth > 0 && buf_len(out) < max) {
        step = convert(w, bytes);
    }
    return step == STEP_MALFORMED ? ERR_INVALID : 0;
}

int json_writer_measure(const struct json_writer *w, const struct piece *runs, size_t n,
                        size_t *len)
{
    struct json_writer copy = *w;
    struct buf out = BUF_INIT(JSON_WRITER_SLACK);
    struct slice bytes = slice_str("");
    enum step step = STEP_DONE;

    copy.out = &out;
    *len = 0;
    for (size_t i = 0; step == STEP_DONE && copy.depth > 0;) {
        if (bytes.len == 0 && i < n) {
            bytes = runs[i++].bytes;
        }
        step = convert(&copy, &bytes);
        *len += buf_len(&out);
        buf_clear(&out);
    }
    buf_close(&out);
    return step == STEP_DONE ? 0 : ERR_INVALID;
}

bool json_writer_done(const struct json_writer *w)
{
    return w->depth == 0;
}

void json_write_text(const char *text, struct buf *out)
{
    put_str(out, "\"");
    put_escaped(out, slice_str(text));
    put_str(out, "\"");
}
