/* Members that join a running cluster, rejoin without their data, or are rejected. */
/* STAGE = 2 */
#include "node/membership/admission.h"

#include "tests/unit/node/members.h"

#define CONNECTED_MS                                                                     \
    6000 /* members are added to those that were connected for a while                   \
          */

static void three(void)
{
    open_world(3);
    run_until_ready();
    connect_to(1);
}

TestSuite(admission, .init = three, .fini = close_world, .timeout = 60);

static uint64_t id_of(uint32_t number)
{
    return members[number].node->members.self;
}

static void remove_member(uint64_t id)
{
    Etcdserverpb__MemberRemoveRequest req = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;

    req.id = id;
    cr_assert_eq(ask("/etcdserverpb.Cluster/MemberRemove", &req, NULL), GRPC_OK, "%s",
                 answer_text);
}

static void add_member(uint32_t number, bool learner)
{
    Etcdserverpb__MemberAddRequest req = ETCDSERVERPB__MEMBER_ADD_REQUEST__INIT;
    char *url = members[number].config.advertise_peer.items[0].text;

    req.n_peerurls = 1;
    req.peerurls = &url;
    req.islearner = learner;
    cr_assert_eq(ask("/etcdserverpb.Cluster/MemberAdd", &req, NULL), GRPC_OK, "%s",
                 answer_text);
}

/* ---- tests ---- */

Test(admission, a_member_that_lost_its_data_rejoins_under_a_new_id)
{
    uint64_t before = id_of(3);

    lose_disk(3);
    run_ms(2000);
    members[3].config.rejoin = true;
    start_joining(3);
    run_ms(10000);

    cr_assert(node_ready(members[3].node));
    cr_expect_neq(id_of(3), before);
    cr_expect_eq(members[1].node->members.n, 3);
    cr_expect_null(membership_find(&members[1].node->members, before));
    cr_expect_eq(membership_voters(&members[1].node->members), 3);
    cr_expect_eq(membership_voters(&members[3].node->members), 3);
}

Test(admission, rejoin_does_nothing_if_the_data_is_intact)
{
    uint64_t before = id_of(3);

    kill_member(3);
    members[3].config.rejoin = true;
    start_member(3);
    run_until_ready();
    cr_expect_eq(id_of(3), before);
}

Test(admission, a_removed_member_stops_and_returns_only_if_added_again)
{
    uint64_t before = id_of(3);
    struct err err;

    run_ms(CONNECTED_MS);
    remove_member(before);
    run_ms(3000);
    cr_assert(node_stopped(members[3].node));
    cr_expect_eq(members[1].node->members.n, 2);
    kill_member(3);
    cr_assert_eq(node_open(&members[3].node, &members[3].config,
                           sim_host_env(members[3].host), &err),
                 ERR_NOT_FOUND);
    cr_expect_not_null(strstr(err.text, "kvctl member add"));

    members[3].config.rejoin = true;
    start_joining(3);
    run_ms(5000);
    cr_assert(node_joins(members[3].node), "the member was not added");
    add_member(3, false);
    run_ms(10000);
    cr_assert(node_ready(members[3].node));
    cr_expect_neq(id_of(3), before);
    cr_expect_eq(membership_voters(&members[1].node->members), 3);
}

Test(admission, an_empty_directory_does_not_replace_a_member_without_rejoin)
{
    lose_disk(3);
    members[3].config.cluster_new = false;
    start_joining(3);
    run_ms(5000);
    cr_expect(node_joins(members[3].node));
    cr_expect_eq(members[1].node->members.n, 3);
}

Test(admission, a_member_that_moved_is_found_and_all_know_its_new_address)
{
    const struct member *moved;

    kill_member(3);
    set_url(&members[3].config.listen_peer, 3, 2390);
    set_url(&members[3].config.advertise_peer, 3, 2390);
    start_member(3);
    run_until_ready();
    run_ms(3000);

    moved = membership_find(&members[1].node->members, id_of(3));
    cr_expect_eq(peers_voters_here(members[1].node->peers), 3);
    cr_expect_eq(peers_voters_here(members[3].node->peers), 3);
    cr_expect_str_eq(moved->peer_urls.items[0].text, "http://10.0.0.3:2390");
}

Test(admission, members_that_all_moved_find_each_other_by_initial_cluster)
{
    for (uint32_t i = 1; i <= 3; i++) {
        kill_member(i);
        set_url(&members[i].config.listen_peer, i, 2390);
        set_url(&members[i].config.advertise_peer, i, 2390);
        for (uint32_t k = 0; k < 3; k++) {
            set_url(&members[i].config.peers[k].urls, k + 1, 2390);
        }
    }
    for (uint32_t i = 1; i <= 3; i++) {
        start_member(i);
    }
    run_until_ready();
}

/* Neither has the other's address; only the third member can reach both. */
Test(admission, a_member_that_moved_finds_a_leader_that_moved_in_its_absence)
{
    Etcdserverpb__MoveLeaderRequest req = ETCDSERVERPB__MOVE_LEADER_REQUEST__INIT;

    for (uint32_t i = 3; i >= 2; i--) {
        kill_member(i);
        set_url(&members[i].config.listen_peer, i, 2390);
        set_url(&members[i].config.advertise_peer, i, 2390);
    }
    start_member(2);
    run_until_ready();
    run_ms(3000);
    connect_to(leader_number());
    req.targetid = id_of(2);
    cr_assert_eq(ask("/etcdserverpb.Maintenance/MoveLeader", &req, NULL), GRPC_OK, "%s",
                 answer_text);

    start_member(3);
    run_until_ready();
    cr_expect_eq(leader_number(), 2);
    cr_expect_eq(peers_voters_here(members[3].node->peers), 3);
}

/* Until it knows that the removal is committed, the removed member may be its leader. */
Test(admission, a_removed_member_is_accepted_only_until_its_removal_is_committed)
{
    Etcdserverpb__MemberRemoveRequest req = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;
    uint32_t removed = leader_number() % 3 + 1;
    uint32_t other = removed % 3 + 1;
    char *url = members[removed].config.advertise_peer.items[0].text;
    struct node *node = members[leader_number()].node;

    run_ms(CONNECTED_MS);
    req.id = id_of(removed);
    begin("/etcdserverpb.Cluster/MemberRemove", &req, NULL, 1000);
    while (raftlog_find_member(raftlog_configuration(node->log), req.id) != NULL) {
        cr_assert(sim_world_step(world, sim_world_now(world) + SIM_S));
    }
    kill_member(removed);
    kill_member(other);
    run_ms(5000);

    members_meet(node, req.id, &url, 1);
    run_ms(1000);
    cr_assert_not_null(membership_find(&node->members, req.id));
    cr_expect_eq(membership_voters(&node->members), 2);

    start_member(other);
    run_ms(10000);
    cr_assert(members_dismissed(node, req.id));
    cr_expect_null(membership_find(&node->members, req.id));
}

Test(admission, reported_plaintext_urls_need_insecure_peers)
{
    char *urls[] = {(char *)"http://10.0.0.9:2380", (char *)"nonsense",
                    (char *)"https://10.0.0.9:2381"};
    struct node *node = members[1].node;
    const struct config_urls *known;
    const struct config_urls *unknown;

    members[1].config.insecure_peers = false;
    members_meet(node, id_of(2), urls, ARRAY_LEN(urls));
    members_meet(node, 99, urls, ARRAY_LEN(urls));

    known = &membership_find(&node->members, id_of(2))->other_urls;
    unknown = &membership_find(&node->members_view.unlisted, 99)->peer_urls;
    cr_assert(known->n == 1 && unknown->n == 1);
    cr_expect_str_eq(known->items[0].text, urls[2]);
    cr_expect_str_eq(unknown->items[0].text, urls[2]);

    members[1].config.insecure_peers = true;
    members_meet(node, id_of(2), urls, ARRAY_LEN(urls));
    cr_expect_eq(known->n, 2);
}

Test(admission, a_url_that_is_reported_twice_is_kept_once)
{
    char *urls[] = {(char *)"http://10.0.0.9:2380", (char *)"http://10.0.0.9:2380"};
    struct node *node = members[1].node;

    members_meet(node, 99, urls, ARRAY_LEN(urls));

    cr_expect_eq(membership_find(&node->members_view.unlisted, 99)->peer_urls.n, 1);
}

/* Its state may be stale: a member that it considers new may have voted since. */
Test(admission, a_member_without_a_quorum_assigns_no_id)
{
    run_ms(CONNECTED_MS);
    remove_member(id_of(3));
    run_ms(3000);
    kill_member(3);
    add_member(3, false);
    kill_member(1);

    members[3].config.rejoin = true;
    start_joining(3);
    run_ms(5000);
    cr_expect(node_joins(members[3].node));
    start_member(1);
    run_ms(10000);
    cr_expect(node_ready(members[3].node));
}

/* Removes a member and adds it again under a new ID. */
static void renew(uint32_t number, uint32_t other, bool learner)
{
    connect_to(other);
    remove_member(id_of(number));
    run_ms(3000);
    kill_member(number);
    add_member(number, learner);
    members[number].config.rejoin = true;
    start_joining(number);
    run_ms(10000);
    cr_assert(node_ready(members[number].node));
}

Test(admission, a_returning_member_accepts_members_that_it_never_knew)
{
    run_ms(CONNECTED_MS);
    renew(3, 1, true);
    kill_member(3);
    renew(2, 1, false);
    renew(1, 2, false);

    start_member(3);
    run_ms(10000);
    cr_expect(node_ready(members[3].node));
    cr_expect_not_null(membership_find(&members[3].node->members, id_of(1)));
    cr_expect_eq(members[3].node->members.n, 3);
}

static void compact_early(uint32_t number)
{
    members[number].config.snapshot_count = 20;
    members[number].config.catchup_entries = 10;
    members[number].config.hold_entries = 10;
}

static void write_past_compaction(void)
{
    for (int i = 0; i < 100; i++) {
        cr_assert_eq(put("k", "v"), GRPC_OK, "%s", answer_text);
    }
    run_ms(10000);
}

/* Starts the member, which fetches a snapshot and installs it once it is alone. */
static struct node *install_snapshot_alone(uint32_t number)
{
    uint64_t end = sim_world_now(world) + 20 * SIM_S;
    struct node *node;

    start_member(number);
    node = members[number].node;
    while (node->snapshot_install.fetch.state != FETCH_LOADING) {
        cr_assert(sim_world_step(world, end));
    }
    cr_assert(upkeep_idle(&node->upkeep));
    node->upkeep.making_durable = true; /* delays the install */
    for (uint32_t i = 1; i <= 3; i++) {
        if (i != number && members[i].node != NULL) {
            kill_member(i);
        }
    }
    run_ms(3000);
    node->upkeep.making_durable = false;
    run_ms(1000);
    return node;
}

/* The learner's log predates the voter, and its snapshot lists the voter as removed. */
Test(admission, an_outdated_configuration_does_not_dismiss_the_only_voter)
{
    Etcdserverpb__MemberRemoveRequest req = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;
    struct node *learner;

    members[2].config.strict_reconfig = false;
    compact_early(2);
    run_ms(CONNECTED_MS);
    renew(3, 1, true);
    kill_member(3);
    renew(2, 1, false);
    connect_to(2);
    remove_member(id_of(1));
    run_ms(3000);
    kill_member(1);
    add_member(1, false); /* it never starts, so the next removal stays pending */
    req.id = id_of(2);
    cr_assert_neq(ask("/etcdserverpb.Cluster/MemberRemove", &req, NULL), GRPC_OK);
    write_past_compaction();

    learner = install_snapshot_alone(3);
    cr_assert(kv_member_was_removed(learner->kv, req.id));
    cr_assert_null(raftlog_find_member(raftlog_configuration(learner->log), req.id));

    start_member(2);
    run_ms(10000);
    cr_expect_not(node_stopped(members[2].node));
    cr_expect_eq(learner->status.leader, req.id);
}

/* The old leader's log holds a removal that a later leader has overwritten. */
Test(admission, an_overwritten_configuration_does_not_dismiss_a_voter)
{
    Etcdserverpb__MemberRemoveRequest req = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;
    struct sim_net *net = sim_world_net(world);
    uint32_t old, other, voter;
    struct node *node;

    for (uint32_t i = 1; i <= 3; i++) {
        compact_early(i);
        kill_member(i);
        start_member(i);
    }
    run_until_ready();
    run_ms(CONNECTED_MS);
    old = leader_number();
    other = old % 3 + 1;
    voter = other % 3 + 1;
    connect_to(old);
    req.id = id_of(voter);
    begin("/etcdserverpb.Cluster/MemberRemove", &req, NULL, 20000);
    while (raftlog_find_member(raftlog_configuration(members[old].node->log), req.id)) {
        cr_assert(sim_world_step(world, sim_world_now(world) + 10 * SIM_S));
    }
    sim_net_cut(net, old, other, true);
    sim_net_cut(net, old, voter, true);
    run_ms(100);
    kill_member(old);
    sim_net_reset(net, old, other);
    sim_net_reset(net, old, voter);
    run_ms(5000);
    sim_net_heal(net);
    connect_to(other);
    write_past_compaction();
    cr_assert_not_null(
        raftlog_find_member(raftlog_configuration(members[other].node->log), req.id));

    node = install_snapshot_alone(old);
    cr_assert(kv_member_was_removed(node->kv, req.id));
    cr_assert_null(raftlog_find_member(raftlog_configuration(node->log), req.id));
    start_member(voter);
    run_ms(20000);
    cr_expect_not(node_stopped(members[voter].node));
    cr_expect_eq(node->status.leader, id_of(old), "the removed voter must hand over");

    start_member(other); /* the removal can now be committed */
    run_ms(20000);
    cr_expect(node_stopped(members[voter].node));
    cr_expect_null(membership_find(&node->members, req.id));
}
