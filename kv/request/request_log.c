/* The bytes live in chunks that are freed as the oldest records go. Each bucket of the
 * index names its newest record, and each record the one before it, like the hash chains
 * of deflate (RFC 1951, section 4). A chain ends where it leaves the log, so removing a
 * record never touches the index, and the index never grows.
 *
 * A record's head is seven little-endian words. The chain is not stored or hashed. */
#include "kv/request/request_log.h"

#include <endian.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"

#define HEAD_WORDS  (REQUEST_HEAD_BYTES / 8)
#define CHUNK_BYTES (256 * KIB)
#define CHUNKS      (LIMIT_REQUEST_LOG_BYTES / CHUNK_BYTES + 2)
#define BUCKET_BITS 18

struct request_memory {
    uint8_t *chunks[CHUNKS];
    uint64_t buckets[1 << BUCKET_BITS]; /* offset of the newest record + 1; 0: none */
};

/* ---- bytes ---- */

static uint8_t **chunk_at(const struct request_log *log, uint64_t offset)
{
    return &log->memory->chunks[offset / CHUNK_BYTES % CHUNKS];
}

static void read_bytes(const struct request_log *log, uint64_t offset, void *out,
                       size_t len)
{
    for (size_t done = 0; done < len;) {
        size_t at = (offset + done) % CHUNK_BYTES;
        size_t n = u64_min(len - done, CHUNK_BYTES - at);

        memcpy((uint8_t *)out + done, *chunk_at(log, offset + done) + at, n);
        done += n;
    }
}

static void append_bytes(struct request_log *log, const void *bytes, size_t len)
{
    for (size_t done = 0; done < len;) {
        uint8_t **chunk = chunk_at(log, log->end);
        size_t at = log->end % CHUNK_BYTES;
        size_t n = u64_min(len - done, CHUNK_BYTES - at);

        if (*chunk == NULL) {
            *chunk = mem_alloc(CHUNK_BYTES);
        }
        memcpy(*chunk + at, (const uint8_t *)bytes + done, n);
        done += n;
        log->end += n;
    }
}

/* ---- records ---- */

static void encode_head(const struct request_record *record, uint32_t distance,
                        uint64_t head[HEAD_WORDS])
{
    head[0] = htole64(record->hash);
    head[1] = htole64(record->digest[0]);
    head[2] = htole64(record->digest[1]);
    head[3] = htole64(record->fingerprint);
    head[4] = htole64(record->index);
    head[5] = htole64(record->cluster_ms);
    head[6] = htole64((uint64_t)distance << 32 | record->body_len);
}

static struct request_record decode_head(const uint64_t head[HEAD_WORDS], uint64_t offset)
{
    return (struct request_record){
        .hash = le64toh(head[0]),
        .digest = {le64toh(head[1]), le64toh(head[2])},
        .fingerprint = le64toh(head[3]),
        .index = le64toh(head[4]),
        .cluster_ms = le64toh(head[5]),
        .body_len = (uint32_t)le64toh(head[6]),
        .offset = offset,
        .distance = (uint32_t)(le64toh(head[6]) >> 32),
    };
}

static struct request_record record_at(const struct request_log *log, uint64_t offset)
{
    uint64_t head[HEAD_WORDS];

    read_bytes(log, offset, head, sizeof(head));
    return decode_head(head, offset);
}

/* The address is a seed that clients do not know, so they cannot aim IDs at one bucket.
 * It affects only the speed. */
static uint64_t *bucket_of(const struct request_log *log, const uint64_t digest[2])
{
    uint64_t hash = XXH3_64bits_withSeed(digest, 2 * sizeof(digest[0]),
                                         (uint64_t)(uintptr_t)log->memory);

    return &log->memory->buckets[hash >> (64 - BUCKET_BITS)];
}

static bool search(const struct request_log *log, uint64_t offset,
                   const uint64_t digest[2], struct request_record *out)
{
    while (offset >= log->first) {
        struct request_record record = record_at(log, offset);

        if (record.digest[0] == digest[0] && record.digest[1] == digest[1]) {
            *out = record;
            return true;
        }
        if (record.distance == 0) {
            break;
        }
        offset -= record.distance;
    }
    return false;
}

static bool has_room(const struct request_log *log, size_t body_len)
{
    return log->end - log->first + REQUEST_HEAD_BYTES + body_len <=
           LIMIT_REQUEST_LOG_BYTES;
}

/* ---- public ---- */

void request_log_append(struct request_log *log, struct request_record *record,
                        const uint8_t *body)
{
    uint64_t head[HEAD_WORDS];
    uint64_t *bucket;

    CHECK(has_room(log, record->body_len));
    if (log->memory == NULL) {
        log->memory = mem_zero(sizeof(*log->memory));
    }
    record->hash = 0;
    encode_head(record, 0, head);
    record->hash =
        XXH3_64bits_withSeed(body, record->body_len, XXH3_64bits(head, sizeof(head)));
    bucket = bucket_of(log, record->digest);
    encode_head(record, *bucket > log->first ? (uint32_t)(log->end + 1 - *bucket) : 0,
                head);
    *bucket = log->end + 1;
    append_bytes(log, head, sizeof(head));
    append_bytes(log, body, record->body_len);
    log->sum += record->hash;
}

bool request_log_find(const struct request_log *log, const uint64_t digest[2],
                      struct request_record *out)
{
    uint64_t newest = log->memory != NULL ? *bucket_of(log, digest) : 0;

    return newest != 0 && search(log, newest - 1, digest, out);
}

bool request_log_find_next(const struct request_log *log, struct request_record *record)
{
    return record->distance != 0 &&
           search(log, record->offset - record->distance, record->digest, record);
}

void request_log_body(const struct request_log *log, const struct request_record *record,
                      uint8_t *out)
{
    read_bytes(log, record->offset + REQUEST_HEAD_BYTES, out, record->body_len);
}

bool request_log_oldest(const struct request_log *log, struct request_record *out)
{
    if (log->first == log->end) {
        return false;
    }
    *out = record_at(log, log->first);
    return true;
}

void request_log_remove(struct request_log *log, const struct request_record *oldest)
{
    CHECK(oldest->offset == log->first);
    log->first += REQUEST_HEAD_BYTES + oldest->body_len;
    log->sum -= oldest->hash;
    for (uint64_t at = oldest->offset; at / CHUNK_BYTES < log->first / CHUNK_BYTES;
         at += CHUNK_BYTES) {
        free(*chunk_at(log, at));
        *chunk_at(log, at) = NULL;
    }
}

void request_log_export(const struct request_log *log, uint64_t from, uint8_t *out)
{
    CHECK(from >= log->first);
    for (uint64_t at = from; at < log->end;) {
        struct request_record record = record_at(log, at);
        uint64_t head[HEAD_WORDS];

        encode_head(&record, 0, head);
        memcpy(out + (at - from), head, sizeof(head));
        request_log_body(log, &record, out + (at - from) + sizeof(head));
        at += sizeof(head) + record.body_len;
    }
}

bool request_log_import(struct request_log *log, struct slice bytes)
{
    size_t at = 0;

    while (bytes.len - at >= REQUEST_HEAD_BYTES) {
        uint64_t head[HEAD_WORDS];
        struct request_record record;

        memcpy(head, bytes.ptr + at, sizeof(head));
        record = decode_head(head, log->end);
        at += sizeof(head);
        if (record.distance != 0 || record.body_len > bytes.len - at ||
            !has_room(log, record.body_len)) {
            return false;
        }
        request_log_append(log, &record, bytes.ptr + at);
        if (record.hash != le64toh(head[0])) {
            return false;
        }
        at += record.body_len;
    }
    return at == bytes.len;
}

void request_log_clear(struct request_log *log)
{
    for (size_t i = 0; log->memory != NULL && i < CHUNKS; i++) {
        free(log->memory->chunks[i]);
    }
    free(log->memory);
    *log = (struct request_log){.first = log->end, .end = log->end};
}
