/* Merges the diagnostic journals of all members into one timeline. Timestamps are
 * corrected for each member's clock offset and for later clock changes. A cluster-wide
 * event, which every member records when it applies it, appears only once. */
#ifndef KVD_CLI_DOCTOR_STORY_H
#define KVD_CLI_DOCTOR_STORY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"
#include "diagnosis.pb-c.h"

/* The diagnostic journal of one member. */
struct story_source {
    uint64_t id;
    int64_t ahead_ms; /* member clock minus local clock */
    Kvd__V1__Note *const *notes;
    size_t n;
};

struct story_note {
    int64_t at_ms; /* by the clock of the majority */
    uint64_t from; /* the member that recorded it */
    const Kvd__V1__Note *note;
};

struct story {
    struct story_note *notes; /* in time order */
    size_t n;
};

/* Borrows the journal entries. */
void story_open(struct story *story, const struct story_source *sources, size_t n);
void story_close(struct story *story);

/* Returns the most recent involuntary loss of the lock, or of a key with its lease; NULL
 * if none is recorded. */
const struct story_note *story_loss(const struct story *story);

/* Return the latest grant with this fencing token, and the latest release; or NULL. */
const struct story_note *story_grant(const struct story *story, int64_t token);
const struct story_note *story_release(const struct story *story);

/* Returns true if the holder itself released the lock. */
bool story_was_let_go(const Kvd__V1__Note *note);

/* Receives one line per member event in a time range: its start time, the member ID (or
 * 0) and a description. */
typedef void (*story_line_cb)(void *owner, int64_t at_ms, uint64_t member,
                              const char *text);

/* Returns a member's display name. */
typedef const char *(*story_name_cb)(void *owner, uint64_t member);

void story_tell(const struct story *story, int64_t from_ms, int64_t to_ms,
                story_name_cb name, story_line_cb each, void *owner);

/* "1.8 s", "10 s", "3 min" */
#define STORY_SPAN_MAX 32
const char *story_span(int64_t ms, char out[STORY_SPAN_MAX]);

#endif
