/* Invitations, and the enrollments that use them.
 *
 * An invitation is bound to the first key that uses it. That key can repeat the command,
 * which then only confirms that its keys are still listed. */
#include "kv/auth/auth_store.h"
#include "kv/kv_private.h"
#include "kv/member_apply.h"
#include "kv/trust/trust_apply.h"
#include "kv/trust/trust_private.h"

#define DEFAULT_TTL_S 3600

/* Used and expired invitations stay for a while, so their number needs a limit too. */
#define STORED_INVITATIONS_MAX (LIMIT_USER_KEYS + LIMIT_INVITATIONS)

/* ---- invitations ---- */

static bool has_room_for_invitation(const struct kv *kv)
{
    const struct trust_list *list = &kv->trust.lists[TRUST_INVITATION];
    size_t open = 0;

    for (size_t i = 0; i < list->n; i++) {
        const Kvd__V1__Invitation *invitation = list->items[i].invitation;

        open += invitation->used_by.len == 0 && invitation->expires_ms > kv->wall_ms;
    }
    return open < LIMIT_INVITATIONS && list->n < STORED_INVITATIONS_MAX;
}

enum api_status trust_apply_invite(struct kv *kv, const Kvd__Command__Command *command)
{
    const Kvd__V1__InviteRequest *req = command->trust_invite;
    const Kvd__Command__Client *client = command->client;
    Kvd__V1__Invitation invitation = KVD__V1__INVITATION__INIT;
    const Kvd__V1__Invitation *existing;
    int64_t ttl_s = req->ttl_s != 0 ? req->ttl_s : DEFAULT_TTL_S;

    if (!trust_is_id(req->id) || ttl_s > (int64_t)LIMIT_INVITATION_S ||
        (req->user[0] != '\0' && req->replace != 0)) {
        return API_TRUST_BAD_REQUEST;
    }
    existing = kv_trust_invitation(kv, req->id.data);
    if (existing != NULL) {
        return strcmp(existing->user, req->user) == 0 && existing->replace == req->replace
                   ? API_OK
                   : API_TRUST_BAD_REQUEST;
    }
    if (req->user[0] != '\0' && auth_find(kv, AUTH_USER, slice_str(req->user)) == NULL) {
        return API_USER_NOT_FOUND;
    }
    if (req->replace != 0 && kv_member(kv, req->replace) == NULL) {
        return API_MEMBER_NOT_FOUND;
    }
    if (!has_room_for_invitation(kv)) {
        return API_TRUST_FULL;
    }
    invitation.id = req->id;
    invitation.user = req->user;
    invitation.replace = req->replace;
    invitation.expires_ms = kv->wall_ms + ttl_s * 1000;
    if (client != NULL) {
        invitation.created_by =
            client->user[0] != '\0' ? client->user : client->certificate;
        invitation.created_by_key = client->key;
    }
    trust_put(kv, TRUST_INVITATION, &invitation.base);
    return API_OK;
}

/* ---- checks of an enrollment ---- */

/* Names are shown in terminals and logs. */
static bool is_name(const char *name)
{
    size_t len = strlen(name);

    for (size_t i = 0; i < len; i++) {
        if ((unsigned char)name[i] < ' ' || name[i] == '\x7f') {
            return false;
        }
    }
    return len <= TRUST_NAME_BYTES;
}

static bool is_well_formed(const Kvd__Command__TrustEnroll *req)
{
    if (req->add != NULL &&
        (req->add->member == NULL || !is_name(req->add->member->name) ||
         req->add->member->name[0] == '\0')) {
        return false;
    }
    return trust_is_id(req->caller) && is_name(req->host) &&
           (req->invitation.len == 0 || req->invitation.len == KEY_ID_SIZE) &&
           (req->user_key.len == 0 || trust_is_id(req->user_key));
}

static bool is_unused(const struct kv *kv, ProtobufCBinaryData id)
{
    return !trust_lists_short(kv, kv_trust_short_id(id.data)) &&
           trust_find(kv, TRUST_REMOVED_KEY, id.data) == NULL;
}

/* Whether user_key is listed as the administrator's key of the calling member. */
static bool owns_user_key(const struct kv *kv, const Kvd__Command__TrustEnroll *req)
{
    const Kvd__V1__ListedKey *key = kv_trust_key(kv, req->user_key.data);

    return key != NULL && trust_same_id(key->owner, req->caller);
}

static enum api_status check_uninvited(const struct kv *kv,
                                       const Kvd__Command__TrustEnroll *req)
{
    const Kvd__V1__ListedKey *caller = kv_trust_key(kv, req->caller.data);

    if (caller == NULL) {
        return API_KEY_UNLISTED;
    }
    if (req->add != NULL || req->user_key.len == 0) {
        return API_TRUST_BAD_REQUEST;
    }
    if (caller->member_id == 0) {
        return trust_same_id(req->user_key, req->caller) ? API_OK : API_TRUST_BAD_REQUEST;
    }
    return owns_user_key(kv, req) || is_unused(kv, req->user_key) ? API_OK
                                                                  : API_KEY_IN_USE;
}

static enum api_status check_retry(const struct kv *kv,
                                   const Kvd__Command__TrustEnroll *req,
                                   const Kvd__V1__Invitation *invitation)
{
    const Kvd__V1__ListedKey *caller = kv_trust_key(kv, req->caller.data);

    if (!trust_same_id(invitation->used_by, req->caller)) {
        return API_INVITATION_USED;
    }
    if (caller == NULL || strcmp(caller->user, invitation->user) != 0 ||
        (req->add != NULL && req->user_key.len > 0 && !owns_user_key(kv, req))) {
        return API_KEY_UNLISTED;
    }
    return API_OK;
}

static enum api_status check_user(const struct kv *kv,
                                  const Kvd__Command__TrustEnroll *req, const char *user)
{
    const Kvd__V1__ListedKey *listed = kv_trust_key(kv, req->caller.data);

    if (listed != NULL && strcmp(listed->user, user) == 0) {
        return API_OK;
    }
    if (!is_unused(kv, req->caller)) {
        return API_KEY_IN_USE;
    }
    return kv->trust.lists[TRUST_USER_KEY].n < LIMIT_USER_KEYS ? API_OK : API_TRUST_FULL;
}

/* 0 if there is none, or if it has been removed since the invitation was created. */
static uint64_t replaced_member(const struct kv *kv,
                                const Kvd__V1__Invitation *invitation)
{
    return kv_member(kv, invitation->replace) != NULL ? invitation->replace : 0;
}

static enum api_status check_member(const struct kv *kv,
                                    const Kvd__Command__TrustEnroll *req,
                                    uint64_t replaced)
{
    if (!is_unused(kv, req->caller)) {
        return API_KEY_IN_USE;
    }
    if (req->user_key.len > 0 &&
        (!is_unused(kv, req->user_key) ||
         kv_trust_short_id(req->user_key.data) == kv_trust_short_id(req->caller.data))) {
        return API_KEY_IN_USE;
    }
    for (size_t i = 0; i < kv->members.n; i++) {
        const struct kv_member *member = &kv->members.list[i];

        if (member->id != replaced && strcmp(member->name, req->add->member->name) == 0) {
            return API_MEMBER_NAME_TAKEN;
        }
    }
    return members_check_add(kv, req->add, replaced);
}

enum api_status kv_trust_check_enroll(const struct kv *kv,
                                      const Kvd__Command__TrustEnroll *enroll,
                                      int64_t now_ms)
{
    const Kvd__V1__Invitation *invitation;
    bool for_user;

    if (kv_trust_authority(kv) == NULL) {
        return kv->meta.version < CLUSTER_VERSION_8 ? API_TRUST_VERSION
                                                    : API_TRUST_UNMANAGED;
    }
    if (!is_well_formed(enroll)) {
        return API_TRUST_BAD_REQUEST;
    }
    if (enroll->invitation.len == 0) {
        return check_uninvited(kv, enroll);
    }
    invitation = kv_trust_invitation(kv, enroll->invitation.data);
    if (invitation == NULL || invitation->expires_ms + TRUST_KEEP_MS <= now_ms) {
        return API_INVITATION_UNKNOWN;
    }
    for_user = invitation->user[0] != '\0';
    if (for_user != (enroll->add == NULL)) {
        return API_INVITATION_PURPOSE;
    }
    if (for_user && !trust_same_id(enroll->user_key, enroll->caller)) {
        return API_TRUST_BAD_REQUEST;
    }
    if (invitation->used_by.len > 0) {
        return check_retry(kv, enroll, invitation);
    }
    if (invitation->expires_ms <= now_ms) {
        return API_INVITATION_EXPIRED;
    }
    return for_user ? check_user(kv, enroll, invitation->user)
                    : check_member(kv, enroll, replaced_member(kv, invitation));
}

/* ---- enrollment ---- */

/* From USERS on, the response brings both CAs and a user's certificate from the next. */
static bool next_ca_issues(const struct kv *kv)
{
    return kv_trust_authority(kv)->phase >= PHASE_USERS;
}

static void list_user(struct kv *kv, const Kvd__Command__TrustEnroll *req,
                      const char *user, ProtobufCBinaryData owner)
{
    Kvd__V1__ListedKey key = KVD__V1__LISTED_KEY__INIT;

    key.id = req->user_key;
    key.user = (char *)user;
    key.name = req->host;
    key.created_ms = kv->wall_ms;
    key.progress = next_ca_issues(kv) ? PROGRESS_PRESENTS : PROGRESS_NONE;
    key.owner = owner;
    trust_put(kv, TRUST_USER_KEY, &key.base);
}

static void replace_administrator(struct kv *kv, const Kvd__Command__TrustEnroll *req)
{
    const struct trust_list *keys = &kv->trust.lists[TRUST_USER_KEY];

    for (size_t i = keys->n; i-- > 0;) {
        if (trust_same_id(keys->items[i].key->owner, req->caller)) {
            trust_drop(kv, TRUST_USER_KEY, &keys->items[i]);
        }
    }
    trust_drop_dependents(kv);
    list_user(kv, req, KV_AUTH_ROOT, req->caller);
}

/* The new key is listed first, so that the removal does not end a phase without it. */
static void add_member(struct kv *kv, const Kvd__Command__TrustEnroll *req,
                       uint64_t replaced)
{
    Kvd__V1__ListedKey key = KVD__V1__LISTED_KEY__INIT;

    key.id = req->caller;
    key.member_id = req->add->member->id;
    key.name = req->add->member->name;
    key.created_ms = kv->wall_ms;
    key.progress = next_ca_issues(kv) ? PROGRESS_TRUSTS : PROGRESS_NONE;
    trust_put(kv, TRUST_MEMBER_KEY, &key.base);
    trust_next_generation(kv);
    members_add(kv, req->add->member, replaced);
    if (req->user_key.len > 0) {
        list_user(kv, req, KV_AUTH_ROOT, req->caller);
    }
}

enum api_status trust_apply_enroll(struct kv *kv, const Kvd__Command__Command *command)
{
    const Kvd__Command__TrustEnroll *req = command->trust_enroll;
    enum api_status status = kv_trust_check_enroll(kv, req, kv->wall_ms);
    const Kvd__V1__Invitation *invitation;
    Kvd__V1__Invitation used;

    if (status != API_OK) {
        return status;
    }
    if (req->invitation.len == 0) {
        if (kv_trust_key(kv, req->user_key.data) == NULL) {
            replace_administrator(kv, req);
        }
        return API_OK;
    }
    used = *kv_trust_invitation(kv, req->invitation.data);
    if (used.used_by.len > 0) {
        return API_OK;
    }
    used.used_by = req->caller;
    trust_put(kv, TRUST_INVITATION, &used.base);
    invitation = kv_trust_invitation(kv, req->invitation.data);
    if (req->add != NULL) {
        add_member(kv, req, replaced_member(kv, invitation));
    } else if (kv_trust_key(kv, req->caller.data) == NULL) {
        list_user(kv, req, invitation->user, (ProtobufCBinaryData){0});
    }
    return API_OK;
}
