/* The links of a managed cluster, on a simulated network that reports keys. */
#include "tests/unit/node/peer/peer_rig.h"

enum { KEY_1 = 1, KEY_2, KEY_3, KEY_OTHER, N_KEYS };

static struct arena arena;
static struct test_key keys[N_KEYS];
static struct net_ops keyed_ops;

static const struct net_key *key_of_stream(struct stream *stream)
{
    bool is_first = strncmp(keyed_ops.peer_address(stream), "10.0.0.1:", 9) == 0;
    const struct test_key *key = sides[is_first ? 1 : 2].key;

    return key != NULL ? &key->net : NULL;
}

static void set_up_managed(void)
{
    set_up();
    arena_init(&arena, MIB);
    for (size_t i = KEY_1; i < N_KEYS; i++) {
        keys[i] = test_key_new();
    }
    keyed_ops = *sim_host_env(sides[1].host)->net->ops;
    keyed_ops.peer_key = key_of_stream;
    for (uint32_t i = 1; i <= N; i++) {
        sim_host_env(sides[i].host)->net->ops = &keyed_ops;
        sides[i].key = &keys[i];
    }
}

static void tear_down_managed(void)
{
    tear_down();
    for (size_t i = KEY_1; i < N_KEYS; i++) {
        cert_free(keys[i].cert);
    }
    arena_close(&arena);
}

TestSuite(managed_peer, .init = set_up_managed, .fini = tear_down_managed);

/* Gives the side a newer view, which lists member 1. */
static Kvd__V1__PeerTrust *new_view(uint32_t number)
{
    static uint64_t generation;
    Kvd__V1__PeerTrust *peers = test_peers_new(&arena, ++generation);

    test_peers_list(&arena, peers, &keys[KEY_1], 1, NULL);
    sides[number].view = test_view(peers, &keys[number]);
    return peers;
}

static void list_both(uint32_t number)
{
    test_peers_list(&arena, new_view(number), &keys[KEY_2], 2, NULL);
}

static void start_both(void)
{
    start(1, 0xc, 0x11);
    start(2, 0xc, 0x22);
    run_for(1500);
}

static void turn_once(uint32_t number)
{
    turn(&sides[number]);
    sim_host_wake(sides[number].host);
}

Test(managed_peer, a_link_survives_adoption_one_member_at_a_time)
{
    start_both();
    cr_assert_not(peers_is_listed(sides[1].peers, 2));
    cr_assert_arr_eq(peers_key(sides[1].peers, 2), keys[KEY_2].net.id, KEY_ID_SIZE);
    for (uint32_t i = 1; i <= N; i++) {
        list_both(i);
        turn_once(i);
        run_for(100);
        cr_assert(peers_is_listed(sides[i].peers, 3 - i));
    }
    cr_assert_eq(sides[1].changes + sides[2].changes, 2);
}

Test(managed_peer, a_managed_and_an_unmanaged_member_connect)
{
    list_both(1);
    start_both();
    cr_assert(sides[1].up && sides[2].up);
}

Test(managed_peer, a_listed_member_needs_exactly_its_key)
{
    test_endorse(&arena, &keys[KEY_1], &keys[KEY_2]);
    test_peers_list(&arena, new_view(1), &keys[KEY_OTHER], 2, NULL);
    list_both(2);
    start_both();
    cr_assert_eq(sides[1].changes + sides[2].changes, 0);
    cr_assert_eq(sides[1].pinned, 0);
    cr_assert_not_null(strstr(seen, "the key that is listed for member"));
}

Test(managed_peer, a_listed_key_cannot_pose_as_another_listed_member)
{
    Kvd__V1__PeerTrust *peers = new_view(1);

    test_peers_list(&arena, peers, &keys[KEY_OTHER], 2, NULL);
    test_peers_list(&arena, peers, &keys[KEY_2], 3, "10.0.0.3:2380");
    start_both();
    cr_assert_eq(sides[1].pinned, 0);
}

Test(managed_peer, a_rejoined_member_keeps_its_key)
{
    test_peers_list(&arena, new_view(1), &keys[KEY_2], 7, NULL);
    start_both();
    cr_assert(peers_is_listed(sides[1].peers, 2));
}

Test(managed_peer, the_peer_url_decides_if_a_restore_reused_an_id)
{
    Kvd__V1__PeerTrust *peers = new_view(1);

    test_peers_list(&arena, peers, &keys[KEY_OTHER], 2, NULL);
    test_peers_list(&arena, peers, &keys[KEY_2], 3, addresses[2]);
    start_both();
    cr_assert(sides[1].up);
}

Test(managed_peer, a_plaintext_peer_is_refused_and_learns_nothing)
{
    sides[2].key = NULL;
    list_both(1);
    start_both();
    cr_assert_eq(sides[1].changes + sides[2].changes, 0);
    cr_assert_eq(sides[1].pinned + sides[2].pinned, 0);
    cr_assert_not_null(strstr(seen, "use https:// peer URLs"));
}

static void expect_refused_by_first(const char *reason)
{
    start_both();
    cr_assert_eq(sides[1].changes + sides[2].changes, 0);
    cr_assert_eq(sides[1].pinned, 0);
    cr_assert_not_null(strstr(seen, reason), "%s", seen);
}

Test(managed_peer, a_peer_without_a_certificate_is_refused)
{
    list_both(1);
    sides[2].key = NULL;
    expect_refused_by_first("has no certificate");
}

Test(managed_peer, a_member_that_lacks_its_listed_key_accepts_no_peer)
{
    sides[1].view = (struct trust_view){.lacks_key = true};
    expect_refused_by_first("lacks its listed key");
}

Test(managed_peer, an_enrolling_connection_is_no_peer)
{
    keys[KEY_2].net.enrolling = true;
    list_both(1);
    start_both();
    cr_assert_eq(sides[1].pinned, 0);
}

Test(managed_peer, an_endorsed_link_ends_when_its_signer_is_removed)
{
    test_endorse(&arena, &keys[KEY_3], &keys[KEY_2]);
    test_peers_list(&arena, new_view(1), &keys[KEY_3], 3, NULL);
    list_both(2);
    start_both();
    cr_assert(sides[1].up);
    cr_assert_not(peers_is_listed(sides[1].peers, 2));

    test_peers_remove(new_view(1), &keys[KEY_3]);
    turn_once(1);
    run_for(2000);
    cr_assert_not(sides[1].up);
    cr_assert_eq(sides[1].changes, 2);
}

Test(managed_peer, both_connections_of_a_removed_key_close_at_once)
{
    list_both(1);
    start_both();
    sides[1].doubts = true;
    cr_assert(send_hash(2, 1, 1));
    run_for(50);

    sides[1].doubts = false;
    test_peers_remove(new_view(1), &keys[KEY_2]);
    cr_assert_not(peers_is_listed(sides[1].peers, 2));
    turn_once(1);
    cr_assert_not(sides[1].up);
    cr_assert_eq(sides[1].received, 0, "not even a frame that had arrived");
    cr_assert_not(send_hash(1, 2, 1));
    run_for(2000);
    cr_assert_eq(sides[1].changes, 2);
    cr_assert_not(sides[2].dismissed);
    cr_assert_not_null(strstr(seen, "needs a new invitation"));
}

Test(managed_peer, a_removed_member_stays_while_it_votes_and_is_then_told)
{
    list_both(1);
    list_both(2);
    start_both();
    sides[1].leaving = 2;
    test_peers_remove(new_view(1), &keys[KEY_2]);
    turn_once(1);
    run_for(100);
    cr_assert_eq(sides[1].changes, 1);
    cr_assert_not(peers_is_listed(sides[1].peers, 2));

    sides[1].leaving = 0;
    sides[1].removed = 2;
    turn_once(1);
    run_for(1500);
    cr_assert_not(sides[1].up);
    cr_assert(sides[2].dismissed);
}

Test(managed_peer, a_member_that_joined_later_can_report_a_removal)
{
    test_endorse(&arena, &keys[KEY_1], &keys[KEY_2]);
    (void)new_view(1);
    sides[2].view = test_view(test_peers_new(&arena, 9), &keys[KEY_2]);
    sides[2].removed = 1;
    start_both();
    cr_assert(sides[1].dismissed);
}

Test(managed_peer, refusals_from_an_unlisted_key_have_no_effect)
{
    (void)new_view(1);
    sides[2].removed = 1;
    start_both();
    sides[2].removed = 0;
    sides[2].knows_better = true;
    run_for(3000);
    cr_assert_not(sides[1].dismissed);
    cr_assert_not(sides[1].outdated);
}

/* ---- the proof that a recovery has dropped a member ---- */

/* Side 1 is recovered, and has removed the key of side 2, which still lists both. */
static void drop_second(void)
{
    test_peers_remove(new_view(1), &keys[KEY_2]);
    sides[1].replaces = true;
    list_both(2);
}

static uint64_t run_as_two_clusters(void)
{
    start(1, 0xd, 0x11);
    start(2, 0xc, 0x22);
    run_for(1500);
    cr_assert_not(sides[2].dismissed || sides[2].outdated);
    cr_assert_eq(sides[1].dropped_by, 0);
    return sides[2].dropped_by;
}

Test(managed_peer, a_recovered_member_proves_that_it_has_dropped_a_key)
{
    drop_second();
    cr_assert_eq(run_as_two_clusters(), 0xd);
}

Test(managed_peer, a_test_copy_gives_no_proof)
{
    drop_second();
    sides[1].replaces = false;
    cr_assert_eq(run_as_two_clusters(), 0);
}

Test(managed_peer, a_removal_in_the_same_cluster_is_no_proof)
{
    drop_second();
    start_both();
    cr_assert_eq(sides[2].dropped_by, 0);
}

Test(managed_peer, a_machine_that_was_rolled_back_gives_a_newer_key_no_proof)
{
    drop_second();
    test_peers_remove(new_view(1), &keys[KEY_3]);
    cr_assert_eq(run_as_two_clusters(), 0);
}

Test(managed_peer, a_key_that_only_the_ca_has_signed_proves_nothing)
{
    drop_second();
    sides[1].key = &keys[KEY_OTHER];
    cr_assert_eq(run_as_two_clusters(), 0);
}

Test(managed_peer, a_removed_key_proves_nothing_even_while_its_member_votes)
{
    Kvd__V1__PeerTrust *peers = test_peers_new(&arena, 9);

    drop_second();
    test_peers_remove(peers, &keys[KEY_1]);
    sides[2].view = test_view(peers, &keys[KEY_2]);
    sides[2].leaving = 1;
    cr_assert_eq(run_as_two_clusters(), 0);
}

Test(managed_peer, a_refusal_at_an_unlisted_url_proves_nothing)
{
    drop_second();
    start(1, 0xd, 0x11);
    start(2, 0xc, 0x22);
    sides[2].members.items[0].other_urls = urls[1];
    sides[2].members.items[0].peer_urls.n = 0;
    run_for(1500);
    cr_assert_not_null(strstr(seen, "peer-refuses"));
    cr_assert_eq(sides[2].dropped_by, 0);
}

Test(managed_peer, a_member_that_withdraws_keeps_no_link)
{
    start_both();
    peers_withdraw(sides[2].peers);
    run_for(5000);
    cr_assert_not(sides[1].up || sides[2].up);
    cr_assert_eq(sides[1].changes, 2);
}
