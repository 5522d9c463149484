/* Applies membership commands. */
#ifndef KVD_KV_MEMBER_APPLY_H
#define KVD_KV_MEMBER_APPLY_H

#include "api/status.h"
#include "command.pb-c.h"
#include "kv/kv.h"
#include "kv/reply.h"

/* Applies a Publish or Member* command inside a batch. Leaves *out unchanged. */
enum api_status member_apply(struct kv *kv, const Kvd__Command__Command *command,
                             struct reply *reply, ProtobufCMessage **out);

/* Whether the member can be added, in place of a current member or of none (0). */
enum api_status members_check_add(const struct kv *kv, const Kvd__Command__MemberAdd *req,
                                  uint64_t replaced);

/* Inside a batch, after that check: adds the member and removes the replaced one. */
void members_add(struct kv *kv, const Kvd__Command__Member *member, uint64_t replaced);

/* Whether one of the member's peer URLs has this address. */
bool members_has_url(const struct kv_member *member, const char *url);

/* Called inside a batch when the cluster is raised to CLUSTER_VERSION_5. */
void members_raised(struct kv *kv, const Kvd__Command__Raise *raise);

#endif
