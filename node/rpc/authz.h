/* Who may come in with which call: the last step before a method's start, and what its
 * handler asks about keys, leases and locks. What the rows of rpc.def need is asked here;
 * a row that needs more than a user is not answered unless its handler asked, or its
 * command was found to be permitted where it was applied. */
#ifndef KVD_NODE_RPC_AUTHZ_H
#define KVD_NODE_RPC_AUTHZ_H

#include "api/status.h"
#include "kv/auth/auth.h"
#include "node/rpc/calls.h"

/* Starts the method, now or when this member is as far as the caller's token; or fails
 * the call. */
void authz_admit(struct call *call);

/* Whether a call that found no leader to confirm its credentials may be checked against
 * this member's own, possibly outdated users. That holds for a login or a snapshot, and
 * only for a client that could read the data directory anyway. */
bool authz_allows_unconfirmed(const struct call *call);

/* For the rows that need READ or SELF: may the caller do this, by the state that is now
 * applied? API_OK for everybody while auth is off. */
enum api_status authz_range(struct call *call, ProtobufCBinaryData key,
                            ProtobufCBinaryData range_end);
enum api_status authz_txn(struct call *call, const Etcdserverpb__TxnRequest *req);
enum api_status authz_lease(struct call *call, int64_t lease); /* its keys */
enum api_status authz_lock(struct call *call, struct slice name);

/* The same for what belongs to the caller, or else needs the root role. A call that
 * passes because of that role is audited. */
enum api_status authz_self(struct call *call, bool is_own);
enum api_status authz_root(struct call *call);

/* For the rows that need EACH: who sends this message? user is NULL while auth is off,
 * and lives until the handler returns. */
enum api_status authz_message(struct call *call, const char **user);

/* The call will stay open for long: it ends when its user gets another password, or is no
 * more. Refused when that has happened already. */
enum api_status authz_stay(struct call *call);

/* Identifies a call that began while authentication was off, if it is on now. Afterward
 * the call has a user as after authz_stay, or the result says why it has none. */
enum api_status authz_identify_late(struct call *call);

/* Ends calls whose user's rights have ended; true when there are more. */
bool authz_put_out(struct node *node);

/* Whose call it is, as far as that is known; or NULL. Borrowed until the next question
 * about a caller. */
const char *authz_user(struct call *call);

enum authz_holder {
    AUTHZ_HOLDER_UNKNOWN, /* no certificate, or one that identifies no user or member */
    AUTHZ_HOLDER_SAME,
    AUTHZ_HOLDER_OTHER, /* another user, or a member of a managed cluster */
};

/* Compares the holder of the connection's certificate with a user, also on the gateway.
 */
enum authz_holder authz_certificate_holder(const struct call *call, const char *user);

/* The client of a command; its texts are copies in the arena. */
void authz_fill(struct call *call, struct arena *arena, Kvd__Command__Client *client);

#endif
