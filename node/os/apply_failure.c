/* A failed check aborts, so one handler for the fatal signals covers checks and faults.
 * It runs on its own stack, because the fault may be a stack overflow, and calls only
 * async-signal-safe functions. It restores the signal's former action first, and arms a
 * timer that repeats the signal, so a blocked log output cannot keep the process alive.
 */
#include "node/os/apply_failure.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/number.h"

#define REPORT_SECONDS 2
#define POINT_BYTES    (2 * NUMBER_TEXT_BYTES)
#define PATH_SHOWN_MAX 256
#define PLAIN_CHARS                                                                      \
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-" /* to a shell   \
                                                                          */

static struct fatal_signal {
    int number;
    struct sigaction former;
    timer_t timer;
    bool has_timer;
} signals[] = {{.number = SIGABRT},
               {.number = SIGSEGV},
               {.number = SIGBUS},
               {.number = SIGFPE},
               {.number = SIGILL}};

static const char *advice;               /* NULL: nothing is reported */
static char command[2 * PATH_SHOWN_MAX]; /* of the remedy, up to --stop-before */
static char file[PATH_MAX];              /* "": none is written */

/* ---- the report ---- */

static const char *name_request(const Kvd__Command__Command *failed)
{
    const ProtobufCMessageDescriptor *type = &kvd__command__command__descriptor;

    for (unsigned i = 0; failed != NULL && i < type->n_fields; i++) {
        if (type->fields[i].id == (uint32_t)failed->request_case) {
            return type->fields[i].name;
        }
    }
    return "";
}

static void write_file(const char *text)
{
    int fd = open(file, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);

    if (fd >= 0) {
        (void)!write(fd, text, strlen(text));
        close(fd);
    }
}

static void report(bool is_in_handler)
{
    const struct apply_progress now = apply_progress;
    const Kvd__Command__Client *client = now.command != NULL ? now.command->client : NULL;
    char remedy[sizeof(command) + POINT_BYTES];
    char *point = stpcpy(remedy, command);
    const struct log_field fields[] = {
        LOG_UINT("entry", now.point.entry),
        LOG_UINT("position", now.point.position),
        LOG_TEXT("remedy", remedy),
        LOG_TEXT("request", name_request(now.command)),
        LOG_TEXT("user", client != NULL ? client->user : ""),
        LOG_TEXT("address", client != NULL ? client->address : "")};

    number_format(stpcpy(number_format(point, now.point.entry, 1), ":"),
                  now.point.position, 1);
    if (is_in_handler) {
        log_write_directly(LOG_ERROR, "apply-failed", advice, fields, ARRAY_LEN(fields));
    } else {
        log_write(LOG_ERROR, "apply-failed", advice, fields, ARRAY_LEN(fields));
    }
    if (file[0] != '\0') {
        write_file(point);
    }
}

/* A fault repeats when the handler returns, so a core file shows its real origin. */
static void on_signal(int number, siginfo_t *origin, void *unused)
{
    const struct itimerspec limit = {.it_value.tv_sec = REPORT_SECONDS};
    const struct fatal_signal *fatal = signals;
    bool is_fault = origin->si_code > 0;
    int saved_errno = errno;

    (void)unused;
    while (fatal->number != number) {
        fatal++;
    }
    sigaction(number, &fatal->former, NULL);
    if (advice != NULL && apply_progress.point.entry != 0 &&
        (is_fault || origin->si_pid == getpid())) {
        if (fatal->has_timer) {
            timer_settime(fatal->timer, 0, &limit, NULL);
        }
        report(true);
        if (fatal->has_timer) { /* a sanitizer's report can take longer */
            timer_settime(fatal->timer, 0, &(struct itimerspec){0}, NULL);
        }
    }
    if (!is_fault) {
        (void)raise(number);
    }
    errno = saved_errno;
}

/* ---- watching ---- */

static void install_handlers(void)
{
    static char stack[64 * KIB];
    static bool is_installed;
    const struct sigaction action = {.sa_sigaction = on_signal,
                                     .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_NODEFER |
                                                 SA_RESTART};
    stack_t former;

    if (is_installed) {
        return;
    }
    is_installed = true;
    if (sigaltstack(NULL, &former) == 0 && (former.ss_flags & SS_DISABLE) != 0) {
        sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof(stack)}, NULL);
    }
    for (size_t i = 0; i < ARRAY_LEN(signals); i++) {
        struct fatal_signal *fatal = &signals[i];
        struct sigevent event = {.sigev_notify = SIGEV_SIGNAL,
                                 .sigev_signo = fatal->number};

        fatal->has_timer = timer_create(CLOCK_MONOTONIC, &event, &fatal->timer) == 0;
        sigaction(fatal->number, &action, &fatal->former);
    }
}

void apply_failure_watch_member(const char *data_dir, bool is_managed)
{
    size_t n_plain = data_dir != NULL ? strspn(data_dir, PLAIN_CHARS) : 0;
    bool is_shown = n_plain > 0 && n_plain <= PATH_SHOWN_MAX && data_dir[n_plain] == '\0';

    (void)snprintf(command, sizeof(command), "%s %s%s --stop-before ",
                   is_managed ? "kvd init --from" : "kvctl snapshot restore",
                   is_shown ? data_dir : "DATA_DIR",
                   is_managed ? "" : " --data-dir NEW_DIR MEMBER_OPTIONS");
    if (data_dir == NULL || snprintf(file, sizeof(file), "%s/" APPLY_FAILURE_FILE,
                                     data_dir) >= (int)sizeof(file)) {
        file[0] = '\0';
    }
    advice = "cannot apply a committed entry. If every member stops at it, install a "
             "kvd that can apply it; or stop all members and the entry's sender, and "
             "restore everything before the failed command";
    install_handlers();
}

void apply_failure_watch_copy(void)
{
    (void)snprintf(command, sizeof(command), "--stop-before ");
    file[0] = '\0';
    advice = "cannot apply an entry of the Raft log. To read everything before the "
             "failed command, specify the data directory of a member that stopped at it, "
             "and this option";
    install_handlers();
}

void apply_failure_unwatch(void)
{
    advice = NULL;
}

void apply_failure_report_unreadable(void)
{
    if (advice != NULL && apply_progress.is_unreadable) {
        report(false);
    }
}

/* ---- reading a place ---- */

int apply_failure_parse(const char *text, struct apply_point *out, struct err *err)
{
    const char *colon = text != NULL ? strchr(text, ':') : NULL;
    struct apply_point point = {0};

    if (text != NULL &&
        (colon == NULL ||
         !number_json_unsigned(slice_of(text, (size_t)(colon - text)), INT64_MAX,
                               &point.entry) ||
         !number_json_unsigned(slice_str(colon + 1), INT64_MAX, &point.position) ||
         point.entry == 0)) {
        return err_set(err, ERR_INVALID,
                       "--stop-before must be ENTRY:POSITION from the log event "
                       "apply-failed, such as 1207:1");
    }
    *out = point;
    return 0;
}

/* The caller may be root, and the member's user could plant a link or a FIFO. */
struct apply_point apply_failure_read(const char *data_dir)
{
    char *path = mem_printf("%s/" APPLY_FAILURE_FILE, data_dir);
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    struct apply_point point = {0};
    char text[POINT_BYTES] = "";

    if (fd >= 0 && read(fd, text, sizeof(text) - 1) > 0) {
        (void)apply_failure_parse(text, &point, NULL);
    }
    if (fd >= 0) {
        close(fd);
    }
    free(path);
    return point;
}
