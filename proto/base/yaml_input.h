/* The only way to set up a libyaml parser. libyaml has no limits, and its time grows with
 * the square of the nesting depth and of the number of directives. */
#ifndef KVD_BASE_YAML_INPUT_H
#define KVD_BASE_YAML_INPUT_H

#include <yaml.h>

#include "base/err.h"
#include "base/slice.h"

#define YAML_INPUT_DEPTH_MAX 64

/* Prepares the parser for the text, which must outlive it; the caller deletes it. If the
 * text exceeds a limit, returns ERR_TOO_BIG and sets *line, and there is no parser to
 * delete. Syntax errors are left to the parser. */
int yaml_input_open(yaml_parser_t *parser, struct slice text, size_t *line,
                    struct err *err);

#endif
