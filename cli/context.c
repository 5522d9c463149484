#include "cli/context.h"

#include <string.h>

#include "base/check.h"

static uint64_t group_bits(enum context_group group)
{
    uint64_t bits = 0;

    for (const struct context_field *field = context_fields; field->name; field++) {
        bits |= field->group == group ? context_option_bit(field->name) : 0;
    }
    return bits;
}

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

/* The options that override a field. Another user or certificate displaces what belongs
 * to the stored one, but a password or a private key alone completes it. */
static uint64_t overriding_bits(const struct context_field *field)
{
    uint64_t own = context_option_bit(field->name);

    switch (field->group) {
    case CONTEXT_ALONE:
        return own;
    case CONTEXT_ADDRESS:
        return group_bits(CONTEXT_ADDRESS);
    case CONTEXT_CERTIFICATE:
        return own | context_option_bit("cert");
    case CONTEXT_LOGIN:
        return strcmp(field->name, "user") == 0
                   ? own | context_option_bit("token-file")
                   : group_bits(CONTEXT_LOGIN) | context_option_bit("password");
    }
    UNREACHABLE();
}

/* `stronger` has the bits of the options whose values take precedence. */
static void apply(struct session *session, const json_t *context, uint64_t stronger)
{
    struct settings *set = &session->settings;

    for (const struct context_field *field = context_fields; field->name; field++) {
        const struct option_spec *spec = context_option(field->name);
        const json_t *value = json_object_get(context, field->name);
        void *place = (char *)set + spec->offset;

        if ((stronger & overriding_bits(field)) != 0) {
            continue;
        }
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

int context_select(struct session *session, struct err *err)
{
    uint64_t given = session->from_arguments | session->from_environment;
    bool typed = (session->from_arguments & context_option_bit("context")) != 0;
    const char *name = session->settings.context;
    struct contexts contexts;
    json_t *context;
    int rc;

    if (name == NULL && (given & group_bits(CONTEXT_ADDRESS)) != 0) {
        return 0;
    }
    rc = contexts_open(&contexts, err);
    if (rc == 0 && (name != NULL || (name = contexts_current(&contexts)) != NULL)) {
        rc = contexts_find(&contexts, name, &context, err);
        if (rc == 0) {
            apply(session, context, typed ? session->from_arguments : given);
            session->settings.context = arena_text(&session->arena, name);
        }
    }
    contexts_close(&contexts);
    return rc;
}
