/* The table of quotas, its rows and its commands.
 *
 * Quotas are sorted by prefix and linked to their parents, so a key's quotas are found by
 * one binary search. Setting a quota counts the keys under it from the index, pausing as
 * a large delete does. A deleted quota leaves an empty row for the next one to reuse.
 * What can fail: loading a row; a command before cluster version 6, with a bad prefix, or
 * beyond LIMIT_QUOTAS. */
#include "kv/quota/quotas.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/bytes.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/prefix.h"
#include "kv/kv_private.h"
#include "kv/sqlite/hash.h"

/* ---- prefixes ---- */

static bool is_valid_prefix(struct slice prefix)
{
    return prefix.len > 0 && prefix.len <= LIMIT_QUOTA_PREFIX;
}

/* Without this, forced releases would store any number of keys outside a team's quota. */
static struct slice charged_name(struct slice key)
{
    const struct slice forced = slice_str(LOCK_FORCED_PREFIX);

    return slice_starts_with(key, forced)
               ? slice_of(key.ptr + forced.len, key.len - forced.len)
               : key;
}

bool quotas_holds(const struct prefix_quota *quota, struct slice key)
{
    return slice_starts_with(key, quota->shown.prefix) &&
           slice_starts_with(charged_name(key), quota->shown.prefix);
}

void kv_quota_text(const struct kv_quota *quota, char out[KV_QUOTA_TEXT_MAX])
{
    size_t len = 0;

    for (size_t i = 0; i < quota->prefix.len; i++) {
        uint8_t byte = quota->prefix.ptr[i];

        if (byte < ' ' || byte > '~' || strchr("\"\\%", byte) != NULL) {
            len += (size_t)snprintf(out + len, KV_QUOTA_TEXT_MAX - len, "%%%02X", byte);
        } else {
            out[len++] = (char)byte;
        }
    }
    out[len] = '\0';
}

/* ---- the table ---- */

static struct prefix_quota *quota_at(const struct quotas *quotas, size_t at)
{
    return container_of(quotas->sorted[at], struct prefix_quota, shown);
}

/* The number of quotas whose prefix sorts at or before name. */
static size_t count_up_to(const struct quotas *quotas, struct slice name)
{
    size_t low = 0;
    size_t high = quotas->n;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (slice_cmp(quotas->sorted[middle]->prefix, name) <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* The longest of the first n prefixes that name begins with. All n sort at or before
 * name, so each match is the last of them or one of its parents. */
static struct prefix_quota *innermost(const struct quotas *quotas, size_t n,
                                      struct slice name)
{
    struct prefix_quota *quota = n > 0 ? quota_at(quotas, n - 1) : NULL;

    while (quota != NULL && !slice_starts_with(name, quota->shown.prefix)) {
        quota = quota->parent;
    }
    return quota;
}

struct prefix_quota *quotas_find(const struct quotas *quotas, struct slice key)
{
    struct slice name = charged_name(key);

    return innermost(quotas, count_up_to(quotas, name), name);
}

static struct prefix_quota *find_exact(const struct quotas *quotas, struct slice prefix)
{
    size_t n = count_up_to(quotas, prefix);

    return n > 0 && slice_eq(quotas->sorted[n - 1]->prefix, prefix)
               ? quota_at(quotas, n - 1)
               : NULL;
}

static void link_parents(struct quotas *quotas)
{
    for (size_t i = 0; i < quotas->n; i++) {
        quota_at(quotas, i)->parent = innermost(quotas, i, quotas->sorted[i]->prefix);
    }
}

static struct prefix_quota *add(struct quotas *quotas, size_t slot, struct slice prefix)
{
    struct prefix_quota *quota = mem_zero(sizeof(*quota) + prefix.len);
    size_t at = count_up_to(quotas, prefix);

    CHECK(slot < LIMIT_QUOTAS && quotas->slots[slot] == NULL);
    memcpy(quota->prefix, prefix.ptr, prefix.len);
    quota->shown.prefix = slice_of(quota->prefix, prefix.len);
    quota->slot = slot;
    quotas->slots[slot] = quota;
    for (size_t i = quotas->n++; i > at; i--) {
        quotas->sorted[i] = quotas->sorted[i - 1];
    }
    quotas->sorted[at] = &quota->shown;
    link_parents(quotas);
    return quota;
}

static void drop(struct quotas *quotas, struct prefix_quota *quota)
{
    for (size_t i = count_up_to(quotas, quota->shown.prefix); i < quotas->n; i++) {
        quotas->sorted[i - 1] = quotas->sorted[i];
    }
    quotas->n--;
    quotas->slots[quota->slot] = NULL;
    free(quota);
    link_parents(quotas);
}

static void mark_changed(struct quotas *quotas, struct prefix_quota *quota)
{
    quota->shown.history_bytes = quota->history.total;
    quota->changed = true;
    quotas->changed = true;
}

size_t kv_quotas(const struct kv *kv, const struct kv_quota *const **out)
{
    *out = kv->quotas.sorted;
    return kv->quotas.n;
}

void kv_quota_encode(const struct kv_quota *quota, Kvd__V1__Quota *out)
{
    kvd__v1__quota__init(out);
    out->prefix = api_bytes(quota->prefix);
    out->max_bytes = quota->max_bytes;
    out->max_keys = quota->max_keys;
    out->bytes = quota->bytes;
    out->keys = quota->keys;
    out->history_bytes = quota->history_bytes;
}

/* ---- rows ---- */

static bool load_quota(struct quotas *quotas, const Kvd__Command__QuotaRow *row)
{
    struct slice prefix = api_slice(row->quota->prefix);
    struct prefix_quota *quota;

    if (!is_valid_prefix(prefix) || find_exact(quotas, prefix) != NULL ||
        row->n_revisions != row->n_bytes || row->n_bytes > QUOTA_BUCKETS) {
        return false;
    }
    quota = add(quotas, row->number - 1, prefix);
    quota->shown.max_bytes = row->quota->max_bytes;
    quota->shown.max_keys = row->quota->max_keys;
    quota->shown.bytes = row->quota->bytes;
    quota->shown.keys = row->quota->keys;
    quota->shown.history_bytes = quota->history.total = row->quota->history_bytes;
    quota->grace_used = row->grace_used;
    quota->history.n = row->n_bytes;
    for (size_t i = 0; i < row->n_bytes; i++) {
        quota->history.revisions[i] = row->revisions[i];
        quota->history.bytes[i] = row->bytes[i];
    }
    return true;
}

bool quotas_load(struct kv *kv, uint64_t id, struct slice bytes)
{
    Kvd__Command__QuotaRow *row =
        kvd__command__quota_row__unpack(NULL, bytes.len, bytes.ptr);
    size_t slot = id - QUOTAS_FIRST_ID;
    bool good = row != NULL && row->number == slot + 1 && kv->quotas.hashes[slot] == 0 &&
                (row->quota == NULL || load_quota(&kv->quotas, row));

    kv->quotas.hashes[slot] = hash_member(id, bytes);
    if (row != NULL) {
        kvd__command__quota_row__free_unpacked(row, NULL);
    }
    return good;
}

static void store_slot(struct kv *kv, size_t slot)
{
    struct quotas *quotas = &kv->quotas;
    struct prefix_quota *quota = quotas->slots[slot];
    Kvd__Command__QuotaRow row = KVD__COMMAND__QUOTA_ROW__INIT;
    Kvd__V1__Quota encoded;

    row.number = (uint32_t)slot + 1;
    if (quota != NULL) {
        kv_quota_encode(&quota->shown, &encoded);
        row.quota = &encoded;
        row.grace_used = quota->grace_used;
        row.n_revisions = row.n_bytes = quota->history.n;
        row.revisions = quota->history.revisions;
        row.bytes = quota->history.bytes;
        quota->changed = false;
    }
    quotas->hashes[slot] =
        members_write(kv, QUOTAS_FIRST_ID + slot, &row.base, quotas->hashes[slot]);
}

void quotas_store(struct kv *kv)
{
    struct quotas *quotas = &kv->quotas;

    for (size_t i = 0; i < quotas->n && quotas->changed; i++) {
        if (quota_at(quotas, i)->changed) {
            store_slot(kv, quota_at(quotas, i)->slot);
        }
    }
    quotas->changed = false;
}

void quotas_rewrite(struct kv *kv)
{
    for (size_t slot = 0; slot < LIMIT_QUOTAS; slot++) {
        if (kv->quotas.hashes[slot] != 0) {
            store_slot(kv, slot);
        }
    }
}

uint64_t quotas_sum(const struct quotas *quotas)
{
    uint64_t sum = 0;

    for (size_t slot = 0; slot < LIMIT_QUOTAS; slot++) {
        sum += quotas->hashes[slot];
    }
    return sum;
}

void quotas_close(struct quotas *quotas)
{
    for (size_t slot = 0; slot < LIMIT_QUOTAS; slot++) {
        free(quotas->slots[slot]);
    }
    *quotas = (struct quotas){0};
}

/* ---- usage ---- */

uint64_t quotas_live_bytes(const struct key *key)
{
    return key != NULL && key_is_live(key) ? (uint64_t)key->len + key->value_len : 0;
}

void quotas_charge(struct kv *kv, const struct key *old, const struct row *row)
{
    struct prefix_quota *quota = quotas_find(&kv->quotas, row->key);
    uint64_t before = quotas_live_bytes(old);
    uint64_t after = row->number != 0 ? row->key.len + row->value.len : 0;

    if (quota != NULL && before > 0) {
        uint64_t tombstone = after == 0 ? QUOTA_ROW_BYTES + row->key.len : 0;

        quota_history_add(&quota->history, row->rev,
                          QUOTA_ROW_BYTES + before + tombstone);
    }
    for (; quota != NULL; quota = quota->parent) {
        quota->shown.bytes += after - before;
        quota->shown.keys += (uint64_t)(after > 0) - (uint64_t)(before > 0);
        mark_changed(&kv->quotas, quota);
    }
}

void quotas_compacted(struct kv *kv)
{
    for (size_t i = 0; i < kv->quotas.n; i++) {
        struct prefix_quota *quota = quota_at(&kv->quotas, i);
        uint64_t released =
            quota_history_compact(&quota->history, kv->meta.compact_revision);

        if (released > 0) {
            quota->grace_used -= u64_min(quota->grace_used, released);
            mark_changed(&kv->quotas, quota);
        }
    }
}

/* Counts the keys that begin with stored and are charged under their name without its
 * first skip bytes. */
static void count_keys(struct kv *kv, struct slice stored, size_t skip,
                       struct kv_quota *usage)
{
    const struct span span = {.from = stored, .unbounded = true};
    struct index_place place;

    for (struct key *key = index_first(&kv->index, &span, span.from, &place);
         key != NULL && slice_starts_with(key_name(key), stored) && !kv->dead;
         key = index_next(&kv->index, &span, &place)) {
        pause_here(kv);
        if (key_is_live(key) && charged_name(key_name(key)).len + skip == key->len) {
            usage->bytes += quotas_live_bytes(key);
            usage->keys++;
        }
    }
}

/* ---- commands ---- */

static size_t free_slot(const struct quotas *quotas)
{
    size_t slot = 0;

    while (slot < LIMIT_QUOTAS && quotas->slots[slot] != NULL) {
        slot++;
    }
    return slot;
}

static ProtobufCMessage *answer_set(struct kv *kv, const struct kv_quota *quota,
                                    struct reply *reply)
{
    Kvd__V1__SetQuotaResponse *res =
        reply_message(reply, &kvd__v1__set_quota_response__descriptor);
    Kvd__V1__Quota *encoded = reply_message(reply, &kvd__v1__quota__descriptor);

    if (res == NULL || encoded == NULL) {
        return NULL;
    }
    kv_quota_encode(quota, encoded);
    encoded->prefix = reply_bytes(reply, quota->prefix);
    res->quota = encoded;
    res->header = reply_header(reply, kv->meta.revision);
    return &res->base;
}

enum api_status quotas_set(struct kv *kv, const Kvd__Command__Command *command,
                           struct reply *reply, ProtobufCMessage **out)
{
    const Kvd__V1__SetQuotaRequest *req = command->set_quota;
    struct quotas *quotas = &kv->quotas;
    struct slice prefix = api_slice(req->prefix);
    struct prefix_quota *quota = find_exact(quotas, prefix);

    if (kv->meta.version < CLUSTER_VERSION_6) {
        return API_NEEDS_VERSION_6;
    }
    if (!is_valid_prefix(prefix)) {
        return API_QUOTA_PREFIX;
    }
    if (quota == NULL && quotas->n == LIMIT_QUOTAS) {
        return API_TOO_MANY_QUOTAS;
    }
    if (quota == NULL) {
        struct slice forced = kv_lock_forced_key(&kv->command, prefix);
        struct kv_quota usage = {0};

        count_keys(kv, prefix, 0, &usage);
        count_keys(kv, forced, forced.len - prefix.len, &usage);
        quota = add(quotas, free_slot(quotas), prefix);
        quota->shown.bytes = usage.bytes;
        quota->shown.keys = usage.keys;
    }
    if (req->bytes_limit_case != KVD__V1__SET_QUOTA_REQUEST__BYTES_LIMIT__NOT_SET) {
        quota->shown.max_bytes = req->max_bytes;
    }
    if (req->keys_limit_case != KVD__V1__SET_QUOTA_REQUEST__KEYS_LIMIT__NOT_SET) {
        quota->shown.max_keys = req->max_keys;
    }
    mark_changed(quotas, quota);
    *out = answer_set(kv, &quota->shown, reply);
    return API_OK;
}

enum api_status quotas_delete(struct kv *kv, const Kvd__Command__Command *command,
                              struct reply *reply, ProtobufCMessage **out)
{
    struct prefix_quota *quota =
        find_exact(&kv->quotas, api_slice(command->delete_quota->prefix));
    Kvd__V1__DeleteQuotaResponse *res;
    size_t slot;

    if (quota == NULL) {
        return API_QUOTA_NOT_FOUND;
    }
    slot = quota->slot;
    drop(&kv->quotas, quota);
    store_slot(kv, slot);
    res = reply_message(reply, &kvd__v1__delete_quota_response__descriptor);
    if (res != NULL) {
        res->header = reply_header(reply, kv->meta.revision);
    }
    *out = (ProtobufCMessage *)res;
    return API_OK;
}
