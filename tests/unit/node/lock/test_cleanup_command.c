/* Several attempts for one hold, on different members. */
#include "tests/sim/world/sim_net.h"
#include "tests/unit/node/lockers.h"

#define ROUNDS 40
#define HOLDER 3 /* the locker, and the lease, that holds the lock at first */

enum service { ACQUIRE, LOCK, CAMPAIGN, N_SERVICES };

static void three(void)
{
    open_lockers(3, 1);
    cr_assert_eq(grant(1, 100000), GRPC_OK);
    cr_assert_eq(grant(HOLDER, 100000), GRPC_OK);
}

TestSuite(cleanup_command, .init = three, .fini = close_lockers, .timeout = 110);

/* Sends a request of lease 1 for the lock "n", and lets no time pass. */
static void attempt(int i, enum service service)
{
    Kvd__V1__AcquireRequest acquire = acquire_of("n", 1, "h", FOR_EVER);
    V3lockpb__LockRequest lock = V3LOCKPB__LOCK_REQUEST__INIT;
    V3electionpb__CampaignRequest campaign = V3ELECTIONPB__CAMPAIGN_REQUEST__INIT;
    const struct {
        const char *path;
        const ProtobufCMessage *request;
        const ProtobufCMessageDescriptor *reply;
    } calls[] = {
        {"/kvd.v1.Lock/Acquire", &acquire.base, &kvd__v1__acquire_response__descriptor},
        {"/v3lockpb.Lock/Lock", &lock.base, &v3lockpb__lock_response__descriptor},
        {"/v3electionpb.Election/Campaign", &campaign.base,
         &v3electionpb__campaign_response__descriptor},
    };

    lock.name = campaign.name = bytes_of("n");
    lock.lease = campaign.lease = 1;
    campaign.value = bytes_of("candidate");
    locker_forget(&lockers[i]);
    lockers[i].type = calls[service].reply;
    sim_rpc_call(&lockers[i].rpc, calls[service].path, calls[service].request, 600000);
}

static void isolate(uint32_t number, bool cut)
{
    for (uint32_t other = 1; other <= n_members; other++) {
        if (other != number) {
            sim_net_cut(sim_world_net(world), number, other, cut);
            sim_net_cut(sim_world_net(world), other, number, cut);
        }
    }
}

static void pause_ms(uint32_t number, uint64_t ms)
{
    sim_host_freeze(members[number].host, sim_world_now(world) + ms * SIM_MS);
}

/* Returns a follower. The client and the holder use the leader, locker 1 the other one.
 */
static uint32_t arrange(void)
{
    uint32_t leader = leader_number();
    uint32_t first = leader % 3 + 1;

    connect_to(leader);
    locker_connect(HOLDER, leader);
    locker_connect(0, first);
    locker_connect(1, first % 3 + 1);
    acquire_begin(HOLDER, "n", HOLDER, "h", 0);
    cr_assert(acquired(HOLDER)->acquired);
    return first;
}

static int64_t token(void)
{
    return exists("n/1") ? got()->kvs[0]->create_revision : 0;
}

static bool is_granted(int i)
{
    return lockers[i].done && lockers[i].code == GRPC_OK;
}

static void give_up(int i, enum service service)
{
    if (service == ACQUIRE) {
        sim_rpc_cancel(&lockers[i].rpc);
    } else {
        sim_rpc_drop(&lockers[i].rpc);
    }
}

Test(cleanup_command, a_paused_member_leaves_a_hold_that_moved_alone)
{
    for (int n = 0; n < 2 * N_SERVICES; n++) {
        bool granted_in_pause = n % 2 == 0;
        uint32_t first = arrange();
        int64_t place;

        attempt(0, n / 2);
        run_ms(SETTLE_MS);
        place = token();
        pause_ms(first, 2000);
        give_up(0, n / 2);
        attempt(1, n / 2);
        run_ms(granted_in_pause ? 200 : 3000);
        release("n", HOLDER, "h");
        run_ms(3000);

        cr_assert(is_granted(1), "case %d: %s", n, lockers[1].text);
        cr_assert_eq(token(), place, "case %d", n);
        delete_key("n/1");
    }
}

Test(cleanup_command, a_hold_granted_to_a_client_that_had_given_up_is_removed)
{
    for (enum service service = 0; service < N_SERVICES; service++) {
        uint32_t first = arrange();

        attempt(0, service);
        run_ms(SETTLE_MS);
        pause_ms(first, 2000);
        give_up(0, service);
        release("n", HOLDER, "h");
        cr_assert(exists("n/1"));
        run_ms(3000);

        cr_assert_not(exists("n/1"), "service %d", service);
    }
}

Test(cleanup_command, a_retry_that_gives_up_leaves_the_queue)
{
    for (enum service service = 0; service < N_SERVICES; service++) {
        uint32_t first = arrange();

        attempt(0, service);
        run_ms(SETTLE_MS);
        kill_member(first);
        attempt(1, service);
        run_ms(SETTLE_MS);
        cr_assert(exists("n/1"));
        give_up(1, service);
        run_ms(SETTLE_MS);

        cr_assert_not(exists("n/1"), "service %d", service);
        start_member(first);
        run_ms(2000);
    }
}

/* The client uses the lock, so the repeated request has no claim to it. */
Test(cleanup_command, giving_up_a_repeated_request_keeps_a_hold_that_was_reported)
{
    arrange();
    release("n", HOLDER, "h");
    for (enum service service = 0; service < N_SERVICES; service++) {
        for (uint64_t after_ms = 0;; after_ms++) {
            int64_t held;
            bool is_done;

            locker_connect(0, leader_number() % 3 + 1);
            attempt(1, service);
            run_ms(SETTLE_MS);
            cr_assert(is_granted(1), "%s", lockers[1].text);
            held = token();
            attempt(0, service);
            run_ms(after_ms);
            is_done = lockers[0].done;
            if (!is_done) {
                give_up(0, service);
            }
            run_ms(SETTLE_MS);

            cr_assert_eq(token(), held, "service %d, after %d ms", service,
                         (int)after_ms);
            delete_key("n/1");
            if (is_done) {
                break;
            }
        }
    }
}

/* The cleanup of the first attempt falls between the retry's two commands. */
static void retry_beside_cleanup(enum service service)
{
    arrange();
    attempt(0, service);
    run_ms(SETTLE_MS);
    pause_ms(leader_number(), 100);
    attempt(1, service);
    run_ms(30);
    give_up(0, service);
    run_ms(100 + SETTLE_MS);
    cr_assert_not(lockers[1].done, "%s", lockers[1].text);
    release("n", HOLDER, "h");
    run_ms(SETTLE_MS);

    cr_assert(is_granted(1), "%s", lockers[1].text);
    cr_assert(exists("n/1"));
}

Test(cleanup_command, a_retried_acquire_outlasts_the_cleanup_of_the_first)
{
    retry_beside_cleanup(ACQUIRE);
}

Test(cleanup_command, a_retried_lock_outlasts_the_cleanup_of_the_first)
{
    retry_beside_cleanup(LOCK);
}

Test(cleanup_command, a_retried_campaign_outlasts_the_cleanup_of_the_first)
{
    retry_beside_cleanup(CAMPAIGN);
}

/* A cluster that is out of space would reject the write. */
Test(cleanup_command, a_retry_that_has_waited_is_granted_without_a_write)
{
    for (enum service service = 0; service < N_SERVICES; service++) {
        uint32_t first = arrange();
        int64_t written;

        attempt(0, service);
        run_ms(SETTLE_MS);
        kill_member(first);
        attempt(1, service);
        run_ms(SETTLE_MS);
        cr_assert(exists("n/1"));
        written = got()->kvs[0]->mod_revision;
        release("n", HOLDER, "h");
        run_ms(SETTLE_MS);

        cr_assert(is_granted(1), "service %d: %s", service, lockers[1].text);
        cr_assert(exists("n/1"));
        cr_assert_eq(got()->kvs[0]->mod_revision, written, "service %d", service);
        delete_key("n/1");
        start_member(first);
        run_ms(2000);
    }
}

/* The retry wrote last, so the first attempt must write before it reports the grant. */
Test(cleanup_command, an_attempt_whose_write_is_rejected_reports_the_error)
{
    Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;

    arrange();
    attempt(0, ACQUIRE);
    run_ms(SETTLE_MS);
    attempt(1, ACQUIRE);
    run_ms(SETTLE_MS);
    alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    alarm.alarm = ETCDSERVERPB__ALARM_TYPE__NOSPACE;
    cr_assert_eq(ask("/etcdserverpb.Maintenance/Alarm", &alarm, NULL), GRPC_OK);
    release("n", HOLDER, "h");
    run_ms(SETTLE_MS);

    cr_assert(is_granted(1), "%s", lockers[1].text);
    cr_assert(lockers[0].done);
    cr_assert_eq(lockers[0].code, GRPC_RESOURCE_EXHAUSTED, "%s", lockers[0].text);
}

Test(cleanup_command, a_canceled_acquire_leaves_although_a_stale_attempt_wrote_last)
{
    arrange();
    attempt(0, ACQUIRE);
    run_ms(SETTLE_MS);
    attempt(1, ACQUIRE);
    run_ms(SETTLE_MS);
    sim_rpc_drop(&lockers[1].rpc);
    give_up(0, ACQUIRE);
    run_ms(SETTLE_MS);

    cr_assert_not(exists("n/1"));
}

Test(cleanup_command, a_waiter_that_an_isolated_member_rejects_leaves_when_it_recovers)
{
    uint32_t first = arrange();

    attempt(0, LOCK);
    run_ms(SETTLE_MS);
    isolate(first, true);
    run_ms(60000);
    cr_assert(lockers[0].done);
    cr_assert_eq(lockers[0].code, GRPC_UNAVAILABLE);
    connect_to(leader_number());
    cr_assert(exists("n/1"));
    isolate(first, false);
    run_ms(10000);

    cr_assert_not(exists("n/1"));
}

Test(cleanup_command, holds_of_one_lease_that_give_up_together_all_leave)
{
    arrange();
    for (uint64_t apart_ms = 0; apart_ms < 6; apart_ms++) {
        acquire_begin(0, "n", 1, "a", FOR_EVER);
        acquire_begin(1, "n", 1, "b", FOR_EVER);
        sim_rpc_cancel(&lockers[0].rpc);
        run_ms(apart_ms);
        sim_rpc_cancel(&lockers[1].rpc);
        run_ms(SETTLE_MS);

        cr_assert_not(exists("n/1"), "%llu ms apart", (unsigned long long)apart_ms);
    }
}

/* ---- random orders ---- */

enum step { FIRST, FAULT, GIVE_UP, RETRY, RELEASE, N_STEPS };

static void shuffle(struct sim_rng *rng, enum step steps[N_STEPS])
{
    for (int i = 0; i < N_STEPS; i++) {
        int other = (int)sim_rng_between(rng, 0, i);

        steps[i] = steps[other];
        steps[other] = i;
    }
}

static void run_round(struct sim_rng *rng, int round)
{
    enum service service = sim_rng_between(rng, 0, N_SERVICES - 1);
    uint32_t first = arrange();
    enum step steps[N_STEPS] = {0};
    bool sent = false;

    shuffle(rng, steps);
    for (int i = 0; i < N_STEPS; i++) {
        if (!sent && (steps[i] == FIRST || steps[i] == GIVE_UP)) {
            attempt(0, service);
            sent = true;
        } else if (steps[i] == FIRST || steps[i] == GIVE_UP) {
            if (!lockers[0].done) {
                give_up(0, service);
            }
        } else if (steps[i] == FAULT && sim_rng_chance(rng, 500000)) {
            pause_ms(first, sim_rng_between(rng, 1, 1700));
        } else if (steps[i] == FAULT) {
            isolate(first, true);
        } else if (steps[i] == RETRY) {
            attempt(1, service);
        } else {
            release("n", HOLDER, "h");
        }
        run_ms(sim_rng_chance(rng, 700000) ? sim_rng_between(rng, 0, 4) : 100);
    }
    isolate(first, false);
    run_ms(3000);

    cr_assert(lockers[1].done, "round %d: the retry is never answered", round);
    cr_assert(!is_granted(1) || exists("n/1"), "round %d: a granted hold is gone", round);
    delete_key("n/1");
}

Test(cleanup_command, no_order_of_attempts_and_faults_removes_a_granted_hold)
{
    const char *seed = getenv("SEED");
    const char *rounds = getenv("ROUNDS");
    struct sim_rng rng = {seed != NULL ? strtoull(seed, NULL, 10) : 1};
    long n = rounds != NULL ? strtol(rounds, NULL, 10) : ROUNDS;
    long n_granted = 0;

    for (int round = 0; round < n; round++) {
        run_round(&rng, round);
        n_granted += is_granted(1);
    }
    cr_assert_gt(n_granted, n / 2);
}
