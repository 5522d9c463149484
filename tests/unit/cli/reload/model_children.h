/* The program, the check and the pipe command of test_model.c. A word in the files
 * determines how they behave:
 *
 *     refuse  the check rejects them
 *     picky   the check of the first host rejects them, unless they also have "cure"
 *     typo    the check rejects any files while these are installed
 *     crash   the program fails
 *     late    with "crash": it does so shortly before the end of its trial
 *     leak    the program fails a few seconds after its trial
 *     wedge   the program fails, and for a while with any other files too
 *     hang    an --each command takes HANG_MS */
#ifndef KVD_TESTS_UNIT_CLI_RELOAD_MODEL_CHILDREN_H
#define KVD_TESTS_UNIT_CLI_RELOAD_MODEL_CHILDREN_H

#include "cli/filter/pipe.h"
#include "cli/reload/reload.h"
#include "cli/run/child.h"
#include "cli/run/signals.h"
#include "cli/run/watchdog.h"
#include "tests/unit/cli/reload/model_faults.h"

#define PROGRAM_PID 1
#define CHECK_PID   2
#define WEDGE_MS    2500
#define HANG_MS     100000
#define CHECK_ERROR "unknown directive"

/* The contents of a directory, as "main=r1;db=one;". */
struct files {
    char text[400];
};

static const char *const file_names[] = {"main", "db", "secret", "extra"};

struct process {
    bool alive;
    int64_t started_ms;
    int64_t exits_ms;
    int code;
};

struct machine {
    struct reload_options options;
    const char *prefixes[2];
    char name[8], top[8], run[60], into[80], backup[60];
    pthread_t service;
    bool ending;
    int signal; /* for kvctl */

    int64_t check_ms;       /* in addition to a random time */
    int64_t startup_ms;     /* until the program handles --signal */
    bool flaps;             /* the next check fails */
    bool sick;              /* every check fails */
    bool litters;           /* the check adds a file */
    int64_t wedged_ms;      /* until then */
    const char *fails_with; /* a word that acts like "crash" on this host; or NULL */
    int n_crashes;
    int64_t cut_ms; /* when it last lost power */
    struct process processes[CHECK_PID + 1];
    struct files seen;   /* by the program */
    struct files worked; /* with these it has last exited with 0 */
    struct files failed; /* with these it has last exited with an error */
    int n_unjust;        /* failures with new files that are good */
    bool blamed;         /* good files may have been taken for the cause of a failure */
};

static struct machine machines[HOSTS];
static void (*before_program_reads)(struct files files); /* or NULL */

static struct machine *here(void)
{
    return &machines[running->host];
}

static bool has(struct files files, const char *word)
{
    return strstr(files.text, word) != NULL;
}

static void add_file(struct files *files, const char *name, const char *content)
{
    size_t len = strlen(files->text);

    snprintf(files->text + len, sizeof(files->text) - len, "%s=%s;", name, content);
}

static struct files files_in(const char *folder)
{
    struct files files = {""};

    for (size_t i = 0; i < ARRAY_LEN(file_names); i++) {
        char path[300], content[80] = "";
        int fd;

        snprintf(path, sizeof(path), "%s/%s", folder, file_names[i]);
        fd = REAL(open)(path, O_RDONLY);
        if (fd >= 0) {
            CHECK(REAL(read)(fd, content, sizeof(content) - 1) >= 0);
            add_file(&files, file_names[i], content);
            close(fd);
        }
    }
    return files;
}

static bool same_files(struct files a, struct files b)
{
    return strcmp(a.text, b.text) == 0;
}

static void end_process(struct process *process, int64_t within_ms, int code)
{
    if (now_ms + within_ms < process->exits_ms) {
        process->exits_ms = now_ms + within_ms;
        process->code = code;
    }
}

static bool crashes_with(struct files files)
{
    return has(files, "crash") ||
           (here()->fails_with != NULL && has(files, here()->fails_with));
}

static void show_program(void)
{
    struct machine *m = here();
    struct process *program = &m->processes[PROGRAM_PID];
    struct files files = files_in(m->into);

    if (before_program_reads != NULL) {
        before_program_reads(files);
    }
    m->seen = files;
    m->wedged_ms = has(files, "wedge") ? now_ms + WEDGE_MS : m->wedged_ms;
    if (crashes_with(files) || now_ms < m->wedged_ms ||
        (m->options.each && fails(FAULT_COMMAND))) {
        end_process(program, has(files, "late") ? m->options.settle_ms - 100 : draw(200),
                    1);
    } else if (m->options.each) {
        end_process(program, has(files, "hang") ? HANG_MS : draw(200), 0);
    } else if (has(files, "leak")) {
        end_process(program, m->options.settle_ms + 1000 + draw(4000), 1);
    }
}

/* A failure that the previous files share counts against the new ones only the second
 * time. */
static void note_exit(int code)
{
    struct machine *m = here();
    struct files now = files_in(m->into);

    if (code == 0 && m->failed.text[0] != '\0') {
        m->blamed |= !same_files(m->failed, now) && !has(m->failed, "crash");
    }
    if (code == 1 && !has(now, "crash")) {
        m->n_unjust += !same_files(now, m->worked) && !same_files(now, m->failed);
        m->blamed |= !m->options.each || m->n_unjust > 1;
    }
    m->n_crashes += code == 1;
    m->worked = code == 0 ? now : m->worked;
    m->failed = code == 1 ? now : (struct files){""};
}

static void run_check(struct process *process, const char *folder, int stderr_fd)
{
    static const char output[] = "a warning\n" CHECK_ERROR "\nthe test failed\n";
    struct machine *m = here();
    struct files files = files_in(folder);
    bool rejects = has(files, "refuse") ||
                   (has(files, "picky") && !has(files, "cure") && m == machines) ||
                   has(files_in(m->into), "typo") || m->flaps || m->sick ||
                   fails(FAULT_CHECK);

    m->flaps = false;
    if (m->litters) {
        char *path = mem_printf("%s/checked", folder);

        close(REAL(open)(path, O_WRONLY | O_CREAT, 0600));
        free(path);
    }
    if (rejects) {
        CHECK(REAL(write)(stderr_fd, output, sizeof(output) - 1) > 0);
    }
    end_process(process, m->check_ms + draw(300), rejects);
}

static const char *folder_of(const struct child_spec *spec)
{
    const char *const *variable = spec->env;

    while (strncmp(*variable, "KVD_RELOAD_DIR=", 15) != 0) {
        variable++;
    }
    return *variable + 15;
}

FAKE(int, child_start)
(struct child *child, const struct child_spec *spec, struct err *err)
{
    pid_t pid = spec->job ? PROGRAM_PID : CHECK_PID;
    struct process *process = &here()->processes[pid];

    CHECK(!process->alive);
    if (fails(FAULT_FORK)) {
        return err_set(err, ERR_IO, "fork: resource temporarily unavailable");
    }
    *child = (struct child){.pid = pid};
    *process = (struct process){.alive = true, .started_ms = now_ms, .exits_ms = NEVER};
    if (pid == PROGRAM_PID) {
        show_program();
    } else {
        run_check(process, folder_of(spec), spec->stderr_fd);
    }
    return 0;
}

FAKE(enum child_state, child_check)(struct child *child)
{
    struct process *process = &here()->processes[child->pid];

    if (now_ms < process->exits_ms) {
        return CHILD_RUNS;
    }
    if (child->pid == PROGRAM_PID) {
        note_exit(process->code);
    }
    process->alive = false;
    *child = (struct child){.exit_code = process->code};
    return CHILD_ENDED;
}

FAKE(void, child_wait)(struct child *child)
{
    here()->processes[child->pid].alive = false;
    child->pid = 0;
}

FAKE(void, child_signal)(const struct child *child, int number)
{
    struct process *program = &here()->processes[PROGRAM_PID];

    if (now_ms < program->started_ms + here()->startup_ms) {
        end_process(program, 0, 128 + number);
    } else {
        show_program();
    }
}

FAKE(void, child_signal_group)(const struct child *child, int number)
{
    end_process(&here()->processes[child->pid], 0, 128 + number);
}

FAKE(void, child_pass_on)(struct child *child, int number)
{
    end_process(&here()->processes[child->pid], draw(400), 128 + number);
}

FAKE(int, pipe_run)
(const char *command, const sigset_t *mask, struct slice bytes, bool secret,
 struct buf *out, struct err *err)
{
    pause_ms(draw(100));
    if (fails(FAULT_PIPE)) {
        return err_set(err, ERR_REFUSED, "the key service does not respond");
    }
    memcpy(buf_reserve(out, bytes.len), bytes.ptr, bytes.len);
    buf_commit(out, bytes.len);
    return 0;
}

FAKE(int, watchdog_start)
(struct watchdog *guard, struct job job, struct watchdog_times times, struct err *err)
{
    return fails(FAULT_FORK) ? err_set(err, ERR_IO, "fork failed") : 0;
}

FAKE(void, watchdog_end)(struct watchdog *guard, bool remains)
{
}

FAKE(int, signals_open)(struct signals *signals, struct err *err)
{
    *signals = (struct signals){.fd = -1};
    return 0;
}

FAKE(void, signals_close)(struct signals *signals)
{
}

FAKE(int, signals_next)(struct signals *signals)
{
    int number = here()->signal;

    here()->signal = 0;
    return number;
}

/* A signal or the exit of a child ends the wait too. */
FAKE(int, poll)(struct pollfd *fds, nfds_t n, int timeout_ms)
{
    int64_t until_ms = timeout_ms < 0 ? NEVER : now_ms + timeout_ms;

    for (size_t i = 0; i < ARRAY_LEN(here()->processes); i++) {
        const struct process *process = &here()->processes[i];

        if (process->alive && process->exits_ms < until_ms) {
            until_ms = process->exits_ms;
        }
    }
    running->fds = fds;
    running->n_fds = n;
    running->polled = 0;
    await(&here()->signal, here()->signal != 0 ? 0 : until_ms);
    running->fds = NULL;
    return REAL(poll)(fds, n, 0);
}

#endif
