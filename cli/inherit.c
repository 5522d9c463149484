/* Exporting sets one variable for each setting that differs from its default. Paths
 * become absolute. The caller's own variables stay. Those that this kvctl overrode are
 * marked in KVCTL_INHERITED_OVERRIDDEN_*, so that a nested kvctl can tell them from
 * variables that the job has set.
 *
 * The login is exported twice. KVCTL_INHERITED_USER and its siblings hold the one in use.
 * KVCTL_INHERITED_STORED_* hold the context's own, which any process of this user can
 * read. It applies where the former is withheld: if its password was typed, and for a
 * child with no_login (cli/run/child.h). */
#include "cli/inherit.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/address.h"
#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/lib/kvd_parts.h"

#define INHERITED  "KVCTL_INHERITED"
#define STORED     INHERITED "_STORED"
#define DIRECTORY  INHERITED "_DIRECTORY"
#define IDENTITY   INHERITED "_IDENTITY" /* CLUSTER_ID/ORIGIN/RANK/REVISION, in hex */
#define OVERRIDDEN INHERITED "_OVERRIDDEN"

struct exporting {
    struct session *session;
    char *directory;  /* the working directory; NULL if it is unknown */
    const char *name; /* of the context whose endpoints are in use, or NULL */
    bool keeps_login; /* the login variables apply, although they were overridden */
};

static const char *const prefixes[] = {"KVCTL", "ETCDCTL"};
static const char *const marks[] = {OVERRIDDEN "_KVCTL", OVERRIDDEN "_ETCDCTL"};
static struct session *identified; /* whose identity children get, or NULL */

/* ---- reading ---- */

/* Returns whether a variable was set. */
static bool read_fields(json_t *context, const char *prefix, uint64_t bits)
{
    size_t before = json_object_size(context);

    for (const struct context_field *field = context_fields; field->name; field++) {
        const char *text = context_variable(prefix, field->name);

        if (text != NULL && (bits & context_option_bit(field->name)) != 0) {
            json_object_set_new(context, field->name,
                                context_option(field->name)->type == OPTION_FLAG
                                    ? json_boolean(strcmp(text, "true") == 0)
                                    : json_string_nocheck(text));
        }
    }
    return json_object_size(context) > before;
}

json_t *inherit_read(void)
{
    uint64_t address = context_group_bits(CONTEXT_ADDRESS);
    uint64_t login = context_group_bits(CONTEXT_LOGIN);
    json_t *context = json_object();

    if (!read_fields(context, INHERITED, address)) {
        json_decref(context);
        return NULL;
    }
    read_fields(context, INHERITED, ~(address | login));
    if (!read_fields(context, INHERITED, login)) {
        read_fields(context, STORED, login);
    }
    return context;
}

const char *inherit_name(void)
{
    return context_variable(INHERITED, "context");
}

struct cluster_identity inherit_identity(void)
{
    const char *text = getenv(IDENTITY);
    struct cluster_identity identity = {0};
    char *end;

    if (text != NULL) {
        identity.cluster_id = strtoull(text, &end, 16);
        identity.origin = *end == '/' ? strtoull(end + 1, &end, 16) : 0;
        identity.mark.cluster_id = identity.cluster_id;
        identity.mark.origin = identity.origin;
        identity.mark.rank = *end == '/' ? strtoll(end + 1, &end, 16) : 0;
        identity.mark.revision = *end == '/' ? strtoll(end + 1, NULL, 16) : 0;
    }
    return identity;
}

int inherit_check_directory(struct err *err)
{
    const char *required = getenv(DIRECTORY);
    char *directory = required != NULL ? getcwd(NULL, 0) : NULL;
    bool valid = required == NULL || (directory && strcmp(directory, required) == 0);

    free(directory);
    return valid ? 0
                 : err_set(err, ERR_INVALID,
                           "the enclosing kvctl uses a Unix socket whose path is only "
                           "valid in %s; change to that directory or pass --endpoints",
                           required);
}

bool inherit_is_fence(const char *fence)
{
    return fence != NULL && context_same_text(fence, getenv(INHERIT_FENCE));
}

/* ---- variables that were overridden ---- */

/* Returns a new text that identifies a variable's value but holds no password. */
static char *mark_of(const char *option, const char *text)
{
    if (strcmp(option, "password") == 0) {
        return mem_strdup("set");
    }
    return strcmp(option, "user") == 0
               ? mem_printf("%.*s:", (int)strcspn(text, ":"), text)
               : mem_strdup(text);
}

/* Is the variable in effect for the option still as it was when it was overridden? */
static bool is_overridden(const struct session *session, const char *option)
{
    size_t i = session->printer.etcd || context_variable(prefixes[0], option) == NULL;
    const char *text = context_variable(prefixes[i], option);
    char *mark = text != NULL ? mark_of(option, text) : NULL;
    bool same =
        mark != NULL && context_same_text(mark, context_variable(marks[i], option));

    free(mark);
    return same;
}

uint64_t inherit_overridden(const struct session *session)
{
    const char *user = session->settings.user;
    uint64_t bits = 0;

    for (size_t i = 0; i < settings_n_specs; i++) {
        bits |= is_overridden(session, settings_specs[i].name) ? UINT64_C(1) << i : 0;
    }
    bits &= session->from_environment & ~session->from_arguments;
    /* A changed password does not show, so it goes with a user that the job has named. */
    if (user != NULL && (bits & context_option_bit("user")) == 0 &&
        !context_same_text(user, context_variable(INHERITED, "user"))) {
        bits &= ~context_option_bit("password");
    }
    return bits;
}

/* ---- absolute paths ---- */

static const char *keep(const struct exporting *e, char *text)
{
    const char *copy = arena_text(&e->session->arena, text);

    free(text);
    return copy;
}

/* A socket's path has a length limit and few valid characters, so this can fail. */
static const char *absolute_endpoint(const struct exporting *e, const char *text)
{
    bool tls = false;
    const char *path = address_find_path(text, &tls);
    struct endpoint parsed;
    const char *absolute;

    if (path == NULL || *path == '/') {
        return text;
    }
    absolute = keep(e, mem_printf("unix%s://%s/%s", tls ? "s" : "", e->directory, path));
    if (endpoint_parse(absolute, &parsed, NULL) == 0) {
        return absolute;
    }
    setenv(DIRECTORY, e->directory, 1);
    return text;
}

static const char *absolute_endpoints(const struct exporting *e, const char *list)
{
    const char *rest = list;
    const char *all = "";
    struct endpoint ep;
    int rc = 0;

    for (size_t n = 0; n <= LIMIT_ENDPOINTS && (rc = endpoint_next(&rest, &ep, NULL)) > 0;
         n++) {
        all = keep(e, mem_printf("%s%s%s", all, n > 0 ? "," : "",
                                 absolute_endpoint(e, ep.text)));
    }
    return rc == 0 && *all != '\0' ? all : list; /* session_configure reports errors */
}

static const char *absolute(const struct exporting *e, const char *option,
                            const char *text)
{
    const char *argument = context_option(option)->argument;

    if (text == NULL || *text == '\0' || argument == NULL || e->directory == NULL) {
        return text;
    }
    if (strcmp(option, "context") == 0 && login_dir_is_named(text)) {
        return keep(e, login_dir_absolute(text));
    }
    if (strcmp(option, "endpoints") == 0) {
        return absolute_endpoints(e, text);
    }
    return strcmp(argument, "FILE") == 0 && *text != '/'
               ? keep(e, mem_printf("%s/%s", e->directory, text))
               : text;
}

/* ---- exporting ---- */

/* NULL removes the variable. */
static void set(const struct exporting *e, const char *prefix, const char *option,
                const char *text)
{
    char name[CONTEXT_VARIABLE_MAX];

    context_variable_name(name, prefix, option);
    if (text != NULL) {
        CHECK(setenv(name, absolute(e, option, text), 1) == 0);
    } else {
        unsetenv(name);
    }
}

static bool is_used(struct session *session, const char *option, const char *text)
{
    struct settings parsed = settings_defaults;

    return option_set(context_option(option), &parsed, text, &session->arena, NULL) ==
               0 &&
           context_same_text(context_setting(&parsed, option),
                             context_setting(&session->settings, option));
}

/* Do the variables describe another cluster than the one in use? */
static bool variables_are_foreign(struct session *session)
{
    static const char *const options[] = {"endpoints", "discovery-srv"};
    bool foreign = (session->from_arguments & context_option_bit("context")) != 0;

    for (size_t i = 0; i < ARRAY_LEN(options); i++) {
        const char *text = context_variable(prefixes[0], options[i]);

        text = text != NULL ? text : context_variable(prefixes[1], options[i]);
        foreign = foreign || (text != NULL && !is_used(session, options[i], text));
    }
    return foreign;
}

/* Was the password given on the command line, or will it be read from the terminal? */
static bool password_is_typed(const struct session *session)
{
    const struct settings *set = &session->settings;

    return (session->from_arguments & context_option_bit("password")) != 0 ||
           ((session->from_arguments & context_option_bit("user")) != 0 &&
            set->password == NULL && set->password_file == NULL);
}

/* Marks the option's variables if they were overridden. Otherwise they keep their
 * meaning, also after the job has changed its directory. */
static void mark_variable(const struct exporting *e, const char *option,
                          enum context_group group)
{
    for (size_t i = 0; i < ARRAY_LEN(prefixes); i++) {
        const char *text = context_variable(prefixes[i], option);
        char name[CONTEXT_VARIABLE_MAX];

        context_variable_name(name, marks[i], option);
        unsetenv(name);
        if (text == NULL) {
            continue;
        }
        if (strcmp(option, "context") == 0
                ? context_same_text(absolute(e, option, text), e->name)
                : (group == CONTEXT_LOGIN && e->keeps_login) ||
                      is_used(e->session, option, text)) {
            set(e, prefixes[i], option, text);
        } else {
            CHECK(setenv(name, keep(e, mark_of(option, text)), 1) == 0);
        }
    }
}

/* Returns the value for a child: NULL for a default, and a user without a password. */
static const char *exported(const struct exporting *e, const struct context_field *field)
{
    const char *text = context_setting(&e->session->settings, field->name);

    if (text == NULL || field->group == CONTEXT_ADDRESS) {
        return text;
    }
    if (strcmp(field->name, "user") == 0) {
        return keep(e, mem_printf("%.*s", (int)strcspn(text, ":"), text));
    }
    return context_same_text(text, context_setting(&settings_defaults, field->name))
               ? NULL
               : text;
}

char *inherit_identity_variable(void)
{
    struct cluster_identity identity = {0};

    if (identified != NULL && identified->kvd != NULL) {
        identity = client_identify(kvd_inner(identified->kvd));
    }
    if (identity.cluster_id == 0) {
        return NULL;
    }
    return mem_printf(IDENTITY "=%" PRIx64 "/%" PRIx64 "/%" PRIx64 "/%" PRIx64,
                      identity.cluster_id, identity.origin, (uint64_t)identity.mark.rank,
                      (uint64_t)identity.mark.revision);
}

void inherit_export(struct session *session, const json_t *context, bool nested)
{
    const char *file = getenv("KVCTL_CONTEXTS_FILE");
    bool withheld = password_is_typed(session);
    struct exporting e = {
        .session = session,
        .directory = getcwd(NULL, 0),
        .name = context_has_address(context, &session->settings)
                    ? session->settings.context
                    : NULL,
        .keeps_login = withheld && !variables_are_foreign(session),
    };

    unsetenv(DIRECTORY);
    if (!nested) {
        unsetenv(INHERIT_FENCE);
    }
    if (session->parent.cluster_id == 0) {
        unsetenv(IDENTITY);
        identified = session;
    }
    if (file != NULL && *file != '\0' && *file != '/' && e.directory != NULL) {
        setenv("KVCTL_CONTEXTS_FILE", keep(&e, mem_printf("%s/%s", e.directory, file)),
               1);
    }
    mark_variable(&e, "context", CONTEXT_ALONE);
    mark_variable(&e, "password", CONTEXT_LOGIN);
    set(&e, INHERITED, "context", e.name);
    for (const struct context_field *field = context_fields; field->name; field++) {
        bool login = field->group == CONTEXT_LOGIN;

        mark_variable(&e, field->name, field->group);
        if (!login || !withheld) {
            set(&e, INHERITED, field->name, exported(&e, field));
        } else if (!nested) {
            set(&e, INHERITED, field->name, NULL);
        }
        if (login && !nested) {
            set(&e, STORED, field->name, context_stored(context, field->name));
        }
    }
    free(e.directory);
}
