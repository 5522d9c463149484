/* The value is a google.rpc.Status in base64. Its details are of type Any, and one of
 * them may contain a google.rpc.RetryInfo, whose only field is a Duration. */
#include "wire/retry_info.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/minmax.h"

/* Protobuf tags: the field number and the wire type. */
enum {
    VARINT = 0,
    BYTES = 2,
    STATUS_DETAIL = 3 << 3 | BYTES,
    ANY_TYPE = 1 << 3 | BYTES,
    ANY_VALUE = 2 << 3 | BYTES,
    RETRY_DELAY = 1 << 3 | BYTES,
    DURATION_SECONDS = 1 << 3 | VARINT,
    DURATION_NANOS = 2 << 3 | VARINT,
};

struct field {
    uint64_t tag;
    uint64_t number;
    struct slice bytes;
};

/* Stops at the padding, or at any other character outside the alphabet. */
static size_t decode_base64(struct slice text, uint8_t *to)
{
    static const char alphabet[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    uint32_t bits = 0;
    unsigned n_bits = 0;
    size_t len = 0;

    for (size_t i = 0; i < text.len; i++) {
        const char *digit = memchr(alphabet, text.ptr[i], sizeof(alphabet) - 1);

        if (digit == NULL) {
            break;
        }
        bits = (bits & 0xff) << 6 | (uint32_t)(digit - alphabet);
        n_bits += 6;
        if (n_bits >= 8) {
            n_bits -= 8;
            to[len++] = (uint8_t)(bits >> n_bits);
        }
    }
    return len;
}

static bool read_varint(struct slice *from, uint64_t *out)
{
    *out = 0;
    for (unsigned shift = 0; shift < 64 && from->len > 0; shift += 7) {
        uint8_t byte = from->ptr[0];

        *from = slice_of(from->ptr + 1, from->len - 1);
        *out |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) {
            return true;
        }
    }
    return false;
}

/* These messages have no fields of other wire types. */
static bool read_field(struct slice *from, struct field *out)
{
    *out = (struct field){0};
    if (!read_varint(from, &out->tag) || !read_varint(from, &out->number)) {
        return false;
    }
    if ((out->tag & 7) != BYTES || out->number > from->len) {
        return (out->tag & 7) == VARINT;
    }
    out->bytes = slice_of(from->ptr, out->number);
    *from = slice_of(from->ptr + out->number, from->len - out->number);
    return true;
}

/* An absent field is 0 or empty. */
static struct field find_field(struct slice message, uint64_t tag)
{
    struct field field;

    while (read_field(&message, &field)) {
        if (field.tag == tag) {
            return field;
        }
    }
    return (struct field){0};
}

static int delay_ms(struct slice info)
{
    struct slice delay = find_field(info, RETRY_DELAY).bytes;
    int64_t seconds = (int64_t)find_field(delay, DURATION_SECONDS).number;
    int32_t nanos = (int32_t)find_field(delay, DURATION_NANOS).number;
    int64_t ms = i64_min(i64_max(seconds, 0), RETRY_INFO_MAX_MS) * 1000 +
                 (i64_max(nanos, 0) + 999999) / 1000000;

    return (int)i64_min(i64_max(ms, 1), RETRY_INFO_MAX_MS);
}

int retry_info_ms(struct slice value)
{
    uint8_t *decoded = mem_alloc(value.len);
    struct slice status = slice_of(decoded, decode_base64(value, decoded));
    struct field field;
    int ms = 0;

    while (ms == 0 && read_field(&status, &field)) {
        if (field.tag == STATUS_DETAIL &&
            slice_eq(find_field(field.bytes, ANY_TYPE).bytes,
                     slice_str("type.googleapis.com/google.rpc.RetryInfo"))) {
            ms = delay_ms(find_field(field.bytes, ANY_VALUE).bytes);
        }
    }
    free(decoded);
    return ms;
}
