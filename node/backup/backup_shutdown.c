#include "node/backup/backup_shutdown.h"

#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

#define END_SECONDS 5

static volatile sig_atomic_t member_pid;

void backup_shutdown_now(void)
{
    kill(0, SIGKILL);
}

void backup_shutdown_begin(void)
{
    alarm(END_SECONDS);
}

static void on_alarm(int number)
{
    backup_shutdown_now();
}

/* The kernel also sends the signal when only the thread that started us exits. */
static void on_parent_exit(int number)
{
    if (getppid() != member_pid) {
        backup_shutdown_begin();
    }
}

void backup_shutdown_prepare(void)
{
    member_pid = getppid();
    (void)signal(SIGALRM, on_alarm);
    (void)signal(SIGUSR1, on_parent_exit);
    prctl(PR_SET_PDEATHSIG, SIGUSR1);
}
