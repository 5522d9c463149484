/* The file that stores named contexts:
 *
 *     {"current": "prod", "contexts": {"prod": {"endpoints": "a:2379", "user": "ada"}}}
 *
 * The fields of a context have the names of kvctl's global options. */
#ifndef KVD_CLI_CONTEXT_FILE_H
#define KVD_CLI_CONTEXT_FILE_H

#include <jansson.h>

#include "cli/option.h"

/* Settings that only make sense together, so they never come from two sources. */
enum context_group {
    CONTEXT_ALONE,
    CONTEXT_ADDRESS,
    CONTEXT_CERTIFICATE,
    CONTEXT_LOGIN,
};

struct context_field {
    const char *name;
    enum context_group group;
};

/* What a context can store. Ends with a NULL name. */
extern const struct context_field context_fields[];

/* Returns the global option of that name, and its bit in the masks of struct session. */
const struct option_spec *context_option(const char *name);
uint64_t context_option_bit(const char *name);

/* Returns the path of the file, to be freed; NULL if there is no home directory. */
char *contexts_path(void);

struct contexts {
    char *path; /* may be NULL */
    json_t *root;
    json_t *all; /* the object "contexts" of root */
};

/* Reads and validates the file. A missing file has no contexts. Close after a failure
 * too.
 */
int contexts_open(struct contexts *contexts, struct err *err);

/* Returns the name of the current context, or NULL. */
const char *contexts_current(const struct contexts *contexts);

/* Returns ERR_NOT_FOUND, with a suggestion, if there is no such context. */
int contexts_find(const struct contexts *contexts, const char *name, json_t **out,
                  struct err *err);

/* Returns ERR_INVALID if the name or the fields cannot be stored. */
int context_check(const char *name, json_t *context, struct err *err);

void contexts_close(struct contexts *contexts);

#endif
