/* Rows are found by their position in a batch, because seq has no gaps here. Nothing can
 * fail. */
#include "kv/sqlite/tail.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"

struct tail_row {
    const struct key *key;
    int64_t prev;
    const struct row *rest; /* shared by consecutive tombstones of one revision */
};

static struct tail_batch *open_batch(struct tail *tail)
{
    struct tail_batch *batch = tail->last;

    if (batch == NULL || batch->sealed) {
        batch = mem_zero(sizeof(*batch));
        batch->first_seq = tail->seq + 1;
        arena_init(&batch->arena, SIZE_MAX);
        buf_init(&batch->requests, SIZE_MAX / 2);
        *(tail->last != NULL ? &tail->last->next : &tail->first) = batch;
        tail->last = batch;
    }
    return batch;
}

static void count(struct tail *tail, size_t bytes)
{
    tail->last->bytes += TAIL_ROW_BYTES + bytes;
    tail->bytes += TAIL_ROW_BYTES + bytes;
}

/* Empty text must not be NULL, which SQLite would store as such. */
static struct slice copy(struct tail_batch *batch, struct slice bytes)
{
    return bytes.len > 0 ? arena_dup(&batch->arena, bytes)
                         : slice_of(bytes.ptr != NULL ? "" : NULL, 0);
}

/* One revision has one author. */
static const struct row *copy_rest(struct tail_batch *batch, const struct row *row)
{
    const struct row *before =
        batch->n_rows > 0 ? batch->rows[batch->n_rows - 1].rest : NULL;
    struct row *rest;

    if (before != NULL && before->number == 0 && row->number == 0 &&
        before->rev == row->rev) {
        return before;
    }
    rest = arena_alloc(&batch->arena, sizeof(*rest));
    *rest = *row;
    rest->author.user = copy(batch, row->author.user);
    rest->author.address = copy(batch, row->author.address);
    rest->value = copy(batch, row->value);
    return rest;
}

void tail_add_row(struct tail *tail, const struct key *key, const struct row *row)
{
    struct tail_batch *batch = open_batch(tail);
    const struct row *rest = copy_rest(batch, row);

    CHECK(row->seq == tail->seq + 1);
    tail->seq = row->seq;
    batch->rows = array_grow_pow2(batch->rows, batch->n_rows, sizeof(batch->rows[0]));
    batch->rows[batch->n_rows++] = (struct tail_row){key, row->prev, rest};
    batch->is_urgent = true;
    count(tail, row_space_variable(row));
    batch->charged += ROW_SPACE_OVERHEAD + row_space_variable(row);
    tail->charged += ROW_SPACE_OVERHEAD + row_space_variable(row);
}

void tail_add_statement(struct tail *tail, struct tail_statement statement)
{
    struct tail_batch *batch = open_batch(tail);

    statement.blob = copy(batch, statement.blob);
    batch->statements =
        array_grow_pow2(batch->statements, batch->n_statements, sizeof(statement));
    batch->statements[batch->n_statements++] = statement;
    batch->is_urgent |=
        statement.which != DB_LEASE_APPEND && statement.which != DB_LEASE_REMOVE;
    count(tail, statement.blob.len);
}

uint8_t *tail_add_requests(struct tail *tail, size_t len, bool continues)
{
    struct tail_batch *batch = open_batch(tail);
    uint8_t *room;

    if (!continues) {
        buf_clear(&batch->requests);
    }
    room = buf_reserve(&batch->requests, len);
    buf_commit(&batch->requests, len);
    count(tail, len);
    return room;
}

void tail_commit(struct tail *tail, const struct tail_point *point)
{
    struct tail_batch *batch = open_batch(tail);

    CHECK(point->meta.seq == tail->seq);
    batch->point = *point;
    batch->n_committed_statements = batch->n_statements;
    batch->has_commit = true;
    batch->sealed = batch->bytes >= TAIL_BATCH_BYTES;
}

void tail_batch_get(const struct tail_batch *batch, int64_t seq, struct row *row)
{
    const struct tail_row *found = &batch->rows[seq - batch->first_seq];

    *row = *found->rest;
    row->key = key_name(found->key);
    if (row->seq != seq) {
        row->seq = seq;
        row->prev = found->prev;
        row->hash = hash_row(row);
    }
}

void tail_get(const struct tail *tail, int64_t seq, struct row *row)
{
    const struct tail_batch *batch = tail->first;

    CHECK(batch != NULL && seq >= batch->first_seq && seq <= tail->seq);
    while (seq >= batch->first_seq + (int64_t)batch->n_rows) {
        batch = batch->next;
    }
    tail_batch_get(batch, seq, row);
}

void tail_drop_first(struct tail *tail)
{
    struct tail_batch *batch = tail->first;

    tail->first = batch->next;
    tail->last = batch->next != NULL ? tail->last : NULL;
    tail->bytes -= batch->bytes;
    tail->charged -= batch->charged;
    arena_close(&batch->arena);
    buf_close(&batch->requests);
    free(batch->rows);
    free(batch->statements);
    free(batch);
}
