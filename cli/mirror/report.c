/* All messages go to stderr. The metrics file can be read at any time, so it is written
 * under a temporary name and renamed. */
#include "cli/mirror/report.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "api/timeline.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "cli/files/file_replace.h"
#include "cli/lib/socket.h"
#include "cli/print/print_ops.h"
#include "cli/print/terminal.h"

#define REDRAW_MS 250
#define LINE_MS   60000 /* if stderr is not a terminal */
#define FILE_MS   5000

static const char *const phases[PHASE_NPHASES] = {
    [PHASE_WAITING] = "waiting for a response",
    [PHASE_COPYING] = "copying",
    [PHASE_FOLLOWING] = "following",
    [PHASE_HANDING_OVER] = "handing over",
    [PHASE_COMPARING] = "comparing",
    [PHASE_CUTTING_OVER] = "cutting over",
};

void report_open(struct report *report, const char *metrics_file)
{
    *report = (struct report){.metrics_file = metrics_file,
                              .terminal = isatty(STDERR_FILENO) == 1,
                              .caught_up_ms = clock_ms(),
                              .drawn_ms = clock_ms()};
}

void report_erase(struct report *report)
{
    if (report->visible) {
        terminal_control("\r\033[K");
        report->visible = false;
    }
}

static int64_t behind_ms(const struct report *report)
{
    return clock_ms() - report->caught_up_ms;
}

/* An advance skips an unknown number of revisions, so what follows one counts as one
 * revision until the mirror has passed it. An advance begins a timeline within a term.
 * A first copy has no position to count from, so it reports the keys that are left. */
static int64_t revisions_behind(const struct report *report)
{
    const struct timelines *list = report->timelines;
    size_t n = list != NULL ? list->n : 0;
    int64_t until = report->source_revision;

    if (n > 0 && report->revision == 0 && until > 0) {
        return i64_max((int64_t)report->expected - (int64_t)report->compared, 1);
    }
    for (size_t i = 1; i < n; i++) {
        const struct timeline *line = &list->items[i];

        if (line->term == line[-1].term && line->revision >= report->revision) {
            until = i64_min(until, line->revision + 1);
        }
    }
    return i64_max(until - report->revision, 0);
}

/* ---- status line ---- */

static void write_line(const struct report *report)
{
    char size[SIZE_TEXT_MAX];

    size_text((int64_t)report->bytes, size);
    switch (report->phase) {
    case PHASE_COPYING:
        fprintf(stderr, "copying: %" PRIu64 " of %" PRIu64 " keys checked",
                report->compared, report->expected);
        break;
    case PHASE_FOLLOWING:
        fprintf(stderr, "following: %" PRId64 " revisions, %.1f s behind",
                revisions_behind(report), (double)behind_ms(report) / 1000);
        break;
    case PHASE_HANDING_OVER:
        fprintf(stderr, "handing over: %" PRIu64 " leases are still held at the source",
                report->leases);
        return;
    case PHASE_COMPARING:
        fprintf(stderr, "comparing: %" PRIu64 " keys checked", report->compared);
        return;
    default:
        fprintf(stderr, "%s", phases[report->phase]);
        return;
    }
    fprintf(stderr, "; keys copied: %" PRIu64 " (%s), deleted: %" PRIu64, report->copied,
            size, report->deleted);
}

static void draw(struct report *report, int64_t now_ms)
{
    if (now_ms - report->drawn_ms < (report->terminal ? REDRAW_MS : LINE_MS)) {
        return;
    }
    report->drawn_ms = now_ms;
    report_erase(report);
    write_line(report);
    if (report->terminal) {
        report->visible = true;
        fflush(stderr);
    } else {
        fputc('\n', stderr);
    }
}

void report_failure(struct report *report, const struct err *err, const char *next)
{
    bool again = strcmp(err->text, report->last_error.text) == 0;

    report->errors++;
    report->last_error = *err;
    report->last_error_s = (int64_t)time(NULL);
    if (!again) {
        report_print(report, "%s; %s.", err->text, next);
    }
}

/* ---- metrics ---- */

struct metric {
    const char *name;
    const char *type;
    const char *help;
    double value;
};

char *report_metrics(const struct report *report)
{
    const struct metric metrics[] = {
        {"up", "gauge", "1 while the mirror is following the source, otherwise 0.",
         report->phase == PHASE_FOLLOWING && !report->disconnected},
        {"diverged", "gauge",
         "1 if the mirror stopped because the source has another history, otherwise 0.",
         report->diverged},
        {"seconds_behind", "gauge",
         "Seconds since the target was last in sync with the source.",
         report->lag_unknown ? INFINITY : (double)behind_ms(report) / 1000},
        {"revisions_behind", "gauge", "Source revisions not yet applied to the target.",
         (double)revisions_behind(report)},
        {"source_revision", "gauge", "Current revision of the source.",
         (double)report->source_revision},
        {"revision", "gauge", "Latest source revision fully applied to the target.",
         (double)report->revision},
        {"copied_keys_total", "counter", "Keys written to the target.",
         (double)report->copied},
        {"copied_bytes_total", "counter",
         "Bytes of keys and values written to the target.", (double)report->bytes},
        {"deleted_keys_total", "counter", "Keys deleted at the target.",
         (double)report->deleted},
        {"leases", "gauge", "Leases that are kept alive at the target.",
         (double)report->leases},
        {"errors_total", "counter", "Errors that caused a retry.",
         (double)report->errors},
        {"last_error_timestamp_seconds", "gauge",
         "Unix time of the last error, or 0 if there was none.",
         (double)report->last_error_s},
        {"written_timestamp_seconds", "gauge",
         "Unix time at which this file was written.", (double)time(NULL)},
    };
    char *text = NULL;
    size_t len;
    FILE *out = open_memstream(&text, &len);

    for (size_t i = 0; out != NULL && i < ARRAY_LEN(metrics); i++) {
        fprintf(out, "# HELP kvd_mirror_%s %s\n# TYPE kvd_mirror_%s %s\n",
                metrics[i].name, metrics[i].help, metrics[i].name, metrics[i].type);
        if (isinf(metrics[i].value)) {
            fprintf(out, "kvd_mirror_%s +Inf\n", metrics[i].name);
        } else {
            fprintf(out, "kvd_mirror_%s %.16g\n", metrics[i].name, metrics[i].value);
        }
    }
    if (out != NULL) {
        fclose(out);
    }
    return text;
}

static void write_metrics(struct report *report)
{
    char *text = report_metrics(report);
    struct err err = {.text = "out of memory"};
    bool good = text != NULL && file_replace(report->metrics_file, text, 0666, &err) == 0;

    if (!good && !report->file_failed) {
        report_print(report, "--metrics-file %s cannot be written: %s",
                     report->metrics_file, err.text);
    }
    report->file_failed = !good;
    free(text);
}

void report_tick(struct report *report)
{
    int64_t now_ms = clock_ms();

    draw(report, now_ms);
    if (report->metrics_file != NULL && now_ms - report->file_written_ms >= FILE_MS) {
        report->file_written_ms = now_ms;
        write_metrics(report);
    }
}

void report_close(struct report *report)
{
    report_erase(report);
    if (report->metrics_file != NULL) {
        write_metrics(report);
    }
}
