/* STAGE = 2 */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <glob.h>
#include <unistd.h>

#include "tests/unit/node/hung_lane.h"
#include "tests/unit/node/members.h"

#define PAIRS 40

static char said[1 << 16];

static void keep_line(void *owner, const char *line)
{
    if (strlen(said) + strlen(line) + 2 < sizeof(said)) {
        strcat(said, line);
        strcat(said, "\n");
    }
}

/* Three members whose Raft logs keep almost no applied entries. */
static void set_up(void)
{
    said[0] = '\0';
    open_world(3);
    for (uint32_t i = 1; i <= 3; i++) {
        members[i].config.snapshot_count = 5;
        members[i].config.catchup_entries = 5;
        members[i].config.hold_entries = 5;
    }
    for (uint32_t i = 1; i <= 3; i++) {
        kill_member(i);
        start_member(i);
    }
    log_redirect(keep_line, NULL);
    run_until_ready();
}

static void tear_down(void)
{
    close_world();
}

TestSuite(snapshot_install, .init = set_up, .fini = tear_down);

static uint32_t follower(void)
{
    return leader_number() == 3 ? 2 : 3;
}

static void put_some(uint32_t through, int from)
{
    connect_to(through);
    for (int i = from; i < from + PAIRS; i++) {
        char key[32];

        snprintf(key, sizeof(key), "key%04d", i);
        cr_assert_eq(put(key, "value"), GRPC_OK, "%s", answer_text);
    }
    run_ms(1500); /* durable, announced, truncated */
}

static void assert_has(uint32_t number, int i)
{
    char key[32];

    connect_to(number);
    snprintf(key, sizeof(key), "key%04d", i);
    cr_assert_eq(get(key, true), GRPC_OK, "%s", answer_text);
    cr_assert_eq(got()->n_kvs, 1, "%s is missing", key);
}

static void assert_equal(void)
{
    uint64_t hash = 0;

    run_ms(2500); /* hashes are exchanged */
    for (uint32_t i = 1; i <= 3; i++) {
        struct node *node = members[i].node;

        cr_assert_eq(kv_applied_index(node->kv), kv_applied_index(members[1].node->kv));
        hash = i == 1 ? kv_state_hash(node->kv) : hash;
        cr_assert_eq(kv_state_hash(node->kv), hash);
        cr_assert_not(state_check_stops(&node->state_check));
    }
}

static uint64_t fetches(uint32_t number)
{
    return members[number].node->metrics.counters[METRIC_FETCHES_DONE];
}

static void lose_database(uint32_t number)
{
    char command[160];

    snprintf(command, sizeof(command), "rm -f %s/m%u/state-*", base_dir, number);
    cr_assert_eq(system(command), 0);
}

static void path_of_database(uint32_t number, char path[160])
{
    char pattern[128];
    glob_t found;

    snprintf(pattern, sizeof(pattern), "%s/m%u/state-*.db", base_dir, number);
    cr_assert_eq(glob(pattern, 0, NULL, &found), 0);
    cr_assert_eq(found.gl_pathc, 1);
    snprintf(path, 160, "%s", found.gl_pathv[0]);
    globfree(&found);
}

Test(snapshot_install, a_lost_database_is_restored_from_another_member)
{
    uint32_t number = follower();

    put_some(leader_number(), 0);
    kill_member(number);
    lose_database(number);
    start_member(number);
    run_until_ready();

    cr_assert_eq(fetches(number), 1);
    cr_assert_not_null(strstr(said, "this member's database is missing"));
    cr_assert_not_null(strstr(said, "installed a snapshot from another member"));
    assert_has(number, 0);
    assert_has(number, PAIRS - 1);
    assert_equal();
}

static uint64_t installs(uint32_t number)
{
    return members[number].node->metrics.counters[METRIC_STATES_TAKEN];
}

Test(snapshot_install, a_snapshot_that_differs_from_its_announcement_is_refused)
{
    uint32_t number = follower();

    put_some(leader_number(), 0);
    for (int field = 0; field < 3; field++) {
        struct fetch_begin *begin;

        kill_member(number);
        lose_database(number);
        start_member(number);
        said[0] = '\0';
        begin = &members[number].node->snapshot_install.fetch.begin;
        while (begin->copy == 0) {
            cr_assert(sim_world_step(world, 600 * SIM_S));
        }

        begin->index += field == 0;
        begin->term += field == 1;
        begin->hash += field == 2;
        run_until_ready();

        cr_assert_not_null(strstr(said, "the sender announced"), "field %d", field);
        cr_assert_eq(installs(number), 1);
    }
    assert_has(number, PAIRS - 1);
}

/* The sender is in a later term than the snapshot's last entry. No leader is left, so
 * nothing but the snapshot makes the receiver wait for that term. */
Test(snapshot_install, a_snapshot_waits_until_its_senders_term_is_durable)
{
    uint32_t leader = leader_number();
    uint32_t receiver = leader % 3 + 1;
    struct node *sender = members[receiver % 3 + 1].node;
    uint64_t term = sender->status.term + 1;

    put_some(leader, 0);
    kill_member(receiver);
    lose_database(receiver);
    kill_member(leader);
    (void)raftlog_enter_term(sender->log, term);
    start_member(receiver);
    hang_lane(receiver, ENV_LANE_VOTE);

    for (int i = 0; i < 2000 && fetches(receiver) == 0; i++) {
        run_ms(10);
    }
    run_ms(200);
    cr_expect_eq(fetches(receiver), 1);
    cr_expect_eq(installs(receiver), 0);

    resume_lane();
    run_ms(200);
    cr_expect_eq(installs(receiver), 1);
    cr_expect_geq(members[receiver].node->status.term, term);
}

Test(snapshot_install, a_damaged_database_is_reported_and_replaced)
{
    uint32_t number = follower();
    char path[160];
    int fd;

    put_some(leader_number(), 0);
    kill_member(number);
    path_of_database(number, path);
    fd = open(path, O_WRONLY);
    cr_assert_eq(pwrite(fd, "damage", 6, 0), 6);
    close(fd);
    start_member(number);
    run_until_ready();

    cr_assert_not_null(strstr(said, "this member's database is damaged"));
    cr_assert_not_null(strstr(said, path), "%s is not named", path);
    assert_equal();
}

Test(snapshot_install, a_returning_member_gets_a_snapshot_for_truncated_entries)
{
    uint32_t number = follower();

    put_some(leader_number(), 0);
    kill_member(number);
    put_some(leader_number(), PAIRS);
    put_some(leader_number(), 2 * PAIRS);
    start_member(number);
    run_until_ready();

    cr_assert_eq(fetches(number), 1);
    assert_has(number, 3 * PAIRS - 1);
    assert_equal();
}

Test(snapshot_install, a_lagging_member_serves_its_old_state_until_the_snapshot_arrives)
{
    uint32_t number = follower();

    put_some(leader_number(), 0);
    sim_host_freeze(members[number].host, sim_world_now(world) + 10 * SIM_S);
    run_ms(5000); /* the others drop its links and queued frames */
    put_some(leader_number(), PAIRS);
    put_some(leader_number(), 2 * PAIRS);
    cr_assert_eq(kv_applied_index(members[number].node->kv) + 2 * PAIRS,
                 kv_applied_index(members[leader_number()].node->kv));
    for (int i = 0; i < 10000 && fetches(number) == 0; i++) {
        run_ms(1);
        cr_assert(node_ready(members[number].node));
    }
    run_ms(100);

    cr_assert_eq(fetches(number), 1);
    assert_has(number, 3 * PAIRS - 1);
    assert_equal();
}

Test(snapshot_install, a_member_without_a_state_reports_why_it_does_not_serve)
{
    uint32_t number = follower();
    struct health health;

    put_some(leader_number(), 0);
    for (uint32_t i = 1; i <= 3; i++) {
        if (i != number) {
            /* No member has disk space for a snapshot. */
            members[i].node->snapshot_install.copy.failed_ms = UINT64_MAX / 2;
            snprintf(members[i].node->snapshot_install.copy.err.text, ERR_TEXT_MAX,
                     "no room");
        }
    }
    kill_member(number);
    lose_database(number);
    start_member(number);
    run_ms(500);

    node_get_health(members[number].node, &health);
    cr_assert(health.no_state && health.needs_state);
    cr_assert_str_eq(health.waits_for, "fetching the snapshot: 0%");
    connect_to(number);
    cr_assert_eq(get("key0000", true), GRPC_UNAVAILABLE);
    cr_assert_not_null(strstr(answer_text, "is fetching the state"), "%s", answer_text);
    cr_assert_not_null(strstr(said, "no room"), "the reason is not logged");
    cr_assert_not(node_ready(members[number].node));
}

/* One member missed a log truncation. Of the others, one lost its database and one is
 * down. */
Test(snapshot_install, a_snapshot_that_would_be_too_old_is_not_created)
{
    uint32_t lost = leader_number();
    uint32_t away = lost % 3 + 1;
    uint32_t down = away % 3 + 1;

    kill_member(away);
    put_some(lost, 0);
    kill_member(down);
    kill_member(lost);
    lose_database(lost);
    start_member(lost);
    start_member(away);
    run_ms(5000);

    cr_assert_eq(members[away].node->metrics.counters[METRIC_COPIES], 0);
    cr_assert_not_null(strstr(said, "its state is at index"));
    cr_assert_not(node_ready(members[lost].node));

    start_member(down);
    run_until_ready();
    cr_assert_eq(fetches(lost), 1);
    put_some(leader_number(), PAIRS);
    assert_has(lost, 0);
    assert_equal();
}

Test(snapshot_install, a_member_with_corrupt_rows_requests_a_snapshot)
{
    uint32_t number = follower();

    put_some(leader_number(), 0);
    state_check_set_corrupt(&members[number].node->state_check);
    cr_assert(state_check_stops(&members[number].node->state_check));
    run_ms(3000);

    cr_assert_eq(fetches(number), 1);
    assert_equal();
    assert_has(number, 0);
}

Test(snapshot_install, a_leader_with_corrupt_rows_transfers_leadership_first)
{
    uint32_t number = leader_number();

    put_some(number, 0);
    state_check_set_corrupt(&members[number].node->state_check);
    run_ms(4000);

    cr_assert_neq(leader_number(), number);
    cr_assert_eq(fetches(number), 1);
    put_some(leader_number(), PAIRS);
    assert_equal();
    assert_has(number, PAIRS);
}

Test(snapshot_install, two_members_receive_snapshots_concurrently)
{
    uint32_t leader = leader_number();

    put_some(leader, 0);
    for (uint32_t i = 1; i <= 3; i++) {
        if (i != leader) {
            kill_member(i);
            lose_database(i);
        }
    }
    for (uint32_t i = 1; i <= 3; i++) {
        if (i != leader) {
            start_member(i);
        }
    }
    run_until_ready();

    for (uint32_t i = 1; i <= 3; i++) {
        cr_assert_eq(fetches(i), i != leader);
    }
    cr_assert_eq(members[leader].node->metrics.counters[METRIC_COPIES], 1,
                 "the copy was not shared");
    assert_equal();
}

/* Each transfer lasts longer than a receiver waits for the next chunk. */
Test(snapshot_install, receivers_share_a_limited_rate)
{
    uint32_t leader = leader_number();
    struct node *sender = members[leader].node;

    put_some(leader, 0);
    sender->snapshot_install.server.options.rate = 1000;
    snapshot_send_set_chunk(&sender->snapshot_install.server, KIB);
    for (uint32_t i = 1; i <= 3; i++) {
        if (i != leader) {
            kill_member(i);
            lose_database(i);
            start_member(i);
        }
    }
    run_ms(15000);

    cr_assert_eq(sender->metrics.counters[METRIC_STATES_SENT], 0, "finished too early");
    cr_expect_eq(sender->metrics.counters[METRIC_STATES_BROKEN], 0);
    for (uint32_t i = 1; i <= 3; i++) {
        if (i != leader) {
            cr_expect_geq(members[i].node->snapshot_install.fetch.received, 4 * KIB);
        }
    }
}

Test(snapshot_install, an_installed_snapshot_survives_a_restart)
{
    uint32_t number = follower();

    put_some(leader_number(), 0);
    kill_member(number);
    lose_database(number);
    start_member(number);
    run_until_ready();
    kill_member(number);
    start_member(number);
    run_until_ready();

    cr_assert_eq(fetches(number), 0);
    assert_has(number, 0);
    assert_equal();
}

/* After a kill at any point, the next start resumes and reaches the same state. */
Test(snapshot_install, a_kill_at_any_point_of_an_installation_is_safe, .timeout = 120)
{
    uint32_t number = follower();

    put_some(leader_number(), 0);
    for (int round = 0; round < 30; round++) {
        kill_member(number);
        if (round % 3 == 0) {
            lose_database(number);
        }
        start_member(number);
        run_ms(1 + (uint64_t)round * 3);
    }
    run_until_ready();
    assert_has(number, PAIRS - 1);
    assert_equal();
}

/* The procedure of docs/data-corruption.md, when the log no longer begins at entry 1. */
Test(snapshot_install, deleting_the_wrong_database_ends_a_tie)
{
    uint32_t good = leader_number();
    uint32_t bad = follower();
    uint32_t absent = 6 - good - bad;

    kill_member(absent);
    put_some(good, 0);
    kv_set_plants(members[bad].node->kv, KV_PLANT_LOSES_NEXT);
    cr_assert_eq(put("lost", "value"), GRPC_OK, "%s", answer_text);
    run_ms(15000);
    cr_assert(state_check_stops(&members[good].node->state_check));

    kill_member(bad);
    lose_database(bad);
    start_member(bad);
    run_ms(15000);
    cr_assert_eq(fetches(bad), 1);
    start_member(absent);
    run_ms(15000);
    assert_equal();
}

/* Without the transfer, the leader would truncate its log several times meanwhile. */
Test(snapshot_install, a_transfer_that_outlasts_the_retained_log_ends)
{
    uint32_t leader = leader_number();
    uint32_t receiver = follower();

    kill_member(receiver);
    put_some(leader, 0);
    for (uint32_t i = 1; i <= 3; i++) {
        if (i != receiver) {
            members[i].node->snapshot_install.server.options.rate = 20 * KIB;
            snapshot_send_set_chunk(&members[i].node->snapshot_install.server, KIB);
        }
    }
    start_member(receiver);
    for (int round = 0; round < 30 && fetches(receiver) == 0; round++) {
        put_some(leader, 0);
    }

    cr_assert_eq(fetches(receiver), 1);
    cr_expect_null(strstr(said, "no longer needed"), "a transfer was wasted");
    cr_expect_eq(members[receiver].node->metrics.counters[METRIC_FETCHES], 1);
    assert_equal();
}

Test(snapshot_install, backups_during_a_transfer_do_not_void_it)
{
    Etcdserverpb__SnapshotRequest req = ETCDSERVERPB__SNAPSHOT_REQUEST__INIT;
    uint32_t receiver = follower();
    uint32_t others[] = {leader_number(), 6 - leader_number() - receiver};
    int round = 0;

    kill_member(receiver);
    put_some(others[0], 0);
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        members[others[i]].node->snapshot_install.server.options.rate = 3 * KIB;
        snapshot_send_set_chunk(&members[others[i]].node->snapshot_install.server, KIB);
    }
    start_member(receiver);
    for (; round < 30 && fetches(receiver) == 0; round++) {
        put_some(others[round % 2], 0);
        begin("/etcdserverpb.Maintenance/Snapshot", &req, NULL, 20000);
        run_ms(200);
    }
    assert_equal();

    cr_assert_gt(round, 2, "the transfer was too fast");
    cr_assert_not_null(strstr(said, "sent a backup to a client"));
    cr_expect_eq(members[receiver].node->metrics.counters[METRIC_FETCHES], 1);
}

/* ---- a receiver's trouble stays its own ---- */

static struct snapshot_source *copy_of(uint32_t number)
{
    return &members[number].node->snapshot_install.copy;
}

/* The receiver gets the other follower's snapshot at 1,000 bytes a second. */
static void begin_slow_transfer(uint32_t *sender, uint32_t *receiver)
{
    *receiver = follower();
    *sender = 6 - leader_number() - *receiver;
    put_some(leader_number(), 0);
    for (uint32_t i = 1; i <= 3; i++) {
        members[i].node->snapshot_install.server.options.rate = 1000;
        snapshot_send_set_chunk(&members[i].node->snapshot_install.server, KIB);
    }
    kill_member(*receiver);
    lose_database(*receiver);
    start_member(*receiver);
    run_ms(5000);
    if (copy_of(*sender)->state == COPY_NONE) {
        *sender = leader_number();
    }
    cr_assert_eq(members[*sender].node->snapshot_install.server.n, 1);
}

Test(snapshot_install, a_slow_receiver_does_not_delay_the_senders_backup)
{
    Etcdserverpb__SnapshotRequest req = ETCDSERVERPB__SNAPSHOT_REQUEST__INIT;
    uint32_t sender;
    uint32_t receiver;
    uint64_t index;

    begin_slow_transfer(&sender, &receiver);
    index = copy_of(sender)->of.index;
    connect_to(sender);
    cr_assert_eq(put("newer", "than the copy"), GRPC_OK);
    begin("/etcdserverpb.Maintenance/Snapshot", &req, NULL, 20000);
    run_ms(1000);
    cr_assert_not_null(strstr(said, "sent a backup to a client"));

    put_some(sender, PAIRS);
    cr_expect_leq(members[sender].node->status.first_index, index + 1);
    members[sender].node->snapshot_install.server.options.rate = GIB;
    run_until_ready();
    cr_expect_eq(members[sender].node->metrics.counters[METRIC_STATES_BROKEN], 0);
    cr_expect_eq(members[sender].node->metrics.counters[METRIC_STATES_SENT], 1);
    assert_equal();
}

/* The receiver's view changes for the transfer alone, so its Raft links stay up. */
Test(snapshot_install, a_transfer_is_discarded_when_its_sender_is_no_longer_trusted)
{
    static const struct trust_view trusts_nobody = {.lacks_key = true};
    struct snapshot_install *install;
    uint32_t sender;
    uint32_t receiver;

    begin_slow_transfer(&sender, &receiver);
    install = &members[receiver].node->snapshot_install;
    cr_assert_not_null(install->fetch.path);
    install->self.trust.view = &trusts_nobody;
    run_ms(3000);

    cr_expect_not_null(strstr(said, "the snapshot sender's key is not listed"));
    cr_expect_null(install->fetch.path);
    cr_expect_eq(fetches(receiver), 0);

    install->self.trust.view = &members[receiver].node->trust;
    for (uint32_t i = 1; i <= 3; i++) {
        members[i].node->snapshot_install.server.options.rate = GIB;
    }
    run_until_ready();
    assert_equal();
}

Test(snapshot_install, a_sender_gives_up_its_copy_before_its_disk_is_full)
{
    uint32_t sender;
    uint32_t receiver;

    begin_slow_transfer(&sender, &receiver);
    members[sender].disk.space = (int64_t)(DISK_RESERVE + 8 * MIB);
    run_ms(1500);

    cr_expect_eq(members[sender].node->disk_health.lacks, 0);
    cr_expect_eq(copy_of(sender)->id, 0);
    cr_expect_eq(members[sender].node->metrics.counters[METRIC_STATES_BROKEN], 1);
}

Test(snapshot_install, a_receiver_without_space_leaves_the_others_alone)
{
    uint32_t small = follower();
    uint32_t leader = leader_number();
    int n_idle = 0;

    put_some(leader, 0);
    kill_member(small);
    lose_database(small);
    start_member(small);
    members[small].disk.space = (int64_t)(STATE_SPACE_RESERVE - MIB);
    for (int i = 0; i < 40; i++) {
        run_ms(10000);
        n_idle += copy_of(leader)->id == 0 && copy_of(6 - leader - small)->id == 0;
    }
    cr_assert_not_null(strstr(said, "cannot store the snapshot"));
    cr_expect_geq(n_idle, 10, "the others were without a copy in %d samples", n_idle);

    members[small].disk.space = GIB;
    run_until_ready();
    assert_equal();
}

Test(snapshot_install, the_leader_retains_no_entries_for_a_receiver_without_space)
{
    uint32_t small = follower();
    uint32_t leader = leader_number();
    uint64_t last;

    kill_member(small);
    put_some(leader, 0);
    start_member(small);
    members[small].disk.space = (int64_t)(STATE_SPACE_RESERVE - MIB);
    run_ms(3000);
    cr_assert_not_null(strstr(said, "cannot store the snapshot"));
    last = members[leader].node->status.last_index;
    put_some(leader, 0);

    cr_expect_gt(members[leader].node->status.first_index, last);
}
