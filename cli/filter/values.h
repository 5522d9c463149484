/* A cache of the keys and prefixes that templates read, all at one revision. Reads that
 * found nothing are recorded too, so that a host can watch for those keys. */
#ifndef KVD_CLI_FILTER_VALUES_H
#define KVD_CLI_FILTER_VALUES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/err.h"
#include "base/slice.h"
#include "cli/lib/client.h"

struct value {
    struct slice key;
    struct slice value;
};

struct values_read {
    struct slice key;
    bool prefix;                /* key is a prefix */
    const struct value *values; /* in key order */
    size_t n;                   /* 0: no match */
};

/* Fills in read from the store, allocating from the arena. */
typedef int (*values_cb)(void *owner, struct values_read *read, struct arena *arena,
                         struct err *err);

struct values {
    values_cb read; /* all fields are private */
    void *owner;
    struct values_read *reads;
    size_t n;
    size_t capacity;
    struct arena arena;
};

void values_open(struct values *values, values_cb read, void *owner);
void values_close(struct values *values);

/* Returns ERR_TOO_BIG if the total exceeds LIMIT_FILTERED, or the callback's error. */
int values_find(struct values *values, struct slice key, bool prefix,
                struct values_read *out, struct err *err);

/* The owner argument of values_of_store. */
struct values_store {
    struct client *client;
    int64_t rev; /* 0: current */
};

int values_of_store(void *owner, struct values_read *read, struct arena *arena,
                    struct err *err);

#endif
