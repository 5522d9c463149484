/* Merges the diagnostic journals of all members into one timeline. Timestamps are
 * corrected for each member's clock offset and for later clock changes. A cluster-wide
 * event, which every member records when it applies it, appears only once. */
#ifndef KVD_CLI_DOCTOR_EVENT_HISTORY_H
#define KVD_CLI_DOCTOR_EVENT_HISTORY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"
#include "diagnosis.pb-c.h"

/* The diagnostic journal of one member. */
struct history_source {
    uint64_t id;
    int64_t ahead_ms; /* member clock minus local clock */
    Kvd__V1__Note *const *notes;
    size_t n;
    Kvd__V1__Recovery *const *recoveries;
    size_t n_recoveries;
};

struct history_event {
    int64_t at_ms; /* by the clock of the majority */
    uint64_t from; /* the member that recorded it */
    const Kvd__V1__Note *note;
    bool after_kill;                   /* a start that follows no clean stop */
    const Kvd__V1__Recovery *recovery; /* if it is one; its note is then empty */
};

struct event_history {
    struct history_event *notes; /* in time order */
    size_t n;
};

/* Borrows the journal entries. */
void event_history_open(struct event_history *history,
                        const struct history_source *sources, size_t n);
void event_history_close(struct event_history *history);

/* Returns the most recent involuntary loss of the lock, or of a key with its lease; NULL
 * if none is recorded. */
const struct history_event *event_history_loss(const struct event_history *history);

/* Return the latest grant with this fencing token, and the latest release; or NULL. */
const struct history_event *event_history_grant(const struct event_history *history,
                                                int64_t token);
const struct history_event *event_history_release(const struct event_history *history);

/* Returns true if the holder itself released the lock. */
bool event_is_voluntary_release(const Kvd__V1__Note *note);

/* Receives one line per member event in a time range: its start time, the member ID (or
 * 0) and a description. */
typedef void (*history_line_cb)(void *owner, int64_t at_ms, uint64_t member,
                                const char *text);

/* Returns a member's display name. */
typedef const char *(*history_name_cb)(void *owner, uint64_t member);

void event_history_report(const struct event_history *history, int64_t from_ms,
                          int64_t to_ms, history_name_cb name, history_line_cb each,
                          void *owner);

/* "1.8 s", "10 s", "3 min" */
#define HISTORY_SPAN_MAX 32
const char *history_span_text(int64_t ms, char out[HISTORY_SPAN_MAX]);

#endif
