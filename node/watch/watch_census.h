/* Visits a member's watchers over several loop iterations, while they come and go.
 *
 * A watcher that exists from start to end is visited exactly once, any other at most
 * once. New streams and watchers cannot prolong the census. */
#ifndef KVD_NODE_WATCH_WATCH_CENSUS_H
#define KVD_NODE_WATCH_WATCH_CENSUS_H

#include "node/watch/watch_scheduler.h"

/* The rest of a list: from next to last, inclusive. */
struct watch_census_span {
    struct list *next; /* NULL: nothing is left */
    struct list *last;
};

struct watch_census {
    struct list link; /* private, as all fields */
    struct watch_census_span streams;
    struct watch_stream *stream; /* being visited */
    struct watch_census_span watchers;
};

void watch_census_open(struct watch_census *census, struct watch_scheduler *watching);

/* Advances by one stream or watcher, and sets *out to the watcher or to NULL. Returns
 * false at the end. */
bool watch_census_next(struct watch_census *census, const struct watcher **out);

/* Safe on a zeroed or closed census. */
void watch_census_close(struct watch_census *census);

/* Call before a stream or a watcher leaves its list. */
void watch_census_skip_stream(struct watch_stream *stream);
void watch_census_skip_watcher(struct watcher *watcher);

#endif
