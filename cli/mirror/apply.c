/* A transaction that is refused as too large is retried without the position, which gives
 * it the size of the source's transaction, and then in halves. The last resort is a plain
 * put, for a value that fills a whole request. */
#include "cli/mirror/apply.h"

#include "cli/mirror/state.h"

static void add_change(struct kvd_txn *txn, const struct change *change)
{
    struct kvd_put_options options = {.lease = change->lease};

    if (change->deleted) {
        kvd_txn_delete(txn, KVD_THEN, key_of_slice(change->key), NULL);
    } else {
        kvd_txn_put(txn, KVD_THEN, bytes_of_slice(change->key),
                    bytes_of_slice(change->value), &options);
    }
}

static int commit(struct mirror *m, const struct change *changes, size_t n,
                  const struct mark *mark, struct err *err)
{
    struct kvd_txn *txn = kvd_txn_new();
    int rc;

    for (size_t i = 0; i < n; i++) {
        add_change(txn, &changes[i]);
    }
    rc = state_commit(m, txn, mark, err);
    kvd_txn_free(txn);
    return rc;
}

static int put_alone(struct mirror *m, const struct change *change, struct err *err)
{
    struct kvd_put_options options = {.timeout_ms = SIDE_DATA_MS, .lease = change->lease};
    struct kvd_error why;
    int rc = kvd_put(m->to.kvd, bytes_of_slice(change->key),
                     bytes_of_slice(change->value), &options, NULL, &why);

    return rc != 0 ? side_fail(&m->to, rc, &why, err) : 0;
}

int apply_changes(struct mirror *m, const struct change *changes, size_t n,
                  struct err *err)
{
    int rc = n > 0 ? commit(m, changes, n, NULL, err) : 0;

    if (rc != SIDE_TOO_BIG) {
        return rc;
    }
    if (n == 1) {
        return put_alone(m, changes, err);
    }
    rc = apply_changes(m, changes, n / 2, err);
    return rc == 0 ? apply_changes(m, changes + n / 2, n - n / 2, err) : rc;
}

int apply_revisions(struct mirror *m, struct batch *batch, int64_t revision,
                    struct err *err)
{
    struct mark mark = m->mark;
    int rc;

    mark.revision = revision;
    rc = commit(m, batch->changes, batch->n, &mark, err);
    if (rc != SIDE_TOO_BIG) {
        return rc;
    }
    mark = m->mark;
    mark.state = MARK_AHEAD;
    rc = state_save(m, &mark, err);
    rc = rc == 0 ? apply_changes(m, batch->changes, batch->n, err) : rc;
    mark.state = MARK_EXACT;
    mark.revision = revision;
    return rc == 0 ? state_save(m, &mark, err) : rc;
}
