#include "cli/run/editor.h"

#include <ctype.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>

#include "base/process.h"
#include "cli/run/child.h"

int editor_write(const char *path, struct slice content, struct err *err)
{
    FILE *file = fopen(path, "we");
    bool written = file != NULL &&
                   (content.len == 0 || fwrite(content.ptr, content.len, 1, file) == 1);

    return file != NULL && fclose(file) == 0 && written
               ? 0
               : err_set(err, ERR_IO, "write %s: %s", path, strerror(errno));
}

static void on_interrupt(int number)
{
    (void)number;
}

/* Ctrl-C belongs to the editor. Unlike SIG_IGN, a handler is not inherited. */
int editor_run(const char *path, struct err *err)
{
    static const char script[] = "eval \"exec ${VISUAL:-${EDITOR:-vi}}\" '\"$1\"'";
    struct child_spec spec = {
        .argv = (const char *const[]){"/bin/sh", "-c", script, "sh", path, NULL},
        .stdin_fd = -1,
        .no_login = true};
    struct sigaction action = {.sa_handler = on_interrupt}, before;
    struct child child;
    int rc;

    sigaction(SIGINT, process_ignores(SIGINT) ? NULL : &action, &before);
    rc = child_start(&child, &spec, err);
    if (rc == 0) {
        child_wait(&child);
    }
    sigaction(SIGINT, &before, NULL);
    return rc == 0 && child.exit_code != 0
               ? err_set(err, ERR_CANCELED,
                         "the editor ($VISUAL, $EDITOR or vi) exited with code %d; "
                         "nothing was stored",
                         child.exit_code)
               : rc;
}

int editor_ask(const char *question)
{
    int first;

    fputs(question, stderr);
    first = getchar();
    for (int c = first; c != '\n' && c != EOF;) {
        c = getchar();
    }
    return first == EOF ? 0 : tolower(first);
}
