/* How a member finds the others. */
#include "node/membership/members.h"

#include "tests/unit/node/members.h"

static void three(void)
{
    open_world(3);
    run_until_ready();
}

TestSuite(members, .init = three, .fini = close_world, .timeout = 60);

/* Its own connections stay open, so it sends no new handshake. */
Test(members, a_connected_member_is_found_after_its_listed_url_has_changed)
{
    Etcdserverpb__MemberUpdateRequest req = ETCDSERVERPB__MEMBER_UPDATE_REQUEST__INIT;
    uint32_t leader = leader_number();
    uint32_t follower = leader % 3 + 1;
    char unused[] = "http://10.0.0.8:2380";
    char *url = unused;

    members[leader].config.n_peers = 0; /* as after kvd join */
    req.id = members[follower].node->members.self;
    req.n_peerurls = 1;
    req.peerurls = &url;
    connect_to(leader);
    cr_assert_eq(ask("/etcdserverpb.Cluster/MemberUpdate", &req, NULL), GRPC_OK, "%s",
                 answer_text);
    members[leader].config.n_peers = 3;

    sim_net_reset_dialed(sim_world_net(world), leader, follower);
    run_ms(1500);

    cr_assert_neq(peers_up_since(members[leader].node->peers, req.id), 0);
}
