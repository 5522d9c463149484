/* Four lines of text; kvctl 0.3.0 writes and reads only the first three. */
#include "cli/run/watch_state.h"

#include <errno.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/files/folder_swap.h"

#define MAGIC "kvctl watch state 1"

static int fail(const struct watch_state *state, const char *step, struct err *err)
{
    return err_set(err, ERR_IO, "--state: %s %s: %s", step, state->path, strerror(errno));
}

/* ---- reading ---- */

static bool parse_anchor(struct watch_anchor *anchor, FILE *in)
{
    int n = fscanf(in, " cluster %" SCNx64 " timeline %" SCNx64 " at %" SCNd64,
                   &anchor->cluster_id, &anchor->timeline, &anchor->revision);

    if (n == EOF) {
        *anchor = (struct watch_anchor){0};
    }
    return n == EOF || (n == 3 && anchor->revision >= 0);
}

static int parse(struct watch_state *state, FILE *in, struct err *err)
{
    char *line = NULL;
    size_t room = 0;
    ssize_t len = getline(&line, &room, in);
    int rc = 0;

    if (len <= 0 || strcmp(line, MAGIC "\n") != 0) {
        rc = err_set(err, ERR_INVALID, "--state: %s is not a state file of kvctl watch",
                     state->path);
    }
    len = rc == 0 ? getline(&line, &room, in) : 0;
    if (len > 0) {
        line[len - 1] = '\0';
    }
    if (rc == 0 && (len <= 0 || strcmp(line, state->watched) != 0)) {
        rc = err_set(err, ERR_INVALID,
                     "--state: %s belongs to another watch (%s); use a separate file "
                     "for each watch",
                     state->path, len > 0 ? line : "");
    }
    if (rc == 0 && (fscanf(in, "revision %" SCNd64 " events %" SCNd64, &state->revision,
                           &state->events) != 2 ||
                    state->revision < 0 || state->events < 0)) {
        rc = err_set(err, ERR_INVALID,
                     "--state: %s contains no revision; remove it to start again",
                     state->path);
    }
    if (rc == 0 && !parse_anchor(&state->anchor, in)) {
        rc = err_set(err, ERR_INVALID,
                     "--state: line 4 of %s is invalid; remove the file to start again",
                     state->path);
    }
    free(line);
    return rc;
}

int watch_state_read(struct watch_state *state, struct err *err)
{
    FILE *in = fopen(state->path, "re");
    int rc;

    if (in == NULL) {
        return errno == ENOENT ? ERR_NOT_FOUND : fail(state, "open", err);
    }
    rc = parse(state, in, err);
    fclose(in);
    return rc;
}

/* ---- writing ---- */

int watch_state_write(const struct watch_state *state, struct err *err)
{
    char *text = mem_printf("%s\n%s\nrevision %" PRId64 " events %" PRId64
                            "\ncluster %" PRIx64 " timeline %" PRIx64 " at %" PRId64 "\n",
                            MAGIC, state->watched, state->revision, state->events,
                            state->anchor.cluster_id, state->anchor.timeline,
                            state->anchor.revision);
    int rc = file_replace(state->path, text, 0644, err);

    free(text);
    return rc == 0 ? 0 : err_prefix(err, rc, "--state");
}
