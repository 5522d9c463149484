/* The command runs in its own process group, with its output in two pipes. It is reaped
 * only after the group was killed, so the group's ID cannot have been reused by then. */
#include "node/auth/key_command.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"
#include "node/os/spawn.h"

#define ERRORS_MAX 256 /* bytes of standard error in a message */
#define PIECE      4096

/* Returns 0 or an errno. The member ignores and blocks signals; the command must not. */
static int spawn(pid_t *pid, const char *text, const char *directory, int output_fd,
                 int errors_fd)
{
    const char *const argv[] = {"/bin/sh", "-c", text, NULL};
    const struct spawn_redirect redirects[] = {{STDOUT_FILENO, output_fd},
                                               {STDERR_FILENO, errors_fd},
                                               {STDIN_FILENO, SPAWN_DEV_NULL}};
    sigset_t all;
    struct spawn_options options = {.redirects = redirects,
                                    .n_redirects = ARRAY_LEN(redirects),
                                    .directory = directory,
                                    .defaults = &all,
                                    .own_group = true};

    sigfillset(&all);
    return spawn_process(pid, argv[0], argv, &options);
}

/* Returns 0 or an errno. Only the reading end is non-blocking. */
static int open_pipe(int ends[2])
{
    return pipe2(ends, O_CLOEXEC) == 0 && fcntl(ends[0], F_SETFL, O_NONBLOCK) == 0
               ? 0
               : errno;
}

static void close_if_open(int fd)
{
    if (fd >= 0) {
        close(fd);
    }
}

/* Appends what fits of the pipe's content. Returns false if there was more. */
static bool drain(int fd, struct buf *out)
{
    uint8_t piece[PIECE];

    for (;;) {
        ssize_t n = read(fd, piece, sizeof(piece));
        size_t room = out->max - buf_len(out);

        if (n <= 0) {
            return true;
        }
        buf_append(out, piece, (size_t)n < room ? (size_t)n : room);
        if ((size_t)n > room) {
            return false;
        }
    }
}

static int explain_exit(const struct key_command *command, const siginfo_t *ending,
                        struct err *err)
{
    struct slice errors = buf_slice(&command->errors);
    char text[ERRORS_MAX + 1] = "";

    while (errors.len > 0 && isspace(errors.ptr[errors.len - 1])) {
        errors.len--;
    }
    for (size_t i = 0; i < errors.len; i++) {
        text[i] = isprint(errors.ptr[i]) ? (char)errors.ptr[i] : ' ';
    }
    return err_set(err, ERR_IO, "keys_command %s %d%s%s",
                   ending->si_code == CLD_EXITED ? "failed with exit code"
                                                 : "was terminated by signal",
                   ending->si_status, errors.len > 0 ? ": " : "", text);
}

int key_command_open(struct key_command *command, const char *text, const char *directory,
                     struct err *err)
{
    int output[2] = {-1, -1};
    int errors[2] = {-1, -1};
    pid_t pid = 0;
    int rc = open_pipe(output);

    rc = rc == 0 ? open_pipe(errors) : rc;
    rc = rc == 0 ? spawn(&pid, text, directory, output[1], errors[1]) : rc;
    close_if_open(output[1]);
    close_if_open(errors[1]);
    if (rc != 0) {
        close_if_open(output[0]);
        close_if_open(errors[0]);
        return err_set(err, ERR_IO, "cannot start keys_command in %s: %s", directory,
                       strerror(rc));
    }
    *command = (struct key_command){
        .pid = pid,
        .output = BUF_SECRET(LIMIT_JWKS_FILE),
        .output_fd = output[0],
        .errors_fd = errors[0],
        .errors = BUF_INIT(ERRORS_MAX),
    };
    return 0;
}

int key_command_poll(struct key_command *command, struct err *err)
{
    siginfo_t ending = {0};

    /* The exit is checked first: after it, the pipes hold everything that was written. */
    if (waitid(P_PID, (id_t)command->pid, &ending, WEXITED | WNOHANG | WNOWAIT) != 0) {
        return err_set(err, ERR_IO, "cannot wait for keys_command: %s", strerror(errno));
    }
    drain(command->errors_fd, &command->errors);
    if (!drain(command->output_fd, &command->output)) {
        return err_set(err, ERR_TOO_BIG, "keys_command printed more than %zu KiB",
                       command->output.max / 1024);
    }
    if (ending.si_pid == 0) {
        return ERR_BUSY;
    }
    return ending.si_code == CLD_EXITED && ending.si_status == 0
               ? 0
               : explain_exit(command, &ending, err);
}

void key_command_close(struct key_command *command)
{
    int flags;

    if (command->pid == 0) {
        return;
    }
    kill(-command->pid, SIGKILL);
    flags =
        kill(command->pid, SIGKILL) == 0 ? 0 : WNOHANG; /* it may run as another user */
    /* As process 1 of a container, the member also inherits the command's children. */
    while (waitpid(-command->pid, NULL, flags) > 0) {
    }
    close(command->output_fd);
    close(command->errors_fd);
    buf_close(&command->output);
    buf_close(&command->errors);
    *command = (struct key_command){0};
}
