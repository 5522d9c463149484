/* Bytes as hexadecimal text. */
#ifndef KVD_BASE_HEX_H
#define KVD_BASE_HEX_H

#include <stddef.h>
#include <stdint.h>

/* Writes 2 * len lowercase digits and a NUL. The text must not overlap the bytes. */
static inline void hex_encode(const uint8_t *bytes, size_t len, char *text)
{
    static const char digits[] = "0123456789abcdef";

    for (size_t i = 0; i < len; i++) {
        text[2 * i] = digits[bytes[i] >> 4];
        text[2 * i + 1] = digits[bytes[i] & 0xf];
    }
    text[2 * len] = '\0';
}

#endif
