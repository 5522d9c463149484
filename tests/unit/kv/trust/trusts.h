/* Trust commands for tests. Keys, invitations and CAs are numbers from 1 to 65535, and 0
 * stands for none. Member N has the name mN and the peer URL https://mN:2380. */
#ifndef KVD_TESTS_UNIT_KV_TRUST_TRUSTS_H
#define KVD_TESTS_UNIT_KV_TRUST_TRUSTS_H

#include "api/cluster_version.h"
#include "api/decode.h"
#include "kv/trust/trust_private.h"
#include "tests/unit/kv/auths.h"
#include "tests/unit/kv/copying.h"

#define START_MS INT64_C(1800000000000)
#define HOUR_MS  INT64_C(3600000)

static struct fixture fx;

static inline void *zeroed(size_t size)
{
    return arena_zero(&fx.arena, size);
}

static inline ProtobufCBinaryData id_of(int number)
{
    uint8_t *bytes = zeroed(KEY_ID_SIZE);

    bytes[0] = (uint8_t)(number >> 8);
    bytes[1] = (uint8_t)number;
    return (ProtobufCBinaryData){.len = number != 0 ? KEY_ID_SIZE : 0, .data = bytes};
}

static inline int number_of(ProtobufCBinaryData id)
{
    return id.len > 0 ? id.data[0] << 8 | id.data[1] : 0;
}

static inline const Kvd__V1__ListedKey *listed(int key)
{
    return kv_trust_key(fx.kv, id_of(key).data);
}

static inline const Kvd__V1__Invitation *invited(int invitation)
{
    return kv_trust_invitation(fx.kv, id_of(invitation).data);
}

static inline const Kvd__V1__Authority *authority(void)
{
    return kv_trust_authority(fx.kv);
}

/* Later commands come from a connection with this key. */
static inline void use_key(int key)
{
    fx.client = message_new(&fx, &kvd__command__client__descriptor);
    fx.client->key = kv_trust_short_id(id_of(key).data);
}

static inline enum api_status run_internal(int request_case, void *request)
{
    Kvd__Command__Command *command = command_new(&fx, request_case, request);

    command->client = NULL;
    command->internal = true;
    kv_begin(fx.kv);
    fixture_entry(&fx, batch_of(&fx, &command, 1));
    kv_commit(fx.kv);
    return fx.status;
}

/* ---- members ---- */

static inline Kvd__Command__Member *member_at(uint64_t id, uint64_t host)
{
    Kvd__Command__Member *member = message_new(&fx, &kvd__command__member__descriptor);

    member->id = id;
    member->name = zeroed(32);
    member->n_peer_urls = 1;
    member->peer_urls = (char **)zeroed(sizeof(char *));
    member->peer_urls[0] = zeroed(48);
    (void)snprintf(member->name, 32, "m%" PRIu64, host);
    (void)snprintf(member->peer_urls[0], 48, "https://m%" PRIu64 ":2380", host);
    return member;
}

static inline Kvd__Command__MemberAdd *addition(uint64_t id, uint64_t host)
{
    Kvd__Command__MemberAdd *req =
        message_new(&fx, &kvd__command__member_add__descriptor);

    req->member = member_at(id, host);
    return req;
}

static inline enum api_status remove_member(uint64_t id)
{
    Kvd__Command__MemberRemove req = KVD__COMMAND__MEMBER_REMOVE__INIT;

    req.id = id;
    return fixture_run(&fx, COMMAND(MEMBER_REMOVE), &req);
}

static inline enum api_status rejoin(uint64_t id, uint64_t new_id)
{
    Kvd__Command__MemberReplace req = KVD__COMMAND__MEMBER_REPLACE__INIT;

    req.id = id;
    req.member = member_at(new_id, new_id);
    return run_internal(COMMAND(MEMBER_REPLACE), &req);
}

/* ---- commands ---- */

static inline Kvd__V1__ListedKey *user_key(int key, const char *user, int owner)
{
    Kvd__V1__ListedKey *out = message_new(&fx, &kvd__v1__listed_key__descriptor);

    out->id = id_of(key);
    out->user = (char *)user;
    out->owner = id_of(owner);
    return out;
}

/* CA 1. Members 1 to n have keys 1 to n, and no IDs yet. There is room for 4 user keys.
 */
static inline Kvd__Command__TrustFound *founding(int n)
{
    Kvd__Command__TrustFound *req =
        message_new(&fx, &kvd__command__trust_found__descriptor);
    Kvd__V1__PeerTrust *peers = message_new(&fx, &kvd__v1__peer_trust__descriptor);

    peers->authority = message_new(&fx, &kvd__v1__authority__descriptor);
    peers->authority->ca = peers->authority->ca_id = id_of(1);
    peers->authority->lifetime_s = 60;
    peers->members = (Kvd__V1__TrustedMember **)zeroed((size_t)n * sizeof(void *));
    for (int i = 1; i <= n; i++) {
        Kvd__V1__TrustedMember *member =
            message_new(&fx, &kvd__v1__trusted_member__descriptor);

        member->key = user_key(i, "", 0);
        member->n_peer_urls = 1;
        member->peer_urls = member_at(0, (uint64_t)i)->peer_urls;
        peers->members[peers->n_members++] = member;
    }
    req->peers = peers;
    req->user_keys = (Kvd__V1__ListedKey **)zeroed(4 * sizeof(void *));
    return req;
}

static inline enum api_status found(Kvd__Command__TrustFound *req)
{
    return run_internal(COMMAND(TRUST_FOUND), req);
}

static inline enum api_status invite(int id, const char *user, uint64_t replace)
{
    Kvd__V1__InviteRequest req = KVD__V1__INVITE_REQUEST__INIT;

    req.id = id_of(id);
    req.user = (char *)user;
    req.replace = replace;
    return fixture_run(&fx, COMMAND(TRUST_INVITE), &req);
}

/* Also verifies that the check before the log predicts the result. */
static inline enum api_status enroll(int invitation, int caller, int user,
                                     Kvd__Command__MemberAdd *add)
{
    Kvd__Command__TrustEnroll req = KVD__COMMAND__TRUST_ENROLL__INIT;
    enum api_status predicted;

    req.invitation = id_of(invitation);
    req.caller = id_of(caller);
    req.user_key = id_of(user);
    req.add = add;
    predicted = kv_trust_check_enroll(fx.kv, &req, fx.wall_ms);
    cr_assert_eq(run_internal(COMMAND(TRUST_ENROLL), &req), predicted);
    return predicted;
}

static inline enum api_status revoke_ids(int key, int invitation)
{
    Kvd__V1__RevokeTrustRequest req = KVD__V1__REVOKE_TRUST_REQUEST__INIT;
    ProtobufCBinaryData ids[] = {id_of(key), id_of(invitation)};

    req.n_keys = key != 0;
    req.keys = &ids[0];
    req.n_invitations = invitation != 0;
    req.invitations = &ids[1];
    return fixture_run(&fx, COMMAND(TRUST_REVOKE), &req);
}

static inline enum api_status rotate(int ca, int next_ca)
{
    Kvd__Command__TrustRotate req = KVD__COMMAND__TRUST_ROTATE__INIT;

    req.ca_id = id_of(ca);
    req.next_ca = req.next_ca_id = id_of(next_ca);
    return fixture_run(&fx, COMMAND(TRUST_ROTATE), &req);
}

static inline enum api_status confirm(int key, int next_ca, int progress)
{
    Kvd__Command__TrustConfirm req = KVD__COMMAND__TRUST_CONFIRM__INIT;

    req.key = id_of(key);
    req.next_ca_id = id_of(next_ca);
    req.progress = (Kvd__V1__ListedKey__Progress)progress;
    return run_internal(COMMAND(TRUST_CONFIRM), &req);
}

static inline enum api_status finish(int next_ca, const int *skip, size_t n)
{
    Kvd__V1__RotateRequest req = KVD__V1__ROTATE_REQUEST__INIT;

    req.finish = true;
    req.next_ca_id = id_of(next_ca);
    req.skip = zeroed(n * sizeof(req.skip[0]));
    for (; req.n_skip < n; req.n_skip++) {
        req.skip[req.n_skip] = id_of(skip[req.n_skip]);
    }
    return fixture_run(&fx, COMMAND(TRUST_FINISH), &req);
}

/* ---- the store ---- */

/* An unmanaged cluster of members 1 to 3, with the user ann and auth disabled. */
static inline void open_cluster(uint32_t version)
{
    fixture_open(&fx);
    fx.wall_ms = START_MS;
    raise_to(&fx, version);
    for (uint64_t id = 1; id <= 3; id++) {
        cr_assert_eq(fixture_run(&fx, COMMAND(MEMBER_ADD), addition(id, id)), API_OK);
    }
    cr_assert_eq(user_add(&fx, "ann", NULL), API_OK);
}

static inline int verify_file(struct kv_contents *out)
{
    const struct kv_verify how = {.disk = fx.env.disk, .path = fx.path};

    fixture_write(&fx);
    return kv_verify(&how, out, &fx.err);
}

/* The new cluster has these members. */
static inline void restore_as(Kvd__Command__Member *const *rows, size_t n)
{
    struct kv_member members[LIMIT_MEMBERS];
    const struct kv_restore how = {
        .members = members, .n_members = n, .configuration = slice_str("configuration")};

    for (size_t i = 0; i < n; i++) {
        members[i] =
            (struct kv_member){.id = rows[i]->id,
                               .name = rows[i]->name,
                               .peer_urls = (const char *const *)rows[i]->peer_urls,
                               .n_peer_urls = 1};
    }
    cr_assert_eq(kv_restore(fx.kv, &how, &fx.err), 0, "%s", fx.err.text);
}

/* A TrustFound with a copy of what a member's trust file would hold now. */
static inline Kvd__Command__TrustFound *from_trust_file(void)
{
    Kvd__Command__TrustFound *req =
        message_new(&fx, &kvd__command__trust_found__descriptor);
    const Kvd__V1__PeerTrust *peers = kv_trust_peers(fx.kv, &fx.arena);
    uint8_t *bytes = zeroed(kvd__v1__peer_trust__get_packed_size(peers));
    size_t len = kvd__v1__peer_trust__pack(peers, bytes);

    req->peers = (Kvd__V1__PeerTrust *)api_decode_own(
        &kvd__v1__peer_trust__descriptor, slice_of(bytes, len), &fx.arena, NULL);
    return req;
}

#endif
