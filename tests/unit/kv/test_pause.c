/* Entries applied in parts, with reads, kills and restarts in between, yield the same
 * state hashes, replies and events as entries applied at once. No read sees a partly
 * applied command. */
#include "base/buf.h"
#include "kv/watch/watch.h"
#include "tests/unit/kv/model.h"
#include "tests/unit/kv/workload.h"

enum { ENTRIES = 1200, BEHIND = 8 };

/* A store, its replies, and a watch of all its keys. */
struct side {
    struct fixture fx;
    struct buf replies;
    struct buf events;
    struct watch watch;
    int64_t told; /* events up to this revision */
};

static struct side whole;
static struct side parted;
static struct model m;

static void ignore(struct watch *watch)
{
}

static void watch_all(struct side *side)
{
    const struct watch_options options = {.key = slice_str("k"),
                                          .range_end = slice_str("l"),
                                          .start = side->told + 1,
                                          .flags = WATCH_PREV_KV};

    side->watch = (struct watch){.woken = ignore};
    cr_assert(watch_add(side->fx.kv, &side->watch, &options));
}

static void side_open(struct side *side)
{
    memset(side, 0, sizeof(*side));
    fixture_open(&side->fx);
    side->replies = (struct buf)BUF_INIT(GIB);
    side->events = (struct buf)BUF_INIT(GIB);
    side->told = 1;
    watch_all(side);
}

static void side_close(struct side *side)
{
    watch_remove(side->fx.kv, &side->watch);
    fixture_close(&side->fx);
    buf_close(&side->replies);
    buf_close(&side->events);
}

static void open_both(void)
{
    side_open(&whole);
    side_open(&parted);
    model_init(&m);
    draw_seed();
}

static void close_both(void)
{
    side_close(&whole);
    side_close(&parted);
}

TestSuite(pause, .init = open_both, .fini = close_both);

/* ---- applying ---- */

static struct arena *find(void *owner, const Kvd__Command__Command *command)
{
    return &((struct side *)owner)->fx.arena;
}

static void applied(void *owner, const Kvd__Command__Command *command,
                    enum api_status status, ProtobufCMessage *response)
{
    struct side *side = owner;
    char *text = show_outcome(status, response);

    cr_assert_eq(buf_append(&side->replies, text, strlen(text) + 1), 0);
    free(text);
}

static bool now_and_then(void *owner, size_t steps)
{
    return draw(4) == 0;
}

static bool apply(struct side *side, uint64_t index, struct slice payload, bool in_parts)
{
    const struct kv_waiters waiters = {.find = find,
                                       .applied = applied,
                                       .owner = side,
                                       .pause = in_parts ? now_and_then : NULL};
    struct kv_entry entry = {
        .index = index, .term = 1, .cluster_ms = index * 7, .payload = payload};

    return kv_apply(side->fx.kv, &entry, &waiters);
}

/* Collects all pending events, unless a command is in progress. */
static void pull(struct side *side)
{
    struct watch_batch batch;
    enum watch_news news;

    watch_begin_turn(side->fx.kv);
    while ((news = watch_pull(side->fx.kv, &side->watch, &batch)) != WATCH_NOTHING) {
        if (news == WATCH_AGAIN && !kv_is_whole(side->fx.kv)) {
            break;
        }
        cr_assert(news == WATCH_EVENTS || news == WATCH_AGAIN);
        if (news == WATCH_AGAIN) {
            watch_begin_turn(side->fx.kv);
            continue;
        }
        cr_assert_gt(batch.revision, side->told);
        cr_assert_leq(batch.revision, kv_revision(side->fx.kv));
        side->told = batch.revision;
        for (size_t i = 0; i < batch.n; i++) {
            size_t size = watch_event_size(&batch.events[i]);
            uint8_t *bytes = buf_reserve(&side->events, size);

            cr_assert_not_null(bytes);
            watch_write_event(&batch.events[i], bytes);
            buf_commit(&side->events, size);
        }
    }
}

/* ---- reads between parts ---- */

static Etcdserverpb__RangeResponse *all_at(struct side *side, int64_t revision)
{
    Etcdserverpb__RangeRequest *req = range_new(&side->fx, "k", "l");
    Etcdserverpb__RangeResponse *res = NULL;

    req->revision = revision;
    cr_assert_eq(run_range(&side->fx, req, &res), API_OK);
    return res;
}

/* Checks that the store has exactly this pair. */
static void expect_compared(const Mvccpb__KeyValue *pair)
{
    struct fixture *fx = &parted.fx;
    struct kv_scan *scan = NULL;
    Etcdserverpb__TxnResponse *res = NULL;
    char key[16] = "";
    char value[64] = "";
    Etcdserverpb__TxnRequest *req;

    memcpy(key, pair->key.data, pair->key.len);
    if (pair->value.len > 0) {
        memcpy(value, pair->value.data, pair->value.len);
    }
    req = txn_new(
        fx,
        IF(compare_number(fx, key, ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD,
                          ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL,
                          pair->mod_revision),
           compare_number(fx, key, ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE,
                          ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL, pair->lease),
           compare_value(fx, key, ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL, value)),
        NULL, NULL);
    cr_assert_eq(kv_txn_read(fx->kv, req, &fx->arena, &res, &scan), API_OK);
    cr_assert_null(scan);
    cr_assert(res->succeeded, "%s at %" PRId64, key, pair->mod_revision);
}

/* Compares with the other store, which is ahead and has the history. */
static void check_reads(uint64_t index, uint64_t hash)
{
    struct kv *kv = parted.fx.kv;
    Etcdserverpb__RangeResponse *seen = all_at(&parted, 0);
    Etcdserverpb__RangeResponse *was = all_at(&whole, kv_revision(kv));

    cr_assert_eq(kv_applied_index(kv), index - 1);
    cr_assert_eq(kv_state_hash(kv), hash);
    cr_assert_eq(seen->header->revision, kv_revision(kv));
    cr_assert_eq(seen->count, was->count);
    cr_assert_eq(seen->n_kvs, was->n_kvs);
    for (size_t i = 0; i < was->n_kvs; i++) {
        struct text one = {0};
        struct text other = {0};

        show_pair(&one, seen->kvs[i]);
        show_pair(&other, was->kvs[i]);
        cr_assert_str_eq(one.bytes, other.bytes);
        free(one.bytes);
        free(other.bytes);
    }
    if (was->n_kvs > 0) {
        expect_compared(was->kvs[draw(was->n_kvs)]);
    }
    pull(&parted);
    if (draw(10) == 0) {
        watch_remove(kv, &parted.watch);
        watch_all(&parted);
    }
}

/* ---- the same entries for both ---- */

static struct slice entries[ENTRIES + 1];
static uint64_t hashes[ENTRIES + 1];
static size_t n_replies[ENTRIES + 1]; /* their total size so far */

static struct slice draw_entry(uint64_t index)
{
    Kvd__Command__Command *commands[3];
    size_t n = 0;

    model_time(&m, index * 7);
    while (n < 3 && draw(4) > 0) {
        commands[n] = draw_command(&whole.fx, &m);
        /* Requests may name revisions that a compaction removes. */
        if (commands[n]->request_case != KVD__COMMAND__COMMAND__REQUEST_COMPACT) {
            free(model_apply(&m, commands[n++]));
        }
    }
    return batch_of(&whole.fx, commands, n);
}

/* Simulates a kill: the entries since the last commit are applied again. */
static uint64_t restart(void)
{
    uint64_t index;

    watch_remove(parted.fx.kv, &parted.watch);
    fixture_reopen(&parted.fx);
    index = kv_applied_index(parted.fx.kv);
    cr_assert_eq(kv_state_hash(parted.fx.kv), hashes[index]);
    parted.replies.to = n_replies[index];
    watch_all(&parted);
    return index;
}

static void expect_same(const struct buf *one, const struct buf *other, const char *what)
{
    cr_assert_eq(buf_len(one), buf_len(other), "%s", what);
    cr_assert(slice_eq(buf_slice(one), buf_slice(other)), "%s", what);
}

/* Returns false if the store was killed midway. */
static bool apply_in_parts(uint64_t index)
{
    bool finished = apply(&parted, index, entries[index], true);

    while (!finished) {
        check_reads(index, hashes[index - 1]);
        if (draw(200) == 0) {
            return false;
        }
        finished = kv_resume(parted.fx.kv);
    }
    cr_assert_eq(kv_state_hash(parted.fx.kv), hashes[index]);
    return true;
}

/* Some entries share a transaction. Returns how often it was killed. */
static int catch_up(uint64_t index, uint64_t upto)
{
    bool open = false;
    int kills = 0;

    while (index < upto) {
        if (!open) {
            kv_begin(parted.fx.kv);
        }
        open = apply_in_parts(index + 1);
        if (!open) {
            index = restart();
            kills++;
            continue;
        }
        index++;
        if (index == upto || draw(3) == 0) {
            kv_commit(parted.fx.kv);
            open = false;
        }
    }
    return kills;
}

static void apply_whole(uint64_t index)
{
    entries[index] = draw_entry(index);
    kv_begin(whole.fx.kv);
    cr_assert(apply(&whole, index, entries[index], false));
    kv_commit(whole.fx.kv);
    hashes[index] = kv_state_hash(whole.fx.kv);
    n_replies[index] = buf_len(&whole.replies);
    pull(&whole);
}

Test(pause, incremental_apply_yields_the_same_state, .timeout = 300)
{
    int kills = 0;

    hashes[0] = kv_state_hash(whole.fx.kv);
    for (uint64_t index = 0; index < ENTRIES; index += BEHIND) {
        for (uint64_t i = 1; i <= BEHIND; i++) {
            apply_whole(index + i);
        }
        kills += catch_up(index, index + BEHIND);
        pull(&parted);
        expect_same(&whole.replies, &parted.replies, "replies");
        expect_same(&whole.events, &parted.events, "events");
    }
    cr_expect_gt(kills, 0);
}
