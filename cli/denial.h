/* Explains "permission denied" with the user and the missing permission. */
#ifndef KVD_CLI_DENIAL_H
#define KVD_CLI_DENIAL_H

#include "cli/session.h"

/* If err is a denial, remembers which permissions the request needed. Any thread may call
 * it. */
void denial_record(void *session, const ProtobufCMessage *request, const struct err *err);

/* The same for a read of these keys. */
void denial_record_read(struct session *session, struct key_range keys,
                        const struct err *err);

/* Adds the explanation if err quotes a recent denial of this session. A failed lookup
 * leaves err unchanged. */
void denial_explain(struct session *session, struct err *err);

#endif
