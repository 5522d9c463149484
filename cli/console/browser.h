/* Opens a secret URL in the user's browser. All local users can read a process's
 * arguments, so the browser gets the path of a private file that redirects to the URL. */
#ifndef KVD_CLI_CONSOLE_BROWSER_H
#define KVD_CLI_CONSOLE_BROWSER_H

#include <signal.h>

#include "base/err.h"

struct browser {
    char *file; /* or NULL */
    pid_t pid;  /* or 0 */
};

/* Starts $BROWSER, or xdg-open in a graphical session, with this signal mask. Otherwise
 * it does nothing. The URL must need no escaping in HTML. Returns ERR_IO. */
int browser_open(struct browser *browser, const char *url, const sigset_t *mask,
                 struct err *err);

/* Call after SIGCHLD. Returns ERR_IO if the program has failed. */
int browser_reap(struct browser *browser, struct err *err);

/* Removes the file, and leaves the browser running. */
void browser_close(struct browser *browser);

#endif
