#include "cli/console/browser.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/prefix.h"

#define SUFFIX ".html"

static const char *variable_or(const char *name, const char *otherwise)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : otherwise;
}

static int write_redirect(struct browser *browser, const char *url, struct err *err)
{
    /* A sandboxed browser may have its own temporary directory. */
    const char *home = variable_or("HOME", "");
    const char *directory =
        access(home, W_OK) == 0 ? home : variable_or("TMPDIR", "/tmp");
    char *file = mem_printf("%s/kvctl-console-XXXXXX" SUFFIX, directory);
    int fd = mkostemps(file, sizeof(SUFFIX) - 1, O_CLOEXEC); /* mode 0600 */
    int rc = 0;

    if (fd < 0) {
        rc = err_set(err, ERR_IO, "%s: %s", directory, strerror(errno));
        free(file);
        return rc;
    }
    browser->file = file;
    if (dprintf(fd,
                "<!doctype html>\n<meta http-equiv=\"refresh\" content=\"0;url=%s\">\n"
                "<title>kvd</title>\n<a href=\"%s\">Open the console</a>\n",
                url, url) < 0) {
        rc = err_set(err, ERR_IO, "%s: %s", file, strerror(errno));
    }
    close(fd);
    return rc;
}

/* Omits kvctl's settings, which may include a password. The caller frees the array. */
static char **browser_environment(void)
{
    size_t n = 0;
    char **kept;

    while (environ[n] != NULL) {
        n++;
    }
    kept = mem_zero((n + 1) * sizeof(*kept));
    n = 0;
    for (char **entry = environ; *entry != NULL; entry++) {
        if (!slice_starts_with(slice_str(*entry), slice_str("KVCTL_")) &&
            !slice_starts_with(slice_str(*entry), slice_str("ETCDCTL_"))) {
            kept[n++] = *entry;
        }
    }
    return kept;
}

/* In its own session, so that Ctrl-C does not close the browser. Returns an errno. */
static int spawn(struct browser *browser, const char *program, const sigset_t *mask)
{
    char *argv[] = {(char *)program, browser->file, NULL};
    char **environment = browser_environment();
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    pid_t pid;
    int error;

    posix_spawn_file_actions_init(&files);
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        posix_spawn_file_actions_addopen(&files, fd, "/dev/null", O_RDWR, 0);
    }
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, mask);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK);
    error = posix_spawnp(&pid, program, &files, &attributes, argv, environment);
    browser->pid = error == 0 ? pid : 0;
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&files);
    free(environment);
    return error;
}

int browser_open(struct browser *browser, const char *url, const sigset_t *mask,
                 struct err *err)
{
    const char *display = variable_or("DISPLAY", variable_or("WAYLAND_DISPLAY", NULL));
    const char *program = variable_or("BROWSER", display != NULL ? "xdg-open" : NULL);
    int error;

    if (program == NULL) {
        return 0;
    }
    if (write_redirect(browser, url, err) != 0) {
        return ERR_IO;
    }
    error = spawn(browser, program, mask);
    return error == 0 ? 0 : err_set(err, ERR_IO, "%s: %s", program, strerror(error));
}

int browser_reap(struct browser *browser, struct err *err)
{
    int status;

    if (browser->pid == 0 || waitpid(browser->pid, &status, WNOHANG) <= 0) {
        return 0;
    }
    browser->pid = 0;
    return WIFEXITED(status) && WEXITSTATUS(status) != 0
               ? err_set(err, ERR_IO, "exit code %d", WEXITSTATUS(status))
               : 0;
}

void browser_close(struct browser *browser)
{
    if (browser->file != NULL) {
        unlink(browser->file);
    }
    free(browser->file);
    browser->file = NULL;
}
