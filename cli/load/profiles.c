/* A recursive descent parser. As in Spring, & and | cannot be mixed without parentheses.
 */
#include "cli/load/profiles.h"

#include <ctype.h>

#include "cli/load/pairs.h"

struct parser {
    struct slice rest;
    const json_t *active;
    json_t *named;
    const char *problem;
};

static void skip(struct parser *p, size_t len)
{
    p->rest = slice_of(p->rest.ptr + len, p->rest.len - len);
}

/* Returns the next byte that is not white space, or 0 at the end. */
static int peek(struct parser *p)
{
    while (p->rest.len > 0 && isspace(p->rest.ptr[0])) {
        skip(p, 1);
    }
    return p->rest.len > 0 ? p->rest.ptr[0] : 0;
}

static bool take(struct parser *p, int byte)
{
    bool found = peek(p) == byte;

    skip(p, found);
    return found;
}

static void fail(struct parser *p, const char *problem)
{
    p->problem = p->problem != NULL ? p->problem : problem;
}

/* Returns whether the profile is active. */
static bool take_name(struct parser *p)
{
    int first = peek(p);
    const char *name = (const char *)p->rest.ptr;
    size_t len = 0;

    while (len < p->rest.len && !isspace(p->rest.ptr[len]) &&
           strchr("()&|!,", name[len]) == NULL) {
        len++;
    }
    if (len == 0) {
        fail(p, "a profile name is missing");
        return false;
    }
    if (memmem(name, len, "${", 2) != NULL || (first == '@' && name[len - 1] == '@')) {
        fail(p, "a profile is a placeholder; replace it with a name");
    } else if (memmem(name, len, "\xc2\xa0", 2) != NULL) {
        fail(p, "a profile name has a no-break space");
    }
    skip(p, len);
    json_object_setn_new_nocheck(p->named, name, len, json_true());
    return json_object_getn(p->active, name, len) != NULL;
}

static bool take_expression(struct parser *p, int depth);

static bool take_term(struct parser *p, int depth)
{
    bool value;

    if (depth > LOAD_DEPTH_MAX) {
        fail(p, "a profile expression is nested too deeply");
        return false;
    }
    if (take(p, '!')) {
        return !take_term(p, depth + 1);
    }
    if (!take(p, '(')) {
        return take_name(p);
    }
    value = take_expression(p, depth + 1);
    if (!take(p, ')')) {
        fail(p, "a profile expression lacks a closing parenthesis");
    }
    return value;
}

static bool take_expression(struct parser *p, int depth)
{
    bool value = take_term(p, depth);
    int sign = peek(p) == '&' ? '&' : '|';

    while (p->problem == NULL && take(p, sign)) {
        bool term = take_term(p, depth);

        value = sign == '&' ? value && term : value || term;
    }
    if (peek(p) == '&' || peek(p) == '|') {
        fail(p, "a profile expression needs parentheses to mix & and |");
    }
    return value;
}

static int finish(struct parser *p, struct err *err)
{
    peek(p);
    if (p->rest.len > 0) {
        fail(p, "profiles must be separated by commas");
    }
    return p->problem == NULL ? 0 : err_set(err, ERR_INVALID, "%s", p->problem);
}

int profiles_add(json_t *set, struct slice list, struct err *err)
{
    struct parser p = {.rest = list, .named = set};

    do {
        take_name(&p);
    } while (p.problem == NULL && take(&p, ','));
    return finish(&p, err);
}

int profiles_match(struct slice list, const json_t *active, json_t *named, bool *matches,
                   struct err *err)
{
    struct parser p = {.rest = list, .active = active, .named = named};

    do {
        *matches |= take_expression(&p, 0);
    } while (p.problem == NULL && take(&p, ','));
    return finish(&p, err);
}
