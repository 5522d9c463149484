/* Characters that an editor does not show, such as a no-break space from a web page. */
#ifndef KVD_BASE_INVISIBLE_H
#define KVD_BASE_INVISIBLE_H

#include "base/slice.h"

bool rune_visible(uint32_t rune);

/* Returns the first invisible code point beyond ASCII, or 0. Skips bytes that are not
 * UTF-8. */
uint32_t invisible_find(struct slice text);

/* Likewise, but only the first and the last character count. */
uint32_t invisible_at_ends(struct slice text);

#endif
