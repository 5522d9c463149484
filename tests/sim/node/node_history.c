#include "tests/sim/node/node_history.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "tests/checkers/revision_order.h"
#include "tests/sim/node/node_client.h"

/* The part of the chronicle that the history is about. */
static struct event *history_events(const struct chronicle *chronicle, size_t *n)
{
    struct event *events = mem_alloc((chronicle->n_changes + 1) * sizeof(*events));

    *n = 0;
    for (size_t i = 0; i < chronicle->n_changes; i++) {
        const struct change *change = &chronicle->changes[i];
        struct event event = {.revision = change->revision,
                              .create_revision = change->create_revision,
                              .version = change->version};

        if (node_client_key(chronicle_name(chronicle, change->key), &event.key)) {
            event.value = change->deleted ? 0 : node_client_value(change->value);
            events[(*n)++] = event;
        }
    }
    return events;
}

/* Writes whose answer never came and that the store does not hold did not happen: that
 * revision_order.c has nothing against the store's own order is known by then. Without
 * this many unknown ones would make the judgement too hard. */
static void refuse_unwritten(struct history *history, uint64_t last_value,
                             const struct event *events, size_t n_events,
                             uint64_t *n_unknown)
{
    bool *written = mem_zero(last_value + 1);

    for (size_t i = 0; i < n_events; i++) {
        if (events[i].value <= last_value) {
            written[events[i].value] = true;
        }
    }
    for (size_t i = 0; i < history->n; i++) {
        struct op *op = &history->ops[i];

        if ((op->outcome == OP_UNKNOWN || op->outcome == OP_PENDING) &&
            (op->kind == OP_WRITE || op->kind == OP_CAS) && !written[op->value]) {
            op->outcome = OP_REFUSED;
            ++*n_unknown;
        }
    }
    free(written);
}

int node_history_check(struct history *history, const struct chronicle *chronicle,
                       uint64_t last_value, uint64_t *n_unknown, struct err *err)
{
    size_t n_events;
    struct event *events = history_events(chronicle, &n_events);
    uint32_t key = 0;
    size_t stuck = 0;
    enum linear_verdict verdict;
    int rc = revision_order_check(history, events, n_events, chronicle->last, NULL, err);

    if (rc == 0) {
        refuse_unwritten(history, last_value, events, n_events, n_unknown);
    }
    free(events);
    if (rc != 0) {
        return rc;
    }
    verdict = linear_check(history, &key, &stuck);
    if (verdict == LINEAR_YES) {
        return 0;
    }
    return err_set(err, ERR_CORRUPT,
                   "key %" PRIu32 " is %s (operation %zu, at %" PRIu64 ")", key,
                   verdict == LINEAR_NO ? "not linearizable" : "too hard to judge", stuck,
                   history->ops[stuck].invoked);
}
