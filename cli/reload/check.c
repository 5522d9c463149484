/* Happy path: a shell with a pipe for stderr; it ends with 0. Otherwise its first line
 * there is the reason or, without one, its exit code. */
#include "cli/reload/check.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/lib/socket.h"

static int open_output(const char *path, struct child_spec *spec, struct err *err)
{
    unlink(path);
    spec->stderr_fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    spec->stdout_fd = spec->stderr_fd;
    return spec->stderr_fd < 0
               ? err_set(err, ERR_IO, "create %s: %s", path, strerror(errno))
               : 0;
}

int check_start(struct check *check, const char *command, const char *const *env,
                const sigset_t *mask, const char *output, struct err *err)
{
    const char *const argv[] = {"/bin/sh", "-c", command, NULL};
    struct child_spec spec = {
        .argv = argv, .env = env, .mask = mask, .group = true, .no_login = true};
    int rc;

    *check = (struct check){.complaint.fd = -1, .until_ms = clock_ms() + CHECK_MAX_MS};
    snprintf(check->output, sizeof(check->output), "%s", output != NULL ? output : "");
    rc = output != NULL ? open_output(output, &spec, err)
                        : complaint_open(&check->complaint, &spec.stderr_fd, err);
    if (rc != 0) {
        return rc;
    }
    spec.stdin_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
    rc = child_start(&check->child, &spec, err);
    close(spec.stderr_fd);
    if (spec.stdin_fd >= 0) {
        close(spec.stdin_fd);
    }
    if (rc != 0) {
        check_stop(check);
    }
    return rc;
}

enum check_state check_look(struct check *check, struct err *err)
{
    complaint_read(&check->complaint);
    if (clock_ms() >= check->until_ms) {
        check->late = true;
        check->until_ms += 1000;
        child_signal_group(&check->child, SIGKILL);
    }
    if (child_check(&check->child) != CHILD_ENDED) {
        return CHECK_RUNS;
    }
    complaint_read(&check->complaint);  /* what it wrote last */
    complaint_close(&check->complaint); /* somebody whom it started may have the end */
    if (check->child.exit_code == 0 && !check->late) {
        return CHECK_PASSED;
    }
    if (check->late) {
        err_set(err, ERR_REFUSED, "the check took longer than %d s", CHECK_MAX_MS / 1000);
    } else if (check->output[0] != '\0') {
        err_set(err, ERR_REFUSED,
                "the check ended with %d; its output may quote secrets and is in %s on "
                "the host",
                check->child.exit_code, check->output);
    } else {
        complaint_explain(&check->complaint, "the check", check->child.exit_code, err);
    }
    return CHECK_REFUSED;
}

void check_stop(struct check *check)
{
    if (check->child.pid > 0) {
        child_signal_group(&check->child, SIGKILL);
        child_wait(&check->child);
    }
    complaint_close(&check->complaint);
}
