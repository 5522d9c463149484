/* The results of recent requests in memory: a queue of records with a hash index.
 *
 * Records are addressed by their offset in an endless byte stream, of which the log holds
 * the part from `first` to `end`. The database stores the same bytes (request_table.h).
 */
#ifndef KVD_KV_REQUEST_REQUEST_LOG_H
#define KVD_KV_REQUEST_REQUEST_LOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"

#define REQUEST_HEAD_BYTES 56 /* of each record, before its body */

struct request_record {
    uint64_t hash;        /* of the other fields and the body; set by the log */
    uint64_t digest[2];   /* of the request ID */
    uint64_t fingerprint; /* of the request */
    uint64_t index;       /* of the Raft entry that applied it */
    uint64_t cluster_ms;  /* of that entry */
    size_t body_len;
    uint64_t offset;   /* private */
    uint32_t distance; /* private: back to the previous record of its bucket; 0: none */
};

/* A zeroed struct is an empty log. */
struct request_log {
    uint64_t first;
    uint64_t end;
    uint64_t sum;                  /* of the records' hashes */
    struct request_memory *memory; /* private; NULL until there is a record */
};

/* The log must stay within LIMIT_REQUEST_LOG_BYTES. */
void request_log_append(struct request_log *log, struct request_record *record,
                        const uint8_t *body);

/* Finds the newest record with this digest; _next continues with older ones. */
bool request_log_find(const struct request_log *log, const uint64_t digest[2],
                      struct request_record *out);
bool request_log_find_next(const struct request_log *log, struct request_record *record);

/* Copies the body_len bytes of a record's body. */
void request_log_body(const struct request_log *log, const struct request_record *record,
                      uint8_t *out);

/* Returns false if the log is empty. */
bool request_log_oldest(const struct request_log *log, struct request_record *out);
void request_log_remove(struct request_log *log, const struct request_record *oldest);

/* Copies the records from an offset to the end, in their stored form. */
void request_log_export(const struct request_log *log, uint64_t from, uint8_t *out);

/* Appends stored records. Returns false if one is damaged or they do not fit. */
bool request_log_import(struct request_log *log, struct slice bytes);

/* Removes all records and frees the memory. The log stays usable. */
void request_log_clear(struct request_log *log);

#endif
