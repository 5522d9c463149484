/* From the library's events to the printers' messages, and to commands. Happy path: print
 * the response, run the command for each event, note in the state file how far we are.
 *
 * What can fail: the command (its code is told, and the event is not noted as handled);
 * the state file; the watch itself. */
#include "cli/run/watch_run.h"
#include "cli/denial.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/memory_file.h"
#include "cli/command.h"
#include "cli/lib/refusal.h"
#include "cli/lib/socket.h"
#include "cli/pages.h"
#include "cli/print/pair.h"
#include "cli/print/print_ops.h"
#include "cli/requests.h"
#include "cli/run/child.h"
#include "cli/run/watch_env.h"
#include "cli/run/watch_history.h"

#define CONFIRM_PAUSE_MS 30000 /* after a failed attempt to move the anchor */

/* ---- the command line ---- */

static struct key_range range_of(struct watching *w)
{
    struct slice key = slice_of(w->keys.key.ptr, w->keys.key.len);
    struct key_range range = {.key = api_bytes(key)};

    switch (w->keys.span) {
    case KVD_PREFIX:
        return key_range_of_prefix(key, &w->session->arena);
    case KVD_FROM:
        range.range_end = key_range_of_prefix(slice_of(NULL, 0), NULL).range_end;
        break;
    case KVD_UNTIL:
        range.range_end = api_bytes(slice_of(w->keys.end.ptr, w->keys.end.len));
        break;
    case KVD_ONE:
        break;
    }
    return range;
}

static enum exit_code read_keys(struct watching *w, const struct watch_options *options,
                                const char **args, size_t n_args, struct err *err)
{
    struct key_range range;

    if (key_range_parse(slices_of_args(&w->session->arena, args, n_args), n_args,
                        options->prefix, options->from_key, &w->session->arena, &range,
                        err) != 0) {
        return EXIT_ARGUMENTS;
    }
    w->keys = (struct kvd_keys){.key = kvd_str(args[0])};
    if (options->prefix) {
        w->keys.span = KVD_PREFIX;
    } else if (options->from_key) {
        w->keys.span = KVD_FROM;
    } else if (n_args == 2 && args[1][0] != '\0') { /* as etcdctl has it */
        w->keys.span = KVD_UNTIL;
        w->keys.end = kvd_str(args[1]);
    }
    w->range = range_of(w);
    return EXIT_OK;
}

enum exit_code watching_open(struct watching *w, struct session *session,
                             const struct watch_options *options, const char **args,
                             size_t n_args, struct err *err)
{
    const char *filter = options->filter != NULL ? options->filter : "";

    *w = (struct watching){
        .session = session,
        .lock_fd = -1,
        .show_progress = options->progress_notify,
        .watch = {.start_revision = options->rev,
                  .prev_kv = options->prev_kv,
                  .no_puts = strcmp(filter, "put") == 0,
                  .no_deletes = strcmp(filter, "delete") == 0,
                  .progress = options->progress_notify},
    };
    arena_init(&w->arena, LIMIT_CLIENT_ARENA);
    if (*filter != '\0' && !w->watch.no_puts && !w->watch.no_deletes) {
        return command_fail(
            err, EXIT_ARGUMENTS,
            "--filter \"%s\": expected put or delete, the event type to omit", filter);
    }
    if (options->rev < 0) {
        return command_fail(err, EXIT_ARGUMENTS, "--rev must be at least 1");
    }
    return read_keys(w, options, args, n_args, err);
}

/* A saved position takes precedence over --rev, so the user cannot simply move on. */
enum exit_code watching_lost(const struct watching *w, const char *why, struct err *err)
{
    const char *advice = "read the keys again and watch from there, or use "
                         "--on-compacted reread";

    if (w->state != NULL) {
        advice = w->state->batched ? "run again with --on-compacted reread to deliver a "
                                     "new copy of the keys and continue from there"
                                   : "run again with --on-compacted reread to receive "
                                     "the current keys as puts and continue from there";
    }
    return command_fail(err, EXIT_COMPACTED, "%s; %s", why, advice);
}

enum exit_code watching_start(struct watching *w, struct kvd_watch **out, struct err *err)
{
    struct kvd_error error = {0};
    struct kvd_client *client;
    enum exit_code code = session_kvd(w->session, &client, err);
    int rc =
        code == EXIT_OK ? kvd_watch_open(client, w->keys, &w->watch, out, &error) : 0;

    if (rc == KVD_COMPACTED) {
        return watching_lost(w, error.text, err);
    }
    if (rc != 0) {
        code = session_kvd_exit_code(err_from_public(err, rc, &error));
        denial_record_read(w->session, w->range, err);
    }
    return code;
}

void watching_close(struct watching *w)
{
    arena_close(&w->arena);
}

/* ---- the command ---- */

static enum exit_code run_command(struct watching *w, const Mvccpb__Event *event,
                                  int64_t revision, struct err *err)
{
    struct watch_environment env;
    struct child_spec spec = {
        .argv = w->command, .env = env.all, .mask = w->mask, .stdin_fd = -1};
    struct child child = {0};
    int rc = watch_environment_open(&env, event, revision, err);

    if (rc == 0) {
        spec.stdin_fd = memory_file_open(api_slice(event->kv->value), false, err);
        rc = spec.stdin_fd < 0 ? spec.stdin_fd : 0;
    }
    if (rc == 0) {
        fflush(w->session->printer.out);
        rc = child_start(&child, &spec, err);
        close(spec.stdin_fd);
    }
    watch_environment_close(&env);
    if (rc != 0) {
        return child.exit_code != 0 ? (enum exit_code)child.exit_code : EXIT_ERROR;
    }
    child_wait(&child);
    if (child.exit_code != 0) {
        return command_fail(err, EXIT_ERROR,
                            "%s ended with %d, at %s %.*s of revision %" PRId64,
                            w->command[0], child.exit_code, event_type_name(event),
                            (int)event->kv->key.len, (const char *)event->kv->key.data,
                            event->kv->mod_revision);
    }
    return EXIT_OK;
}

/* ---- the state ---- */

enum exit_code watching_confirm(struct watching *w, struct timelines *timelines,
                                struct err *err)
{
    struct timelines unused = {0};
    int rc =
        w->state != NULL
            ? watch_history_confirm(w->state, session_client(w->session), w->range.key,
                                    timelines != NULL ? timelines : &unused, err)
            : 0;

    if (rc == ERR_STALE) {
        struct err why = *err;

        return watching_lost(w, why.text, err);
    }
    return exit_code_of(rc);
}

/* An anchor that cannot be moved stays valid, and the watch itself reports the cause. */
static enum exit_code note(struct watching *w, int64_t revision, int64_t events,
                           struct err *err)
{
    if (w->state == NULL) {
        return EXIT_OK;
    }
    if (revision + (events > 0) > w->state->anchor.revision &&
        clock_ms() >= w->confirm_ms &&
        watching_confirm(w, NULL, &(struct err){0}) != EXIT_OK) {
        w->confirm_ms = clock_ms() + CONFIRM_PAUSE_MS;
    }
    w->state->revision = revision;
    w->state->events = events;
    return exit_code_of(watch_state_write(w->state, err));
}

/* After the command for events[i]. */
static enum exit_code note_event(struct watching *w,
                                 const Etcdserverpb__WatchResponse *res, size_t i,
                                 int64_t before, struct err *err)
{
    int64_t revision = res->events[i]->kv->mod_revision;
    int64_t done = 1;

    if (i + 1 < res->n_events && res->events[i + 1]->kv->mod_revision != revision) {
        return note(w, revision, 0, err);
    }
    for (size_t k = i; k > 0 && res->events[k - 1]->kv->mod_revision == revision; k--) {
        done++;
    }
    /* Those that an earlier run had handled were taken out of the first revision. */
    done += done == (int64_t)i + 1 ? before : 0;
    return note(w, revision - 1, done, err);
}

/* ---- news ---- */

static Etcdserverpb__ResponseHeader *header_of(struct watching *w,
                                               const struct kvd_news *news)
{
    Etcdserverpb__ResponseHeader *header = arena_alloc(&w->arena, sizeof(*header));

    etcdserverpb__response_header__init(header);
    header->cluster_id = news->cluster_id;
    header->member_id = news->member_id;
    header->raft_term = news->raft_term;
    header->revision = news->store_revision;
    return header;
}

/* Skips what an earlier run has handled of the first revision: *skipped events. */
static Etcdserverpb__WatchResponse *response_of(struct watching *w,
                                                const struct kvd_news *news,
                                                size_t *skipped)
{
    Etcdserverpb__WatchResponse *res = arena_alloc(&w->arena, sizeof(*res));

    etcdserverpb__watch_response__init(res);
    res->header = header_of(w, news);
    res->events = arena_alloc(&w->arena, (news->n_events + 1) * sizeof(void *));
    *skipped = 0;
    for (size_t i = 0; i < news->n_events; i++) {
        const struct kvd_event *from = &news->events[i];
        Mvccpb__Event *event;

        if (w->state != NULL && w->state->events > (int64_t)*skipped &&
            from->kv.mod_revision == news->events[0].kv.mod_revision) {
            (*skipped)++;
            continue;
        }
        event = arena_alloc(&w->arena, sizeof(*event));
        mvccpb__event__init(event);
        event->type = from->deleted ? MVCCPB__EVENT__EVENT_TYPE__DELETE
                                    : MVCCPB__EVENT__EVENT_TYPE__PUT;
        event->kv = arena_alloc(&w->arena, sizeof(*event->kv));
        pair_of(&from->kv, event->kv);
        if (from->prev != NULL) {
            event->prev_kv = arena_alloc(&w->arena, sizeof(*event->prev_kv));
            pair_of(from->prev, event->prev_kv);
        }
        res->events[res->n_events++] = event;
    }
    return res;
}

static enum exit_code take_events(struct watching *w, const struct kvd_news *news,
                                  struct err *err)
{
    size_t skipped;
    Etcdserverpb__WatchResponse *res = response_of(w, news, &skipped);
    enum exit_code code = EXIT_OK;

    if (res->n_events > 0) {
        print_watch(&w->session->printer, res);
    }
    if (session_flush(w->session, err) != EXIT_OK) {
        return EXIT_ERROR;
    }
    for (size_t i = 0; w->command != NULL && i < res->n_events; i++) {
        code = run_command(w, res->events[i], res->header->revision, err);
        code = code == EXIT_OK ? note_event(w, res, i, (int64_t)skipped, err) : code;
        if (code != EXIT_OK) {
            return code;
        }
    }
    return note(w, news->revision, 0, err);
}

static enum exit_code take_progress(struct watching *w, const struct kvd_news *news,
                                    struct err *err)
{
    Etcdserverpb__WatchResponse res = ETCDSERVERPB__WATCH_RESPONSE__INIT;

    if (w->show_progress) {
        res.header = header_of(w, news);
        fprintf(w->session->printer.out, "progress notify: %" PRId64 "\n",
                news->revision);
        print_watch(&w->session->printer, &res);
        if (session_flush(w->session, err) != EXIT_OK) {
            return EXIT_ERROR;
        }
    }
    return note(w, news->revision, 0, err);
}

/* Scripts for etcdctl read the revision to resume at from a last response. */
static void print_compacted(struct watching *w, const struct kvd_news *news)
{
    Etcdserverpb__WatchResponse res = ETCDSERVERPB__WATCH_RESPONSE__INIT;

    res.header = header_of(w, news);
    res.compact_revision = news->compact_revision;
    res.canceled = true;
    print_watch(&w->session->printer, &res);
}

enum exit_code watching_take(struct watching *w, const struct kvd_news *news,
                             struct err *err)
{
    arena_reset(&w->arena);
    switch (news->kind) {
    case KVD_NEWS_EVENTS:
        return take_events(w, news, err);
    case KVD_NEWS_PROGRESS:
        return take_progress(w, news, err);
    case KVD_NEWS_DISCONNECTED:
        fprintf(stderr, "Connection lost: %s\n", news->error.text);
        return EXIT_OK;
    case KVD_NEWS_RESUMED:
        fprintf(stderr, "Reconnected; no event was missed.\n");
        return EXIT_OK;
    case KVD_NEWS_COMPACTED:
        if (w->session->printer.etcd) {
            print_compacted(w, news);
        }
        return watching_lost(w, news->error.text, err);
    case KVD_NEWS_ENDED:
        return session_kvd_exit_code(
            err_from_public(err, news->error.code, &news->error));
    }
    UNREACHABLE();
}

enum exit_code watching_idle(struct watching *w, int64_t revision, struct err *err)
{
    return w->state != NULL && revision > w->state->revision ? note(w, revision, 0, err)
                                                             : EXIT_OK;
}

/* ---- after a compaction ---- */

static enum exit_code take_page(struct watching *w,
                                const Etcdserverpb__RangeResponse *page, struct err *err)
{
    Etcdserverpb__WatchResponse res = ETCDSERVERPB__WATCH_RESPONSE__INIT;
    enum exit_code code;

    arena_reset(&w->arena);
    res.header = page->header;
    res.events = arena_alloc(&w->arena, (page->n_kvs + 1) * sizeof(void *));
    for (size_t i = 0; i < page->n_kvs; i++) {
        Mvccpb__Event *event = arena_alloc(&w->arena, sizeof(*event));

        mvccpb__event__init(event);
        event->kv = page->kvs[i];
        res.events[res.n_events++] = event;
    }
    print_watch(&w->session->printer, &res);
    code = session_flush(w->session, err);
    for (size_t i = 0; code == EXIT_OK && w->command != NULL && i < res.n_events; i++) {
        code = run_command(w, res.events[i], page->header->revision, err);
    }
    return code;
}

enum exit_code watching_reread(struct watching *w, struct err *err)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    const Etcdserverpb__RangeResponse *page;
    enum exit_code code = EXIT_OK;
    struct pages pages;
    int64_t revision = 0;
    int rc;

    if (w->state != NULL) {
        *w->state =
            (struct watch_state){.path = w->state->path, .watched = w->state->watched};
        code = watching_confirm(w, NULL, err);
    }
    if (code != EXIT_OK) {
        return code;
    }
    request.key = w->range.key;
    request.range_end = w->range.range_end;
    pages_open(&pages, session_client(w->session), &request);
    while ((rc = pages_next(&pages, &page, err)) == 0 && page != NULL &&
           code == EXIT_OK) {
        revision =
            revision == 0 && page->header != NULL ? page->header->revision : revision;
        code = take_page(w, page, err);
    }
    pages_close(&pages);
    code = rc != 0 ? exit_code_of(rc) : code;
    if (code == EXIT_OK) {
        w->watch.start_revision = revision + 1;
        code = note(w, revision, 0, err);
    }
    return code;
}
