#include "api/cluster_version.h"
#include "tests/unit/node/members.h"
#include "trust.pb-c.h"

static void one(void)
{
    open_world(1);
}

TestSuite(rpc_trust, .init = one, .fini = close_world);

static void expect_refusals(enum api_status status)
{
    static uint8_t bytes[KEY_ID_SIZE];
    ProtobufCBinaryData id = {sizeof(bytes), bytes};
    Kvd__V1__InviteRequest invite = KVD__V1__INVITE_REQUEST__INIT;
    Kvd__V1__ListTrustRequest list = KVD__V1__LIST_TRUST_REQUEST__INIT;
    Kvd__V1__RevokeTrustRequest revoke = KVD__V1__REVOKE_TRUST_REQUEST__INIT;
    uint64_t last_index;

    run_until_ready();
    run_ms(200);
    connect_to(1);
    last_index = members[1].node->status.last_index;
    invite.id = id;
    revoke.n_keys = 1;
    revoke.keys = &id;
    ask("/kvd.v1.Trust/Invite", &invite, &kvd__v1__invite_response__descriptor);
    cr_expect_str_eq(answer_text, api_status_text(status));
    ask("/kvd.v1.Trust/List", &list, &kvd__v1__list_trust_response__descriptor);
    cr_expect_str_eq(answer_text, api_status_text(status));
    ask("/kvd.v1.Trust/Revoke", &revoke, &kvd__v1__revoke_trust_response__descriptor);
    cr_expect_str_eq(answer_text, api_status_text(status));
    cr_expect_eq(members[1].node->status.last_index, last_index);
}

static int get_authority(void)
{
    Kvd__V1__GetAuthorityRequest req = KVD__V1__GET_AUTHORITY_REQUEST__INIT;

    return ask("/kvd.v1.Trust/GetAuthority", &req,
               &kvd__v1__get_authority_response__descriptor);
}

Test(rpc_trust, nothing_is_proposed_before_version_8)
{
    kill_member(1);
    members[1].config.version_max = CLUSTER_VERSION_7;
    start_member(1);
    expect_refusals(API_TRUST_VERSION);
    get_authority();
    cr_expect_str_eq(answer_text, api_status_text(API_TRUST_VERSION));
}

Test(rpc_trust, an_unmanaged_cluster_has_no_authority)
{
    expect_refusals(API_TRUST_UNMANAGED);
    cr_assert_eq(get_authority(), GRPC_OK, "%s", answer_text);
    cr_expect_null(((const Kvd__V1__GetAuthorityResponse *)answer_reply)->authority);
}
