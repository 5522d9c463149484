/* Entries are recognized as the server does (kv/lock/lock.h), by name and lease. A
 * period's record (run/period.h) has no such mark, so its value must be plausible too. */
#include "cli/release/lock_state.h"

#include <stdlib.h>
#include <time.h>

#include "api/lock_key.h"
#include "cli/files/layout.h"
#include "cli/print/quote.h"

#define FORCED_PREFIX    "_kvd/lock-released/"
#define UNIX_TIME_DIGITS 10
#define PERIOD_MIN_S     1500000000 /* July 2017 */
#define PERIOD_AHEAD_S   31536000   /* a year, for clocks that differ */
#define KEY_SHOWN        100

/* Returns -1 if the text is no Unix time. */
static int64_t unix_time_of(struct slice text)
{
    int64_t seconds = 0;

    if (text.len != UNIX_TIME_DIGITS) {
        return -1;
    }
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < '0' || text.ptr[i] > '9') {
            return -1;
        }
        seconds = seconds * 10 + (text.ptr[i] - '0');
    }
    return seconds;
}

/* The bounds exempt settings such as retention.period=2592000000, in milliseconds. */
static bool sets_period_back(struct key_state now, struct key_state next)
{
    int64_t recorded_s = unix_time_of(now.value);

    if (now.lease != 0 || recorded_s < PERIOD_MIN_S ||
        recorded_s - PERIOD_AHEAD_S > time(NULL)) {
        return false;
    }
    return next.lease != 0 || unix_time_of(next.value) < recorded_s;
}

struct key_state key_state_of_message(const Mvccpb__KeyValue *kv)
{
    if (kv == NULL) {
        return KEY_ABSENT;
    }
    return (struct key_state){true, slice_of(kv->value.data, kv->value.len), kv->lease};
}

struct key_state key_state_of_kv(const struct kvd_kv *kv)
{
    if (kv == NULL) {
        return KEY_ABSENT;
    }
    return (struct key_state){true, slice_of(kv->value.ptr, kv->value.len), kv->lease};
}

enum lock_state lock_state_check(struct slice key, struct key_state now,
                                 struct key_state next)
{
    if (lock_state_is_entry(key, now.lease) || lock_state_is_entry(key, next.lease)) {
        return LOCK_STATE_ENTRY;
    }
    /* Without this record, a waiter that was removed could join the queue again. */
    if (now.exists && slice_starts_with(key, slice_str(FORCED_PREFIX))) {
        return LOCK_STATE_RECORD;
    }
    if (lock_state_has_period_name(key) && sets_period_back(now, next)) {
        return LOCK_STATE_PERIOD;
    }
    return LOCK_STATE_NONE;
}

int64_t lock_state_named_lease(struct slice key)
{
    return lock_key_parse(key, LOCK_KEY_STANDARD, NULL);
}

bool lock_state_is_entry(struct slice key, int64_t lease)
{
    return lease != 0 && lock_state_named_lease(key) == lease;
}

bool lock_state_is_leased_or_record(struct slice key, struct key_state now)
{
    return now.lease != 0 || lock_state_check(key, now, KEY_ABSENT) != LOCK_STATE_NONE;
}

bool lock_state_has_period_name(struct slice key)
{
    return slice_ends_with(key, LOCK_STATE_PERIOD_SUFFIX);
}

bool lock_state_resembles_entry(struct slice key, int64_t lease)
{
    return lease != 0 && lock_key_parse(key, LOCK_KEY_ANY_SUFFIX, NULL) == lease;
}

bool lock_state_resembles_period(struct slice key, struct key_state now,
                                 struct key_state next)
{
    int64_t next_s = unix_time_of(next.value);

    return lock_state_has_period_name(key) && (!next.exists || next_s >= 0) &&
           next_s < unix_time_of(now.value);
}

void lock_skips_add(struct lock_skips *skips, struct slice key)
{
    if (skips->n++ == 0) {
        skips->first = key;
    }
}

void lock_skips_print(const struct lock_skips *skips)
{
    char *first;

    if (skips->n == 0) {
        return;
    }
    first = plain_text(skips->first, KEY_SHOWN);
    fprintf(stderr, "skipped %zu key%s of locks, elections or --once-per jobs (%s%s)\n",
            skips->n, skips->n == 1 ? "" : "s", first, skips->n == 1 ? "" : ", ...");
    free(first);
}
