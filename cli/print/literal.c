#include "cli/print/literal.h"

#include <stdio.h>

#include "cli/print/quote.h"

bool literal_is_break(uint32_t rune)
{
    return rune == '\n' || rune == '\r' || rune == 0x85 || rune == 0x2028 ||
           rune == 0x2029;
}

/* What a YAML file may hold only as an escape, and tabs and line breaks. */
static bool is_control(uint32_t rune)
{
    return rune < ' ' || (rune >= 0x7f && rune <= 0x9f) || literal_is_break(rune) ||
           rune == 0xfeff || rune == 0xfffe || rune == 0xffff;
}

int literal_string(struct buf *out, struct slice text)
{
    static const char bytes[] = "\"\\\n\r\t";
    int rc = buf_append(out, "\"", 1);

    for (size_t at = 0, len; rc == 0 && at < text.len; at += len) {
        char escape[sizeof("\\uffffffff")];
        const char *named = text.ptr[at] != 0 ? strchr(bytes, text.ptr[at]) : NULL;
        uint32_t rune;

        len = utf8_decode(slice_of(text.ptr + at, text.len - at), &rune);
        if (len == 0) {
            return ERR_INVALID;
        }
        if (named != NULL) {
            rc = buf_append(out, (char[]){'\\', "\"\\nrt"[named - bytes]}, 2);
        } else if (is_control(rune)) {
            snprintf(escape, sizeof(escape), "\\u%04x", (unsigned)rune);
            rc = buf_append(out, escape, strlen(escape));
        } else {
            rc = buf_append(out, text.ptr + at, len);
        }
    }
    return rc == 0 ? buf_append(out, "\"", 1) : rc;
}

int literal_shell(struct buf *out, struct slice text)
{
    int rc = buf_append(out, "'", 1);

    for (size_t at = 0; rc == 0 && at < text.len; at++) {
        rc = text.ptr[at] == 0      ? ERR_INVALID
             : text.ptr[at] == '\'' ? buf_append(out, "'\\''", 4)
                                    : buf_append(out, text.ptr + at, 1);
    }
    return rc == 0 ? buf_append(out, "'", 1) : rc;
}

int literal_indented(struct buf *out, struct slice text, struct slice margin)
{
    int rc = 0;

    for (size_t at = 0, len; rc == 0 && at < text.len; at += len) {
        uint32_t rune;

        len = utf8_decode(slice_of(text.ptr + at, text.len - at), &rune);
        if (len == 0 || (is_control(rune) && !literal_is_break(rune) && rune != '\t')) {
            return ERR_INVALID;
        }
        len += rune == '\r' && at + 1 < text.len && text.ptr[at + 1] == '\n';
        rc = buf_append(out, text.ptr + at, len);
        rc = rc == 0 && literal_is_break(rune) ? buf_append(out, margin.ptr, margin.len)
                                               : rc;
    }
    return rc;
}
