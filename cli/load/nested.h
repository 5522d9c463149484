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

/* Counts values that a parser creates at that depth, and returns ERR_TOO_BIG at a limit.
 */
int nested_count(struct load_pairs *pairs, size_t values, size_t depth, struct err *err);

/* Returns ERR_INVALID if the name is empty or the object already has it. Warns about
 * the first name with a slash. */
int nested_check_name(struct load_pairs *pairs, const json_t *object, const json_t *name,
                      struct err *err);

/* Records where a node begins, and adds to its losses (losses.h). */
void nested_mark(struct load_pairs *pairs, json_t *node, size_t line, unsigned losses);

unsigned nested_losses(const struct load_pairs *pairs, const json_t *node);

/* Marks a scalar at pairs->line if dump would print it with another type. */
void nested_mark_type(struct load_pairs *pairs, json_t *scalar, bool is_string);

/* The same for a complete list or mapping. */
void nested_mark_collection(struct load_pairs *pairs, json_t *node, size_t line);

/* Adds a pair for each scalar, and for each empty list or mapping. */
int nested_flatten(struct load_pairs *pairs, json_t *document, struct err *err);

/* Adds a key, without its prefix, which ends with a slash. Keys must come in order. A
 * slash that cannot separate two levels stays in the name. Returns ERR_INVALID for binary
 * data, and ERR_TOO_BIG if it has more values than a parser accepts. */
int nested_insert(struct load_pairs *counts, json_t *document, struct slice key,
                  size_t prefix_len, struct slice value, struct err *err);

/* Appends an object of nested_insert as LOAD_YAML or LOAD_JSON. The buffer must have no
 * limit. */
void nested_write(struct buf *out, json_t *document, enum load_format format);

#endif
