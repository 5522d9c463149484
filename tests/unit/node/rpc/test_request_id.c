/* NewRequestID on a whole member. */
#include "api/cluster_version.h"
#include "history.pb-c.h"
#include "tests/unit/node/members.h"

TestSuite(request_id, .fini = close_world);

static int new_id_at(uint32_t version)
{
    Kvd__V1__NewRequestIDRequest req = KVD__V1__NEW_REQUEST_IDREQUEST__INIT;

    kill_member(1);
    members[1].config.version_max = version;
    start_member(1);
    run_until_ready();
    run_ms(3000);
    cr_assert_eq(kv_cluster_version(members[1].node->kv), version);
    connect_to(1);
    return ask("/kvd.v1.History/NewRequestID", &req, NULL);
}

Test(request_id, none_is_issued_before_version_6)
{
    open_world(1);

    cr_assert_eq(new_id_at(CLUSTER_VERSION_FIRST), GRPC_FAILED_PRECONDITION);
    cr_assert_str_eq(answer_text, api_status_text(API_NEEDS_VERSION_6));
}
