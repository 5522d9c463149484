/* Happy path: the layers are written to the folder, and to the backup; the loop has them
 * checked and puts them in place. With --at-most there is a turn to wait for in between
 * (turn.h), which something newer ends. */
#include "cli/reload/intake.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/files/config_follow.h"
#include "cli/files/folder_swap.h"
#include "cli/reload/filtered.h"
#include "cli/reload/turn.h"

#define FIRST_MS 1000 /* without an answer we start with what we have */

struct intake {
    const struct reload_options *options;
    const char *folder;   /* where a new configuration is written; NULL: nowhere */
    const char *in_place; /* the one that programs see; or NULL */
    mode_t umask;
    struct config_follow *follow;
    struct filter_options filter;
    struct filtered *filtered; /* NULL: files are used as they are stored */
    struct turn *turn;         /* NULL: all hosts may do it at once */
    int fd;
    struct config_place backup;
    bool has_backup; /* at the start */

    pthread_mutex_t mutex; /* of what follows */
    pthread_cond_t changed;
    struct intake_news news;
    enum intake_answer answer;
    bool busy; /* the loop has not answered yet */
    bool closing;
    struct config_version place; /* what the host has */
    struct config_version spare; /* what is ready to become the backup */
    bool spare_ready;
};

/* ---- the thread ---- */

/* Until the loop has answered. */
static enum intake_answer ask(struct intake *intake, const struct intake_news *news)
{
    enum intake_answer answer;
    uint64_t one = 1;
    ssize_t n;

    pthread_mutex_lock(&intake->mutex);
    intake->news = *news;
    intake->answer = INTAKE_DONE;
    intake->busy = true;
    n = write(intake->fd, &one, sizeof(one));
    (void)n; /* a counter that is set already will do */
    while (intake->busy && !intake->closing) {
        pthread_cond_wait(&intake->changed, &intake->mutex);
    }
    answer = intake->answer;
    pthread_mutex_unlock(&intake->mutex);
    return answer;
}

static void get_place(struct intake *intake, struct config_version *place,
                      struct config_version *backup)
{
    pthread_mutex_lock(&intake->mutex);
    *place = intake->place;
    *backup = intake->backup.now;
    intake->spare_ready = false;
    pthread_mutex_unlock(&intake->mutex);
}

static void say_no_backup(const struct err *why)
{
    fprintf(stderr, "The backup was not updated: %s\n", why->text);
}

/* The files as they are stored become the backup when they have proven themselves. That
 * it cannot be written is no reason to refuse them. */
static void write_spare(struct intake *intake, const struct config_version *version)
{
    const char *stored =
        intake->filtered != NULL ? filtered_raw(intake->filtered) : intake->folder;
    struct config_version spare = *version;
    struct err err;
    int rc = file_digest_of_folder(stored, &spare.digest) == 0
                 ? 0
                 : err_set(&err, ERR_IO, "%s cannot be read again", stored);

    rc = rc == 0 ? layers_copy_folder(stored, intake->backup.swap.next, &err) : rc;
    if (rc != 0) {
        say_no_backup(&err);
    }
    pthread_mutex_lock(&intake->mutex);
    intake->spare = spare;
    intake->spare_ready = rc == 0;
    pthread_mutex_unlock(&intake->mutex);
}

/* Has only a key changed, which makes no difference? */
static bool is_only_a_key(struct intake *intake, const struct layers *layers,
                          struct config_version *version,
                          const struct config_version *place,
                          const struct config_version *backup)
{
    const char *folder = intake->backup.swap.folder;
    struct err err;

    if (intake->filtered == NULL || !place->known || config_differs(version, place) ||
        config_differs(place, version) ||
        !filtered_is_same(intake->filtered, layers, intake->in_place)) {
        return false;
    }
    version->digest = place->digest;
    if (folder != NULL && !config_differs(version, backup) &&
        filtered_save_values(intake->filtered, folder, &err) != 0) {
        say_no_backup(&err);
    }
    return true;
}

/* Are these the files in place, as can be told before they are read? */
static int compare_unread(struct intake *intake, struct layers *layers,
                          struct config_version *version, bool *same, struct err *err)
{
    bool keeps = intake->backup.swap.folder != NULL;
    struct config_version place, backup;
    int rc;

    get_place(intake, &place, &backup);
    *same = is_only_a_key(intake, layers, version, &place, &backup);
    if (*same || intake->filtered != NULL ||
        (intake->folder != NULL && !layers_digest_known(layers))) {
        return 0;
    }
    rc = layers_digest(layers, intake->umask, &version->digest, err);
    *same = intake->folder == NULL || (config_same_files(version, &place) &&
                                       (!keeps || config_same_files(version, &backup)));
    return rc;
}

/* Reads the values, once, and only if it cannot be told without them that they are those
 * in place. */
static int read_files(struct intake *intake, struct layers *layers,
                      struct config_version *version, bool *unfit, struct err *err)
{
    const char *folder = intake->folder;
    bool same;
    int rc;

    *unfit = false;
    version->known = true;
    rc = compare_unread(intake, layers, version, &same, err);
    if (rc != 0 || same) {
        return rc;
    }
    folder_remove(folder); /* what an earlier try left, or a release that was refused */
    rc = intake->filtered != NULL
             ? filtered_write(intake->filtered, layers, folder, unfit, err)
             : layers_write(layers, folder, false, err);
    if (rc == 0 && file_digest_of_folder(folder, &version->digest) != 0) {
        rc = err_set(err, ERR_IO, "%s cannot be read again", folder);
    }
    if (rc == 0 && intake->backup.swap.folder != NULL) {
        write_spare(intake, version);
    }
    return rc;
}

/* What brought it, keys of templates included: so that a failure of one host stops the
 * very same on others. */
static char *name_cause(const struct intake *intake, const struct layers *layers)
{
    char *switches = config_switches(layers);
    char *cause = switches;

    if (switches != NULL && intake->filtered != NULL) {
        cause = mem_printf("%svalues %s\n", switches, filtered_values(intake->filtered));
        free(switches);
    }
    return cause;
}

static void offer_backup(struct intake *intake, const struct err *why)
{
    struct intake_news news = {.kind = INTAKE_COPY, .version = intake->backup.now};
    const char *from = intake->backup.swap.folder;
    const char *to = intake->folder;
    int rc = ERR_NOT_FOUND;

    news.err = *why;
    if (config_place_has_copy(&intake->backup, &news.age_ms)) {
        rc = intake->filtered != NULL
                 ? filtered_write_folder(intake->filtered, from, to, &news.err)
                 : layers_copy_folder(from, to, &news.err);
    }
    news.kind = rc == 0 ? INTAKE_COPY : INTAKE_FAILED;
    ask(intake, &news);
}

/* It waits for its turn, which ends when it has settled, or when there is something
 * newer. */
static int take_turn(struct intake *intake, const struct layers *layers,
                     struct intake_news *news, struct err *err)
{
    char *cause = name_cause(intake, layers);
    int rc = turn_take(intake->turn, cause, &news->err);

    if (rc == 0 || rc == ERR_STALE) {
        news->kind = rc == 0 ? INTAKE_TURN : INTAKE_STOPPED;
        if (ask(intake, news) == INTAKE_BAD) {
            turn_stop_others(intake->turn, cause);
        }
        rc = 0;
    } else {
        *err = news->err;
    }
    turn_end(intake->turn);
    free(cause);
    return rc;
}

static int on_take(void *owner, struct layers *layers, struct err *err)
{
    struct intake *intake = owner;
    struct intake_news news = {.kind = INTAKE_NEW};
    enum intake_answer answer;
    bool unfit;
    int rc;

    if (intake->turn != NULL) {
        turn_begin(intake->turn);
    }
    config_version_take(&news.version, layers);
    rc = read_files(intake, layers, &news.version, &unfit, err);
    if (rc != 0 && !unfit) {
        return rc;
    }
    pthread_mutex_lock(&intake->mutex);
    if (unfit) {
        news.kind = INTAKE_UNFIT;
        news.err = *err;
    } else if (config_same_files(&news.version, &intake->place)) {
        news.kind = INTAKE_SAME;
    }
    pthread_mutex_unlock(&intake->mutex);
    answer = ask(intake, &news);
    if (answer == INTAKE_WANTS_COPY) {
        offer_backup(intake, &news.err);
    } else if (answer == INTAKE_WANTS_TURN) {
        return take_turn(intake, layers, &news, err);
    } else if (answer == INTAKE_BAD && intake->turn != NULL) {
        char *cause = name_cause(intake, layers);

        turn_stop_others(intake->turn, cause);
        free(cause);
    }
    return 0;
}

static void on_fail(void *owner, const struct config_version *wanted,
                    const struct err *why)
{
    struct intake_news news = {.kind = INTAKE_FAILED, .version = *wanted, .err = *why};

    if (ask(owner, &news) == INTAKE_WANTS_COPY) {
        offer_backup(owner, why);
    }
}

/* On a thread of the library. */
static void on_change(void *owner)
{
    struct intake *intake = owner;

    if (intake->turn != NULL) {
        turn_interrupt(intake->turn);
    }
}

/* A key that templates have read. */
static void on_value(void *owner)
{
    struct intake *intake = owner;

    pthread_mutex_lock(&intake->mutex);
    if (!intake->closing) { /* else it may be gone */
        config_follow_again(intake->follow);
    }
    pthread_mutex_unlock(&intake->mutex);
}

static void on_say(void *owner, const char *text)
{
    (void)owner;
    fprintf(stderr, "%s\n", text);
}

/* ---- the loop ---- */

int intake_fd(const struct intake *intake)
{
    return intake->fd;
}

void intake_take(struct intake *intake, struct intake_news *news)
{
    uint64_t count;
    ssize_t n = read(intake->fd, &count, sizeof(count));

    (void)n;
    pthread_mutex_lock(&intake->mutex);
    *news = intake->news;
    intake->news.kind = INTAKE_NOTHING;
    pthread_mutex_unlock(&intake->mutex);
}

void intake_answer(struct intake *intake, enum intake_answer answer)
{
    pthread_mutex_lock(&intake->mutex);
    intake->answer = answer;
    intake->busy = false;
    pthread_cond_broadcast(&intake->changed);
    pthread_mutex_unlock(&intake->mutex);
}

bool intake_has_backup(const struct intake *intake)
{
    return intake->has_backup;
}

void intake_in_place(struct intake *intake, const struct config_version *version)
{
    pthread_mutex_lock(&intake->mutex);
    intake->place = *version;
    pthread_mutex_unlock(&intake->mutex);
    config_follow_in_place(intake->follow, version);
}

/* While the next one is written there is nothing to keep: it will be kept instead. */
void intake_keep(struct intake *intake)
{
    struct err err;

    pthread_mutex_lock(&intake->mutex);
    if (intake->spare_ready &&
        config_place_take(&intake->backup, &intake->spare, false, &err) != 0) {
        say_no_backup(&err);
    }
    intake->spare_ready = false;
    pthread_mutex_unlock(&intake->mutex);
}

/* ---- life ---- */

static void intake_free(struct intake *intake)
{
    turn_close(intake->turn);
    filtered_close(intake->filtered);
    config_place_close(&intake->backup);
    pthread_mutex_destroy(&intake->mutex);
    pthread_cond_destroy(&intake->changed);
    close(intake->fd);
    free(intake);
}

static int start(struct intake *intake, struct kvd_client *client, struct err *err)
{
    static const struct config_events events = {
        .take = on_take, .fail = on_fail, .changed = on_change, .say = on_say};
    const struct reload_options *options = intake->options;
    struct config_follow_options follow = {
        .client = client,
        .prefixes = options->prefixes,
        .n_prefixes = options->n_prefixes,
        .host = &options->host,
        .debounce_ms = options->debounce_ms,
        .first_ms = intake->has_backup || intake->place.known ? FIRST_MS : 0,
        .events = &events,
        .owner = intake,
    };
    struct kvd_error error = {0};

    if (options->filter.render || options->filter.n_pipes > 0) {
        intake->filtered =
            filtered_open(&intake->filter, client, options->into, on_value, intake);
    }
    if (options->at_most > 0) {
        intake->turn = turn_open(client, options->prefixes[options->n_prefixes - 1],
                                 options->host.name, (uint32_t)options->at_most);
    }
    return config_follow_open(&follow, &intake->place, &intake->follow, &error) != 0
               ? err_set(err, error.code, "%s", error.text)
               : 0;
}

enum exit_code intake_open(struct session *session, const struct reload_options *options,
                           const struct config_place *place, const sigset_t *mask,
                           mode_t umask, struct intake **out, struct err *err)
{
    struct intake *intake = mem_zero(sizeof(*intake));
    struct kvd_client *client;
    enum exit_code code = session_kvd(session, &client, err);
    int64_t age_ms;
    int rc;

    intake->options = options;
    intake->folder = place->swap.next;
    intake->in_place = place->swap.folder;
    intake->umask = umask;
    intake->filter = options->filter;
    intake->filter.host = options->host.name;
    intake->filter.mask = mask;
    intake->place = place->now;
    intake->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    pthread_mutex_init(&intake->mutex, NULL);
    pthread_cond_init(&intake->changed, NULL);
    if (code == EXIT_OK) {
        rc = config_place_open_backup(&intake->backup, options->backup, options->prefixes,
                                      options->n_prefixes, options->yes, err);
        intake->has_backup = config_place_has_copy(&intake->backup, &age_ms);
        rc = rc == 0 ? start(intake, client, err) : rc;
        code = exit_code_of(rc);
    }
    if (code != EXIT_OK) {
        intake_free(intake);
        return code;
    }
    *out = intake;
    return EXIT_OK;
}

void intake_close(struct intake *intake)
{
    if (intake == NULL) {
        return;
    }
    pthread_mutex_lock(&intake->mutex);
    intake->closing = true;
    pthread_cond_broadcast(&intake->changed);
    pthread_mutex_unlock(&intake->mutex);
    on_change(intake); /* it waits no more for its turn */
    config_follow_close(intake->follow);
    intake_free(intake);
}
