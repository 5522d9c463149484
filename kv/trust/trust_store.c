#include "kv/trust/trust_store.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "kv/kv_private.h"
#include "kv/sqlite/hash.h"

#define KIND_BASE 16 /* keeps the column `kind` distinct from enum auth_kind */

static const ProtobufCMessageDescriptor *const types[TRUST_NKINDS] = {
    [TRUST_AUTHORITY] = &kvd__v1__authority__descriptor,
    [TRUST_MEMBER_KEY] = &kvd__v1__listed_key__descriptor,
    [TRUST_USER_KEY] = &kvd__v1__listed_key__descriptor,
    [TRUST_REMOVED_KEY] = &kvd__v1__listed_key__descriptor,
    [TRUST_INVITATION] = &kvd__v1__invitation__descriptor,
};

/* ---- lists ---- */

/* The position of the first item whose ID does not sort before the prefix. */
static size_t position_of(const struct trust_list *list, const uint8_t *prefix,
                          size_t len)
{
    size_t low = 0;
    size_t high = list->n;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (memcmp(list->items[middle].id, prefix, len) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct trust_item *find(const struct trust_list *list, const uint8_t *prefix,
                               size_t len)
{
    size_t at = position_of(list, prefix, len);

    return at < list->n && memcmp(list->items[at].id, prefix, len) == 0 ? &list->items[at]
                                                                        : NULL;
}

const struct trust_item *trust_find(const struct kv *kv, enum trust_kind kind,
                                    const uint8_t *id)
{
    return find(&kv->trust.lists[kind], id, KEY_ID_SIZE);
}

const struct trust_item *trust_find_short(const struct kv *kv, enum trust_kind kind,
                                          uint64_t short_id)
{
    uint8_t prefix[sizeof(short_id)];

    for (size_t i = 0; i < sizeof(prefix); i++) {
        prefix[i] = (uint8_t)(short_id >> 8 * (sizeof(prefix) - 1 - i));
    }
    return find(&kv->trust.lists[kind], prefix, sizeof(prefix));
}

bool trust_lists_short(const struct kv *kv, uint64_t short_id)
{
    return trust_find_short(kv, TRUST_USER_KEY, short_id) != NULL ||
           trust_find_short(kv, TRUST_MEMBER_KEY, short_id) != NULL;
}

static void insert(struct trust_list *list, const struct trust_item *item)
{
    size_t at = position_of(list, item->id, KEY_ID_SIZE);

    if (list->n == list->capacity) {
        list->capacity = 2 * list->capacity + 4;
        list->items = mem_grow(list->items, list->capacity * sizeof(*item));
    }
    memmove(list->items + at + 1, list->items + at, (list->n - at) * sizeof(*item));
    list->items[at] = *item;
    list->n++;
}

/* Returns false if the bytes are not a record of this kind. */
static bool decode(enum trust_kind kind, struct slice bytes, struct trust_item *out)
{
    static const uint8_t only[KEY_ID_SIZE];
    ProtobufCBinaryData id = {.len = KEY_ID_SIZE, .data = (uint8_t *)only};

    out->record = protobuf_c_message_unpack(types[kind], NULL, bytes.len, bytes.ptr);
    if (out->record == NULL) {
        return false;
    }
    if (kind != TRUST_AUTHORITY) {
        id = kind == TRUST_INVITATION ? out->invitation->id : out->key->id;
    }
    if (id.len != KEY_ID_SIZE) {
        protobuf_c_message_free_unpacked(out->record, NULL);
        return false;
    }
    out->id = id.data;
    out->hash = hash_auth(KIND_BASE + (int)kind, bytes);
    return true;
}

/* ---- rows ---- */

static int64_t checksum_of(const struct trust_item *item)
{
    return (int64_t)(item->hash + (uint64_t)item->row);
}

static bool load_row(struct kv *kv, sqlite3_stmt *stmt)
{
    struct trust *trust = &kv->trust;
    struct trust_item item = {.row = sqlite3_column_int64(stmt, 0)};
    uint64_t kind = (uint64_t)sqlite3_column_int64(stmt, 1) - KIND_BASE;

    if (kind >= TRUST_NKINDS || !decode((enum trust_kind)kind, db_blob(stmt, 3), &item)) {
        return false;
    }
    if (checksum_of(&item) != sqlite3_column_int64(stmt, 2) ||
        find(&trust->lists[kind], item.id, KEY_ID_SIZE) != NULL) {
        protobuf_c_message_free_unpacked(item.record, NULL);
        return false;
    }
    insert(&trust->lists[kind], &item);
    trust->sum += item.hash;
    trust->lowest_row = i64_min(trust->lowest_row, item.row);
    return true;
}

int trust_store_load(struct kv *kv, struct err *err)
{
    sqlite3_stmt *stmt = kv->db.stmts[DB_AUTH_LOAD];
    int rc = 0;
    int step;

    kv->trust.prune_ms = INT64_MIN;
    sqlite3_bind_int64(stmt, 1, INT64_MIN);
    sqlite3_bind_int64(stmt, 2, -1);
    while ((step = sqlite3_step(stmt)) == SQLITE_ROW &&
           sqlite3_column_int64(stmt, 0) < 0) {
        if (!load_row(kv, stmt)) {
            rc = err_set(err, ERR_CORRUPT,
                         "row %" PRId64 " of the listed keys and invitations is damaged; "
                         "re-seed this member",
                         (int64_t)sqlite3_column_int64(stmt, 0));
            break;
        }
    }
    if (step != SQLITE_ROW && step != SQLITE_DONE) {
        rc = db_error(&kv->db, err, "read the listed keys and invitations");
    }
    sqlite3_reset(stmt);
    return rc;
}

void trust_store_close(struct trust *trust)
{
    for (int kind = 0; kind < TRUST_NKINDS; kind++) {
        struct trust_list *list = &trust->lists[kind];

        for (size_t i = 0; i < list->n; i++) {
            protobuf_c_message_free_unpacked(list->items[i].record, NULL);
        }
        free(list->items);
    }
    *trust = (struct trust){0};
}

/* ---- changes ---- */

static void release(struct kv *kv, const struct trust_item *item)
{
    kv->trust.sum -= item->hash;
    kv->meta.state_sum -= item->hash;
    protobuf_c_message_free_unpacked(item->record, NULL);
}

void trust_put(struct kv *kv, enum trust_kind kind, const ProtobufCMessage *record)
{
    struct trust *trust = &kv->trust;
    uint8_t *packed = mem_alloc(protobuf_c_message_get_packed_size(record));
    struct slice bytes = slice_of(packed, protobuf_c_message_pack(record, packed));
    struct trust_item item = {0};
    struct trust_item *old;

    CHECK(kv->in_batch && record->descriptor == types[kind]);
    CHECK(decode(kind, bytes, &item));
    old = find(&trust->lists[kind], item.id, KEY_ID_SIZE);
    item.row = old != NULL ? old->row : --trust->lowest_row;
    if (old != NULL) {
        release(kv, old);
        *old = item;
    } else {
        insert(&trust->lists[kind], &item);
    }
    trust->sum += item.hash;
    kv->meta.state_sum += item.hash;
    if (kind == TRUST_INVITATION) {
        trust->prune_ms =
            i64_min(trust->prune_ms, item.invitation->expires_ms + TRUST_KEEP_MS);
    }
    tail_add_statement(
        &kv->storage->tail,
        (struct tail_statement){
            DB_AUTH_STORE, 3, {item.row, KIND_BASE + kind, checksum_of(&item)}, bytes});
    free(packed);
}

void trust_drop(struct kv *kv, enum trust_kind kind, const struct trust_item *item)
{
    struct trust_list *list = &kv->trust.lists[kind];
    size_t at = (size_t)(item - list->items);

    CHECK(kv->in_batch && at < list->n);
    tail_add_statement(&kv->storage->tail,
                       (struct tail_statement){DB_AUTH_REMOVE, 1, {item->row}, {0}});
    release(kv, item);
    list->n--;
    memmove(list->items + at, list->items + at + 1, (list->n - at) * sizeof(*item));
    if (kind == TRUST_MEMBER_KEY || kind == TRUST_USER_KEY) {
        kv->trust.revocations++;
    }
}
