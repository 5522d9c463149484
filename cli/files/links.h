/* The rule for symbolic links in the place of something that kvctl replaces.
 *
 * A link that the user names is followed, if it belongs to that user or to root. A link
 * at a name that kvctl chooses is replaced, and its target stays as it is. */
#ifndef KVD_CLI_FILES_LINKS_H
#define KVD_CLI_FILES_LINKS_H

#include "base/err.h"

/* Returns the path at the end of a chain of links, which need not exist, without trailing
 * slashes; the caller frees it. Returns NULL for a loop or another user's link. */
char *link_follow(const char *path, struct err *err);

/* Like link_follow, for the file of an option, and reports a link on stderr. Returns a
 * copy of the path if the link cannot be followed. */
char *link_follow_option(const char *option, const char *path);

/* Warns on stderr if the entry, which is about to be replaced, is a link. Messages show
 * the directory as `shown`, which may be NULL. */
void link_warn_replaced(int directory, const char *shown, const char *name);

#endif
