/* kvctl env: turns the keys of a folder into environment variables. It reads and checks
 * all keys at one revision, and only then prints them or runs a command with them. Errors
 * name a key but never its value, which may be secret. */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/command.h"
#include "cli/deferred_exec.h"
#include "cli/files/layout.h"
#include "cli/pages.h"
#include "cli/print/literal.h"
#include "cli/print/print_ops.h"
#include "cli/print/quote.h"
#include "cli/release/lock_state.h"
#include "cli/reload/variables.h"

#define SHOWN_KEY_MAX 120 /* bytes, so that the rest of an error still fits */

struct folder {
    struct slice base; /* "PREFIX/" */
    Etcdserverpb__ResponseHeader header;
    struct variables variables;
};

static int check_name(struct slice name, struct err *err)
{
    /* These would change the cluster, the login or the fence of a nested kvctl. */
    static const char *const reserved[] = {"KVD_", "KVCTL_", "ETCDCTL_"};

    for (size_t i = 0; i < ARRAY_LEN(reserved); i++) {
        if (slice_starts_with(name, slice_str(reserved[i]))) {
            return err_set(err, ERR_INVALID,
                           "names that begin with %s are reserved; rename the key",
                           reserved[i]);
        }
    }
    if (!variables_is_name(name)) {
        return err_set(
            err, ERR_INVALID,
            "a variable name consists of letters, digits and underscores, and "
            "does not begin with a digit; rename the key or use another prefix");
    }
    return 0;
}

static int add_key(struct folder *folder, const Mvccpb__KeyValue *kv, struct err *err)
{
    struct slice key = api_slice(kv->key);
    struct slice name;
    int rc;

    if (!slice_starts_with(key, folder->base)) {
        return err_set(err, ERR_CORRUPT, "the server returned a key outside the prefix");
    }
    if (lock_state_is_entry(key, kv->lease)) {
        return 0;
    }
    name = slice_of(key.ptr + folder->base.len, key.len - folder->base.len);
    rc = check_name(name, err);
    if (rc == 0) {
        rc = variables_append(&folder->variables, name, api_slice(kv->value), err);
    }
    if (rc != 0) {
        char *shown = quote_text(key, SHOWN_KEY_MAX);

        err_prefix(err, rc, "key %s", shown);
        free(shown);
    }
    return rc;
}

static int read_folder(struct folder *folder, struct session *session, struct err *err)
{
    struct key_range range = key_range_of_prefix(folder->base, &session->arena);
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    const Etcdserverpb__RangeResponse *page;
    struct pages pages;
    int rc = 0;

    request.key = range.key;
    request.range_end = range.range_end;
    pages_open(&pages, session_client(session), &request);
    while (rc == 0 && (rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        if (page->header != NULL) {
            folder->header = *page->header;
        }
        for (size_t i = 0; rc == 0 && i < page->n_kvs; i++) {
            rc = add_key(folder, page->kvs[i], err);
        }
    }
    pages_close(&pages);
    if (rc == 0 && folder->variables.n == 0) {
        return err_set(err, ERR_NOT_FOUND,
                       "no variables under \"%.*s\"; check the prefix",
                       (int)folder->base.len, (const char *)folder->base.ptr);
    }
    return rc;
}

static void print_export(struct printer *printer, struct slice name, struct slice value)
{
    struct buf word = BUF_SECRET(LIMIT_CLIENT_ARENA);
    int rc = literal_shell(&word, value);

    CHECK(rc == 0); /* variables_append has checked the value */
    fprintf(printer->out, "export %.*s=%.*s\n", (int)name.len, (const char *)name.ptr,
            (int)buf_len(&word), (const char *)buf_slice(&word).ptr);
    buf_close(&word);
}

static void print_object(struct printer *printer, struct slice name, struct slice value)
{
    json_open_object(&printer->json);
    json_name(&printer->json, "name");
    json_text(&printer->json, name);
    print_json_bytes(printer, "value", "value_base64", api_bytes(value));
    json_close_object(&printer->json);
}

static void print_folder(struct printer *printer, const struct folder *folder)
{
    bool json = print_json_open(printer, &folder->header);

    if (json) {
        json_name(&printer->json, "variables");
        json_open_array(&printer->json);
    }
    for (size_t i = 0; i < folder->variables.n; i++) {
        const char *item = folder->variables.items[i];
        struct slice name = slice_of(item, strcspn(item, "="));

        (json ? print_object : print_export)(printer, name,
                                             slice_str(item + name.len + 1));
    }
    if (json) {
        json_close_array(&printer->json);
        print_json_close(printer);
    }
}

static enum exit_code run(struct session *session, const void *options, const char **args,
                          size_t n_args, struct err *err)
{
    struct folder folder = {.header = ETCDSERVERPB__RESPONSE_HEADER__INIT};
    struct layout layout;
    int rc;

    (void)options;
    (void)n_args;
    if (*args[0] == '\0') {
        return command_fail(err, EXIT_ARGUMENTS, "PREFIX is empty: is the variable set?");
    }
    layout_name(&layout, args[0], &session->arena);
    folder.base = layout.base;
    rc = read_folder(&folder, session, err);
    if (rc == 0 && session->child != NULL) {
        deferred_exec_set(session->child, folder.variables.items, folder.variables.n);
        return EXIT_OK;
    }
    if (rc == 0) {
        print_folder(&session->printer, &folder);
    }
    variables_free(&folder.variables);
    return exit_code_of(rc);
}

const struct command command_env = {
    .name = "env",
    .args = "PREFIX [-- COMMAND ARGS...]",
    .summary = "run a command with keys as its environment variables",
    .details =
        "Reads the keys under PREFIX/ at one revision, and replaces kvctl with\n"
        "COMMAND. Each key becomes a variable, which overrides an inherited one.\n"
        "Lock entries are skipped. Without a command, it prints export statements\n"
        "for a shell.\n\n"
        "Exits with code 4 if there are no keys, and with code 3 if a key is not a\n"
        "valid variable or its name begins with KVD_, KVCTL_ or ETCDCTL_. Every user\n"
        "who may write under PREFIX/ controls the command, for example through\n"
        "LD_PRELOAD.\n\n"
        "Examples:\n"
        "  kvctl env /app/env -- ./server\n"
        "  exports=$(kvctl env /app/env) && eval \"$exports\"\n",
    .output = OUTPUT_NO_TABLE,
    .args_min = 1,
    .args_max = 1,
    .takes_child = true,
    .run = run,
};
