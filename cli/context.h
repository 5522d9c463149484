/* Merges a named context into a session's settings, in the order of precedence that
 * `kvctl help contexts` describes. */
#ifndef KVD_CLI_CONTEXT_H
#define KVD_CLI_CONTEXT_H

#include "cli/context_file.h"
#include "cli/session.h"

enum context_flag {
    CONTEXT_INHERIT =
        1, /* the cluster of an enclosing kvctl replaces the current context */
    CONTEXT_CURRENT = 2, /* fall back to the current context */
    CONTEXT_WARN = 4,    /* see cli/context_warn.h */
    CONTEXT_EXPORT = 8,  /* pass the result on to child processes (cli/inherit.h) */
};

/* Applies the context that the settings name, or else one that the flags allow, and
 * leaves its name in settings.context. Call it before session_configure. Returns
 * ERR_NOT_FOUND for an unknown context, or ERR_INVALID if the file is needed and
 * unusable.
 *
 * A nested command is ambiguous if the enclosing kvctl overrode exported variables that
 * may lead to another cluster. Finding out can take requests. It returns ERR_NOT_FOUND,
 * or ERR_NETWORK if the cluster of the enclosing kvctl does not answer. */
int context_select(struct session *session, unsigned flags, struct err *err);

#endif
