/* Checks the limits on tokens rather than events, because the parser reads all directives
 * of a document in one call. */
#include "base/yaml_input.h"

#include "base/check.h"
#include "base/minmax.h"

#define DIRECTIVES_MAX 16  /* of one document */
#define PREFIX_MAX     256 /* bytes that a directive adds to each tag */

static void start(yaml_parser_t *parser, struct slice text)
{
    int ready = yaml_parser_initialize(parser);

    CHECK(ready == 1);
    /* libyaml aborts on the null pointer of an empty buffer. */
    yaml_parser_set_input_string(parser, text.len > 0 ? text.ptr : (const uint8_t *)"",
                                 text.len);
}

static int count(struct yaml_counts *counts, const yaml_token_t *token, struct err *err)
{
    switch (token->type) {
    case YAML_BLOCK_SEQUENCE_START_TOKEN:
    case YAML_BLOCK_MAPPING_START_TOKEN:
        counts->blocks++;
        break;
    case YAML_BLOCK_END_TOKEN:
        counts->blocks--;
        break;
    case YAML_FLOW_SEQUENCE_START_TOKEN:
    case YAML_FLOW_MAPPING_START_TOKEN:
        counts->flows++;
        break;
    case YAML_FLOW_SEQUENCE_END_TOKEN:
    case YAML_FLOW_MAPPING_END_TOKEN:
        counts->flows -= counts->flows > 0;
        break;
    case YAML_DOCUMENT_START_TOKEN:
        counts->directives = 0;
        break;
    case YAML_TAG_DIRECTIVE_TOKEN:
        if (++counts->directives > DIRECTIVES_MAX ||
            strlen((const char *)token->data.tag_directive.prefix) > PREFIX_MAX) {
            return err_set(err, ERR_TOO_BIG,
                           "more than %d %%TAG directives, or one of over %d bytes",
                           DIRECTIVES_MAX, PREFIX_MAX);
        }
        break;
    default:
        break;
    }
    if (counts->blocks + counts->flows > YAML_INPUT_DEPTH_MAX) {
        return err_set(err, ERR_TOO_BIG, "more than %d levels of nesting",
                       YAML_INPUT_DEPTH_MAX);
    }
    return 0;
}

/* Checks the tokens that begin before that byte. A token's index counts characters, so
 * it is never ahead of its offset. */
static int check_until(struct yaml_stream *stream, size_t offset)
{
    while (stream->refusal.code == 0 && stream->checked < offset) {
        yaml_token_t token;

        if (yaml_parser_scan(&stream->scanner, &token) != 1 ||
            token.type == YAML_STREAM_END_TOKEN) {
            stream->checked = SIZE_MAX; /* the parser ends here too */
            break;
        }
        stream->checked = token.start_mark.index;
        if (count(&stream->counts, &token, &stream->refusal) != 0) {
            stream->line = token.start_mark.line + 1;
        }
        yaml_token_delete(&token);
    }
    return stream->refusal.code;
}

static int read_checked(void *owner, unsigned char *bytes, size_t room, size_t *len)
{
    struct yaml_stream *stream = owner;

    *len = u64_min(room, stream->text.len - stream->given);
    if (check_until(stream, stream->given + *len) != 0) {
        return 0;
    }
    if (*len > 0) {
        memcpy(bytes, stream->text.ptr + stream->given, *len);
    }
    stream->given += *len;
    return 1;
}

void yaml_stream_open(struct yaml_stream *stream, struct slice text)
{
    int ready;

    *stream = (struct yaml_stream){.text = text};
    start(&stream->scanner, text);
    ready = yaml_parser_initialize(&stream->parser);
    CHECK(ready == 1);
    yaml_parser_set_input(&stream->parser, read_checked, stream);
}

void yaml_stream_close(struct yaml_stream *stream)
{
    yaml_parser_delete(&stream->parser);
    yaml_parser_delete(&stream->scanner);
}

int yaml_input_open(yaml_parser_t *parser, struct slice text, size_t *line,
                    struct err *err)
{
    struct yaml_stream stream;
    int rc;

    yaml_stream_open(&stream, text);
    rc = check_until(&stream, SIZE_MAX);
    yaml_stream_close(&stream);
    if (rc != 0) {
        *line = stream.line;
        return err_set(err, rc, "%s", stream.refusal.text);
    }
    start(parser, text);
    return 0;
}
