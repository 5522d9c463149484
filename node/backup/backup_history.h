/* The file `history` in a member's backup directory. It identifies the one history that
 * all backups and archives in that directory belong to. It is plain text, so planning a
 * restore needs no decryption key. Clusters before version 6 do not write it. */
#ifndef KVD_NODE_BACKUP_BACKUP_HISTORY_H
#define KVD_NODE_BACKUP_BACKUP_HISTORY_H

#include <stdbool.h>

#include "api/timeline.h"
#include "base/err.h"
#include "base/limits.h"

#define BACKUP_HISTORY "history"

struct backup_history {
    struct timelines timelines;
    uint64_t unstarted[LIMIT_MEMBERS]; /* backup_history_name of members that never ran */
    size_t n_unstarted;
};

uint64_t backup_history_name(const char *member_name);

/* A missing or damaged file yields an empty history. */
void backup_history_read(struct backup_history *out, const char *folder);

/* Replaces the file durably. */
int backup_history_write(const struct backup_history *history, const char *folder,
                         struct err *err);

/* Whether the history `whole` contains the history `part` up to that index. */
bool backup_history_contains(const struct timelines *whole, const struct timelines *part,
                             uint64_t index);

#endif
