/* Reads of the current state beside writes and compactions. */
#include "kv/pin.h"

#include "tests/sim/world/sim_rng.h"
#include "tests/unit/kv/fixture.h"

#define N_KEYS    (3 * LIMIT_RANGE_FETCH)
#define N_READERS 4

static struct fixture fx;
static int values[N_KEYS]; /* the model; 0: deleted */

struct reader {
    struct kv_scan *scan;
    struct arena arena;
    bool is_txn;
    bool has_begun; /* a transaction chooses its revision in its first step */
    int expected[N_KEYS];
};

static void set(int number, int value)
{
    char key[16];
    char text[16];

    snprintf(key, sizeof(key), "k%05d", number);
    snprintf(text, sizeof(text), "%d", value);
    if (value != 0) {
        put(&fx, key, text);
    } else {
        remove_keys(&fx, key, NULL);
    }
    values[number] = value;
}

static void setup(void)
{
    fixture_open(&fx);
    for (int i = 0; i < N_KEYS; i++) {
        set(i, 1);
    }
}

static void teardown(void)
{
    fixture_close(&fx);
}

TestSuite(pin, .init = setup, .fini = teardown);

static void begin(struct reader *reader, bool is_txn)
{
    void *none[] = {NULL};
    void *ops[] = {op_get(&fx, "k", "l"), NULL};
    Etcdserverpb__RangeResponse *range = NULL;
    Etcdserverpb__TxnResponse *txn = NULL;

    *reader = (struct reader){.is_txn = is_txn, .has_begun = !is_txn};
    arena_init(&reader->arena, 16 * MIB);
    cr_assert_eq(API_OK, is_txn ? kv_txn_read(fx.kv, txn_new(&fx, none, ops, none),
                                              &reader->arena, &txn, &reader->scan)
                                : kv_range(fx.kv, range_new(&fx, "k", "l"),
                                           &reader->arena, &range, &reader->scan));
    cr_assert_not_null(reader->scan);
    memcpy(reader->expected, values, sizeof(values));
}

static void check(const struct reader *reader, const Etcdserverpb__RangeResponse *res)
{
    size_t n = 0;

    for (int i = 0; i < N_KEYS; i++) {
        char text[16];

        if (reader->expected[i] != 0) {
            snprintf(text, sizeof(text), "%d", reader->expected[i]);
            cr_assert_lt(n, res->n_kvs);
            cr_assert(slice_eq(slice_of(res->kvs[n]->value.data, res->kvs[n]->value.len),
                               slice_str(text)));
            n++;
        }
    }
    cr_assert_eq(n, res->n_kvs);
}

/* Returns the status of a read that has ended, or -1. */
static int step(struct reader *reader)
{
    enum api_status status = API_OK;
    ProtobufCMessage *res = NULL;

    if (!reader->has_begun) {
        memcpy(reader->expected, values, sizeof(values));
        reader->has_begun = true;
    }
    if (kv_scan_step(reader->scan, &status, &res) == 0) {
        return -1;
    }
    kv_scan_close(reader->scan);
    reader->scan = NULL;
    if (status == API_OK) {
        check(reader,
              reader->is_txn
                  ? ((Etcdserverpb__TxnResponse *)res)->responses[0]->response_range
                  : (Etcdserverpb__RangeResponse *)res);
    }
    arena_close(&reader->arena);
    return (int)status;
}

static void run_upkeep(uint64_t after_ms)
{
    for (int i = 0; i < 20; i++) {
        fixture_turn(&fx, i == 0 ? after_ms : 0);
    }
}

static uint64_t n_versions(void)
{
    struct kv_stats stats;

    kv_get_stats(fx.kv, &stats);
    return stats.versions;
}

Test(pin, overlapping_reads_return_their_revision_and_compaction_keeps_up)
{
    static struct reader readers[N_READERS];
    struct sim_rng rng = {3};
    int n_done = 0;

    for (int round = 0; round < 600; round++) {
        struct reader *reader = &readers[round % N_READERS];

        if (reader->scan != NULL) {
            int status = step(reader);

            cr_assert_leq(status, API_OK, "%s", api_status_text(status));
            n_done += status == API_OK;
        } else if (round < 500 && sim_rng_chance(&rng, 500000)) {
            begin(reader, sim_rng_chance(&rng, 500000));
        }
        for (int i = 0; i < 5; i++) {
            set((int)sim_rng_between(&rng, 0, N_KEYS - 1), i == 0 ? 0 : round + 2);
        }
        cr_assert_eq(run_compact(&fx, kv_revision(fx.kv)), API_OK);
        run_upkeep(0);
        cr_assert_lt(n_versions(), N_KEYS + 300);
    }
    cr_assert_gt(n_done, 40);
    cr_assert(kv_compaction_done(fx.kv));
    fixture_reopen(&fx);
}

Test(pin, a_stalled_read_delays_compaction_only_up_to_the_limit)
{
    static struct reader reader;

    begin(&reader, false);
    set(N_KEYS - 1, 2);
    cr_assert_eq(run_compact(&fx, kv_revision(fx.kv)), API_OK);
    run_upkeep(0);
    run_upkeep(PIN_LIMIT_MS - 1);
    cr_assert_not(kv_compaction_done(fx.kv));

    run_upkeep(1);

    cr_assert(kv_compaction_done(fx.kv));
    cr_assert_eq(step(&reader), API_TIMEOUT);
}

Test(pin, a_stalled_read_yields_when_half_of_the_free_quota_is_used)
{
    static struct reader reader;

    begin(&reader, false);
    kv_pins_observe_room(fx.kv, 0); /* it delays nothing yet */
    set(N_KEYS - 1, 2);
    cr_assert_eq(run_compact(&fx, kv_revision(fx.kv)), API_OK);
    run_upkeep(0);
    kv_pins_observe_room(fx.kv, 1000);
    kv_pins_observe_room(fx.kv, 501);
    run_upkeep(0);
    cr_assert_not(kv_compaction_done(fx.kv));

    kv_pins_observe_room(fx.kv, 500);
    run_upkeep(0);

    cr_assert(kv_compaction_done(fx.kv));
    cr_assert_eq(step(&reader), API_TIMEOUT);
}
