/* --prune is kvctl recover --exact (exact.h) with a file as the earlier state. */
#include "cli/cmd/load_prune.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "cli/cmd/recover_command.h"
#include "cli/command.h"
#include "cli/history/exact.h"
#include "cli/load/list_order.h"
#include "cli/pages.h"
#include "cli/print/print_ops.h"
#include "cli/print/progress.h"
#include "cli/print/quote.h"
#include "cli/release/lock_lookup.h"

#define KEY_SHOWN     100
#define LEFTOVERS_MAX 100000 /* keys that are read for a warning, besides the file's */

static struct slice directory_of(struct session *session, const char *prefix)
{
    struct slice text = slice_str(prefix);

    return slice_ends_with(text, "/") ? text
                                      : slice_join(text, slice_str("/"), &session->arena);
}

static bool has_key(const struct load_pairs *pairs, struct slice key)
{
    size_t i = load_pairs_seek(pairs, key);

    return i < pairs->n && slice_eq(pairs->items[i].key, key);
}

/* A count of keys, for a message that names the first. */
struct tally {
    uint64_t n;
    char *first;
};

static void tally_add(struct tally *tally, struct slice key)
{
    if (tally->n++ == 0) {
        tally->first = plain_text(key, KEY_SHOWN);
    }
}

/* ---- without --prune ---- */

static bool is_in_list(struct slice key, size_t from)
{
    size_t index;

    for (size_t i = from; i <= key.len; i++) {
        if (i < key.len && key.ptr[i] != '/') {
            continue;
        }
        if (list_index(slice_of(key.ptr + from, i - from), &index)) {
            return true;
        }
        from = i + 1;
    }
    return false;
}

struct leftovers {
    struct tally listed;
    struct tally layout; /* named like the keys of releases */
    struct tally other;
    bool has_pointer, has_release;
};

static void add_leftover(struct leftovers *found, struct slice key, size_t prefix_len)
{
    if (exact_order_in_layout(
            slice_of(key.ptr + prefix_len - 1, key.len - prefix_len + 1))) {
        found->has_pointer |= guard_is_pointer(key);
        found->has_release |= !guard_is_pointer(key);
        tally_add(&found->layout, key);
    } else {
        tally_add(is_in_list(key, prefix_len) ? &found->listed : &found->other, key);
    }
}

static void warn_leftovers(const struct tally *tally, const char *kind, bool complete)
{
    if (tally->n > 0) {
        fprintf(stderr,
                "warning: %s that the file lacks stay in the cluster: %s%" PRIu64
                " (%s%s); --prune deletes them\n",
                kind, complete ? "" : "at least ", tally->n, tally->first,
                tally->n > 1 ? ", ..." : "");
    }
}

int load_warn_leftovers(struct session *session, const struct load_command *options,
                        const struct load_pairs *pairs, struct err *err)
{
    const Etcdserverpb__RangeResponse *page = NULL;
    struct leftovers found = {0};
    struct slice directory;
    struct pages pages;
    size_t seen = 0;
    int rc = 0;

    if (pairs->format < LOAD_ENV) {
        return 0;
    }
    directory = directory_of(session, options->file.prefix);
    pages_open_keys(&pages, session_client(session), directory, 0, &session->arena);
    while (rc == 0 && seen < pairs->n + LEFTOVERS_MAX &&
           (rc = pages_next(&pages, &page, err)) == 0 && page != NULL) {
        struct lock_lookup lookup = {.client = session_client(session)};

        for (size_t i = 0; rc == 0 && i < page->n_kvs; i++) {
            struct slice key = api_slice(page->kvs[i]->key);
            enum lock_state state;

            if (page->kvs[i]->lease != 0 || has_key(pairs, key)) {
                continue;
            }
            rc = lock_lookup_listed(&lookup, page, i, &state, err);
            if (rc == 0 && state == LOCK_STATE_NONE) {
                add_leftover(&found, key, directory.len);
            }
        }
        lock_lookup_close(&lookup);
        seen += page->n_kvs;
    }
    warn_leftovers(&found.listed, "items and fields of lists", page == NULL);
    warn_leftovers(&found.other, "keys", page == NULL);
    if (!found.has_pointer || !found.has_release) { /* --prune refuses real releases */
        warn_leftovers(&found.layout, "keys", page == NULL);
    }
    if (rc == ERR_REFUSED) {
        fprintf(stderr, "warning: cannot look for keys that the file lacks: %s\n",
                err->text);
        rc = 0;
    }
    pages_close(&pages);
    free(found.listed.first);
    free(found.layout.first);
    free(found.other.first);
    return rc;
}

/* ---- with --prune ---- */

static const struct {
    const char *field;   /* in JSON */
    const char *action;  /* in the list of a dry run; NULL: not listed */
    const char *summary; /* after the count */
} actions[EXACT_NACTIONS] = {
    [EXACT_CREATE] = {"created", "create", "created"},
    [EXACT_OVERWRITE] = {"overwritten", "overwrite", "overwritten"},
    [EXACT_DELETE] = {"deleted", "delete", "deleted"},
    [EXACT_UNCHANGED] = {"unchanged", NULL, "unchanged"},
    [EXACT_LEASED] = {"leased", "skip", "with a lease skipped"},
    [EXACT_LOCK] = {"locks", "skip-lock", "lock or election entries skipped"},
    [EXACT_RECORD] = {"records", "skip", "records of kvd or kvctl skipped"},
};

struct job {
    struct session *session;
    const struct load_command *options;
    const struct load_pairs *pairs;
    struct exact exact;
    struct tally skipped; /* keys of the file */
    bool listing;
    const char *phase;
    struct progress progress;
};

static int read_pairs(void *owner, Etcdserverpb__RangeRequest request,
                      struct arena *arena, Etcdserverpb__RangeResponse **out,
                      struct err *err)
{
    const struct load_pairs *pairs = ((const struct job *)owner)->pairs;
    size_t from = load_pairs_seek(pairs, api_slice(request.key));
    size_t to = load_pairs_seek(pairs, api_slice(request.range_end));
    size_t n = u64_min(to - from, (uint64_t)request.limit);
    Mvccpb__KeyValue *kvs = arena_alloc(arena, (n + 1) * sizeof(*kvs));
    Etcdserverpb__RangeResponse *page = arena_alloc(arena, sizeof(*page));

    etcdserverpb__range_response__init(page);
    page->kvs = arena_alloc(arena, (n + 1) * sizeof(void *));
    page->n_kvs = n;
    page->more = from + n < to;
    for (size_t i = 0; i < n; i++) {
        const struct load_pair *pair = &pairs->items[from + i];

        mvccpb__key_value__init(&kvs[i]);
        kvs[i].key = api_bytes(pair->key);
        kvs[i].value = api_bytes(pair->value);
        kvs[i].lease = pair->lease;
        page->kvs[i] = &kvs[i];
    }
    *out = page;
    return 0;
}

static void on_key(void *owner, const struct exact_change *change)
{
    struct job *job = owner;
    struct printer *p = &job->session->printer;

    if ((change->action == EXACT_LEASED || change->action == EXACT_RECORD) &&
        has_key(job->pairs, change->key)) {
        tally_add(&job->skipped, change->key);
    }
    if (job->listing && actions[change->action].action != NULL) {
        fprintf(p->out, "%-9s ", actions[change->action].action);
        print_plain(p, api_bytes(change->key));
        fputc('\n', p->out);
    }
}

static void on_progress(void *owner, const char *phase, uint64_t done, uint64_t total)
{
    struct job *job = owner;

    if (job->listing) {
        return;
    }
    if (job->phase == NULL || strcmp(job->phase, phase) != 0) {
        progress_stop(&job->progress);
        progress_start(&job->progress, phase, total > 0 ? total : job->pairs->n);
        job->progress.unit = "keys";
        job->phase = phase;
    }
    job->progress.total = u64_max(job->progress.total, done);
    progress_show(&job->progress, done);
}

static void print_summary(const struct job *job)
{
    const uint64_t *counts = job->exact.first.counts;
    struct printer *p = &job->session->printer;
    const char *separator = ":";

    if (print_json_open(p, NULL)) {
        json_name(&p->json, "dry_run");
        json_bool(&p->json, job->options->dry_run);
        for (size_t i = 0; i < EXACT_NACTIONS; i++) {
            json_name(&p->json, actions[i].field);
            json_uint(&p->json, counts[i]);
        }
        print_json_close(p);
        return;
    }
    fprintf(p->out, "%s %" PRIu64 " of %zu key%s",
            job->options->dry_run ? "would write" : "wrote",
            counts[EXACT_CREATE] + counts[EXACT_OVERWRITE], job->pairs->n,
            job->pairs->n == 1 ? "" : "s");
    for (size_t i = 0; i < EXACT_NACTIONS; i++) {
        if (counts[i] > 0) {
            fprintf(p->out, "%s %" PRIu64 " %s", separator, counts[i],
                    actions[i].summary);
            separator = ",";
        }
    }
    fputc('\n', p->out);
}

/* A warning, such as that of a mistyped profile, may mean that the wrong keys go. */
static void print_revert(const struct job *job)
{
    char *command;

    if (!job->pairs->has_warned || job->exact.first.counts[EXACT_DELETE] == 0) {
        return;
    }
    command =
        recover_command_revert(job->session, &job->exact, job->exact.first.revision);
    fprintf(stderr, "to revert: %s\n", command);
    free(command);
}

static enum exit_code run(struct job *job, struct err *err)
{
    const struct load_command *options = job->options;
    bool may_skip = options->leased != NULL && strcmp(options->leased, "skip") == 0;
    enum exit_code code = session_kvd_exit_code(exact_prepare(&job->exact, err));

    progress_stop(&job->progress);
    if (code == EXIT_OK && job->skipped.n > 0 && !may_skip) {
        code = command_fail(err, EXIT_CONDITION,
                            "--prune changes no leased keys or records of kvd, but the "
                            "file has %" PRIu64 " (%s%s); use --leased-keys skip",
                            job->skipped.n, job->skipped.first,
                            job->skipped.n > 1 ? ", ..." : "");
    }
    if (code != EXIT_OK) {
        err_prefix(err, err->code, "nothing was written");
        return code;
    }
    if (!options->dry_run) {
        print_revert(job);
        code = session_kvd_exit_code(exact_apply(&job->exact, err));
        progress_stop(&job->progress);
    }
    if (code != EXIT_OK) {
        err_prefix(err, err->code,
                   "incomplete; the command can be repeated once the cause is fixed");
        return code;
    }
    if (job->exact.concurrent > 0) {
        fprintf(stderr,
                "warning: %" PRIu64 " concurrent writes of other clients were replaced\n",
                job->exact.concurrent);
    }
    print_summary(job);
    return EXIT_OK;
}

static bool has_permanent_key(const struct load_pairs *pairs)
{
    for (size_t i = 0; i < pairs->n; i++) {
        if (pairs->items[i].lease == 0) {
            return true;
        }
    }
    return false;
}

static bool repeats_prefix(struct slice key, struct slice directory)
{
    size_t skip = directory.len - (directory.ptr[0] == '/');

    return slice_starts_with(slice_of(key.ptr + skip, key.len - skip), directory);
}

enum exit_code load_prune(struct session *session, const struct load_command *options,
                          const struct load_pairs *pairs, struct err *err)
{
    enum print_format format = session->printer.format;
    struct slice directory = directory_of(session, options->file.prefix);
    struct job job = {.session = session,
                      .options = options,
                      .pairs = pairs,
                      .listing = options->dry_run && format != PRINT_JSON &&
                                 format != PRINT_JSON_BASE64};
    struct recover_source source = {
        .session = session, .prefix = directory, .read = read_pairs, .owner = &job};
    enum exit_code code;

    if (!has_permanent_key(pairs)) {
        return command_fail(err, EXIT_INPUT,
                            "%s has no keys to store, so --prune would only delete; use "
                            "kvctl del --prefix",
                            pairs->path);
    }
    if (pairs->format < LOAD_ENV && options->file.strip_prefix == NULL &&
        repeats_prefix(pairs->items[0].key, directory)) {
        return command_fail(
            err, EXIT_ARGUMENTS,
            "the keys of %s already have the prefix, so --prune would move "
            "them; add --strip-prefix %s",
            pairs->path, options->file.prefix);
    }
    job.exact = (struct exact){.source = &source,
                               .target = directory,
                               .authored = true,
                               .ignore_releases = options->ignore_releases,
                               .list = on_key,
                               .progress = on_progress,
                               .owner = &job};
    code = session_kvd(session, &job.exact.client, err);
    if (code == EXIT_OK) {
        code = run(&job, err);
        exact_close(&job.exact);
    }
    (void)fflush(session->printer.out);
    free(job.skipped.first);
    return code;
}
