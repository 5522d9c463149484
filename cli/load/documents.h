/* Files with several documents, which Spring Boot defines for YAML and properties. */
#ifndef KVD_CLI_LOAD_DOCUMENTS_H
#define KVD_CLI_LOAD_DOCUMENTS_H

#include "cli/load/pairs.h"

/* The key as Spring compares it: lower case, without - and _, and with dots between the
 * levels. The result ends with a zero byte. */
struct slice documents_property(struct load_pairs *pairs, struct slice key);

/* The end of the document that begins with this pair. */
size_t documents_end(const struct load_pairs *pairs, size_t from);

/* Removes the documents that pairs->profiles does not activate, and the conditions of the
 * others (documents_select.c). Returns ERR_INVALID if that cannot be decided. */
int documents_select(struct load_pairs *pairs, struct err *err);

/* Removes the pairs that a later document replaces. Returns how many. */
size_t documents_merge(struct load_pairs *pairs);

/* For YAML names such as hosts[0].port. In a file with several documents they become
 * hosts/0/port. A single document keeps them, as in kvd 0.4.0, with a warning. */
void documents_resolve_indexes(struct load_pairs *pairs, bool several);

#endif
