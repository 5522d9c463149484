/* What the files of kvctl reload share: reload.c has the loop, news.c what becomes of a
 * new configuration, program.c the program, say.c what people and the cluster are told.
 */
#ifndef KVD_CLI_RELOAD_PARTS_H
#define KVD_CLI_RELOAD_PARTS_H

#include "cli/files/config_place.h"
#include "cli/files/hosts_report.h"
#include "cli/reload/check.h"
#include "cli/reload/edited.h"
#include "cli/reload/intake.h"
#include "cli/reload/reload.h"
#include "cli/reload/variables.h"
#include "cli/run/signals.h"

struct reload {
    const struct reload_options *options;
    const char *const *command;
    struct signals signals;
    struct config_place place;
    struct intake *intake;
    struct hosts_report *report;
    enum host_state reported; /* since the last one was taken */
    struct edited *edited;
    struct child child;
    struct config_version next; /* what is being checked */
    struct config_version
        refused; /* at the start, for which a copy is taken; n 0: none */
    struct check check;
    bool checks;     /* the check runs */
    bool good;       /* the program runs, or ran, with a configuration */
    bool fresh;      /* one is in place, and the program was not started with it */
    bool in_order;   /* it ends as it should: nobody needs to know what ran here */
    int ended_by;    /* the signal that asked us to end; 0: none */
    bool wants_copy; /* the backup was asked for already */
    bool has_turn;   /* others wait until this one has settled */
    enum intake_answer outcome; /* of the turn */
    int64_t kill_at_ms;         /* the program was told to end; 0: it was not, as below */
    int64_t proof_at_ms;        /* until then the configuration is on trial */
    struct err said;            /* the last failure, said once */
};

/* ---- the program (program.c) ---- */

/* env: of the program, or of the check: what is in a folder. */
int program_environment(const struct reload *r, const struct config_version *place,
                        const char *folder, struct variables *env, struct err *err);
enum exit_code program_start(struct reload *r, struct err *err);

/* SIGTERM to its job now, SIGKILL after the grace time. */
void program_stop(struct reload *r);

/* The program is to see what is in place. */
enum exit_code program_tell(struct reload *r, struct err *err);

/* The new configuration is good: the old one is not needed any more. */
void program_end_trial(struct reload *r);

/* True: it is over, with *code. */
bool program_ended(struct reload *r, enum exit_code *code, struct err *err);

/* ---- news (news.c) ---- */

/* Of the thread that follows, and of the check. */
enum exit_code news_hear(struct reload *r, struct err *err);
enum exit_code news_hear_check(struct reload *r, struct err *err);

/* Lets other hosts have their turn when this one has settled. */
void news_end_turn(struct reload *r);

/* ---- what is said (say.c) ---- */

/* To the cluster, for each layer. */
void say_state(struct reload *r, enum host_state state,
               const struct config_version *wanted, const char *why);

/* To both: somebody has edited the folder. */
void say_edited(struct reload *r);

/* To people: "Refused v2, v1 stays: ...". */
void say_old_one(const char *format, const struct config_version *new,
                 const struct config_version *old, const char *why);
void say_new_one(const struct reload *r);

#endif
