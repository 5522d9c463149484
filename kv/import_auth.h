/* Converts etcd's users and roles for import.c. */
#ifndef KVD_KV_IMPORT_AUTH_H
#define KVD_KV_IMPORT_AUTH_H

#include <stddef.h>

#include "auth.pb-c.h"
#include "base/err.h"

struct kv;

/* Sorts the permissions and merges those of one range. Removes those that grant nothing,
 * and returns their number. */
size_t import_auth_tidy_role(Authpb__Role *role);

/* Inside a batch. ERR_INVALID: the record is damaged or exceeds a limit. */
int import_auth_role(struct kv *kv, const Authpb__Role *role, struct err *err);
int import_auth_user(struct kv *kv, Authpb__User *user, struct err *err);

#endif
