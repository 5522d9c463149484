/* Remembers across restarts which configurations the program failed with, so that a
 * reboot does not try them again. The file is .DIR.failed beside the --backup directory
 * or, without one, the --into directory. .DIR.retried names those that have had a second
 * attempt. .DIR.trial exists during a trial, so it outlasts one that kills kvctl.
 * .DIR.exits counts the failures that could not be reverted. */
#ifndef KVD_CLI_RELOAD_FAILURES_H
#define KVD_CLI_RELOAD_FAILURES_H

#include "cli/reload/reload.h"
#include "cli/reload/rollout.h"

/* Zeroed; all fields are private. */
struct trial_record {
    struct rollout_inputs inputs;
    int deaths; /* of earlier runs of kvctl, in the trial of these inputs */
    bool begun; /* this run has written the file */
};

/* Returns the allocated path of a state file, or NULL if there is no directory. */
char *failures_path(const struct reload_options *options, const char *suffix);

/* A missing or damaged file means that nothing has failed. */
void failures_load(const struct reload_options *options, struct rollout *state);

/* An error is logged: it costs only one more attempt after a restart. */
void failures_save(const struct reload_options *options, const struct rollout *state);

/* A full disk may be why the program fails, so its count is overwritten in place, in a
 * file that is reserved before it starts. Errors are logged. */
void failures_reserve_exits(const struct reload_options *options,
                            const struct rollout_exits *exits);
void failures_save_exits(const struct reload_options *options,
                         const struct rollout_exits *exits);

/* Call before the program sees `now`. Records a trial that can be reverted, and returns
 * how many earlier runs of kvctl have died in it. */
int failures_begin_trial(const struct reload_options *options,
                         const struct rollout *state, struct trial_record *trial);

/* Call when a trial has an outcome, and before kvctl exits. */
void failures_end_trial(const struct reload_options *options, struct trial_record *trial);

#endif
