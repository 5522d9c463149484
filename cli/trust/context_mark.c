/* Each context has its own file beside the contexts file, which older versions of kvctl
 * could not read with more fields; a login directory contains its own. The file lists the
 * endpoints at which the recovered cluster has answered. A command that uses none of them
 * has chosen another cluster on purpose, and is not restricted. Only the context's own
 * endpoints can change the file, so a test copy that is named with --endpoints never
 * does. */
#include "cli/context_mark.h"

#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/context_file.h"
#include "cli/session.h"
#include "cli/trust/credentials.h"
#include "cli/trust/endpoint_list.h"
#include "cli/trust/locked_dir.h"

#define ASK_MS 1000

/* A recovery advances the revision beyond this, so commands for other clusters cost no
 * further request. Only snapshot restore can stay below it. Its new cluster ID shows
 * that, so a context without managed certificates stores the ID even with a rank of 0. */
#define RECOVERED_REVISION INT64_C(1000000000)

struct context_mark {
    char *dir;
    char *name;
    char *remedy;
    char *endpoints; /* the context's own */
    char *domain;    /* the context's SRV domain if the command uses it, or "" */
    char *login_dir; /* that has the certificate; NULL unless it is managed */
    bool restricts;
    bool may_write;
    struct recovery_mark value;
    char seen_at[TOKEN_ENDPOINTS_MAX];
};

/* ---- the file ---- */

static bool is_own(const char *path)
{
    struct stat facts;

    return stat(path, &facts) == 0 && facts.st_uid == geteuid();
}

static bool is_writable(const char *path)
{
    char *copy = mem_strdup(path);
    bool writable = access(dirname(copy), W_OK) == 0;

    free(copy);
    return writable;
}

/* A missing or damaged file is no mark. */
static void load(struct context_mark *mark)
{
    struct buf text = BUF_INIT(MIB);
    char *seen_at = NULL;

    if (locked_dir_read(mark->dir, mark->name, &text, NULL) == 0) {
        seen_at = context_parse_mark(buf_slice(&text), mark->domain, &mark->value);
    }
    if (seen_at != NULL) {
        mark->seen_at[0] = '\0';
        endpoint_list_add(mark->seen_at, seen_at);
    }
    free(seen_at);
    buf_close(&text);
}

static void save(const struct context_mark *mark, const struct locked_dir *locked)
{
    const struct recovery_mark *value = &mark->value;
    json_t *root =
        json_pack("{s:I, s:I, s:I, s:I, s:s, s:s}", "origin", (json_int_t)value->origin,
                  "cluster", (json_int_t)value->cluster_id, "rank",
                  (json_int_t)value->rank, "revision", (json_int_t)value->revision,
                  "endpoints", mark->seen_at, "discovery-srv", mark->domain);
    char *text = json_dumps(root, JSON_INDENT(2));

    if (text != NULL) {
        (void)locked_dir_put(locked, mark->name, text, &(struct err){0});
    }
    free(text);
    json_decref(root);
}

void context_mark_forget(const char *context)
{
    char *contexts = contexts_path();

    if (contexts != NULL) {
        char *path = context_mark_path(contexts, context);

        unlink(path);
        free(path);
    }
    free(contexts);
}

/* ---- a command ---- */

static struct context_mark *mark_new(const char *path, const json_t *context,
                                     const struct settings *settings)
{
    struct context_mark *mark = mem_zero(sizeof(*mark));
    const char *endpoints = context_stored(context, "endpoints");
    char *file = context_mark_path(path, settings->context);
    const char *slash = strrchr(file, '/');
    bool discovers = settings->discovery_srv != NULL;

    mark->dir = mem_printf("%.*s", (int)(slash - file), file);
    mark->name = mem_strdup(slash + 1);
    mark->remedy = mem_printf("delete %s and run kvctl again", file);
    mark->endpoints = mem_strdup(endpoints != NULL ? endpoints : "");
    mark->domain = mem_strdup(discovers && context_has_address(context, settings)
                                  ? settings->discovery_srv
                                  : "");
    /* Under sudo, only a login directory gives new files to its owner. */
    mark->may_write =
        (is_own(path) || login_dir_is_named(settings->context)) && is_writable(path);
    mark->login_dir = credentials_dir_of(settings->cert);
    load(mark);
    if (mark->value.rank != 0 && mark->domain[0] == '\0' &&
        !endpoint_list_overlaps(mark->endpoints, mark->seen_at)) {
        unlink(file); /* the user has changed the context */
        mark->value = (struct recovery_mark){0};
        mark->seen_at[0] = '\0';
    }
    mark->restricts = discovers
                          ? mark->domain[0] != '\0'
                          : endpoint_list_overlaps(settings->endpoints, mark->seen_at);
    free(file);
    return mark;
}

struct context_mark *context_mark_new(const struct settings *settings)
{
    const char *name = settings->context;
    struct context_mark *mark = NULL;
    struct contexts contexts;

    if (name == NULL) {
        return NULL;
    }
    if (contexts_open_for(&contexts, &name, &(struct err){0}) == 0 &&
        contexts.path != NULL) {
        const json_t *context = json_object_get(contexts.all, name);

        mark = context != NULL ? mark_new(contexts.path, context, settings) : NULL;
    }
    contexts_close(&contexts);
    return mark;
}

void context_mark_free(struct context_mark *mark)
{
    if (mark != NULL) {
        free(mark->dir);
        free(mark->name);
        free(mark->remedy);
        free(mark->endpoints);
        free(mark->domain);
        free(mark->login_dir);
        free(mark);
    }
}

void context_mark_apply(const struct context_mark *mark, struct client *client)
{
    if (mark != NULL) {
        client_restrict(client, mark->restricts ? mark->value : (struct recovery_mark){0},
                        mark->remedy);
    }
}

bool context_mark_restricts(const struct context_mark *mark)
{
    return mark != NULL && mark->restricts && mark->value.rank != 0;
}

const char *context_mark_rejection(const struct context_mark *mark,
                                   const struct sighting *seen)
{
    return context_mark_restricts(mark) && recovery_mark_rejects(&mark->value, seen)
               ? mark->remedy
               : NULL;
}

/* ---- following a recovery ---- */

static bool is_context_endpoint(const struct context_mark *mark, const char *endpoint)
{
    return mark->domain[0] != '\0' || endpoint_list_overlaps(mark->endpoints, endpoint);
}

static bool is_recovery(const struct sighting *seen)
{
    return seen->rank != 0 && !seen->test_copy;
}

static bool is_new_id(const struct context_mark *mark, uint64_t cluster_id)
{
    return mark->login_dir == NULL && mark->value.rank == 0 && cluster_id != 0 &&
           cluster_id != mark->value.cluster_id;
}

/* Another process may have stored a newer recovery. */
static void store(struct context_mark *mark, const struct sighting *seen,
                  const char *endpoint)
{
    struct locked_dir locked;
    struct err ignored;

    if (locked_dir_create(mark->dir, &ignored) != 0) {
        return;
    }
    if (locked_dir_open(&locked, mark->dir, &ignored) == 0) {
        load(mark);
        if (!is_recovery(seen) && mark->value.rank == 0) {
            mark->value.cluster_id = seen->cluster_id;
            save(mark, &locked);
        } else if (is_recovery(seen) && !recovery_mark_rejects(&mark->value, seen)) {
            recovery_mark_follow(&mark->value, seen);
            endpoint_list_add(mark->seen_at, endpoint);
            save(mark, &locked);
        }
    }
    locked_dir_close(&locked);
}

/* A service that uses the context's --dir by its path cannot read this user's marks. */
static void store_in_login_dir(const struct context_mark *mark,
                               const struct sighting *seen, const char *endpoint)
{
    struct settings settings = settings_defaults;
    char *standard = credentials_dir(mark->name);
    struct context_mark *shared = NULL;

    settings.context = mark->login_dir;
    if (login_dir_is_named(mark->login_dir) && strcmp(mark->login_dir, mark->dir) != 0 &&
        !context_same_text(mark->login_dir, standard)) {
        shared = context_mark_new(&settings);
    }
    if (shared != NULL && is_context_endpoint(shared, endpoint)) {
        store(shared, seen, endpoint);
    }
    context_mark_free(shared);
    free(standard);
}

static bool is_stored(const struct context_mark *mark, int64_t rank, const char *endpoint)
{
    return rank == mark->value.rank && endpoint_list_overlaps(mark->seen_at, endpoint);
}

void context_mark_update(struct context_mark *mark, struct client *client,
                         const atomic_bool *canceled)
{
    Kvd__V1__ListTimelinesRequest message = KVD__V1__LIST_TIMELINES_REQUEST__INIT;
    struct client_request request = {.method = &client_list_timelines,
                                     .message = &message.base,
                                     .timeout_ms = ASK_MS,
                                     .patient = true,
                                     .canceled = canceled};
    const Kvd__V1__ListTimelinesResponse *res;
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    char endpoint[ENDPOINT_TEXT_MAX];
    struct cluster_identity known;

    if (mark == NULL || !mark->may_write) {
        return;
    }
    known = client_known(client);
    client_endpoint(client, endpoint);
    if (!is_context_endpoint(mark, endpoint) ||
        is_stored(mark, known.mark.rank, endpoint)) {
        return;
    }
    if (known.mark.rank == 0 && known.revision < RECOVERED_REVISION) {
        if (!is_new_id(mark, known.cluster_id)) {
            return;
        }
        if (mark->value.cluster_id == 0) { /* the context's first use */
            store(mark, &(struct sighting){.cluster_id = known.cluster_id}, endpoint);
            return;
        }
    }
    if (client_ask(client, &request, &arena, &res, &(struct err){0}) == 0) {
        struct sighting seen = sighting_of(res);

        client_endpoint(client, endpoint);
        if (is_context_endpoint(mark, endpoint) &&
            (is_recovery(&seen) ? !is_stored(mark, seen.rank, endpoint)
                                : is_new_id(mark, seen.cluster_id))) {
            store_in_login_dir(mark, &seen, endpoint);
            store(mark, &seen, endpoint);
        }
    }
    arena_close(&arena);
}
