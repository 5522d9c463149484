/* Detects a kind of truncated PEM file that OpenSSL accepts. */
#ifndef KVD_NODE_CONFIG_PEM_TEXT_H
#define KVD_NODE_CONFIG_PEM_TEXT_H

#include <stdbool.h>

#include "base/slice.h"

/* Call after a PEM_read function has failed on text. Returns whether it stopped at the
 * proper end, and not at a damaged block or a partial BEGIN line. */
bool pem_text_was_read(struct slice text);

#endif
