#include "base/invisible.h"

#include "base/mem.h"
#include "base/utf8.h"

struct rune_span {
    uint32_t from, to;
};

/* Code points beyond ASCII that have no glyph of their own: controls, spaces, formatting
 * marks, surrogates and the private area. */
static const struct rune_span invisible[] = {
    {0x80, 0xa0},     {0xad, 0xad},        {0x600, 0x605},   {0x61c, 0x61c},
    {0x6dd, 0x6dd},   {0x70f, 0x70f},      {0x1680, 0x1680}, {0x180e, 0x180e},
    {0x2000, 0x200f}, {0x2028, 0x202f},    {0x205f, 0x206f}, {0x3000, 0x3000},
    {0xd800, 0xf8ff}, {0xfdd0, 0xfdef},    {0xfeff, 0xfeff}, {0xfff0, 0xfffb},
    {0xfffe, 0xffff}, {0xe0000, 0x10ffff},
};

bool rune_visible(uint32_t rune)
{
    for (size_t i = 0; i < ARRAY_LEN(invisible); i++) {
        if (rune >= invisible[i].from && rune <= invisible[i].to) {
            return false;
        }
    }
    return rune >= ' ' && rune != 0x7f;
}

static uint32_t invisible_at(struct slice text, size_t at)
{
    uint8_t lead = text.ptr[at];
    size_t len = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2;
    uint32_t rune = lead & (0x7fU >> len);

    if (lead < 0xc0 || len > text.len - at || !utf8_valid(slice_of(text.ptr + at, len))) {
        return 0;
    }
    for (size_t i = 1; i < len; i++) {
        rune = rune << 6 | (text.ptr[at + i] & 0x3f);
    }
    return rune_visible(rune) ? 0 : rune;
}

uint32_t invisible_find(struct slice text)
{
    uint32_t rune = 0;

    for (size_t at = 0; rune == 0 && at < text.len; at++) {
        rune = invisible_at(text, at);
    }
    return rune;
}

uint32_t invisible_at_ends(struct slice text)
{
    size_t last = text.len - 1;
    uint32_t first;

    if (text.len == 0) {
        return 0;
    }
    while (last > 0 && (text.ptr[last] & 0xc0) == 0x80) {
        last--;
    }
    first = invisible_at(text, 0);
    return first != 0 ? first : invisible_at(text, last);
}
