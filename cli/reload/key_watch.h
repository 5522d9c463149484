/* Watches the keys and prefixes that templates have read. */
#ifndef KVD_CLI_RELOAD_KEY_WATCH_H
#define KVD_CLI_RELOAD_KEY_WATCH_H

#include <stdatomic.h>

#include "cli/files/release_sum.h"
#include "cli/filter/filter.h"
#include "cli/lib/kvd.h"

struct key_watch {
    struct kvd_client *client;
    void (*changed)(void *owner); /* called on a thread of the library */
    void *owner;
    char sum[RELEASE_SUM_TEXT]; /* private from here on: identifies what is watched */
    struct kvd_watch *watches[FILTER_READS_MAX];
    size_t n;
    atomic_bool ended;
};

/* Watches what the filter has read at rev. Returns ERR_TOO_BIG, ERR_REFUSED or
 * ERR_NETWORK. */
int key_watch_set(struct key_watch *watch, const struct filter *filter, int64_t rev,
                  struct err *err);

/* The watch can be set again afterwards. */
void key_watch_close(struct key_watch *watch);

#endif
