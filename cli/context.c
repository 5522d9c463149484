#include "cli/context.h"

#include <string.h>

#include "cli/cluster_match.h"
#include "cli/context_warn.h"
#include "cli/inherit.h"
#include "cli/lib/refusal.h"

#define SELECTOR "KVCTL_NESTED_CLUSTER"

/* What selecting a context changes in a session. */
struct selection {
    struct settings settings;
    uint64_t from_environment;
    uint64_t from_context;
};

/* Does the context replace a field that it does not have? A stored user may still take
 * the password from the environment. */
static bool excludes(const json_t *context, const struct context_field *missing)
{
    if (missing->group == CONTEXT_ALONE || (strcmp(missing->name, "password-file") == 0 &&
                                            json_object_get(context, "user") != NULL)) {
        return false;
    }
    for (const struct context_field *field = context_fields; field->name; field++) {
        if (field->group == missing->group &&
            json_object_get(context, field->name) != NULL) {
            return true;
        }
    }
    return false;
}

/* `stronger` has the bits of the options whose values take precedence. */
static void apply(struct session *session, const json_t *context, uint64_t stronger)
{
    struct settings *set = &session->settings;

    for (const struct context_field *field = context_fields; field->name; field++) {
        const struct option_spec *spec = context_option(field->name);
        const json_t *value = json_object_get(context, field->name);
        void *place = (char *)set + spec->offset;

        if ((stronger & context_overriding_bits(field)) != 0) {
            continue;
        }
        session->from_context |= value != NULL ? context_option_bit(field->name) : 0;
        if (json_is_boolean(value)) {
            *(bool *)place = json_is_true(value);
        } else if (value != NULL) {
            *(const char **)place = arena_text(&session->arena, json_string_value(value));
            if (field->group == CONTEXT_LOGIN && strcmp(field->name, "user") != 0) {
                set->password = NULL;
            }
        } else if (excludes(context, field)) {
            *(const char **)place =
                *(const char *const *)((const char *)&settings_defaults + spec->offset);
        }
    }
    if (set->discovery_srv == NULL &&
        (stronger & context_option_bit("discovery-srv-name")) == 0) {
        set->discovery_srv_name = NULL;
    }
}

static bool is_typed(const struct session *session, const char *option)
{
    return (session->from_arguments & context_option_bit(option)) != 0;
}

/* Discovery replaces endpoints, so a weaker source must not turn it on. */
static void drop_discovery(struct session *session)
{
    session->settings.discovery_srv = NULL;
    session->from_environment &= ~context_option_bit("discovery-srv");
    if (!is_typed(session, "discovery-srv-name")) {
        session->settings.discovery_srv_name = NULL;
    }
}

/* Returns the options whose variables only repeat what the enclosing kvctl used. */
static uint64_t repeated_bits(const struct session *session, const json_t *inherited)
{
    uint64_t bits = 0;

    for (const struct context_field *field = context_fields; field->name; field++) {
        const char *text = context_stored(inherited, field->name);

        if (text != NULL &&
            context_same_text(text, context_setting(&session->settings, field->name))) {
            bits |= context_option_bit(field->name);
        }
    }
    return bits & session->from_environment & ~session->from_arguments;
}

/* Applies the inherited context, unless the session names another cluster. Variables that
 * were set for the enclosing kvctl name nothing. */
static bool try_inherited(struct session *session, const json_t *inherited)
{
    uint64_t address = context_group_bits(CONTEXT_ADDRESS);
    uint64_t repeated = repeated_bits(session, inherited);
    struct settings *set = &session->settings;
    uint64_t given;

    session->from_environment &= ~(repeated & address);
    given = session->from_arguments | session->from_environment;
    if ((repeated & context_option_bit("discovery-srv")) != 0 &&
        (given & context_option_bit("endpoints")) != 0) {
        drop_discovery(session);
    }
    if (!is_typed(session, "context") &&
        context_same_text(set->context, inherit_name())) {
        set->context = NULL;
    }
    if (set->context != NULL ||
        ((given & address) != 0 && !context_has_address(inherited, set))) {
        return false;
    }
    apply(session, inherited, given & ~repeated);
    set->context =
        inherit_name() != NULL ? arena_text(&session->arena, inherit_name()) : NULL;
    return true;
}

/* Applies a context of the file, if any, and returns a reference to it in *out. */
static int try_stored(struct session *session, unsigned flags, json_t **out,
                      struct err *err)
{
    uint64_t given = session->from_arguments | session->from_environment;
    const char *name = session->settings.context;
    struct contexts contexts;
    int rc;

    if (name == NULL && ((flags & CONTEXT_CURRENT) == 0 || contexts_lack_home())) {
        return 0;
    }
    if (name == NULL && (given & context_group_bits(CONTEXT_ADDRESS)) != 0) {
        if ((flags & CONTEXT_WARN) != 0) {
            context_warn_ignored(session);
        }
        return 0;
    }
    rc = contexts_open_for(&contexts, &name, err);
    if (rc == 0 && (name != NULL || (name = contexts_current(&contexts)) != NULL) &&
        (rc = contexts_find(&contexts, name, out, err)) == 0) {
        apply(session, json_incref(*out),
              is_typed(session, "context") ? session->from_arguments : given);
        session->settings.context = arena_text(&session->arena, name);
        if ((flags & CONTEXT_WARN) != 0) {
            context_warn_overridden(session, *out);
            context_warn_invisible(name, *out);
        }
    }
    contexts_close(&contexts);
    return rc;
}

/* ---- exported variables that the enclosing kvctl overrode ---- */

static struct selection selection_of(const struct session *session)
{
    return (struct selection){session->settings, session->from_environment,
                              session->from_context};
}

/* Returns to a selection, as if the variables of the `ignored` options were unset. */
static void restore(struct session *session, const struct selection *selection,
                    uint64_t ignored)
{
    session->settings = selection->settings;
    session->from_environment = selection->from_environment & ~ignored;
    session->from_context = selection->from_context;
    for (size_t i = 0; i < settings_n_specs; i++) {
        const struct option_spec *spec = &settings_specs[i];

        if ((ignored >> i & 1) != 0) {
            memcpy((char *)&session->settings + spec->offset,
                   (const char *)&settings_defaults + spec->offset,
                   spec->type == OPTION_FLAG ? sizeof(bool) : sizeof(char *));
        }
    }
}

static const char *address_of(const struct settings *set)
{
    return set->discovery_srv != NULL ? set->discovery_srv : set->endpoints;
}

/* Returns the option whose variable gives the address, if no context is applied. */
static const char *address_option(const struct selection *exported)
{
    if (exported->settings.discovery_srv != NULL) {
        return "discovery-srv";
    }
    return (exported->from_environment & context_option_bit("endpoints")) != 0
               ? "endpoints"
               : "context";
}

static int reject_ambiguous(const struct session *session,
                            const struct selection *exported,
                            const struct settings *enclosing, enum cluster_match match,
                            const struct err *why, struct err *err)
{
    const char *option = address_option(exported);
    bool own = !session->printer.etcd && context_variable("KVCTL", option) != NULL;
    char variable[CONTEXT_VARIABLE_MAX];

    context_variable_name(variable, own ? "KVCTL" : "ETCDCTL", option);
    return err_set_cause(
        err, match == CLUSTER_UNREACHABLE ? ERR_NETWORK : ERR_NOT_FOUND,
        match == CLUSTER_DIFFERENT ? 0 : why->cause,
        "ambiguous cluster: the enclosing kvctl uses %.120s, but %s=%.120s %s "
        "another cluster; set " SELECTOR "=enclosing or " SELECTOR
        "=exported for the script, or pass --endpoints%s%s",
        address_of(enclosing), variable, context_setting(&exported->settings, option),
        match == CLUSTER_DIFFERENT ? "names" : "may name",
        match == CLUSTER_DIFFERENT ? "" : "; cannot compare them: ",
        match == CLUSTER_DIFFERENT ? "" : why->text);
}

/* Would the address come from a variable that was overridden? */
static bool has_two_addresses(const struct session *session, uint64_t overridden)
{
    struct selection exported = selection_of(session);
    uint64_t naming = context_group_bits(CONTEXT_ADDRESS) | context_option_bit("context");
    uint64_t source = context_option_bit(address_option(&exported));

    if (session->settings.discovery_srv != NULL) {
        source |= context_option_bit("discovery-srv-name");
    }
    return (session->from_arguments & naming) == 0 && (overridden & source) != 0;
}

/* Sets *nested and applies the inherited context if the command means the cluster of the
 * enclosing kvctl. Otherwise the variables apply as they do in the shell. */
static int select_inherited(struct session *session, const json_t *inherited,
                            bool *nested, struct err *err)
{
    const char *selector = context_variable("KVCTL", "nested-cluster");
    uint64_t login = context_group_bits(CONTEXT_LOGIN) | context_option_bit("password");
    uint64_t overridden = inherit_overridden(session);
    bool has_two = has_two_addresses(session, overridden);
    struct selection exported = selection_of(session), enclosing;
    enum cluster_match match = CLUSTER_UNPROVEN;
    json_t *stored = NULL;
    struct err why = {0};

    if (selector != NULL && strcmp(selector, "enclosing") != 0 &&
        strcmp(selector, "exported") != 0) {
        return err_set(err, ERR_NOT_FOUND,
                       SELECTOR "=%s: the values are enclosing and exported", selector);
    }
    restore(session, &exported, overridden);
    *nested = try_inherited(session, inherited);
    if (*nested && (!has_two || inherit_is_fence(session->fence) ||
                    context_same_text(selector, "enclosing"))) {
        return 0;
    }
    enclosing = selection_of(session);
    restore(session, &exported, 0);
    if (!*nested) { /* the other cluster gets the overridden variables too */
        *nested = try_inherited(session, inherited);
        return 0;
    }
    if (selector != NULL) {
        *nested = false;
        return 0;
    }
    if (try_stored(session, 0, &stored, &why) == 0) {
        match = context_has_address(inherited, &session->settings)
                    ? CLUSTER_SAME
                    : cluster_match(&enclosing.settings, &session->settings, &why);
    }
    json_decref(stored);
    if (match != CLUSTER_SAME) {
        return reject_ambiguous(session, &exported, &enclosing.settings, match, &why,
                                err);
    }
    /* The exported login is for this cluster too, and replaces one that was withheld. */
    if (enclosing.settings.user == NULL && enclosing.settings.token_file == NULL) {
        overridden &= ~login;
    }
    restore(session, &exported, overridden);
    try_inherited(session, inherited);
    return 0;
}

int context_select(struct session *session, unsigned flags, struct err *err)
{
    json_t *inherited = (flags & CONTEXT_INHERIT) != 0 ? inherit_read() : NULL;
    json_t *stored = NULL;
    bool nested = false;
    int rc = 0;

    if (is_typed(session, "endpoints") && !is_typed(session, "discovery-srv")) {
        drop_discovery(session);
    }
    if (inherited != NULL) {
        rc = select_inherited(session, inherited, &nested, err);
    }
    if (rc == 0 && nested) {
        session->parent = inherit_identity();
        rc = is_typed(session, "endpoints") ? 0 : inherit_check_directory(err);
    } else if (rc == 0) {
        rc = try_stored(session, inherited != NULL ? flags & ~CONTEXT_CURRENT : flags,
                        &stored, err);
    }
    if (rc == 0 && (flags & CONTEXT_WARN) != 0 && inherited != NULL &&
        !context_has_address(inherited, &session->settings)) {
        context_warn_carried(session, inherited);
    }
    if (rc == 0 && (flags & CONTEXT_EXPORT) != 0) {
        inherit_export(session, nested ? inherited : stored, nested);
    }
    json_decref(stored);
    json_decref(inherited);
    return rc;
}
