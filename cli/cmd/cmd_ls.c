/* kvctl ls: lists keys as if slashes separated directories.
 *
 * Keys are read in pages at one revision. When a page ends inside a directory that is not
 * expanded, the next page begins after that directory. The cost therefore depends on the
 * number of lines printed, not on the number of keys. */
#include <stdlib.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/prefix.h"
#include "cli/command.h"
#include "cli/denial.h"
#include "cli/files/layout.h"
#include "cli/history/at_option.h"
#include "cli/pages.h"
#include "cli/permissions.h"
#include "cli/print/print_ops.h"

/* Reading so many keys costs about as much as one more request. */
#define KEYS_PER_REQUEST 64

struct options {
    bool tree;
    bool readable;
    int64_t depth;
    int64_t rev;
    const char *at;
};

#define FIELD(name) offsetof(struct options, name)

static const struct option_spec specs[] = {
    {"tree", 0, OPTION_FLAG, FIELD(tree), NULL, "list all levels as an indented tree"},
    {"depth", 0, OPTION_NUMBER, FIELD(depth), "N", "list N levels as an indented tree"},
    {"rev", 0, OPTION_NUMBER, FIELD(rev), "N", "list the keys as of revision N"},
    {"at", 0, OPTION_TEXT, FIELD(at), "TIME", AT_OPTION_HELP},
    {"readable", 0, OPTION_FLAG, FIELD(readable), NULL,
     "list only the keys that you may read"},
};

static const struct options defaults = {.depth = INT64_MIN};

struct listing {
    struct printer *printer;
    struct coverage *readable; /* NULL without --readable */
    size_t prefix_len;
    int64_t depth;
    struct arena arena;
    struct slice last; /* the path of the last entry, in the arena */
    uint64_t entries;
    bool json;
};

/* `name` is the offset of the last component of the path. */
static void print_entry(struct listing *l, struct slice path, size_t name, int64_t level,
                        bool directory)
{
    struct printer *p = l->printer;

    if (l->entries++ == 0 && (l->json = print_json_open(p, NULL))) {
        json_name(&p->json, "entries");
        json_open_array(&p->json);
    }
    if (l->json) {
        json_open_object(&p->json);
        print_json_bytes(p, "key", "key_base64", api_bytes(path));
        json_name(&p->json, "directory");
        json_bool(&p->json, directory);
        json_close_object(&p->json);
    } else {
        name = level > 0 ? name : 0;
        fprintf(p->out, "%*s", (int)(2 * level), "");
        print_plain(p, api_bytes(slice_of(path.ptr + name, path.len - name)));
        fputc('\n', p->out);
    }
    arena_reset(&l->arena);
    l->last = arena_dup(&l->arena, path);
}

/* Prints the key and its new directories. Returns true if it is below the last level. */
static bool add_key(struct listing *l, struct slice key)
{
    size_t name = l->prefix_len;

    for (int64_t level = 0; level < l->depth; level++) {
        const uint8_t *slash = memchr(key.ptr + name, '/', key.len - name);
        struct slice directory;

        if (slash == NULL) {
            if (name < key.len || level == 0) {
                print_entry(l, key, name, level, false);
            }
            return false;
        }
        directory = slice_of(key.ptr, (size_t)(slash + 1 - key.ptr));
        if (!slice_starts_with(l->last, directory)) {
            print_entry(l, directory, name, level, true);
        }
        name = directory.len;
    }
    return true;
}

static bool is_past_end(ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
    return !slice_eq(api_slice(range_end), slice_of("", 1)) &&
           slice_cmp(api_slice(key), api_slice(range_end)) >= 0;
}

/* Sets range->revision to the revision that was listed. */
static int list(struct listing *l, struct client *client,
                Etcdserverpb__RangeRequest *range, struct err *err)
{
    const Etcdserverpb__RangeResponse *page;
    struct pages pages;
    int rc;

    pages_open(&pages, client, range);
    while ((rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        uint64_t before = l->entries;
        bool hidden = false;

        if (range->revision == 0 && page->header != NULL) {
            range->revision = page->header->revision;
        }
        for (size_t i = 0; i < page->n_kvs; i++) {
            hidden = add_key(l, api_slice(page->kvs[i]->key));
        }
        if (hidden) {
            struct key_range directory = key_range_of_prefix(l->last, &l->arena);
            uint64_t entries = l->entries > before ? l->entries - before : 1;

            if (is_past_end(directory.range_end, range->range_end)) {
                break; /* a permission can end inside a directory */
            }
            pages_skip_to(&pages, api_slice(directory.range_end),
                          (int64_t)entries * KEYS_PER_REQUEST);
        }
    }
    pages_close(&pages);
    return rc;
}

/* Lists the keys or their readable parts. All parts share the request's revision. */
static int list_parts(struct listing *l, struct session *session, struct key_range keys,
                      Etcdserverpb__RangeRequest *range, struct err *err)
{
    const struct key_range *parts = &keys;
    size_t n = 1;
    int rc = 0;

    if (l->readable != NULL) {
        parts = coverage_readable_ranges(l->readable, &keys, &session->arena, &n);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        range->key = parts[i].key;
        range->range_end = parts[i].range_end;
        rc = list(l, session_client(session), range, err);
    }
    return rc;
}

/* Lists the directory at path or, if there is none, the key. */
static int list_path(struct listing *l, struct session *session, struct slice path,
                     int64_t rev, struct err *err)
{
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    bool open = path.len > 0 && path.ptr[path.len - 1] != '/';
    struct slice prefix = open ? slice_join(path, slice_str("/"), &session->arena) : path;
    struct key_range keys = key_range_of_prefix(prefix, &session->arena);
    struct err ignored;
    int rc;

    range.revision = rev;
    range.keys_only = true;
    l->prefix_len = prefix.len;
    rc = list_parts(l, session, keys, &range, err);
    if (open && l->entries == 0 && (rc == 0 || rc == ERR_REFUSED)) {
        /* A role may cover only the directory, or only the key. */
        struct key_range key = {.key = api_bytes(path)};
        int key_rc;

        l->prefix_len = path.len;
        key_rc = list_parts(l, session, key, &range, rc == 0 ? err : &ignored);
        if (rc != 0) {
            denial_record_read(session, keys, err); /* err is about the directory */
        }
        rc = l->entries > 0 || rc == 0 ? key_rc : rc;
    }
    return rc;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct options *options = values;
    const char *path = n_args > 0 ? args[0] : "";
    struct listing l = {.printer = &session->printer,
                        .depth = options->depth,
                        .arena = {.max = LIMIT_CLIENT_ARENA}};
    int64_t rev = options->rev;
    struct coverage readable = {0};
    enum exit_code code;

    if (l.depth == defaults.depth) {
        l.depth = options->tree ? INT64_MAX : 1;
    }
    if (l.depth < 1 || rev < 0) {
        return command_fail(err, EXIT_ARGUMENTS, "--depth and --rev must be at least 1");
    }
    code = at_option_take(session, options->at, &rev, err);
    if (code == EXIT_OK && options->readable) {
        l.readable = &readable;
        code = exit_code_of(
            permissions_readable(session, session_client(session), &readable, err));
    }
    if (code == EXIT_OK) {
        code = exit_code_of(list_path(&l, session, slice_str(path), rev, err));
    }
    arena_close(&l.arena);
    if (code != EXIT_OK && !options->readable) {
        permissions_suggest_readable(err);
    }
    if (code == EXIT_OK && l.entries == 0 && options->readable) {
        return command_fail(err, EXIT_CONDITION, "there are no readable keys%s%s",
                            *path != '\0' ? " at " : "", path);
    }
    if (code == EXIT_OK && l.entries == 0) {
        return *path == '\0' ? command_fail(err, EXIT_CONDITION, "there are no keys")
                             : command_fail(err, EXIT_CONDITION,
                                            "no such key or directory: \"%s\"", path);
    }
    if (code == EXIT_OK && l.json) {
        json_close_array(&session->printer.json);
        print_json_close(&session->printer);
    }
    return code;
}

const struct command command_ls = {
    .name = "ls",
    .args = "[PREFIX]",
    .summary = "list keys as directories, one level or as a tree",
    .details =
        "Treats slashes as directory separators and lists the keys and\n"
        "directories directly under PREFIX/, at one revision. Directories end\n"
        "with a slash; their contents are skipped, however large. Exits with code\n"
        "4 if PREFIX is neither a directory nor a key.\n\n"
        "You need read permission on the whole directory, unless you pass\n"
        "--readable.\n\n"
        "Examples:\n"
        "  kvctl ls /app\n"
        "  kvctl ls / --depth 2\n"
        "  kvctl ls / --readable\n",
    .output = OUTPUT_NO_TABLE,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .defaults = &defaults,
    .options_size = sizeof(struct options),
    .args_max = 1,
    .run = run,
};
