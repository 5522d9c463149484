/* Shared by the files of the program that writes the fuzz targets' seeds. */
#ifndef KVD_TESTS_FUZZ_SEEDS_H
#define KVD_TESTS_FUZZ_SEEDS_H

#include "base/buf.h"

/* Writes one input for the target. */
void seed(const char *target, struct slice bytes);

void add(struct buf *out, const void *bytes, size_t len);
void add_byte(struct buf *out, uint8_t byte);
/* Appends the bytes as fuzz_part reads them. */
void add_part(struct buf *out, struct slice part);

/* Writes the inputs of callers that have not authenticated. */
void seed_callers(void);

#endif
