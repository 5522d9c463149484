/* kvctl dump: prints a prefix at one revision, as JSON with one pair per line. The
 * closing brackets are written only after the last page, so kvctl load rejects a partial
 * dump. Nested YAML and JSON are printed only once all keys are read, because a part
 * of a YAML document is valid too. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/command.h"
#include "cli/files/layout.h"
#include "cli/history/at_option.h"
#include "cli/load/formats.h"
#include "cli/load/nested.h"
#include "cli/pages.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"

#define EMPTY "warning: no key has this prefix; the dump is empty\n"

struct options {
    const char *format;
    int64_t rev;
    const char *at;
};

static const struct option_spec specs[] = {
    {"format", 0, OPTION_TEXT, offsetof(struct options, format), "NAME",
     "kvctl (default), or yaml or json for a nested document"},
    {"rev", 0, OPTION_NUMBER, offsetof(struct options, rev), "N", "dump revision N"},
    {"at", 0, OPTION_TEXT, offsetof(struct options, at), "TIME", AT_OPTION_HELP},
};

static void write_pair(FILE *out, const Mvccpb__KeyValue *kv)
{
    struct printer p = {.out = out, .format = PRINT_JSON, .json = {.out = out}};

    json_open_object(&p.json);
    print_json_bytes(&p, "key", "key_base64", kv->key);
    print_json_bytes(&p, "value", "value_base64", kv->value);
    if (kv->lease != 0) {
        fprintf(out, ",\"lease_hex\":\"%" PRIx64 "\"", (uint64_t)kv->lease);
    }
    json_close_object(&p.json);
}

static int dump(struct session *session, const Etcdserverpb__RangeRequest *range,
                struct err *err)
{
    FILE *out = session->printer.out;
    const Etcdserverpb__RangeResponse *page;
    const char *separator = NULL;
    struct pages pages;
    int rc;

    pages_open(&pages, session_client(session), range);
    while ((rc = pages_next(&pages, &page, err)) == 0 && page != NULL && !ferror(out)) {
        if (separator == NULL) {
            fprintf(out, "{\"kvctl_dump\":%d,\"revision\":%" PRId64 ",\"kvs\":[",
                    LOAD_DUMP_VERSION,
                    range->revision > 0 || page->header == NULL ? range->revision
                                                                : page->header->revision);
            separator = "\n";
        }
        for (size_t i = 0; i < page->n_kvs; i++) {
            fputs(separator, out);
            write_pair(out, page->kvs[i]);
            separator = ",\n";
        }
    }
    if (rc == 0 && !ferror(out)) { /* main reports a failed write */
        fputs("\n]}\n", out);
    }
    if (rc == 0 && pages.seen == 0) {
        fputs(EMPTY, stderr);
    }
    pages_close(&pages);
    return rc;
}

static int add_nested(struct load_pairs *counts, json_t *document, size_t prefix_len,
                      const Mvccpb__KeyValue *kv, struct err *err)
{
    struct slice key = api_slice(kv->key);
    char *shown;

    if (kv->value.len == 0 && key.ptr[key.len - 1] == '/') {
        return 0; /* a folder key, as Consul has them */
    }
    if (nested_insert(counts, document, key, prefix_len, api_slice(kv->value), err) ==
        0) {
        return 0;
    }
    shown = plain_text(key, 100);
    err_prefix(err, ERR_INVALID, "only --format kvctl can hold the key %s", shown);
    free(shown);
    return ERR_INVALID;
}

static int dump_nested(struct session *session, const Etcdserverpb__RangeRequest *range,
                       enum load_format format, struct err *err)
{
    const Etcdserverpb__RangeResponse *page;
    struct buf text = BUF_INIT(SIZE_MAX / 2);
    json_t *document = json_object();
    struct load_pairs counts = {.values = 1};
    size_t leased = 0;
    struct pages pages;
    int rc = 0;

    pages_open(&pages, session_client(session), range);
    while (rc == 0 && (rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        for (size_t i = 0; rc == 0 && i < page->n_kvs; i++) {
            const Mvccpb__KeyValue *kv = page->kvs[i];

            leased += kv->lease != 0;
            rc = load_pairs_count_bytes(&counts, kv->key.len + kv->value.len, err);
            rc = rc == 0 ? add_nested(&counts, document, range->key.len, kv, err) : rc;
        }
    }
    if (rc == 0) {
        nested_write(&text, document, format);
        rc = buf_len(&text) <= LOAD_TEXT_MAX
                 ? 0
                 : err_set(err, ERR_TOO_BIG,
                           "kvctl load could not read a document of this size; use "
                           "--format kvctl");
    }
    if (rc == 0) {
        fwrite(buf_slice(&text).ptr, 1, buf_len(&text), session->printer.out);
    }
    if (rc == 0 && json_object_size(document) == 0) {
        fputs(EMPTY, stderr);
    } else if (rc == 0 && leased > 0) {
        fprintf(stderr, "warning: this format omits leases; keys with one: %zu\n",
                leased);
    }
    pages_close(&pages);
    json_decref(document);
    buf_close(&text);
    return rc;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct options *options = values;
    struct slice prefix = slice_str(n_args > 0 ? args[0] : "");
    enum load_format format = LOAD_KVCTL;
    struct key_range keys;
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    enum exit_code code;

    if (options->rev < 0) {
        return command_fail(err, EXIT_ARGUMENTS, "--rev must be at least 1");
    }
    if (options->format != NULL && (!load_format_parse(options->format, &format) ||
                                    (format != LOAD_KVCTL && format < LOAD_YAML))) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "--format: expected kvctl, yaml or json");
    }
    if (format != LOAD_KVCTL && prefix.len == 0) {
        return command_fail(err, EXIT_ARGUMENTS, "--format %s needs a PREFIX, such as /",
                            options->format);
    }
    if (format != LOAD_KVCTL && prefix.ptr[prefix.len - 1] != '/') {
        prefix = slice_join(prefix, slice_str("/"), &session->arena);
    }
    keys = key_range_of_prefix(prefix, &session->arena);
    range.key = keys.key;
    range.range_end = keys.range_end;
    range.revision = options->rev;
    code = at_option_take(session, options->at, &range.revision, err);
    if (code != EXIT_OK) {
        return code;
    }
    return exit_code_of(format == LOAD_KVCTL ? dump(session, &range, err)
                                             : dump_nested(session, &range, format, err));
}

const struct command command_dump = {
    .name = "dump",
    .args = "[PREFIX]",
    .summary = "print keys and values in the format of kvctl load",
    .details =
        "Prints all keys with the prefix, by default all keys, at one revision. The\n"
        "output is JSON with one key per line, and preserves every byte. It holds\n"
        "lease IDs, but no leases, history or users; for those, use kvctl\n"
        "snapshot save.\n\n"
        "--format yaml and --format json print the keys under PREFIX/ as a nested\n"
        "document, in which db/port is db: {port: 5432}. They fail for binary data.\n"
        "A slash that cannot separate two levels stays in the name.\n\n"
        "Examples:\n"
        "  kvctl dump /app --format yaml > app.yaml\n"
        "  kvctl dump /app/ > app.json\n"
        "  kvctl --context prod dump /app/ | kvctl --context staging load -\n",
    .output = OUTPUT_NO_TABLE,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct options),
    .args_max = 1,
    .run = run,
};
