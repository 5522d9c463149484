/* Quota commands for tests. */
#ifndef KVD_TESTS_UNIT_KV_QUOTA_QUOTAS_H
#define KVD_TESTS_UNIT_KV_QUOTA_QUOTAS_H

#include "base/log.h"
#include "tests/unit/kv/locks.h"

static inline void drop_log_line(void *owner, const char *line)
{
}

static inline void open_at_version_6(struct fixture *fx)
{
    log_redirect(drop_log_line, NULL);
    fixture_open(fx);
    raise_to(fx, CLUSTER_VERSION_6);
}

static inline Kvd__V1__SetQuotaRequest *set_quota_new(struct fixture *fx,
                                                      const char *prefix,
                                                      uint64_t max_bytes,
                                                      uint64_t max_keys)
{
    Kvd__V1__SetQuotaRequest *req =
        message_new(fx, &kvd__v1__set_quota_request__descriptor);

    req->prefix = bytes_of(fx, prefix);
    req->bytes_limit_case = KVD__V1__SET_QUOTA_REQUEST__BYTES_LIMIT_MAX_BYTES;
    req->max_bytes = max_bytes;
    req->keys_limit_case = KVD__V1__SET_QUOTA_REQUEST__KEYS_LIMIT_MAX_KEYS;
    req->max_keys = max_keys;
    return req;
}

static inline enum api_status set_quota(struct fixture *fx, const char *prefix,
                                        uint64_t max_bytes, uint64_t max_keys)
{
    return fixture_run(fx, KVD__COMMAND__COMMAND__REQUEST_SET_QUOTA,
                       set_quota_new(fx, prefix, max_bytes, max_keys));
}

static inline enum api_status delete_quota(struct fixture *fx, const char *prefix)
{
    Kvd__V1__DeleteQuotaRequest *req =
        message_new(fx, &kvd__v1__delete_quota_request__descriptor);

    req->prefix = bytes_of(fx, prefix);
    return fixture_run(fx, KVD__COMMAND__COMMAND__REQUEST_DELETE_QUOTA, req);
}

/* NULL if there is none. */
static inline const struct kv_quota *quota_of(const struct fixture *fx,
                                              const char *prefix)
{
    const struct kv_quota *const *quotas;
    size_t n = kv_quotas(fx->kv, &quotas);

    for (size_t i = 0; i < n; i++) {
        if (slice_eq(quotas[i]->prefix, slice_str(prefix))) {
            return quotas[i];
        }
    }
    return NULL;
}

static inline Etcdserverpb__PutRequest *put_sized(struct fixture *fx, const char *key,
                                                  size_t len, int64_t lease)
{
    Etcdserverpb__PutRequest *req = put_new(fx, key, "");

    req->value = (ProtobufCBinaryData){len, arena_zero(&fx->arena, len + 1)};
    req->lease = lease;
    return req;
}

static inline void restore_in_place(struct fixture *fx)
{
    static const char *const urls[] = {"http://p:1"};
    const struct kv_member member = {
        .id = 7, .name = "m1", .peer_urls = urls, .n_peer_urls = 1};
    const struct kv_restore how = {
        .members = &member, .n_members = 1, .configuration = slice_str("c"), .bump = 10};

    cr_assert_eq(kv_restore(fx->kv, &how, &fx->err), 0, "%s", fx->err.text);
}

#endif
