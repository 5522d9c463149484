/* Error message for servers that implement only the etcd API. */
#ifndef KVD_CLI_NEED_KVD_H
#define KVD_CLI_NEED_KVD_H

#include "cli/session.h"

/* Call after ERR_REFUSED. If the server does not implement the method, returns
 * ERR_UNSUPPORTED with a message that `what` needs kvd. Otherwise returns ERR_REFUSED and
 * leaves err unchanged. */
int need_kvd(struct session *session, const char *what, struct err *err);

#endif
