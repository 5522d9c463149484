/* The event loop's side of a rewrite (kv/rewrite.h), as storage.c drives it. Each task of
 * the storage thread is followed by one step of the rewrite. */
#ifndef KVD_KV_SQLITE_REWRITER_H
#define KVD_KV_SQLITE_REWRITER_H

#include <stdint.h>

struct kv;
struct storage;

/* When a task is due for the rewrite alone; UINT64_MAX: never. */
uint64_t rewriter_deadline_ms(const struct kv *kv);

/* While no task runs: cleans up after a rewrite that has ended. */
void rewriter_continue(struct kv *kv);

/* Before a task, after it on the storage thread, and then on the event loop. */
void rewriter_plan_step(struct kv *kv, uint64_t now_ms);
void rewriter_run_step(struct storage *storage);
void rewriter_take_step(struct kv *kv);

/* Abandons a rewrite in progress. No job may be running. */
void rewriter_close(struct storage *storage);

#endif
