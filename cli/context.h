/* Merges a named context into a session's settings, in the order of precedence that
 * `kvctl help contexts` describes. */
#ifndef KVD_CLI_CONTEXT_H
#define KVD_CLI_CONTEXT_H

#include "cli/context_file.h"
#include "cli/session.h"

/* Applies the context that the settings name, or else the current one, and leaves its
 * name in settings.context. Call it before session_configure. The file is not read if the
 * endpoints are given and no context is named. Returns ERR_NOT_FOUND for an unknown
 * context, or ERR_INVALID for an unusable file. */
int context_select(struct session *session, struct err *err);

#endif
