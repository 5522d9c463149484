#include "base/buf_printf.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

#define USUAL_BYTES 1024 /* a longer text is formatted twice */

void buf_printf(struct buf *out, const char *format, ...)
{
    char usual[USUAL_BYTES];
    char *text = usual;
    va_list args;
    int len;

    va_start(args, format);
    len = vsnprintf(usual, sizeof(usual), format, args);
    va_end(args);
    CHECK(len >= 0);
    if (len >= USUAL_BYTES) {
        text = mem_alloc((size_t)len + 1);
        va_start(args, format);
        vsnprintf(text, (size_t)len + 1, format, args);
        va_end(args);
    }
    CHECK(buf_append(out, text, (size_t)len) == 0);
    if (text != usual) {
        free(text);
    }
}
