/* Finds the command that a command line names. Global options may appear before, between
 * and after the words of the command name. */
#ifndef KVD_CLI_COMMAND_FIND_H
#define KVD_CLI_COMMAND_FIND_H

#include "cli/command.h"

/* Finds the command and removes its name from words[0..*n). Returns NULL if there is no
 * valid command; *unknown is then the unrecognized word, or NULL if none was given. */
const struct command *command_take(const char **words, size_t *n, const char **unknown);

/* The first or second word (index 0 or 1) that is not an option or its value, or NULL. */
const char **command_word(const char **words, size_t n, size_t index);

/* Lists the subcommands of a group, such as "grant, revoke, list". The group name is the
 * first len characters of `first`. */
const char *command_second_words(const char *first, size_t len, char *out, size_t room);

/* Reports an unknown command and suggests a similar one, if there is any. */
enum exit_code command_unknown(const char *const *words, size_t n, const char *unknown,
                               struct err *err);

#endif
