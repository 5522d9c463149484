#include "cli/load/encoding.h"

#define HIGH_SURROGATE 0xd800
#define LOW_SURROGATE  0xdc00
#define RUNE_MAX       0x10ffff

size_t encoding_write_utf8(uint8_t *out, uint32_t rune)
{
    static const uint8_t first[] = {0, 0, 0xc0, 0xe0, 0xf0};
    size_t len = rune < 0x80 ? 1 : rune < 0x800 ? 2 : rune < 0x10000 ? 3 : 4;

    for (size_t i = len - 1; i > 0; i--, rune >>= 6) {
        out[i] = (uint8_t)(0x80 | (rune & 0x3f));
    }
    out[0] = (uint8_t)(first[len] | rune);
    return len;
}

/* The first byte of the text tells the byte order. */
static uint32_t unit_at(struct slice text, size_t at, size_t size)
{
    bool little_endian = text.ptr[0] == 0xff;
    uint32_t unit = 0;

    for (size_t i = 0; i < size; i++) {
        unit = unit << 8 | text.ptr[at + (little_endian ? size - 1 - i : i)];
    }
    return unit;
}

static bool is_surrogate(uint32_t unit, uint32_t kind)
{
    return unit >> 10 == kind >> 10;
}

bool encoding_convert(enum encoding from, struct arena *arena, struct slice *text)
{
    size_t size = from;
    size_t len = 0;
    uint8_t *out;

    if (text->len % size != 0) {
        return false;
    }
    out = arena_alloc(arena, 2 * text->len);
    for (size_t at = from == ENCODING_LATIN1 ? 0 : size; at < text->len; at += size) {
        uint32_t rune = unit_at(*text, at, size);

        if (from == ENCODING_UTF16 && is_surrogate(rune, HIGH_SURROGATE) &&
            at + size < text->len &&
            is_surrogate(unit_at(*text, at + size, size), LOW_SURROGATE)) {
            at += size;
            rune = 0x10000 + ((rune & 0x3ff) << 10) + (unit_at(*text, at, size) & 0x3ff);
        }
        if (rune > RUNE_MAX || is_surrogate(rune, HIGH_SURROGATE) ||
            is_surrogate(rune, LOW_SURROGATE)) {
            return false;
        }
        len += encoding_write_utf8(out + len, rune);
    }
    *text = slice_of(out, len);
    return true;
}
