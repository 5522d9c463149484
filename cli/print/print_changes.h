/* Changes with whose doing they were, in the formats of -w: a line each, for people; json
 * for programs. fields prints the lines, too. */
#ifndef KVD_CLI_PRINT_PRINT_CHANGES_H
#define KVD_CLI_PRINT_PRINT_CHANGES_H

#include "cli/print/blame.h"
#include "cli/print/print.h"

/* What follows who and when. */
enum changes_view {
    CHANGES_ACTION, /* PUT or DELETE, key, and value if there is one */
    CHANGES_KEY,
};

/* Begin, any number of pages, end. */
void print_changes_begin(struct printer *p, const Etcdserverpb__ResponseHeader *header);
void print_changes(struct printer *p, enum changes_view view,
                   Kvd__V1__Change *const *changes, size_t n);
void print_changes_end(struct printer *p, int64_t compact_revision);

/* The lines of a value. */
void print_blame(struct printer *p, const Etcdserverpb__ResponseHeader *header,
                 const struct blame_line *lines, size_t n, int64_t compact_revision);

/* Reports on stderr where the history starts, unless that is 0 or the format is JSON. */
void print_history_start(struct printer *p, int64_t compact_revision);

#endif
