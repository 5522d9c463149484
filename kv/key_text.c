#include "kv/key_text.h"

#include <ctype.h>
#include <stdio.h>

const char *key_text(struct slice key, char out[KEY_TEXT_MAX])
{
    size_t len = 0;

    for (size_t i = 0; i < key.len && i < KEY_TEXT_SHOWN; i++) {
        bool plain = isprint(key.ptr[i]) && key.ptr[i] != '"' && key.ptr[i] != '\\';

        len += (size_t)snprintf(out + len, KEY_TEXT_MAX - len, plain ? "%c" : "\\x%02x",
                                key.ptr[i]);
    }
    snprintf(out + len, KEY_TEXT_MAX - len, "%s", key.len > KEY_TEXT_SHOWN ? "..." : "");
    return out;
}
