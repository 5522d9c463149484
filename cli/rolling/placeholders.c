#include "cli/rolling/placeholders.h"

#include <ctype.h>
#include <string.h>

#define HOST "{host}"
#define NAME "{name}"

static bool is_placeholder(const char *word)
{
    return strcmp(word, HOST) == 0 || strcmp(word, NAME) == 0;
}

bool placeholders_resembles(const char *word)
{
    size_t len = 1;

    if (word[0] != '{' || is_placeholder(word)) {
        return false;
    }
    while (isalpha((unsigned char)word[len])) {
        len++;
    }
    return len > 1 && strcmp(word + len, "}") == 0;
}

/* ${name} is a variable in a shell script. */
static bool embeds(const char *word, const char *placeholder)
{
    for (const char *at = word; (at = strstr(at, placeholder)) != NULL; at++) {
        if (at == word || at[-1] != '$') {
            return !is_placeholder(word);
        }
    }
    return false;
}

int placeholders_check(const char *const *command, struct err *err)
{
    if (is_placeholder(command[0])) {
        return err_set(err, ERR_INVALID, "%s cannot be the program to run", command[0]);
    }
    for (size_t i = 0; command[i] != NULL; i++) {
        const char *found = embeds(command[i], HOST)   ? HOST
                            : embeds(command[i], NAME) ? NAME
                                                       : NULL;

        if (found != NULL) {
            return err_set(
                err, ERR_INVALID,
                "%s is replaced only as a whole argument, not in \"%.100s\". For "
                "ssh, write -l root {host}; otherwise pass it to a script, as "
                "in sh -c 'echo \"before-$1\"' sh %s",
                found, command[i], found);
        }
    }
    return 0;
}

bool placeholders_distinguish(const char *const *command, const struct surveyed *a,
                              const struct surveyed *b)
{
    for (size_t i = 0; command[i] != NULL; i++) {
        if ((strcmp(command[i], HOST) == 0 && strcmp(a->host, b->host) != 0) ||
            (strcmp(command[i], NAME) == 0 && strcmp(a->name, b->name) != 0)) {
            return true;
        }
    }
    return false;
}

static int check_value(const char *placeholder, const char *value,
                       const struct surveyed *member, struct err *err)
{
    if (value[0] == '\0') {
        return err_set(err, ERR_INVALID,
                       "member %s has no value for %s; use the other placeholder, or "
                       "--skip the member",
                       member->label, placeholder);
    }
    if (value[0] == '-') {
        return err_set(err, ERR_INVALID,
                       "%s of member %s starts with a dash, so the command could take it "
                       "for an option; use the other placeholder, or --skip the member",
                       placeholder, member->label);
    }
    return 0;
}

int placeholders_fill(const char *const *command, const struct surveyed *member,
                      struct arena *arena, const char ***out, struct err *err)
{
    size_t n = 0;

    while (command[n] != NULL) {
        n++;
    }
    *out = arena_zero(arena, (n + 1) * sizeof(**out));
    for (size_t i = 0; i < n; i++) {
        const char *value = strcmp(command[i], HOST) == 0 ? member->host : member->name;

        if (!is_placeholder(command[i])) {
            (*out)[i] = command[i];
        } else if (check_value(command[i], value, member, err) == 0) {
            (*out)[i] = arena_text(arena, value);
        } else {
            return ERR_INVALID;
        }
    }
    return 0;
}
