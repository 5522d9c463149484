#include "cli/context.h"

#include <string.h>

#include "cli/context_warn.h"
#include "cli/inherit.h"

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

    if (name == NULL && (flags & CONTEXT_CURRENT) == 0) {
        return 0;
    }
    if (name == NULL && (given & context_group_bits(CONTEXT_ADDRESS)) != 0) {
        if ((flags & CONTEXT_WARN) != 0) {
            context_warn_ignored(session);
        }
        return 0;
    }
    rc = contexts_open(&contexts, err);
    if (rc == 0 && (name != NULL || (name = contexts_current(&contexts)) != NULL) &&
        (rc = contexts_find(&contexts, name, out, err)) == 0) {
        apply(session, json_incref(*out),
              is_typed(session, "context") ? session->from_arguments : given);
        session->settings.context = arena_text(&session->arena, name);
        if ((flags & CONTEXT_WARN) != 0) {
            context_warn_overridden(session, *out);
        }
    }
    contexts_close(&contexts);
    return rc;
}

int context_select(struct session *session, unsigned flags, struct err *err)
{
    json_t *inherited = (flags & CONTEXT_INHERIT) != 0 ? inherit_read() : NULL;
    json_t *stored = NULL;
    bool nested;
    int rc;

    if (is_typed(session, "endpoints") && !is_typed(session, "discovery-srv")) {
        drop_discovery(session);
    }
    nested = inherited != NULL && try_inherited(session, inherited);
    if (nested) {
        session->parent = inherit_identity();
        rc = is_typed(session, "endpoints") ? 0 : inherit_check_directory(err);
    } else {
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
