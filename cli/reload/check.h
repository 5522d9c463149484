/* A command that judges a new configuration before it is put in place. It may take a
 * minute; what it writes on stderr is passed on, and the first line is kept as its
 * reason. */
#ifndef KVD_CLI_RELOAD_CHECK_H
#define KVD_CLI_RELOAD_CHECK_H

#include "cli/run/child.h"
#include "cli/run/stderr_capture.h"

#define CHECK_MAX_MS 60000

enum check_state {
    CHECK_RUNS,
    CHECK_PASSED,
    CHECK_REFUSED, /* err says why */
};

struct check {
    struct child child; /* pid 0: none runs */
    struct complaint complaint;
    int64_t until_ms; /* it is stopped then */
    bool late;
    char output[ERR_TEXT_MAX];
};

/* By /bin/sh -c; env beside our own. ERR_IO. If output is not NULL, stdout and stderr go
 * only to this private file. */
int check_start(struct check *check, const char *command, const char *const *env,
                const sigset_t *mask, const char *output, struct err *err);

/* Never blocks; to be called when the descriptor, SIGCHLD or until_ms wants it. */
enum check_state check_look(struct check *check, struct err *err);

/* Ends one that still runs. */
void check_stop(struct check *check);

#endif
