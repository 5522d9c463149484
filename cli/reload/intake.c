/* Each round identifies the assigned configuration and offers it to the loop, which may
 * ask to have it staged and then to wait for a slot. If another release is running, its
 * templates are offered with the current key values in the same way.
 *
 * No failure ends here. It is either returned to the follower, which repeats the round,
 * or passed to the loop as a refusal, which the state machine retries. */
#include "cli/reload/intake.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/files/config_follow.h"
#include "cli/filter/layers_write.h"
#include "cli/lib/kvd_parts.h"
#include "cli/reload/halts.h"
#include "cli/reload/key_watch.h"
#include "cli/reload/notices.h"
#include "cli/reload/rollout_slot.h"
#include "cli/reload/saved_values.h"
#include "cli/reload/stored.h"

#define FIRST_MS 1000 /* without a response by then, a local copy is used */

struct intake {
    const struct reload_options *options;
    struct kvd_client *client;
    const struct folder_swap *swap;
    mode_t umask;
    struct filter_options filter;
    bool stores; /* files are kept as released (stored.h) */
    struct config_follow *follow;
    struct hosts_report *report;
    struct rollout_slot *slot; /* NULL without --at-most, like halts */
    struct halts *halts;
    int fd;
    struct config_version wanted; /* thread only, like the watches */
    bool follows_releases;        /* as opposed to plain keys */
    struct notices notices;
    struct key_watch wanted_keys;
    struct key_watch running_keys;

    pthread_mutex_t mutex; /* protects the fields below */
    pthread_cond_t changed;
    struct rollout_event event; /* ROLLOUT_TICK: none */
    struct err why;
    enum rollout_action answer; /* ROLLOUT_WAIT: none yet */
    bool closing;
    struct config_version now;
    struct config_version good;
    bool started;                       /* the program has a configuration */
    bool holds;                         /* a trial keeps the slot */
    bool settled;                       /* `now` has */
    bool resumed;                       /* the halt marker has changed */
    struct rollout_failure failures[2]; /* of a check and a trial, until halts has them */
};

/* A configuration on its way to the loop. */
struct offer {
    struct config_version version;
    struct layers *layers; /* NULL: it is the running release */
    struct filter *filter; /* NULL: the files are not stored */
    struct values_store store;
    bool staged;
    struct err unfit; /* code 0: its templates can be rendered */
};

/* ---- the thread ---- */

static enum rollout_action ask_about(struct intake *intake, struct rollout_event event,
                                     const struct err *why)
{
    enum rollout_action answer;

    pthread_mutex_lock(&intake->mutex);
    intake->event = event;
    intake->why = why != NULL ? *why : (struct err){0};
    intake->answer = ROLLOUT_WAIT;
    eventfd_write(intake->fd, 1);
    while (intake->answer == ROLLOUT_WAIT && !intake->closing) {
        pthread_cond_wait(&intake->changed, &intake->mutex);
    }
    answer = intake->answer;
    pthread_mutex_unlock(&intake->mutex);
    return answer;
}

static enum rollout_action ask(struct intake *intake, enum rollout_event_kind kind,
                               const struct config_version *version,
                               const struct err *why)
{
    return ask_about(intake, (struct rollout_event){.kind = kind, .version = version},
                     why);
}

static struct config_version running_version(struct intake *intake)
{
    struct config_version now;

    pthread_mutex_lock(&intake->mutex);
    now = intake->now;
    pthread_mutex_unlock(&intake->mutex);
    return now;
}

/* ---- slots ---- */

/* Must the thread stop waiting? The caller holds the mutex. */
static bool is_interrupted(struct intake *intake)
{
    return intake->closing || intake_unread(intake) >= CHANGE_POINTER;
}

/* Passes on what the loop has learned since the last call. The caller holds the mutex. */
static void update_halts(struct intake *intake)
{
    halts_observe(intake->halts, &intake->now, intake->settled);
    for (size_t i = 0; i < ARRAY_LEN(intake->failures); i++) {
        halts_fail(intake->halts, &intake->failures[i]);
        intake->failures[i] = (struct rollout_failure){0};
    }
}

static int publish_halts(struct intake *intake, struct err *err)
{
    pthread_mutex_lock(&intake->mutex);
    update_halts(intake);
    pthread_mutex_unlock(&intake->mutex);
    return halts_publish(intake->halts, err);
}

static void describe_offer(struct intake *intake, const struct offer *offer)
{
    pthread_mutex_lock(&intake->mutex);
    update_halts(intake);
    halts_offer(intake->halts, &offer->version, offer->layers,
                intake->filter.render || intake->filter.n_pipes > 0 ? offer->filter
                                                                    : NULL,
                intake->good.known ? &intake->good : &intake->now);
    pthread_mutex_unlock(&intake->mutex);
}

/* Returns ERR_CANCELED after a switch, or ERR_STALE if the rollout is halted. The host
 * has its slot then too, so the loop may overrule the halt (settled.h). Only a known halt
 * keeps a starting host from the assigned configuration. */
static int queue(struct intake *intake, const struct offer *offer, struct err *err)
{
    bool interrupted, started;
    int rc;

    rollout_slot_begin(intake->slot);
    pthread_mutex_lock(&intake->mutex);
    interrupted = is_interrupted(intake);
    started = intake->started;
    pthread_mutex_unlock(&intake->mutex);
    if (!started) {
        return halts_admit(intake->halts, err) == ERR_STALE ? ERR_STALE : 0;
    }
    rollout_slot_warn_if_alone(intake->slot, offer->layers);
    rc = interrupted ? err_set(err, ERR_CANCELED, "a newer configuration exists")
                     : rollout_slot_acquire(intake->slot, err);
    rc = rc == 0 ? publish_halts(intake, err) : rc;
    return rc == 0 ? halts_admit(intake->halts, err) : rc;
}

/* Releases the slot when its trial has ended and the outcome is published. After a switch
 * or an error the slot is kept, and the next round calls this again. */
static int conclude(struct intake *intake, struct err *err)
{
    bool holds;
    int rc = intake->slot != NULL ? publish_halts(intake, err) : 0;

    if (intake->slot == NULL || rc != 0) {
        return rc;
    }
    pthread_mutex_lock(&intake->mutex);
    while (intake->holds && !is_interrupted(intake)) {
        pthread_cond_wait(&intake->changed, &intake->mutex);
    }
    holds = intake->holds;
    pthread_mutex_unlock(&intake->mutex);
    rc = publish_halts(intake, err);
    if (rc == 0 && !holds) {
        rollout_slot_release(intake->slot);
    }
    return rc;
}

/* ---- offers ---- */

/* Did the cluster or the disk fail, rather than the configuration? */
static bool is_read_failure(int rc)
{
    return rc == ERR_NETWORK || rc == ERR_TIMEOUT || rc == ERR_CANCELED || rc == ERR_IO ||
           rc == ERR_STALE;
}

/* Classifies a compaction here, because the filter hides the errors of secret files. */
static int read_value(void *owner, struct values_read *read, struct arena *arena,
                      struct err *err)
{
    int rc = values_of_store(owner, read, arena, err);

    return config_read_overtaken(rc, err) ? ERR_STALE : rc;
}

static void open_filter(struct intake *intake, struct offer *offer, int64_t rev)
{
    offer->store = (struct values_store){.client = kvd_inner(intake->client), .rev = rev};
    offer->filter = filter_open(&intake->filter, offer->store.client, rev);
    filter_read_from(offer->filter, read_value, &offer->store);
}

/* The offer cannot be rendered, so it must not pass for the installed version. */
static void mark_unfit(struct offer *offer, const struct err *why)
{
    offer->unfit = *why;
    snprintf(offer->version.content, sizeof(offer->version.content), "unfit");
}

/* Renders the templates to identify the content, and watches the keys they read. */
static int read_keys(struct intake *intake, struct offer *offer, struct key_watch *watch,
                     struct err *err)
{
    struct err why;
    int rc = stored_identify(intake->options->into, offer->filter, &offer->version,
                             &offer->unfit);

    if (!is_read_failure(rc) &&
        key_watch_set(watch, offer->filter, offer->version.revision, &why) != 0) {
        rc = why.code;
        mark_unfit(offer, &why);
    }
    if (is_read_failure(rc)) {
        *err = offer->unfit;
        err->code = rc;
        return rc;
    }
    return 0;
}

static int stage(struct intake *intake, struct offer *offer, struct err *err)
{
    const char *next = intake->swap->next;
    int rc;

    if (offer->unfit.code != 0) {
        *err = offer->unfit;
        return err->code;
    }
    if (offer->staged || next == NULL) {
        return 0;
    }
    rc = folder_swap_prepare(intake->swap, err);
    if (rc == 0) {
        rc = offer->filter != NULL ? stored_render(intake->options->into, offer->filter,
                                                   &offer->version, next, err)
                                   : layers_write(offer->layers, next, false, err);
    }
    if (rc == 0 && file_digest_of_folder(next, &offer->version.digest) != 0) {
        rc = err_set(err, ERR_IO, "%s cannot be read again", next);
    }
    offer->staged = offer->version.known = rc == 0;
    return rc;
}

/* Files that are used as they are need not be read if the release states their sum. */
static int identify_plain(struct intake *intake, struct offer *offer, struct err *err)
{
    struct config_version *version = &offer->version;
    int rc = intake->swap->next == NULL || layers_digest_known(offer->layers)
                 ? layers_digest(offer->layers, intake->umask, &version->digest, err)
                 : stage(intake, offer, err);

    version->known = rc == 0;
    file_digest_text(&version->digest, version->content);
    return rc;
}

static bool is_rollback(struct intake *intake, const struct layers *layers)
{
    struct config_version now = running_version(intake);

    for (size_t i = 0; i < layers->n; i++) {
        const struct export *ex = &layers->items[i];
        struct slice running = config_release_id(&now, intake->options->prefixes[i]);

        if (ex->rolled_back && !slice_eq(running, release_id_of(&ex->layout, ex->base))) {
            return true;
        }
    }
    return false;
}

static int present(struct intake *intake, struct offer *offer, struct err *err)
{
    const struct config_version *version = &offer->version;
    bool assigned = offer->layers != NULL;
    struct rollout_event found = {.kind = assigned ? ROLLOUT_FOUND : ROLLOUT_REFRESHED,
                                  .version = version,
                                  .rollback =
                                      assigned && is_rollback(intake, offer->layers)};
    enum rollout_action answer;
    int rc = 0;

    if (intake->slot != NULL) {
        describe_offer(intake, offer);
    }
    answer = ask_about(intake, found, NULL);
    if (answer == ROLLOUT_STAGE) {
        rc = stage(intake, offer, err);
        if (rc != 0 && assigned && (offer->filter == NULL || is_read_failure(rc))) {
            return rc;
        }
        answer = ask(intake, rc == 0 ? ROLLOUT_STAGED : ROLLOUT_UNFIT, version, err);
    }
    if (answer == ROLLOUT_QUEUE) {
        rc = queue(intake, offer, err);
        if (rc == 0 || rc == ERR_STALE) {
            ask(intake, rc == 0 ? ROLLOUT_ADMITTED : ROLLOUT_HALTED, version, err);
        } else if (rc != ERR_CANCELED && !assigned) {
            ask(intake, ROLLOUT_UNFIT, version, err);
        } else {
            return rc;
        }
    }
    return conclude(intake, err);
}

/* Offers the stored files of the running release with the key values at rev. */
static void offer_stored(struct intake *intake, struct offer *offer, int64_t rev)
{
    struct err err = {0};

    offer->version.revision = rev;
    offer->version.known = false;
    open_filter(intake, offer, rev);
    if (read_keys(intake, offer, &intake->running_keys, &err) != 0) {
        mark_unfit(offer, &err);
    }
    if (present(intake, offer, &err) != 0) {
        config_follow_again(intake->follow,
                            CHANGE_NONE); /* a slot or a halt is pending */
    }
    filter_close(offer->filter);
}

/* Updates the templates of the running release, unless its files are those `covered`. */
static void refresh_running(struct intake *intake, int64_t rev, const char *covered)
{
    struct offer offer = {.version = running_version(intake)};

    if (intake->filter.render && strcmp(offer.version.stored, covered) != 0 &&
        stored_exists(intake->options->into, &offer.version)) {
        offer_stored(intake, &offer, rev);
    } else {
        key_watch_close(&intake->running_keys);
    }
}

/* The running release is damaged in the cluster, which is no failure of this host as long
 * as it can show that its own copy is current. */
static void offer_local_copy(struct intake *intake, int64_t rev, const struct err *damage)
{
    struct offer offer = {.version = running_version(intake)};
    char digest[RELEASE_SUM_TEXT];

    if (intake->stores && stored_exists(intake->options->into, &offer.version)) {
        offer_stored(intake, &offer, rev);
        return;
    }
    offer.version.revision = rev;
    file_digest_text(&offer.version.digest, digest);
    offer.version.known = strcmp(digest, offer.version.content) == 0;
    if (intake->filter.render) {
        mark_unfit(&offer, damage);
    }
    if (ask(intake, ROLLOUT_REFRESHED, &offer.version, NULL) == ROLLOUT_STAGE) {
        ask(intake, ROLLOUT_UNFIT, &offer.version, damage);
    }
}

/* ---- rounds ---- */

/* Deletes the stored files that no version in use refers to. */
static void prune(struct intake *intake)
{
    struct config_version used[3];

    pthread_mutex_lock(&intake->mutex);
    used[0] = intake->now;
    used[1] = intake->good;
    pthread_mutex_unlock(&intake->mutex);
    used[2] = intake->wanted;
    if (intake->swap->folder != NULL) {
        stored_prune(intake->options->into, used, ARRAY_LEN(used));
    }
}

/* Releases are immutable, so they are downloaded only after a switch. */
static int store_files(struct intake *intake, struct offer *offer, bool switched,
                       struct err *err)
{
    const char *into = intake->options->into;

    if (!switched && intake->follows_releases && stored_exists(into, &intake->wanted)) {
        memcpy(offer->version.stored, intake->wanted.stored, RELEASE_SUM_TEXT);
        return 0;
    }
    return stored_add(into, offer->filter, offer->layers, intake->umask, &offer->version,
                      err);
}

/* The report must confirm each switch, and each request that a new watch has missed. */
static int watch_requests(struct intake *intake, const struct layers *layers,
                          struct err *err)
{
    bool opened = false;
    int rc = notices_watch(&intake->notices, layers, &opened, err);

    for (size_t i = 0; i < layers->n; i++) {
        hosts_report_confirm(intake->report,
                             opened ? layers->rev : layers->items[i].switch_rev);
    }
    return rc;
}

/* After a key change the running release goes first: retrying a failed release must not
 * keep its templates out of date. */
static int on_take(void *owner, struct layers *layers, struct err *err)
{
    struct intake *intake = owner;
    struct offer offer = {.layers = layers};
    char *switches = config_switches(layers);
    bool switched;
    int rc;

    intake->follows_releases = switches != NULL;
    free(switches);
    rc = watch_requests(intake, layers, err);
    if (rc != 0) {
        return rc;
    }
    prune(intake);
    config_version_from_layers(&offer.version, layers);
    switched = strcmp(offer.version.switches, intake->wanted.switches) != 0;
    if (!intake->stores) {
        rc = identify_plain(intake, &offer, err);
        return rc == 0 ? present(intake, &offer, err) : rc;
    }
    open_filter(intake, &offer, layers->rev);
    rc = store_files(intake, &offer, switched, err);
    if (rc == 0 && !switched && intake->follows_releases) {
        refresh_running(intake, layers->rev, offer.version.stored);
    }
    rc = rc == 0 ? read_keys(intake, &offer, &intake->wanted_keys, err) : rc;
    intake->wanted = offer.version;
    rc = rc == 0 ? present(intake, &offer, err) : rc;
    filter_close(offer.filter);
    if (rc == 0 && (switched || !intake->follows_releases)) {
        refresh_running(intake, layers->rev, offer.version.stored);
    }
    return rc;
}

static void on_fail(void *owner, const struct config_version *wanted,
                    const struct err *why)
{
    struct intake *intake = owner;
    struct config_version now = running_version(intake);
    struct err ignored; /* the follower retries anyway */

    hosts_report_confirm(intake->report, wanted->revision);
    if (why->code == ERR_NETWORK || why->code == ERR_TIMEOUT) {
        ask(intake, ROLLOUT_UNREACHABLE, wanted, why);
    } else if (config_is_damaged(wanted, &now, why->code)) {
        ask(intake, ROLLOUT_DAMAGED, wanted, why);
        prune(intake);
        offer_local_copy(intake, wanted->revision, why);
    } else {
        ask(intake, ROLLOUT_UNREADABLE, wanted, why);
        if (wanted->revision > 0 && !config_same_layers(wanted, &now)) {
            prune(intake);
            refresh_running(intake, wanted->revision, "");
        }
    }
    conclude(intake, &ignored);
}

/* ---- threads of the library ---- */

/* Only a switch ends the wait for a slot: a busy key would starve the host. */
static void on_change(void *owner)
{
    struct intake *intake = owner;

    pthread_mutex_lock(&intake->mutex);
    if (intake->slot != NULL && is_interrupted(intake)) {
        rollout_slot_interrupt(intake->slot);
        pthread_cond_broadcast(&intake->changed);
    }
    eventfd_write(intake->fd, 1);
    pthread_mutex_unlock(&intake->mutex);
}

static void on_key(void *owner)
{
    struct intake *intake = owner;

    pthread_mutex_lock(&intake->mutex);
    if (!intake->closing) { /* intake_close frees the follower */
        config_follow_again(intake->follow, CHANGE_KEYS);
        eventfd_write(intake->fd, 1);
    }
    pthread_mutex_unlock(&intake->mutex);
}

static void on_notice(void *owner, enum notice notice, int64_t rev)
{
    struct intake *intake = owner;

    pthread_mutex_lock(&intake->mutex);
    if (!intake->closing && notice == NOTICE_HALT) {
        intake->resumed = true;
        eventfd_write(intake->fd, 1);
    } else if (!intake->closing) {
        hosts_report_confirm(intake->report, rev);
        config_follow_again(intake->follow, CHANGE_NONE);
    }
    pthread_mutex_unlock(&intake->mutex);
}

static void on_message(void *owner, const char *text)
{
    (void)owner;
    fprintf(stderr, "%s\n", text);
}

/* ---- the loop ---- */

struct intake *intake_open(struct kvd_client *client,
                           const struct reload_options *options,
                           const struct folder_swap *swap, const sigset_t *mask,
                           mode_t umask)
{
    struct intake *intake = mem_zero(sizeof(*intake));

    intake->options = options;
    intake->client = client;
    intake->swap = swap;
    intake->umask = umask;
    intake->filter = options->filter;
    intake->filter.host = options->host.name;
    intake->filter.mask = mask;
    intake->filter.env = options->env;
    intake->stores =
        options->filter.render || options->filter.n_pipes > 0 || options->backup != NULL;
    intake->wanted_keys =
        (struct key_watch){.client = client, .changed = on_key, .owner = intake};
    intake->running_keys = intake->wanted_keys;
    intake->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    pthread_mutex_init(&intake->mutex, NULL);
    pthread_cond_init(&intake->changed, NULL);
    intake->notices =
        (struct notices){.client = client, .cb = on_notice, .owner = intake};
    if (options->at_most > 0) {
        intake->slot = rollout_slot_open(client, options);
        intake->notices.halt_key = rollout_slot_halt_key(intake->slot);
        intake->halts = halts_open(client, intake->notices.halt_key, options->host.name);
    }
    return intake;
}

int intake_restore(struct intake *intake, const struct config_install *backup,
                   struct config_install *install, struct err *err)
{
    const char *into = intake->options->into;
    struct offer offer = {.version = backup->now};
    json_t *values = saved_values_load(backup->swap.folder);
    int rc = stored_add_backup(into, backup->swap.folder, &offer.version, err);

    open_filter(intake, &offer, 0);
    if (values != NULL) {
        filter_read_from(offer.filter, saved_values_find, values);
    }
    rc = rc == 0 ? stored_identify(into, offer.filter, &offer.version, err) : rc;
    rc = rc == 0 ? stage(intake, &offer, err) : rc;
    rc = rc == 0 ? config_install_commit(install, &offer.version, false, err) : rc;
    filter_close(offer.filter);
    json_decref(values);
    return rc;
}

int intake_start(struct intake *intake, struct hosts_report *report,
                 const struct config_version *now, const struct config_version *good,
                 struct kvd_error *err)
{
    static const struct config_events events = {
        .take = on_take, .fail = on_fail, .changed = on_change, .say = on_message};
    const struct reload_options *options = intake->options;
    struct config_follow_options follow = {
        .client = intake->client,
        .prefixes = options->prefixes,
        .n_prefixes = options->n_prefixes,
        .host = &options->host,
        .debounce_ms = options->debounce_ms,
        .first_ms = now->known ? FIRST_MS : 0,
        .report = report,
        .reoffers = true,
        .events = &events,
        .owner = intake,
    };

    intake->report = report;
    intake->now = *now;
    intake->good = *good;
    hosts_report_confirm(report, 1);
    return config_follow_open(&follow, now, &intake->follow, err);
}

int intake_fd(const struct intake *intake)
{
    return intake->fd;
}

bool intake_take(struct intake *intake, struct rollout_event *event, struct err *why)
{
    eventfd_t count;

    eventfd_read(intake->fd, &count);
    pthread_mutex_lock(&intake->mutex);
    *event = intake->event;
    *why = intake->why;
    intake->event.kind = ROLLOUT_TICK;
    if (intake->resumed && event->kind == ROLLOUT_TICK) {
        event->kind = ROLLOUT_RESUMED;
        intake->resumed = false;
    } else if (intake->resumed) {
        eventfd_write(intake->fd, 1); /* it is taken next */
    }
    pthread_mutex_unlock(&intake->mutex);
    event->why = why->code != 0 ? why->text : NULL;
    event->code =
        (int)(event->kind == ROLLOUT_UNFIT ? EXIT_HOST : exit_code_of(why->code));
    return event->kind != ROLLOUT_TICK;
}

enum config_change intake_unread(struct intake *intake)
{
    return config_follow_unread(intake->follow);
}

void intake_answer(struct intake *intake, enum rollout_action action,
                   const struct rollout *state)
{
    config_follow_in_place(intake->follow, &state->now);
    pthread_mutex_lock(&intake->mutex);
    if (intake->holds && !state->slot.held) {
        pthread_cond_broadcast(&intake->changed);
    }
    intake->now = state->now;
    intake->good = state->good;
    intake->started = state->trial.phase != PHASE_IDLE;
    intake->holds = state->slot.held;
    intake->settled = state->trial.phase == PHASE_SETTLED;
    if (action == ROLLOUT_HALT) {
        intake->failures[state->verdicts.latest.trial] = state->verdicts.latest;
    } else if (action == ROLLOUT_REREAD) {
        config_follow_again(intake->follow, CHANGE_NONE);
    } else if (action != ROLLOUT_WAIT) {
        intake->answer = action;
        pthread_cond_broadcast(&intake->changed);
    }
    pthread_mutex_unlock(&intake->mutex);
}

void intake_close(struct intake *intake)
{
    pthread_mutex_lock(&intake->mutex);
    intake->closing = true;
    pthread_cond_broadcast(&intake->changed);
    pthread_mutex_unlock(&intake->mutex);
    if (intake->slot != NULL) {
        rollout_slot_interrupt(intake->slot);
    }
    config_follow_close(intake->follow);
    notices_close(&intake->notices);
    if (intake->halts != NULL) {
        update_halts(intake);
        halts_close(intake->halts); /* kvctl may exit because of a failure */
    }
    rollout_slot_close(intake->slot);
    key_watch_close(&intake->wanted_keys);
    key_watch_close(&intake->running_keys);
    pthread_mutex_destroy(&intake->mutex);
    pthread_cond_destroy(&intake->changed);
    close(intake->fd);
    free(intake);
}
