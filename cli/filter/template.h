/* Text templates. These are the only placeholders:
 *
 *   {{/db/host}}               the value of a required key
 *   {{/db/host|localhost}}     the value of a key, or a default if it is missing
 *   {{each /web/}}...{{end}}   repeated for each key under /web/, in key order except
 *                              for lists (cli/load/list_order.h); inside, {{value}} is
 *                              its value and {{name}} the rest of the key
 *   {{host}}                   the name of this host
 *   {{"{{"}}                   two opening braces
 *
 * A function may precede a key, value, name or host, as in {{json /db/host|localhost}}:
 * json and yaml write a quoted string, shell one word, and indent repeats the
 * placeholder's indentation on every line of the value. Functions come first because
 * whatever follows a bar is a default, and because older hosts then reject the template.
 *
 * Spaces inside the braces and around the bar are ignored. Without a function, or with
 * raw, values are inserted unchanged. An unknown placeholder or a missing key is an
 * error, never an empty string.
 */
#ifndef KVD_CLI_FILTER_TEMPLATE_H
#define KVD_CLI_FILTER_TEMPLATE_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/err.h"
#include "cli/filter/values.h"

struct template_part;

struct template
{
    const char *name; /* for messages: NAME:LINE */
    bool is_env;      /* reject values with line breaks; set after parsing */
    bool has_filter;  /* a default is certainly a filter; do not publish the template */
    /* The first filter, or else the first doubtful placeholder; code 0: none. */
    struct err warning;
    struct template_part *parts; /* private */
    size_t n;                    /* private */
};

/* text, name and arena must outlive the template. Returns ERR_INVALID with the line
 * number for a syntax error. */
int template_parse(struct template *template, const char *name, struct slice text,
                   struct arena *arena, struct err *err);

/* Appends to out. Returns ERR_NOT_FOUND for a missing key, ERR_TOO_BIG if out is full, or
 * the error of values_find. */
int template_render(const struct template *template, struct values *values,
                    const char *host, struct buf *out, struct err *err);

#endif
