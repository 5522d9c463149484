/* The backup file format, as streamed by Maintenance/Snapshot and stored by `snapshot
 * save`:
 *
 *     the database, in whole pages
 *     the CRC-32C of each BACKUP_BLOCK of it, little-endian, padded with zeros
 *     BACKUP_ABOUT_SIZE bytes of text: what the backup contains and when it was taken
 *     the SHA-256 of all of the above
 *
 * All parts but the last are multiples of 512 bytes, which is how etcd's tools detect the
 * SHA-256. SQLite ignores data after its pages. */
#ifndef KVD_API_BACKUP_H
#define KVD_API_BACKUP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"

#define BACKUP_BLOCK      (1 * MIB)
#define BACKUP_ABOUT_SIZE 512
#define BACKUP_SHA_SIZE   32

struct backup_about {
    int64_t taken_ms; /* Unix time */
    uint64_t cluster;
    uint64_t member; /* that took the backup */
    uint64_t index;
    uint64_t term;
    int64_t revision;
    uint64_t keys;
    uint64_t hash; /* of the state */
    uint64_t size; /* of the database */
};

/* The size of the checksums for a database of this size. */
size_t backup_sums_size(uint64_t size);
void backup_sum_put(uint8_t *sums, uint64_t block, uint32_t sum);
uint32_t backup_sum_get(const uint8_t *sums, uint64_t block);

void backup_about_write(const struct backup_about *about, uint8_t out[BACKUP_ABOUT_SIZE]);

/* Returns false unless the text is exactly as kvd would have written it. */
bool backup_about_read(struct backup_about *out, const uint8_t bytes[BACKUP_ABOUT_SIZE]);

#endif
