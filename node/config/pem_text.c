/* OpenSSL skips any line that is not a complete BEGIN line, as it does comments. */
#include "node/config/pem_text.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <string.h>

static bool ends_in_begin_line(struct slice text)
{
    static const char begin[] = "-----BEGIN";
    size_t len = 0;

    while (len < text.len && text.ptr[text.len - 1 - len] != '\n') {
        len++;
    }
    return len > 0 && memcmp(text.ptr + text.len - len, begin,
                             len < strlen(begin) ? len : strlen(begin)) == 0;
}

bool pem_text_was_read(struct slice text)
{
    unsigned long last = ERR_peek_last_error();

    return ERR_GET_LIB(last) == ERR_LIB_PEM &&
           ERR_GET_REASON(last) == PEM_R_NO_START_LINE && !ends_in_begin_line(text);
}
