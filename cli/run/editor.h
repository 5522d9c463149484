/* Lets the operator edit a draft file, for kvctl edit and kvctl release edit. */
#ifndef KVD_CLI_RUN_EDITOR_H
#define KVD_CLI_RUN_EDITOR_H

#include "base/err.h"
#include "base/slice.h"

int editor_write(const char *path, struct slice content, struct err *err);

/* Runs $VISUAL, $EDITOR or vi. Returns ERR_CANCELED if the editor fails. */
int editor_run(const char *path, struct err *err);

/* Returns the first letter of the answer in lower case; 0 at the end of the input. */
int editor_ask(const char *question);

#endif
