/* Replaces the arguments {host} and {name} of a command with a member's values. */
#ifndef KVD_CLI_ROLLING_PLACEHOLDERS_H
#define KVD_CLI_ROLLING_PLACEHOLDERS_H

#include "cli/rolling/survey.h"

/* Returns ERR_INVALID if a placeholder is the program or only part of an argument. */
int placeholders_check(const char *const *command, struct err *err);

/* Whether the two members would get different arguments. */
bool placeholders_distinguish(const char *const *command, const struct surveyed *a,
                              const struct surveyed *b);

/* Builds the member's command in the arena. Returns ERR_INVALID if a value is missing, or
 * would be read as an option. */
int placeholders_fill(const char *const *command, const struct surveyed *member,
                      struct arena *arena, const char ***out, struct err *err);

/* Whether the word looks like a placeholder, as {nmae} does, but is none. */
bool placeholders_resembles(const char *word);

#endif
