/* Who runs which release of a prefix, and how that came about:
 *
 *     <prefix>/current          "<prefix>/releases/ID/": what all run
 *     <prefix>/current@WHO      the same for some: a host's name, a label, or N%
 *     <prefix>/current.log/...  a note of each switch, the newest hundred
 *
 * A switch writes pointers and note in one transaction, on the condition that nothing of
 * this was changed since it was read. A pointer that was written by hand has no note. */
#ifndef KVD_CLI_FILES_POINTERS_H
#define KVD_CLI_FILES_POINTERS_H

#include "cli/files/layout.h"
#include "rpc.pb-c.h"

#define POINTERS_NOTES 100 /* of switches that are kept */

/* A release at a certain time. */
struct release_name {
    struct slice id;  /* len 0: none */
    struct slice sum; /* of its files, release_sum.h; len 0: not known */
};

struct release_pointer {
    struct slice who;     /* len 0: all */
    struct slice release; /* "<prefix>/releases/ID/"; len 0: the value names none */
    struct release_name name;
    struct slice value; /* as it is */
    int64_t rev;        /* of its last change */
};

/* What a switch changed of one pointer. */
struct release_step {
    struct slice who;
    struct slice from; /* ids; len 0: none */
    struct slice to;
};

struct release_switch {
    struct slice key;
    int64_t rev;
    size_t size; /* of the stored value */
    struct slice message;
    struct release_step *steps;
    size_t n_steps;
    struct release_pointer *after; /* all pointers, with who and name only */
    size_t n_after;
    struct release_name back; /* what a rollback took away; id.len 0: nothing */
};

struct release_pointers {
    struct layout layout;
    int64_t revision;              /* at which all of it was read */
    struct release_pointer *items; /* what is for all comes first, if it is there */
    size_t n;
    struct release_switch *log; /* the newest first, as their keys say */
    size_t n_log;
};

/* rev 0: now. What the result points to lives in the arena. */
int release_pointers_read(struct release_pointers *out, struct client *client,
                          const char *prefix, int64_t rev, struct arena *arena,
                          struct err *err);

/* Of keys that were read, in their order; the layout is named. */
void release_pointers_take(struct release_pointers *out, Mvccpb__KeyValue *const *kvs,
                           size_t n, struct arena *arena);

/* Whose pointer it is: len 0 for all. NULL: there is none. */
const struct release_pointer *release_pointers_find(const struct release_pointers *all,
                                                    struct slice who);

struct slice release_pointer_key(const struct layout *layout, struct slice who,
                                 struct arena *arena);

/* The value of a note; key and rev play no part. */
struct slice release_switch_text(const struct release_switch *done, struct arena *arena);

/* The record of a rollback without its message and without what readers can infer. It is
 * smaller than the record that activated the withdrawn release. */
struct slice release_rollback_text(const struct release_switch *done,
                                   struct arena *arena);

/* The id in "<prefix>/releases/ID/". */
struct slice release_id_of(const struct layout *layout, struct slice release);

#endif
