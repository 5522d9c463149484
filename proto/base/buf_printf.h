/* Text into a buffer. */
#ifndef KVD_BASE_BUF_PRINTF_H
#define KVD_BASE_BUF_PRINTF_H

#include "base/buf.h"

/* Appends formatted text of any length. The buffer's ceiling must allow it. */
void buf_printf(struct buf *out, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
