#include "tests/checkers/auth_check.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

/* ---- the record ---- */

void auth_log_close(struct auth_log *log)
{
    for (size_t i = 0; i < log->n_users; i++) {
        free(log->users[i].changes);
    }
    free(log->users);
    free(log->asks);
    *log = (struct auth_log){0};
}

size_t auth_log_add_user(struct auth_log *log)
{
    log->users = mem_grow(log->users, (log->n_users + 1) * sizeof(*log->users));
    log->users[log->n_users] = (struct auth_history){.lost = UINT64_MAX};
    auth_log_change(log, log->n_users, &(struct auth_change){0});
    return log->n_users++;
}

void auth_log_change(struct auth_log *log, size_t user, const struct auth_change *change)
{
    struct auth_history *history = &log->users[user];

    history->changes =
        mem_grow(history->changes, (history->n + 1) * sizeof(*history->changes));
    history->changes[history->n++] = *change;
}

const struct auth_rights *auth_log_rights(const struct auth_log *log, size_t user)
{
    return &log->users[user].changes[log->users[user].n - 1].after;
}

size_t auth_log_ask(struct auth_log *log, const struct auth_ask *ask)
{
    if (log->n == log->room) {
        log->room = log->room > 0 ? log->room * 2 : 64;
        log->asks = mem_grow(log->asks, log->room * sizeof(*log->asks));
    }
    log->asks[log->n] = *ask;
    log->asks[log->n].outcome = AUTH_OPEN;
    log->asks[log->n].answered = UINT64_MAX;
    return log->n++;
}

void auth_key(uint8_t digit, char text[AUTH_KEY_SIZE])
{
    snprintf(text, AUTH_KEY_SIZE, AUTH_PREFIX "%" PRIu8, digit);
}

void auth_log_value(size_t ask, unsigned number, char text[AUTH_VALUE_SIZE])
{
    snprintf(text, AUTH_VALUE_SIZE, "%010zu-%u", ask, number);
}

/* ---- the model ---- */

/* The digits whose keys, and all that is under them, a user may read or write; and those
 * of which it may the key alone. */
struct reach {
    unsigned whole;
    unsigned alone;
};

static unsigned digits(const struct auth_range *range)
{
    return (1u << range->to) - (1u << range->from);
}

static struct reach reach_of(const struct auth_rights *rights, bool write)
{
    struct reach reach = {0};

    for (size_t i = 0; i < AUTH_ROLES; i++) {
        const struct auth_role_rights *role = &rights->roles[i];

        for (size_t j = 0; role->given && j < role->n; j++) {
            const struct auth_grant *grant = &role->grants[j];

            if (write ? !grant->write : !grant->read) {
                continue;
            }
            if (grant->range.from == grant->range.to) {
                reach.alone |= 1u << grant->range.from;
            } else {
                reach.whole |= digits(&grant->range);
            }
        }
    }
    return reach;
}

static bool reaches(const struct reach *reach, const struct auth_range *range)
{
    return range->from == range->to ? (reach->whole | reach->alone) >> range->from & 1
                                    : (digits(range) & ~reach->whole) == 0;
}

/* The digit of a key of these, and whether it is a hold of a lock under it. */
static bool parse_key(struct slice name, uint8_t *digit, bool *under)
{
    size_t len = strlen(AUTH_PREFIX);

    if (name.len <= len || memcmp(name.ptr, AUTH_PREFIX, len) != 0) {
        return false;
    }
    *digit = (uint8_t)(name.ptr[len] - '0');
    *under = name.len > len + 1;
    return true;
}

struct check {
    const struct chronicle *chronicle;
    const struct cluster_track *track;
    const struct auth_log *log;
    struct auth_ask *asks; /* of the log, with what the store knows of them */
    struct err *err;
};

/* Every key that the lease held at the end of that revision. */
static bool reaches_lease(const struct check *check, const struct reach *reach,
                          int64_t lease, int64_t revision)
{
    for (uint32_t key = 0; key < check->chronicle->n_keys; key++) {
        const struct change *change;
        struct auth_range range;
        bool under;

        if (!parse_key(chronicle_name(check->chronicle, key), &range.from, &under)) {
            continue;
        }
        range.to = range.from + under;
        change = chronicle_at(check->chronicle, key, revision);
        if (change != NULL && !change->deleted && change->lease == lease &&
            !reaches(reach, &range)) {
            return false;
        }
    }
    return true;
}

static bool permits(const struct check *check, const struct auth_rights *rights,
                    const struct auth_ask *ask, int64_t revision)
{
    const struct reach read = reach_of(rights, false);
    const struct reach write = reach_of(rights, true);

    for (size_t i = 0; i < ask->n_needs; i++) {
        const struct auth_need *need = &ask->needs[i];

        if (!reaches(need->write ? &write : &read, &need->range)) {
            return false;
        }
    }
    return ask->lease == 0 || reaches_lease(check, &write, ask->lease, revision);
}

/* ---- moments ---- */

/* What happens between the end of a revision and the end of the next one. */
struct moment {
    int64_t revision;
    bool makes_next; /* it is the next revision: what was changed before is known */
    uint64_t from;   /* ns: not before, and not after, as far as the clock tells */
    uint64_t to;
};

/* Whether the rights after this change may be those of the moment. */
static bool may_hold(const struct auth_history *user, size_t place,
                     const struct moment *moment)
{
    const struct auth_change *change = &user->changes[place];
    const struct auth_change *next = place + 1 < user->n ? change + 1 : NULL;

    if (change->revision > moment->revision || change->sent > moment->to) {
        return false;
    }
    return next == NULL || (next->answered >= moment->from &&
                            next->revision >= moment->revision + moment->makes_next);
}

/* The newest password for which the token may have been issued. */
static uint32_t password_of(const struct auth_history *user, const struct auth_ask *ask)
{
    const struct moment issued = {.revision = ask->signed_revision,
                                  .from = ask->signed_sent,
                                  .to = ask->signed_answered};
    uint32_t password = 0;

    for (size_t i = 0; i < user->n; i++) {
        if (may_hold(user, i, &issued)) {
            password = user->changes[i].after.password;
        }
    }
    return password;
}

/* Whether the ask may have been permitted at the moment, or not permitted. */
static bool may_have_been(const struct check *check, const struct auth_ask *ask,
                          const struct moment *moment, bool permitted)
{
    const struct auth_history *user = &check->log->users[ask->user];
    uint32_t password = password_of(user, ask);

    /* A renewal that arrives just before authentication is enabled names no user. */
    if (cluster_track_may_ask(check->track, moment->revision, false) &&
        (permitted ||
         (ask->renews && cluster_track_may_ask(check->track, moment->revision, true)))) {
        return true;
    }
    for (size_t i = 0;
         i < user->n && cluster_track_may_ask(check->track, moment->revision, true);
         i++) {
        const struct auth_rights *rights = &user->changes[i].after;
        bool known = rights->exists && ask->signed_answered > 0 &&
                     (rights->password <= password || (ask->renews && permitted));

        if (may_hold(user, i, moment) &&
            permitted == (known && permits(check, rights, ask, moment->revision))) {
            return true;
        }
    }
    return false;
}

/* ---- checks ---- */

static int wrong(const struct check *check, const struct auth_ask *ask, const char *what)
{
    return err_set(
        check->err, ERR_CORRUPT,
        "user %zu: %s %zu sent at %.3f s, answered at %.3f s (revision %" PRId64 "): %s",
        ask->user, ask->what, (size_t)(ask - check->asks), (double)ask->sent / 1e9,
        (double)ask->answered / 1e9, ask->revision, what);
}

/* As may_have_been, at any moment between the question and its answer. */
static bool may_ever_have_been(const struct check *check, const struct auth_ask *ask,
                               bool permitted)
{
    struct moment moment = {.from = ask->stale ? 0 : ask->sent, .to = ask->answered};

    for (moment.revision = check->track->last; moment.revision > 0; moment.revision--) {
        if (cluster_track_born(check->track, moment.revision) > moment.to) {
            continue;
        }
        if (may_have_been(check, ask, &moment, permitted)) {
            return true;
        }
        if (cluster_track_seen(check->track, moment.revision) < moment.from) {
            break;
        }
    }
    return false;
}

static int check_done(const struct check *check, const struct auth_ask *ask)
{
    const struct moment moment = {.revision = ask->revision - ask->wrote,
                                  .makes_next = ask->wrote,
                                  .from = ask->stale ? 0 : ask->sent,
                                  .to = ask->answered};
    const struct moment grant = {.revision = ask->granted - 1,
                                 .makes_next = true,
                                 .from = ask->sent,
                                 .to = ask->answered};

    if (ask->renews) {
        return may_ever_have_been(check, ask, true)
                   ? 0
                   : wrong(check, ask, "answered without the permission");
    }
    return may_have_been(check, ask, &moment, true) ||
                   (ask->granted != 0 && may_have_been(check, ask, &grant, true))
               ? 0
               : wrong(check, ask, "done without the right to do it");
}

static int check_denied(const struct check *check, const struct auth_ask *ask)
{
    return may_ever_have_been(check, ask, false)
               ? 0
               : wrong(check, ask, "denied although it was permitted all the time");
}

static int check_ask(const struct check *check, const struct auth_ask *ask)
{
    uint64_t by =
        ask->wrote ? cluster_track_seen(check->track, ask->revision) : ask->answered;

    if (by >= check->log->users[ask->user].lost) {
        return 0;
    }
    return ask->outcome == AUTH_DONE     ? check_done(check, ask)
           : ask->outcome == AUTH_DENIED ? check_denied(check, ask)
                                         : 0;
}

/* Who wrote this pair, whether it had an answer or not; NULL: it is none of these. */
static struct auth_ask *writer_of(const struct check *check, const struct change *change)
{
    char text[AUTH_VALUE_SIZE];
    uint8_t digit;
    bool under;
    size_t place;

    if (change->deleted || change->value.len >= sizeof(text) ||
        !parse_key(chronicle_name(check->chronicle, change->key), &digit, &under) ||
        under) {
        return NULL;
    }
    memcpy(text, change->value.ptr, change->value.len);
    text[change->value.len] = '\0';
    place = strtoull(text, NULL, 10);
    return place < check->log->n ? &check->asks[place] : NULL;
}

static int take_written(const struct check *check, const struct change *change)
{
    struct auth_ask *ask = writer_of(check, change);

    if (ask == NULL) {
        return 0;
    }
    if (ask->outcome == AUTH_DENIED || ask->outcome == AUTH_REFUSED) {
        return wrong(check, ask, "refused, and written");
    }
    if (ask->outcome == AUTH_DONE && ask->revision != change->revision) {
        return wrong(check, ask, "written in another revision");
    }
    ask->outcome = AUTH_DONE;
    ask->wrote = true;
    ask->revision = change->revision;
    return 0;
}

int auth_check(const struct chronicle *chronicle, const struct cluster_track *track,
               const struct auth_log *log, struct err *err)
{
    const struct check check = {chronicle, track, log,
                                mem_alloc((log->n + 1) * sizeof(*log->asks)), err};
    int rc = 0;

    if (log->n > 0) {
        memcpy(check.asks, log->asks, log->n * sizeof(*log->asks));
    }
    for (size_t i = 0; i < chronicle->n_changes && rc == 0; i++) {
        rc = take_written(&check, &chronicle->changes[i]);
    }
    for (size_t i = 0; i < log->n && rc == 0; i++) {
        rc = check_ask(&check, &check.asks[i]);
    }
    free(check.asks);
    return rc;
}
