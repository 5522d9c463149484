/* Shared by the files that apply Trust* commands. */
#ifndef KVD_KV_TRUST_TRUST_PRIVATE_H
#define KVD_KV_TRUST_TRUST_PRIVATE_H

#include <stdbool.h>
#include <string.h>

#include "base/limits.h"
#include "kv/trust/trust_store.h"

#define PHASE_STABLE       KVD__V1__AUTHORITY__PHASE__STABLE
#define PHASE_DISTRIBUTING KVD__V1__AUTHORITY__PHASE__DISTRIBUTING
#define PHASE_USERS        KVD__V1__AUTHORITY__PHASE__USERS
#define PHASE_MEMBERS      KVD__V1__AUTHORITY__PHASE__MEMBERS

#define PROGRESS_NONE     KVD__V1__LISTED_KEY__PROGRESS__NONE
#define PROGRESS_TRUSTS   KVD__V1__LISTED_KEY__PROGRESS__TRUSTS
#define PROGRESS_PRESENTS KVD__V1__LISTED_KEY__PROGRESS__PRESENTS

#define TRUST_CA_BYTES   (16 * KIB)
#define TRUST_NAME_BYTES 256 /* of a member or host */

/* Short ID 0 is reserved: it stands for no key. */
static inline bool trust_is_id(ProtobufCBinaryData id)
{
    return id.len == KEY_ID_SIZE && kv_trust_short_id(id.data) != 0;
}

static inline bool trust_same_id(ProtobufCBinaryData a, ProtobufCBinaryData b)
{
    return a.len == KEY_ID_SIZE && b.len == KEY_ID_SIZE &&
           memcmp(a.data, b.data, KEY_ID_SIZE) == 0;
}

static inline bool trust_is_ca(ProtobufCBinaryData certificate, ProtobufCBinaryData id)
{
    return certificate.len > 0 && certificate.len <= TRUST_CA_BYTES && trust_is_id(id);
}

/* ---- trust_change.c ---- */

/* Stores the authority with a new generation. */
void trust_put_authority(struct kv *kv, Kvd__V1__Authority authority);

/* Gives the authority a new generation, after a change of the members' keys. */
void trust_next_generation(struct kv *kv);

/* member_id is for kv_trust_removed_member, or 0. */
void trust_put_removed(struct kv *kv, ProtobufCBinaryData id, uint64_t member_id);

/* Unlists a member's key for good. Call trust_drop_dependents afterwards. */
void trust_remove_member_key(struct kv *kv, const struct trust_item *item);

/* Deletes the administrators' keys and unused invitations of keys that are not listed. */
void trust_drop_dependents(struct kv *kv);

/* ---- trust_rotate.c ---- */

/* Enters the next phase if all members have followed the current one. */
void trust_advance(struct kv *kv);

/* Sets the progress of all keys to NONE. */
void trust_reset_progress(struct kv *kv);

/* ---- commands; all but TrustFound need a managed cluster ---- */

enum api_status trust_apply_found(struct kv *kv, const Kvd__Command__Command *command);
enum api_status trust_apply_invite(struct kv *kv, const Kvd__Command__Command *command);
enum api_status trust_apply_enroll(struct kv *kv, const Kvd__Command__Command *command);
enum api_status trust_apply_revoke(struct kv *kv, const Kvd__Command__Command *command);
enum api_status trust_apply_rotate(struct kv *kv, const Kvd__Command__Command *command);
enum api_status trust_apply_finish(struct kv *kv, const Kvd__Command__Command *command);
enum api_status trust_apply_confirm(struct kv *kv, const Kvd__Command__Command *command);

#endif
