/* The only ways to set up a libyaml parser. libyaml has no limits, and its time grows
 * with the square of the nesting depth and of the number of directives. */
#ifndef KVD_BASE_YAML_INPUT_H
#define KVD_BASE_YAML_INPUT_H

#include <yaml.h>

#include "base/err.h"
#include "base/slice.h"

#define YAML_INPUT_DEPTH_MAX 64

struct yaml_counts {
    size_t blocks;
    size_t flows;
    size_t directives;
};

/* A parser whose text is checked just before it reads it, so that a caller who stops
 * early does not pay for the rest. */
struct yaml_stream {
    yaml_parser_t parser;
    struct err refusal; /* ERR_TOO_BIG if the parser failed because of a limit */
    size_t line;        /* of the refusal */

    /* Private. */
    yaml_parser_t scanner;
    struct yaml_counts counts;
    struct slice text;
    size_t checked; /* bytes of the text, at least */
    size_t given;   /* bytes that the parser has read */
};

/* The text must outlive the stream, which must not move. */
void yaml_stream_open(struct yaml_stream *stream, struct slice text);
void yaml_stream_close(struct yaml_stream *stream);

/* Prepares the parser for the text, which must outlive it; the caller deletes it. If the
 * text exceeds a limit, returns ERR_TOO_BIG and sets *line, and there is no parser to
 * delete. Syntax errors are left to the parser. */
int yaml_input_open(yaml_parser_t *parser, struct slice text, size_t *line,
                    struct err *err);

#endif
