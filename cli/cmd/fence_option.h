/* The --fence NAME:TOKEN option: the server accepts the write only while the lock is held
 * with that fencing token (proto/api/fence.proto). */
#ifndef KVD_CLI_CMD_FENCE_OPTION_H
#define KVD_CLI_CMD_FENCE_OPTION_H

#include "base/err.h"
#include "cli/exit.h"
#include "cli/session.h"

/* Sets *out to NULL if text is NULL. Returns ERR_INVALID if text is malformed. */
int fence_parse(const char *text, struct arena *arena, Kvd__V1__Fence **out,
                struct err *err);

/* Checks that the server supports fencing, because other servers ignore the fence.
 * Returns ERR_UNSUPPORTED or the error of the request. */
int fence_check_server(struct session *session, const Kvd__V1__Fence *fence,
                       struct err *err);

/* Returns the exit code for a write that returned rc. */
enum exit_code fence_exit_code(int rc, const struct err *err);

#endif
