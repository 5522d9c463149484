/* Happy path: get the lease, perhaps that of an earlier run; put the report; renew
 * the lease with each new one, and now and then. Whatever fails is tried again: a host
 * works without it, too. */
#include "cli/files/hosts_report.h"

#include <jansson.h>
#include <openssl/sha.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/files/layout.h"
#include "cli/lib/kvd_parts.h"
#include "cli/lib/refusal.h"

#define LEASE_S   (7 * 24 * 3600)
#define RENEW_MS  20000
#define RETRY_MS  5000 /* and up to twice as much, so that not all hosts come at once */
#define REMOVE_MS 1000
#define FLUSH_S   3

const char *const host_state_names[HOST_UNKNOWN] = {
    [HOST_RUNS] = "runs",
    [HOST_REFUSED] = "refused",
    [HOST_FAILED] = "failed",
    [HOST_WAITS] = "waits",
};

struct line {
    const char *prefix;
    char *key;
    bool written; /* only the thread looks, as at the next two */
    bool unreadable;
    int64_t rev; /* when it was written last; 0: not known */
    char *value; /* NULL: there is nothing to report yet */
    bool fresh;  /* it was not written yet */
};

struct hosts_report {
    struct kvd_client *client;
    struct kvd_client *scope; /* a part of it, to be canceled */
    void (*say)(void *owner, const char *text);
    void *owner;
    struct host host;
    pthread_t thread;
    int64_t lease; /* 0: none yet; only the thread looks */
    bool complained;
    bool shared; /* so was said */

    pthread_mutex_t mutex; /* of what follows */
    pthread_cond_t changed;
    struct line *lines; /* one for each layer, the lowest first */
    size_t n;
    bool fresh; /* one of them is */
    bool writing;
    bool rewrite; /* all of them, although they have not changed */
    bool closing;
};

/* The key in which the host itself is seen. */
static const char *main_key(const struct hosts_report *report)
{
    return report->lines[report->n - 1].key;
}

/* ---- the thread ---- */

/* Always the same one for a host: so a start after a crash, or a grant whose answer was
 * lost, leaves no other lease behind. */
static int64_t lease_id_of(const char *key)
{
    uint8_t hash[SHA256_DIGEST_LENGTH];
    uint64_t id;

    SHA256((const uint8_t *)key, strlen(key), hash);
    memcpy(&id, hash, sizeof(id));
    return (int64_t)(id >> 1 | 1);
}

static int take_lease(struct hosts_report *report, struct kvd_error *error)
{
    int64_t id = lease_id_of(main_key(report));
    int64_t ttl_s;
    int rc = kvd_lease_grant(report->scope, LEASE_S, id, &id, &ttl_s, error);

    if (rc == KVD_EXISTS) {
        rc = kvd_lease_renew(report->scope, id, &ttl_s, error);
    }
    report->lease = rc == 0 ? id : 0;
    return rc;
}

/* The lease is gone, and with it all that hung on it. */
static void forget_lease(struct hosts_report *report)
{
    report->lease = 0;
    for (size_t i = 0; i < report->n; i++) {
        report->lines[i].written = false;
    }
}

/* Was there something that is not from here? It is said once. */
static void look_for_others(struct hosts_report *report, struct line *line,
                            const struct kvd_result *written)
{
    if (line->rev > 0 && written->n_kvs == 1 &&
        written->kvs[0].mod_revision > line->rev && !report->shared) {
        char *text =
            mem_printf("Another process also reports as %s in %s: give each a unique "
                       "name (--name).",
                       report->host.name, line->key);

        report->say(report->owner, text);
        free(text);
        report->shared = true;
    }
    line->rev = written->revision;
}

/* What was there is asked for, which takes the right to read it. */
static int put_line(struct hosts_report *report, const struct line *line,
                    const char *value, struct kvd_result **written,
                    struct kvd_error *error)
{
    struct kvd_put_options options = {.lease = report->lease, .prev_kv = true};
    int rc = kvd_put(report->scope, kvd_str(line->key), kvd_str(value), &options, written,
                     error);

    if (rc == KVD_REFUSED) {
        options.prev_kv = false;
        rc = kvd_put(report->scope, kvd_str(line->key), kvd_str(value), &options, written,
                     error);
    }
    return rc;
}

static int write_line(struct hosts_report *report, struct line *line, const char *value)
{
    struct kvd_result *written = NULL;
    struct kvd_error error = {0};
    int rc = report->lease == 0 ? take_lease(report, &error) : 0;

    if (rc == 0) {
        rc = put_line(report, line, value, &written, &error);
    }
    line->written = rc == 0;
    if (rc == 0) {
        look_for_others(report, line, written);
        kvd_result_free(written);
    } else {
        line->rev = 0; /* it may have been written all the same */
    }
    if (rc == KVD_NOT_FOUND) {
        forget_lease(report); /* somebody revoked it */
    } else if (rc == KVD_REFUSED && !report->complained) {
        char *text = mem_printf("Cannot report this host's status in %s: %s", line->key,
                                error.text);

        report->say(report->owner, text);
        free(text);
        report->complained = true;
    }
    return rc;
}

/* What is to be written of a line; NULL: nothing is. To be freed. */
static char *take_value(struct hosts_report *report, struct line *line)
{
    char *value = NULL;

    pthread_mutex_lock(&report->mutex);
    if (line->value != NULL && (line->fresh || !line->written)) {
        value = mem_strdup(line->value);
        line->fresh = false;
    }
    pthread_mutex_unlock(&report->mutex);
    return value;
}

static int renew_lease(struct hosts_report *report)
{
    int64_t ttl_s;
    int rc = report->lease != 0
                 ? kvd_lease_renew(report->scope, report->lease, &ttl_s, NULL)
                 : 0;

    if (rc == KVD_NOT_FOUND) {
        forget_lease(report); /* the reports are written anew */
        return 0;
    }
    return rc;
}

/* A restore keeps the lease and brings back an older report, or none. A host that may not
 * read its report depends on hosts_report_rewrite. */
static void check_line(struct hosts_report *report, struct line *line)
{
    struct kvd_get_options options = {.keys_only = true};
    struct kvd_result *found;
    struct kvd_error error;

    if (!line->written || line->unreadable) {
        return;
    }
    if (kvd_get(report->scope, kvd_key(line->key), &options, &found, &error) != 0) {
        line->unreadable = refusal_in(error.text) == REFUSAL_PERMISSION_DENIED;
        return;
    }
    line->written = found->n_kvs == 1 && found->kvs[0].mod_revision >= line->rev;
    kvd_result_free(found);
}

static void check_lines(struct hosts_report *report)
{
    bool rewrite;

    pthread_mutex_lock(&report->mutex);
    rewrite = report->rewrite;
    report->rewrite = false;
    pthread_mutex_unlock(&report->mutex);
    for (size_t i = 0; i < report->n; i++) {
        report->lines[i].written &= !rewrite;
        check_line(report, &report->lines[i]);
    }
}

/* Renews the lease, also when there is news: who reports is seen to be in contact. Then
 * writes what is new. Returns the time until this is due again. */
static int64_t tell(struct hosts_report *report)
{
    int rc = renew_lease(report);

    if (rc == 0) {
        check_lines(report);
    }
    for (size_t i = 0; i < report->n && (rc == 0 || rc == KVD_REFUSED); i++) {
        char *value = take_value(report, &report->lines[i]);

        if (value != NULL) {
            rc = write_line(report, &report->lines[i], value);
            free(value);
        }
    }
    return rc == 0 || rc == KVD_REFUSED
               ? RENEW_MS
               : RETRY_MS + RETRY_MS / 100 * (int64_t)host_percentile(report->host.name);
}

/* With the mutex held: until there is something new, or it is time to renew. */
static void wait_for_news(struct hosts_report *report, int64_t wait_ms)
{
    struct timespec until;
    int rc = 0;

    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += wait_ms / 1000;
    while (rc == 0 && !report->closing && !report->fresh) {
        rc = pthread_cond_timedwait(&report->changed, &report->mutex, &until);
    }
}

static void *report_run(void *owner)
{
    struct hosts_report *report = owner;

    pthread_mutex_lock(&report->mutex);
    while (!report->closing) {
        int64_t wait_ms;

        report->fresh = false;
        report->writing = true;
        pthread_mutex_unlock(&report->mutex);
        wait_ms = tell(report);
        pthread_mutex_lock(&report->mutex);
        report->writing = false;
        pthread_cond_broadcast(&report->changed);
        wait_for_news(report, wait_ms);
    }
    pthread_mutex_unlock(&report->mutex);
    return NULL;
}

/* ---- what is said ---- */

static json_t *text_value(struct slice text)
{
    json_t *value = json_stringn(text.len > 0 ? (const char *)text.ptr : "", text.len);

    return value != NULL ? value : json_string("?"); /* of bytes that are no text */
}

struct host_news {
    struct slice release; /* id of the one that runs */
    struct slice wanted;
    struct slice trying; /* len 0: nothing */
    enum host_state state;
    const char *why;
};

static char *value_of(const struct host *host, const struct host_news *news)
{
    json_t *labels = json_array();
    json_t *value =
        json_pack("{s:o,s:o,s:s,s:o,s:o}", "release", text_value(news->release), "wanted",
                  text_value(news->wanted), "state", host_state_names[news->state], "why",
                  text_value(slice_str(news->why)), "labels", labels);
    char *text;

    for (size_t i = 0; i < host->n_labels; i++) {
        json_array_append_new(labels, json_string(host->labels[i]));
    }
    if (news->trying.len > 0) {
        json_object_set_new(value, "trying", text_value(news->trying));
    }
    text = json_dumps(value, JSON_COMPACT);
    CHECK(text != NULL);
    json_decref(value);
    return text;
}

static void set_line(struct hosts_report *report, struct line *line,
                     const struct host_news *news)
{
    char *value;

    if (line->value == NULL &&
        news->release.len + news->wanted.len + news->trying.len == 0) {
        return;
    }
    value = value_of(&report->host, news);
    if (line->value == NULL || strcmp(value, line->value) != 0) {
        line->fresh = report->fresh = true;
        pthread_cond_broadcast(&report->changed);
    }
    free(line->value);
    line->value = value;
}

/* A layer that is the same before and after is not the cause, unless all are. */
void hosts_report_set(struct hosts_report *report, const struct host_status *status)
{
    bool all = config_same_layers(status->wanted, status->now);

    pthread_mutex_lock(&report->mutex);
    for (size_t i = 0; i < report->n; i++) {
        struct line *line = &report->lines[i];
        struct host_news news = {.release = config_release_id(status->now, line->prefix),
                                 .wanted =
                                     config_release_id(status->wanted, line->prefix),
                                 .state = status->state,
                                 .why = status->why};

        if (status->trying != NULL) {
            news.trying = config_release_id(status->trying, line->prefix);
            news.trying.len = slice_eq(news.trying, news.release) ? 0 : news.trying.len;
        }
        if (!all && slice_eq(news.release, news.wanted)) {
            news.state = HOST_RUNS;
            news.why = "";
        }
        set_line(report, line, &news);
    }
    pthread_mutex_unlock(&report->mutex);
}

void hosts_report_rewrite(struct hosts_report *report)
{
    pthread_mutex_lock(&report->mutex);
    report->rewrite = report->fresh = true;
    pthread_cond_broadcast(&report->changed);
    pthread_mutex_unlock(&report->mutex);
}

void hosts_report_say(struct hosts_report *report, enum host_state state,
                      const struct config_version *now,
                      const struct config_version *wanted, const char *why)
{
    hosts_report_set(
        report,
        &(struct host_status){.state = state, .now = now, .wanted = wanted, .why = why});
}

/* ---- life ---- */

static int trimmed(const char *prefix)
{
    size_t len = strlen(prefix);

    while (len > 0 && prefix[len - 1] == '/') {
        len--;
    }
    return (int)len;
}

/* Two programs of a host may share a lower layer: there they are told apart by the prefix
 * of the highest one. */
static void name_lines(struct hosts_report *report, const char *const *prefixes)
{
    const char *top = prefixes[report->n - 1];
    const char *name = report->host.name;
    const char *rest = top + strspn(top, "/");

    for (size_t i = 0; i < report->n; i++) {
        const char *prefix = prefixes[i];

        report->lines[i].prefix = prefix;
        report->lines[i].key =
            prefix == top
                ? mem_printf("%.*s" HOSTS_FOLDER "%s", trimmed(prefix), prefix, name)
                : mem_printf("%.*s" HOSTS_FOLDER "%s/%.*s", trimmed(prefix), prefix, name,
                             trimmed(rest), rest);
    }
}

static void report_free(struct hosts_report *report)
{
    kvd_close(report->scope);
    pthread_mutex_destroy(&report->mutex);
    pthread_cond_destroy(&report->changed);
    for (size_t i = 0; i < report->n; i++) {
        free(report->lines[i].key);
        free(report->lines[i].value);
    }
    free(report->lines);
    free(report);
}

int hosts_report_open(struct kvd_client *client, const char *const *prefixes, size_t n,
                      const struct host *host, void (*say)(void *owner, const char *text),
                      void *owner, struct hosts_report **out, struct kvd_error *err)
{
    struct hosts_report *report = mem_zero(sizeof(*report));
    pthread_condattr_t attributes;
    int rc = kvd_scope(client, &report->scope, err);

    report->client = client;
    report->say = say;
    report->owner = owner;
    report->host = *host;
    report->lines = mem_zero(n * sizeof(*report->lines));
    report->n = n;
    name_lines(report, prefixes);
    pthread_mutex_init(&report->mutex, NULL);
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&report->changed, &attributes);
    pthread_condattr_destroy(&attributes);
    if (rc == 0 && pthread_create(&report->thread, NULL, report_run, report) != 0) {
        rc = kvd_fail(err, KVD_SYSTEM, "cannot start a thread");
    }
    if (rc != 0) {
        report_free(report);
        return rc;
    }
    *out = report;
    return 0;
}

/* The report goes with its lease. A cluster that is away forgets it by itself. */
static void remove_report(struct hosts_report *report)
{
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    struct client_request request = {
        .method = &client_lease_revoke, .message = &revoke.base, .timeout_ms = REMOVE_MS};
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    Etcdserverpb__LeaseRevokeResponse *res;
    bool said = false;

    for (size_t i = 0; i < report->n; i++) {
        said |= report->lines[i].value != NULL;
    }
    revoke.id =
        lease_id_of(main_key(report)); /* also when its grant was just cut short */
    if (said) {
        client_ask(kvd_inner(report->client), &request, &arena, &res, NULL);
    }
    arena_close(&arena);
}

void hosts_report_close(struct hosts_report *report, bool remove)
{
    struct timespec until;

    if (report == NULL) {
        return;
    }
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += FLUSH_S;
    pthread_mutex_lock(&report->mutex);
    while (!remove && (report->fresh || report->writing) &&
           pthread_cond_timedwait(&report->changed, &report->mutex, &until) == 0) {
    }
    report->closing = true;
    pthread_cond_broadcast(&report->changed);
    pthread_mutex_unlock(&report->mutex);
    kvd_cancel(report->scope);
    pthread_join(report->thread, NULL);
    if (remove) {
        remove_report(report);
    }
    report_free(report);
}
