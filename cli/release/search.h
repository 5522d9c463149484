/* Finds the prefixes under which kvctl has activated releases. */
#ifndef KVD_CLI_RELEASE_SEARCH_H
#define KVD_CLI_RELEASE_SEARCH_H

#include "cli/files/layout.h"

#define SEARCH_KEYS_MAX 200000 /* key names that one search reads */

typedef int (*search_cb)(void *owner, const char *prefix, struct err *err);

/* Calls back once for each such prefix among the keys that begin with `within`. Returns
 * ERR_TOO_BIG if it stopped after SEARCH_KEYS_MAX keys. */
int search_prefixes(struct client *client, struct slice within, search_cb each,
                    void *owner, struct err *err);

#endif
