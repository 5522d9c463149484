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

/* Called inside a batch when the cluster is raised to CLUSTER_VERSION_5. */
void members_raised(struct kv *kv, const Kvd__Command__Raise *raise);

#endif
