/* The WAL is written by a lane of its own, not by the loop.
 *
 * Both connections see the file through wal_queue.h: the loop's, which appends to it, and
 * that of the checkpoints. When the writer begins again at the beginning of the WAL,
 * SQLite wants the new header durable before it overwrites the first frame: else a power
 * cut could leave the old header with a part of the old frames, and the next start would
 * put that over newer pages. That sync, too, is only noted, and made in its place.
 *
 * What a killed process had not written is lost, as by a power cut. It is in the log, and
 * is applied again. SQLite's index of the WAL refers to such frames, so it must be
 * private to this process (see db_open). */
#ifndef KVD_KV_SQLITE_WAL_WRITER_H
#define KVD_KV_SQLITE_WAL_WRITER_H

#include <sqlite3.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/env.h"

struct kv;
struct pace;
struct wal_writer;

/* pace: of the checkpointer. What it owes is settled before the WAL is overwritten.
 * path: of the WAL, whose entry in its directory must be durable before anything is
 * committed. NULL: one of the two does not have the WAL open, as it has when it has read.
 * It is closed before them, and writes what still waits. */
struct wal_writer *wal_writer_open(sqlite3 *writer, sqlite3 *checkpointer,
                                   struct pace *pace, struct disk *disk,
                                   const char *path);

/* 0 or a negative errno. After an error SQLite's index of the WAL refers to frames that
 * are not in the file: the connections must be closed without a checkpoint. */
int wal_writer_close(struct wal_writer *wal);

/* Has what was committed written on its lane, when that is much or a second has passed:
 * nobody waits for it. Not inside a batch. */
void wal_writer_step(struct kv *kv);
bool wal_writer_is_busy(const struct wal_writer *wal);

/* More waits than is good: nothing is applied meanwhile. */
bool wal_writer_lags(const struct wal_writer *wal);

/* All that was committed before is in the file then, durable. 0 or a negative errno. For
 * lanes. */
int wal_writer_sync(struct wal_writer *wal);

/* Another one each time that the writer starts at the beginning of the WAL. */
uint32_t wal_writer_serial(const struct wal_writer *wal);

/* Blocks that the WAL has ahead, in bytes. */
uint64_t wal_writer_reserved(const struct wal_writer *wal);

/* Before each checkpoint by that connection, on the thread that makes it. shortens: with
 * SQLITE_CHECKPOINT_TRUNCATE, it has the file made short, too. */
void wal_writer_pass(struct wal_writer *wal, bool shortens);

#endif
