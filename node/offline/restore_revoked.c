/* Deleted users and former roles do return, because undoing such changes is a reason to
 * restore. A revoked key never needs to: its owner can log in with a new one. */
#include "node/offline/restore_revoked.h"

#include <stdlib.h>

#include "api/bytes.h"
#include "kv/kv.h"
#include "kv/trust/trust.h"
#include "node/backup/backup_revocations.h"

struct dropper {
    struct restore_revoked *revoked;
    struct kv *kv;
    struct state_facts *facts;
};

static bool same_id(ProtobufCBinaryData a, ProtobufCBinaryData b)
{
    return a.len == KEY_ID_SIZE && slice_eq(api_slice(a), api_slice(b));
}

static bool revokes(const Kvd__Command__Command *command, const Kvd__V1__ListedKey *key)
{
    if (command->request_case == KVD__COMMAND__COMMAND__REQUEST_TRUST_ENROLL) {
        return same_id(key->owner, command->trust_enroll->caller) &&
               !same_id(key->id, command->trust_enroll->user_key);
    }
    for (size_t i = 0; i < command->trust_revoke->n_keys; i++) {
        if (same_id(key->id, command->trust_revoke->keys[i])) {
            return true;
        }
    }
    return false;
}

static void drop_keys(void *owner, const Kvd__Command__Command *command)
{
    const struct dropper *with = owner;
    struct state_facts *facts = with->facts;
    size_t n = facts->n_user_keys;

    facts->n_user_keys = 0;
    for (size_t i = 0; i < n; i++) {
        Kvd__V1__ListedKey *key = facts->user_keys[i];
        const uint8_t *id = key->id.data;

        if (!revokes(command, key)) {
            facts->user_keys[facts->n_user_keys++] = key;
            continue;
        }
        kv_restore_drop_key(with->kv, id);
        with->revoked->keys[with->revoked->n_keys++] = (struct restore_key){
            .id = kv_trust_short_id(id), .user = key->user, .host = key->name};
    }
}

void restore_revoked_drop(struct restore_revoked *revoked, struct kv *kv,
                          uint64_t cluster, struct state_facts *facts)
{
    struct dropper dropper = {.revoked = revoked, .kv = kv, .facts = facts};
    const struct backup_revocations search = {.paths = revoked->paths,
                                              .n_paths = revoked->n_paths,
                                              .pipe = revoked->pipe,
                                              .cluster = cluster,
                                              .timelines = &facts->timelines,
                                              .index = kv_applied_index(kv),
                                              .at_ms = facts->at_ms,
                                              .found = drop_keys,
                                              .owner = &dropper};
    char *warnings;

    if (facts->n_user_keys == 0) {
        return;
    }
    revoked->keys =
        arena_alloc(facts->arena, facts->n_user_keys * sizeof(*revoked->keys));
    warnings = backup_revocations_find(&search);
    revoked->warnings = arena_text(facts->arena, warnings);
    free(warnings);
}
