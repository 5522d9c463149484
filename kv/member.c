/* A table of encoded messages, and in memory the same with the list that kv_members
 * shows. Some rows have ids that no member has: 0 is the configuration of consensus,
 * the others belong to ages.c, alarm.c, lineage.c, lease_owner.c and quotas.c. What can
 * fail: reading the table at open. */
#include "kv/member.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/bytes.h"
#include "base/check.h"
#include "base/mem.h"
#include "kv/ages.h"
#include "kv/alarm.h"
#include "kv/kv_private.h"
#include "kv/sqlite/hash.h"

#define CONFIGURATION_ID 0

/* Deterministic: fields in the order of their numbers. */
static struct slice encode(const ProtobufCMessage *message)
{
    size_t len = protobuf_c_message_get_packed_size(message);
    uint8_t *bytes = mem_alloc(len);

    protobuf_c_message_pack(message, bytes);
    return slice_of(bytes, len);
}

static uint64_t hash_of(uint64_t id, const ProtobufCMessage *message)
{
    struct slice bytes = encode(message);
    uint64_t hash = hash_member(id, bytes);

    free((void *)bytes.ptr);
    return hash;
}

/* ---- in memory ---- */

static struct kv_member view_of(const Kvd__Command__Member *row)
{
    return (struct kv_member){
        .id = row->id,
        .store_id = row->store_id,
        .name = row->name,
        .client_urls = (const char *const *)row->client_urls,
        .n_client_urls = row->n_client_urls,
        .peer_urls = (const char *const *)row->peer_urls,
        .n_peer_urls = row->n_peer_urls,
        .learner = row->learner,
    };
}

static void list_rows(struct members *m)
{
    m->list = mem_grow(m->list, m->n_rows * sizeof(m->list[0]));
    m->n = 0;
    for (size_t i = 0; i < m->n_rows; i++) {
        if (!m->rows[i]->removed) {
            m->list[m->n++] = view_of(m->rows[i]);
        }
    }
}

/* Of the row with that id, or where it would be. */
static size_t place_of(const struct members *m, uint64_t id)
{
    size_t at = 0;

    while (at < m->n_rows && m->rows[at]->id < id) {
        at++;
    }
    return at;
}

const Kvd__Command__Member *members_row(const struct kv *kv, uint64_t id)
{
    const struct members *m = &kv->members;
    size_t at = place_of(m, id);

    return at < m->n_rows && m->rows[at]->id == id ? m->rows[at] : NULL;
}

/* Both take the message, and return the hash of what it replaces, 0 for nothing. */
static uint64_t keep_row(struct members *m, Kvd__Command__Member *row)
{
    size_t at = place_of(m, row->id);
    uint64_t old = 0;

    if (at < m->n_rows && m->rows[at]->id == row->id) {
        old = hash_of(row->id, &m->rows[at]->base);
        kvd__command__member__free_unpacked(m->rows[at], NULL);
    } else {
        m->n_rows++;
        m->rows = mem_grow(m->rows, m->n_rows * sizeof(m->rows[0]));
        memmove(m->rows + at + 1, m->rows + at,
                (m->n_rows - at - 1) * sizeof(m->rows[0]));
    }
    m->rows[at] = row;
    list_rows(m);
    return old;
}

static uint64_t keep_configuration(struct members *m, Kvd__Command__Configuration *now)
{
    uint64_t old = 0;

    if (m->configuration != NULL) {
        old = hash_of(CONFIGURATION_ID, &m->configuration->base);
        kvd__command__configuration__free_unpacked(m->configuration, NULL);
    }
    m->configuration = now;
    return old;
}

/* False: it cannot be decoded. */
static bool keep(struct members *m, uint64_t id, struct slice bytes, uint64_t *old)
{
    void *message =
        id == CONFIGURATION_ID
            ? (void *)kvd__command__configuration__unpack(NULL, bytes.len, bytes.ptr)
            : (void *)kvd__command__member__unpack(NULL, bytes.len, bytes.ptr);

    if (message != NULL) {
        *old = id == CONFIGURATION_ID ? keep_configuration(m, message)
                                      : keep_row(m, message);
    }
    return message != NULL;
}

/* ---- in the database ---- */

static bool load_row(struct kv *kv, uint64_t id, struct slice bytes)
{
    uint64_t old;

    switch (id) {
    case AGES_ID:
        return ages_load(kv, bytes);
    case ALARMS_ID:
        return alarm_load(kv, bytes);
    case LINEAGE_ID:
        return lineage_load(kv, bytes);
    case LEASE_OWNERSHIP_ID:
        return lease_ownership_load(kv, bytes);
    default:
        return quotas_own_row(id) ? quotas_load(kv, id, bytes)
                                  : keep(&kv->members, id, bytes, &old);
    }
}

int members_open(struct kv *kv, struct err *err)
{
    sqlite3_stmt *stmt = kv->db.stmts[DB_MEMBER_LOAD];
    int rc = 0;
    int step;

    while ((step = sqlite3_step(stmt)) == SQLITE_ROW) {
        if (!load_row(kv, (uint64_t)sqlite3_column_int64(stmt, 0), db_blob(stmt, 1))) {
            rc = err_set(err, ERR_CORRUPT,
                         "a row of the member table is damaged;"
                         " re-seed this member");
            break;
        }
    }
    if (rc == 0 && step != SQLITE_DONE) {
        rc = db_error(&kv->db, err, "read the members");
    }
    sqlite3_reset(stmt);
    return rc;
}

void members_close(struct kv *kv)
{
    struct members *m = &kv->members;

    for (size_t i = 0; i < m->n_rows; i++) {
        kvd__command__member__free_unpacked(m->rows[i], NULL);
    }
    if (m->configuration != NULL) {
        kvd__command__configuration__free_unpacked(m->configuration, NULL);
    }
    free(m->rows);
    free(m->list);
    *m = (struct members){0};
}

static void write_row(struct kv *kv, uint64_t id, struct slice bytes)
{
    tail_add_statement(&kv->storage->tail,
                       (struct tail_statement){DB_MEMBER_STORE, 1, {(int64_t)id}, bytes});
}

uint64_t members_write(struct kv *kv, uint64_t id, const ProtobufCMessage *message,
                       uint64_t old)
{
    struct slice bytes = encode(message);
    uint64_t hash = hash_member(id, bytes);

    write_row(kv, id, bytes);
    kv->meta.state_sum += hash - old;
    free((void *)bytes.ptr);
    return hash;
}

static void store(struct kv *kv, uint64_t id, const ProtobufCMessage *message)
{
    struct slice bytes = encode(message);
    uint64_t old = 0;

    write_row(kv, id, bytes);
    CHECK(keep(&kv->members, id, bytes, &old));
    kv->members.changes++;
    kv->meta.state_sum += hash_member(id, bytes) - old;
    free((void *)bytes.ptr);
}

void members_put(struct kv *kv, const Kvd__Command__Member *row)
{
    store(kv, row->id, &row->base);
}

/* Of the members and the configuration. */
static uint64_t sum_rows(const struct members *m)
{
    uint64_t sum = 0;

    if (m->configuration != NULL) {
        sum += hash_of(CONFIGURATION_ID, &m->configuration->base);
    }
    for (size_t i = 0; i < m->n_rows; i++) {
        sum += hash_of(m->rows[i]->id, &m->rows[i]->base);
    }
    return sum;
}

void members_clear(struct kv *kv)
{
    uint64_t changes = kv->members.changes;
    const struct tail_statement clear = {
        .which = DB_MEMBER_CLEAR,
        .n_numbers = 3,
        .numbers = {(int64_t)AGES_ID, (int64_t)ALARMS_ID, (int64_t)LINEAGE_ID}};

    kv->meta.state_sum -= sum_rows(&kv->members);
    members_close(kv);
    kv->members.changes = changes + 1;
    tail_add_statement(&kv->storage->tail, clear);
}

void members_configure(struct kv *kv, uint64_t index, struct slice payload)
{
    Kvd__Command__Configuration now = KVD__COMMAND__CONFIGURATION__INIT;

    now.index = index;
    now.payload =
        (ProtobufCBinaryData){.len = payload.len, .data = (uint8_t *)payload.ptr};
    store(kv, CONFIGURATION_ID, &now.base);
}

uint64_t members_sum(const struct kv *kv)
{
    return sum_rows(&kv->members) + kv->ages.hash + kv->alarms.hash + kv->lineage.hash +
           kv->ownership.hash + quotas_sum(&kv->quotas);
}

/* ---- shown ---- */

size_t kv_members(const struct kv *kv, const struct kv_member **out)
{
    *out = kv->members.list;
    return kv->members.n;
}

const struct kv_member *kv_member(const struct kv *kv, uint64_t id)
{
    for (size_t i = 0; i < kv->members.n; i++) {
        if (kv->members.list[i].id == id) {
            return &kv->members.list[i];
        }
    }
    return NULL;
}

bool kv_member_was_removed(const struct kv *kv, uint64_t id)
{
    const Kvd__Command__Member *row = members_row(kv, id);

    return row != NULL && row->removed;
}

void kv_configuration(const struct kv *kv, struct slice *bytes, uint64_t *index)
{
    const Kvd__Command__Configuration *last = kv->members.configuration;

    *bytes = last != NULL ? api_slice(last->payload) : (struct slice){0};
    *index = last != NULL ? last->index : 0;
}

uint64_t kv_members_changes(const struct kv *kv)
{
    return kv->members.changes;
}
