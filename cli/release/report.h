/* Output helpers shared by the kvctl release commands. */
#ifndef KVD_CLI_RELEASE_REPORT_H
#define KVD_CLI_RELEASE_REPORT_H

#include "cli/files/pointers.h"
#include "cli/print/rows.h"
#include "cli/release/diff.h"
#include "cli/release/last_writer.h"

/* With -w json, begins the command's object. Otherwise returns NULL. */
struct json *report_json(struct session *session, const struct layout *layout);
void report_json_end(struct json *j);

/* Writes stored bytes, quoted if necessary, or null if they are empty. */
void report_json_text(struct json *j, struct slice bytes);

/* Like report_json_text, but writes a named member. */
void report_json_id(struct json *j, const char *name, struct slice id);

/* Writes the steps of a switch as an array. */
void report_json_steps(struct json *j, const struct release_switch *done);

/* Prints all differences. Returns EXIT_CONDITION if there are any. */
enum exit_code report_diff(struct session *session, const struct layout *layout,
                           struct diff *diff, struct file_source *left,
                           struct file_source *right, struct err *err);

/* Adds two cells: the time and the writer. */
void report_add_writer(struct rows *rows, const struct last_writer *writer);

/* Appends word and suffix to an allocated, comma-separated list. */
void report_append(char **list, const char *word, struct slice suffix);

/* Adds a cell and frees text. */
void report_add(struct rows *rows, char *text);

#endif
