/* TrustFound makes a cluster managed: after `kvd init`, `kvctl cert adopt` or a restore.
 *
 * The command lists members as a trust file knows them. A restore gives them new IDs, so
 * they are matched by ID, then by peer URL, then by name. Keys that match no member count
 * as removed. The users' keys that a restore kept become valid again. */
#include <stdlib.h>

#include "base/mem.h"
#include "kv/auth/auth_apply.h"
#include "kv/kv_private.h"
#include "kv/member_apply.h"
#include "kv/trust/trust_private.h"

enum match { MATCH_ID, MATCH_URL, MATCH_NAME, MATCH_COUNT };

/* ---- validation ---- */

static bool is_valid_authority(const Kvd__V1__Authority *authority)
{
    if (authority == NULL || authority->generation > INT64_MAX ||
        (unsigned)authority->phase > PHASE_MEMBERS ||
        !trust_is_ca(authority->ca, authority->ca_id) ||
        authority->lifetime_s < LIMIT_LIFETIME_MIN_S ||
        authority->lifetime_s > (uint32_t)LIMIT_LIFETIME_MAX_S) {
        return false;
    }
    if (authority->phase == PHASE_STABLE) {
        return authority->next_ca.len == 0 && authority->next_ca_id.len == 0;
    }
    return trust_is_ca(authority->next_ca, authority->next_ca_id) &&
           !trust_same_id(authority->ca_id, authority->next_ca_id);
}

static bool is_valid_member(const Kvd__V1__ListedKey *key)
{
    return key != NULL && trust_is_id(key->id) && key->user[0] == '\0' &&
           key->owner.len == 0 && (unsigned)key->progress <= PROGRESS_PRESENTS;
}

static bool is_valid_user(const Kvd__V1__ListedKey *key)
{
    return trust_is_id(key->id) && key->member_id == 0 && key->user[0] != '\0' &&
           strlen(key->user) <= LIMIT_AUTH_NAME &&
           strlen(key->name) <= TRUST_NAME_BYTES &&
           (key->owner.len == 0 || trust_is_id(key->owner));
}

/* Those of `kvd init`, which are for additional members. */
static bool is_valid_invitation(const Kvd__V1__Invitation *invitation)
{
    return trust_is_id(invitation->id) && invitation->user[0] == '\0' &&
           invitation->replace == 0 && invitation->used_by.len == 0 &&
           invitation->expires_ms >= 0 &&
           invitation->expires_ms <= INT64_MAX - TRUST_KEEP_MS &&
           strlen(invitation->created_by) <= LIMIT_AUTH_NAME;
}

static bool is_valid(const Kvd__Command__TrustFound *req)
{
    const Kvd__V1__PeerTrust *peers = req->peers;
    bool valid = peers != NULL && is_valid_authority(peers->authority) &&
                 peers->n_members <= LIMIT_MEMBERS;

    for (size_t i = 0; valid && i < peers->n_members; i++) {
        valid = is_valid_member(peers->members[i]->key);
    }
    for (size_t i = 0; valid && i < peers->n_removed_keys; i++) {
        valid = trust_is_id(peers->removed_keys[i]);
    }
    for (size_t i = 0; valid && i < req->n_user_keys; i++) {
        valid = is_valid_user(req->user_keys[i]);
    }
    for (size_t i = 0; valid && i < req->n_invitations; i++) {
        valid = is_valid_invitation(req->invitations[i]);
    }
    return valid;
}

static bool is_removed(const struct kv *kv, const Kvd__V1__PeerTrust *peers,
                       ProtobufCBinaryData id)
{
    for (size_t i = 0; i < peers->n_removed_keys; i++) {
        if (trust_same_id(peers->removed_keys[i], id)) {
            return true;
        }
    }
    return trust_find(kv, TRUST_REMOVED_KEY, id.data) != NULL;
}

static int compare_keys(const void *a, const void *b)
{
    const Kvd__V1__ListedKey *const *left = (const Kvd__V1__ListedKey *const *)a;
    const Kvd__V1__ListedKey *const *right = (const Kvd__V1__ListedKey *const *)b;

    return memcmp((*left)->id.data, (*right)->id.data, KEY_ID_SIZE);
}

/* Each key has one identity and its own short ID. A user's key may be named twice. */
static bool are_distinct(struct kv *kv, const Kvd__Command__TrustFound *req)
{
    size_t n = req->n_user_keys + req->peers->n_members;
    const Kvd__V1__ListedKey **keys =
        (const Kvd__V1__ListedKey **)arena_alloc(&kv->command, (n + 1) * sizeof(keys[0]));

    for (size_t i = 0; i < n; i++) {
        keys[i] = i < req->n_user_keys ? req->user_keys[i]
                                       : req->peers->members[i - req->n_user_keys]->key;
    }
    qsort((void *)keys, n, sizeof(keys[0]), compare_keys);
    for (size_t i = 1; i < n; i++) {
        const Kvd__V1__ListedKey *a = keys[i - 1];
        const Kvd__V1__ListedKey *b = keys[i];
        bool repeats = trust_same_id(a->id, b->id) && a->user[0] != '\0' &&
                       strcmp(a->user, b->user) == 0;

        if (kv_trust_short_id(a->id.data) == kv_trust_short_id(b->id.data) && !repeats) {
            return false;
        }
    }
    return true;
}

static enum api_status check_keys(struct kv *kv, const Kvd__Command__TrustFound *req)
{
    size_t n_users = kv->trust.lists[TRUST_USER_KEY].n;

    for (size_t i = 0; i < req->n_user_keys; i++) {
        if (is_removed(kv, req->peers, req->user_keys[i]->id)) {
            return API_KEY_IN_USE;
        }
        n_users += trust_find(kv, TRUST_USER_KEY, req->user_keys[i]->id.data) == NULL;
    }
    if ((req->n_user_keys > 0 && n_users > LIMIT_USER_KEYS) ||
        req->n_invitations > LIMIT_INVITATIONS) {
        return API_TRUST_FULL;
    }
    return are_distinct(kv, req) ? API_OK : API_KEY_IN_USE;
}

/* ---- members ---- */

static bool matches(const struct kv_member *member, const Kvd__V1__TrustedMember *given,
                    enum match how)
{
    if (how == MATCH_ID) {
        return member->id == given->key->member_id;
    }
    if (how == MATCH_NAME) {
        return member->name[0] != '\0' && strcmp(member->name, given->key->name) == 0;
    }
    for (size_t i = 0; i < given->n_peer_urls; i++) {
        if (members_has_url(member, given->peer_urls[i])) {
            return true;
        }
    }
    return false;
}

/* Sets ids[i] to the member that gets key i, or to 0. Returns the number of matches. */
static size_t match_members(const struct kv *kv, const Kvd__V1__PeerTrust *peers,
                            uint64_t ids[LIMIT_MEMBERS])
{
    bool *taken = mem_zero(kv->members.n + 1);
    size_t n = 0;

    for (enum match how = MATCH_ID; how < MATCH_COUNT; how++) {
        for (size_t i = 0; i < peers->n_members; i++) {
            if (is_removed(kv, peers, peers->members[i]->key->id)) {
                continue;
            }
            for (size_t k = 0; k < kv->members.n && ids[i] == 0; k++) {
                if (!taken[k] && matches(&kv->members.list[k], peers->members[i], how)) {
                    ids[i] = kv->members.list[k].id;
                    taken[k] = true;
                    n++;
                }
            }
        }
    }
    free(taken);
    return n;
}

/* ---- changes ---- */

/* The command takes precedence over the users' keys that a restore kept. */
static void drop_kept(struct kv *kv, ProtobufCBinaryData id)
{
    const struct trust_item *kept =
        trust_find_short(kv, TRUST_USER_KEY, kv_trust_short_id(id.data));

    if (kept != NULL) {
        trust_drop(kv, TRUST_USER_KEY, kept);
    }
}

/* A trust file's progress may be older than its phase. */
static void list_member(struct kv *kv, const Kvd__V1__ListedKey *given, uint64_t id,
                        Kvd__V1__Authority__Phase phase)
{
    const char *name = kv_member(kv, id)->name;
    Kvd__V1__ListedKey key = *given;

    key.member_id = id;
    key.name = name[0] != '\0' ? (char *)name : given->name;
    key.created_ms = given->created_ms != 0 ? given->created_ms : kv->wall_ms;
    key.progress = phase >= PHASE_USERS ? PROGRESS_TRUSTS : PROGRESS_NONE;
    trust_put(kv, TRUST_MEMBER_KEY, &key.base);
}

static void put_peers(struct kv *kv, const Kvd__V1__PeerTrust *peers, const uint64_t *ids)
{
    Kvd__V1__Authority authority = *peers->authority;

    for (size_t i = 0; i < peers->n_removed_keys; i++) {
        drop_kept(kv, peers->removed_keys[i]);
        trust_put_removed(kv, peers->removed_keys[i], 0);
    }
    for (size_t i = 0; i < peers->n_members; i++) {
        const Kvd__V1__ListedKey *key = peers->members[i]->key;

        drop_kept(kv, key->id);
        if (ids[i] != 0) {
            list_member(kv, key, ids[i], authority.phase);
        } else {
            trust_put_removed(kv, key->id, 0);
            authority.exposed = authority.next_exposed = true;
        }
    }
    authority.next_exposed = authority.next_exposed && authority.phase != PHASE_STABLE;
    trust_put_authority(kv, authority);
}

static void put_users(struct kv *kv, const Kvd__Command__TrustFound *req)
{
    for (size_t i = 0; i < req->n_user_keys; i++) {
        Kvd__V1__ListedKey key = *req->user_keys[i];

        key.created_ms = key.created_ms != 0 ? key.created_ms : kv->wall_ms;
        key.progress = PROGRESS_NONE;
        drop_kept(kv, key.id);
        trust_put(kv, TRUST_USER_KEY, &key.base);
    }
}

/* Their secrets were created on the founding member, so they depend on its key. */
static void put_invitations(struct kv *kv, const Kvd__Command__TrustFound *req)
{
    const uint8_t *founder = kv->trust.lists[TRUST_MEMBER_KEY].items[0].id;

    for (size_t i = 0; i < req->n_invitations; i++) {
        Kvd__V1__Invitation invitation = *req->invitations[i];

        invitation.created_by_key = kv_trust_short_id(founder);
        trust_put(kv, TRUST_INVITATION, &invitation.base);
    }
}

enum api_status trust_apply_found(struct kv *kv, const Kvd__Command__Command *command)
{
    const Kvd__Command__TrustFound *req = command->trust_found;
    uint64_t ids[LIMIT_MEMBERS] = {0};
    enum api_status status;
    size_t n_matched;

    if (kv_trust_authority(kv) != NULL) {
        return API_TRUST_MANAGED;
    }
    status = is_valid(req) ? check_keys(kv, req) : API_TRUST_BAD_REQUEST;
    if (status != API_OK) {
        return status;
    }
    /* An adoption must lock no member out, even one that was added after its checks. */
    n_matched = match_members(kv, req->peers, ids);
    if (n_matched == 0 || (!command->internal && (n_matched < kv->members.n ||
                                                  n_matched < req->peers->n_members))) {
        return API_MEMBER_NOT_FOUND;
    }
    status = req->enable_auth ? auth_enable_for_root(kv) : API_OK;
    if (status != API_OK) {
        return status;
    }
    put_peers(kv, req->peers, ids);
    put_users(kv, req);
    put_invitations(kv, req);
    trust_drop_dependents(kv);
    kv->trust.revocations++;
    return API_OK;
}
