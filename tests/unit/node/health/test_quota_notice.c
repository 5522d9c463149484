/* The warning before the quota is exhausted. */
#include "tests/unit/node/members.h"

static char said[4096];
static int n_said;

static void keep_line(void *owner, const char *line)
{
    if (strstr(line, "quota-near") != NULL) {
        snprintf(said, sizeof(said), "%s", line);
        n_said++;
    }
}

static void one(void)
{
    open_world(1);
    members[1].config.quota_bytes = 8 * MIB;
    run_until_ready();
    connect_to(1);
    log_redirect(keep_line, NULL);
}

TestSuite(quota_notice, .init = one, .fini = close_world);

static void put_keys(const char *prefix, int n)
{
    static char value[50000];
    char key[32];

    memset(value, 'v', sizeof(value) - 1);
    for (int i = 0; i < n; i++) {
        snprintf(key, sizeof(key), "%s%d", prefix, i);
        cr_assert_eq(put(key, value), GRPC_OK, "%s", answer_text);
    }
    run_ms(2000);
}

static void remove_keys(const char *from, const char *to)
{
    Etcdserverpb__DeleteRangeRequest req = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    Etcdserverpb__CompactionRequest compact = ETCDSERVERPB__COMPACTION_REQUEST__INIT;

    req.key = (ProtobufCBinaryData){strlen(from), (uint8_t *)from};
    req.range_end = (ProtobufCBinaryData){strlen(to), (uint8_t *)to};
    cr_assert_eq(ask("/etcdserverpb.KV/DeleteRange", &req,
                     &etcdserverpb__delete_range_response__descriptor),
                 GRPC_OK);
    compact.revision = kv_revision(members[1].node->kv);
    cr_assert_eq(ask("/etcdserverpb.KV/Compact", &compact,
                     &etcdserverpb__compaction_response__descriptor),
                 GRPC_OK);
    run_ms(2000);
}

Test(quota_notice, warns_once_at_80_percent_with_the_largest_prefixes)
{
    put_keys("logs/web/", 90);
    put_keys("users/", 30);
    cr_expect_eq(n_said, 0);
    put_keys("logs/db/", 20);
    cr_expect_eq(n_said, 1);
    cr_expect_not_null(strstr(said, "\"largest\":\"logs/web/ 6"), "%s", said);
    cr_expect_not_null(strstr(said, ", users/ 2"), "%s", said);
    put_keys("more/", 5);
    cr_expect_eq(n_said, 1);

    remove_keys("logs/", "logs0");
    put_keys("again/", 110);
    cr_expect_eq(n_said, 2, "space was freed in between");
}
