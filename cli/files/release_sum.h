/* The checksum of a release: SHA-256 of the lines that sha256sum prints for its files, in
 * bytewise path order. A shell can verify it:
 *
 *     find . -type f -printf '%P\0' | LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum
 */
#ifndef KVD_CLI_FILES_RELEASE_SUM_H
#define KVD_CLI_FILES_RELEASE_SUM_H

#include <openssl/evp.h>

#include "base/slice.h"

#define RELEASE_SUM_BYTES 32
#define RELEASE_SUM_TEXT  (2 * RELEASE_SUM_BYTES + 1)

struct release_sum {
    EVP_MD_CTX *lines; /* private */
};

void release_sum_begin(struct release_sum *sum);

/* Add the files in path order. */
void release_sum_add(struct release_sum *sum, struct slice path, struct slice content);

/* release_sum_add in two steps. */
void release_sum_hash(struct slice content, uint8_t hash[RELEASE_SUM_BYTES]);
void release_sum_add_hash(struct release_sum *sum, struct slice path,
                          const uint8_t hash[RELEASE_SUM_BYTES]);

/* Finishes the checksum and writes it in hexadecimal. */
void release_sum_end(struct release_sum *sum, char text[RELEASE_SUM_TEXT]);

#endif
