/* Passes kvctl's cluster on to the commands that it runs, in KVCTL_INHERITED_* variables.
 *
 * A nested kvctl treats them as one context that replaces the current context. Unlike
 * KVCTL_ENDPOINTS and KVCTL_CERT, they are therefore ignored as a whole by a command that
 * names another cluster. They hold values, so later changes to the contexts file do not
 * matter, and they never hold a password. */
#ifndef KVD_CLI_INHERIT_H
#define KVD_CLI_INHERIT_H

#include "cli/context_file.h"
#include "cli/session.h"

/* Like KVD_FENCE, but only while its lock is in the inherited cluster. */
#define INHERIT_FENCE "KVCTL_INHERITED_FENCE"

/* Returns the settings of the enclosing kvctl as a new context, or NULL without one. */
json_t *inherit_read(void);

/* Returns the name of the context that the enclosing kvctl used, or NULL. */
const char *inherit_name(void);

/* Returns the cluster that the enclosing kvctl reached, or zeros. */
struct cluster_identity inherit_identity(void);

/* Returns ERR_INVALID if the inherited endpoints are only valid in another directory. */
int inherit_check_directory(struct err *err);

/* Is this --fence that of a lock or leadership in the inherited cluster? It may be NULL.
 */
bool inherit_is_fence(const char *fence);

/* Returns the bits of the options whose value comes from a variable that the enclosing
 * kvctl overrode. Call it before a context is applied. */
uint64_t inherit_overridden(const struct session *session);

/* Changes this process's environment, so that every child inherits the session's cluster.
 * Call it before any thread starts; the session must outlive the start of each child.
 * `context` was applied to the session and may be NULL;
 * `nested` means that it came from inherit_read. */
void inherit_export(struct session *session, const json_t *context, bool nested);

/* Returns a new "NAME=VALUE" that a child's environment still lacks, or NULL. The
 * identity is known only after a response, when setenv is no longer safe. */
char *inherit_identity_variable(void);

#endif
