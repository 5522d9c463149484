/* Commands on users, roles and grants. */
#ifndef KVD_KV_AUTH_AUTH_APPLY_H
#define KVD_KV_AUTH_AUTH_APPLY_H

#include "api/status.h"
#include "command.pb-c.h"
#include "kv/auth/auth.h"
#include "kv/reply.h"

/* Inside a batch; any of the commands of the Auth service. *out is NULL when no reply is
 * wanted. */
enum api_status auth_apply(struct kv *kv, const Kvd__Command__Command *command,
                           struct reply *reply, ProtobufCMessage **out);

/* Inside a batch: tokens of an earlier auth revision are void from now on, as after the
 * cluster was raised to CLUSTER_VERSION_5. */
void auth_void_tokens(struct kv *kv);

/* Inside a batch: creates the role root and the user root, without a password, unless
 * they exist, and enables authentication. */
enum api_status auth_enable_for_root(struct kv *kv);

/* Tells the observer, if there is one. */
void auth_tell(struct kv *kv, enum kv_auth_event_kind kind, const char *user,
               const char *token);

#endif
