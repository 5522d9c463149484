/* The files of a release, before anybody reads it. Happy path: the first transaction
 * brings the note of how many there will be, on the condition that the prefix is unused.
 *
 * Files that no ordinary request could hold come first, the largest at the front, each in
 * a transaction of its own: so a server that does not take them refuses before anything
 * is written. A server that takes less than others gets smaller transactions. */
#include "cli/release/import.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/lib/refusal.h"
#include "cli/print/key_range.h"
#include "cli/print/progress.h"

#define BATCH_TRIES 3 /* of one whose outcome is not known: its puts may be repeated */

struct place {
    size_t file;
    uint64_t size; /* 0: it goes with others */
};

struct batches {
    struct storing *storing;
    struct place *places;
    size_t next;
    size_t ops_max, bytes_max;
};

static int large_first(const void *a, const void *b)
{
    const struct place *left = a;
    const struct place *right = b;

    if (left->size != right->size) {
        return left->size > right->size ? -1 : 1;
    }
    return (left->file > right->file) - (left->file < right->file);
}

static struct place *places_of(const struct tree *tree)
{
    struct place *places = mem_alloc(tree->n * sizeof(*places));

    for (size_t i = 0; i < tree->n; i++) {
        bool large = tree->files[i].size + 2 * TXN_BUILD_ENVELOPE > LIMIT_REQUEST_BYTES;

        places[i] = (struct place){i, large ? tree->files[i].size : 0};
    }
    qsort(places, tree->n, sizeof(*places), large_first);
    return places;
}

/* Puts of the next files: as many as fit, and at least one. */
static int fill(struct batches *b, struct txn_build *txn, size_t *n, struct err *err)
{
    const struct storing *storing = b->storing;
    const struct tree *tree = storing->import->tree;

    for (*n = 0; b->next + *n < tree->n; (*n)++) {
        const struct place *place = &b->places[b->next + *n];
        const struct tree_file *file = &tree->files[place->file];
        struct slice key = import_key(storing->release, file, txn->arena);
        struct slice content;
        int rc;

        if (*n > 0 &&
            (place->size > 0 || !txn_build_fits(txn, key.len, (size_t)file->size, 0))) {
            return 0;
        }
        rc = contents_read(storing->contents, tree, place->file, txn->arena, &content,
                           err);
        if (rc != 0) {
            return rc;
        }
        txn_build_put(txn, key, content);
        if (place->size > 0) {
            (*n)++;
            return 0;
        }
    }
    return 0;
}

/* Conditions count only the first time: puts may be repeated. */
static int send(struct storing *storing, struct txn_build *txn, struct err *err)
{
    Etcdserverpb__TxnResponse *res;
    int rc = 0;

    for (int i = 0; i < BATCH_TRIES; i++) {
        rc = client_call(storing->import->client, &client_txn, &txn->request.base,
                         txn->arena, &res, err);
        if (rc != ERR_UNKNOWN) {
            break;
        }
        txn->request.n_compare = 0;
    }
    if (rc != 0) {
        return rc;
    }
    storing->revision = res->header != NULL ? res->header->revision : 0;
    return res->succeeded
               ? 0
               : err_set(err, ERR_EXISTS,
                         "another client is storing %.*s; choose another --release-id",
                         (int)storing->release.len, (const char *)storing->release.ptr);
}

static void begin(struct batches *b, struct txn_build *txn)
{
    struct storing *storing = b->storing;
    struct key_range range = key_range_of_prefix(storing->release, txn->arena);

    txn->ops_max = b->ops_max;
    txn->bytes_max = b->bytes_max;
    if (b->next == 0 && !storing->begun) {
        txn_build_if_empty(txn, storing->release,
                           slice_of(range.range_end.data, range.range_end.len));
        txn_build_put(txn, release_note_key(storing->release, txn->arena), storing->note);
    }
}

static int file_too_large(const struct batches *b, struct err *err)
{
    const struct tree *tree = b->storing->import->tree;
    const struct tree_file *file = &tree->files[b->places[b->next].file];
    char *path = tree_path_text(tree, file->path);

    err_set(err, ERR_TOO_BIG,
            "%s has %" PRIu64 " bytes, which exceeds the cluster's request size limit "
            "(--max-request-bytes)",
            path, file->size);
    free(path);
    return ERR_TOO_BIG;
}

static int store_batch(struct batches *b, struct err *err)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct txn_build txn;
    size_t n;
    int rc;

    txn_build_init(&txn, &arena);
    begin(b, &txn);
    rc = fill(b, &txn, &n, err);
    rc = rc == 0 ? send(b->storing, &txn, err) : rc;
    if (refusal_txn_too_large(rc, err->text)) {
        b->ops_max = txn.request.n_success / 2;
        b->bytes_max = txn.bytes / 2;
        rc = n > 1 ? 0 : file_too_large(b, err);
        n = 0;
    }
    b->next += rc == 0 ? n : 0;
    arena_close(&arena);
    return rc;
}

int import_store(struct storing *storing, struct err *err)
{
    const struct tree *tree = storing->import->tree;
    struct batches b = {.storing = storing,
                        .places = places_of(tree),
                        .ops_max = LIMIT_TXN_OPS,
                        .bytes_max = LIMIT_REQUEST_BYTES};
    struct progress progress;
    int rc = 0;

    progress_start(&progress, "storing", tree->n);
    while (rc == 0 && b.next < tree->n) {
        rc = store_batch(&b, err);
        progress_show(&progress, b.next);
    }
    progress_stop(&progress);
    free(b.places);
    return rc;
}
