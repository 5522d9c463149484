/* Three hosts, and a publisher that switches, waits and rolls back with the real code of
 * --wait and release status. A seed chooses layers, templates, --at-most, slow commands,
 * a busy key and a few episodes. The invariants, by the number in each message:
 *
 * 1. --at-most limits the hosts on trial, and a failure in any layer halts the rollout.
 * 2. A halt keeps its reason, and ends when the failed host succeeds, not when it stops
 *    or fails with another release. A failed release is tried again only a bounded
 *    number of times.
 * 3. No host installs a withdrawn release, or looks current with stale files or a hanging
 *    command.
 * 4. Neither the files that it replaces nor kvctl's own signal condemn a good change.
 * 5. --wait succeeds exactly when the reachable hosts have applied the change.
 * 6. A failure stays visible with its reason. A vanished host or an added file is none.
 * 7. After stops, reboots and crashes, every host is listed, and one whose verdict is
 *    "applied" serves its release.
 */
#ifndef KVD_TESTS_UNIT_CLI_RELOAD_MODEL_FLEET_H
#define KVD_TESTS_UNIT_CLI_RELOAD_MODEL_FLEET_H

#include "base/limits.h"
#include "cli/release/hosts.h"
#include "tests/unit/cli/reload/model_world.h"

#define STALE_MS 7000  /* debounce, reads and ROLLOUT_LAG_MS */
#define SLOW_MS  66000 /* ROLLOUT_SLOW_MS and a report */
#define AWAY_MS  65000 /* without a report, a host is unreachable */

struct observed {
    bool away;        /* it is stopped, or does not follow /app/current */
    int newest[2];    /* the highest release number that each layer has had */
    int64_t trial_ms; /* when its last trial with a slot began; 0: it has ended */
    bool victim;      /* it has tried the bad change with a slot */
    int tries;        /* of the bad change */
    struct files wanted;
    bool belied;      /* at the last sample, it did not serve what its verdict said */
    int64_t stale_ms; /* since then the files differ from `wanted` */
};

static struct {
    struct observed hosts[HOSTS];
    const char *violation; /* found by another thread */
    bool own_layers;       /* each host has its own top layer */
    int64_t busy_ms;       /* between two changes of /db/b; 0: it is not busy */
    bool ending;
    struct err err; /* of the last wait */
} fleet;

static struct observed *observed(void)
{
    return &fleet.hosts[running->host];
}

static void expect(bool condition, const char *what)
{
    if (!condition && fleet.violation == NULL) {
        fprintf(stderr, "[%" PRId64 "] %s: %s\n", now_ms, here()->name, what);
        fleet.violation = what;
    }
}

static void verify(bool condition, const char *what)
{
    expect(condition, what);
    require(fleet.violation == NULL, fleet.violation);
}

/* ---- observers ---- */

static bool is_on_trial(size_t host)
{
    const struct machine *m = &machines[host];
    const struct process *program = &m->processes[PROGRAM_PID];
    int64_t began_ms = fleet.hosts[host].trial_ms;

    return began_ms != 0 && program->alive &&
           (m->options.each || now_ms < began_ms + m->options.settle_ms);
}

/* A start of kvctl and a revert need no slot. */
static void observe_program(struct files files)
{
    struct machine *m = here();
    bool bad = has(files, "crash") || has(files, "wedge");
    bool reverts = !bad && (crashes_with(m->seen) || has(m->seen, "wedge"));
    bool needs_slot = m->seen.text[0] != '\0' && !same_files(files, m->seen) && !reverts;
    int64_t trials = 0, victims = 0;

    fprintf(stderr, "[%" PRId64 "] %s runs %s\n", now_ms, m->name, files.text);
    observed()->trial_ms = needs_slot ? now_ms : 0;
    observed()->victim |= bad && needs_slot;
    observed()->tries += bad;
    for (size_t i = 0; i < HOSTS && m->options.at_most > 0; i++) {
        trials += is_on_trial(i);
        victims += fleet.hosts[i].victim;
    }
    expect(trials <= m->options.at_most, "1: too many hosts are on trial");
    expect(victims <= m->options.at_most, "1: a failure does not halt the rollout");
    if (fleet.busy_ms == 0) {
        expect(observed()->tries <= 2, "2: a failed change is tried again and again");
    } else {
        expect(observed()->tries <= 9, "2: a busy key brings a failed release back");
    }
}

/* The model's watches deliver a switch at once, so the host knows of it. */
static void observe_directory(void)
{
    struct files files = files_in(here()->into);

    for (size_t i = 0; i < 2 && !observed()->away; i++) {
        const char *file = strstr(files.text, i == 0 ? "main=r" : "extra=r");
        int number = file != NULL ? (int)strtol(strchr(file, '=') + 2, NULL, 10) : 0;

        if (w.layers[i] == LAYER_RELEASES && number > observed()->newest[i]) {
            expect(number == release_of(i), "3: a withdrawn release is installed");
            observed()->newest[i] = number;
        }
    }
}

struct standing {
    bool fails;      /* kvctl release status, because of this host */
    bool has_reason; /* so the status lists it */
    bool reachable;
    bool failed;
    bool halted;
    bool lacks_reason;
    bool listed;
    enum host_verdict verdict; /* in /app; VERDICT_COUNT: it has no report */
    struct name served;        /* the file that this verdict promises; or "" */
};

static bool names_reason(const char *text)
{
    return strstr(text, CHECK_ERROR) != NULL || strstr(text, "ended with 1") != NULL;
}

static void note_verdict(struct standing *standing, const struct host_info *info,
                         struct arena *arena)
{
    standing->verdict = host_verdict(info);
    if (standing->verdict == VERDICT_APPLIED || standing->verdict == VERDICT_RESTARTED) {
        struct name base = join("/app/releases/", slice_text(info->assigned, arena));
        const struct change *file = find(join(base.text, "/main").text);

        standing->served = join(join("main=", file->value).text, ";");
    }
}

static struct standing status_of_host(void)
{
    struct standing standing = {.verdict = VERDICT_COUNT};

    for (size_t layer = 0; layer < 2; layer++) {
        struct arena arena = {.max = LIMIT_CLIENT_ARENA};
        struct hosts hosts = {0};
        struct err err;

        CHECK(w.layers[layer] != LAYER_RELEASES ||
              hosts_read(&hosts, NULL, here()->prefixes[layer], &arena, &err) == 0 ||
              lasts(FAULT_SLOW_READ));
        for (size_t i = 0; i < hosts.n; i++) {
            const struct host_info *info = &hosts.items[i];

            if (strcmp(info->host.name, here()->name) == 0) {
                if (layer == 0) {
                    note_verdict(&standing, info, &arena);
                }
                standing.listed = true;
                standing.reachable |= info->connected;
                standing.has_reason |= info->why.len > 0;
                standing.fails |=
                    host_rule(info)->status == EFFECT_FAIL ||
                    host_verdict(info) == VERDICT_AWAY_FAILED ||
                    (info->stopped && host_last_verdict(info) == VERDICT_REJECTED);
                standing.failed |=
                    info->state == HOST_FAILED || info->state == HOST_REFUSED;
                standing.halted |= info->state == HOST_WAITS;
                standing.lacks_reason |= info->state != HOST_RUNS &&
                                         !names_reason(slice_text(info->why, &arena));
            }
        }
        hosts_free(&hosts);
        arena_close(&arena);
    }
    return standing;
}

static bool looks_current(void)
{
    struct standing standing = status_of_host();

    return standing.reachable && !standing.fails;
}

static bool is_unlisted(void)
{
    struct standing standing = status_of_host();

    return standing.reachable && !standing.fails && !standing.has_reason;
}

static bool hangs(void)
{
    const struct process *program = &here()->processes[PROGRAM_PID];

    return here()->options.each && program->alive &&
           now_ms - program->started_ms > SLOW_MS;
}

static bool is_stale(void)
{
    bool starts = here()->seen.text[0] == '\0'; /* the report is that of an earlier run */
    struct files wanted = rendering();

    if (observed()->away || starts || !same_files(wanted, observed()->wanted) ||
        same_files(wanted, files_in(here()->into))) {
        observed()->stale_ms = now_ms;
    }
    observed()->wanted = wanted;
    return now_ms - observed()->stale_ms > STALE_MS;
}

/* The service of an --each command keeps the files of its last success. */
static bool serves(const char *text)
{
    const struct machine *m = here();

    return m->options.each ? has(m->worked, text)
                           : m->processes[PROGRAM_PID].alive && has(m->seen, text);
}

/* A report may lag by one sample, and a power cut shows only in the report's age. */
static void compare_verdict(void)
{
    struct standing standing = status_of_host();
    bool silent = faults.offline[running->host] || now_ms < here()->cut_ms + AWAY_MS;
    bool belied =
        standing.served.text[0] != '\0' && !serves(standing.served.text) && !silent;

    expect(standing.listed || now_ms < faults.until_ms[FAULT_SLOW_READ] + 1000,
           "7: a host leaves the status");
    expect(!belied || !observed()->belied, "7: a host does not serve what is applied");
    observed()->belied = belied;
}

static void *observe_reports(void *unused)
{
    for (; !fleet.ending; pause_ms(4000)) {
        for (running->host = 0; running->host < HOSTS; running->host++) {
            compare_verdict();
            expect(!is_stale() || !looks_current() || !is_stale(),
                   "3: a host with stale files looks current");
            expect(!hangs() || !is_unlisted() || !hangs(),
                   "3: a host with a hanging command is not listed");
        }
        running->host = 0;
    }
    return NULL;
}

/* ---- the publisher ---- */

static void *change_busy_key(void *unused)
{
    for (int i = 0; fleet.busy_ms != 0; i++) {
        char value[16];

        snprintf(value, sizeof(value), "%d", i);
        put("/db/b", value);
        pause_ms(fleet.busy_ms);
    }
    return NULL;
}

static void begin_change(void)
{
    for (size_t i = 0; i < HOSTS; i++) {
        fleet.hosts[i].victim = false;
        fleet.hosts[i].tries = 0;
    }
}

/* Waits for the release of the layer, or for keys if it has none. */
static bool wait_for(size_t layer, bool keys)
{
    struct session session = {.printer.out = stderr};
    int64_t until_ms = now_ms + RETRIED_MS;
    char id[16];
    struct release_step step = {.who = slice_str("")};
    enum exit_code code;

    snprintf(id, sizeof(id), "r%d", release_of(layer));
    step.to = slice_str(id);
    fleet.err = (struct err){0};
    code = keys || w.layers[layer] != LAYER_RELEASES
               ? release_wait_all(&session, "/app", until_ms, &fleet.err)
               : release_wait(&session, here()->prefixes[layer], &step, until_ms,
                              &fleet.err);
    fprintf(stderr, "[%" PRId64 "] wait: %d %s\n", now_ms, code, fleet.err.text);
    verify(now_ms < until_ms, "5: --wait does not end");
    return code == EXIT_OK;
}

/* Have the programs of the layer's hosts read the text, and has --each finished? */
static bool all_run(size_t layer, const char *text)
{
    for (size_t i = 0; i < HOSTS; i++) {
        const struct machine *m = &machines[i];
        bool follows = layer == 0 || !fleet.own_layers || i == running->host;
        bool busy =
            m->options.each && m->processes[PROGRAM_PID].alive && fleet.busy_ms == 0;

        if (follows && !fleet.hosts[i].away && (!has(m->seen, text) || busy)) {
            return false;
        }
    }
    return true;
}

static void expect_layer_applied(size_t layer, const char *otherwise)
{
    struct name file = join(layer == 0 ? "main=" : "extra=",
                            source_of(layer, layer == 0 ? "main" : "extra"));

    verify(wait_for(layer, false), otherwise);
    verify(all_run(layer, join(file.text, ";").text), "5: --wait succeeds too early");
}

static void withdraw(size_t layer, int previous)
{
    if (w.layers[layer] == LAYER_RELEASES) {
        switch_to(layer, previous);
        commit();
    } else {
        publish(layer, "");
    }
}

/* ---- episodes ---- */

static size_t choose_layer(void)
{
    return w.layers[1] != LAYER_NONE && draw(3) == 0;
}

static void release_good(void)
{
    size_t layer = choose_layer();

    publish(layer, "");
    expect_layer_applied(layer, "4: a good release fails");
}

static void take_host_away(void)
{
    observed()->away = true;
    stop_host_or_cut_power();
    observed()->trial_ms = 0;
}

static void bring_host_back(void)
{
    observed()->away = false;
    start_host();
}

/* The first host that has failed dies, and starts again after a minute. */
static void lose_failed_host(void)
{
    size_t publisher = running->host;

    for (running->host = 0; running->host < HOSTS; running->host++) {
        struct standing standing = status_of_host();

        verify(!standing.lacks_reason, "2: a report lacks the reason");
        if (standing.failed && fleet.busy_ms == 0) {
            take_host_away();
            pause_ms(AWAY_MS);
            verify(status_of_host().fails, "6: a failed host turns green");
            bring_host_back();
            pause_ms(20000);
            break;
        }
    }
    running->host = publisher;
}

static void restart_halted_host(void)
{
    int tries = observed()->tries;

    if (fleet.busy_ms == 0 && status_of_host().halted) {
        stop_host();
        start_host();
        pause_ms(15000);
        verify(observed()->tries == tries, "1: a host escapes a halt by restarting");
    }
}

static void release_bad(void)
{
    static const char *const flaws[] = {"crash", "crash", "wedge", "refuse", "picky"};
    const char *flaw = flaws[draw(here()->options.check != NULL ? 5 : 3)];
    bool wedges = flaw == flaws[2] && fleet.busy_ms == 0;
    size_t layer = flaw == flaws[4] && fleet.own_layers ? 0 : choose_layer();
    int previous = release_of(layer);

    publish(layer, flaw == flaws[2] && !wedges ? "crash" : flaw);
    if (!wedges && draw(4) == 0) {
        pause_ms(draw(3000));
    } else {
        verify(!wait_for(layer, false), "5: --wait succeeds for a bad release");
        verify(names_reason(fleet.err.text), "6: --wait does not name the reason");
        if (wedges || draw(2) == 0) {
            pause_ms(wedges ? 150000 : 10000 + draw(50000));
            restart_halted_host();
            lose_failed_host();
        }
    }
    withdraw(layer, previous);
    if (w.seed % 2 == 0 && w.layers[layer] == LAYER_RELEASES) {
        faults.until_ms[FAULT_SLOW_READ] = now_ms + 3000; /* for the publisher too */
    }
    expect_layer_applied(layer, "5: --wait fails for a rollback");
}

static bool any_runs(const char *text)
{
    for (size_t i = 0; i < HOSTS; i++) {
        if (has(machines[i].seen, text)) {
            return true;
        }
    }
    return false;
}

static void wait_for_trial(const char *text)
{
    for (int64_t until_ms = now_ms + RETRIED_MS; !any_runs(text); pause_ms(100)) {
        verify(now_ms < until_ms, "5: no host tries a release");
    }
}

/* With --signal, the process that has read the bad release also gets its successor. */
static void replace_during_trial(void)
{
    int previous = release_of(0);

    publish(0, "latecrash");
    wait_for_trial("latecrash");
    if (draw(2) == 0) {
        withdraw(0, previous);
    } else {
        publish(0, "");
    }
    expect_layer_applied(0, "4: the failure of a release condemns its successor");
}

/* The other hosts are not switched, so observe_program requires that they keep waiting.
 */
static void try_bad_fix_on_failed_host(void)
{
    int previous = release_of(0);
    struct name canary;

    if (here()->options.at_most != 1 || fleet.busy_ms != 0) {
        return;
    }
    publish(0, "crash");
    verify(!wait_for(0, false), "5: --wait succeeds for a bad release");
    pause_ms(15000);
    for (running->host = 0; !observed()->victim; running->host++) {
        verify(running->host + 1 < HOSTS, "6: no host has tried the failed release");
    }
    canary = join("/app/current@", here()->name);
    observed()->away = true;
    w.canary = canary.text;
    publish(0, here()->options.check != NULL && draw(2) == 0 ? "refuse" : "crash");
    w.canary = NULL;
    pause_ms(30000);
    change_key(canary.text, NULL);
    withdraw(0, previous);
    observed()->away = false;
    expect_layer_applied(0, "5: --wait fails for a rollback");
}

static void release_typo_or_hang(void)
{
    bool hangs = here()->options.each && draw(2) == 0;
    int previous = release_of(0);

    publish(0, hangs ? "hang" : "typo");
    if (hangs) {
        pause_ms(draw(90000));
    } else if (fleet.busy_ms == 0) {
        expect_layer_applied(0, "4: a good release fails");
    }
    withdraw(0, previous);
    expect_layer_applied(0, "4: a rollback is refused");
}

static struct name put_value(const char *word)
{
    char value[24];

    snprintf(value, sizeof(value), "%s%" PRId64 "-", word, cluster.rev);
    put("/db/a", value);
    return join("db=", value);
}

static void change_key_value(void)
{
    int kind = draw(5);
    struct name file, canary = join("/app/current@", here()->name);

    if (!has(rendering(), "db=")) {
        return;
    }
    if (kind == 0) {
        put(canary.text, base_of(0).text); /* a halt applies across pointers */
        put_value("crash");
        verify(!wait_for(0, true), "5: --wait succeeds for a bad value");
        pause_ms(draw(20000));
    } else if (kind == 1) {
        cut_power(); /* --wait would not wait for a stopped host */
        start_host();
        pause_ms(draw(500));
    } else if (kind == 2 && here()->options.each && fleet.busy_ms == 0) {
        put_value("hang");
        pause_ms(draw(90000));
    }
    here()->flaps = kind == 3 && here()->options.check != NULL;
    file = put_value("v");
    for (int64_t until_ms = now_ms + 120000; kind == 3 && !all_run(0, file.text);) {
        verify(now_ms < until_ms, "2: a halt outlasts the success of the failed host");
        pause_ms(2000);
    }
    verify(wait_for(0, true), "4: a good value fails");
    verify(all_run(0, file.text), "5: --wait succeeds too early");
    if (kind == 0) {
        put(canary.text, NULL);
    }
}

static void add_cache_file(void)
{
    char *path = mem_printf("%s/cache", here()->into);

    close(open(path, O_WRONLY | O_CREAT, 0600));
    free(path);
    pause_ms(AWAY_MS);
    verify(fleet.busy_ms != 0 || !status_of_host().fails,
           "6: an added file is a failure");
}

/* A host vanishes, or restarts without its lower layer. */
static void release_without_host(void)
{
    struct reload_options options = here()->options;
    bool continues = w.layers[1] == LAYER_RELEASES && options.group == NULL;

    take_host_away();
    if (continues) {
        here()->options.prefixes++;
        here()->options.n_prefixes--;
        start_host();
    }
    publish(0, "");
    expect_layer_applied(0, "4: a good release fails");
    if (continues) {
        stop_host();
    } else {
        verify(!status_of_host().fails, "6: a vanished host is a failure");
    }
    here()->options = options;
    bring_host_back();
    pause_ms(15000);
}

/* ---- runs ---- */

static void start_hosts(struct reload_options options)
{
    for (size_t i = 0; i < HOSTS; i++) {
        struct machine *m = &machines[i];

        prepare_host(i);
        snprintf(m->top, sizeof(m->top), "/o%c", (char)('0' + i));
        m->prefixes[1] = fleet.own_layers ? m->top : "/top";
        m->options = options;
        m->options.prefixes = m->prefixes;
        m->options.into = m->into;
        m->options.host.name = m->name;
        m->check_ms = draw(3) == 0 ? draw(6000) : 0;
        m->startup_ms = draw(2) == 0 ? options.settle_ms : 0;
        for (size_t layer = i > 0; layer < options.n_prefixes; layer++) {
            if (i == 0 || fleet.own_layers) {
                publish(layer, "");
            }
        }
        observed()->newest[0] = release_of(0);
        observed()->newest[1] = release_of(1);
        start_host();
    }
}

static void stop_hosts(void)
{
    for (running->host = 0; running->host < HOSTS; running->host++) {
        stop_host();
    }
    running->host = 0;
}

static void begin_fleet(int seed)
{
    static const int limits[] = {0, 1, 1, 2};
    struct reload_options options = {.grace_ms = 300, .debounce_ms = 100};
    int mode;

    begin_world(seed);
    memset(&fleet, 0, sizeof(fleet));
    mode = draw(3);
    w.layers[0] = LAYER_RELEASES;
    w.layers[1] = (enum layer)draw(3);
    fleet.own_layers = w.layers[1] != LAYER_NONE && draw(2) == 0;
    options.n_prefixes = w.layers[1] != LAYER_NONE ? 2 : 1;
    options.check = draw(4) != 0 ? "check" : NULL;
    options.filter.render = draw(4) != 0;
    options.signal = mode == 1 ? SIGHUP : 0;
    options.each = mode == 2;
    options.at_most = limits[draw(ARRAY_LEN(limits))];
    options.group = fleet.own_layers && options.at_most > 0 ? "/app" : NULL;
    options.settle_ms = 600 + draw(2000);
    fleet.busy_ms = options.filter.render && draw(4) == 0 ? 2000 + draw(2000) : 0;
    start_hosts(options);
    before_program_reads = observe_program;
    faults.exchanged = observe_directory;
}

#endif
