/* Only one page and one batch of values are in memory. Batches do not end with pages, so
 * that a source that fits in one transaction is written atomically. */
#include "cli/cmd/transfer.h"

#include <stdlib.h>

#include "base/limits.h"
#include "cli/errors.h"
#include "cli/history/key_cursor.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "cli/release/lock_state.h"

#define KEY_SHOWN 120

struct batch {
    struct transfer_key keys[LIMIT_TXN_OPS];
    size_t n;
    struct arena arena;
};

static int read_page(void *owner, Etcdserverpb__RangeRequest request, struct arena *arena,
                     Etcdserverpb__RangeResponse **out, struct err *err)
{
    struct transfer *transfer = owner;
    int rc;

    request.revision = transfer->revision;
    rc = client_call(transfer->client, &client_range, &request.base, arena, out, err);
    if (rc == 0 && transfer->revision == 0 && (*out)->header != NULL) {
        transfer->revision = (*out)->header->revision;
        transfer->progress.total = (uint64_t)(*out)->count;
    }
    return rc;
}

static void add_key(const struct transfer *transfer, struct batch *batch,
                    const Mvccpb__KeyValue *kv)
{
    size_t len = transfer->source.len;
    struct slice rest = slice_of(kv->key.data + len, kv->key.len - len);

    batch->keys[batch->n++] = (struct transfer_key){
        .source = arena_dup(&batch->arena, api_slice(kv->key)),
        .target = slice_join(transfer->target, rest, &batch->arena),
        .value = arena_dup(&batch->arena, api_slice(kv->value)),
    };
}

/* The batch is empty at the end of the source. */
static int fill(struct transfer *transfer, struct key_cursor *cursor, struct batch *batch,
                struct err *err)
{
    batch->n = 0;
    arena_reset(&batch->arena);
    while (batch->n < LIMIT_TXN_OPS && batch->arena.used < PAGE_BYTES) {
        const Mvccpb__KeyValue *kv;
        bool skip;
        int rc = key_cursor_next(cursor, &kv, err);

        if (rc != 0 || kv == NULL) {
            return rc;
        }
        rc = transfer_check_source(transfer, kv, &skip, err);
        if (rc != 0) {
            return rc;
        }
        if (skip) {
            transfer->skipped++;
        } else {
            add_key(transfer, batch, kv);
        }
    }
    return 0;
}

int transfer_scan(struct transfer *transfer, transfer_batch_cb take, void *owner,
                  struct err *err)
{
    struct batch batch = {.arena = {.max = LIMIT_CLIENT_ARENA}};
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct key_range range = {.key = api_bytes(transfer->source)};
    struct key_cursor cursor;
    int rc = 0;

    if (slice_ends_with(transfer->source, "/")) {
        range = key_range_of_prefix(transfer->source, &arena);
    }
    transfer->skipped = 0;
    key_cursor_open(&cursor, read_page, transfer, range, PAGE_BYTES);
    while (rc == 0 && (rc = fill(transfer, &cursor, &batch, err)) == 0 && batch.n > 0) {
        progress_show(&transfer->progress, transfer->done);
        rc = take(owner, batch.keys, batch.n, err);
    }
    progress_stop(&transfer->progress);
    key_cursor_close(&cursor);
    arena_close(&arena);
    arena_close(&batch.arena);
    return rc;
}

int transfer_check_source(const struct transfer *transfer, const Mvccpb__KeyValue *kv,
                          bool *skip, struct err *err)
{
    *skip = lock_state_is_leased_or_record(api_slice(kv->key), key_state_of_message(kv));
    if (!*skip || transfer->options->skip_leased) {
        return 0;
    }
    return transfer_fail(err, ERR_UNSAFE, api_slice(kv->key),
                         kv->lease != 0 ? "has a lease, as locks and registrations do; "
                                          "--skip-leased leaves such keys in place"
                                        : "may be the record of a --once-per job; "
                                          "--skip-leased leaves such keys in place");
}

int transfer_check_target(struct slice key, enum recover_outcome outcome, struct err *err)
{
    if (outcome == RECOVER_KEPT) {
        return transfer_fail(err, ERR_EXISTS, key,
                             "has another value; --overwrite replaces it");
    }
    if (outcome == RECOVER_LOCK) {
        return transfer_fail(err, ERR_UNSAFE, key,
                             "has a lease or may be the record of a --once-per job, so "
                             "it cannot be replaced; choose another target");
    }
    return 0;
}

int transfer_fail(struct err *err, int rc, struct slice key, const char *problem)
{
    char *name = plain_text(key, KEY_SHOWN);

    err_set(err, rc, "%s %s", name, problem);
    free(name);
    return rc;
}
