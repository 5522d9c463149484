/* Shell completion of commands, options, fixed values and, if the cluster responds
 * quickly, names stored in it. Candidates come from the tables that also produce --help.
 * The scripts printed by `kvctl completion` call this code. */
#ifndef KVD_CLI_COMPLETE_H
#define KVD_CLI_COMPLETE_H

#include "cli/session.h"

/* `words` holds the words after "kvctl"; the last one is being typed and may be empty.
 * Prints the completion type (words, keys, files, folders or commands), then one line per
 * candidate: the word, a tab and a description. */
void complete(struct session *session, const char **words, size_t n);

#endif
