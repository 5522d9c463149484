/* UTF-8 as RFC 3629 defines it: shortest forms only, no surrogates, nothing above
 * U+10FFFF. */
#ifndef KVD_BASE_UTF8_H
#define KVD_BASE_UTF8_H

#include <stdbool.h>

#include "base/slice.h"

bool utf8_valid(struct slice text);

/* The length in bytes of the control character (C0, DEL or C1) at text.ptr[at], or 0.
 * Terminals obey these, so text from users must not reach one, or a log, with them. The
 * last byte of a control character equals its code point. */
static inline size_t utf8_control_len(struct slice text, size_t at)
{
    if (text.ptr[at] < ' ' || text.ptr[at] == 0x7f) {
        return 1;
    }
    return text.ptr[at] == 0xc2 && at + 1 < text.len && (text.ptr[at + 1] & 0xe0) == 0x80
               ? 2
               : 0;
}

/* The code point of the Unicode line separator (U+0085, U+2028 or U+2029) at
 * text.ptr[at], or 0. Many line readers split at these, so JSON output escapes them. */
static inline unsigned utf8_separator(struct slice text, size_t at)
{
    const uint8_t *p = text.ptr + at;

    if (p[0] == 0xc2 && at + 1 < text.len && p[1] == 0x85) {
        return 0x85;
    }
    return p[0] == 0xe2 && at + 2 < text.len && p[1] == 0x80 && (p[2] & 0xfe) == 0xa8
               ? 0x2028U + (p[2] & 1)
               : 0;
}

/* The length in bytes of such a separator. */
static inline size_t utf8_separator_len(unsigned separator)
{
    return separator == 0x85 ? 2 : 3;
}

#endif
