/* The mapping between nested documents and keys: `db: {port: 5432}` is the key db/port,
 * and the items of a list are 0, 1 and so on.
 *
 * In memory, a document is a jansson value of objects, arrays and strings. Every scalar
 * is the text that the file had, so no number is rounded or reformatted. */
#ifndef KVD_CLI_LOAD_NESTED_H
#define KVD_CLI_LOAD_NESTED_H

#include <jansson.h>

#include "base/buf.h"
#include "cli/load/pairs.h"

#define NESTED_EMPTY "an empty mapping or list has no keys and is not stored"

/* Counts values that a parser creates at that depth, and returns ERR_TOO_BIG at a limit.
 */
int nested_count(struct load_pairs *pairs, size_t values, size_t depth, struct err *err);

/* Returns ERR_INVALID if the name is empty or the object already has it. Warns about
 * the first name with a slash. */
int nested_check_name(struct load_pairs *pairs, const json_t *object, const json_t *name,
                      struct err *err);

/* Creates a list that begins at pairs->line. */
json_t *nested_list(struct load_pairs *pairs);

/* Adds a pair for each scalar. */
int nested_flatten(struct load_pairs *pairs, json_t *document, struct err *err);

/* Adds a key, without the prefix, to an object. Returns ERR_INVALID if no document can
 * hold it, and ERR_TOO_BIG if it has more values than a parser accepts. */
int nested_insert(struct load_pairs *counts, json_t *document, struct slice key,
                  struct slice value, struct err *err);

/* Appends an object of nested_insert as LOAD_YAML or LOAD_JSON. The buffer must have no
 * limit. */
void nested_write(struct buf *out, json_t *document, enum load_format format);

#endif
