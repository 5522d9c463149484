/* Classifies the word being typed as an option, an option value, part of a command name
 * or an argument; the usage line gives the type of an argument. Completion never fails:
 * an unreachable cluster yields no candidates. */
#include "cli/complete.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "cli/command_find.h"
#include "cli/complete_names.h"

#define WORD_MAX 64 /* in commands and usage lines */

struct line {
    struct session *session;
    const struct command *command; /* NULL: not named yet */
    const char *first;             /* the first word, if it is not a command */
    const char **args;             /* before the word being typed */
    size_t n_args;
    const char *typed;
    const char *lead; /* "--name=", before a value in the same word */
};

static bool begins(const char *word, const char *with)
{
    return strncmp(word, with, strlen(with)) == 0;
}

static void offer(const struct line *line, const char *word, size_t len,
                  const char *explanation)
{
    if (strncmp(word, line->typed, strlen(line->typed)) == 0 &&
        strlen(line->typed) <= len) {
        printf("%s%.*s\t%s\n", line->lead, (int)len, word, explanation);
    }
}

/* ---- command names ---- */

static bool named_before(size_t i, size_t len)
{
    for (size_t k = 0; k < i; k++) {
        if (strncmp(commands[k]->name, commands[i]->name, len) == 0 &&
            (commands[k]->name[len] == ' ' || commands[k]->name[len] == '\0')) {
            return true;
        }
    }
    return false;
}

/* Offers each command group once, described by its commands. */
static void offer_first_words(const struct line *line)
{
    char group[WORD_MAX];

    for (size_t i = 0; commands[i] != NULL; i++) {
        const char *name = commands[i]->name;
        size_t len = strcspn(name, " ");

        if (!named_before(i, len)) {
            offer(line, name, len,
                  name[len] == '\0' ? commands[i]->summary
                                    : command_second_words(name, len, group, WORD_MAX));
        }
    }
    offer(line, "help", 4, "show help for a command or topic");
}

static void offer_second_words(const struct line *line, const char *first)
{
    size_t len = strlen(first);

    for (size_t i = 0; commands[i] != NULL; i++) {
        const char *name = commands[i]->name;

        if (begins(name, first) && name[len] == ' ') {
            offer(line, name + len + 1, strlen(name + len + 1), commands[i]->summary);
        }
    }
}

/* ---- options ---- */

static void offer_options(const struct line *line, const struct option_spec *specs,
                          size_t n)
{
    for (size_t i = 0; i < n; i++) {
        char word[WORD_MAX];
        int len = snprintf(word, sizeof(word), "--%s", specs[i].name);

        offer(line, word, (size_t)len, specs[i].help);
    }
}

/* ---- values ---- */

/* Returns whether a word of a usage line is literal, as in "read|write|readwrite".
 * Uppercase words are placeholders, except for alarm names. */
static bool is_literal(const char *word)
{
    return islower((unsigned char)*word) || begins(word, "NOSPACE") ||
           begins(word, "CORRUPT");
}

static void offer_value(const struct line *line, const char *usage)
{
    const struct typed_name typed = {
        .session = line->session,
        .command = line->command,
        .first = line->n_args > 0 ? line->args[0] : NULL,
        .usage = usage,
        .typed = line->typed,
        .lead = line->lead,
    };

    if (complete_names(&typed)) {
        return;
    }
    puts("words");
    if (strcmp(usage, "FORMAT") == 0) {
        usage = "simple|table|json|json-base64|fields|raw";
    }
    while (*usage != '\0') {
        size_t len = strcspn(usage, "|");

        if (is_literal(usage)) {
            offer(line, usage, len, "");
        }
        usage += len + (usage[len] == '|');
    }
}

static void offer_argument(const struct line *line)
{
    char usage[WORD_MAX];

    if (command_arg_usage(line->command, line->n_args, usage, sizeof(usage))) {
        offer_value(line, usage);
    } else {
        puts("words");
    }
    if (line->n_args == 0) {
        offer_second_words(line, line->command->name);
    }
}

/* ---- the command line ---- */

static const struct option_spec *find_option(const struct command *command,
                                             const char *word)
{
    const struct option_group groups[] = {
        {.specs = settings_specs, .n = settings_n_specs},
        {.specs = command != NULL ? command->specs : NULL,
         .n = command != NULL ? command->n_specs : 0}};

    return option_of_word(groups, ARRAY_LEN(groups), word);
}

/* Returns whether the word is an option's value, and sets *usage to its placeholder. bash
 * passes each "=" as a separate word. */
static bool is_value(struct line *line, const char *const *words, size_t n,
                     const char **usage)
{
    const struct option_spec *spec;
    const char *before = n > 1 ? words[n - 2] : "";
    const char *equals = strchr(line->typed, '=');

    if (strcmp(line->typed, "=") == 0) {
        line->typed = "";
    } else if (strcmp(before, "=") == 0 && n > 2) {
        before = words[n - 3];
    } else if (begins(line->typed, "--") && equals != NULL) {
        before = line->typed;
        line->lead = mem_printf("%.*s", (int)(equals + 1 - before), before);
        line->typed = equals + 1;
    } else if (strchr(before, '=') != NULL) {
        return false;
    }
    spec = find_option(line->command, before);
    if (spec == NULL || spec->type == OPTION_FLAG) {
        return false;
    }
    *usage = spec->argument;
    return true;
}

/* Also applies the global options typed so far, such as --endpoints. */
static void read_line(struct line *line, const char *const *words, size_t n)
{
    static const char *const prefixes[] = {"KVCTL", "ETCDCTL"};
    struct session *session = line->session;
    struct option_group global = {.specs = settings_specs,
                                  .n = settings_n_specs,
                                  .values = &session->settings,
                                  .given = &session->from_environment};
    const char **left = arena_alloc(&session->arena, (n + 1) * sizeof(*left));
    const char *unknown;
    void *options;

    memcpy(left, words, n * sizeof(*left));
    option_read_env(&global, prefixes, ARRAY_LEN(prefixes), &session->arena, NULL);
    global.given = &session->from_arguments;
    line->command = command_take(left, &n, &unknown);
    line->first = line->command == NULL ? unknown : NULL;
    if (line->command != NULL) {
        command_parse(line->command, &global, left, n, &session->arena, &options,
                      &line->args, &line->n_args, NULL);
    }
}

static bool after_dashes(const char *const *words, size_t n)
{
    for (size_t i = 0; i + 1 < n; i++) {
        if (strcmp(words[i], "--") == 0) {
            puts(i + 2 == n ? "commands" : "files");
            return true;
        }
    }
    return false;
}

void complete(struct session *session, const char **words, size_t n)
{
    struct line line = {.session = session, .typed = words[n - 1], .lead = ""};
    const char *usage;

    if (after_dashes(words, n)) {
        return;
    }
    read_line(&line, words, n - 1);
    if (is_value(&line, words, n, &usage)) {
        offer_value(&line, usage);
    } else if (line.typed[0] == '-') {
        puts("words");
        if (line.command != NULL) {
            offer_options(&line, line.command->specs, line.command->n_specs);
        }
        offer_options(&line, settings_specs, settings_n_specs);
    } else if (line.command != NULL) {
        offer_argument(&line);
    } else {
        puts("words");
        if (line.first == NULL || (strcmp(line.first, "help") == 0 && n == 2)) {
            offer_first_words(&line);
        } else {
            offer_second_words(&line, line.first);
        }
    }
}
