/* Elections by etcd's service. The lease names the candidate's key, so that campaigning
 * can be repeated over other endpoints without harm. */
#include <stdlib.h>

#include "api/decode.h"
#include "api/status.h"
#include "base/check.h"
#include "base/limits.h"
#include "cli/lib/campaign.h"
#include "cli/lib/refusal.h"
#include "v3election.pb-c.h"

struct kvd_candidate {
    struct claim claim;
};

static int translate(int rc, struct kvd_error *err)
{
    enum refusal refusal = refusal_in_public(err);

    if (rc != KVD_REFUSED && rc != KVD_NOT_FOUND) {
        return rc;
    }
    if (refusal == REFUSAL_ELECTION_NO_LEADER) {
        rc = KVD_NOT_FOUND;
    } else if (refusal == REFUSAL_ELECTION_NOT_LEADER ||
               refusal == REFUSAL_SESSION_EXPIRED || refusal == REFUSAL_LEASE_NOT_FOUND) {
        rc = KVD_LOST;
    }
    err->code = rc;
    return rc;
}

static int ask(struct kvd_client *client, const struct kvd_call *call,
               struct arena *arena, void *reply, struct kvd_error *err)
{
    struct kvd_error unread;
    int rc;

    err = err != NULL ? err : &unread;
    rc = kvd_ask(client, call, arena, reply, err);
    return rc != 0 ? translate(rc, err) : 0;
}

/* ---- candidates ---- */

static void free_candidate(struct kvd_candidate *candidate)
{
    struct kvd_client *client = candidate->claim.part.client;

    free(candidate);
    kvd_part_closed(client);
}

static void free_later(struct kvd_warning *warning)
{
    free_candidate(container_of(container_of(warning, struct claim, warning),
                                struct kvd_candidate, claim));
}

static void leader_key(const struct kvd_candidate *candidate,
                       V3electionpb__LeaderKey *out)
{
    v3electionpb__leader_key__init(out);
    out->name = kvd_binary(candidate->claim.name);
    out->key = kvd_binary(candidate->claim.key);
    out->rev = candidate->claim.token;
    out->lease = kvd_lease_id(candidate->claim.lease);
}

static void give_up(struct kvd_candidate *candidate)
{
    bool outside = claim_disarm(&candidate->claim);

    claim_withdraw(&candidate->claim);
    CHECK(outside); /* no loss was told, as there was nothing to lose */
    free_candidate(candidate);
}

static int campaign(struct kvd_candidate *candidate, struct kvd_bytes value,
                    int64_t wait_ms, struct kvd_error *err)
{
    struct kvd_error unread = {0};
    int rc;

    err = err != NULL ? err : &unread;
    rc = campaign_run(&candidate->claim, value, wait_ms, err);
    return rc != 0 ? translate(rc, err) : 0;
}

static int open_candidate(struct kvd_client *client, struct kvd_bytes name,
                          struct kvd_bytes value,
                          const struct kvd_campaign_options *options,
                          struct kvd_candidate **out, struct kvd_error *err)
{
    struct kvd_candidate *candidate = mem_zero(sizeof(*candidate));
    struct claim_options claim = {.election = true, .free = free_later};
    int rc;

    claim.lease = options->lease;
    claim.ttl_s = options->ttl_s;
    claim.lost = options->lost;
    claim.lost_owner = options->lost_owner;
    rc = claim_open(&candidate->claim, client, name, &claim, err);
    if (rc != 0) {
        free(candidate);
        return rc;
    }
    rc = campaign(candidate, value, options->wait_ms > 0 ? options->wait_ms : -1, err);
    if (rc != 0) {
        give_up(candidate);
        return rc;
    }
    *out = candidate;
    return 0;
}

int kvd_campaign(struct kvd_client *client, struct kvd_bytes name, struct kvd_bytes value,
                 const struct kvd_campaign_options *options, struct kvd_candidate **out,
                 struct kvd_error *err)
{
    static const struct kvd_campaign_options defaults;
    int rc = kvd_enter(client, err);

    if (rc == 0) {
        rc = open_candidate(client, name, value, options != NULL ? options : &defaults,
                            out, err);
        kvd_leave(client);
    }
    return rc;
}

struct kvd_bytes kvd_candidate_key(const struct kvd_candidate *candidate)
{
    return candidate->claim.key;
}

int64_t kvd_candidate_lease(const struct kvd_candidate *candidate)
{
    return kvd_lease_id(candidate->claim.lease);
}

struct kvd_fence kvd_candidate_fence(const struct kvd_candidate *candidate)
{
    return (struct kvd_fence){.lock = candidate->claim.name,
                              .token = candidate->claim.token};
}

int64_t kvd_candidate_left_ms(const struct kvd_candidate *candidate)
{
    return claim_left_ms((struct claim *)&candidate->claim);
}

int kvd_candidate_proclaim(struct kvd_candidate *candidate, struct kvd_bytes value,
                           struct kvd_error *err)
{
    V3electionpb__ProclaimRequest request = V3ELECTIONPB__PROCLAIM_REQUEST__INIT;
    V3electionpb__LeaderKey leader;
    const V3electionpb__ProclaimResponse *res;
    struct kvd_call call = {.method = &client_proclaim,
                            .message = &request.base,
                            .canceled = &candidate->claim.part.canceled};
    struct arena arena = {.max = LIMIT_CALL_ARENA};
    int rc = kvd_part_enter(&candidate->claim.part, err);

    if (rc != 0) {
        return rc;
    }
    leader_key(candidate, &leader);
    request.leader = &leader;
    request.value = kvd_binary(value);
    rc = ask(candidate->claim.part.client, &call, &arena, &res, err);
    if (rc == 0 && res->header != NULL) {
        claim_keep_value(&candidate->claim, value, res->header->revision);
    }
    arena_close(&arena);
    kvd_part_leave(&candidate->claim.part);
    return rc;
}

int kvd_candidate_resign(struct kvd_candidate *candidate, struct kvd_error *err)
{
    V3electionpb__ResignRequest request = V3ELECTIONPB__RESIGN_REQUEST__INIT;
    V3electionpb__LeaderKey leader;
    const V3electionpb__ResignResponse *res;
    struct kvd_call call = {
        .method = &client_resign, .message = &request.base, .canceled = &kvd_never};
    struct arena arena = {.max = LIMIT_CALL_ARENA};
    bool outside;
    int rc;

    rc = candidate != NULL ? kvd_check_process(candidate->claim.part.client, err) : 0;
    if (candidate == NULL || rc != 0) {
        return rc;
    }
    outside = claim_disarm(&candidate->claim);
    leader_key(candidate, &leader);
    request.leader = &leader;
    rc = ask(candidate->claim.part.client, &call, &arena, &res, err);
    arena_close(&arena);
    claim_close(&candidate->claim, NULL);
    if (outside) {
        free_candidate(candidate);
    }
    return rc;
}

int kvd_leader(struct kvd_client *client, struct kvd_bytes name, struct kvd_result **out,
               struct kvd_error *err)
{
    V3electionpb__LeaderRequest request = V3ELECTIONPB__LEADER_REQUEST__INIT;
    const V3electionpb__LeaderResponse *res;
    struct kvd_call call = {.method = &client_leader, .message = &request.base};
    struct arena *arena;
    struct kvd_result *result = kvd_new(sizeof(*result), &arena);
    int rc;

    request.name = kvd_binary(name);
    rc = ask(client, &call, arena, &res, err);
    if (rc == 0 && res->kv == NULL) {
        rc = kvd_fail(err, KVD_NOT_FOUND, "there is no leader");
    }
    if (rc != 0) {
        kvd_free(result);
        return rc;
    }
    result->revision = res->header != NULL ? res->header->revision : 0;
    result->kvs = kvd_kvs_of(arena, &res->kv, 1);
    result->n_kvs = 1;
    result->count = 1;
    *out = result;
    return 0;
}
