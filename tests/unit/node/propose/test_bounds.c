/* The exact limits and deadlines of proposals. */
#include "api/cluster_version.h"
#include "node/propose/cluster_clock.h"
#include "tests/unit/node/propose/proposals_rig.h"

TestSuite(bounds, .init = alone, .fini = close_parts);
TestSuite(bounds_cut_off, .init = one_of_three, .fini = close_parts);

/* Otherwise the event loop would spin until the next millisecond. */
Test(bounds, an_entry_that_advances_cluster_time_is_proposed_exactly_at_its_deadline)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    struct raftlog_status status;
    struct own_command own;
    uint64_t now_ms;

    grant.id = 7;
    grant.ttl = 600;
    run_ms(3000);
    own_command_init(&own, MIB, on_applied);
    own_command_submit(&own, proposals, &grant.base);
    run_ms(20);
    cr_assert(kv_lease_exists(kv, 7));
    now_ms = env_mono_ms(&small.env);
    run_ms(cluster_clock_deadline_ms(raft, kv, now_ms) - now_ms);
    cr_assert_eq(raftlog_cluster_ms(raft), kv_cluster_ms(kv) + 1000);
    cluster_clock_propose(raft, kv);

    raftlog_get_status(raft, &status);
    cr_expect_eq(status.last_index, kv_applied_index(kv) + 1);
    own_command_close(&own);
}

Test(bounds_cut_off, a_command_times_out_exactly_at_its_deadline)
{
    struct asker asker;
    uint64_t deadline_ms;

    ask(&asker, "k", 10);
    deadline_ms = proposals_deadline_ms(proposals);
    proposals_answer(proposals, deadline_ms - 1);
    cr_expect_eq(asker.answers, 0);
    proposals_answer(proposals, deadline_ms);

    cr_assert_eq(asker.answers, 1);
    leave(&asker);
}

Test(bounds_cut_off, a_full_disk_rejects_queued_commands)
{
    for (int here = 0; here < 2; here++) {
        struct asker asker;

        proposals_observe_room(proposals, true, true);
        ask(&asker, "k", 10);
        proposals_observe_room(proposals, here, !here);
        turn();

        cr_assert_eq(asker.status, API_DISK_FULL);
        leave(&asker);
    }
}

/* There is no link in this suite, so each attempt to send a frame fails. */
static uint64_t frames_for(uint64_t member)
{
    return metrics_peer(&metrics, member)->send_failures;
}

Test(bounds_cut_off, a_renewal_waits_for_a_link_to_the_leader)
{
    Kvd__Command__LeaseRenew renew = KVD__COMMAND__LEASE_RENEW__INIT;
    struct own_command own;

    own_command_init(&own, MIB, on_applied);
    own_command_submit(&own, proposals, &renew.base);
    forward_queued(proposals, 2, 1);

    cr_expect_eq(own.op.state, MACHINE_QUEUED);
    cr_expect_eq(frames_for(2), 0);
    proposals_close(proposals);
    proposals = NULL;
    own_command_close(&own);
}

Test(bounds_cut_off, a_refusal_names_at_most_4096_commands)
{
    for (uint64_t member = 2; member <= 3; member++) {
        for (uint64_t i = 0; i < (member == 2 ? 4096 : 4097); i++) {
            batch_add_bytes(&proposals->batch, member, 1, i, slice_str("x"), false);
        }
    }
    forward_refuse_batch(proposals, REASON_NOT_LEADER);

    cr_expect_eq(frames_for(2), 1);
    cr_expect_eq(frames_for(3), 2);
}

Test(bounds, an_unfinished_entry_asks_for_another_turn_and_is_long_after_a_second)
{
    static const char *const keys[] = {"a", "b", "c", "d", "e"};
    struct asker askers[ARRAY_LEN(keys)];
    struct asker deleting;
    Etcdserverpb__DeleteRangeRequest all;
    uint64_t begun_ms;

    run_ms(3000);
    for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
        ask(&askers[i], keys[i], 10);
    }
    run_ms(20);
    proposals_set_pause(proposals, 1);
    ask_to_delete(&deleting, &all);
    run_ms(20);
    begun_ms = env_mono_ms(&small.env);

    cr_expect(proposals_apply(proposals, UINT64_MAX, begun_ms + 999));
    cr_expect_eq(proposals_busy_ms(proposals), 0);
    cr_expect(proposals_apply(proposals, UINT64_MAX, begun_ms + 1000));
    cr_expect_eq(proposals_busy_ms(proposals), begun_ms + 1000);
    proposals_set_pause(proposals, 0);
    run_ms(20);
    for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
        leave(&askers[i]);
    }
    leave(&deleting);
}

Test(bounds, a_turn_applies_a_bounded_number_of_entries)
{
    uint64_t before;

    run_ms(3000);
    before = kv_applied_index(kv);
    commit_entries(LIMIT_APPLY_BATCH + 1);

    cr_expect(proposals_apply(proposals, UINT64_MAX, env_mono_ms(&small.env)));
    cr_expect_eq(kv_applied_index(kv), before + LIMIT_APPLY_BATCH);
    proposals_commit(proposals);
}

Test(bounds, commands_are_accepted_up_to_the_apply_lag)
{
    run_ms(3000);
    raftlog_set_limits(raft, 3, LIMIT_UNCOMMITTED_BYTES);
    commit_entries(3);
    proposals_propose(proposals, env_mono_ms(&small.env));
    cr_expect(proposals_has_room(proposals, false));
    commit_entries(1);
    proposals_propose(proposals, env_mono_ms(&small.env));

    cr_expect_not(proposals_has_room(proposals, false));
    cr_expect(proposals_has_room(proposals, true));
}

/* proposals_submit counts a command before it asks for room. */
Test(bounds, the_limits_on_pending_commands_are_inclusive)
{
    const size_t bytes_max = proposals_bytes_max(proposals);
    const size_t calls[] = {LIMIT_PENDING_CALLS, 2 * LIMIT_PENDING_CALLS};
    const size_t bytes[] = {bytes_max, bytes_max + LIMIT_RESERVED_BYTES};

    for (size_t renewal = 0; renewal < 2; renewal++) {
        for (size_t excess = 0; excess < 4; excess++) {
            proposals->n_ops = calls[renewal] + excess % 2;
            proposals->bytes = bytes[renewal] + excess / 2;
            cr_expect_eq(proposals_has_room(proposals, renewal), excess == 0);
        }
    }
}

Test(bounds, a_late_command_blames_the_connection_only_if_there_is_none)
{
    struct asker asker;

    run_ms(3000);
    ask(&asker, "k", 10);
    cr_expect_eq(proposals_why_late(proposals, &asker.op), API_TIMEOUT);
    proposals->leader = 2;
    cr_expect_eq(proposals_why_late(proposals, &asker.op), API_TIMEOUT_CONNECTION_LOST);
    run_ms(20);
    leave(&asker);
}

Test(bounds, only_a_refusal_from_the_current_leader_delays_the_next_attempt)
{
    uint64_t now_ms = env_mono_ms(&small.env);
    struct asker asker;

    ask(&asker, "k", 10);
    for (uint64_t leader = 3; leader >= 2; leader--) {
        proposals->leader = leader;
        proposals_move(proposals, &asker.op, MACHINE_FORWARDED);
        refuse(&asker, 0); /* from member 2 */
        cr_expect_eq(proposals_deadline_ms(proposals),
                     now_ms + (leader == 2 ? 50 : 7000));
    }
    run_ms(3000);

    cr_expect_eq(asker.status, API_OK);
    leave(&asker);
}

Test(bounds, a_held_command_is_released_exactly_at_its_deadline)
{
    uint64_t resume_ms = env_mono_ms(&small.env) + 100;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    struct asker asker = {.command = KVD__COMMAND__COMMAND__INIT};

    command_set_request(&asker.command, &put.base);
    asker.op = (struct proposal){
        .command = &asker.command, .done = on_done, .work = LIMIT_WORK_BYTES};
    pacing_class_of(&proposals->pacing, &asker.op)->resume_ms = resume_ms;
    proposals_submit(proposals, &asker.op);
    cr_expect_eq(proposals_deadline_ms(proposals), resume_ms);
    pacing_release(proposals, resume_ms - 1);
    cr_expect_eq(asker.op.state, MACHINE_HELD);
    pacing_release(proposals, resume_ms);

    cr_expect_eq(asker.op.state, MACHINE_QUEUED);
    proposals_close(proposals);
    proposals = NULL;
}

Test(bounds, only_a_heavy_class_rests_for_longer_than_its_command_took)
{
    uint64_t now_ms;

    run_ms(3000);
    now_ms = env_mono_ms(&small.env);
    for (int heavy = 0; heavy < 2; heavy++) {
        struct proposal op = {.state = MACHINE_QUEUED,
                              .work = heavy ? LIMIT_WORK_BYTES : 1,
                              .applying_ms = now_ms - 100};
        struct pacing_class *class = pacing_class_of(&proposals->pacing, &op);

        class->submitted = op.work;
        pacing_decided(proposals, &op);

        cr_expect_eq(class->resume_ms >= now_ms + 100, heavy);
        cr_expect_lt(class->resume_ms, now_ms + 200);
    }
}

static void ask_in_backlog(struct asker *asker)
{
    static uint8_t value[MIB];

    *asker = (struct asker){.command = KVD__COMMAND__COMMAND__INIT,
                            .put = ETCDSERVERPB__PUT_REQUEST__INIT};
    asker->put.value = (ProtobufCBinaryData){.len = sizeof(value), .data = value};
    command_set_request(&asker->command, &asker->put.base);
    asker->op = (struct proposal){
        .command = &asker->command, .done = on_done, .in_backlog = true};
    proposals_submit(proposals, &asker->op);
}

Test(bounds_cut_off, a_held_command_outlasts_its_timeout_only_if_its_backlog_advances)
{
    struct asker askers[3];
    struct asker *held = &askers[2];

    for (int advances = 0; advances < 2; advances++) {
        for (size_t i = 0; i < ARRAY_LEN(askers); i++) {
            ask_in_backlog(&askers[i]);
            cr_assert_eq(askers[i].op.state == MACHINE_HELD, &askers[i] == held);
        }
        pacing_class_of(&proposals->pacing, &held->op)->applied_ms =
            held->op.started_ms + (uint64_t)advances;
        proposals_answer(proposals,
                         held->op.started_ms + proposals_timeout_ms(proposals));

        cr_assert_eq(askers[0].answers + askers[1].answers, 2);
        cr_assert_eq(held->answers, !advances);
        cr_expect(advances || held->status == API_TOO_MANY_REQUESTS);
    }
    proposals_close(proposals);
    proposals = NULL;
}

static enum api_status put_of_size(size_t value_len)
{
    struct asker asker;

    ask(&asker, "k", value_len);
    run_ms(20);
    cr_assert_eq(asker.answers, 1);
    leave(&asker);
    return asker.status;
}

/* A member of an older version would reject the entry. */
Test(bounds, the_largest_requests_need_cluster_version_6)
{
    Kvd__Command__Raise raise = KVD__COMMAND__RAISE__INIT;
    struct own_command own;

    proposals->options.request_max = LIMIT_REQUEST_MAX;
    own_command_init(&own, MIB, on_applied);
    run_ms(3000);
    for (raise.version = CLUSTER_VERSION_5; raise.version <= CLUSTER_VERSION_6;
         raise.version++) {
        own_command_submit(&own, proposals, &raise.base);
        run_ms(20);
        cr_assert_eq(kv_cluster_version(kv), raise.version);

        cr_expect_eq(put_of_size(LIMIT_REQUEST_MAX_V5 - KIB), API_OK);
        cr_expect_eq(put_of_size(LIMIT_REQUEST_MAX_V5),
                     raise.version == CLUSTER_VERSION_5 ? API_REQUEST_TOO_LARGE : API_OK);
    }
    own_command_close(&own);
}

static size_t n_clock_reads;

static uint64_t count_clock_read(struct env *env)
{
    n_clock_reads++;
    return small_mono_ns(env);
}

Test(bounds, a_long_command_seldom_reads_the_clock)
{
    enum { N_KEYS = 1000 };
    static struct asker askers[N_KEYS];
    static char keys[N_KEYS][8];
    struct env_ops counting = small_ops;
    struct asker deleting;
    Etcdserverpb__DeleteRangeRequest all;

    run_ms(3000);
    for (size_t i = 0; i < N_KEYS; i++) {
        snprintf(keys[i], sizeof(keys[i]), "%zu", i);
        ask(&askers[i], keys[i], 10);
    }
    run_ms(20);
    ask_to_delete(&deleting, &all);
    counting.mono_ns = count_clock_read;
    small.env.ops = &counting;
    run_ms(20);
    small.env.ops = &small_ops;

    cr_expect_eq(deleting.revision, N_KEYS + 2);
    cr_expect_lt(n_clock_reads, N_KEYS / 4, "%zu reads", n_clock_reads);
    for (size_t i = 0; i < N_KEYS; i++) {
        leave(&askers[i]);
    }
    leave(&deleting);
}
