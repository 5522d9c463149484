#include "cli/trust/renewal.h"

#include <string.h>

#include "api/bytes.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "cli/lib/socket.h"
#include "cli/trust/credentials.h"
#include "cli/trust/endpoint_list.h"

/* Sends the issuer of the stored certificate, which it also returns in `issuer`. */
static int ask(const struct renewal_order *order, int64_t deadline_ms,
               const struct cert *key, uint8_t issuer[KEY_ID_SIZE], struct arena *arena,
               struct enroll_result *result, struct err *err)
{
    static const uint8_t none[KEY_ID_SIZE];
    Kvd__V1__EnrollRequest request = KVD__V1__ENROLL_REQUEST__INIT;
    struct stored_credentials stored;
    struct enroll_call call = {
        .token = &stored.trust,
        .caller = key,
        .request = &request,
        .timeout_ms = (uint64_t)i64_max(deadline_ms - clock_ms(), 1),
        .retry = order->retry,
        .canceled = order->canceled,
    };
    int rc = credentials_load(order->dir, &stored, err);

    *result = (struct enroll_result){0};
    call.min_generation = stored.state.generation;
    memcpy(issuer, stored.issuer, KEY_ID_SIZE);
    request.user_key = api_bytes(cert_public_key(key));
    if (memcmp(issuer, none, KEY_ID_SIZE) != 0) {
        request.installed_ca_id = api_bytes(slice_of(issuer, KEY_ID_SIZE));
    }
    stored.trust.endpoints[0] = '\0';
    endpoint_list_add(stored.trust.endpoints,
                      order->endpoints != NULL ? order->endpoints : "");
    endpoint_list_add(stored.trust.endpoints, stored.state.endpoints);
    if (rc == 0 && (stored.trust.n_cas == 0 || stored.trust.endpoints[0] == '\0')) {
        rc = err_set(err, ERR_INVALID,
                     "%s/" CREDENTIALS_CA " or the endpoints are missing or damaged; run "
                     "kvctl login again",
                     order->dir);
    }
    if (rc == 0) {
        rc = enroll_call(&call, arena, result, err);
    }
    credentials_close(&stored);
    return rc;
}

static int store(const char *dir, const Kvd__V1__EnrollResponse *res, struct err *err)
{
    char members[TOKEN_ENDPOINTS_MAX] = "";
    int rc = credentials_renew(dir, res, err);

    for (size_t i = 0; i < res->n_endpoints; i++) {
        endpoint_list_add_url(members, res->endpoints[i]);
    }
    if (rc == 0) {
        rc = credentials_follow(dir, members, res->authority->generation, false, err);
    }
    return rc == 0 ? enroll_check_clock(res, err) : rc;
}

static bool needs_confirmation(const Kvd__V1__Authority *authority, const uint8_t *sent)
{
    return authority->phase >= KVD__V1__AUTHORITY__PHASE__USERS &&
           !slice_eq(api_slice(authority->next_ca_id), slice_of(sent, KEY_ID_SIZE));
}

int renewal_run(const struct renewal_order *order, struct err *err)
{
    int64_t deadline_ms = clock_after(order->timeout_ms);
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct enroll_result result;
    uint8_t issuer[KEY_ID_SIZE];
    struct cert *key = NULL;
    int rc = credentials_check_writable(order->dir, false, err);

    if (rc == 0) {
        rc = credentials_load_key(order->dir, &key, err);
    }
    if (rc == 0) {
        rc = ask(order, deadline_ms, key, issuer, &arena, &result, err);
    }
    if (rc == 0) {
        rc = store(order->dir, result.response, err);
    }
    if (rc == 0 && needs_confirmation(result.response->authority, issuer)) {
        rc = ask(order, deadline_ms, key, issuer, &arena, &result, err);
    }
    cert_free(key);
    arena_close(&arena);
    return rc;
}
