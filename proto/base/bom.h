/* The UTF-8 byte order mark, which some editors add to text files. */
#ifndef KVD_BASE_BOM_H
#define KVD_BASE_BOM_H

#include <string.h>

#include "base/buf.h"

/* Removes the mark, if there is one, from the beginning of a file's content. */
static inline void bom_strip(struct buf *text)
{
    if (buf_len(text) >= 3 && memcmp(buf_slice(text).ptr, "\xef\xbb\xbf", 3) == 0) {
        buf_consume(text, 3);
    }
}

#endif
