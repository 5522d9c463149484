/* Keeps the versions of one revision readable while a read of the current state runs, so
 * that a compaction by another client cannot fail it.
 *
 * A pin delays only the physical removal on this member. It is ignored from PIN_LIMIT_MS
 * after it began to do so, or once half of the quota that was free then is used up. Nor
 * does it survive the installation of a snapshot that was compacted further. The read
 * then fails with API_TIMEOUT, which clients retry. */
#ifndef KVD_KV_PIN_H
#define KVD_KV_PIN_H

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

#define PIN_LIMIT_MS 60000

struct kv;

/* Embedded in the reader; zeroed at first. */
struct kv_pin {
    int64_t revision; /* 0: not pinned */
    uint64_t ends_ms; /* private, like all below; 0: it has delayed nothing */
    int64_t min_room; /* of the quota, at which it yields; 0: not known yet */
    bool yields;
    struct list link;
};

/* Pins the current revision, in place of any earlier one. */
void kv_pin(struct kv *kv, struct kv_pin *pin);
/* The same for a revision that is still retained. */
void kv_pin_at(struct kv *kv, struct kv_pin *pin, int64_t revision);
void kv_unpin(struct kv_pin *pin); /* safe if it is not pinned */

/* Once a turn, with the bytes that are left of the quota: a slow reader must not cause
 * writes to be rejected. */
void kv_pins_observe_room(struct kv *kv, int64_t room);

/* For compaction: up to which revision, at most this one, it may remove versions. */
int64_t pins_limit(struct kv *kv, int64_t revision);

#endif
