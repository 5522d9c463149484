/* Request IDs on a whole member. */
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

/* The recorded result would report a success that the fence has never allowed. */
Test(request_id, a_retry_with_a_fence_is_another_request)
{
    Kvd__V1__NewRequestIDRequest new_id = KVD__V1__NEW_REQUEST_IDREQUEST__INIT;
    Etcdserverpb__PutRequest req = ETCDSERVERPB__PUT_REQUEST__INIT;
    char id[KV_REQUEST_ID_TEXT];
    const char *plain[] = {"kvd-request-id", id, NULL};
    const char *fenced[] = {"kvd-request-id", id, "kvd-fence", "lock:1", NULL};

    open_world(1);
    run_until_ready();
    connect_to(1);
    cr_assert_eq(ask("/kvd.v1.History/NewRequestID", &new_id,
                     &kvd__v1__new_request_idresponse__descriptor),
                 GRPC_OK);
    snprintf(id, sizeof(id), "%s", ((Kvd__V1__NewRequestIDResponse *)answer_reply)->id);
    req.key = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)"k"};
    begin_with("/etcdserverpb.KV/Put", &req, NULL, 20000, plain);
    cr_assert_eq(wait_answer(), GRPC_OK, "%s", answer_text);

    begin_with("/etcdserverpb.KV/Put", &req, NULL, 20000, fenced);

    cr_expect_eq(wait_answer(), GRPC_INVALID_ARGUMENT);
    cr_expect_str_eq(answer_text, api_status_text(API_REQUEST_ID_REUSED));
}
