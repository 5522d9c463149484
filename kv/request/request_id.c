/* The text of a request ID: TIMELINE-INDEX-RANDOM in hexadecimal, then the client's own
 * suffix. Timeline and index are a position that the cluster had reached when it issued
 * the ID. Commands carry that position and a digest of the whole text. */
#include <inttypes.h>
#include <stdio.h>
#include <xxhash.h>

#include "base/limits.h"
#include "kv/kv.h"

#define WORD_DIGITS 16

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

bool kv_request_id_parse(const char *text, Kvd__Command__RequestId *out)
{
    const char *at = text;
    XXH128_hash_t digest;
    uint64_t random;

    kvd__command__request_id__init(out);
    if (read_hex(&at, &out->timeline) != WORD_DIGITS || *at++ != '-' ||
        read_hex(&at, &out->index) == 0 || *at++ != '-' ||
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
    out->digest_low = digest.low64;
    out->digest_high = digest.high64;
    return true;
}

void kv_request_id_cover(Kvd__Command__RequestId *id, struct slice part)
{
    id->fingerprint = XXH3_64bits_withSeed(part.ptr, part.len, id->fingerprint);
}
