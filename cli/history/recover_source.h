/* The earlier state that kvctl recover reads: backups, a data directory, the cluster's
 * history or, from the moment that the history is compacted, the members' backups. */
#ifndef KVD_CLI_HISTORY_RECOVER_SOURCE_H
#define KVD_CLI_HISTORY_RECOVER_SOURCE_H

#include "cli/history/key_cursor.h"
#include "cli/session.h"
#include "node/backup/backup_read.h"

struct recover_source {
    struct session *session;
    struct slice prefix;
    int64_t revision;        /* 0: recover_source_open determines it */
    int64_t at_ms;           /* out: the time of that state; 0: unknown */
    struct apply_point stop; /* if it names a place, --from is a data directory */
    key_cursor_read read;    /* if set, it supplies the keys, and nothing is opened */
    void *owner;
    struct backup_read *file; /* private, as all below */
    struct member_backup *member;
};

/* Whether --from names a directory to search for backups, which can serve any time. */
bool recover_source_is_tree(const char *from);

/* at, from and pipe are the options of those names, or NULL. Close the source after a
 * failure too. */
enum exit_code recover_source_open(struct recover_source *source, const char *at,
                                   const char *from, const char *pipe, struct err *err);

/* Sets at_ms if it is unknown and the cluster's history has the revision's time. */
void recover_source_find_time(struct recover_source *source);

/* Opens a cursor on a part of the prefix. It returns libkvd error codes. */
void recover_source_cursor(struct recover_source *source, struct key_range range,
                           size_t page_bytes, struct key_cursor *cursor);

void recover_source_close(struct recover_source *source);

#endif
