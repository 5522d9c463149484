/* How a folder lies under a prefix of the store.
 *
 * plain:    <prefix>/<path> for each file. Written in one transaction, so it is bounded.
 * releases: <prefix>/releases/<id>/<path>, and <prefix>/current holds the prefix of the
 *           release in use: "<prefix>/releases/<id>/". A release is written in as many
 *           transactions as it takes and becomes visible when the pointer is switched.
 *
 * A prefix that has a pointer keeps the second layout, so that its readers can rely on
 * it. Beside the pointer lie those that only some hosts follow, <prefix>/current@WHO, and
 * what is known of each switch, <prefix>/current.log/...; see pointers.h. */
#ifndef KVD_CLI_FILES_LAYOUT_H
#define KVD_CLI_FILES_LAYOUT_H

#include <stdbool.h>

#include "base/arena.h"
#include "base/err.h"
#include "base/prefix.h"
#include "base/slice.h"
#include "cli/lib/client.h"

#define LAYOUT_CURRENT  "current"
#define LAYOUT_SOME     LAYOUT_CURRENT "@"
#define LAYOUT_LOG      LAYOUT_CURRENT ".log/"
#define LAYOUT_RELEASES "releases"
#define LAYOUT_HOSTS    ".hosts/" /* behind the prefix: what hosts report */

struct layout {
    struct slice base;     /* "<prefix>/" */
    struct slice current;  /* "<prefix>/current" */
    struct slice releases; /* "<prefix>/releases/" */
    struct slice value;    /* of current */
    struct slice pointer;  /* the release that it names, as above; len 0: it names none */
    int64_t pointer_rev;   /* mod revision of current; 0: absent */
    int64_t revision;      /* at which this was read */
};

/* Names only; nothing is read. */
void layout_name(struct layout *layout, const char *prefix, struct arena *arena);

/* The release that a value of current names; len 0: none of this prefix. A slash that is
 * missing at the end is added, as there is only one thing that can be meant. */
struct slice layout_pointer(const struct layout *layout, struct slice value,
                            struct arena *arena);

/* Has the value the form of a pointer, if only of another prefix? */
bool layout_like_pointer(struct slice value);

/* Names, and what the store has; rev 0: now. */
int layout_read(struct layout *layout, const char *prefix, int64_t rev,
                struct client *client, struct arena *arena, struct err *err);

/* "<prefix>/releases/<id>/" */
struct slice layout_release(const struct layout *layout, struct slice id,
                            struct arena *arena);

/* The release that a key belongs to, a part of the key; len 0: none of this prefix. */
struct slice layout_release_of(const struct layout *layout, struct slice key);

/* The prefix below this one, "<prefix>/x/", that has releases of its own to which the key
 * belongs, a part of the key; len 0: there is none. */
struct slice layout_nested(const struct layout *layout, struct slice key);

/* Does the key tell who runs what: a pointer, or a note of a switch? */
bool layout_is_pointer(const struct layout *layout, struct slice key);

/* Can it be the id of a release: one component of a key. */
bool layout_id_valid(const char *id);

/* Would a file of this path collide with the names of the releases layout? */
bool layout_reserved(const char *path);

struct slice slice_join(struct slice a, struct slice b, struct arena *arena);
bool slice_ends_with(struct slice s, const char *suffix);

/* A NUL-terminated copy. */
const char *slice_text(struct slice s, struct arena *arena);

#endif
