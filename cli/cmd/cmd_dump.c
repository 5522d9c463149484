/* kvctl dump: prints a prefix at one revision, as JSON with one pair per line. The
 * closing brackets are written only after the last page, so kvctl load rejects a partial
 * dump. */
#include <inttypes.h>

#include "base/mem.h"
#include "cli/cmd/at_option.h"
#include "cli/command.h"
#include "cli/load/formats.h"
#include "cli/pages.h"
#include "cli/print/print_ops.h"

struct options {
    int64_t rev;
    const char *at;
};

static const struct option_spec specs[] = {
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
        fputs("warning: no key has this prefix; the dump is empty\n", stderr);
    }
    pages_close(&pages);
    return rc;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct options *options = values;
    struct key_range keys =
        key_range_of_prefix(slice_str(n_args > 0 ? args[0] : ""), &session->arena);
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    enum exit_code code;

    if (options->rev < 0) {
        return command_fail(err, EXIT_ARGUMENTS, "--rev must be at least 1");
    }
    range.key = keys.key;
    range.range_end = keys.range_end;
    range.revision = options->rev;
    code = at_option_take(session, options->at, &range.revision, err);
    return code == EXIT_OK ? exit_code_of(dump(session, &range, err)) : code;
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
        "Examples:\n"
        "  kvctl dump /app/ > app.json\n"
        "  kvctl --context prod dump /app/ | kvctl --context staging load -\n",
    .output = OUTPUT_NO_TABLE,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(struct options),
    .args_max = 1,
    .run = run,
};
