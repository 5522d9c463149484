/* Reads the file that stores named contexts, for kvctl and for kvd_connect:
 *
 *     {"current": "prod", "contexts": {"prod": {"endpoints": "a:2379", "user": "ada"}}}
 *
 * The fields of a context have the names of kvctl's global options. */
#ifndef KVD_CLI_LIB_CONTEXT_STORE_H
#define KVD_CLI_LIB_CONTEXT_STORE_H

#include <jansson.h>
#include <stdbool.h>

#include "base/err.h"
#include "base/slice.h"
#include "cli/lib/login_dir.h"
#include "cli/lib/recovery_mark.h"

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
    bool is_flag; /* otherwise a text */
};

/* What a context can store. Ends with a NULL name. */
extern const struct context_field context_fields[];

/* Returns a text or flag field as text, or NULL if it is unset. `context` may be NULL. */
const char *context_stored(const json_t *context, const char *option);

/* Compares two such values. */
bool context_same_text(const char *a, const char *b);

/* Returns how many endpoints of the list `some` are also in the list `all`. */
int context_count_shared(const char *some, const char *all);

#define CONTEXT_VARIABLE_MAX 64

/* The environment variable of an option, and its value; NULL if it is unset or empty. */
void context_variable_name(char name[CONTEXT_VARIABLE_MAX], const char *prefix,
                           const char *option);
const char *context_variable(const char *prefix, const char *option);

/* Returns the path of the file, to be freed; NULL if there is no home directory. */
char *contexts_path(void);

/* Whether no variable locates the file, so that the password database does. The current
 * context then does not apply: a system unit that reaches the default address must not
 * move to the cluster that an administrator selects in a shell. */
bool contexts_lack_home(void);

struct contexts {
    char *path; /* may be NULL */
    json_t *root;
    json_t *all; /* the object "contexts" of root */
    bool locked; /* private, like lock */
    int lock;
};

/* Reads and validates the file. A missing file has no contexts. Close after a failure
 * too.
 */
int contexts_open(struct contexts *contexts, struct err *err);

/* Likewise for the file at path, which it takes. */
int contexts_open_at(struct contexts *contexts, char *path, struct err *err);

/* Opens what defines the context *name, which may be NULL. A login directory yields only
 * its own context, which must not be saved; *name then becomes its absolute path, valid
 * until the close. */
int contexts_open_for(struct contexts *contexts, const char **name, struct err *err);

/* Returns the name of the current context, or NULL. */
const char *contexts_current(const struct contexts *contexts);

/* Returns ERR_NOT_FOUND, with a suggestion, if there is no such context. */
int contexts_find(const struct contexts *contexts, const char *name, json_t **out,
                  struct err *err);

/* Returns ERR_INVALID if the name or the fields cannot be stored. */
int context_check(const char *name, json_t *context, struct err *err);

void contexts_close(struct contexts *contexts);

/* Returns the file with the recovery mark of a context, to be freed. `path` is that of
 * the contexts file. */
char *context_mark_path(const char *path, const char *name);

/* Parses such a mark. Returns the endpoints that showed it, to be freed; or NULL if the
 * text is damaged or is for another SRV domain. `domain` is "" without one. */
char *context_parse_mark(struct slice text, const char *domain,
                         struct recovery_mark *out);

#endif
