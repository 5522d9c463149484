/* The search for the command's words: the first words that are neither options nor values
 * of options. Which options take values is known from all tables together, since the
 * command is not known yet. */
#include "cli/command_find.h"

#include <string.h>

#include "base/mem.h"
#include "base/suggest.h"

#define PLAIN_MAX 2 /* words of the longest command name */

struct plain {
    size_t at[PLAIN_MAX]; /* places of the first plain words */
    size_t n;
};

static const struct option_spec *find_option(const char *word)
{
    struct option_group group = {.specs = settings_specs, .n = settings_n_specs};
    const struct option_spec *spec = option_of_word(&group, 1, word);

    for (size_t i = 0; spec == NULL && commands[i] != NULL; i++) {
        group =
            (struct option_group){.specs = commands[i]->specs, .n = commands[i]->n_specs};
        spec = option_of_word(&group, 1, word);
    }
    return spec;
}

static struct plain find_plain(const char *const *words, size_t n)
{
    struct plain plain = {0};

    for (size_t i = 0; i < n && plain.n < PLAIN_MAX; i++) {
        const struct option_spec *spec;

        if (strcmp(words[i], "--") == 0) {
            break;
        }
        if (words[i][0] != '-' || words[i][1] == '\0') {
            plain.at[plain.n++] = i;
            continue;
        }
        spec = find_option(words[i]);
        if (spec != NULL && spec->type != OPTION_FLAG && strchr(words[i], '=') == NULL &&
            (words[i][1] == '-' || words[i][2] == '\0')) {
            i++; /* its value */
        }
    }
    return plain;
}

static void remove_at(const char **words, size_t *n, size_t at)
{
    memmove(&words[at], &words[at + 1], (*n - at - 1) * sizeof(*words));
    (*n)--;
}

/* What people type who come from elsewhere. */
static const char *usual_word(const char *word)
{
    static const struct {
        const char *typed;
        const char *name;
    } words[] = {{"compact", "compaction"},
                 {"delete", "del"},
                 {"rm", "del"},
                 {"set", "put"},
                 {"make-mirror", "mirror"}};

    for (size_t i = 0; word != NULL && i < ARRAY_LEN(words); i++) {
        if (strcmp(words[i].typed, word) == 0) {
            return words[i].name;
        }
    }
    return word;
}

/* Does a name such as "endpoint status" consist of these words? */
static bool name_matches(const char *name, const char *first, const char *second)
{
    size_t len = strlen(first);

    if (strncmp(name, first, len) != 0) {
        return false;
    }
    return second == NULL ? name[len] == '\0'
                          : name[len] == ' ' && strcmp(name + len + 1, second) == 0;
}

static const struct command *find_command(const char *first, const char *second)
{
    for (size_t i = 0; first != NULL && commands[i] != NULL; i++) {
        if (name_matches(commands[i]->name, first, second)) {
            return commands[i];
        }
    }
    return NULL;
}

/* "member rm" is "member remove": groups call the same by different words. */
static const struct command *find_synonym(const char *first, const char *second)
{
    static const char *const same[][4] = {{"remove", "delete", "rm", "del"},
                                          {"list", "ls"},
                                          {"add", "create", "new"},
                                          {"get", "show"}};

    for (size_t i = 0; i < ARRAY_LEN(same); i++) {
        const struct command *found = NULL;
        bool typed = false;

        for (size_t k = 0; k < ARRAY_LEN(same[i]) && same[i][k] != NULL; k++) {
            typed = typed || strcmp(same[i][k], second) == 0;
            found = found != NULL ? found : find_command(first, same[i][k]);
        }
        if (typed) {
            return found;
        }
    }
    return NULL;
}

static bool is_group(const char *word)
{
    for (size_t i = 0; commands[i] != NULL; i++) {
        size_t len = strlen(word);

        if (strncmp(commands[i]->name, word, len) == 0 && commands[i]->name[len] == ' ') {
            return true;
        }
    }
    return false;
}

const struct command *command_take(const char **words, size_t *n, const char **unknown)
{
    struct plain plain = find_plain(words, *n);
    const char *first = plain.n > 0 ? usual_word(words[plain.at[0]]) : NULL;
    const char *second = plain.n > 1 ? words[plain.at[1]] : NULL;

    /* "lock list" comes before "lock" with the argument "list". */
    const struct command *both = second != NULL ? find_command(first, second) : NULL;
    const struct command *alone = find_command(first, NULL);

    *unknown = NULL;
    if (both == NULL && alone == NULL && second != NULL) {
        both = find_synonym(first, second);
    }
    if (both != NULL) {
        remove_at(words, n, plain.at[1]);
    }
    if (both != NULL || alone != NULL) {
        remove_at(words, n, plain.at[0]);
        return both != NULL ? both : alone;
    }
    if (first != NULL) {
        *unknown = is_group(first) && second != NULL ? second : first;
    }
    return NULL;
}

const char **command_word(const char **words, size_t n, size_t index)
{
    struct plain plain = find_plain(words, n);

    return index < plain.n ? &words[plain.at[index]] : NULL;
}

const char *command_second_words(const char *first, size_t len, char *out, size_t room)
{
    size_t used = 0;

    out[0] = '\0';
    for (size_t i = 0; commands[i] != NULL; i++) {
        const char *name = commands[i]->name;

        if (strncmp(name, first, len) == 0 && name[len] == ' ' && used < room) {
            used += (size_t)snprintf(out + used, room - used, "%s%s",
                                     used > 0 ? ", " : "", name + len + 1);
        }
    }
    return out;
}

/* Commands with that second word, or what does the same here: a part of a sentence. */
static const char *elsewhere(const char *word, char *out, size_t room)
{
    static const struct {
        const char *typed;
        const char *here;
    } words[] = {
        {"list", "ls"},
        {"keys", "ls"},
        {"tree", "ls --tree"},
        {"config", "context"},
        {"contexts", "context list"},
        {"backup", "snapshot save"},
        {"history", "log"},
        {"leader", "endpoint status"},
        {"login", "--user NAME COMMAND"},
        {"members", "member list"},
        {"users", "user list"},
        {"roles", "role list"},
        {"locks", "lock list"},
        {"leases", "lease list"},
        {"alarms", "alarm list"},
        {"quotas", "quota list"},
        {"releases", "release list"},
    };
    size_t used = 0;

    out[0] = '\0';
    for (size_t i = 0; i < ARRAY_LEN(words); i++) {
        if (strcmp(words[i].typed, word) == 0) {
            return words[i].here;
        }
    }
    for (size_t i = 0; commands[i] != NULL; i++) {
        const char *space = strchr(commands[i]->name, ' ');

        if (space != NULL && strcmp(space + 1, word) == 0 && used < room) {
            used += (size_t)snprintf(out + used, room - used, "%s%s",
                                     used > 0 ? "\" or \"" : "", commands[i]->name);
        }
    }
    return out;
}

enum exit_code command_unknown(const char *const *words, size_t n, const char *unknown,
                               struct err *err)
{
    struct plain plain = find_plain(words, n);
    const char *first = words[plain.at[0]];
    struct suggestion near = {0};
    const char *other;
    char line[96];
    char names[128];

    if (is_group(first) && unknown == first) {
        return command_fail(
            err, EXIT_ARGUMENTS, "\"%s\" needs a subcommand: %s", first,
            command_second_words(first, strlen(first), line, sizeof(line)));
    }
    if (unknown == first && (strcmp(first, "init") == 0 || strcmp(first, "join") == 0)) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "unknown command \"%s\"; did you mean \"kvd %s\"?", first,
                            first);
    }
    if (unknown == first && strcmp(first, "restore") == 0) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "unknown command \"restore\"; use kvctl recover for keys, "
                            "and kvd init --from for a cluster (in the manual setup, "
                            "kvctl snapshot restore)");
    }
    other = unknown == first ? elsewhere(first, names, sizeof(names)) : "";
    if (*other != '\0') {
        return command_fail(err, EXIT_ARGUMENTS,
                            "unknown command \"%s\"; did you mean \"%s\"?", first, other);
    }
    snprintf(line, sizeof(line), "%s%s%s", first, unknown != first ? " " : "",
             unknown != first ? unknown : "");
    for (size_t i = 0; commands[i] != NULL; i++) {
        suggest_offer(&near, line, commands[i]->name);
    }
    if (near.best == NULL && unknown == first && plain.n > 1) {
        snprintf(line, sizeof(line), "%s %s", first, words[plain.at[1]]);
        for (size_t i = 0; commands[i] != NULL; i++) {
            suggest_offer(&near, line, commands[i]->name);
        }
    }
    if (near.best != NULL) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "unknown command \"%s\"; did you mean \"%s\"?", line,
                            near.best);
    }
    return command_fail(err, EXIT_ARGUMENTS, "unknown command \"%s\"; see kvctl help",
                        line);
}
