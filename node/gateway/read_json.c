/* Parses JSON into protobuf messages.
 *
 * A single pass, guided by the descriptor, stores each value directly in its field. It
 * returns ERR_INVALID for malformed JSON or a value of the wrong type, and ERR_TOO_BIG
 * for too many values, excessive nesting or lack of memory.
 *
 * jansson, used elsewhere, would build a tree first: for small objects that takes a
 * hundred times the size of the text, and a 1.5 MiB value would block the loop for 30 ms.
 * It also lacks unsigned 64-bit integers and would leave passwords in its memory. The
 * fuzz target compares this parser with jansson. */
#include "node/gateway/read_json.h"

#include <ctype.h>
#include <stdlib.h>

#include <openssl/evp.h>

#include "api/field_size.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/number.h"
#include "base/utf8.h"

#define DEPTH_MAX  (3 * LIMIT_MESSAGE_DEPTH) /* a message may be inside a list */
#define FIELDS_MAX 64                        /* per message: each has a bit in a mask */

struct reader {
    struct slice left;
    size_t len; /* of the whole text */
    struct arena *arena;
    struct err *err;
    size_t n_left; /* values still allowed */
    int depth;
};

/* A string or an unquoted literal. */
struct token {
    bool in_quotes;
    struct slice text; /* if in quotes, followed by a quote or a NUL byte */
    struct slice raw;  /* as it was sent */
};

/* ---- errors ---- */

static int not_json(struct reader *r)
{
    if (r->left.len == 0) {
        return err_set(r->err, ERR_INVALID, "kvd: the JSON is truncated");
    }
    return err_set(r->err, ERR_INVALID, "kvd: the body is not valid JSON at byte %zu",
                   r->len - r->left.len);
}

static int no_memory(struct reader *r)
{
    return err_set(r->err, ERR_TOO_BIG,
                   "kvd: the JSON needs more than %zu bytes of memory", r->arena->max);
}

static int wrong_type(struct reader *r, const ProtobufCFieldDescriptor *field,
                      const char *wanted)
{
    return err_set(r->err, ERR_INVALID, "kvd: %s: not %s", field->name, wanted);
}

/* ---- punctuation ---- */

static void skip(struct slice *text, size_t len)
{
    *text = slice_of(text->ptr + len, text->len - len);
}

bool json_skip_space(struct slice *text)
{
    while (text->len > 0 && (text->ptr[0] == ' ' || text->ptr[0] == '\t' ||
                             text->ptr[0] == '\r' || text->ptr[0] == '\n')) {
        skip(text, 1);
    }
    return text->len > 0;
}

static bool is_next(struct reader *r, char symbol)
{
    return json_skip_space(&r->left) && r->left.ptr[0] == (uint8_t)symbol;
}

static bool take(struct reader *r, char symbol)
{
    bool found = is_next(r, symbol);

    skip(&r->left, found);
    return found;
}

/* enter and leave track the nesting of objects and lists. */
static int enter(struct reader *r, char symbol)
{
    if (!take(r, symbol)) {
        return not_json(r);
    }
    if (++r->depth > DEPTH_MAX) {
        return err_set(r->err, ERR_TOO_BIG, "kvd: the JSON nests deeper than %d levels",
                       DEPTH_MAX);
    }
    return 0;
}

static int leave(struct reader *r, char symbol)
{
    r->depth--;
    return take(r, symbol) ? 0 : not_json(r);
}

static int count_value(struct reader *r)
{
    if (r->n_left-- > 0) {
        return 0;
    }
    return err_set(r->err, ERR_TOO_BIG, "kvd: the JSON has more than %d values",
                   LIMIT_MESSAGE_FIELDS);
}

/* ---- strings ---- */

/* Reads four hex digits, or returns -1. */
static int read_hex(struct slice text)
{
    int value = 0;

    for (size_t i = 0; i < 4; i++) {
        if (i >= text.len || !isxdigit(text.ptr[i])) {
            return -1;
        }
        value = value * 16 + (isdigit(text.ptr[i]) ? text.ptr[i] - '0'
                                                   : tolower(text.ptr[i]) - 'a' + 10);
    }
    return value;
}

/* RFC 3629. */
static char *put_utf8(char *out, unsigned code)
{
    static const uint8_t first[] = {0, 0, 0xc0, 0xe0, 0xf0};
    int len = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;

    for (int i = len - 1; i > 0; i--) {
        out[i] = (char)(0x80 | (code & 0x3f));
        code >>= 6;
    }
    out[0] = (char)(first[len > 1 ? len : 0] | code);
    return out + len;
}

/* Decodes what follows "\u", which may be a surrogate pair. Returns false if invalid. */
static bool read_unicode_escape(struct slice *text, char **out)
{
    int code = read_hex(*text);

    if (code < 0 || code >> 10 == 0xdc00 >> 10) {
        return false;
    }
    skip(text, 4);
    if (code >> 10 == 0xd800 >> 10) {
        int low = text->len > 2 && text->ptr[0] == '\\' && text->ptr[1] == 'u'
                      ? read_hex(slice_of(text->ptr + 2, text->len - 2))
                      : -1;

        if (low < 0 || low >> 10 != 0xdc00 >> 10) {
            return false;
        }
        skip(text, 6);
        code = 0x10000 + ((code & 0x3ff) << 10) + (low & 0x3ff);
    }
    *out = put_utf8(*out, (unsigned)code);
    return true;
}

/* Replaces text with an unescaped copy. */
static int unescape(struct reader *r, struct slice *text)
{
    static const char escapes[] = "\"\\/bfnrt";
    static const char unescaped[] = "\"\\/\b\f\n\r\t";
    char *copy = arena_try(r->arena, text->len + 1);
    struct slice rest = *text;
    char *out = copy;

    if (copy == NULL) {
        return no_memory(r);
    }
    while (rest.len > 0) {
        const char *symbol;

        if (rest.ptr[0] != '\\') {
            *out++ = (char)rest.ptr[0];
            skip(&rest, 1);
            continue;
        }
        skip(&rest, 1); /* a character follows, since the string is terminated */
        symbol = rest.ptr[0] != '\0' ? strchr(escapes, rest.ptr[0]) : NULL;
        if (symbol != NULL) {
            *out++ = unescaped[symbol - escapes];
        }
        if (symbol == NULL && rest.ptr[0] != 'u') {
            return not_json(r);
        }
        skip(&rest, 1);
        if (symbol == NULL && !read_unicode_escape(&rest, &out)) {
            return not_json(r);
        }
    }
    *out = '\0';
    *text = slice_of(copy, (size_t)(out - copy));
    return 0;
}

static int read_string(struct reader *r, struct slice *out)
{
    const uint8_t *start;
    const uint8_t *end;
    bool escaped;

    if (!take(r, '"')) {
        return not_json(r);
    }
    start = r->left.ptr;
    end = r->left.len > 0 ? memchr(start, '"', r->left.len) : NULL;
    escaped = end != NULL && memchr(start, '\\', (size_t)(end - start)) != NULL;
    if (escaped) {
        for (end = start; end < start + r->left.len && *end != '"'; end++) {
            end += *end == '\\';
        }
    }
    if (end == NULL || end >= start + r->left.len) {
        r->left.len = 0;
        return not_json(r);
    }
    *out = slice_of(start, (size_t)(end - start));
    skip(&r->left, out->len + 1);
    return escaped ? unescape(r, out) : 0;
}

static int read_token(struct reader *r, struct token *out)
{
    size_t len = 0;

    out->in_quotes = is_next(r, '"');
    out->raw = r->left;
    if (out->in_quotes) {
        int rc = read_string(r, &out->text);

        out->raw.len -= r->left.len;
        return rc;
    }
    while (len < r->left.len && (isalnum(r->left.ptr[len]) || r->left.ptr[len] == '+' ||
                                 r->left.ptr[len] == '-' || r->left.ptr[len] == '.')) {
        len++;
    }
    out->text = slice_of(r->left.ptr, len);
    out->raw = out->text;
    if (len == 0) {
        return not_json(r);
    }
    skip(&r->left, len);
    return 0;
}

static bool is_word(const struct token *token, const char *word)
{
    return !token->in_quotes && slice_eq(token->text, slice_str(word));
}

/* ---- values ---- */

static int read_number(struct reader *r, const ProtobufCFieldDescriptor *field,
                       struct slice text, void *out)
{
    int64_t number;
    uint64_t unsigned_number;

    switch (field->type) {
    case PROTOBUF_C_TYPE_INT32:
        if (!number_json_signed(text, INT32_MAX, &number)) {
            return wrong_type(r, field, "a 32-bit integer");
        }
        *(int32_t *)out = (int32_t)number;
        return 0;
    case PROTOBUF_C_TYPE_INT64:
        return number_json_signed(text, INT64_MAX, out)
                   ? 0
                   : wrong_type(r, field, "a 64-bit integer");
    case PROTOBUF_C_TYPE_UINT32:
        if (!number_json_unsigned(text, UINT32_MAX, &unsigned_number)) {
            return wrong_type(r, field, "an unsigned 32-bit integer");
        }
        *(uint32_t *)out = (uint32_t)unsigned_number;
        return 0;
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
        return number_json_unsigned(text, UINT64_MAX, out)
                   ? 0
                   : wrong_type(r, field, "an unsigned 64-bit integer");
    default:
        return wrong_type(r, field, "of a type that kvd reads from JSON");
    }
}

static bool find_enum(const ProtobufCEnumDescriptor *type, struct slice name,
                      int64_t *out)
{
    for (unsigned i = 0; i < type->n_values; i++) {
        if (slice_eq(name, slice_str(type->values[i].name))) {
            *out = type->values[i].value;
            return true;
        }
    }
    return false;
}

/* Current etcd ignores an unknown name, which turns a misspelled comparison into EQUAL.
 */
static int read_enum(struct reader *r, const ProtobufCFieldDescriptor *field,
                     const struct token *token, int *out)
{
    int64_t number;

    if (token->in_quotes ? !find_enum(field->descriptor, token->text, &number)
                         : !number_json_signed(token->text, INT32_MAX, &number)) {
        return wrong_type(r, field, "a valid enum name or number");
    }
    *out = (int)number;
    return 0;
}

static bool has_byte(struct slice text, char byte)
{
    return memchr(text.ptr, byte, text.len) != NULL;
}

static bool has_line_break(struct slice text)
{
    return has_byte(text, '\n') || has_byte(text, '\r');
}

/* base64(1) and MIME encoders wrap their output. Returns false if memory is exhausted. */
static bool drop_line_breaks(struct reader *r, struct slice *text)
{
    uint8_t *copy = arena_try(r->arena, text->len + 1);
    size_t len = 0;

    if (copy == NULL) {
        return false;
    }
    for (size_t i = 0; i < text->len; i++) {
        copy[len] = text->ptr[i];
        len += text->ptr[i] != '\n' && text->ptr[i] != '\r';
    }
    copy[len] = '\0';
    *text = slice_of(copy, len);
    return true;
}

/* Returns a copy with the standard alphabet and padding, which the decoder requires. */
static const char *plain_base64(struct reader *r, const char *text, size_t n_letters,
                                size_t size)
{
    char *copy = arena_try(r->arena, size);

    if (copy == NULL) {
        return NULL;
    }
    memset(copy, '=', size);
    memcpy(copy, text, n_letters);
    for (size_t i = 0; i < n_letters; i++) {
        if (copy[i] == '-') {
            copy[i] = '+';
        } else if (copy[i] == '_') {
            copy[i] = '/';
        }
    }
    return copy;
}

/* Accepts RFC 4648 section 4 or section 5 (URL-safe), with or without padding, as newer
 * etcd versions do. */
static int decode_base64(struct reader *r, const ProtobufCFieldDescriptor *field,
                         const struct token *token, ProtobufCBinaryData *out)
{
    static const char alphabet[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/-_";
    const char *text = (const char *)token->text.ptr;
    size_t len = token->text.len;
    size_t n_letters = token->in_quotes ? strspn(text, alphabet) : 0;
    size_t n_pads = token->in_quotes ? strspn(text + n_letters, "=") : 0;
    size_t size = (n_letters + 3) / 4 * 4;

    if (!token->in_quotes || n_letters + n_pads != len || n_letters % 4 == 1 ||
        (n_pads > 0 && len != size)) {
        return wrong_type(r, field, "a base64 string");
    }
    out->data = arena_try(r->arena, size / 4 * 3 + 1);
    if (out->data != NULL && (len != size || memchr(text, '-', n_letters) != NULL ||
                              memchr(text, '_', n_letters) != NULL)) {
        text = plain_base64(r, text, n_letters, size);
    }
    if (out->data == NULL || text == NULL) {
        return no_memory(r);
    }
    CHECK(EVP_DecodeBlock(out->data, (const uint8_t *)text, (int)size) ==
          (int)(size / 4 * 3));
    out->len = size / 4 * 3 - (size - n_letters);
    return 0;
}

static int read_bytes(struct reader *r, const ProtobufCFieldDescriptor *field,
                      struct token token, ProtobufCBinaryData *out)
{
    bool escaped = token.in_quotes && token.raw.len != token.text.len + 2;

    if (escaped && has_line_break(token.text) && !has_line_break(token.raw) &&
        !drop_line_breaks(r, &token.text)) {
        return no_memory(r);
    }
    return decode_base64(r, field, &token, out);
}

static int read_text(struct reader *r, const ProtobufCFieldDescriptor *field,
                     const struct token *token, char **out)
{
    if (!token->in_quotes) {
        return wrong_type(r, field, "text");
    }
    if (has_byte(token->text, '\0') || !utf8_valid(token->text)) {
        return wrong_type(r, field, "text in UTF-8 without NUL characters");
    }
    *out = arena_try(r->arena, token->text.len + 1);
    if (*out == NULL) {
        return no_memory(r);
    }
    memcpy(*out, token->text.ptr, token->text.len);
    (*out)[token->text.len] = '\0';
    return 0;
}

static int read_scalar(struct reader *r, const ProtobufCFieldDescriptor *field,
                       const struct token *token, void *out)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_BOOL:
        *(protobuf_c_boolean *)out = is_word(token, "true");
        return is_word(token, "true") || is_word(token, "false")
                   ? 0
                   : wrong_type(r, field, "true or false");
    case PROTOBUF_C_TYPE_ENUM:
        return read_enum(r, field, token, out);
    case PROTOBUF_C_TYPE_STRING:
        return read_text(r, field, token, out);
    case PROTOBUF_C_TYPE_BYTES:
        return read_bytes(r, field, *token, out);
    case PROTOBUF_C_TYPE_MESSAGE:
        return wrong_type(r, field, "an object");
    default:
        return read_number(r, field, token->text, out);
    }
}

/* ---- objects and lists; recursion is bounded by DEPTH_MAX ---- */

/* If type is NULL, the object is skipped. */
static int read_object(struct reader *r, const ProtobufCMessageDescriptor *type,
                       ProtobufCMessage **out);

/* Skips a value. */
static int skip_value(struct reader *r)
{
    struct token token;
    int rc;

    if (is_next(r, '{')) {
        return read_object(r, NULL, NULL);
    }
    if (!is_next(r, '[')) {
        rc = read_token(r, &token);
        return rc != 0 || token.in_quotes || isdigit(token.text.ptr[0]) ||
                       token.text.ptr[0] == '-' || is_word(&token, "true") ||
                       is_word(&token, "false") || is_word(&token, "null")
                   ? rc
                   : not_json(r);
    }
    rc = enter(r, '[');
    if (rc == 0 && !is_next(r, ']')) {
        do {
            rc = count_value(r);
            rc = rc != 0 ? rc : skip_value(r);
        } while (rc == 0 && take(r, ','));
    }
    return rc != 0 ? rc : leave(r, ']');
}

static int read_value(struct reader *r, const ProtobufCFieldDescriptor *field, void *out)
{
    struct token token;
    int rc;

    if (is_next(r, '{') && field->type == PROTOBUF_C_TYPE_MESSAGE) {
        return read_object(r, field->descriptor, out);
    }
    if (is_next(r, '{') || is_next(r, '[')) {
        token = (struct token){.text = slice_str("")}; /* matches no type */
        rc = skip_value(r);
    } else {
        rc = read_token(r, &token);
    }
    return rc != 0 ? rc : read_scalar(r, field, &token, out);
}

/* Makes space for one more element, doubling the array when it is full. */
static int grow_list(struct reader *r, size_t n, size_t size, char **items)
{
    char *larger;

    if ((n & (n - 1)) != 0) {
        return 0; /* full when n is 0, 1, 2, 4, ... */
    }
    larger = arena_try(r->arena, (n == 0 ? 1 : 2 * n) * size);
    if (larger == NULL) {
        return no_memory(r);
    }
    if (n > 0) {
        memcpy(larger, *items, n * size);
    }
    *items = larger;
    return 0;
}

static int read_list(struct reader *r, const ProtobufCFieldDescriptor *field,
                     char *message)
{
    size_t size = field_size(field);
    char *items = NULL;
    size_t n = 0;
    int rc = is_next(r, '[') ? enter(r, '[') : wrong_type(r, field, "a list");

    if (rc == 0 && !is_next(r, ']')) {
        do {
            rc = count_value(r);
            rc = rc != 0 ? rc : grow_list(r, n, size, &items);
            rc = rc != 0 ? rc : read_value(r, field, items + n * size);
            n++;
        } while (rc == 0 && take(r, ','));
    }
    *(size_t *)(message + field->quantifier_offset) = n;
    *(void **)(message + field->offset) = items;
    return rc != 0 ? rc : leave(r, ']');
}

/* Matches "create_request" as well as "createRequest". */
static bool has_name(const ProtobufCFieldDescriptor *field, struct slice name)
{
    const char *own = field->name;

    if (slice_eq(name, slice_str(own))) {
        return true;
    }
    for (size_t i = 0; i < name.len; i++, own++) {
        bool starts_word = *own == '_' && own[1] != '\0';

        own += starts_word;
        if (*own == '\0' || name.ptr[i] != (starts_word ? toupper(*own) : *own)) {
            return false;
        }
    }
    return *own == '\0';
}

static const ProtobufCFieldDescriptor *find_field(const ProtobufCMessageDescriptor *type,
                                                  struct slice name)
{
    for (unsigned i = 0; type != NULL && i < type->n_fields; i++) {
        if (has_name(&type->fields[i], name)) {
            return &type->fields[i];
        }
    }
    return NULL;
}

/* Selects a member of a oneof. A second one would silently replace the first. */
static int select_member(struct reader *r, const ProtobufCMessageDescriptor *type,
                         const ProtobufCFieldDescriptor *field, char *message)
{
    uint32_t *selected = (uint32_t *)(message + field->quantifier_offset);

    if (*selected != 0) {
        return err_set(r->err, ERR_INVALID,
                       "kvd: %s: cannot be combined with %s in one %s", field->name,
                       protobuf_c_message_descriptor_get_field(type, *selected)->name,
                       type->short_name);
    }
    *selected = field->id;
    return 0;
}

static int mark_seen(struct reader *r, const ProtobufCMessageDescriptor *type,
                     const ProtobufCFieldDescriptor *field, uint64_t *seen)
{
    uint64_t bit;

    CHECK(type->n_fields <= FIELDS_MAX);
    bit = UINT64_C(1) << (field - type->fields);
    if ((*seen & bit) != 0) {
        return err_set(r->err, ERR_INVALID, "kvd: %s: duplicate field in %s", field->name,
                       type->short_name);
    }
    *seen |= bit;
    return 0;
}

static int read_member(struct reader *r, const ProtobufCMessageDescriptor *type,
                       char *message, uint64_t *seen)
{
    const ProtobufCFieldDescriptor *field;
    struct slice name;
    int rc = count_value(r);

    rc = rc != 0 ? rc : read_string(r, &name);
    if (rc != 0 || !take(r, ':')) {
        return rc != 0 ? rc : not_json(r);
    }
    field = find_field(type, name);
    /* Unknown fields are skipped, but a client relies on its fence. */
    if (field == NULL && type != NULL && slice_eq(name, slice_str("fence")) &&
        !is_next(r, 'n')) {
        return err_set(
            r->err, ERR_INVALID,
            "kvd: fence: only Put, DeleteRange and Txn requests can be fenced, "
            "not %s",
            type->short_name);
    }
    rc = field != NULL ? mark_seen(r, type, field, seen) : 0;
    if (rc != 0) {
        return rc;
    }
    if (field == NULL || is_next(r, 'n')) { /* null */
        return skip_value(r);
    }
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        return read_list(r, field, message);
    }
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        rc = select_member(r, type, field, message);
    }
    return rc != 0 ? rc : read_value(r, field, message + field->offset);
}

static int read_object(struct reader *r, const ProtobufCMessageDescriptor *type,
                       ProtobufCMessage **out)
{
    ProtobufCMessage *message = NULL;
    uint64_t seen = 0;
    int rc = enter(r, '{');

    if (rc == 0 && type != NULL) {
        message = arena_try(r->arena, type->sizeof_message);
        if (message == NULL) {
            return no_memory(r);
        }
        type->message_init(message);
        *out = message;
    }
    if (rc == 0 && !is_next(r, '}')) {
        do {
            rc = read_member(r, type, (char *)message, &seen);
        } while (rc == 0 && take(r, ','));
    }
    return rc != 0 ? rc : leave(r, '}');
}

/* ---- public ---- */

ProtobufCMessage *json_read_message(const ProtobufCMessageDescriptor *type,
                                    struct slice *text, struct arena *arena,
                                    struct err *err)
{
    struct reader r = {.left = *text,
                       .len = text->len,
                       .arena = arena,
                       .err = err,
                       .n_left = LIMIT_MESSAGE_FIELDS};
    ProtobufCMessage *message = NULL;

    if (!is_next(&r, '{')) {
        err_set(err, ERR_INVALID, "kvd: the body is not a JSON object");
        return NULL;
    }
    if (read_object(&r, type, &message) != 0) {
        return NULL;
    }
    *text = r.left;
    return message;
}
