/* `kvctl watch --batch`: a change feed with at-least-once delivery (docs/feed.md). */
#ifndef KVD_CLI_RUN_WATCH_FEED_H
#define KVD_CLI_RUN_WATCH_FEED_H

#include "cli/run/watch_run.h"

/* Runs until an error. resumes: w->state has a saved position. reread: lost events are
 * replaced with a copy of the keys. */
enum exit_code watch_feed_run(struct watching *w, const struct watch_options *options,
                              bool resumes, bool reread, struct err *err);

#endif
