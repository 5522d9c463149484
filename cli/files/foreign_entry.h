/* Entries that an application or a user under another account leaves in a directory of
 * releases, such as Python's __pycache__. An entry is foreign if another account owns it
 * and this process cannot read it, empty it or remove it. */
#ifndef KVD_CLI_FILES_FOREIGN_ENTRY_H
#define KVD_CLI_FILES_FOREIGN_ENTRY_H

#include <stdbool.h>
#include <sys/stat.h>

/* `st` describes the entry `name` of the open directory `parent`. Keeps errno. */
bool foreign_entry_is(int parent, const char *name, const struct stat *st);

/* Returns the path of the first foreign entry below the folder, or NULL. Unless `wanted`
 * is NULL, only entries count that are in the way of that directory's contents. The
 * caller frees the path. */
char *foreign_entry_find(const char *folder, const char *wanted);

#endif
