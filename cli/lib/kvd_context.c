/* kvd_connect: a client with the settings of one of kvctl's contexts.
 *
 * The context is selected once. Its fields are read again before each search for a member
 * if the file with them has changed; tls.h does the same for the files that they name.
 * While a changed context cannot be used, the previous settings apply. */
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/small_file.h"
#include "cli/lib/context_store.h"
#include "cli/lib/kvd_parts.h"

#define INHERITED "KVCTL_INHERITED" /* see cli/inherit.h */

/* Links refer to the TLS settings that they were opened with, so all are kept. */
struct used_tls {
    struct tls *tls;
    struct used_tls *older;
};

struct context_source {
    struct io_source source;
    char *path;
    char *name;
    char *password; /* for a context with a user but no password file; or NULL */
    struct file_mark mark;
    struct used_tls *used; /* those of later reads, the newest first */
};

/* ---- which context ---- */

static const char *exported(const char *option)
{
    const char *text = context_variable("KVCTL", option);

    return text != NULL ? text : context_variable("ETCDCTL", option);
}

/* Like exported, but applies KVCTL_NESTED_CLUSTER to a variable that an enclosing kvctl
 * has overridden. */
static int nested_setting(const char *option, const char **out, struct err *err)
{
    bool own = context_variable("KVCTL", option) != NULL;
    const char *overridden = context_variable(
        own ? INHERITED "_OVERRIDDEN_KVCTL" : INHERITED "_OVERRIDDEN_ETCDCTL", option);
    const char *selector = context_variable("KVCTL", "nested-cluster");
    const char *text = exported(option);
    char variable[CONTEXT_VARIABLE_MAX];

    if (text == NULL || !context_same_text(text, overridden) ||
        context_same_text(selector, "exported")) {
        *out = text;
        return 0;
    }
    if (context_same_text(selector, "enclosing")) {
        *out = NULL;
        return 0;
    }
    context_variable_name(variable, own ? "KVCTL" : "ETCDCTL", option);
    return err_set(err, ERR_INVALID,
                   "the enclosing kvctl has overridden %s, so the cluster is ambiguous; "
                   "pass the name of a context, or set KVCTL_NESTED_CLUSTER to enclosing "
                   "or exported",
                   variable);
}

/* Fails if the variable leads kvctl away from the inherited or current context. */
static int check_address(const char *option, struct err *err)
{
    const char *text = NULL;
    int rc = nested_setting(option, &text, err);

    if (text != NULL && !context_same_text(text, context_variable(INHERITED, option))) {
        return err_set(err, ERR_NOT_FOUND,
                       "the current context does not apply while a KVCTL_ or ETCDCTL_ "
                       "variable sets the endpoints; unset it, or set KVCTL_CONTEXT");
    }
    return rc;
}

/* As kvctl does; see `kvctl help contexts`. NULL selects the current context. */
static int select_name(const char **name, struct err *err)
{
    int rc = nested_setting("context", name, err);

    if (rc != 0 || *name != NULL) {
        return rc;
    }
    if ((rc = check_address("endpoints", err)) != 0 ||
        (rc = check_address("discovery-srv", err)) != 0) {
        return rc;
    }
    if (context_variable(INHERITED, "endpoints") != NULL ||
        context_variable(INHERITED, "discovery-srv") != NULL) {
        *name = context_variable(INHERITED, "context");
        return *name != NULL ? 0
                             : err_set(err, ERR_NOT_FOUND,
                                       "the enclosing kvctl uses no context; pass the "
                                       "name of a context");
    }
    if (contexts_lack_home()) {
        return err_set(err, ERR_NOT_FOUND,
                       "the current context does not apply without HOME; set "
                       "KVCTL_CONTEXT or KVCTL_CONTEXTS_FILE");
    }
    return 0;
}

/* Close the contexts after a failure too. */
static int find_context(struct contexts *contexts, const char **name, json_t **out,
                        struct kvd_error *err)
{
    struct err why = {0}, unusable = {0};
    int rc = *name == NULL || **name == '\0' ? select_name(name, &why) : 0;

    if (contexts_open_for(contexts, name, &unusable) != 0) {
        return login_dir_is_named(*name)
                   ? kvd_fail(err, unusable.code, "%s", unusable.text)
                   : kvd_fail(err, KVD_INVALID,
                              "%s; correct the file, or remove it and run kvctl login",
                              unusable.text);
    }
    if (rc == 0 && *name == NULL && (*name = contexts_current(contexts)) == NULL) {
        rc = err_set(&why, ERR_NOT_FOUND, "no current context");
    }
    if (rc != 0 || contexts_find(contexts, *name, out, &why) != 0) {
        return kvd_fail(err, why.code, "%s; kvctl login creates a context in %s",
                        why.text,
                        contexts->path != NULL ? contexts->path : "KVCTL_CONTEXTS_FILE");
    }
    return 0;
}

/* ---- its settings ---- */

static bool flag(const json_t *context, const char *field, bool otherwise)
{
    const json_t *value = json_object_get(context, field);

    return value != NULL ? json_is_true(value) : otherwise;
}

static struct tls_options tls_of(const json_t *context)
{
    return (struct tls_options){.always = !flag(context, "insecure-transport", true),
                                .skip_verify =
                                    flag(context, "insecure-skip-tls-verify", false),
                                .ca_file = context_stored(context, "cacert"),
                                .cert_file = context_stored(context, "cert"),
                                .key_file = context_stored(context, "key")};
}

static int credentials_of(const json_t *context, const char *password,
                          struct credentials *out, struct err *err)
{
    *out = (struct credentials){.user = context_stored(context, "user"),
                                .password = password != NULL ? password : "",
                                .password_file = context_stored(context, "password-file"),
                                .token_file = context_stored(context, "token-file")};
    if (out->user != NULL && out->password_file == NULL && password == NULL) {
        return err_set(err, ERR_INVALID,
                       "the user \"%s\" needs a password; set KVCTL_PASSWORD, or give "
                       "the context a --password-file",
                       out->user);
    }
    return 0;
}

/* ---- following changes, on the I/O thread ---- */

static bool same_tls(const struct tls_options *a, const struct tls_options *b)
{
    return a->always == b->always && a->skip_verify == b->skip_verify &&
           context_same_text(a->ca_file, b->ca_file) &&
           context_same_text(a->cert_file, b->cert_file) &&
           context_same_text(a->key_file, b->key_file);
}

/* Replaces *tls if its options differ. */
static int follow_tls(struct context_source *followed, const json_t *context,
                      struct tls **tls, struct err *err)
{
    struct tls_options options = tls_of(context);
    struct used_tls used = {.older = followed->used};
    int rc;

    if (*tls != NULL && same_tls(tls_options_of(*tls), &options)) {
        return 0;
    }
    rc = client_tls_open(&options, &used.tls, err);
    if (rc == 0) {
        followed->used = mem_dup(&used, sizeof(used));
        *tls = used.tls;
    }
    return rc;
}

/* An SRV lookup would block, so a context with a domain keeps the client's endpoints. */
static int apply(struct context_source *followed, const json_t *context, struct io *io,
                 struct err *err)
{
    struct endpoint *endpoints = mem_alloc(LIMIT_ENDPOINTS * sizeof(*endpoints));
    const char *list = context_stored(context, "endpoints");
    int n = list != NULL ? endpoint_parse_list(list, endpoints, LIMIT_ENDPOINTS, err) : 0;
    struct tls_options tls = tls_of(context);
    struct io_options options = {.endpoints = endpoints,
                                 .n_endpoints = n > 0 ? (size_t)n : 0,
                                 .fixed = flag(context, "fixed-endpoints", false),
                                 .tls = io_tls(io)};
    bool wants_tls = list == NULL && options.tls != NULL;
    int rc = n < 0
                 ? n
                 : credentials_of(context, followed->password, &options.credentials, err);

    for (size_t i = 0; i < options.n_endpoints; i++) {
        wants_tls |= client_tls_wanted(&tls, &endpoints[i]);
    }
    if (rc == 0 && wants_tls) {
        rc = follow_tls(followed, context, &options.tls, err);
    }
    if (rc == 0) {
        options.tls = wants_tls ? options.tls : NULL;
        io_reconfigure(io, &options);
    }
    free(endpoints);
    return rc;
}

static void refresh(struct io_source *source, struct io *io)
{
    struct context_source *followed = container_of(source, struct context_source, source);
    struct file_mark mark = file_mark_at(followed->path);
    struct contexts contexts;
    const char *name = followed->name;
    struct err err = {0};
    json_t *context;
    int rc;

    if (file_mark_same(&mark, &followed->mark)) {
        return;
    }
    rc = login_dir_is_named(name)
             ? contexts_open_for(&contexts, &name, &err)
             : contexts_open_at(&contexts, mem_strdup(followed->path), &err);
    if (rc == 0 && contexts_find(&contexts, name, &context, &err) == 0 &&
        apply(followed, context, io, &err) == 0) {
        followed->mark = mark;
    } else {
        io_trace(io, "%s; using the previous settings of the context", err.text);
    }
    contexts_close(&contexts);
}

static void free_source(struct io_source *source)
{
    struct context_source *followed = container_of(source, struct context_source, source);

    while (followed->used != NULL) {
        struct used_tls *used = followed->used;

        followed->used = used->older;
        client_tls_close(used->tls);
        free(used);
    }
    if (followed->password != NULL) {
        explicit_bzero(followed->password, strlen(followed->password));
    }
    free(followed->password);
    free(followed->name);
    free(followed->path);
    free(followed);
}

/* ---- opening ---- */

/* The zeroed mark causes one more read, so no change since the first is missed. */
static void follow(struct kvd_client *client, const char *path, const char *name,
                   const char *password)
{
    struct context_source *followed = mem_zero(sizeof(*followed));

    followed->source = (struct io_source){.refresh = refresh, .free = free_source};
    followed->path = mem_strdup(path);
    followed->name = mem_strdup(name);
    followed->password = password != NULL ? mem_strdup(password) : NULL;
    io_give_source(client_io(client->inner), &followed->source);
}

/* Keeps the client from a cluster that kvctl has seen replaced (cli/context_mark.h). */
static void restrict_to_recovery(struct kvd_client *client, const char *path,
                                 const char *name, const json_t *context)
{
    const char *domain = context_stored(context, "discovery-srv");
    char *file = context_mark_path(path, name);
    char *remedy = mem_printf("delete %s and restart the program", file);
    struct buf text = BUF_INIT(MIB);
    struct recovery_mark mark;
    char *seen_at = NULL;

    if (small_file_read(file, &text, &(struct err){0}) == 0) {
        seen_at =
            context_parse_mark(buf_slice(&text), domain != NULL ? domain : "", &mark);
    }
    if (seen_at != NULL &&
        (domain != NULL ||
         context_count_shared(context_stored(context, "endpoints"), seen_at) > 0)) {
        client_restrict(client->inner, mark, remedy);
    }
    free(seen_at);
    buf_close(&text);
    free(remedy);
    free(file);
}

static int open_context(const json_t *context, struct kvd_options options,
                        struct kvd_client **out, struct kvd_error *err)
{
    const char *domain = context_stored(context, "discovery-srv");
    struct tls_options tls = tls_of(context);
    struct kvd_client *client = NULL;
    struct credentials credentials;
    struct err why = {0};
    char *found = NULL;
    int rc = 0;

    if (credentials_of(context, options.password, &credentials, &why) != 0) {
        return kvd_fail_from(err, &why, NULL);
    }
    if (domain != NULL) {
        rc = kvd_discover(domain, context_stored(context, "discovery-srv-name"),
                          !flag(context, "insecure-discovery", true), &found, err);
    }
    options.endpoints = domain != NULL ? found : context_stored(context, "endpoints");
    options.fixed_endpoints = flag(context, "fixed-endpoints", false);
    options.user = credentials.user;
    options.tls = tls.always;
    options.insecure_skip_verify = tls.skip_verify;
    options.ca_file = tls.ca_file;
    options.cert_file = tls.cert_file;
    options.key_file = tls.key_file;
    rc = rc == 0 ? kvd_open(&options, &client, err) : rc;
    free(found);
    if (rc == 0 && credentials.password_file != NULL) {
        rc = kvd_use_password_file(client, credentials.password_file, err);
    }
    if (rc == 0 && credentials.token_file != NULL) {
        rc = kvd_use_token_file(client, credentials.token_file, err);
    }
    if (rc != 0) {
        kvd_close(client);
        return rc;
    }
    *out = client;
    return 0;
}

static bool sets_connection(const struct kvd_options *options)
{
    return options->endpoints != NULL || options->fixed_endpoints ||
           options->user != NULL || options->tls || options->insecure_skip_verify ||
           options->ca_file != NULL || options->cert_file != NULL ||
           options->key_file != NULL;
}

int kvd_connect(const char *context, const struct kvd_options *options,
                struct kvd_client **out, struct kvd_error *err)
{
    struct kvd_options own = options != NULL ? *options : (struct kvd_options){0};
    const char *name = context;
    struct contexts contexts;
    struct kvd_error failure;
    json_t *fields = NULL;
    int rc;

    if (sets_connection(&own)) {
        return kvd_fail(err, KVD_INVALID,
                        "the endpoints, user and TLS settings come from the context; "
                        "leave them out of the options, or call kvd_open");
    }
    own.password = own.password != NULL ? own.password : exported("password");
    rc = find_context(&contexts, &name, &fields, err);
    if (rc == 0 && (rc = open_context(fields, own, out, &failure)) != 0) {
        kvd_fail(err, rc,
                 "context \"%s\": %s; correct the context, or run kvctl login again",
                 name, failure.text);
    } else if (rc == 0) {
        restrict_to_recovery(*out, contexts.path, name, fields);
        follow(*out, contexts.path, name, own.password);
    }
    contexts_close(&contexts);
    return rc;
}
