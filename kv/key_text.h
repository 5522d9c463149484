/* Keys and names as printable text, for messages. */
#ifndef KVD_KV_KEY_TEXT_H
#define KVD_KV_KEY_TEXT_H

#include "base/slice.h"

#define KEY_TEXT_SHOWN 64 /* bytes; "..." stands for the rest */
#define KEY_TEXT_MAX   (4 * KEY_TEXT_SHOWN + 4)

/* Returns out. Quotes, backslashes and unprintable bytes become \xNN. */
const char *key_text(struct slice key, char out[KEY_TEXT_MAX]);

#endif
