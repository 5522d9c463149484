/* A context has no field for renewal: it is renewed if its certificate is in a
 * credentials directory. Older versions of kvctl can therefore still read the contexts
 * file. */
#include "cli/trust/credentials_contexts.h"

#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/admin/context_change.h"
#include "cli/context_mark.h"
#include "cli/trust/credentials.h"
#include "cli/trust/endpoint_list.h"

char *credentials_beside_contexts(const char *name)
{
    char *file = contexts_path();
    char *path = file != NULL ? mem_printf("%s/%s", dirname(file), name) : NULL;

    free(file);
    return path;
}

char *credentials_dir(const char *context)
{
    char *name = mem_printf("credentials/%s", context);
    char *dir = credentials_beside_contexts(name);

    free(name);
    return dir;
}

/* Returns NULL if the file has another name than a credentials directory's certificate.
 */
static char *parent_of(const char *cert_file)
{
    const char *slash = cert_file != NULL ? strrchr(cert_file, '/') : NULL;

    if (cert_file == NULL ||
        strcmp(slash != NULL ? slash + 1 : cert_file, CREDENTIALS_CERT) != 0) {
        return NULL;
    }
    return slash != NULL ? mem_printf("%.*s", (int)(slash - cert_file), cert_file)
                         : mem_strdup(".");
}

char *credentials_dir_of(const char *cert_file)
{
    char *dir = parent_of(cert_file);
    char *state = dir != NULL ? mem_printf("%s/%s", dir, CREDENTIALS_STATE) : NULL;

    if (state != NULL && access(state, F_OK) != 0) {
        free(dir);
        dir = NULL;
    }
    free(state);
    return dir;
}

bool credentials_context_uses(const json_t *context, const char *dir)
{
    char *theirs = parent_of(context_stored(context, "cert"));
    char *ours = login_dir_absolute(dir);
    struct stat a, b;
    bool same = theirs != NULL && (strcmp(theirs, ours) == 0 ||
                                   (stat(theirs, &a) == 0 && stat(ours, &b) == 0 &&
                                    a.st_dev == b.st_dev && a.st_ino == b.st_ino));

    free(theirs);
    free(ours);
    return same;
}

static int check(const struct contexts *contexts, const char *name, const char *dir,
                 json_t *context, bool replace, struct err *err)
{
    const json_t *old = json_object_get(contexts->all, name);

    if (context == NULL) {
        return err_set(err, ERR_INVALID, "the directory's path is not UTF-8");
    }
    if (context_check(name, context, err) != 0) {
        return ERR_INVALID;
    }
    if (old != NULL && !replace && !credentials_context_uses(old, dir)) {
        return err_set(err, ERR_EXISTS,
                       "the context \"%s\" already exists and uses other credentials",
                       name);
    }
    return 0;
}

int credentials_check_context(const char *context, const char *dir, struct err *err)
{
    json_t *added = login_dir_context(dir, "localhost");
    struct contexts contexts;
    int rc = contexts_open_locked(&contexts, true, err);

    if (rc == 0) {
        rc = check(&contexts, context, dir, added, false, err);
    }
    contexts_close(&contexts);
    json_decref(added);
    return rc;
}

enum existing { EXISTING_REFUSE, EXISTING_REPLACE, EXISTING_MOVE };

static int add(const char *name, const char *dir, const char *endpoints,
               enum existing existing, struct err *err)
{
    json_t *context = login_dir_context(dir, endpoints);
    struct contexts contexts;
    int rc = contexts_open_locked(&contexts, true, err);
    json_t *old = rc == 0 ? json_object_get(contexts.all, name) : NULL;

    if (rc == 0) {
        rc = check(&contexts, name, dir, context, existing != EXISTING_REFUSE, err);
    }
    if (rc == 0 && old != NULL && existing == EXISTING_MOVE) {
        json_object_del(context, "endpoints");
        json_object_update(old, context);
    } else if (rc == 0) {
        if (credentials_context_uses(old, dir) &&
            json_is_true(json_object_get(old, "fixed-endpoints"))) {
            json_object_set_new(context, "fixed-endpoints", json_true());
        }
        json_object_set(contexts.all, name, context);
        context_mark_forget(name);
        if (contexts_current(&contexts) == NULL) {
            json_object_set_new(contexts.root, "current", json_string(name));
        }
    }
    if (rc == 0) {
        rc = contexts_save(&contexts, err);
    }
    contexts_close(&contexts);
    json_decref(context);
    return rc == 0 ? credentials_set_endpoints(dir, endpoints, err) : rc;
}

int credentials_add_context(const char *context, const char *dir, const char *endpoints,
                            struct err *err)
{
    return add(context, dir, endpoints, EXISTING_REFUSE, err);
}

int credentials_set_context(const char *context, const char *dir, const char *endpoints,
                            struct err *err)
{
    return add(context, dir, endpoints, EXISTING_REPLACE, err);
}

int credentials_move_context(const char *context, const char *dir, const char *endpoints,
                             struct err *err)
{
    return add(context, dir, endpoints, EXISTING_MOVE, err);
}

bool credentials_contexts_list(const char *dir, const char *endpoint)
{
    struct contexts contexts;
    bool opened = contexts_open(&contexts, &(struct err){0}) == 0;
    bool found = false;
    const char *name;
    json_t *context;

    json_object_foreach(opened ? contexts.all : NULL, name, context)
    {
        const char *stored = context_stored(context, "endpoints");

        found |= stored != NULL && credentials_context_uses(context, dir) &&
                 endpoint_list_overlaps(stored, endpoint);
    }
    contexts_close(&contexts);
    return found;
}

static void move_directory(const char *dir, const char *former, const char *endpoints)
{
    struct stored_credentials stored;
    struct err why;
    bool follows = credentials_load(dir, &stored, NULL) == 0 &&
                   endpoint_list_overlaps(stored.state.endpoints, former) &&
                   strcmp(stored.state.endpoints, endpoints) != 0 &&
                   !endpoint_list_has_plaintext(endpoints);

    credentials_close(&stored);
    if (follows && credentials_set_endpoints(dir, endpoints, &why) == 0) {
        fprintf(stderr,
                "Renewals of the files in %s use these endpoints too. So do programs "
                "whose context is that directory.\n",
                dir);
    } else if (follows) {
        fprintf(stderr, "warning: renewals may still use the former endpoints: %s\n",
                why.text);
    }
}

void credentials_context_moved(const char *name, const char *former)
{
    struct contexts contexts;
    bool opened = contexts_open(&contexts, &(struct err){0}) == 0;
    const json_t *own = opened ? json_object_get(contexts.all, name) : NULL;
    const char *endpoints = context_stored(own, "endpoints");
    char *dir = credentials_dir_of(context_stored(own, "cert"));
    size_t n_users = 0;
    const char *other;
    json_t *context;

    json_object_foreach(dir != NULL ? contexts.all : NULL, other, context)
    {
        n_users += credentials_context_uses(context, dir);
    }
    if (n_users == 1 && endpoints != NULL) {
        move_directory(dir, former, endpoints);
    }
    free(dir);
    contexts_close(&contexts);
}

/* Changes the contexts in memory, and returns whether any changed. */
static bool follow(struct contexts *contexts, const char *dir, const char *members,
                   bool complete)
{
    bool changed = false;
    const char *name;
    json_t *context;

    json_object_foreach(contexts->all, name, context)
    {
        const char *stored = context_stored(context, "endpoints");
        char list[TOKEN_ENDPOINTS_MAX];

        if (stored == NULL || !credentials_context_uses(context, dir) ||
            json_is_true(json_object_get(context, "fixed-endpoints"))) {
            continue;
        }
        snprintf(list, sizeof(list), "%s", stored);
        if (endpoint_list_follow(list, members, complete)) {
            json_object_set_new(context, "endpoints", json_string(list));
            changed = true;
        }
    }
    return changed;
}

bool credentials_contexts_follow(const char *dir, const char *members, bool complete)
{
    struct contexts contexts;
    struct stat facts;
    bool done = true;
    /* Replacing another user's file, as under sudo, would take it away from that user. */
    bool outdated = contexts_open(&contexts, &(struct err){0}) == 0 &&
                    follow(&contexts, dir, members, complete);
    bool ours = outdated && stat(contexts.path, &facts) == 0 &&
                facts.st_uid == geteuid() && (facts.st_mode & S_IWUSR) != 0;

    contexts_close(&contexts);
    if (outdated) {
        done = ours && contexts_open_locked(&contexts, false, &(struct err){0}) == 0 &&
               (!follow(&contexts, dir, members, complete) ||
                contexts_save(&contexts, NULL) == 0);
        contexts_close(&contexts);
    }
    return done;
}
