/* Four lines of text; kvctl 0.3.0 writes and reads only the first three.
 * Happy path of writing: a temporary file beside it, fsync,
 * rename, fsync of the folder. */
#include "cli/run/watch_state.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"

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

static int write_file(const struct watch_state *state, const char *path)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0644);
    int rc;

    if (fd < 0) {
        return -1;
    }
    rc = dprintf(fd,
                 "%s\n%s\nrevision %" PRId64 " events %" PRId64 "\ncluster %" PRIx64
                 " timeline %" PRIx64 " at %" PRId64 "\n",
                 MAGIC, state->watched, state->revision, state->events,
                 state->anchor.cluster_id, state->anchor.timeline,
                 state->anchor.revision) < 0 ||
                 fsync(fd) != 0
             ? -1
             : 0;
    return close(fd) != 0 ? -1 : rc;
}

/* The name is on the disk when its folder is. */
static int sync_folder(const char *path)
{
    char *copy = mem_strdup(path);
    int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc = fd < 0 ? -1 : fsync(fd);

    free(copy);
    if (fd >= 0) {
        close(fd);
    }
    return rc;
}

int watch_state_write(const struct watch_state *state, struct err *err)
{
    char *temporary = mem_printf("%s.new", state->path);
    int rc = 0;

    if (write_file(state, temporary) != 0) {
        rc = fail(state, "write", err);
    } else if (rename(temporary, state->path) != 0) {
        rc = fail(state, "rename to", err);
    } else if (sync_folder(state->path) != 0) {
        rc = fail(state, "sync the directory of", err);
    }
    if (rc != 0) {
        unlink(temporary);
    }
    free(temporary);
    return rc;
}
