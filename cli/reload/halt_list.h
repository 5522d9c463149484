/* The value of the halt marker (halt_marker.h), and its stored form:
 *
 *     {"switches":CAUSE,"host":"web-2","failures":[
 *      {"host":"web-2","why":"...","trial":true,"cause":CAUSE,
 *       "revision":35,"pointers":{ID:34},"releases":[ID]}]}
 *
 * A failure may have "keys" instead of "releases", and also "spared" and "until".
 *
 * kvctl 0.5.0 reads and writes only the first two members, and is halted if CAUSE equals
 * its own. They repeat the latest failure. */
#ifndef KVD_CLI_RELOAD_HALT_LIST_H
#define KVD_CLI_RELOAD_HALT_LIST_H

#include "cli/files/layers.h"
#include "cli/filter/filter.h"

#define HALT_FAILURES_MAX 8 /* also bounds the writes when a whole fleet refuses */
#define HALT_ID_CHARS     16

/* The hash of a layer, of a release, or of a key with its value. */
struct halt_id {
    char text[HALT_ID_CHARS + 1];
};

/* A set, large enough for every configuration that a host accepts. */
struct halt_ids {
    struct halt_id items[LAYERS_MAX + FILTER_READS_MAX];
    size_t n;
};

/* The last switch of a layer, whichever pointer the host follows. */
struct halt_pointer {
    struct halt_id layer;
    int64_t revision;
};

struct halt_pointers {
    struct halt_pointer items[LAYERS_MAX];
    size_t n;
};

enum halt_kind {
    HALT_KEYS,
    HALT_RELEASES,
    HALT_KINDS,
};

struct halt_failure {
    const char *host;
    const char *why;
    const char *cause; /* identifies the change for kvctl 0.5.0; or "" */
    bool trial;        /* the program failed, not the check */
    int64_t revision;
    struct halt_pointers pointers;
    enum halt_kind kind;
    struct halt_ids suspects; /* the inputs of that kind that were new to the host */

    /* Only with layers or templates. */
    struct halt_ids spared; /* new releases that halt no host */
    int64_t until;          /* it halts only changes read before this revision; 0: all */
};

struct halt_list {
    struct halt_failure items[HALT_FAILURES_MAX]; /* oldest first */
    size_t n;
};

bool halt_ids_have(const struct halt_ids *ids, struct halt_id id);
void halt_ids_add(struct halt_ids *ids, struct halt_id id);

/* Returns NULL if the layer is not listed. */
const struct halt_pointer *halt_pointers_find(const struct halt_pointers *pointers,
                                              struct halt_id layer);
void halt_pointers_add(struct halt_pointers *pointers, struct halt_id layer,
                       int64_t revision);

/* Compares the stored forms. */
bool halt_failure_equal(const struct halt_failure *a, const struct halt_failure *b);

/* Any client can write the key, so invalid members are ignored. */
struct halt_list *halt_list_parse(struct slice value, struct arena *arena);

/* Returns len 0 for an empty list. */
struct slice halt_list_format(const struct halt_list *list, struct arena *arena);

void halt_list_remove(struct halt_list *list, size_t i);

#endif
