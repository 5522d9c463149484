/* The recorded result of a request ID is replicated state. It must not depend on whether
 * a member has the waiting client, or on how much reply memory that client has. */
#include "api/cluster_version.h"
#include "base/log.h"
#include "tests/unit/kv/fixture.h"

#define N_KEYS 6000 /* their pairs take more than LIMIT_REQUEST_REPLY bytes */
#define TXN    KVD__COMMAND__COMMAND__REQUEST_TXN

enum replica { UNLIMITED, LIMITED, NO_WAITER, N_REPLICAS };

static struct fixture replicas[N_REPLICAS];
static struct fixture *const fx = &replicas[UNLIMITED];
static int n_kept;
static int n_not_kept;

static void drop_line(void *owner, const char *line)
{
}

static void apply_everywhere(Kvd__Command__Command *command)
{
    const struct kv_entry entry = {.index = kv_applied_index(fx->kv) + 1,
                                   .term = kv_applied_term(fx->kv),
                                   .payload = batch_of(fx, &command, 1)};

    for (enum replica i = 0; i < N_REPLICAS; i++) {
        struct fixture *to = &replicas[i];
        const struct kv_waiters waiters = {fixture_find, fixture_applied, to};

        kv_begin(to->kv);
        cr_assert(kv_apply(to->kv, &entry, i != NO_WAITER ? &waiters : NULL));
        kv_commit(to->kv);
        cr_assert_eq(kv_state_hash(to->kv), kv_state_hash(fx->kv), "replica %d", i);
    }
}

/* Two bytes each, in ascending order. */
static const char *tiny_key(int i)
{
    return arena_text(&fx->arena, (char[]){(char)(1 + i / 100), (char)(1 + i % 100), 0});
}

static void put_keys(void)
{
    for (int i = 0; i < N_KEYS;) {
        void *ops[101] = {0};

        for (size_t n = 0; n < 100; n++) {
            ops[n] = op_put(fx, tiny_key(i++), "");
        }
        apply_everywhere(command_new(fx, TXN, txn_new(fx, NULL, ops, NULL)));
    }
}

static void put_value(const char *key, size_t len)
{
    char *value = arena_zero(&fx->arena, len + 1);

    memset(value, 'v', len);
    apply_everywhere(
        command_new(fx, KVD__COMMAND__COMMAND__REQUEST_PUT, put_new(fx, key, value)));
}

static void open_replicas(void)
{
    log_redirect(drop_line, NULL);
    for (enum replica i = 0; i < N_REPLICAS; i++) {
        fixture_open(&replicas[i]);
        raise_to(&replicas[i], CLUSTER_VERSION_6);
    }
    replicas[LIMITED].arena.reply_max = LIMIT_CLIENT_SMALL;
}

static void close_replicas(void)
{
    for (enum replica i = 0; i < N_REPLICAS; i++) {
        fixture_close(&replicas[i]);
    }
}

TestSuite(recorded_replies, .init = open_replicas, .fini = close_replicas);

static struct slice encoded_response(const struct fixture *of)
{
    uint8_t *bytes =
        arena_alloc(&fx->arena, protobuf_c_message_get_packed_size(of->response));

    return slice_of(bytes, protobuf_c_message_pack(of->response, bytes));
}

/* Applies a write and its retry, which returns the reply exactly if that is small enough.
 * Returns the reply's encoded size. */
static size_t write_twice(Etcdserverpb__RequestOp *op)
{
    Kvd__Command__Command *command =
        command_new(fx, TXN, txn_new(fx, NULL, THEN(op_put(fx, "~", ""), op), NULL));
    char text[KV_REQUEST_ID_TEXT];
    uint8_t id[KV_REQUEST_ID_BYTES];
    struct slice first;
    int64_t revision;
    bool kept;

    cr_assert(kv_request_id_new(fx->kv, 1, text) && kv_request_id_parse(text, id));
    command->request_id = (ProtobufCBinaryData){sizeof(id), id};
    apply_everywhere(command);
    cr_assert_eq(fx->status, API_OK);
    first = encoded_response(fx);
    kept = first.len <= LIMIT_REQUEST_REPLY;
    cr_assert(replicas[LIMITED].status == API_RESPONSE_TOO_LARGE ||
              (kept && slice_eq(encoded_response(&replicas[LIMITED]), first)));
    revision = kv_revision(fx->kv);

    apply_everywhere(command);
    cr_assert_eq(kv_revision(fx->kv), revision);
    for (enum replica i = 0; i < NO_WAITER; i++) {
        cr_assert_eq(replicas[i].status, kept ? API_OK : API_REQUEST_REPLY_NOT_KEPT);
        cr_assert(!kept || slice_eq(encoded_response(&replicas[i]), first));
    }
    n_kept += kept;
    n_not_kept += !kept;
    return first.len;
}

/* Writes with the last n whose reply is kept, and its neighbors. The reply must grow by
 * the same amount with each n. */
static void write_around_the_limit(Etcdserverpb__RequestOp *(*op_of)(int n), int from)
{
    size_t size = write_twice(op_of(from));
    size_t step = write_twice(op_of(from + 1)) - size;
    int last = from + (int)((LIMIT_REQUEST_REPLY - size) / step);

    n_kept = n_not_kept = 0;
    for (int n = last - 1; n <= last + 2; n++) {
        write_twice(op_of(n));
    }
    cr_assert(n_kept > 0 && n_not_kept > 0, "%d kept, %d not", n_kept, n_not_kept);
}

static Etcdserverpb__RequestOp *read_keys(int n)
{
    return op_get(fx, tiny_key(0), tiny_key(n));
}

static Etcdserverpb__RequestOp *read_sorted(int n)
{
    Etcdserverpb__RequestOp *op = read_keys(N_KEYS);

    op->request_range->limit = n;
    op->request_range->sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD;
    op->request_range->sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
    return op;
}

static Etcdserverpb__RequestOp *put_with_previous(int n)
{
    Etcdserverpb__RequestOp *op = op_put(fx, "value", "");

    put_value("value", (size_t)n);
    op->request_put->prev_kv = true;
    return op;
}

static Etcdserverpb__RequestOp *delete_with_previous(int n)
{
    Etcdserverpb__RequestOp *op = op_delete(fx, "value", "valuf");
    void *tiny[101] = {0};

    for (int i = 0; i < 100; i++) {
        char key[] = {'v', 'a', 'l', 'u', 'e', (char)(1 + i), 0};

        tiny[i] = op_put(fx, key, "");
    }
    apply_everywhere(command_new(fx, TXN, txn_new(fx, NULL, tiny, NULL)));
    put_value("value", (size_t)n);
    op->request_delete_range->prev_kv = true;
    return op;
}

/* Empty transactions take the most memory for their encoded size. */
static Etcdserverpb__RequestOp *nest(int n)
{
    void *empty[41] = {0};
    void *middle[41] = {0};
    void *outer[6] = {0};

    for (size_t i = 0; i < 40; i++) {
        empty[i] = op_txn(fx, txn_new(fx, NULL, NULL, NULL));
    }
    for (size_t i = 0; i < 40; i++) {
        middle[i] = op_txn(fx, txn_new(fx, NULL, empty, NULL));
    }
    for (size_t i = 0; i < 4; i++) {
        outer[i] = op_txn(fx, txn_new(fx, NULL, middle, NULL));
    }
    outer[4] = put_with_previous(n);
    return op_txn(fx, txn_new(fx, NULL, outer, NULL));
}

Test(recorded_replies, many_tiny_keys)
{
    put_keys();
    write_around_the_limit(read_keys, 2000);
}

Test(recorded_replies, a_sorted_range_with_a_limit)
{
    put_keys();
    write_around_the_limit(read_sorted, 2000);
}

Test(recorded_replies, a_put_with_prev_kv)
{
    write_around_the_limit(put_with_previous, 20000);
}

Test(recorded_replies, nested_transactions)
{
    write_around_the_limit(nest, 1000);
}

Test(recorded_replies, a_delete_with_prev_kv)
{
    write_around_the_limit(delete_with_previous, 20000);
}

/* The sort holds large values that the reply does not contain. */
Test(recorded_replies, a_sort_that_takes_more_memory_than_its_reply)
{
    Etcdserverpb__RequestOp *op = read_keys(N_KEYS);

    for (int i = 0; i < 6; i++) {
        put_value(tiny_key(i), MIB);
    }
    op->request_range->keys_only = true;
    op->request_range->sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE;
    write_twice(op);
    cr_assert_eq(n_kept, 1);
    write_twice(read_keys(N_KEYS));
    cr_assert_eq(n_not_kept, 1);
}
