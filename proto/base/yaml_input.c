/* Checks the limits on tokens rather than events, because the parser reads all directives
 * of a document in one call. */
#include "base/yaml_input.h"

#include "base/check.h"

#define DIRECTIVES_MAX 16  /* of one document */
#define PREFIX_MAX     256 /* bytes that a directive adds to each tag */

struct counts {
    size_t blocks;
    size_t flows;
    size_t directives;
};

static void start(yaml_parser_t *parser, struct slice text)
{
    int ready = yaml_parser_initialize(parser);

    CHECK(ready == 1);
    /* libyaml aborts on the null pointer of an empty buffer. */
    yaml_parser_set_input_string(parser, text.len > 0 ? text.ptr : (const uint8_t *)"",
                                 text.len);
}

static int count(struct counts *counts, const yaml_token_t *token, struct err *err)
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

int yaml_input_open(yaml_parser_t *parser, struct slice text, size_t *line,
                    struct err *err)
{
    struct counts counts = {0};
    yaml_token_t token;
    bool ended = false;
    int rc = 0;

    start(parser, text);
    while (rc == 0 && !ended && yaml_parser_scan(parser, &token) == 1) {
        rc = count(&counts, &token, err);
        ended = token.type == YAML_STREAM_END_TOKEN;
        if (rc != 0) {
            *line = token.start_mark.line + 1;
        }
        yaml_token_delete(&token);
    }
    yaml_parser_delete(parser);
    if (rc == 0) {
        start(parser, text);
    }
    return rc;
}
