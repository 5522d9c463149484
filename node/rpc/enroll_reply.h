/* The response of Enroll: a user's certificate and, for a new member, all that it needs
 * for its first start. The caller has checked the request against the applied state. */
#ifndef KVD_NODE_RPC_ENROLL_REPLY_H
#define KVD_NODE_RPC_ENROLL_REPLY_H

#include <stdbool.h>
#include <stddef.h>

#include "api/status.h"
#include "trust.pb-c.h"

struct call;
struct node;

/* Whether this member has the private keys that the response needs. */
bool enroll_reply_is_possible(const struct node *node, bool joins);

/* Ends a check_only call. name is the new member's, or NULL. */
void enroll_reply_checked(struct call *call, const char *user, const char *name);

/* Ends the call with a certificate for the listed user key. With a listed member key, the
 * response also has the CAs' private keys and an endorsement. */
void enroll_reply(struct call *call, const Kvd__V1__ListedKey *user,
                  const Kvd__V1__ListedKey *member);

/* The members' https:// client URLs, this member's first. The texts are borrowed. */
size_t enroll_reply_endpoints(struct call *call, char ***out);

#endif
