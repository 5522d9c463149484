/* Builds a nested document from libyaml's events.
 *
 * An alias shares the node of its anchor. Each anchor records its size and height, so an
 * alias that would exceed a limit is rejected before anything is expanded. Names are the
 * exception: each mapping has its own copies, which are counted as they are made. */
#include "base/mem.h"
#include "base/minmax.h"
#include "base/yaml_input.h"
#include "cli/load/formats.h"
#include "cli/load/losses.h"
#include "cli/load/nested.h"
#include "cli/load/yaml_types.h"

struct reader {
    struct load_pairs *pairs;
    struct slice text;
    struct yaml_stream stream;
    yaml_event_t event;
    json_t *anchors;   /* by name: [node, values, height] */
    size_t deepest;    /* within the node being read */
    const char *alone; /* why an earlier document cannot be merged, or NULL */
};

#define NO_BREAK_SPACE "\xc2\xa0"
#define MEMBER_BYTES   64 /* that jansson needs besides the name */

/* libyaml does not name these causes, which an editor does not show. */
static const char *find_invisible(const struct reader *r)
{
    size_t line = 1;

    for (size_t i = 0; i < r->text.len && line <= r->pairs->line; i++) {
        const uint8_t *at = r->text.ptr + i;

        line += *at == '\n';
        if (line == r->pairs->line && *at == '\t') {
            return "; this line has a tab, but YAML is indented with spaces";
        }
        if (line == r->pairs->line && *at == '`' && (i == 0 || at[-1] == '\n')) {
            return "; remove the backticks";
        }
        if (line + 1 >= r->pairs->line && i > 0 &&
            memcmp(at - 1, NO_BREAK_SPACE, 2) == 0) {
            return "; this line or the one before has a no-break space";
        }
    }
    return "";
}

static int advance(struct reader *r, struct err *err)
{
    const yaml_parser_t *parser = &r->stream.parser;

    yaml_event_delete(&r->event);
    if (yaml_parser_parse(&r->stream.parser, &r->event) == 1) {
        r->pairs->line = r->event.start_mark.line + 1;
        return 0;
    }
    if (r->stream.refusal.code != 0) {
        r->pairs->line = r->stream.line;
        return err_set(err, ERR_TOO_BIG, "%s", r->stream.refusal.text);
    }
    if (parser->error == YAML_MEMORY_ERROR) {
        return err_set(err, ERR_IO, "out of memory; split the file, or raise the limit");
    }
    r->pairs->line = parser->error == YAML_READER_ERROR
                         ? load_line_at(r->text, parser->problem_offset)
                         : parser->problem_mark.line + 1;
    return err_set(err, ERR_INVALID, "invalid YAML: %s%s",
                   parser->problem != NULL ? parser->problem : "unknown error",
                   find_invisible(r));
}

static bool is_plain(const yaml_event_t *event, const char *text)
{
    return event->type == YAML_SCALAR_EVENT && event->data.scalar.tag == NULL &&
           event->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
           strcmp((const char *)event->data.scalar.value, text) == 0;
}

static bool is_null(const yaml_event_t *event)
{
    return is_plain(event, "") || is_plain(event, "~") || is_plain(event, "null") ||
           is_plain(event, "Null") || is_plain(event, "NULL");
}

/* Is it a number, boolean or date? */
static bool is_typed(const yaml_event_t *event)
{
    if (event->type != YAML_SCALAR_EVENT) {
        return false;
    }
    if (event->data.scalar.tag != NULL) {
        return strcmp((const char *)event->data.scalar.tag, YAML_STR_TAG) != 0;
    }
    return event->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
           yaml_text_is_typed((const char *)event->data.scalar.value);
}

/* Other tags, such as !!binary and !vault, ask for a conversion. */
static bool keeps_text(const char *tag)
{
    static const char *const tags[] = {YAML_STR_TAG,  YAML_INT_TAG,       YAML_FLOAT_TAG,
                                       YAML_BOOL_TAG, YAML_TIMESTAMP_TAG, YAML_SEQ_TAG,
                                       YAML_MAP_TAG};

    for (size_t i = 0; tag != NULL && i < ARRAY_LEN(tags); i++) {
        if (strcmp(tag, tags[i]) == 0) {
            return true;
        }
    }
    return tag == NULL;
}

static int read_node(struct reader *r, size_t depth, bool is_name, json_t **out,
                     struct err *err);

/* The value of "<<" is a mapping or a list of them, of which the first takes precedence.
 */
static int merge(struct load_pairs *pairs, json_t *object, json_t *from, struct err *err)
{
    size_t n = json_is_array(from) ? json_array_size(from) : 1;

    for (size_t i = 0; i < n; i++) {
        json_t *one = json_is_array(from) ? json_array_get(from, i) : from;
        const char *name;
        json_t *value;
        size_t len;

        if (!json_is_object(one)) {
            return err_set(err, ERR_INVALID, "<< needs a mapping or a list of mappings");
        }
        if ((nested_losses(pairs, one) & LOSS_NAME_TYPE) != 0) {
            nested_mark(pairs, object, pairs->line, LOSS_NAME_TYPE);
        }
        /* json_object_update_missing cuts a name at a zero byte. */
        json_object_keylen_foreach(one, name, len, value)
        {
            if (load_pairs_count_bytes(pairs, len + MEMBER_BYTES, err) != 0) {
                return ERR_TOO_BIG;
            }
            if (json_object_getn(object, name, len) == NULL) {
                json_object_setn(object, name, len, value);
            }
        }
    }
    return 0;
}

static int read_mapping(struct reader *r, size_t depth, json_t *object, struct err *err)
{
    json_t *merged = NULL;
    size_t merge_line = 0;
    int rc = advance(r, err);

    while (rc == 0 && r->event.type != YAML_MAPPING_END_EVENT) {
        bool merges = is_plain(&r->event, "<<");
        json_t *name = NULL;
        json_t *value = NULL;

        merge_line = merges ? r->pairs->line : merge_line;
        if (is_typed(&r->event) || is_null(&r->event)) {
            nested_mark(r->pairs, object, r->pairs->line, LOSS_NAME_TYPE);
        }
        rc = merges && merged != NULL
                 ? err_set(err, ERR_INVALID, "<< is repeated; write <<: [*a, *b]")
                 : read_node(r, depth + 1, true, &name, err);
        if (rc == 0 && r->event.type == YAML_ALIAS_EVENT) {
            rc = load_pairs_count_bytes(r->pairs, json_string_length(name), err);
        }
        rc = rc == 0 && !merges ? nested_check_name(r->pairs, object, name, err) : rc;
        rc = rc == 0 ? advance(r, err) : rc;
        rc =
            rc == 0 ? read_node(r, depth + 1, false, merges ? &merged : &value, err) : rc;
        if (rc == 0 && !merges) {
            json_object_setn(object, json_string_value(name), json_string_length(name),
                             value);
        }
        json_decref(name);
        json_decref(value);
        rc = rc == 0 ? advance(r, err) : rc;
    }
    if (rc == 0 && merged != NULL) {
        r->pairs->line = merge_line;
        rc = merge(r->pairs, object, merged, err);
    }
    json_decref(merged);
    return rc;
}

static int read_list(struct reader *r, size_t depth, json_t *array, struct err *err)
{
    int rc = advance(r, err);

    while (rc == 0 && r->event.type != YAML_SEQUENCE_END_EVENT) {
        json_t *item = NULL;

        rc = read_node(r, depth + 1, false, &item, err);
        json_array_append_new(array, item);
        rc = rc == 0 ? advance(r, err) : rc;
    }
    return rc;
}

static int read_alias(struct reader *r, size_t depth, json_t **out, struct err *err)
{
    const char *name = (const char *)r->event.data.alias.anchor;
    const json_t *anchor = json_object_get(r->anchors, name);

    if (anchor == NULL) {
        return err_set(err, ERR_INVALID,
                       "the alias has no anchor that ends before it; quote a value that "
                       "begins with *");
    }
    *out = json_incref(json_array_get(anchor, 0));
    depth += (size_t)json_integer_value(json_array_get(anchor, 2));
    r->deepest = u64_max(r->deepest, depth);
    return nested_count(r->pairs, (size_t)json_integer_value(json_array_get(anchor, 1)),
                        depth, err);
}

static int read_content(struct reader *r, size_t depth, bool is_name, json_t **out,
                        struct err *err)
{
    const yaml_event_t *event = &r->event;
    size_t line = r->pairs->line;
    int rc;

    if (event->type == YAML_SCALAR_EVENT) {
        const char *text = (const char *)event->data.scalar.value;

        if (is_plain(event, text) && (strstr(text, ":" NO_BREAK_SPACE) != NULL ||
                                      strncmp(text, NO_BREAK_SPACE, 2) == 0)) {
            load_warn(r->pairs, "YAML reads a no-break space as text, not as a space");
        }
        *out = json_stringn_nocheck(
            text, !is_name && is_null(event) ? 0 : event->data.scalar.length);
        if (!is_name && is_null(event)) {
            nested_mark(r->pairs, *out, line, LOSS_NULL);
        } else if (!is_name) {
            nested_mark_type(r->pairs, *out, !is_typed(event));
        }
        return 0;
    }
    *out = event->type == YAML_MAPPING_START_EVENT ? json_object() : json_array();
    rc = json_is_object(*out) ? read_mapping(r, depth, *out, err)
                              : read_list(r, depth, *out, err);
    nested_mark_collection(r->pairs, *out, line);
    return rc;
}

/* Reads from the current event to the node's last one. The caller releases *out, also
 * after a failure. */
static int read_node(struct reader *r, size_t depth, bool is_name, json_t **out,
                     struct err *err)
{
    /* The events of all nodes but aliases begin with the same two fields. */
    const char *label = (const char *)r->event.data.scalar.anchor;
    size_t before = r->pairs->values;
    size_t outer = r->deepest;
    json_t *name;
    int rc;

    if (r->event.type == YAML_ALIAS_EVENT) {
        return read_alias(r, depth, out, err);
    }
    if (!keeps_text((const char *)r->event.data.scalar.tag)) {
        return err_set(err, ERR_INVALID,
                       "this tag is not supported; quote a value that begins with !");
    }
    name = json_string(label); /* NULL without an anchor */
    json_object_del(r->anchors, label);
    r->deepest = depth;
    rc = nested_count(r->pairs, !is_name, depth, err);
    rc = rc == 0 ? read_content(r, depth, is_name, out, err) : rc;
    if (rc == 0 && name != NULL) {
        json_object_set_new(r->anchors, json_string_value(name),
                            json_pack("[OII]", *out,
                                      (json_int_t)u64_max(r->pairs->values - before, 1),
                                      (json_int_t)(r->deepest - depth)));
    }
    r->deepest = u64_max(r->deepest, outer);
    json_decref(name);
    return rc;
}

/* Returns why a document makes no sense when merged with others, or NULL. */
static const char *find_obstacle(const json_t *document)
{
    if (!json_is_object(document)) {
        return "documents can be merged only if each is a mapping";
    }
    if (json_object_get(document, "apiVersion") != NULL &&
        json_object_get(document, "kind") != NULL) {
        return "Kubernetes manifests cannot be merged";
    }
    return NULL;
}

static int read_document(struct reader *r, struct err *err)
{
    struct load_pairs *pairs = r->pairs;
    bool first = pairs->document == 0;
    json_t *document = NULL;
    int rc;

    pairs->document = pairs->line;
    json_object_clear(r->anchors);
    rc = read_node(r, 0, false, &document, err);
    r->alone = r->alone != NULL ? r->alone : find_obstacle(document);
    if (rc == 0 && !first && r->alone != NULL) {
        pairs->line = pairs->document;
        rc = err_set(err, ERR_INVALID,
                     "another document begins here, but %s; load each under a prefix of "
                     "its own, or store the file with kvctl import",
                     r->alone);
    }
    if (rc != 0) {
        err_prefix(err, rc, "%s, line %zu", pairs->path, pairs->line);
    } else {
        rc = nested_flatten(pairs, document, err);
    }
    json_decref(document);
    return rc;
}

int load_yaml(struct load_pairs *pairs, struct slice text, struct err *err)
{
    struct reader r = {.pairs = pairs, .text = text};
    int rc = 0;

    yaml_stream_open(&r.stream, text);
    r.anchors = json_object();
    while (rc == 0 && r.event.type != YAML_STREAM_END_EVENT) {
        rc = advance(&r, err);
        if (rc != 0) {
            err_prefix(err, rc, "%s, line %zu", pairs->path, pairs->line);
        } else if (r.event.type >= YAML_ALIAS_EVENT && !is_plain(&r.event, "")) {
            rc = read_document(&r, err); /* not a boundary, and not an empty document */
        }
    }
    yaml_event_delete(&r.event);
    yaml_stream_close(&r.stream);
    json_decref(r.anchors);
    return rc;
}
