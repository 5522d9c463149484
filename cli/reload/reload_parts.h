/* State shared by the files of kvctl reload. reload.c produces the events for the state
 * machine (rollout.h), actions.c performs its actions, and program.c starts the program
 * and the check. */
#ifndef KVD_CLI_RELOAD_PARTS_H
#define KVD_CLI_RELOAD_PARTS_H

#include "cli/files/config_install.h"
#include "cli/reload/check.h"
#include "cli/reload/failures.h"
#include "cli/reload/intake.h"
#include "cli/reload/local_edits.h"
#include "cli/reload/released_files.h"
#include "cli/reload/reload.h"
#include "cli/reload/rollout.h"
#include "cli/reload/settled.h"
#include "cli/run/signals.h"
#include "cli/run/watchdog.h"

struct reload {
    const struct reload_options *options;
    const char *const *command;
    struct rollout state;
    struct signals signals;
    struct config_install install; /* --into */
    struct config_install backup;  /* --backup */
    bool restored;                 /* the directory was filled from the backup */
    struct intake *intake;
    struct hosts_report *report;
    struct local_edits *edits;
    struct released_files released;
    bool logged_addition; /* of a file to the installed directory */
    struct trial_record trial;
    struct settled settled;
    struct child child;
    struct watchdog watchdog; /* stops the program's job if kvctl is killed */
    struct check check;
    struct err read_error; /* why the cluster could not be read; logged once */
    bool exits;
    struct err *err; /* why kvctl exits */
};

/* Passes an event to the state machine, performs the actions, and updates the report. */
void actions_run(struct reload *r, struct rollout_event event);

/* Compares the directory with the installed version. path is the file that seems to have
 * been edited, or NULL. Added files count only if exact is set. The text of the event is
 * stored in why. */
struct rollout_event actions_verify(struct reload *r, const char *path, bool exact,
                                    struct err *why);

/* On failure, r->child.exit_code is what a shell would return. */
int program_start(struct reload *r, struct err *err);

/* Validates the variables of the directory to check and starts --check, if there is one.
 */
int program_start_check(struct reload *r, struct err *err);

#endif
