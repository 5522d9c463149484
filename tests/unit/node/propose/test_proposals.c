#include "tests/unit/node/propose/proposals_rig.h"

TestSuite(proposals, .init = alone, .fini = close_parts);

Test(proposals, a_command_takes_one_turn_to_submit_and_one_to_answer)
{
    struct asker asker;

    run_ms(3000); /* the election */
    ask(&asker, "k", 10);
    cr_assert_eq(proposals_deadline_ms(proposals), env_mono_ms(&small.env) + 7000);
    turn();
    cr_assert_eq(asker.answers, 0);
    small_env_run(&small);
    turn();

    cr_assert_eq(asker.answers, 1);
    cr_assert_eq(asker.status, API_OK);
    cr_assert_eq(asker.revision, 2);
    cr_assert_eq(proposals_pending(proposals), 0);
    leave(&asker);
}

Test(proposals, commands_of_a_turn_share_one_entry)
{
    struct asker askers[50];
    uint64_t before;

    run_ms(3000);
    before = kv_applied_index(kv);
    for (size_t i = 0; i < 50; i++) {
        ask(&askers[i], "k", 100);
    }
    run_ms(20);

    cr_assert_eq(kv_applied_index(kv), before + 1);
    for (size_t i = 0; i < 50; i++) {
        cr_assert_eq(askers[i].status, API_OK);
        cr_assert_eq(askers[i].revision, (int64_t)i + 2);
        leave(&askers[i]);
    }
}

Test(proposals, large_commands_are_split_over_entries)
{
    struct asker askers[5];
    uint64_t before;

    run_ms(3000);
    before = kv_applied_index(kv);
    for (size_t i = 0; i < 5; i++) {
        ask(&askers[i], "k", 900 * KIB);
    }
    run_ms(50);

    cr_assert_eq(kv_applied_index(kv), before + 5);
    for (size_t i = 0; i < 5; i++) {
        cr_assert_eq(askers[i].status, API_OK);
        leave(&askers[i]);
    }
}

Test(proposals, a_command_over_the_size_limit_is_refused_later_not_at_once)
{
    struct asker asker;

    run_ms(3000);
    ask(&asker, "k", 1536 * KIB);
    cr_assert_eq(asker.answers, 0);
    turn();

    cr_assert_eq(asker.status, API_REQUEST_TOO_LARGE);
    leave(&asker);
}

Test(proposals, a_patient_command_is_sent_when_its_time_has_come)
{
    struct asker asker;
    uint64_t now_ms;

    run_ms(3000);
    now_ms = env_mono_ms(&small.env);
    ask_patiently(&asker, "k", 10, 45);
    run_ms(40);
    cr_assert_eq(asker.answers, 0);
    cr_assert_eq(proposals_deadline_ms(proposals), now_ms + 45);
    run_ms(20);

    cr_assert_eq(asker.answers, 1);
    cr_assert_eq(asker.status, API_OK);
    leave(&asker);
}

Test(proposals, a_patient_command_goes_with_the_next_one)
{
    struct asker patient;
    struct asker urgent;
    uint64_t before;

    run_ms(3000);
    before = kv_applied_index(kv);
    ask_patiently(&patient, "k", 10, 5000);
    run_ms(20);
    ask(&urgent, "k", 10);
    run_ms(20);

    cr_assert_eq(kv_applied_index(kv), before + 1);
    cr_assert_eq(patient.revision, 2);
    cr_assert_eq(urgent.revision, 3);
    leave(&patient);
    leave(&urgent);
}

Test(proposals, a_patient_command_waits_for_a_leader_too)
{
    struct asker asker;

    ask_patiently(&asker, "k", 10, 20);
    run_ms(100);
    cr_assert_gt(proposals_deadline_ms(proposals), env_mono_ms(&small.env));
    run_ms(3000);

    cr_assert_eq(asker.answers, 1);
    cr_assert_eq(asker.status, API_OK);
    leave(&asker);
}

Test(proposals, a_command_waits_for_a_leader)
{
    struct asker asker;

    ask(&asker, "k", 10);
    turn();
    cr_assert_eq(asker.answers, 0);
    run_ms(3000);

    cr_assert_eq(asker.answers, 1);
    cr_assert_eq(asker.status, API_OK);
    leave(&asker);
}

Test(proposals, closing_answers_all_that_wait)
{
    struct asker asker;

    ask(&asker, "k", 10);
    proposals_close(proposals);
    proposals = NULL;

    cr_assert_eq(asker.answers, 1);
    cr_assert_eq(asker.status, API_STOPPED);
    leave(&asker);
}

Test(proposals, a_member_proposes_commands_of_its_own_one_by_one)
{
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    struct own_command own;

    put.key = (ProtobufCBinaryData){.len = 3, .data = (uint8_t *)"own"};
    own_command_init(&own, MIB, on_applied);
    run_ms(3000);
    for (int i = 1; i <= 2; i++) {
        own_command_submit(&own, proposals, &put.base);
        cr_assert(own.under_way);
        cr_assert_eq(n_applied, i - 1);
        run_ms(20);

        cr_assert_eq(n_applied, i);
        cr_assert_eq(last_status, API_OK);
        cr_assert_eq(kv_revision(kv), i + 1);
    }
    own_command_close(&own);
}

/* What member 2 would send. */
static void forward(uint64_t origin, uint64_t sequence, bool with_request)
{
    Kvd__Command__Command command = KVD__COMMAND__COMMAND__INIT;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Kvd__Peer__Forward frame = KVD__PEER__FORWARD__INIT;
    ProtobufCBinaryData bytes;
    uint8_t packed[256];

    put.key.data = (uint8_t *)"forwarded";
    put.key.len = 9;
    command.origin = origin;
    command.sequence = sequence;
    if (with_request) {
        command.request_case = KVD__COMMAND__COMMAND__REQUEST_PUT;
        command.put = &put;
    }
    bytes.data = packed;
    bytes.len = kvd__command__command__pack(&command, packed);
    frame.n_commands = 1;
    frame.commands = &bytes;
    frame.n_sequences = 1;
    frame.sequences = &(uint64_t){5};
    proposals_forwarded(proposals, 2, &frame);
}

Test(proposals, a_forwarded_command_is_applied)
{
    run_ms(3000);
    forward(2, 5, true);
    run_ms(20);

    cr_assert_eq(kv_revision(kv), 2);
}

Test(proposals, a_patient_command_goes_with_a_forwarded_one)
{
    struct asker asker;
    uint64_t before;

    run_ms(3000);
    before = kv_applied_index(kv);
    ask_patiently(&asker, "k", 10, 5000);
    forward(2, 5, true);
    run_ms(20);

    cr_assert_eq(kv_applied_index(kv), before + 1);
    cr_assert_eq(asker.answers, 1);
    leave(&asker);
}

Test(proposals, forwarded_commands_that_make_no_sense_never_reach_the_log)
{
    Kvd__Peer__Forward frame = KVD__PEER__FORWARD__INIT;
    ProtobufCBinaryData bytes = {.len = 3, .data = (uint8_t *)"\xff\xff\xff"};
    uint64_t before;

    run_ms(3000);
    before = kv_applied_index(kv);
    forward(3, 5, true);  /* another member's */
    forward(2, 6, true);  /* not the sequence it says */
    forward(2, 5, false); /* without a request */
    frame.n_commands = 1;
    frame.commands = &bytes;
    proposals_forwarded(proposals, 2, &frame); /* lists of unequal length */
    frame.n_sequences = 1;
    frame.sequences = &(uint64_t){5};
    proposals_forwarded(proposals, 2, &frame); /* no protobuf */
    run_ms(20);

    cr_assert_eq(kv_applied_index(kv), before);
}

/* What the leader may still say to a command of the start before, which it did not take.
 */
Test(proposals, sequences_of_two_starts_do_not_meet)
{
    static const uint64_t epochs[] = {0x1111111111111111, 0x9999999999999999};
    struct proposals_options options = {.env = &small.env,
                                        .kv = kv,
                                        .log = raft,
                                        .metrics = &metrics,
                                        .members = &members,
                                        .request_max = 1536 * KIB};
    uint64_t sequences[2];

    for (size_t i = 0; i < 2; i++) {
        struct asker asker;

        proposals_close(proposals);
        options.epoch = epochs[i];
        proposals = proposals_open(&options);
        ask(&asker, "k", 10);
        sequences[i] = asker.command.sequence;
        proposals_close(proposals);
        proposals = NULL;
        leave(&asker);
    }

    cr_assert_gt(sequences[1] - sequences[0], LIMIT_PENDING_CALLS);
}

/* As it stands when a call is taken back while its command is on its way. */
Test(proposals, what_the_leader_refused_goes_before_what_came_later)
{
    Kvd__Peer__ForwardRefused frame = KVD__PEER__FORWARD_REFUSED__INIT;
    uint64_t sequences[2];
    struct asker askers[4];

    for (size_t i = 0; i < ARRAY_LEN(askers); i++) {
        ask(&askers[i], "k", 10);
    }
    for (size_t i = 0; i < 2; i++) {
        struct asker *refused = &askers[i == 0 ? 0 : 2];

        proposals_move(proposals, &refused->op, MACHINE_FORWARDED);
        sequences[i] = refused->command.sequence;
    }
    frame.n_sequences = 2;
    frame.sequences = sequences;
    proposals_refused(proposals, 2, &frame);
    run_ms(3000);

    for (size_t i = 0; i < ARRAY_LEN(askers); i++) {
        cr_expect_eq(askers[i].revision, (int64_t)i + 2);
        leave(&askers[i]);
    }
}

/* Two leaders ago it was sent there, and is on its way to the next one since. */
Test(proposals, a_late_refusal_changes_nothing)
{
    struct asker asker;

    ask(&asker, "k", 10);
    proposals_move(proposals, &asker.op, MACHINE_FORWARDED);
    asker.op.term = 7;
    refuse(&asker, 6);
    cr_assert_eq(asker.op.state, MACHINE_FORWARDED);
    refuse(&asker, 7);
    cr_assert_eq(asker.op.state, MACHINE_QUEUED);
    run_ms(3000);

    cr_assert_eq(asker.status, API_OK);
    leave(&asker);
}

Test(proposals, what_is_lost_for_certain_is_submitted_again)
{
    enum { EARLIER, LATER, ANY, LEFT, N };
    static const uint64_t terms[N] = {[EARLIER] = 6, [LATER] = 7, [LEFT] = 6};
    struct asker askers[N];

    for (size_t i = 0; i < N; i++) {
        ask(&askers[i], "k", 10);
        proposals_move(proposals, &askers[i].op, MACHINE_FORWARDED);
        askers[i].op.term = terms[i];
    }
    proposals_withdraw(proposals, &askers[LEFT].op);
    resubmit_lost(proposals, 7);

    cr_expect_eq(askers[EARLIER].op.state, MACHINE_QUEUED);
    cr_expect_eq(askers[LATER].op.state, MACHINE_FORWARDED);
    cr_expect_eq(askers[ANY].op.state, MACHINE_FORWARDED);
    cr_expect_eq(askers[LEFT].op.state, MACHINE_DECIDED, "nobody waits for it");
    proposals_close(proposals);
    proposals = NULL;
    for (size_t i = 0; i < N; i++) {
        leave(&askers[i]);
    }
}

TestSuite(proposals_cut_off, .init = one_of_three, .fini = close_parts);

Test(proposals_cut_off, commands_time_out_and_the_outcome_is_unknown)
{
    struct asker first;
    struct asker second;

    ask(&first, "k", 10);
    run_ms(1000);
    ask(&second, "k", 10);
    run_ms(5900);
    cr_assert_eq(first.answers, 0);
    run_ms(200);
    cr_assert_eq(first.answers, 1);
    cr_assert_eq(first.status, API_TIMEOUT);
    cr_assert_eq(second.answers, 0);
    run_ms(1000);
    cr_assert_eq(second.status, API_TIMEOUT);
    leave(&first);
    leave(&second);
}

Test(proposals, turn_that_takes_long_applies_no_further_entry)
{
    uint64_t now_ms;
    uint64_t before;

    run_ms(3000);
    before = kv_applied_index(kv);
    commit_entries(3);
    now_ms = env_mono_ms(&small.env);

    cr_expect(proposals_apply(proposals, UINT64_MAX, now_ms - LIMIT_APPLY_TURN_MS));
    cr_expect_eq(kv_applied_index(kv), before + 1);
    proposals_apply(proposals, UINT64_MAX, now_ms);
    cr_expect_eq(kv_applied_index(kv), before + 3);
    proposals_commit(proposals);
}

Test(proposals, a_long_command_goes_on_turn_by_turn_and_nobody_is_given_up)
{
    static const char *const keys[] = {"a", "b", "c", "d", "e", "f", "g", "h", "i", "j"};
    struct asker askers[ARRAY_LEN(keys)];
    struct asker deleting;
    struct asker behind;
    Etcdserverpb__DeleteRangeRequest all;
    int64_t revision;
    uint64_t index;

    run_ms(3000);
    for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
        ask(&askers[i], keys[i], 10);
    }
    run_ms(20);
    revision = kv_revision(kv);
    index = kv_applied_index(kv);
    proposals_set_pause(proposals, 1);
    ask_to_delete(&deleting, &all);
    run_ms(20);
    ask(&behind, "k", 10);
    for (size_t i = 0; i < ARRAY_LEN(keys) - 1; i++) {
        small.now_ns += 1000000000;
        turn();
        small_env_run(&small);
        cr_assert(proposals_unfinished(proposals));
        cr_assert_eq(kv_revision(kv), revision);
        cr_assert_eq(kv_applied_index(kv), index);
    }
    cr_expect_eq(deleting.answers + behind.answers, 0);

    proposals_set_pause(proposals, 0);
    run_ms(100);
    cr_expect_eq(deleting.status, API_OK);
    cr_expect_eq(deleting.revision, revision + 1);
    cr_expect_eq(behind.status, API_OK);
    cr_expect_eq(behind.revision, revision + 2);
    cr_expect_eq(behind.answers, 1);
    for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
        leave(&askers[i]);
    }
    leave(&deleting);
    leave(&behind);
}
