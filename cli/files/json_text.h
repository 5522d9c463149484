/* Helpers for JSON documents that are stored in keys. */
#ifndef KVD_CLI_FILES_JSON_TEXT_H
#define KVD_CLI_FILES_JSON_TEXT_H

#include <jansson.h>

#include "base/arena.h"

/* Returns a new string, or "?" if text is not UTF-8. */
json_t *json_text_new(struct slice text);

/* Returns a string member; len 0 if there is none. */
struct slice json_text_in(const json_t *object, const char *name, struct arena *arena);

/* Serializes a value compactly and releases it. */
struct slice json_text_dump(json_t *value, struct arena *arena);

/* Parses a stored value. Returns NULL if it is not JSON. */
json_t *json_text_load(struct slice text);

#endif
