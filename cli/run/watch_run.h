/* What is done with the events of one watch: they are printed, a command runs for each,
 * and the state file follows. */
#ifndef KVD_CLI_RUN_WATCH_RUN_H
#define KVD_CLI_RUN_WATCH_RUN_H

#include <signal.h>
#include <stdbool.h>

#include "api/timeline.h"
#include "cli/exit.h"
#include "cli/lib/kvd.h"
#include "cli/run/watch_state.h"
#include "cli/session.h"

#define WATCH_NO_BATCH INT64_MIN

struct watch_options {
    const char *filter;       /* "put" or "delete": left out */
    const char *on_compacted; /* "fail" or "reread" */
    const char *state;        /* path */
    const char *state_key;
    int64_t rev;
    int64_t batch; /* records; WATCH_NO_BATCH: one command per event */
    int64_t batch_timeout_ms;
    bool initial;
    bool prefix;
    bool from_key;
    bool prev_kv;
    bool progress_notify;
    bool interactive;
};

struct watching {
    struct session *session;
    const char *const *command; /* NULL: none */
    const sigset_t *mask;       /* that it starts with */
    bool show_progress;
    struct watch_state *state; /* NULL: none */
    int lock_fd;               /* locks the state file; -1: none */
    struct kvd_keys keys;
    struct key_range range; /* the keys as in a request */
    struct kvd_watch_options watch;
    struct arena arena; /* private: of the news at hand */
    int64_t confirm_ms; /* private: the anchor is not moved before this time */
};

/* Of a command line: args are KEY and perhaps RANGE_END. EXIT_ARGUMENTS. */
enum exit_code watching_open(struct watching *w, struct session *session,
                             const struct watch_options *options, const char **args,
                             size_t n_args, struct err *err);
void watching_close(struct watching *w);

/* Reports that events are lost, and how to continue. Returns EXIT_COMPACTED. */
enum exit_code watching_lost(const struct watching *w, const char *why, struct err *err);

/* Opens the watch at watch.start_revision. */
enum exit_code watching_start(struct watching *w, struct kvd_watch **out,
                              struct err *err);

/* Returns EXIT_COMPACTED if the state belongs to another history than the cluster's.
 * timelines, which may be NULL, receives the cluster's list. */
enum exit_code watching_confirm(struct watching *w, struct timelines *timelines,
                                struct err *err);

/* EXIT_OK: handled, and there will be more. */
enum exit_code watching_take(struct watching *w, const struct kvd_news *news,
                             struct err *err);

/* Saves the position of a watch that has had no event up to this revision. */
enum exit_code watching_idle(struct watching *w, int64_t revision, struct err *err);

/* Events made of the keys as they are now, each put, for one that has missed some: then
 * watch.start_revision is behind them. */
enum exit_code watching_reread(struct watching *w, struct err *err);

#endif
