/* The text of a request ID: TIMELINE-INDEX-RANDOM in hexadecimal, then the client's own
 * suffix. Timeline and index are a position that the cluster had reached when it issued
 * the ID. Commands carry that position and a digest of the whole text, as five
 * little-endian words and a flag: a protobuf message would add 4 % to the cost of a put.
 */
#include "kv/request/request_id.h"

#include <endian.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "base/limits.h"
#include "kv/kv.h"

#define WORD_DIGITS 16

enum word {
    WORD_DIGEST_LOW,
    WORD_DIGEST_HIGH,
    WORD_FINGERPRINT,
    WORD_TIMELINE,
    WORD_INDEX
};

#define PICKS_LEASE_AT (KV_REQUEST_ID_BYTES - 1)

static uint64_t get_word(const uint8_t *id, enum word word)
{
    uint64_t value;

    memcpy(&value, id + word * sizeof(value), sizeof(value));
    return le64toh(value);
}

static void set_word(uint8_t *id, enum word word, uint64_t value)
{
    value = htole64(value);
    memcpy(id + word * sizeof(value), &value, sizeof(value));
}

/* Reads up to 16 digits and returns how many there were. */
static size_t read_hex(const char **text, uint64_t *out)
{
    size_t n = 0;

    for (*out = 0; n < WORD_DIGITS; n++, (*text)++) {
        char c = **text;

        if (c >= '0' && c <= '9') {
            *out = *out << 4 | (uint64_t)(c - '0');
        } else if (c >= 'a' && c <= 'f') {
            *out = *out << 4 | (uint64_t)(c - 'a' + 10);
        } else {
            break;
        }
    }
    return n;
}

bool kv_request_id_new(const struct kv *kv, uint64_t random, char out[KV_REQUEST_ID_TEXT])
{
    uint64_t index = kv_applied_index(kv);
    const struct timeline *line = timelines_of_index(kv_timelines(kv), index);

    if (line != NULL) {
        snprintf(out, KV_REQUEST_ID_TEXT, "%016" PRIx64 "-%" PRIx64 "-%016" PRIx64,
                 line->id, index, random);
    }
    return line != NULL;
}

bool kv_request_id_parse(const char *text, uint8_t out[KV_REQUEST_ID_BYTES])
{
    const char *at = text;
    uint64_t timeline, index, random;
    XXH128_hash_t digest;

    if (read_hex(&at, &timeline) != WORD_DIGITS || *at++ != '-' ||
        read_hex(&at, &index) == 0 || *at++ != '-' ||
        read_hex(&at, &random) != WORD_DIGITS) {
        return false;
    }
    while (*at > ' ' && *at <= '~') {
        at++;
    }
    if (*at != '\0' || at - text > LIMIT_REQUEST_ID) {
        return false;
    }
    digest = XXH3_128bits(text, (size_t)(at - text));
    memset(out, 0, KV_REQUEST_ID_BYTES);
    set_word(out, WORD_DIGEST_LOW, digest.low64);
    set_word(out, WORD_DIGEST_HIGH, digest.high64);
    set_word(out, WORD_TIMELINE, timeline);
    set_word(out, WORD_INDEX, index);
    return true;
}

void kv_request_id_cover(uint8_t id[KV_REQUEST_ID_BYTES], struct slice part)
{
    set_word(id, WORD_FINGERPRINT,
             XXH3_64bits_withSeed(part.ptr, part.len, get_word(id, WORD_FINGERPRINT)));
}

void kv_request_id_set_picks_lease(uint8_t id[KV_REQUEST_ID_BYTES])
{
    id[PICKS_LEASE_AT] = 1;
}

bool request_id_decode(struct slice bytes, struct request_id *out)
{
    if (bytes.len != KV_REQUEST_ID_BYTES) {
        return false;
    }
    *out = (struct request_id){
        .digest = {get_word(bytes.ptr, WORD_DIGEST_LOW),
                   get_word(bytes.ptr, WORD_DIGEST_HIGH)},
        .fingerprint = get_word(bytes.ptr, WORD_FINGERPRINT),
        .timeline = get_word(bytes.ptr, WORD_TIMELINE),
        .index = get_word(bytes.ptr, WORD_INDEX),
        .picks_lease = bytes.ptr[PICKS_LEASE_AT] != 0,
    };
    return true;
}
