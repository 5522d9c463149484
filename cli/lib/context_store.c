/* People edit this file too, so an unknown field is an error: a misspelled "cacert" must
 * not silently turn TLS off. Errors never quote a value. */
#include "cli/lib/context_store.h"

#include <ctype.h>
#include <errno.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/small_file.h"
#include "base/suggest.h"
#include "cli/lib/endpoint.h"

#define FILE_BYTES_MAX (4 * MIB)
#define NAME_BYTES_MAX 100

const struct context_field context_fields[] = {
    {"endpoints", CONTEXT_ADDRESS, false},
    {"discovery-srv", CONTEXT_ADDRESS, false},
    {"discovery-srv-name", CONTEXT_ALONE, false},
    {"insecure-discovery", CONTEXT_ALONE, true},
    {"fixed-endpoints", CONTEXT_ALONE, true},
    {"cacert", CONTEXT_ALONE, false},
    {"cert", CONTEXT_CERTIFICATE, false},
    {"key", CONTEXT_CERTIFICATE, false},
    {"insecure-transport", CONTEXT_ALONE, true},
    {"insecure-skip-tls-verify", CONTEXT_ALONE, true},
    {"user", CONTEXT_LOGIN, false},
    {"password-file", CONTEXT_LOGIN, false},
    {"token-file", CONTEXT_LOGIN, false},
    {NULL, CONTEXT_ALONE, false},
};

const char *context_stored(const json_t *context, const char *option)
{
    const json_t *value = json_object_get(context, option);

    if (json_is_boolean(value)) {
        return json_is_true(value) ? "true" : "false";
    }
    return json_string_value(value);
}

bool context_same_text(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

int context_count_shared(const char *some, const char *all)
{
    struct endpoint *ours = mem_alloc(sizeof(*ours) * 2 * LIMIT_ENDPOINTS);
    struct endpoint *theirs = ours + LIMIT_ENDPOINTS;
    int n_ours = endpoint_parse_list(some, ours, LIMIT_ENDPOINTS, NULL);
    int n_theirs = endpoint_parse_list(all, theirs, LIMIT_ENDPOINTS, NULL);
    int n = 0;

    for (int i = 0; i < n_ours; i++) {
        bool found = false;

        for (int k = 0; k < n_theirs; k++) {
            found = found || strcmp(ours[i].authority, theirs[k].authority) == 0;
        }
        n += found;
    }
    free(ours);
    return n;
}

void context_variable_name(char name[CONTEXT_VARIABLE_MAX], const char *prefix,
                           const char *option)
{
    int len = snprintf(name, CONTEXT_VARIABLE_MAX, "%s_%s", prefix, option);

    CHECK(len < CONTEXT_VARIABLE_MAX);
    for (char *c = name; *c != '\0'; c++) {
        *c = (char)(*c == '-' ? '_' : toupper((unsigned char)*c));
    }
}

const char *context_variable(const char *prefix, const char *option)
{
    char name[CONTEXT_VARIABLE_MAX];
    const char *text;

    context_variable_name(name, prefix, option);
    text = getenv(name);
    return text != NULL && *text != '\0' ? text : NULL;
}

static char *path_in_home(const char *home)
{
    return home != NULL && *home == '/'
               ? mem_printf("%s/.config/kvctl/contexts.json", home)
               : NULL;
}

static char *path_from_environment(void)
{
    const char *file = getenv("KVCTL_CONTEXTS_FILE");
    const char *config = getenv("XDG_CONFIG_HOME");

    if (file != NULL && *file != '\0') {
        return mem_strdup(file);
    }
    if (config != NULL && *config == '/') {
        return mem_printf("%s/kvctl/contexts.json", config);
    }
    return path_in_home(getenv("HOME"));
}

bool contexts_lack_home(void)
{
    char *path = path_from_environment();
    bool lacks = path == NULL;

    free(path);
    return lacks;
}

char *contexts_path(void)
{
    char *path = path_from_environment();
    struct passwd entry, *found = NULL;
    char strings[4096];

    if (path == NULL &&
        getpwuid_r(geteuid(), &entry, strings, sizeof(strings), &found) == 0 &&
        found != NULL) {
        path = path_in_home(found->pw_dir);
    }
    return path;
}

static int check_field(const char *name, const json_t *value, struct err *err)
{
    for (const struct context_field *field = context_fields; field->name; field++) {
        if (strcmp(field->name, name) != 0) {
            continue;
        }
        if (field->is_flag) {
            return json_is_boolean(value)
                       ? 0
                       : err_set(err, ERR_INVALID, "%s must be true or false", name);
        }
        return json_string_length(value) > 0
                   ? 0
                   : err_set(err, ERR_INVALID, "%s must be a nonempty string", name);
    }
    return err_set(err, ERR_INVALID, "a context cannot store \"%s\"", name);
}

static bool has(const json_t *context, const char *field)
{
    return json_object_get(context, field) != NULL;
}

static const char *find_conflict(const json_t *context)
{
    const char *user = json_string_value(json_object_get(context, "user"));

    if (has(context, "endpoints") == has(context, "discovery-srv")) {
        return "a context needs either --endpoints or --discovery-srv";
    }
    if (user != NULL && strchr(user, ':') != NULL) {
        return "a context stores no password; use --user NAME, and --password-file or "
               "KVCTL_PASSWORD";
    }
    if (has(context, "key") && !has(context, "cert")) {
        return "--key needs --cert";
    }
    if (user != NULL && has(context, "token-file")) {
        return "--token-file cannot be combined with --user";
    }
    return user == NULL && has(context, "password-file")
               ? "--password-file needs --user NAME"
               : NULL;
}

int context_check(const char *name, json_t *context, struct err *err)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._@-";
    const char *conflict = find_conflict(context);
    size_t len = strspn(name, allowed);
    const char *field;
    json_t *value;

    if (len == 0 || len > NAME_BYTES_MAX || name[len] != '\0' || name[0] == '-') {
        return err_set(
            err, ERR_INVALID,
            "a context name has up to %d letters, digits and . _ @ -, and does "
            "not begin with a dash",
            NAME_BYTES_MAX);
    }
    json_object_foreach(context, field, value)
    {
        if (check_field(field, value, err) != 0) {
            return ERR_INVALID;
        }
    }
    return conflict == NULL ? 0 : err_set(err, ERR_INVALID, "%s", conflict);
}

static int parse(struct contexts *contexts, struct slice text, struct err *err)
{
    const char *current = NULL;
    const char *name;
    json_error_t error;
    json_t *context;

    contexts->root =
        json_loadb((const char *)text.ptr, text.len, JSON_REJECT_DUPLICATES, &error);
    if (contexts->root == NULL) {
        return err_set(err, ERR_INVALID, "line %d: %s", error.line,
                       json_error_code(&error) == json_error_duplicate_key
                           ? "a duplicate name"
                           : "invalid JSON; kvctl rewrites this file, so it allows no "
                             "comments or trailing commas");
    }
    if (json_unpack(contexts->root, "{s?s, s:o!}", "current", &current, "contexts",
                    &contexts->all) != 0 ||
        !json_is_object(contexts->all)) {
        return err_set(err, ERR_INVALID,
                       "expected {\"current\": NAME, \"contexts\": {NAME: {...}}}");
    }
    json_object_foreach(contexts->all, name, context)
    {
        if (context_check(name, context, err) != 0) {
            return err_prefix(err, ERR_INVALID, "context \"%s\"", name);
        }
    }
    return 0;
}

/* A service that dropped its privileges may have inherited an unreadable HOME. */
static bool is_missing(const char *path)
{
    return path == NULL || (access(path, F_OK) != 0 &&
                            (errno == ENOENT || errno == ENOTDIR || errno == EACCES));
}

int contexts_open(struct contexts *contexts, struct err *err)
{
    return contexts_open_at(contexts, contexts_path(), err);
}

int contexts_open_at(struct contexts *contexts, char *path, struct err *err)
{
    struct buf text = BUF_INIT(FILE_BYTES_MAX);
    int rc;

    *contexts = (struct contexts){.path = path};
    rc = is_missing(contexts->path) ? 0 : small_file_read(contexts->path, &text, err);
    if (rc != 0) {
        err->code = ERR_INVALID;
        rc = err_prefix(err, ERR_INVALID, "cannot read the contexts");
    } else if (parse(contexts,
                     buf_len(&text) > 0 ? buf_slice(&text)
                                        : slice_str("{\"contexts\":{}}"),
                     err) != 0) {
        rc = err_prefix(err, ERR_INVALID, "%s", contexts->path);
    }
    buf_close(&text);
    return rc;
}

int contexts_open_for(struct contexts *contexts, const char **name, struct err *err)
{
    json_t *context = NULL;
    char *dir;
    int rc;

    if (!login_dir_is_named(*name)) {
        return contexts_open(contexts, err);
    }
    dir = login_dir_absolute(*name);
    *contexts = (struct contexts){.path = mem_printf("%s/" CREDENTIALS_STATE, dir)};
    rc = login_dir_read(dir, &context, err);
    if (rc == 0) {
        contexts->root =
            json_pack("{s:s, s:{s:o}}", "current", dir, "contexts", dir, context);
        contexts->all = json_object_get(contexts->root, "contexts");
        *name = contexts_current(contexts);
    }
    free(dir);
    return rc;
}

const char *contexts_current(const struct contexts *contexts)
{
    return json_string_value(json_object_get(contexts->root, "current"));
}

int contexts_find(const struct contexts *contexts, const char *name, json_t **out,
                  struct err *err)
{
    struct suggestion near = {0};
    const char *other;
    json_t *context = json_object_get(contexts->all, name);

    if (context != NULL) {
        *out = context;
        return 0;
    }
    json_object_foreach(contexts->all, other, context)
    {
        suggest_offer(&near, name, other);
    }
    if (login_dir_is_named(name)) {
        err_set(err, ERR_NOT_FOUND,
                "no context \"%s\" is stored; select a login directory with --context "
                "or KVCTL_CONTEXT",
                name);
    } else if (near.best != NULL) {
        err_set(err, ERR_NOT_FOUND, "no context \"%s\"; did you mean \"%s\"?", name,
                near.best);
    } else {
        err_set(err, ERR_NOT_FOUND, "no context \"%s\"; see kvctl context list", name);
    }
    return ERR_NOT_FOUND;
}

void contexts_close(struct contexts *contexts)
{
    if (contexts->locked) {
        flock(contexts->lock, LOCK_UN); /* a forked child may share the descriptor */
        close(contexts->lock);
    }
    json_decref(contexts->root);
    free(contexts->path);
    *contexts = (struct contexts){0};
}

char *context_mark_path(const char *path, const char *name)
{
    return login_dir_is_named(name) ? mem_printf("%s/" CREDENTIALS_RECOVERY, name)
                                    : mem_printf("%s-recoveries/%s", path, name);
}

char *context_parse_mark(struct slice text, const char *domain, struct recovery_mark *out)
{
    json_t *root = json_loadb((const char *)text.ptr, text.len, 0, NULL);
    json_int_t origin, cluster_id, rank, revision;
    const char *seen_at, *its_domain;
    char *endpoints = NULL;

    if (json_unpack(root, "{s:I, s:I, s:I, s:I, s:s, s:s}", "origin", &origin, "cluster",
                    &cluster_id, "rank", &rank, "revision", &revision, "endpoints",
                    &seen_at, "discovery-srv", &its_domain) == 0 &&
        strcmp(its_domain, domain) == 0) {
        *out = (struct recovery_mark){(uint64_t)origin, (uint64_t)cluster_id, rank,
                                      revision};
        endpoints = mem_strdup(seen_at);
    }
    json_decref(root);
    return endpoints;
}
