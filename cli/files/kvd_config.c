/* In-memory configuration for programs that do not run under kvctl reload, with the same
 * following (config_follow.h), reports and backup.
 *
 * The follower thread reads each new version, calls accept, activates the version and
 * writes the backup. kvd_config_open waits for the first active version or for an
 * error. */
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"
#include "cli/files/config_follow.h"
#include "cli/files/config_install.h"
#include "cli/files/hosts_report.h"
#include "cli/files/memory_files.h"
#include "cli/lib/kvd_parts.h"

#define DEBOUNCE_MS 1000
#define FIRST_MS    1000 /* without a response by then, the backup is used */

struct kvd_config {
    struct kvd_client *client; /* a scope of the program's client */
    struct kvd_config_options options;
    const char **prefixes;
    const char **labels;
    struct host host;
    struct arena arena; /* holds the strings */
    struct config_follow *follow;
    struct hosts_report *report;
    struct config_install backup; /* thread only, like the next three */
    struct config_version active; /* the active version */
    bool unsaved;                 /* only the backup has failed in this round */
    struct err last_error;        /* suppresses repeated messages */

    pthread_mutex_t mutex; /* protects the fields below */
    pthread_cond_t changed;
    struct kvd_files *files; /* NULL: no version is active yet */
    struct err first;        /* why no version is active */
};

static void say(void *owner, const char *text)
{
    struct kvd_config *config = owner;

    if (config->options.say != NULL) {
        config->options.say(config->options.owner, text);
    }
}

/* ---- the thread ---- */

/* No version can be activated: makes kvd_config_open fail. */
static void fail_open(struct kvd_config *config, const struct err *why)
{
    pthread_mutex_lock(&config->mutex);
    config->first = *why;
    pthread_cond_broadcast(&config->changed);
    pthread_mutex_unlock(&config->mutex);
}

static bool has_files(struct kvd_config *config)
{
    bool has;

    pthread_mutex_lock(&config->mutex);
    has = config->files != NULL;
    pthread_mutex_unlock(&config->mutex);
    return has;
}

/* Calls the program's accept callback. */
static int call_accept(struct kvd_config *config, const struct kvd_files *files,
                       struct err *err)
{
    struct kvd_error why = {0};
    int rc = 0;

    if (config->options.accept == NULL) {
        return 0;
    }
    if (!kvd_callback_begin(config->client)) {
        return err_set(err, ERR_CANCELED, "the program has closed the client");
    }
    rc = config->options.accept(config->options.owner, files, &why);
    kvd_callback_end(config->client);
    return rc == 0 ? 0
                   : err_set(err, ERR_REFUSED, "%s",
                             why.text[0] != '\0' ? why.text : "the program refused it");
}

/* Reports an error once, although the operation is retried. */
static void report_error(struct kvd_config *config, const char *what,
                         const struct err *why)
{
    if (why->code != ERR_CANCELED && strcmp(why->text, config->last_error.text) != 0) {
        char *text = mem_printf("%s: %s", what, why->text);

        say(config, text);
        free(text);
        config->last_error = *why;
    }
}

static void activate(struct kvd_config *config, const struct config_version *version,
                     struct kvd_files *files)
{
    struct kvd_files *before;

    config->active = *version;
    config->last_error = (struct err){0};
    config_follow_in_place(config->follow, version);
    pthread_mutex_lock(&config->mutex);
    before = config->files;
    config->files = files;
    pthread_cond_broadcast(&config->changed);
    pthread_mutex_unlock(&config->mutex);
    kvd_files_free(before);
}

static int write_backup(struct kvd_config *config, const struct kvd_files *files,
                        struct err *err)
{
    struct config_install *backup = &config->backup;
    int rc;

    if (backup->swap.folder == NULL ||
        (backup->now.known && /* modes are irrelevant here */
         strcmp(backup->now.digest.sum, config->active.digest.sum) == 0)) {
        return 0;
    }
    rc = folder_swap_prepare(&backup->swap, err);
    rc = rc == 0 ? memory_files_write(files, backup->swap.next, err) : rc;
    rc = rc == 0 ? config_install_commit(backup, &config->active, false, err) : rc;
    if (rc != 0) {
        report_error(config, "The backup was not updated", err);
    }
    return rc;
}

/* Falls back to the backup while no version is active. */
static void use_backup(struct kvd_config *config, const struct config_version *refused,
                       const struct err *why)
{
    const struct config_install *backup = &config->backup;
    struct kvd_files *files;
    struct err err = *why;
    int64_t age_ms;

    if (!config_install_has_copy(backup, &age_ms) ||
        memory_files_read(backup->swap.folder, &backup->now, &files, &err) != 0) {
        fail_open(config, &err);
        return;
    }
    files->age_ms = age_ms > 0 ? age_ms : 1;
    if (call_accept(config, files, &err) != 0) {
        kvd_files_free(files);
        fail_open(config, &err);
        return;
    }
    activate(config, &backup->now, files);
    if (refused != NULL) {
        hosts_report_set_state(config->report, HOST_REFUSED, &config->active, refused,
                               why->text);
    }
}

static void refuse(struct kvd_config *config, const struct config_version *version,
                   const struct err *why)
{
    if (has_files(config)) {
        char *name = config_name(version, &config->active);
        char *what = mem_printf("Refused %s", name);

        hosts_report_set_state(config->report, HOST_REFUSED, &config->active, version,
                               why->text);
        report_error(config, what, why);
        free(what);
        free(name);
    } else {
        use_backup(config, version, why);
    }
}

static int on_take(void *owner, struct layers *layers, struct err *err)
{
    struct kvd_config *config = owner;
    struct config_version version = {0};
    struct kvd_files *files;
    struct err why;
    bool known; /* the same files, perhaps renamed: skip the accept callback */
    int rc;

    config_version_from_layers(&version, layers);
    rc = memory_files_load(layers, &version, &files, err);
    if (rc != 0) {
        return rc;
    }
    known = has_files(config) && config_same_files(&version, &config->active);
    if (!known && call_accept(config, files, &why) != 0) {
        refuse(config, &version, &why);
        kvd_files_free(files);
        return 0;
    }
    activate(config, &version, files);
    hosts_report_set_state(config->report, HOST_RUNS, &version, &version, "");
    rc = write_backup(config, files, err);
    config->unsaved = rc != 0;
    return rc; /* the follower retries */
}

static void on_fail(void *owner, const struct config_version *wanted,
                    const struct err *why)
{
    struct kvd_config *config = owner;
    bool unreachable = why->code == ERR_NETWORK || why->code == ERR_TIMEOUT;

    if (config->unsaved) {
        config->unsaved = false;
        return;
    }
    if (!has_files(config)) {
        use_backup(config, unreachable ? NULL : wanted, why);
        return;
    }
    report_error(config, "Keeping the current configuration", why);
    if (!unreachable && !config_is_damaged(wanted, &config->active, why->code)) {
        hosts_report_set_state(config->report, HOST_REFUSED, &config->active, wanted,
                               why->text);
    }
}

static void on_change(void *owner)
{
    (void)owner; /* a read in progress completes first */
}

/* ---- open and close ---- */

static const char **copy_texts(struct arena *arena, const char *const *texts, size_t n)
{
    const char **copies = arena_alloc(arena, (n + 1) * sizeof(*copies));

    for (size_t i = 0; i < n; i++) {
        copies[i] = arena_text(arena, texts[i]);
    }
    return copies;
}

static int check_options(const struct kvd_config_options *options, const char *name,
                         struct kvd_error *err)
{
    if (options->n_prefixes == 0 || options->n_prefixes > LAYERS_MAX ||
        options->n_labels > HOST_LABELS_MAX) {
        return kvd_fail(err, KVD_INVALID,
                        "%zu prefixes and %zu labels given; expected 1 to %d prefixes "
                        "and at most %d labels",
                        options->n_prefixes, options->n_labels, LAYERS_MAX,
                        HOST_LABELS_MAX);
    }
    for (size_t i = 0; i <= options->n_labels; i++) {
        const char *word = i < options->n_labels ? options->labels[i] : name;

        if (!host_word_valid(word)) {
            return kvd_fail(err, KVD_INVALID, "\"%s\" is not a valid host name or label",
                            word);
        }
    }
    return 0;
}

static void copy_options(struct kvd_config *config,
                         const struct kvd_config_options *options, const char *name)
{
    config->options = *options;
    config->prefixes = copy_texts(&config->arena, options->prefixes, options->n_prefixes);
    config->labels = copy_texts(&config->arena, options->labels, options->n_labels);
    config->host = (struct host){.name = arena_text(&config->arena, name),
                                 .labels = config->labels,
                                 .n_labels = options->n_labels};
}

static int start(struct kvd_config *config, struct kvd_error *err)
{
    static const struct config_events events = {
        .take = on_take, .fail = on_fail, .changed = on_change, .say = say};
    const struct kvd_config_options *options = &config->options;
    struct config_follow_options follow = {
        .client = config->client,
        .prefixes = config->prefixes,
        .n_prefixes = options->n_prefixes,
        .host = &config->host,
        .debounce_ms = options->debounce_ms > 0 ? options->debounce_ms : DEBOUNCE_MS,
        .events = &events,
        .owner = config,
    };
    int64_t age_ms;
    sigset_t all, before;
    int rc;

    follow.first_ms = config_install_has_copy(&config->backup, &age_ms) ? FIRST_MS : 0;
    sigfillset(&all); /* leave signals to the program */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    rc = hosts_report_open(config->client, config->prefixes, options->n_prefixes,
                           &config->host, say, config, &config->report, err);
    follow.report = config->report;
    rc =
        rc == 0 ? config_follow_open(&follow, &config->active, &config->follow, err) : rc;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return rc;
}

static int await_first(struct kvd_config *config, struct kvd_error *err)
{
    struct err why = {0};

    pthread_mutex_lock(&config->mutex);
    while (config->files == NULL && config->first.code == 0) {
        pthread_cond_wait(&config->changed, &config->mutex);
    }
    if (config->files == NULL) {
        why = config->first;
    }
    pthread_mutex_unlock(&config->mutex);
    return why.code != 0 ? kvd_fail(err, why.code, "%s", why.text) : 0;
}

int kvd_config_open(struct kvd_client *client, const struct kvd_config_options *options,
                    struct kvd_config **out, struct kvd_error *err)
{
    char own[HOST_NAME_MAX + 1] = "";
    const char *name = options->name != NULL ? options->name : own;
    struct kvd_config *config;
    struct err why = {0};
    int rc;

    gethostname(own, sizeof(own) - 1);
    rc = check_options(options, name, err);
    if (rc != 0) {
        return rc;
    }
    config = mem_zero(sizeof(*config));
    arena_init(&config->arena, LIMIT_CLIENT_ARENA);
    pthread_mutex_init(&config->mutex, NULL);
    pthread_cond_init(&config->changed, NULL);
    copy_options(config, options, name);
    rc = kvd_scope(client, &config->client, err);
    if (rc == 0 &&
        config_install_open_backup(&config->backup, options->backup, config->prefixes,
                                   options->n_prefixes, false, &why) != 0) {
        rc = kvd_fail_from(err, &why, NULL);
    }
    rc = rc == 0 ? start(config, err) : rc;
    rc = rc == 0 ? await_first(config, err) : rc;
    if (rc != 0) {
        kvd_config_close(config);
        return rc;
    }
    *out = config;
    return 0;
}

struct kvd_files *kvd_config_files(struct kvd_config *config)
{
    struct kvd_files *files;

    if (kvd_check_process(config->client, NULL) != 0) {
        return NULL;
    }
    pthread_mutex_lock(&config->mutex);
    files = memory_files_retain(config->files);
    pthread_mutex_unlock(&config->mutex);
    return files;
}

void kvd_config_close(struct kvd_config *config)
{
    if (config == NULL ||
        (config->client != NULL && kvd_check_process(config->client, NULL) != 0)) {
        return;
    }
    config_follow_close(config->follow);
    hosts_report_remove(config->report);
    config_install_close(&config->backup);
    kvd_files_free(config->files);
    kvd_close(config->client);
    pthread_mutex_destroy(&config->mutex);
    pthread_cond_destroy(&config->changed);
    arena_close(&config->arena);
    free(config);
}
