/* STAGE = 3 */
#include "tests/checkers/auth_check.h"

#include <criterion/criterion.h>
#include <string.h>

#include "tests/checkers/times.h"

/* Revision n is applied at second n; members ask from the beginning who calls. A change
 * of rights is asked for and answered between two revisions, after the one it names. */
static struct chronicle chronicle;
static struct cluster_track track;
static struct auth_log history;

#define KEY(digit)       ((struct auth_range){digit, digit})
#define RANGE(from, end) ((struct auth_range){from, end})

static void note(int64_t revision, bool on)
{
    cluster_track_switch(&track, revision, (uint64_t)revision, on);
    cluster_track_note(&track, (uint64_t)revision * TIME_S, revision, (uint64_t)revision,
                       1);
}

static void begin(void)
{
    chronicle_init(&chronicle);
    track = (struct cluster_track){0};
    history = (struct auth_log){0};
    auth_log_add_user(&history);
    cluster_track_switch(&track, 0, 1, true);
    note(1, true);
}

static void end(void)
{
    auth_log_close(&history);
    cluster_track_close(&track);
    chronicle_close(&chronicle);
}

TestSuite(auth_check, .init = begin, .fini = end);

static uint64_t after(int64_t revision, uint64_t ms)
{
    return (uint64_t)revision * TIME_S + ms * TIME_MS;
}

/* From the last revision on the user has one role with these grants. */
static void have(const struct auth_grant *grants, size_t n, uint32_t password)
{
    int64_t revision = track.last;
    struct auth_change change = {.sent = after(revision, 100),
                                 .answered = after(revision, 200),
                                 .revision = revision,
                                 .after = {.exists = true, .password = password}};

    change.after.roles[0] =
        (struct auth_role_rights){.exists = true, .given = true, .n = n};
    if (n > 0) {
        memcpy(change.after.roles[0].grants, grants, n * sizeof(*grants));
    }
    auth_log_change(&history, 0, &change);
}

static void may_write(struct auth_range range)
{
    have(&(struct auth_grant){.range = range, .write = true}, 1, 0);
}

/* With a token from the last revision on, sent after it and answered after the next. */
static struct auth_ask asked(bool write, struct auth_range range)
{
    int64_t revision = track.last;

    return (struct auth_ask){.what = "ask",
                             .signed_sent = after(revision, 300),
                             .signed_answered = after(revision, 400),
                             .signed_revision = revision,
                             .needs = {{write, range}},
                             .n_needs = 1,
                             .sent = after(revision, 500)};
}

static size_t answer(const struct auth_ask *ask, enum auth_outcome outcome)
{
    size_t place = auth_log_ask(&history, ask);

    if (outcome != AUTH_OPEN) {
        history.asks[place].outcome = outcome;
        history.asks[place].answered = ask->sent + TIME_S;
    }
    return place;
}

/* The next revision: the pair that the ask wrote. */
static void write_pair(size_t ask, uint8_t digit, int64_t lease)
{
    char key[AUTH_KEY_SIZE];
    char value[AUTH_VALUE_SIZE];
    struct change change = {
        .create_revision = track.last + 1, .version = 1, .lease = lease};

    auth_key(digit, key);
    auth_log_value(ask, 0, value);
    change.key = chronicle_key(&chronicle, slice_str(key));
    change.value = slice_str(value);
    chronicle_add(&chronicle, &change);
    cr_assert_eq(chronicle_end_revision(&chronicle, NULL), 0);
    note(chronicle.last, true);
    if (history.asks[ask].outcome == AUTH_DONE) {
        history.asks[ask].wrote = true;
        history.asks[ask].revision = chronicle.last;
    }
}

static void put(uint8_t digit)
{
    struct auth_ask ask = asked(true, KEY(digit));

    write_pair(answer(&ask, AUTH_DONE), digit, 0);
}

static void read_now(struct auth_range range)
{
    struct auth_ask ask = asked(false, range);

    ask.revision = track.last;
    answer(&ask, AUTH_DONE);
}

static const char *reason(void)
{
    static struct err err;

    return auth_check(&chronicle, &track, &history, &err) == 0 ? "" : err.text;
}

#define WITHOUT "done without the right to do it"

Test(auth_check, what_is_permitted_passes)
{
    may_write(RANGE(2, 5));
    put(2);
    put(4);

    cr_assert_str_eq(reason(), "");
}

Test(auth_check, a_write_without_the_right_is_found)
{
    may_write(RANGE(2, 5));
    put(5);

    cr_assert(strstr(reason(), WITHOUT));
}

Test(auth_check, the_order_of_revisions_decides_between_write_and_revocation)
{
    struct auth_ask ask;

    may_write(KEY(1));
    ask = asked(true, KEY(1)); /* and answered after the revocation */
    write_pair(answer(&ask, AUTH_DONE), 1, 0);
    have(NULL, 0, 0);
    cr_expect_str_eq(reason(), "");

    write_pair(answer(&ask, AUTH_DONE), 1, 0); /* sent before the revocation */
    cr_expect(strstr(reason(), WITHOUT));
}

Test(auth_check, a_write_whose_answer_was_lost_is_judged_too)
{
    struct auth_ask ask = asked(true, KEY(1));

    write_pair(answer(&ask, AUTH_OPEN), 1, 0);

    cr_assert(strstr(reason(), WITHOUT));
}

Test(auth_check, what_was_refused_and_is_in_the_store_is_found)
{
    struct auth_ask ask = asked(true, KEY(1));

    may_write(KEY(1));
    write_pair(answer(&ask, AUTH_REFUSED), 1, 0);

    cr_assert(strstr(reason(), "refused, and written"));
}

Test(auth_check, ranges_that_touch_are_one_and_a_key_is_none)
{
    const struct auth_grant grants[] = {{.range = RANGE(0, 2), .read = true},
                                        {.range = RANGE(2, 4), .read = true},
                                        {.range = KEY(4), .read = true}};

    have(grants, 3, 0);
    read_now(RANGE(1, 4));
    read_now(KEY(4));
    cr_expect_str_eq(reason(), "");

    read_now(RANGE(1, 5));
    cr_expect(strstr(reason(), WITHOUT));
}

Test(auth_check, a_denial_needs_a_reason)
{
    struct auth_ask ask;

    answer(&(struct auth_ask){.what = "early", .sent = after(1, 50)}, AUTH_DENIED);
    may_write(RANGE(0, 8));
    cr_expect_str_eq(reason(), "");

    ask = asked(true, KEY(1));
    answer(&ask, AUTH_DENIED);
    cr_expect(strstr(reason(), "denied although it was permitted"));
}

Test(auth_check, a_token_that_outlives_its_password_is_found)
{
    const struct auth_grant grant = {.range = RANGE(0, 8), .write = true};
    struct auth_ask ask;

    have(&grant, 1, 0);
    ask = asked(true, KEY(1));
    write_pair(answer(&ask, AUTH_DONE), 1, 0);
    have(&grant, 1, 1);
    cr_expect_str_eq(reason(), "");

    write_pair(answer(&ask, AUTH_DONE), 1, 0);
    cr_expect(strstr(reason(), WITHOUT));
}

Test(auth_check, who_attaches_a_key_must_be_able_to_write_the_others)
{
    struct auth_ask ask;

    may_write(RANGE(0, 4));
    ask = asked(true, KEY(1));
    ask.lease = 7;
    write_pair(answer(&ask, AUTH_DONE), 1, 7);
    may_write(RANGE(2, 4));
    cr_expect_str_eq(reason(), "");

    ask = asked(true, KEY(2));
    ask.lease = 7;
    write_pair(answer(&ask, AUTH_DONE), 2, 7);
    cr_expect(strstr(reason(), WITHOUT));
}

Test(auth_check, after_a_change_that_may_have_happened_nothing_is_said)
{
    may_write(KEY(1));
    history.users[0].lost = after(track.last, 450);
    put(2);

    cr_assert_str_eq(reason(), "");
}

Test(auth_check, everything_is_permitted_while_nobody_is_asked)
{
    struct auth_ask ask = {.what = "nobody", .sent = after(1, 50)};

    note(2, false);
    note(3, false);
    ask.needs[ask.n_needs++] = (struct auth_need){.range = KEY(1)};
    ask.sent = after(3, 50);
    ask.revision = 3;
    answer(&ask, AUTH_DONE);
    cr_expect_str_eq(reason(), "");

    answer(&ask, AUTH_DENIED);
    cr_expect(strstr(reason(), "denied although it was permitted"));
}
