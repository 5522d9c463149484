#include "cli/setup/record.h"

#include <ctype.h>
#include <jansson.h>
#include <stddef.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "node/pki/cert.h"

#define AT(field)     offsetof(struct setup_record, field)
#define FROM_SURVIVOR " --from-survivor"

static const struct {
    const char *key;
    size_t offset;
} texts[] = {
    {"invitation", AT(invitation)}, {"name", AT(name)},
    {"address", AT(address)},       {"listen", AT(listen)},
    {"source", AT(source)},         {"fingerprint", AT(fingerprint)},
    {"aside", AT(aside)},           {"report", AT(report)},
    {"abandoned", AT(abandoned)},
};

static const struct {
    const char *key;
    size_t offset;
    int64_t fallback;
} numbers[] = {
    {"client_port", AT(client_port), 2379},
    {"peer_port", AT(peer_port), 2380},
    {"lifetime_s", AT(lifetime_s), CERT_LIFETIME_S},
    {"context", AT(context), 1},
    {"expires_ms", AT(expires_ms), 0},
    {"recovery", AT(recovery), RECOVERY_UNKNOWN},
    {"predecessor", AT(predecessor), 0},
    {"automatic", AT(automatic), 0},
    {"source_cluster", AT(position.cluster), 0},
    {"source_timeline", AT(position.timeline), 0},
    {"source_index", AT(position.index), 0},
};

bool member_name_valid(const char *name)
{
    size_t len = 0;

    while (name[len] != '\0' &&
           (isalnum((unsigned char)name[len]) || strchr("._-", name[len]) != NULL)) {
        len++;
    }
    return isalnum((unsigned char)name[0]) && len <= MEMBER_NAME_MAX && name[len] == '\0';
}

const char *record_command(enum setup_goal goal)
{
    return goal == GOAL_JOIN ? "join" : "init";
}

static const char *text_at(const json_t *json, const char *key)
{
    const char *text = json_string_value(json_object_get(json, key));

    return text != NULL ? text : "";
}

static int64_t number_at(const json_t *json, const char *key, int64_t fallback)
{
    const json_t *number = json_object_get(json, key);

    return json_is_integer(number) ? json_integer_value(number) : fallback;
}

/* The file has no field for the goal, which kvd 0.5.0 would drop when it rewrites it. */
static enum setup_goal goal_of(const char *command, const char *source)
{
    if (strcmp(command, "join") == 0) {
        return GOAL_JOIN;
    }
    if (strncmp(source, FROM_SURVIVOR, strlen(FROM_SURVIVOR)) == 0) {
        return GOAL_SURVIVOR;
    }
    return source[0] != '\0' ? GOAL_RESTORE : GOAL_CREATE;
}

bool record_parse(struct slice text, struct arena *arena, struct setup_record *out)
{
    json_t *json = json_loadb((const char *)text.ptr, text.len, 0, NULL);
    struct setup_record r = {.done = json_is_true(json_object_get(json, "done"))};
    bool is_usable;

    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        *(const char **)((char *)&r + texts[i].offset) =
            arena_text(arena, text_at(json, texts[i].key));
    }
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        *(int64_t *)((char *)&r + numbers[i].offset) =
            number_at(json, numbers[i].key, numbers[i].fallback);
    }
    r.listen = text_at(json, "listen")[0] != '\0' ? r.listen : r.address;
    r.goal = goal_of(text_at(json, "command"), r.source);
    is_usable = strcmp(text_at(json, "command"), record_command(r.goal)) == 0 &&
                (r.done || number_at(json, "version", 1) <= RECORD_VERSION) &&
                strchr(r.aside, '/') == NULL && strchr(r.abandoned, '/') == NULL &&
                member_name_valid(r.name) && cert_host_valid(r.address) &&
                cert_host_valid(r.listen);
    json_decref(json);
    if (is_usable) {
        *out = r;
    }
    return is_usable;
}

char *record_format(const struct setup_record *record)
{
    json_t *json = json_pack("{si ss sb}", "version", RECORD_VERSION, "command",
                             record_command(record->goal), "done", record->done);
    char *text;

    CHECK(goal_of(record_command(record->goal), record->source) == record->goal);
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        const char *value =
            *(const char *const *)((const char *)record + texts[i].offset);
        int rc = json_object_set_new(json, texts[i].key, json_string(value));

        CHECK(rc == 0);
    }
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        int64_t value = *(const int64_t *)((const char *)record + numbers[i].offset);
        int rc = json_object_set_new(json, numbers[i].key, json_integer(value));

        CHECK(rc == 0);
    }
    text = json_dumps(json, JSON_INDENT(2));
    CHECK(text != NULL);
    json_decref(json);
    return text;
}
