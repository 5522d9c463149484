/* The table `request`, which stores the request log (kv/request/request_log.h). It exists
 * from the first change of that log on, so never before cluster version 6. */
#ifndef KVD_KV_SQLITE_REQUEST_TABLE_H
#define KVD_KV_SQLITE_REQUEST_TABLE_H

#include <stdint.h>

#include "base/err.h"
#include "base/slice.h"
#include "kv/request/request_log.h"
#include "kv/sqlite/db.h"

/* All zero until the table exists. */
struct request_marks {
    uint64_t first; /* offsets of the log */
    uint64_t end;
    uint64_t floor; /* see struct requests */
};

/* Fills an empty log. ERR_CORRUPT: a row is damaged or missing. */
int request_table_load(struct db *db, struct request_log *log, uint64_t *floor,
                       struct err *err);

/* Inside the caller's transaction: updates the table from one state to the next. added
 * holds the newest records, which end at now->end. */
int request_table_store(struct db *db, const struct request_marks *before,
                        const struct request_marks *now, struct slice added,
                        struct err *err);

#endif
