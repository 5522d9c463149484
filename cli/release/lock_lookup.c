/* A name alone never makes a key a lock's state: files are also named after hashes. */
#include "cli/release/lock_lookup.h"

#include <stdlib.h>

#include "base/limits.h"
#include "cli/lib/refusal.h"
#include "cli/print/key_range.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "cli/release/last_writer.h"
#include "lock.pb-c.h"

#define GENERATED_LEASE_MIN (INT64_C(1) << 52) /* 14 hex digits, unlike list indexes */
#define RECORD_MARK         0x6b6c6f63         /* LockRecord.mark in lock.proto */
#define KEY_SHOWN           100

static bool names_generated_lease(struct slice key)
{
    return lock_state_named_lease(key) >= GENERATED_LEASE_MIN;
}

/* kvd's lock service marks its values. Elections and etcd's clients do not. */
static bool has_lock_mark(struct slice value)
{
    Kvd__V1__LockRecord *record =
        kvd__v1__lock_record__unpack(NULL, value.len, value.ptr);
    bool marked = record != NULL && record->mark == RECORD_MARK;

    kvd__v1__lock_record__free_unpacked(record, NULL);
    return marked;
}

struct stored_key {
    bool exists;
    enum lock_state state; /* that its deletion would damage */
};

/* rev 0 means now. */
static int read_key(struct client *client, struct slice key, int64_t rev,
                    struct stored_key *out, struct err *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const Etcdserverpb__RangeResponse *res;
    int rc;

    request.key = api_bytes(key);
    request.revision = rev;
    rc = client_call(client, &client_range, &request.base, &arena, &res, err);
    if (rc == 0) {
        struct key_state now = key_state_of_message(res->n_kvs > 0 ? res->kvs[0] : NULL);

        *out = (struct stored_key){now.exists, lock_state_check(key, now, KEY_ABSENT)};
    }
    arena_close(&arena);
    return rc;
}

/* Reads the version before the key's deletion, if the history has it. */
static int read_deleted(struct session *session, struct slice key, struct stored_key *out,
                        struct err *err)
{
    struct last_writer_source source = {.session = session};
    struct key_range range = {.key = api_bytes(key)};
    struct last_writer writer;
    int64_t deleted = 0;
    int rc = last_writer_of_range(&source, &range, 0, &deleted, &writer, err);

    if (rc != 0 || deleted == 0) {
        return rc;
    }
    rc = read_key(session_client(session), key, deleted - 1, out, err);
    return rc != 0 && refusal_in(err) == REFUSAL_COMPACTED ? 0 : rc;
}

int lock_lookup_listed(struct client *client, const Etcdserverpb__RangeResponse *page,
                       size_t i, enum lock_state *out, struct err *err)
{
    struct slice key = api_slice(page->kvs[i]->key);
    struct stored_key stored = {
        .state = lock_state_check(key, key_state_of_message(page->kvs[i]), KEY_ABSENT)};
    int rc = 0;

    /* Older servers list keys without their leases. */
    if (stored.state == LOCK_STATE_NONE &&
        (lock_state_has_period_name(key) || names_generated_lease(key))) {
        rc = read_key(client, key, 0, &stored, err);
    }
    *out = stored.state;
    return rc;
}

int lock_lookup_exported(struct session *session, struct slice key, struct slice value,
                         int64_t *lease, struct err *err)
{
    struct stored_key stored = {0};
    int rc;

    *lease = lock_state_named_lease(key);
    if (*lease == 0 || has_lock_mark(value)) {
        return 0;
    }
    *lease = 0;
    if (!names_generated_lease(key)) {
        return 0;
    }
    rc = read_key(session_client(session), key, 0, &stored, err);
    if (rc == 0 && !stored.exists) {
        rc = read_deleted(session, key, &stored, err);
    }
    if (rc != 0) {
        return rc;
    }
    if (stored.state == LOCK_STATE_ENTRY) {
        *lease = lock_state_named_lease(key);
    } else if (!stored.exists && value.len == 0) {
        char *name = plain_text(key, KEY_SHOWN);

        fprintf(stderr,
                "warning: %s looks like an exported lock entry; if it is one, delete the "
                "key, because etcd clients would wait for it forever\n",
                name);
        free(name);
    }
    return 0;
}
