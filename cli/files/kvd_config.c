/* Configuration for programs that have no `kvctl reload` around them: the same following
 * (config_follow.h), reports and backup, with the files in memory.
 *
 * Happy path: the thread that follows reads what is new, asks accept, keeps it, and
 * writes the backup. Whoever opens waits for the first one that counts, or for the reason
 * why there is none. */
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
#define FIRST_MS    1000 /* without an answer the backup counts */

struct kvd_config {
    struct kvd_client *client; /* a scope of the program's */
    struct kvd_config_options options;
    const char **prefixes;
    const char **labels;
    struct host host;
    struct arena arena; /* of the texts */
    struct config_follow *follow;
    struct hosts_report *report;
    struct config_place backup;  /* only the thread looks, as at what follows */
    struct config_version place; /* what counts */
    struct err said;             /* the last trouble, said once */

    pthread_mutex_t mutex; /* of what follows */
    pthread_cond_t changed;
    struct kvd_files *files; /* NULL: none counts yet */
    struct err first;        /* why there is none */
};

static void say(void *owner, const char *text)
{
    struct kvd_config *config = owner;

    if (config->options.say != NULL) {
        config->options.say(config->options.owner, text);
    }
}

/* ---- the thread ---- */

/* There is none that counts: whoever opens is told. */
static void give_up(struct kvd_config *config, const struct err *why)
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

/* Does the program take them? */
static int ask_program(struct kvd_config *config, const struct kvd_files *files,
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

/* What is tried again and again is said once. */
static void say_trouble(struct kvd_config *config, const char *what,
                        const struct err *why)
{
    if (why->code != ERR_CANCELED && strcmp(why->text, config->said.text) != 0) {
        char *text = mem_printf("%s: %s", what, why->text);

        say(config, text);
        free(text);
        config->said = *why;
    }
}

static void count_in(struct kvd_config *config, const struct config_version *version,
                     struct kvd_files *files)
{
    struct kvd_files *before;

    config->place = *version;
    config->said = (struct err){0};
    config_follow_in_place(config->follow, version);
    pthread_mutex_lock(&config->mutex);
    before = config->files;
    config->files = files;
    pthread_cond_broadcast(&config->changed);
    pthread_mutex_unlock(&config->mutex);
    kvd_files_free(before);
}

static void write_backup(struct kvd_config *config, const struct kvd_files *files)
{
    struct config_place *backup = &config->backup;
    struct err err = {0};
    int rc;

    if (backup->swap.folder == NULL ||
        (backup->now.known && /* modes play no part here */
         strcmp(backup->now.digest.sum, config->place.digest.sum) == 0)) {
        return;
    }
    rc = folder_swap_prepare(&backup->swap, &err);
    rc = rc == 0 ? held_files_write(files, backup->swap.next, &err) : rc;
    rc = rc == 0 ? config_place_take(backup, &config->place, false, &err) : rc;
    if (rc != 0) {
        say_trouble(config, "The backup was not updated", &err);
    }
}

/* There is nothing yet that counts. */
static void take_backup(struct kvd_config *config, const struct config_version *refused,
                        const struct err *why)
{
    const struct config_place *backup = &config->backup;
    struct kvd_files *files;
    struct err err = *why;
    int64_t age_ms;

    if (!config_place_has_copy(backup, &age_ms) ||
        held_files_read(backup->swap.folder, &backup->now, &files, &err) != 0) {
        give_up(config, &err);
        return;
    }
    files->age_ms = age_ms > 0 ? age_ms : 1;
    if (ask_program(config, files, &err) != 0) {
        kvd_files_free(files);
        give_up(config, &err);
        return;
    }
    count_in(config, &backup->now, files);
    if (refused != NULL) {
        hosts_report_say(config->report, HOST_REFUSED, &config->place, refused,
                         why->text);
    }
}

static void refuse(struct kvd_config *config, const struct config_version *version,
                   const struct err *why)
{
    if (has_files(config)) {
        char *name = config_name(version, &config->place);
        char *what = mem_printf("Refused %s", name);

        hosts_report_say(config->report, HOST_REFUSED, &config->place, version,
                         why->text);
        say_trouble(config, what, why);
        free(what);
        free(name);
    } else {
        take_backup(config, version, why);
    }
}

static int on_take(void *owner, struct layers *layers, struct err *err)
{
    struct kvd_config *config = owner;
    struct config_version version = {0};
    struct kvd_files *files;
    struct err why;
    bool known; /* perhaps by another name: the program need not be asked */
    int rc;

    config_version_take(&version, layers);
    rc = held_files_load(layers, &version, &files, err);
    if (rc != 0) {
        return rc;
    }
    known = has_files(config) && config_same_files(&version, &config->place);
    if (!known && ask_program(config, files, &why) != 0) {
        refuse(config, &version, &why);
        kvd_files_free(files);
        return 0;
    }
    count_in(config, &version, files);
    hosts_report_say(config->report, HOST_RUNS, &version, &version, "");
    write_backup(config, files);
    return 0;
}

static void on_fail(void *owner, const struct config_version *wanted,
                    const struct err *why)
{
    struct kvd_config *config = owner;
    bool away = why->code == ERR_NETWORK || why->code == ERR_TIMEOUT;

    if (!has_files(config)) {
        take_backup(config, away ? NULL : wanted, why);
        return;
    }
    say_trouble(config, "Keeping the current configuration", why);
    if (!away && config_differs(wanted, &config->place)) {
        hosts_report_say(config->report, HOST_REFUSED, &config->place, wanted, why->text);
    }
}

static void on_change(void *owner)
{
    (void)owner; /* what is being read is finished first */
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

    follow.first_ms = config_place_has_copy(&config->backup, &age_ms) ? FIRST_MS : 0;
    sigfillset(&all); /* signals are the program's */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    rc = hosts_report_open(config->client, config->prefixes, options->n_prefixes,
                           &config->host, say, config, &config->report, err);
    follow.report = config->report;
    rc = rc == 0 ? config_follow_open(&follow, &config->place, &config->follow, err) : rc;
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
        config_place_open_backup(&config->backup, options->backup, config->prefixes,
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
    files = held_files_again(config->files);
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
    hosts_report_close(config->report, true);
    config_place_close(&config->backup);
    kvd_files_free(config->files);
    kvd_close(config->client);
    pthread_mutex_destroy(&config->mutex);
    pthread_cond_destroy(&config->changed);
    arena_close(&config->arena);
    free(config);
}
