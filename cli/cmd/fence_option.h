/* The --fence NAME:TOKEN option: the server accepts the write only while the lock is held
 * with that fencing token (proto/api/fence.proto). */
#ifndef KVD_CLI_CMD_FENCE_OPTION_H
#define KVD_CLI_CMD_FENCE_OPTION_H

#include "base/err.h"
#include "cli/exit.h"
#include "cli/session.h"

#define FENCE_HELP                                                                       \
    "write only while the lock is held with this token; otherwise exit with 7"

/* Sets *out to NULL if text is NULL. Returns ERR_INVALID if text is malformed. */
int fence_parse(const char *text, struct arena *arena, Kvd__V1__Fence **out,
                struct err *err);

/* Checks that the server supports fencing, because other servers ignore the fence.
 * Returns ERR_UNSUPPORTED or the error of the request. */
int fence_check_server(struct session *session, const Kvd__V1__Fence *fence,
                       struct err *err);

/* Returns the exit code for a write that returned rc. */
enum exit_code fence_exit_code(int rc, const struct err *err);

/* For a command with several writes. Checks that the lock is held, and fences every later
 * write of the session's client. Does nothing if text is NULL. */
enum exit_code fence_begin(struct session *session, const char *text, struct err *err);

/* Returns EXIT_FENCED if such a write was rejected, and otherwise code. */
enum exit_code fence_end(struct session *session, enum exit_code code, struct err *err);

#endif
