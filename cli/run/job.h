/* A job: a command together with the processes that it starts, directly or not.
 *
 * A process belongs to the job while it is in the supervisor's session and is either in
 * the command's process group or has the job's ID in the variable KVD_JOBS. The variable
 * finds processes that have a group of their own, as timeout(1) and shells with job
 * control arrange. A process leaves the job with setsid(2), as a daemon does.
 *
 * The functions keep no state and allocate nothing, so a forked watchdog can use them
 * after the supervisor has died. Without /proc a job is just its process group. */
#ifndef KVD_CLI_RUN_JOB_H
#define KVD_CLI_RUN_JOB_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define JOB_ID_MAX  40
#define JOB_POLL_MS 50 /* between calls of job_is_running: no signal reports the end */

struct job {
    pid_t group;         /* the command's process group; 0: not started */
    uint64_t started;    /* private: start time of the group's leader; 0: unknown */
    char id[JOB_ID_MAX]; /* empty: the job is the process group alone */
};

/* Gives the job a unique ID. Returns "KVD_JOBS=..." for the command's environment: the
 * IDs of the enclosing jobs, then this one. The caller frees it. */
char *job_init(struct job *job);

/* After the fork: the command leads this group and has not been reaped. */
void job_set_group(struct job *job, pid_t group);

/* Is any process of the job left? Zombies do not count. */
bool job_is_running(const struct job *job);

/* Signals each process of the job once. Jobs nested in it receive only SIGKILL: their own
 * supervisor forwards the other signals. */
void job_signal(const struct job *job, int number);

/* Sends SIGKILL until no process of the job is left. */
void job_kill(const struct job *job);

#endif
