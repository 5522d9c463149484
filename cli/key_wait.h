/* Waits until one key exists. */
#ifndef KVD_CLI_KEY_WAIT_H
#define KVD_CLI_KEY_WAIT_H

#include "cli/session.h"
#include "rpc.pb-c.h"

/* Repeats the request until it finds its key or wait_ms has passed, also during an
 * outage. Returns the result of the last read as client_call does, so *out has no key if
 * the time ran out. The arena is reset before each read. */
int key_wait(struct session *session, const Etcdserverpb__RangeRequest *request,
             int64_t wait_ms, struct arena *arena, Etcdserverpb__RangeResponse **out,
             struct err *err);

#endif
