/* The rule for every command that works out for itself which keys to write or delete:
 * it never frees a lock, revives one, or sets the period of a job back.
 *
 * Such a command passes each change to lock_state_check, skips and reports those that are
 * protected, and makes its write conditional on what it read. A range delete needs that
 * condition on the whole range, because a lock can be taken meanwhile. Each command has a
 * row in the table of the suite cli/lock_state.
 *
 * A setting can look like a period's record, and released commands must still change it.
 * They pass the result to period_history_resolve. */
#ifndef KVD_CLI_RELEASE_LOCK_STATE_H
#define KVD_CLI_RELEASE_LOCK_STATE_H

#include "base/slice.h"
#include "cli/lib/kvd.h"
#include "rpc.pb-c.h"

#define LOCK_STATE_PERIOD_SUFFIX ".period"

enum lock_state {
    LOCK_STATE_NONE,   /* the change is allowed */
    LOCK_STATE_ENTRY,  /* a holder or waiter of a lock, semaphore or election */
    LOCK_STATE_RECORD, /* of a --once-per job, or of a forced release */
    LOCK_STATE_PERIOD, /* a job's record or a setting; see period_history.h */
};

/* A key before or after a change. */
struct key_state {
    bool exists;
    struct slice value;
    int64_t lease;
};

#define KEY_ABSENT ((struct key_state){0})

/* kv is NULL if the key is absent. The value is borrowed. */
struct key_state key_state_of_message(const Mvccpb__KeyValue *kv);
struct key_state key_state_of_kv(const struct kvd_kv *kv);

/* Returns what a change of the key from `now` to `next` would damage. */
enum lock_state lock_state_check(struct slice key, struct key_state now,
                                 struct key_state next);

/* Returns the lease with which the key would be a lock's entry, or 0 if there is none. */
int64_t lock_state_named_lease(struct slice key);

bool lock_state_is_entry(struct slice key, int64_t lease);

/* Whether cp and mv must leave the key alone, as a source and as a target. */
bool lock_state_is_leased_or_record(struct slice key, struct key_state now);

/* Whether the key is a period's record, provided that it has a suitable value. */
bool lock_state_has_period_name(struct slice key);

/* For compatibility with 0.7.0, load and recover also skip NAME/<its lease>.ANYTHING, and
 * --prune and --exact keep any ten digits in NAME.period from being lowered or deleted.
 * Other commands must not use these. */
bool lock_state_resembles_entry(struct slice key, int64_t lease);
bool lock_state_resembles_period(struct slice key, struct key_state now,
                                 struct key_state next);

/* The keys that a command has skipped. `first` is borrowed. */
struct lock_skips {
    size_t n;
    struct slice first;
};

void lock_skips_add(struct lock_skips *skips, struct slice key);

/* Prints one line on stderr, unless nothing was skipped. */
void lock_skips_print(const struct lock_skips *skips);

#endif
