/* Tests locks and elections with holders, waiters and an operator. Usage: locks
 * ENDPOINTS */
#include "expect.h"

#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#define PAUSE_US 5000
#define WAIT_MS  20000
#define PAGE     1000 /* locks that a member lists in one reply */
#define TXN_OPS  128

#define UNTIL(condition)                                                                 \
    for (int pauses = 0; !(condition); pauses++) {                                       \
        EXPECT(pauses < WAIT_MS * 1000 / PAUSE_US);                                      \
        usleep(PAUSE_US);                                                                \
    }

static atomic_int lost_code;

static void on_lost(void *owner, const struct kvd_error *why)
{
    atomic_store((atomic_int *)owner, why->code);
}

static size_t length_of(struct kvd_bytes name)
{
    struct kvd_lock_line *line;
    size_t n;

    EXPECT(kvd_lock_inspect(client, name, &line, &err) == 0);
    n = line->n_line;
    kvd_lock_line_free(line);
    return n;
}

static int put_fenced(struct kvd_fence fence)
{
    struct kvd_put_options options = {.fence = fence};

    return kvd_put(client, kvd_str("fenced"), kvd_str("1"), &options, NULL, &err);
}

/* ---- locks ---- */

static void *wait_for_lock(void *arg)
{
    struct kvd_lock_options options = {.wait_ms = INT64_MAX, .owner = "waiter"};

    EXPECT(kvd_lock_acquire(client, kvd_str("lock"), &options, arg, &err) == 0);
    return NULL;
}

static void check_queue(const struct kvd_lock *lock)
{
    struct kvd_lock_line *line;

    EXPECT(kvd_lock_inspect(client, kvd_str("lock"), &line, &err) == 0);
    EXPECT(line->n_line == 2 && line->forced_token == 0 && line->forced_hold == NULL);
    EXPECT(line->line[0].granted && line->line[0].token == kvd_lock_token(lock));
    EXPECT(line->line[0].lease == kvd_lock_lease(lock) && line->line[0].pid == getpid());
    EXPECT(strcmp(line->line[0].owner, "holder") == 0 && line->line[0].since_ms > 0);
    EXPECT(line->line[0].n_holds == 1 && strcmp(line->line[0].holds[0], "first") == 0);
    EXPECT(line->line[0].key.len == kvd_lock_key(lock).len);
    EXPECT(!line->line[1].granted && strcmp(line->line[1].owner, "waiter") == 0);
    EXPECT(line->revision >= kvd_lock_revision(lock));
    kvd_lock_line_free(line);
}

static void check_forced_release(int64_t token)
{
    struct kvd_lock_line *line;

    EXPECT(kvd_lock_inspect(client, kvd_str("lock"), &line, &err) == 0);
    EXPECT(line->n_line == 1 && line->forced_token == token && line->forced_at_ms > 0);
    EXPECT(strcmp(line->forced_reason, "it hangs") == 0);
    EXPECT(line->forced_hold != NULL && line->forced_hold->token == token);
    EXPECT(strcmp(line->forced_hold->owner, "holder") == 0);
    kvd_lock_line_free(line);
}

static int force(int64_t token, const char *reason)
{
    return kvd_lock_force_release(client, kvd_str("lock"), token, reason, &err);
}

static void a_forced_release_lets_the_next_one_in(void)
{
    struct kvd_lock_options options = {
        .owner = "holder", .hold = "first", .lost = on_lost, .lost_owner = &lost_code};
    struct kvd_lock *lock, *next;
    pthread_t waiter;
    int64_t token;

    EXPECT(kvd_lock_acquire(client, kvd_str("lock"), &options, &lock, &err) == 0);
    token = kvd_lock_token(lock);
    EXPECT(kvd_lock_left_ms(lock) > 0 && put_fenced(kvd_lock_fence(lock)) == 0);
    pthread_create(&waiter, NULL, wait_for_lock, &next);
    UNTIL(length_of(kvd_str("lock")) == 2);
    check_queue(lock);

    EXPECT_FAILURE(KVD_INVALID, force(token, NULL));
    EXPECT_FAILURE(KVD_NOT_FOUND, force(token + 1000000, "nobody's"));
    EXPECT(force(token, "it hangs") == 0);
    pthread_join(waiter, NULL);
    check_forced_release(token);
    UNTIL(atomic_load(&lost_code) != 0);
    EXPECT(atomic_load(&lost_code) == KVD_LOST && kvd_lock_left_ms(lock) == 0);
    EXPECT_FAILURE(KVD_FENCED, put_fenced(kvd_lock_fence(lock)));
    EXPECT_FAILURE(KVD_LOST, kvd_lock_release(lock, &err));
    EXPECT(kvd_lock_token(next) > token && kvd_lock_release(next, &err) == 0);
}

static void a_fenced_transaction_needs_the_lock(void)
{
    struct kvd_txn *txn = kvd_txn_new();
    struct kvd_lock *lock;

    EXPECT(kvd_lock_acquire(client, kvd_str("txn-lock"), NULL, &lock, &err) == 0);
    kvd_txn_put(txn, KVD_THEN, kvd_str("fenced"), kvd_str("2"), NULL);
    kvd_txn_fence(txn, kvd_lock_fence(lock));
    EXPECT(kvd_txn_commit(client, txn, 0, NULL, &err) == 0);
    EXPECT(kvd_lock_release(lock, &err) == 0);
    EXPECT_FAILURE(KVD_FENCED, kvd_txn_commit(client, txn, 0, NULL, &err));
    kvd_txn_fence(txn, (struct kvd_fence){0}); /* none */
    EXPECT(kvd_txn_commit(client, txn, 0, NULL, &err) == 0);
    kvd_txn_free(txn);
}

/* ---- lists ---- */

/* Uses etcd's recipe: a key under the lock's name, named after its lease. */
static void lock_many(int64_t lease, int n)
{
    struct kvd_put_options leased = {.lease = lease};
    struct kvd_txn *txn = kvd_txn_new();

    for (int i = 0; i < n; i++) {
        char key[60];

        snprintf(key, sizeof(key), "many-%05d/%llx", i, (unsigned long long)lease);
        kvd_txn_put(txn, KVD_THEN, kvd_str(key), kvd_str(""), &leased);
        if (i % TXN_OPS == TXN_OPS - 1 || i == n - 1) {
            EXPECT(kvd_txn_commit(client, txn, 0, NULL, &err) == 0);
            kvd_txn_free(txn);
            txn = kvd_txn_new();
        }
    }
    kvd_txn_free(txn);
}

static void is_listed(const char *prefix, int64_t limit, size_t n, bool more)
{
    struct kvd_locks *locks;
    char name[40];

    EXPECT(kvd_lock_list(client, kvd_str(prefix), limit, &locks, &err) == 0);
    EXPECT(locks->n_locks == n && locks->more == more && locks->revision > 0);
    for (size_t i = 0; i < n; i++) {
        snprintf(name, sizeof(name), "many-%05zu", i);
        EXPECT(same(locks->locks[i].name, name));
        EXPECT(locks->locks[i].holders == 1 && locks->locks[i].waiting == 0);
        EXPECT(locks->locks[i].first != NULL && locks->locks[i].first->granted);
    }
    kvd_locks_free(locks);
}

static void locks_are_listed_to_the_last(void)
{
    struct kvd_lease *lease;

    EXPECT(kvd_lease_open(client, NULL, &lease, &err) == 0);
    lock_many(kvd_lease_id(lease), PAGE + 2);
    is_listed("many-", 0, PAGE + 2, false);
    is_listed("many-", -1, PAGE + 2, false);
    is_listed("many-", PAGE + 1, PAGE + 1, true);
    is_listed("many-", PAGE + 2, PAGE + 2, false);
    is_listed("many-", 1, 1, true);
    is_listed("many-00000", INT64_MAX, 1, false);
    EXPECT(kvd_lease_close(lease, &err) == 0);
    is_listed("many-", 0, 0, false);
}

/* ---- elections ---- */

static void on_leader(void *owner, struct kvd_observer *observer,
                      const struct kvd_kv *leader, const struct kvd_error *error)
{
    (void)observer;
    EXPECT(error == NULL);
    if (same(leader->value, "proclaimed")) {
        atomic_store((atomic_bool *)owner, true);
    }
}

static void leads(struct kvd_bytes name, const struct kvd_candidate *candidate,
                  const char *value)
{
    struct kvd_bytes key = kvd_candidate_key(candidate);
    struct kvd_result *leader;

    EXPECT(kvd_leader(client, name, &leader, &err) == 0);
    EXPECT(leader->n_kvs == 1 && same(leader->kvs[0].value, value));
    EXPECT(leader->kvs[0].key.len == key.len &&
           memcmp(leader->kvs[0].key.ptr, key.ptr, key.len) == 0);
    EXPECT(leader->kvs[0].lease == kvd_candidate_lease(candidate));
    EXPECT(leader->kvs[0].create_revision == kvd_candidate_fence(candidate).token);
    kvd_result_free(leader);
}

/* Names are any bytes. */
static void a_leader_leads_until_it_resigns(struct kvd_bytes name)
{
    struct kvd_result *nobody = NULL;
    struct kvd_candidate *candidate;
    struct kvd_observer *observer;
    atomic_bool proclaimed = false;
    struct kvd_fence fence;

    EXPECT_FAILURE(KVD_NOT_FOUND, kvd_leader(client, name, &nobody, &err));
    EXPECT(nobody == NULL);
    EXPECT(kvd_observe(client, name, on_leader, &proclaimed, &observer, &err) == 0);
    EXPECT(kvd_campaign(client, name, kvd_str("me"), NULL, &candidate, &err) == 0);
    leads(name, candidate, "me");
    EXPECT(kvd_candidate_proclaim(candidate, kvd_str("proclaimed"), &err) == 0);
    leads(name, candidate, "proclaimed");
    UNTIL(atomic_load(&proclaimed));
    kvd_observer_close(observer);
    EXPECT(kvd_candidate_left_ms(candidate) > 20000);
    EXPECT(kvd_candidate_left_ms(candidate) < 30000);

    fence = kvd_candidate_fence(candidate);
    EXPECT(put_fenced(fence) == 0);
    EXPECT(kvd_candidate_resign(candidate, &err) == 0);
    EXPECT_FAILURE(KVD_NOT_FOUND, kvd_leader(client, name, &nobody, &err));
}

static void a_losing_candidate_leaves_only_that_election(struct kvd_bytes name)
{
    struct kvd_campaign_options options = {.wait_ms = 50};
    struct kvd_candidate *leader, *elsewhere, *other = NULL;

    EXPECT(kvd_lease_open(client, NULL, &options.lease, &err) == 0);
    EXPECT(kvd_campaign(client, kvd_str("a"), kvd_str("3"), &options, &elsewhere, &err) ==
           0);
    EXPECT(kvd_campaign(client, name, kvd_str("1"), NULL, &leader, &err) == 0);
    EXPECT_FAILURE(KVD_BUSY,
                   kvd_campaign(client, name, kvd_str("2"), &options, &other, &err));
    EXPECT(other == NULL && length_of(name) == 1);
    leads(kvd_str("a"), elsewhere, "3");
    EXPECT(kvd_candidate_resign(elsewhere, &err) == 0);
    EXPECT(kvd_candidate_resign(leader, &err) == 0);
    EXPECT(kvd_lease_close(options.lease, &err) == 0);
}

static void a_leader_without_its_lease_is_none(void)
{
    struct kvd_campaign_options options = {.lost = on_lost, .lost_owner = &lost_code};
    struct kvd_candidate *candidate;

    atomic_store(&lost_code, 0);
    EXPECT(kvd_campaign(client, kvd_str("lead"), kvd_str("1"), &options, &candidate,
                        &err) == 0);
    EXPECT(kvd_lease_revoke(client, kvd_candidate_lease(candidate), &err) == 0);
    UNTIL(atomic_load(&lost_code) != 0);
    EXPECT(atomic_load(&lost_code) == KVD_LOST && kvd_candidate_left_ms(candidate) == 0);
    EXPECT_FAILURE(KVD_LOST, kvd_candidate_proclaim(candidate, kvd_str("2"), &err));
    EXPECT(kvd_candidate_resign(candidate, &err) == 0);
}

int main(int argc, char **argv)
{
    open_client(argc, argv);
    a_forced_release_lets_the_next_one_in();
    a_fenced_transaction_needs_the_lock();
    locks_are_listed_to_the_last();
    a_leader_leads_until_it_resigns(kvd_str("lead"));
    a_leader_leads_until_it_resigns(kvd_bytes_of("a\0b", 3));
    a_losing_candidate_leaves_only_that_election(kvd_str("lead"));
    a_losing_candidate_leaves_only_that_election(kvd_bytes_of("a\0b", 3));
    a_leader_without_its_lease_is_none();
    kvd_close(client);
    return 0;
}
