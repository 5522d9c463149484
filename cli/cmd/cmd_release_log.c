/* kvctl release log: the history of release switches. Each switch has a log record. A
 * manually written pointer has none and is reported from its current value. */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/command.h"
#include "cli/release/report.h"
#include "cli/release/switching.h"

/* "v1 -> v2", "@canary: none -> v2". */
static char *steps_text(const struct release_switch *done)
{
    char *text = mem_strdup("");

    for (size_t i = 0; i < done->n_steps; i++) {
        const struct release_step *step = &done->steps[i];
        char *from = switching_id_text(step->from);
        char *to = switching_id_text(step->to);
        char *more = mem_printf("%s%s%s%.*s%s%s -> %s", text, i > 0 ? ", " : "",
                                step->who.len > 0 ? "@" : "", (int)step->who.len,
                                step->who.len > 0 ? (const char *)step->who.ptr : "",
                                step->who.len > 0 ? ": " : "", from, to);

        free(text);
        free(from);
        free(to);
        text = more;
    }
    return text;
}

/* Returns the release that these hosts had after the last switch before rev. */
static struct slice previous_release(const struct release_pointers *pointers,
                                     struct slice who, int64_t rev)
{
    for (size_t i = 0; i < pointers->n_log; i++) {
        const struct release_switch *done = &pointers->log[i];

        for (size_t j = 0; done->rev < rev && j < done->n_after; j++) {
            if (slice_eq(done->after[j].who, who)) {
                return done->after[j].name.id;
            }
        }
        if (done->rev < rev) {
            break;
        }
    }
    return slice_of(NULL, 0);
}

static bool is_recorded(const struct release_pointers *pointers, int64_t rev)
{
    for (size_t i = 0; i < pointers->n_log; i++) {
        if (pointers->log[i].rev == rev) {
            return true;
        }
    }
    return false;
}

/* Keeps the list ordered newest first. */
static void insert(struct release_switch *all, size_t *n,
                   const struct release_switch *one)
{
    size_t at = 0;

    while (at < *n && all[at].rev >= one->rev) {
        at++;
    }
    memmove(&all[at + 1], &all[at], (*n - at) * sizeof(*all));
    all[at] = *one;
    (*n)++;
}

/* Returns all switches, including the manual ones that are still visible. */
static struct release_switch *all_switches(const struct release_pointers *pointers,
                                           struct arena *arena, size_t *n)
{
    struct release_switch *all =
        arena_alloc(arena, (pointers->n_log + pointers->n) * sizeof(*all));

    for (*n = 0; *n < pointers->n_log; (*n)++) {
        all[*n] = pointers->log[*n];
    }
    for (size_t i = 0; i < pointers->n; i++) {
        const struct release_pointer *pointer = &pointers->items[i];
        struct release_step *step;

        if (is_recorded(pointers, pointer->rev)) {
            continue;
        }
        step = arena_alloc(arena, sizeof(*step));
        *step = (struct release_step){
            pointer->who, previous_release(pointers, pointer->who, pointer->rev),
            pointer->name.id};
        insert(
            all, n,
            &(struct release_switch){.rev = pointer->rev, .steps = step, .n_steps = 1});
    }
    return all;
}

/* recover --exact also deletes the records of the switches that it reverts. */
static struct slice message_of(const struct release_pointers *pointers,
                               const struct release_switch *done)
{
    if (!is_recorded(pointers, done->rev) &&
        slice_eq(done->steps[0].from, done->steps[0].to)) {
        return slice_str(
            "(written directly or by kvctl recover; switches may be missing)");
    }
    return done->message;
}

static void json_switch(struct json *j, const struct release_switch *done,
                        const struct last_writer *writer)
{
    json_open_object(j);
    json_name(j, "revision");
    json_int(j, done->rev);
    last_writer_json(writer, j);
    report_json_steps(j, done);
    json_name(j, "message");
    json_text(j, done->message);
    report_json_id(j, "taken_back", done->back.id);
    json_close_object(j);
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    static const char *const headings[] = {"TIME", "BY", "SWITCH", "MESSAGE", NULL};
    struct last_writer_source source = {.session = session};
    struct release_pointers pointers;
    struct release_switch *all;
    struct last_writer_list writers;
    struct key_range range;
    struct rows rows;
    struct json *j;
    size_t n;
    int rc = release_pointers_read(&pointers, session_client(session), args[0], 0,
                                   &session->arena, err);

    (void)values;
    (void)n_args;
    if (rc != 0) {
        return exit_code_of(rc);
    }
    range = key_range_of_prefix(pointers.layout.current, &session->arena);
    rc = last_writer_of_keys(&source, &range, pointers.revision, &writers, err);
    if (rc != 0) {
        return exit_code_of(rc);
    }
    all = all_switches(&pointers, &session->arena, &n);
    j = report_json(session, &pointers.layout);
    if (j != NULL) {
        json_name(j, "log");
        json_open_array(j);
    }
    rows_open(&rows, &session->printer, headings);
    for (size_t i = 0; i < n; i++) {
        struct last_writer by = last_writer_at(&writers, all[i].rev);

        if (j != NULL) {
            json_switch(j, &all[i], &by);
        } else {
            report_add_writer(&rows, &by);
            report_add(&rows, steps_text(&all[i]));
            rows_add(&rows, message_of(&pointers, &all[i]));
        }
    }
    rows_close(&rows);
    if (j != NULL) {
        json_close_array(j);
        report_json_end(j);
    } else if (n == 0) {
        fprintf(stderr, "nothing was released under %s\n", args[0]);
    }
    return EXIT_OK;
}

const struct command command_release_log = {
    .name = "release log",
    .args = "PREFIX",
    .summary = "show the history of release switches",
    .details =
        "Prints the last 100 switches, one per line, with time, user and message.\n"
        "A switch marked @HOSTS applied only to that host, label or percentage.\n\n"
        "Example:\n"
        "  kvctl release log /app\n",
    .args_min = 1,
    .args_max = 1,
    .run = run,
};
