/* Remembers the newest recovery that a context has followed, so that a later command does
 * not return to the cluster that it replaced. cli/trust/context_mark.c implements it. */
#ifndef KVD_CLI_CONTEXT_MARK_H
#define KVD_CLI_CONTEXT_MARK_H

#include <stdatomic.h>

#include "cli/lib/client.h"

struct context_mark;
struct settings;

/* Returns NULL if the settings are not from a context. */
struct context_mark *context_mark_new(const struct settings *settings);

/* The remaining functions accept NULL. */
void context_mark_free(struct context_mark *mark);

/* Restricts a new client. */
void context_mark_apply(const struct context_mark *mark, struct client *client);

/* Whether a restricted client would reject some cluster. */
bool context_mark_restricts(const struct context_mark *mark);

/* How to return to that cluster if a restricted client rejects it; otherwise NULL. */
const char *context_mark_rejection(const struct context_mark *mark,
                                   const struct sighting *seen);

/* Stores a recovery that the client has found. It may wait a second for a request, and
 * ignores failures. Only one thread may call it at a time. canceled may be NULL. */
void context_mark_update(struct context_mark *mark, struct client *client,
                         const atomic_bool *canceled);

/* For a context that is deleted or replaced. */
void context_mark_forget(const char *context);

#endif
