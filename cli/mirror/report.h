/* Progress reporting for a mirror: a status line (redrawn on a terminal, otherwise
 * printed periodically), event messages, and a metrics file for the Prometheus node
 * exporter. */
#ifndef KVD_CLI_MIRROR_REPORT_H
#define KVD_CLI_MIRROR_REPORT_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/err.h"

enum report_phase {
    PHASE_WAITING, /* for an unresponsive side */
    PHASE_COPYING,
    PHASE_FOLLOWING,
    PHASE_HANDING_OVER, /* after a cutover */
    PHASE_COMPARING,
    PHASE_CUTTING_OVER,
    PHASE_NPHASES,
};

struct report {
    const char *metrics_file; /* or NULL */
    enum report_phase phase;
    bool disconnected; /* in PHASE_FOLLOWING: the watch has lost the source */
    const struct timelines *timelines; /* of the source; may be NULL */
    int64_t source_revision;
    int64_t revision;     /* source revision applied at the target */
    int64_t caught_up_ms; /* when the target was last in sync, or the start */
    bool lag_unknown;     /* the target has not supplied caught_up_ms */
    uint64_t compared;    /* keys, in this copy */
    uint64_t expected;    /* total keys to compare */
    uint64_t copied;      /* keys */
    uint64_t bytes;       /* of copied keys and values */
    uint64_t deleted;     /* keys */
    uint64_t leases;      /* active leases */
    uint64_t errors;
    bool diverged; /* the source does not continue the mirrored history */
    struct err last_error;
    int64_t last_error_s; /* wall clock */

    bool terminal; /* private from here on */
    bool visible;
    bool file_failed;
    int64_t drawn_ms;
    int64_t file_written_ms;
};

void report_open(struct report *report, const char *metrics_file);
void report_close(struct report *report);

/* Prints a message on its own line. */
#define report_print(report, ...)                                                        \
    (report_erase(report), fprintf(stderr, __VA_ARGS__), fputc('\n', stderr))

/* Erases the status line until its next redraw. */
void report_erase(struct report *report);

/* Counts a failure and prints it with the next action, unless it repeats the last one. */
void report_failure(struct report *report, const struct err *err, const char *next);

/* Updates the status line and the metrics file when they are due. Call frequently. */
void report_tick(struct report *report);

/* Returns the metrics in the Prometheus text format. The caller frees the result. */
char *report_metrics(const struct report *report);

#endif
