/* What the commands `kvctl release ...` print alike. */
#ifndef KVD_CLI_RELEASE_REPORT_H
#define KVD_CLI_RELEASE_REPORT_H

#include "cli/files/pointers.h"
#include "cli/print/rows.h"
#include "cli/release/diff.h"
#include "cli/release/last_writer.h"

/* -w json: begins the object that the command prints; NULL: it is not wanted. */
struct json *report_json(struct session *session, const struct layout *layout);
void report_json_end(struct json *j);

/* A value out of a key: any bytes can be one, then it is quoted. null for none. */
void report_json_text(struct json *j, struct slice bytes);

/* The same as a member. */
void report_json_id(struct json *j, const char *name, struct slice id);

/* What a switch changed: an array of who, from and to. */
void report_json_steps(struct json *j, const struct release_switch *done);

/* Prints all differences. Returns EXIT_CONDITION if there are any. */
enum exit_code report_diff(struct session *session, const struct layout *layout,
                           struct diff *diff, struct file_source *left,
                           struct file_source *right, struct err *err);

/* Two cells: when and who. */
void report_add_whose(struct rows *rows, const struct whose *whose);

/* Appends word and suffix to an allocated, comma-separated list. */
void report_append(char **list, const char *word, struct slice suffix);

/* A cell, whose text is freed. */
void report_add(struct rows *rows, char *text);

#endif
