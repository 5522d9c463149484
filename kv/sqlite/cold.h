/* Keeps the event loop from waiting for the disk repeatedly.
 *
 * The loop reads rows itself, which takes microseconds while their pages are in memory.
 * Once reads turn out to be slow, further rows between cold_begin and cold_end are
 * deferred: a worker reads them first, which brings their pages into the system's cache,
 * and the caller tries again. */
#ifndef KVD_KV_SQLITE_COLD_H
#define KVD_KV_SQLITE_COLD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

struct kv;
struct cold;
struct db;

int cold_open(struct kv *kv, struct err *err);
void cold_close(struct kv *kv);

/* Called when a snapshot has replaced `old`. Marks its pending prefetches as finished. */
void cold_replaced(struct kv *kv, const struct kv *old);

/* Exchanges the prefetch connection with db, after the current job if there is one. */
void cold_exchange(struct kv *kv, struct db *db);
bool cold_is_exchanging(const struct kv *kv);

void cold_begin(struct kv *kv);

/* Call before reading the first stored row at or after seq. Returns true if the read must
 * be deferred; up to n rows from there on are then prefetched, with or without their
 * values. */
bool cold_defers(struct kv *kv, int64_t seq, int n, bool values);

/* Call after a row of this size was read on the event loop. */
void cold_record_read(struct kv *kv, uint64_t began_ns, size_t bytes);

/* Whether a read was deferred since cold_begin. Others may still be tried, so that they
 * are prefetched together. */
bool cold_has_deferred(const struct kv *kv);

/* Returns 0 if nothing was deferred, or else the number of the job that prefetches the
 * rows. The event loop wakes when that job ends. */
uint64_t cold_end(struct kv *kv);
bool cold_is_finished(const struct kv *kv, uint64_t job);

bool cold_is_busy(const struct kv *kv);

#endif
