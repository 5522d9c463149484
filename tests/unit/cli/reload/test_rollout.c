/* The state machine of a host in a simulated world: a cluster, a disk, a program and the
 * intake thread. A seed determines the options, which configurations are bad and how, and
 * a sequence of releases, key changes, crashes, reboots and outages. The world checks
 * each action against what it knows, not against the machine's own state. SEED=N runs one
 * sequence and prints its steps. */
/* STAGE = 2 */
#include <criterion/criterion.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/reload/rollout.h"

#define SEQUENCES 10000
#define TICK_MS   100
#define SETTLE_MS 600
#define GRACE_MS  300
#define RELEASES  6    /* those with odd numbers have templates */
#define BUSY_FROM 1000 /* values from here on are never the cause of a failure */
#define NEVER     INT64_MAX

#define REQUIRE(condition) ((condition) ? (void)0 : violated(#condition, __LINE__))

enum fate {
    FATE_GOOD,
    FATE_UNFIT,
    FATE_REFUSED,
    FATE_HALTED,
    FATE_UNSTARTABLE,
    FATE_FAILS,
    FATE_EXITS_0,
    FATE_KILLED,
    FATE_COUNT,
};

/* release 0: none. */
struct config {
    int release;
    int value;
    int switched;
};

static struct {
    uint64_t seed, random;
    int64_t now_ms;
    struct rollout_rules rules;
    bool has_backup;

    struct config assigned; /* the cluster */
    bool unreachable, unreadable;

    struct config folder, old, backup; /* the disk */
    struct rollout_verdict saved[2];

    bool dirty;          /* the intake thread has a reason to read */
    int offers_left;     /* in its round */
    struct config offer; /* release 0: it is not waiting for an answer */
    enum rollout_action task;
    bool has_slot;
    bool slot_trial; /* it has neither settled nor halted the rollout */

    bool alive, leftovers, stopped; /* the program */
    struct config seen;
    int64_t seen_ms, exits_ms, drained_ms;
    int code;

    bool exited, may_exit, started, has_settled, reverted; /* this run of kvctl */
    struct config known_good;
    struct config offered; /* the assigned one, as last read */
    bool has_read;         /* in this run */
    bool offered_failed;
    int failed_at[50]; /* by content: the switch after which it was last reverted */
    bool recovering;   /* --each runs again after a failure without a way back */
    int64_t settled_ms;
} w;

static struct rollout machine;
static struct config_version version;
static unsigned n_actions[ROLLOUT_EXIT + 1];
static bool verbose;

static void violated(const char *condition, int line)
{
    cr_assert_fail("SEED=%" PRIu64 " at %" PRId64 " ms, line %d: %s", w.seed, w.now_ms,
                   line, condition);
}

/* The finalizer of SplitMix64. */
static uint64_t mix(uint64_t x)
{
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
    x = (x ^ x >> 27) * 0x94d049bb133111ebu;
    return x ^ x >> 31;
}

static int draw(int n)
{
    w.random += 0x9e3779b97f4a7c15u;
    return (int)(mix(w.random) % (uint64_t)n);
}

/* ---- configurations ---- */

static int content_of(struct config config)
{
    return config.release + (config.release % 2 == 1 ? 10 * config.value : 0);
}

static bool same(struct config a, struct config b)
{
    return content_of(a) == content_of(b);
}

static enum fate fate_of(struct config config)
{
    int by = config.value >= BUSY_FROM ? config.release : content_of(config);
    uint64_t n = mix(w.seed * 1000 + (uint64_t)by) % (UINT64_C(2) * FATE_COUNT);
    enum fate fate = n < FATE_COUNT ? (enum fate)n : FATE_GOOD;

    return (fate == FATE_HALTED && !w.rules.slots) ||
                   (fate == FATE_EXITS_0 && w.rules.each)
               ? FATE_GOOD
               : fate;
}

static bool can_run(struct config config)
{
    return fate_of(config) == FATE_GOOD || fate_of(config) == FATE_HALTED;
}

/* Much faster than snprintf under the sanitizers. */
static void spell(char *to, int number)
{
    for (int i = 0; i < 4; i++) {
        to[i] = (char)('a' + (number >> 4 * i & 15));
    }
}

static void describe(struct config_version *to, struct config config, bool with_digest)
{
    to->n = config.release != 0;
    to->known = with_digest && config.release != 0;
    to->revision = content_of(config);
    spell(to->layers[0].base, config.release);
    spell(to->switches, config.switched);
    spell(to->stored, config.release);
    spell(to->content, content_of(config));
    spell(to->digest.sum, content_of(config));
}

static bool describes(const struct config_version *found, struct config config)
{
    return found->n == 1 && found->revision == content_of(config);
}

/* ---- actions ---- */

static void show_program(void)
{
    enum fate fate = fate_of(w.folder);
    bool exits = w.rules.each || !can_run(w.folder);

    if (w.exits_ms == NEVER) { /* else a configuration before has doomed it */
        w.exits_ms = exits ? w.now_ms + 1 + draw(SETTLE_MS - TICK_MS) : NEVER;
        w.code = can_run(w.folder) || fate == FATE_EXITS_0 ? 0
                 : fate == FATE_KILLED                     ? 128 + SIGKILL
                                                           : 1;
    }
    w.seen = w.folder;
    w.seen_ms = w.now_ms;
    w.started = true;
}

static void install(void)
{
    REQUIRE(w.offer.release != 0 && fate_of(w.offer) != FATE_REFUSED);
    REQUIRE(w.has_slot || !w.rules.slots || !w.started);
    REQUIRE(!w.offered_failed || !same(w.offer, w.offered));
    REQUIRE(w.offer.switched == w.offered.switched ||
            w.offer.release == w.folder.release);
    REQUIRE(!w.rules.each || !w.alive);
    w.old = w.old.release != 0 ? w.old : w.folder;
    w.folder = w.offer;
    w.slot_trial = w.has_slot;
    w.reverted = w.recovering = false;
}

static void revert(void)
{
    REQUIRE(w.old.release != 0 && !w.alive && !w.leftovers);
    w.offered_failed |=
        same(w.folder, w.offered) && w.folder.switched == w.offered.switched;
    if (content_of(w.folder) < BUSY_FROM) {
        w.failed_at[content_of(w.folder)] = w.folder.switched;
    }
    w.folder = w.old;
    w.old.release = 0;
    w.reverted = true;
}

static void settle(void)
{
    w.slot_trial = false;
    if (!w.rules.each && !w.alive) { /* it may be a job that runs to completion */
        REQUIRE(w.code == 0 && !same(w.old, w.known_good));
        w.old.release = 0;
        return;
    }
    REQUIRE(same(w.seen, w.folder) && can_run(w.folder));
    REQUIRE(w.rules.each ? !w.alive && w.code == 0
                         : w.alive && w.now_ms - w.seen_ms >= SETTLE_MS);
    w.known_good = w.folder;
    w.backup = w.has_backup ? w.folder : w.backup;
    w.old.release = 0;
    w.offered_failed &= !w.recovering;
    w.recovering = false;
    w.has_settled = true;
    w.reverted = false;
    w.settled_ms = w.now_ms;
}

static enum rollout_event_kind start(void)
{
    REQUIRE(!w.alive && !w.leftovers && w.folder.release != 0);
    w.recovering = machine.trial.phase == PHASE_RECOVERY;
    REQUIRE(!w.recovering || (w.rules.each && w.code != 0));
    w.exits_ms = NEVER;
    w.stopped = false;
    show_program();
    w.alive = fate_of(w.folder) != FATE_UNSTARTABLE;
    return w.alive ? ROLLOUT_TICK : ROLLOUT_UNSTARTABLE;
}

static void stop(int64_t within_ms)
{
    REQUIRE(w.alive || w.leftovers);
    if (w.now_ms + within_ms < w.exits_ms) {
        w.exits_ms = w.now_ms + within_ms;
        w.code = 128 + SIGTERM;
    }
    w.drained_ms = w.now_ms + within_ms;
    w.stopped = true;
}

/* The intake thread releases the slot when it has no candidate and no trial keeps it. */
static void release_slot(void)
{
    if (w.has_slot && w.offer.release == 0 && !machine.slot.held) {
        REQUIRE(!w.slot_trial);
        w.has_slot = false;
    }
}

static enum rollout_event_kind perform(enum rollout_action action)
{
    if (action == ROLLOUT_START) {
        return start();
    }
    if (action == ROLLOUT_INSTALL) {
        install();
        return ROLLOUT_INSTALLED;
    }
    if (action == ROLLOUT_REVERT) {
        revert();
    } else if (action == ROLLOUT_SETTLE) {
        settle();
    } else if (action == ROLLOUT_REMEMBER) {
        w.saved[0] = machine.verdicts.wanted;
        w.saved[1] = machine.verdicts.other;
    } else if (action == ROLLOUT_ADOPT) {
        REQUIRE(same(w.offer, w.folder));
        w.folder = w.offer;
    } else if (action == ROLLOUT_FINISH) {
        w.offer.release = 0;
    } else if (action == ROLLOUT_HALT) {
        w.slot_trial &= !machine.verdicts.latest.trial;
    } else if (action == ROLLOUT_STAGE || action == ROLLOUT_CHECK ||
               action == ROLLOUT_QUEUE) {
        w.task = action;
    } else if (action == ROLLOUT_STOP || action == ROLLOUT_KILL) {
        stop(action == ROLLOUT_KILL ? 0 : draw(4) == 0 ? 3600000 : draw(GRACE_MS));
    } else if (action == ROLLOUT_SIGNAL) {
        REQUIRE(w.alive && !w.stopped);
        show_program();
    }
    w.dirty |= action == ROLLOUT_REREAD;
    w.exited |= action == ROLLOUT_EXIT;
    if (action == ROLLOUT_SETTLE || action == ROLLOUT_SAVE) {
        return draw(4) == 0 ? ROLLOUT_UNSAVED : ROLLOUT_TICK;
    }
    return action == ROLLOUT_VERIFY ? ROLLOUT_INTACT : ROLLOUT_TICK;
}

/* ---- invariants that hold after every event ---- */

static void check_report(void)
{
    struct host_status status;
    bool down = !w.alive && !w.leftovers &&
                (!w.rules.each || w.code != 0 || w.folder.release == 0);

    if (!rollout_status(&machine, &status) || machine.shutdown.signal != 0) {
        return;
    }
    if (down || w.recovering) {
        REQUIRE(status.now->n == 0 && status.state != HOST_RUNS);
    } else if (status.trying != NULL) {
        REQUIRE(describes(status.trying, w.folder));
        REQUIRE(status.now->n == 0 || describes(status.now, w.old));
    } else {
        REQUIRE(describes(status.now, w.folder));
        REQUIRE(status.state != HOST_RUNS || same(w.folder, w.known_good) || w.reverted);
    }
    REQUIRE(!w.offered_failed || !w.has_read || status.state != HOST_RUNS || w.exited);
}

static void check_exit(void)
{
    bool has_copy = w.known_good.release != 0;

    REQUIRE(!w.alive && !w.leftovers);
    REQUIRE(w.may_exit || !has_copy);
    w.offered_failed &= machine.shutdown.signal != 0 || w.settled_ms > w.seen_ms;
}

static void send(enum rollout_event_kind kind, int code)
{
    struct rollout_event event = {.kind = kind,
                                  .now_ms = w.now_ms,
                                  .version = &version,
                                  .why = "reason",
                                  .code = code};
    enum rollout_action action = ROLLOUT_WAIT;

    for (int n = 0; !w.exited && (n == 0 || action != ROLLOUT_WAIT); n++) {
        REQUIRE(n < 20);
        action = rollout_step(&machine, &event);
        if (verbose && (event.kind != ROLLOUT_TICK || action != ROLLOUT_WAIT)) {
            printf("%6" PRId64 " event %2d action %2d folder %d offer %d\n", w.now_ms,
                   event.kind, action, content_of(w.folder), content_of(w.offer));
        }
        n_actions[action]++;
        event.kind = perform(action);
        event.code = w.code = event.kind == ROLLOUT_UNSTARTABLE ? 127 : w.code;
        if (action == ROLLOUT_EXIT) {
            check_exit();
        }
    }
    REQUIRE(w.known_good.release == 0 || same(w.known_good, w.folder) ||
            same(w.known_good, w.old));
    check_report();
    if (!w.exited) {
        release_slot();
    }
}

/* ---- the world ---- */

static void boot(bool wipe)
{
    if (wipe) {
        w.known_good = w.folder = w.backup;
        w.old.release = 0;
    }
    if (wipe && !w.has_backup) {
        w.saved[0].state = w.saved[1].state = HOST_RUNS;
    }
    w.offered_failed &= w.known_good.release != 0;
    memset(&machine, 0, sizeof(machine));
    machine.rules = w.rules;
    describe(&machine.now, w.folder, true);
    describe(&machine.good, w.old, true);
    machine.now.settled = same(w.folder, w.known_good);
    machine.good.settled = same(w.old, w.known_good);
    machine.trial.good_proven = machine.now.known;
    if (w.saved[0].state == HOST_FAILED) {
        machine.verdicts.wanted = w.saved[0];
    }
    if (w.saved[1].state == HOST_FAILED) {
        machine.verdicts.other = w.saved[1];
    }
    w.alive = w.leftovers = w.has_slot = w.slot_trial = w.has_read = false;
    w.exited = w.may_exit = w.started = w.has_settled = w.reverted = w.recovering = false;
    w.offer.release = w.offers_left = 0;
    w.task = ROLLOUT_WAIT;
    w.dirty = true;
}

static void run_program(void)
{
    bool was_running = w.alive || w.leftovers;

    if (w.alive && w.now_ms >= w.exits_ms) {
        w.alive = false;
        w.leftovers = !w.rules.each && draw(3) == 0;
        w.drained_ms = w.stopped ? w.drained_ms + draw(GRACE_MS) : NEVER;
        w.drained_ms = machine.shutdown.signal != 0 ? w.now_ms + TICK_MS : w.drained_ms;
    }
    w.leftovers = w.leftovers && w.now_ms < w.drained_ms;
    if (was_running && !w.alive) {
        send(w.leftovers ? ROLLOUT_DRAINING : ROLLOUT_ENDED, w.code);
    }
}

static void complete_task(void)
{
    enum rollout_action task = w.task;
    enum fate fate = fate_of(w.offer);

    w.task = ROLLOUT_WAIT;
    describe(&version, w.offer, true);
    if (task != ROLLOUT_CHECK && w.unreachable) {
        w.offers_left = 0;
        w.dirty = true;
        send(ROLLOUT_UNREACHABLE, 2);
    } else if (task == ROLLOUT_STAGE) {
        send(fate == FATE_UNFIT ? ROLLOUT_UNFIT : ROLLOUT_STAGED, 8);
    } else if (task == ROLLOUT_CHECK) {
        send(fate == FATE_REFUSED ? ROLLOUT_REFUSED : ROLLOUT_PASSED, 8);
    } else {
        w.has_slot = w.started; /* a host that starts only looks for a halt */
        send(fate == FATE_HALTED ? ROLLOUT_HALTED : ROLLOUT_ADMITTED, 0);
    }
}

static void offer_assigned(void)
{
    describe(&version, w.assigned, false);
    if (w.unreachable || w.unreadable) {
        w.dirty |= w.unreachable;
        send(w.unreachable ? ROLLOUT_UNREACHABLE : ROLLOUT_UNREADABLE, 2);
        return;
    }
    w.offered_failed &=
        same(w.assigned, w.offered) && w.assigned.switched == w.offered.switched;
    w.offer = w.offered = w.assigned;
    w.has_read = true;
    send(ROLLOUT_FOUND, 0);
}

static void offer_running(void)
{
    if (!w.unreachable && w.folder.release != 0 &&
        (w.unreadable || w.folder.release != w.offered.release)) {
        w.offer = w.folder;
        w.offer.value = w.assigned.value;
        describe(&version, w.offer, false);
        send(ROLLOUT_REFRESHED, 0);
    }
}

/* A round offers the assigned and the running release. */
static void run_intake(void)
{
    static bool running_first;

    if (w.task != ROLLOUT_WAIT) {
        complete_task();
    } else if (w.offer.release == 0 && (w.offers_left > 0 || w.dirty)) {
        if (w.offers_left == 0) {
            running_first = w.started && w.assigned.switched == w.offered.switched;
            w.offers_left = 2;
            w.dirty = false;
        }
        if ((--w.offers_left == 1) == running_first) {
            offer_running();
        } else {
            offer_assigned();
        }
    }
}

static void tick(void)
{
    int64_t deadline_ms = rollout_deadline_ms(&machine);

    w.now_ms += TICK_MS;
    if (w.exited) {
        boot(false); /* the service manager */
    }
    run_program();
    if (deadline_ms != 0 && w.now_ms >= deadline_ms) {
        send(ROLLOUT_TICK, 0);
    }
    for (int n = 1 + draw(4); n > 0 && !w.exited; n--) {
        run_intake();
    }
}

static void disturb(void)
{
    int kind = draw(40);

    w.dirty |= kind < 13;
    if (kind < 5) {
        w.assigned.release = 1 + draw(RELEASES);
        w.assigned.switched++;
    } else if (kind < 11) {
        w.assigned.value = draw(4);
    } else if (kind < 13) {
        w.unreachable = draw(4) == 0;
        w.unreadable = draw(4) == 0;
    } else if (kind == 13) {
        boot(draw(2) == 0);
    } else if (kind == 14 && w.alive && !w.stopped && draw(2) == 0) {
        w.exits_ms = w.now_ms; /* a crash that has nothing to do with the configuration */
        w.code = 128 + SIGSEGV;
        w.may_exit |= w.old.release == 0;
    } else if (kind == 15 && !w.exited && draw(2) == 0) {
        w.may_exit = true;
        if (w.alive || w.leftovers) {
            stop(draw(GRACE_MS));
        }
        send(ROLLOUT_SHUTDOWN, SIGTERM);
    }
}

/* A release that has failed repeatedly is tried with other values only after a pause. */
static void tick_past_pause(void)
{
    int64_t until_ms = w.now_ms + ROLLOUT_RETRY_MAX_MS + TICK_MS;

    do {
        tick();
        REQUIRE(w.now_ms <= until_ms);
    } while (machine.keys.postponed);
}

/* A key changes all the time, yet a configuration that can run settles again and again.
 */
static void check_busy_key(void)
{
    for (int i = 0; i < 45; i++) {
        w.assigned.value = BUSY_FROM + i;
        w.dirty = true;
        tick_past_pause();
    }
    if (fate_of(w.assigned) == FATE_GOOD && w.assigned.release % 2 == 1) {
        REQUIRE(w.known_good.release == w.assigned.release);
        REQUIRE(w.now_ms - w.settled_ms <= 5 * SETTLE_MS);
    }
}

/* Without disturbances, the host runs its release, or the last good one with current
 * values. */
static void check_convergence(void)
{
    struct config refreshed;
    bool failed;

    for (int i = 0; i < 45; i++) {
        tick_past_pause();
    }
    refreshed = w.folder;
    refreshed.value = w.assigned.value;
    failed =
        w.offered_failed || (content_of(w.assigned) < BUSY_FROM &&
                             w.failed_at[content_of(w.assigned)] == w.assigned.switched);
    if (fate_of(w.assigned) == FATE_GOOD && !failed &&
        machine.trial.phase != PHASE_BROKEN && machine.trial.phase != PHASE_RECOVERY) {
        REQUIRE(same(w.known_good, w.assigned) && same(w.folder, w.assigned));
    }
    if (w.has_settled && fate_of(refreshed) == FATE_GOOD &&
        machine.verdicts.other.state != HOST_FAILED &&
        !(failed && same(refreshed, w.assigned))) {
        REQUIRE(same(w.seen, refreshed));
    }
}

static void run_sequence(uint64_t seed)
{
    int mode;

    memset(&w, 0, sizeof(w));
    w.seed = seed;
    w.random = mix(seed);
    mode = draw(4);
    w.rules = (struct rollout_rules){.each = mode == 0,
                                     .signal = mode == 1 ? SIGHUP : 0,
                                     .slots = draw(3) == 0,
                                     .files = true,
                                     .settle_ms = SETTLE_MS,
                                     .grace_ms = GRACE_MS};
    w.has_backup = draw(2) == 0;
    w.assigned = (struct config){.release = 1 + draw(RELEASES), .switched = 1};
    boot(true);
    for (int i = 0; i < 80; i++) {
        disturb();
        tick();
    }
    w.unreachable = w.unreadable = false;
    w.dirty = true;
    if (seed % 4 == 0) {
        check_busy_key();
    }
    check_convergence();
}

Test(rollout, random_sequences_hold_the_invariants)
{
    const char *seed = getenv("SEED");

    verbose = seed != NULL;
    if (verbose) {
        run_sequence(strtoull(seed, NULL, 10));
        return;
    }

    for (uint64_t i = 1; i <= SEQUENCES; i++) {
        run_sequence(i);
    }

    for (int action = 0; action <= ROLLOUT_EXIT; action++) {
        cr_assert_gt(n_actions[action], 1000, "action %d is rare", action);
    }
}
