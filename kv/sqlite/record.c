/* Encodes and decodes mvccpb.KeyValue directly. As in proto3, a field that is 0 or empty
 * is left out. Only records that were encoded here are decoded. */
#include "kv/sqlite/record.h"

#include <string.h>
#include <xxhash.h>

#include "base/varint.h"

/* Field number and wire type. */
enum {
    TAG_KVS = 2 << 3 | 2,
    TAG_KEY = 1 << 3 | 2,
    TAG_CREATED = 2 << 3,
    TAG_MODIFIED = 3 << 3,
    TAG_VERSION = 4 << 3,
    TAG_VALUE = 5 << 3 | 2,
    TAG_LEASE = 6 << 3,
};

static size_t number_size(uint64_t number)
{
    return number != 0 ? 1 + varint_size(number) : 0;
}

static size_t body_size(const struct row *row)
{
    return number_size(row->key.len) + row->key.len +
           number_size((uint64_t)row->created) + number_size((uint64_t)row->rev) +
           number_size((uint64_t)row->number) + number_size(row->value.len) +
           row->value.len + number_size((uint64_t)row->lease);
}

size_t record_length(const struct row *row)
{
    size_t body = body_size(row);

    return number_size(body) + body;
}

struct record_id record_id_of(const struct row *row)
{
    return (struct record_id){
        .seq = row->seq,
        .size = (uint32_t)record_length(row),
        .key_hash = (uint32_t)XXH3_64bits(row->key.ptr, row->key.len),
    };
}

bool record_matches(const struct record_id *id, const struct row *row)
{
    struct record_id found = record_id_of(row);

    return found.seq == id->seq && found.size == id->size &&
           found.key_hash == id->key_hash;
}

static uint8_t *put_number(uint8_t *to, uint8_t tag, uint64_t number)
{
    if (number == 0) {
        return to;
    }
    *to = tag;
    return varint_write(number, to + 1);
}

static uint8_t *put_bytes(uint8_t *to, uint8_t tag, struct slice bytes)
{
    return bytes.len > 0 ? mempcpy(put_number(to, tag, bytes.len), bytes.ptr, bytes.len)
                         : to;
}

void record_pack(const struct row *row, uint8_t *to)
{
    to = put_number(to, TAG_KVS, body_size(row));
    to = put_bytes(to, TAG_KEY, row->key);
    to = put_number(to, TAG_CREATED, (uint64_t)row->created);
    to = put_number(to, TAG_MODIFIED, (uint64_t)row->rev);
    to = put_number(to, TAG_VERSION, (uint64_t)row->number);
    to = put_bytes(to, TAG_VALUE, row->value);
    put_number(to, TAG_LEASE, (uint64_t)row->lease);
}

static uint64_t take_number(struct slice *rest, uint8_t tag)
{
    uint64_t number = 0;
    size_t len = 1;

    if (rest->len == 0 || rest->ptr[0] != tag) {
        return 0;
    }
    do {
        number |= (uint64_t)(rest->ptr[len] & 0x7f) << 7 * (len - 1);
    } while (rest->ptr[len++] >= 0x80);
    *rest = slice_of(rest->ptr + len, rest->len - len);
    return number;
}

static struct slice take_bytes(struct slice *rest, uint8_t tag)
{
    size_t len = take_number(rest, tag);
    struct slice bytes = slice_of(rest->ptr, len);

    *rest = slice_of(rest->ptr + len, rest->len - len);
    return bytes;
}

void record_unpack(struct slice record, int64_t seq, struct row *row)
{
    struct slice rest = take_bytes(&record, TAG_KVS);

    *row = (struct row){.seq = seq};
    row->key = take_bytes(&rest, TAG_KEY);
    row->created = (int64_t)take_number(&rest, TAG_CREATED);
    row->rev = (int64_t)take_number(&rest, TAG_MODIFIED);
    row->number = (int64_t)take_number(&rest, TAG_VERSION);
    row->value = take_bytes(&rest, TAG_VALUE);
    row->lease = (int64_t)take_number(&rest, TAG_LEASE);
}
