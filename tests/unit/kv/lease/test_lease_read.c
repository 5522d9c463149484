/* Long replies are built in pages, between which the store applies commands. */
#include "tests/unit/kv/leases.h"

enum { KEYS = 20000, LEASES = LIMIT_LEASES_SORTED + 1000 };

static struct fixture fx;

static void open_store(void)
{
    fixture_open(&fx);
}

static void close_store(void)
{
    fixture_close(&fx);
}

TestSuite(lease_read, .init = open_store, .fini = close_store);

static Kvd__Command__Command *grant_of(int64_t id)
{
    Etcdserverpb__LeaseGrantRequest *req =
        message_new(&fx, &etcdserverpb__lease_grant_request__descriptor);

    req->id = id;
    req->ttl = 1000;
    return command_new(&fx, KVD__COMMAND__COMMAND__REQUEST_LEASE_GRANT, req);
}

static Kvd__Command__Command *put_of(int key, int64_t lease)
{
    char name[16];
    Etcdserverpb__PutRequest *req;

    snprintf(name, sizeof(name), "key%05d", key);
    req = put_new(&fx, name, "");
    req->lease = lease;
    return command_new(&fx, KVD__COMMAND__COMMAND__REQUEST_PUT, req);
}

static void run_all(Kvd__Command__Command **commands, size_t n)
{
    kv_begin(fx.kv);
    fixture_entry(&fx, batch_of(&fx, commands, n));
    kv_commit(fx.kv);
    cr_assert_eq(fx.status, API_OK);
}

Test(lease_read, each_of_many_keys_is_listed_once)
{
    static Kvd__Command__Command *commands[KEYS + 1];
    Etcdserverpb__LeaseTimeToLiveRequest *req =
        message_new(&fx, &etcdserverpb__lease_time_to_live_request__descriptor);
    Etcdserverpb__LeaseTimeToLiveResponse *res = NULL;
    struct kv_scan *scan = NULL;
    enum api_status status;
    char first_new[16];
    int pages = 0;
    int seen = 0;

    commands[0] = grant_of(7);
    for (int i = 0; i < KEYS; i++) {
        commands[i + 1] = put_of(i, 7);
    }
    run_all(commands, KEYS + 1);
    put(&fx, "without a lease", "");
    req->id = 7;
    req->keys = true;
    status = kv_lease_time_to_live(fx.kv, req, 0, &fx.arena, &res, &scan);
    cr_assert_eq(status, API_OK);
    cr_assert_not_null(scan);
    while (kv_scan_step(scan, &status, (ProtobufCMessage **)&res) == 0) {
        /* Deletes some keys and adds others after the cursor, which may be returned. */
        commands[0] = put_of(pages, 0);
        for (int i = 1; i < 10; i++) {
            commands[i] = put_of(KEYS + 10 * pages + i, 7);
        }
        run_all(commands, 10);
        pages++;
    }
    kv_scan_close(scan);

    cr_assert_eq(status, API_OK);
    cr_expect_geq(pages, 2);
    cr_expect_eq(res->grantedttl, 1000);
    snprintf(first_new, sizeof(first_new), "key%05d", KEYS);
    for (size_t i = 0; i < res->n_keys; i++) {
        cr_assert_eq(res->keys[i].len, 8);
        cr_assert(i == 0 || memcmp(res->keys[i - 1].data, res->keys[i].data, 8) < 0);
        seen += memcmp(res->keys[i].data, first_new, 8) < 0;
    }
    cr_expect_eq(seen, KEYS);
}

Test(lease_read, each_of_many_leases_is_listed_once)
{
    static Kvd__Command__Command *commands[LEASES];
    static bool told[LEASES + 1];
    Etcdserverpb__LeaseLeasesResponse *res = NULL;
    struct kv_scan *scan = NULL;
    enum api_status status;

    for (int64_t i = 0; i < LEASES; i++) {
        commands[i] = grant_of(i + 1);
    }
    run_all(commands, LEASES);
    status = kv_leases(fx.kv, &fx.arena, &res, &scan);
    cr_assert_eq(status, API_OK);
    cr_assert_not_null(scan);
    while (kv_scan_step(scan, &status, (ProtobufCMessage **)&res) == 0) {
    }
    kv_scan_close(scan);

    cr_assert_eq(status, API_OK);
    cr_assert_eq(res->n_leases, LEASES);
    for (size_t i = 0; i < res->n_leases; i++) {
        cr_assert_not(told[res->leases[i]->id]);
        told[res->leases[i]->id] = true;
    }
}
