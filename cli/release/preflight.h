/* Checks all writes of a command before the first one is sent, in a real run and a dry
 * run alike: the release layout (guard.h), the request size limit and prefix quotas.
 * Other clients may write between the check and the command's transactions. */
#ifndef KVD_CLI_RELEASE_PREFLIGHT_H
#define KVD_CLI_RELEASE_PREFLIGHT_H

#include "cli/print/key_range.h"
#include "cli/release/guard.h"

#define PREFLIGHT_ABSENT SIZE_MAX /* the size of a key that does not exist */
#define PREFLIGHT_IGNORE_HELP                                                            \
    "write even if it damages a release, and print no warning about releases"

/* The order of writes that need several transactions. */
enum preflight_stage {
    PREFLIGHT_FREES, /* makes room under a quota */
    PREFLIGHT_ADDS,
    PREFLIGHT_POINTER, /* hosts must not see it before the files */
    PREFLIGHT_NSTAGES,
};

struct preflight {
    struct guard guard;
    bool ignore_releases;
    bool staged;              /* the stages are written in separate transactions */
    size_t envelope;          /* bytes that share a request with the largest pair */
    unsigned stages;          /* out: a bit for each stage that has a write */
    struct slice largest_key; /* out: the largest pair */
    size_t largest_value;
    struct preflight_quota *quotas; /* private, as all below */
    size_t n_quotas;
    struct arena arena;
};

/* Reads the quotas that the user may see. Close it after a failure too. */
int preflight_open(struct preflight *check, struct client *client, bool authored,
                   struct err *err);

enum preflight_stage preflight_stage(const struct preflight *check, struct slice key,
                                     size_t old_size, size_t new_size);

/* Adds a write. old_size is that of the key's present value. */
void preflight_add(struct preflight *check, enum guard_action action, struct slice key,
                   size_t old_size, struct slice value);

/* Adds a write for the size and quota checks only. */
void preflight_count(struct preflight *check, struct slice key, size_t old_size,
                     size_t new_size);

/* Marks an added delete that follows the puts, and so makes no room for them if the
 * writes are staged. */
void preflight_defer_delete(struct preflight *check, struct slice key, size_t old_size);

/* Counts the deletion of a range for the quota check. */
int preflight_count_delete(struct preflight *check, struct key_range range, size_t *keys,
                           struct err *err);

/* Each returns the error that the write would meet. preflight_check runs all three. */
int preflight_releases(struct preflight *check, struct err *err);
int preflight_size(struct preflight *check, struct err *err);
int preflight_quotas(const struct preflight *check, struct err *err);
int preflight_check(struct preflight *check, struct err *err);

void preflight_close(struct preflight *check);

#endif
