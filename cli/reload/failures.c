/* Each line has the two hashes that identify a version, and the reason. */
#include "cli/reload/failures.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/files/folder_swap.h"
#include "cli/reload/rollout_parts.h"

char *failures_path(const struct reload_options *options, const char *suffix)
{
    const char *folder = options->backup != NULL ? options->backup : options->into;

    return folder != NULL ? folder_beside(folder, suffix) : NULL;
}

static void load_pardoned(const struct reload_options *options, struct rollout *state)
{
    char *path = failures_path(options, ".retried");
    FILE *file = path != NULL ? fopen(path, "re") : NULL;

    for (size_t i = 0; file != NULL && i < ARRAY_LEN(state->verdicts.pardoned); i++) {
        struct rollout_inputs inputs;

        if (fscanf(file, "%64s %64s", inputs.switches, inputs.content) == 2) {
            state->verdicts.pardoned[i] = inputs;
        }
    }
    if (file != NULL) {
        fclose(file);
    }
    free(path);
}

static void load_exits(const struct reload_options *options, struct rollout_exits *exits)
{
    char *path = failures_path(options, ".exits");
    FILE *file = path != NULL ? fopen(path, "re") : NULL;
    char digits[10];

    if (file != NULL) {
        if (fscanf(file, "%9[0-9] %64s %64s", digits, exits->files, exits->reverted) >
            0) {
            exits->n = (int)strtol(digits, NULL, 10);
        }
        fclose(file);
    }
    free(path);
}

void failures_load(const struct reload_options *options, struct rollout *state)
{
    struct rollout_verdict *verdicts[] = {&state->verdicts.wanted,
                                          &state->verdicts.other};
    char *path = failures_path(options, ".failed");
    FILE *file = path != NULL ? fopen(path, "re") : NULL;

    _Static_assert(RELEASE_SUM_TEXT == 65 && ERR_TEXT_MAX == 512, "widths of the format");
    for (size_t i = 0; file != NULL && i < ARRAY_LEN(verdicts); i++) {
        struct config_version *version = &verdicts[i]->version;

        if (fscanf(file, "%64s %64s %511[^\n]", version->switches, version->content,
                   verdicts[i]->why) == 3) {
            verdicts[i]->state = HOST_FAILED;
        }
    }
    if (file != NULL) {
        fclose(file);
    }
    free(path);
    load_pardoned(options, state);
    load_exits(options, &state->exits);
}

static char *line_of(const struct rollout_verdict *verdict)
{
    return verdict->state == HOST_FAILED
               ? mem_printf("%s %s %s\n", verdict->version.switches,
                            verdict->version.content, verdict->why)
               : mem_strdup("");
}

/* Frees the text. */
static void save(const struct reload_options *options, const char *suffix, char *text)
{
    char *path = failures_path(options, suffix);
    struct err err;

    if (path != NULL && file_replace(path, text, 0600, &err) != 0) {
        fprintf(stderr, "%s\n", err.text);
    }
    free(text);
    free(path);
}

void failures_save(const struct reload_options *options, const struct rollout *state)
{
    const struct rollout_inputs *pardoned = state->verdicts.pardoned;
    char *wanted = line_of(&state->verdicts.wanted);
    char *other = line_of(&state->verdicts.other);

    if (pardoned[0].content[0] != '\0' || pardoned[1].content[0] != '\0') {
        save(options, ".retried",
             mem_printf("%s %s\n%s %s\n", pardoned[0].switches, pardoned[0].content,
                        pardoned[1].switches, pardoned[1].content));
    }
    save(options, ".failed", mem_printf("%s%s", wanted, other));
    free(other);
    free(wanted);
}

/* The line has a fixed length, and fits in one sector. */
void failures_save_exits(const struct reload_options *options,
                         const struct rollout_exits *exits)
{
    char *path = failures_path(options, ".exits");
    int fd;

    if (path == NULL) {
        return;
    }
    fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0 ||
        dprintf(fd, "%-10d %-64s %-64s\n", exits->n, exits->files, exits->reverted) < 0 ||
        fsync(fd) != 0 || file_sync_parent(path) != 0) {
        fprintf(stderr, "write %s: %s\n", path, strerror(errno));
    }
    if (fd >= 0) {
        close(fd);
    }
    free(path);
}

void failures_reserve_exits(const struct reload_options *options,
                            const struct rollout_exits *exits)
{
    char *path = failures_path(options, ".exits");
    struct stat st;

    if (path != NULL && (lstat(path, &st) != 0 || st.st_size == 0)) {
        failures_save_exits(options, exits);
    }
    free(path);
}

static void load_trial(const struct reload_options *options, struct trial_record *trial)
{
    char *path = failures_path(options, ".trial");
    FILE *file = path != NULL ? fopen(path, "re") : NULL;
    struct rollout_inputs *inputs = &trial->inputs;
    char digit[2];

    *trial = (struct trial_record){0};
    if (file != NULL) {
        if (fscanf(file, "%64s %64s %1[0-8]", inputs->switches, inputs->content, digit) ==
            3) {
            trial->deaths = digit[0] - '0';
        }
        fclose(file);
    }
    free(path);
}

/* The file has the number of deaths, should this run die too. For a new release, other
 * key values do not reset it. */
int failures_begin_trial(const struct reload_options *options,
                         const struct rollout *state, struct trial_record *trial)
{
    const struct config_version *now = &state->now;

    if (!state->good.known) {
        return 0;
    }
    if (!trial->begun) {
        load_trial(options, trial);
    }
    if (strcmp(trial->inputs.switches, now->switches) != 0 ||
        (strcmp(trial->inputs.content, now->content) != 0 &&
         !config_differs(now, &state->good))) {
        trial->deaths = 0;
    }
    trial->inputs = inputs_of(now);
    trial->begun = true;
    save(options, ".trial",
         mem_printf("%s %s %d\n", now->switches, now->content, trial->deaths + 1));
    return trial->deaths;
}

void failures_end_trial(const struct reload_options *options, struct trial_record *trial)
{
    char *path = trial->begun ? failures_path(options, ".trial") : NULL;

    if (path != NULL) {
        unlink(path);
    }
    free(path);
    trial->begun = false;
}
