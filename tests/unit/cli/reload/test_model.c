/* All of kvctl reload, from reload_run down to a real directory, against a model. Only
 * the cluster, the clock and the child processes are simulated, and any read, write or
 * child can fail. The model renders the store on its own and requires that:
 *
 * - a report that names no problem is not wrong for longer than a change takes to arrive;
 * - once the faults stop, the files, the program, the report and the backup get there,
 *   without a new event unless the manual asks for a switch.
 *
 * These runs have one host. Those of model_fleet.h have three, and a publisher.
 *
 * FROM=N and SEEDS=N set the first and last random run, and STRIDE=1 fails each single
 * operation of the fixed run. SEED=N repeats one run and prints its log. */
/* STAGE = 2 */
#include <criterion/criterion.h>

#include "tests/unit/cli/reload/model_restarts.h"

#define SEEDS       40
#define FLEET_SEEDS 16
#define STRIDE      83
#define ARRIVES_MS  6000  /* debounce, reads, a trial and ROLLOUT_LAG_MS */
#define NOTICED_MS  80000 /* a local edit, or a host that cannot report */

/* As kvctl release status sees it, for all layers with releases. */
static bool is_green(void)
{
    bool green = now_ms - cluster.renewed_ms < 60000;

    for (size_t i = 0; i < 2 && green; i++) {
        bool lower = i == 0 && w.layers[1] != LAYER_NONE;
        const struct change *report =
            find(join(here()->prefixes[i], lower ? ".hosts/h0/top" : ".hosts/h0").text);
        struct name base = base_of(i);
        char expected[200];

        if (w.layers[i] == LAYER_RELEASES) {
            const char *id = base.text + strlen("/app/releases/");

            base.text[strlen(base.text) - 1] = '\0';
            snprintf(expected, sizeof(expected),
                     "{\"release\":\"%s\",\"wanted\":\"%s\",\"state\":\"runs\","
                     "\"why\":\"\",\"labels\":[]",
                     id, id);
            green =
                report != NULL && strncmp(report->value, expected, strlen(expected)) == 0;
        }
    }
    return green;
}

static bool has_reports(void)
{
    return w.layers[0] == LAYER_RELEASES || w.layers[1] == LAYER_RELEASES;
}

/* A run that has not read the cluster yet has nothing to report. */
static void check_report(void)
{
    struct files wanted = rendering();
    int64_t limit_ms = ARRIVES_MS;

    if (lasts(FAULT_CLUSTER) || (lasts(FAULT_SLOW_READ) && cluster.inherited)) {
        cluster.muted_ms = now_ms;
    }
    if (!has_reports() || !is_green() || !same_files(wanted, w.wanted) ||
        same_files(wanted, files_in(here()->into))) {
        w.wrong_ms = now_ms;
    }
    w.wanted = wanted;
    if (w.edited_ms > w.wrong_ms - 60000) {
        limit_ms += NOTICED_MS;
    }
    if (cluster.muted_ms > w.wrong_ms - 20000 ||
        faults.until_ms[FAULT_REPORT_DENIED] > w.wrong_ms - 20000) {
        limit_ms += NOTICED_MS;
    }
    require(now_ms - w.wrong_ms < limit_ms, "the report is green, but the files differ");
}

static void pass_time(int64_t ms)
{
    for (int64_t until_ms = now_ms + ms; now_ms < until_ms;) {
        pause_ms(until_ms - now_ms < 1000 ? until_ms - now_ms : 1000);
        notify_all();
        check_report();
    }
}

static bool has_converged(void)
{
    const struct process *program = &here()->processes[PROGRAM_PID];

    w.wanted = rendering();
    return same_files(w.wanted, files_in(here()->into)) &&
           same_files(w.wanted, here()->seen) && (!has_reports() || is_green()) &&
           (here()->options.each ? !program->alive && program->code == 0
                                 : program->alive);
}

static bool converges(int64_t within_ms)
{
    for (int64_t until_ms = now_ms + within_ms; now_ms < until_ms;) {
        pass_time(4000);
        if (has_converged()) {
            return true;
        }
    }
    return false;
}

/* ---- operators ---- */

static void change_value(void)
{
    static const char *const values[] = {"one", "two",   "three", "four",   "five",
                                         "six", "seven", NULL,    "refuse", "crash"};

    put(draw(2) == 0 ? "/db/a" : "/db/b", values[draw(ARRAY_LEN(values))]);
}

static void interfere(void)
{
    int kind = draw(60);

    if (kind == 0) {
        change_value();
    } else if (kind == 1) {
        compact();
    }
}

static void edit_locally(void)
{
    char *path = mem_printf("%s/main", here()->into);
    char *store = folder_beside(here()->into, ".raw");
    int kind = draw(4);
    int fd = kind == 0 ? open(path, O_WRONLY | O_APPEND) : -1;

    fprintf(stderr, "[%" PRId64 "] local edit %d\n", now_ms, kind);
    if (fd >= 0) {
        CHECK(write(fd, "+", 1) == 1);
        close(fd);
    } else if (kind > 0) {
        folder_remove(kind == 1 ? path : kind == 2 ? here()->into : store);
    }
    if (kind < 3) {
        w.edited = true;
        w.edited_ms = now_ms;
    }
    free(store);
    free(path);
}

static void reboot(bool wiped)
{
    stop_host_or_cut_power();
    if (wiped) {
        wipe();
    }
    start_host();
}

static void change_releases(void)
{
    static const char *const flaws[] = {"", "", "", "", "refuse", "crash"};
    size_t layer = w.layers[1] != LAYER_NONE && draw(3) == 0;
    struct name key = join(base_of(layer).text, layer == 0 ? "main" : "extra");
    int kind = draw(8);
    char id[48];

    snprintf(id, sizeof(id), "/app/releases/r%d.json", w.previous);
    if (kind == 0 && find(id) != NULL) {
        switch_to(0, w.previous);
        commit();
    } else if (kind == 1 && (layer == 1 || w.layers[0] == LAYER_RELEASES)) {
        put(key.text, NULL);
    } else {
        if (layer == 0 && w.layers[0] == LAYER_RELEASES) {
            w.previous = (int)strtol(key.text + strlen("/app/releases/r"), NULL, 10);
        }
        publish(layer, flaws[draw(ARRAY_LEN(flaws))]);
    }
}

static void disturb(void)
{
    int kind = draw(40);

    if (kind < 12) {
        change_value();
    } else if (kind < 20) {
        change_releases();
    } else if (kind < 30) {
        int64_t *until_ms = &faults.until_ms[draw(FAULT_COUNT)];

        *until_ms = now_ms + (draw(3) == 0 ? 150000 : draw(20000));
        notify_all();
    } else if (kind < 34) {
        faults.failing = faults.n_operations + 1 + draw(150);
    } else if (kind == 34) {
        compact();
    } else if (kind == 35) {
        w.saved_rev = cluster.rev;
    } else if (kind == 36) {
        restore(w.saved_rev);
        w.edited |= w.ever_stuck;
    } else if (kind == 37) {
        edit_locally();
    } else {
        reboot(draw(2) == 0);
    }
}

/* Changes only what no host could run, so that the rest depends on retries. */
static void repair(void)
{
    for (size_t i = 0; i < 2; i++) {
        struct name key = join("/db/", i == 0 ? "a" : "b");
        const struct change *value = find(key.text);

        if (value == NULL ? i == 0
                          : strcmp(value->value, "refuse") == 0 ||
                                strcmp(value->value, "crash") == 0) {
            put(key.text, "repaired");
        }
    }
    for (size_t i = 0; i < here()->options.n_prefixes; i++) {
        const struct change *file =
            find(join(base_of(i).text, i == 0 ? "main" : "extra").text);

        if (file == NULL || strstr(file->value, "refuse") != NULL ||
            strstr(file->value, "crash") != NULL) {
            publish(i, "");
        }
    }
}

/* ---- runs ---- */

static void choose_options(bool fixed)
{
    static const struct filter_pipe pipe = {".enc", "decrypt"};
    int mode = fixed ? 0 : draw(3);

    w.layers[0] = fixed || draw(6) != 0 ? LAYER_RELEASES : LAYER_PLAIN;
    w.layers[1] = fixed || draw(2) == 0 ? LAYER_NONE : (enum layer)(1 + draw(2));
    here()->options = (struct reload_options){
        .prefixes = here()->prefixes,
        .n_prefixes = w.layers[1] != LAYER_NONE ? 2 : 1,
        .into = here()->into,
        .backup = fixed || draw(2) == 0 ? here()->backup : NULL,
        .check = fixed || draw(3) != 0 ? "check" : NULL,
        .filter = {.render = fixed || draw(5) != 0, .pipes = &pipe},
        .signal = mode == 1 ? SIGHUP : 0,
        .each = mode == 2,
        .at_most = !fixed && draw(4) == 0,
        .grace_ms = 300,
        .debounce_ms = draw(2) == 0 ? 10 : 100,
        .settle_ms = 600,
        .host.name = here()->name,
    };
    here()->options.filter.n_pipes =
        here()->options.filter.render && (fixed || draw(2) == 0);
}

static void begin_run(int seed)
{
    begin_world(seed);
    prepare_host(0);
    choose_options(seed >= FIXED);
    for (size_t i = 0; i < here()->options.n_prefixes; i++) {
        publish(i, "");
    }
    w.saved_rev = cluster.rev;
    start_host();
}

static void end_run(void)
{
    for (size_t i = 0; i < FAULT_COUNT; i++) {
        faults.until_ms[i] = faults.until_ms[i] < now_ms ? faults.until_ms[i] : now_ms;
    }
    faults.failing = faults.per_mille = 0;
    cluster.meanwhile = NULL;
    repair();
    if (!converges(RETRIED_MS)) {
        require(w.edited || here()->blamed, "it does not converge");
        publish(0, "");
        require(converges(RETRIED_MS), "it does not converge after a release");
    }
    pause_ms(RETRIED_MS);
    require(has_converged(), "it does not stay converged");
    if (here()->options.backup != NULL) {
        faults.until_ms[FAULT_CLUSTER] = NEVER;
        reboot(true);
        pause_ms(5000);
        require(same_files(here()->seen, w.wanted), "the backup is out of date");
    }
    stop_host();
    folder_remove(w.folder);
}

static void run_random(int seed)
{
    begin_run(seed);
    faults.per_mille = draw(3) == 0 ? draw(10) : 0;
    faults.no_exchange = draw(4) == 0;
    faults.until_ms[FAULT_SLOTS_TAKEN] = seed % 2 == 0 ? now_ms + 30000 : 0;
    faults.until_ms[FAULT_COMMAND] = seed % 2 == 1 ? now_ms + 3000 : 0;
    cluster.meanwhile = draw(2) == 0 ? interfere : NULL;
    for (int n = 2 + draw(24); n > 0; n--) {
        int kind = draw(10);

        pass_time(kind < 4 ? draw(300) : kind < 9 ? draw(12000) : draw(120000));
        disturb();
    }
    if (draw(2) == 0) { /* no later event makes up for a change that is lost here */
        int64_t lasting_ms = draw(3) == 0 ? 200000 : draw(15000);

        faults.until_ms[draw(FAULT_COUNT)] = now_ms + lasting_ms;
        if (draw(3) == 0) {
            faults.until_ms[FAULT_REPORT_DENIED] = now_ms + lasting_ms;
        }
        change_value();
        pass_time(lasting_ms);
    }
    pass_time(draw(15000));
    end_run();
}

/* A start, a key change, a rollback, a release and a restart. Returns the number of
 * operations. */
static int64_t run_fixed(int failing)
{
    int64_t n_operations;

    begin_run(FIXED + failing);
    faults.failing = failing;
    pass_time(2000);
    put("/db/a", "two");
    pass_time(8000);
    publish(0, "crash");
    pass_time(2000);
    publish(0, "");
    pass_time(2000);
    reboot(true);
    put("/db/b", "three");
    pass_time(8000);
    n_operations = faults.n_operations;
    end_run();
    return n_operations;
}

static void run_fleet(int seed)
{
    static void (*const episodes[])(void) = {release_good,
                                             release_bad,
                                             release_bad,
                                             release_bad,
                                             release_typo_or_hang,
                                             change_key_value,
                                             change_key_value,
                                             change_key_value,
                                             add_cache_file,
                                             release_without_host,
                                             replace_during_trial,
                                             replace_during_trial,
                                             try_bad_fix_on_failed_host,
                                             try_bad_fix_on_failed_host,
                                             release_past_stopped_host,
                                             reboot_after_rejection,
                                             crash_after_trial,
                                             crash_after_trial,
                                             crash_for_a_while,
                                             roll_back_past_failing_host};
    pthread_t observer, busy;

    begin_fleet(seed);
    pause_ms(12000);
    pthread_create(&observer, NULL, observe_reports, NULL);
    pthread_create(&busy, NULL, change_busy_key, NULL);
    for (int n = 3; n > 0; n--) {
        running->host = (size_t)draw(HOSTS);
        begin_change();
        episodes[draw(ARRAY_LEN(episodes))]();
        pause_ms(draw(3000));
    }
    begin_change();
    fleet.busy_ms = 0;
    pthread_join(busy, NULL);
    verify(wait_for(0, true), "5: the fleet does not converge");
    pause_ms(STALE_MS);
    fleet.ending = true;
    for (running->host = 0; running->host < HOSTS; running->host++) {
        w.wanted = rendering();
        verify(same_files(w.wanted, here()->seen), "5: --wait succeeds too early");
        verify(!status_of_host().fails, "6: a host that has converged is a failure");
    }
    stop_hosts();
    pthread_join(observer, NULL);
    folder_remove(w.folder);
}

static int number_in(const char *variable, int otherwise)
{
    const char *text = getenv(variable);

    return text != NULL ? (int)strtol(text, NULL, 10) : otherwise;
}

static FILE *real_stderr;

static void name_seed(int number)
{
    ssize_t n = write(STDERR_FILENO, abort_text, sizeof(abort_text) - 1);

    (void)n;
}

static void start(void)
{
    actors[0].used = true;
    sem_init(&actors[0].turn, 0, 0);
    signal(SIGABRT, name_seed);
    real_stderr = stderr;
    if (getenv("SEED") == NULL) {
        stderr = fopen("/dev/null", "we");
    }
}

static void stop(void)
{
    stderr = real_stderr;
}

TestSuite(model, .init = start, .fini = stop);

Test(model, a_host_converges_or_says_that_it_has_not)
{
    int seed = number_in("SEED", 0);

    if (seed >= FIXED) {
        run_fixed(seed - FIXED);
    } else if (seed > 0) {
        run_random(seed);
    }
    for (int i = number_in("FROM", 1); seed == 0 && i <= number_in("SEEDS", SEEDS); i++) {
        run_random(i);
    }
    for (int kind = 0; seed == 0 && kind < FAULT_COUNT; kind++) {
        cr_assert_gt(n_injected[kind], 0, "fault %d never occurs", kind);
    }
}

static void restart_with(enum fault first, enum fault second)
{
    begin_run(FIXED);
    pass_time(3000);
    faults.until_ms[first] = faults.until_ms[second] = now_ms + 130000;
    cut_power();
    start_host();
    pass_time(25000);
    put("/db/a", "two");
    pass_time(100000);
    require(!is_green(), "the report of an earlier run stays green");
    end_run();
}

Test(model, a_restarted_host_does_not_prolong_an_old_report)
{
    restart_with(FAULT_REPORT_DENIED, FAULT_FORK);
    restart_with(FAULT_SLOW_READ, FAULT_SLOW_READ);
}

Test(model, the_backup_gets_values_that_were_deleted_during_their_trial)
{
    char *store;

    begin_run(FIXED);
    pass_time(3000);
    put("/db/a", "two");
    while (!same_files(rendering(), files_in(here()->into))) {
        pause_ms(50);
    }
    store = folder_beside(here()->into, ".raw");
    folder_remove(store);
    free(store);
    end_run();
}

Test(model, any_single_operation_may_fail)
{
    int64_t n_operations = run_fixed(0);

    cr_assert_gt(n_operations, 500);
    cr_assert_eq(run_fixed(0), n_operations, "runs are deterministic");
    for (int i = 1; i <= n_operations; i += number_in("STRIDE", STRIDE)) {
        run_fixed(i);
    }
}

Test(model, a_fleet_and_its_publisher_keep_the_invariants)
{
    int seed = number_in("SEED", 0);
    int last = seed > 0 ? seed : number_in("SEEDS", FLEET_SEEDS);

    for (int i = seed > 0 ? seed : number_in("FROM", 1); i <= last && i < FIXED; i++) {
        run_fleet(i);
    }
}

/* ---- fixed runs of a fleet with --at-most 1 ---- */

#define TRIAL_MS 5000

/* Each host has its own top layer, if any. The first one has the fastest check. */
static void begin_story(enum layer lower, enum layer top, bool each)
{
    begin_world(FIXED);
    memset(&fleet, 0, sizeof(fleet));
    w.layers[0] = lower;
    w.layers[1] = top;
    fleet.own_layers = top != LAYER_NONE;
    start_hosts((struct reload_options){.n_prefixes = fleet.own_layers ? 2 : 1,
                                        .check = "check",
                                        .each = each,
                                        .at_most = 1,
                                        .group = "/app",
                                        .grace_ms = 300,
                                        .debounce_ms = 100,
                                        .settle_ms = TRIAL_MS});
    running->host = 0;
    for (size_t i = 0; i < HOSTS; i++) {
        machines[i].check_ms = i == 0 ? 0 : 3000;
    }
}

static void end_story(void)
{
    stop_hosts();
    folder_remove(w.folder);
}

static bool others_run(const char *text)
{
    return has(machines[1].seen, text) && has(machines[2].seen, text);
}

Test(model, a_host_that_may_not_report_in_one_layer_stays_reachable_in_the_other)
{
    begin_story(LAYER_RELEASES, LAYER_RELEASES, true);
    faults.unwritable = "/o0.hosts/";
    pause_ms(15000);
    publish(0, "hang");
    pause_ms(HANG_MS + 10000);
    publish(0, "");
    pause_ms(AWAY_MS + 25000);
    require(status_of_host().reachable, "a host that waits for a slot is unreachable");
    end_story();
}

Test(model, verdicts_are_true_after_stops_reboots_and_crash_loops)
{
    for (int each = 0; each < 2; each++) {
        begin_story(LAYER_RELEASES, LAYER_NONE, each);
        pause_ms(BOOT_MS);
        release_past_stopped_host();
        reboot_after_rejection();
        crash_after_trial();
        crash_for_a_while();
        roll_back_past_failing_host();
        end_story();
    }
}

Test(model, a_second_attempt_does_not_hide_that_both_releases_have_failed)
{
    begin_story(LAYER_RELEASES, LAYER_NONE, false);
    pause_ms(BOOT_MS);
    here()->fails_with = "main=r1;";
    publish(0, "latecrash");
    watch_crashes(0, 5);
    end_story();
}

Test(model, a_reboot_before_the_recovery_of_a_command_keeps_the_second_attempt)
{
    begin_story(LAYER_RELEASES, LAYER_NONE, true);
    pause_ms(BOOT_MS);
    here()->wedged_ms = NEVER;
    publish(0, "");
    pause_ms(BOOT_MS);
    cut_power();
    here()->wedged_ms = 0;
    start_host();
    pause_ms(2 * BOOT_MS);
    require(all_run(0, "main=r2;"), "the release is not tried again");
    end_story();
}

/* Returns the verdict after the next start. kvctl gets the signal at the same time. */
static enum host_verdict verdict_after_exit(int code, int signal)
{
    end_process(&here()->processes[PROGRAM_PID], 0, code);
    here()->signal = signal;
    wake(&here()->signal);
    pause_ms(BOOT_MS);
    return status_of_host().verdict;
}

Test(model, a_successful_exit_clears_the_failures)
{
    begin_story(LAYER_RELEASES, LAYER_NONE, false);
    pause_ms(BOOT_MS);
    require(verdict_after_exit(1, 0) == VERDICT_RESTARTED, "the failure is not counted");
    require(verdict_after_exit(0, 0) == VERDICT_APPLIED, "the failure is kept");
    end_story();
}

Test(model, an_out_of_memory_kill_counts_although_the_service_is_stopped)
{
    begin_story(LAYER_RELEASES, LAYER_NONE, false);
    pause_ms(BOOT_MS);
    require(verdict_after_exit(1, SIGTERM) == VERDICT_APPLIED, "a stop is a failure");
    require(verdict_after_exit(128 + SIGKILL, SIGTERM) == VERDICT_RESTARTED,
            "the kill is not counted");
    end_story();
}

Test(model, a_rollback_waits_for_the_trial_of_the_restored_files)
{
    int previous;

    begin_story(LAYER_RELEASES, LAYER_NONE, false);
    pause_ms(15000);
    previous = release_of(0);
    publish(0, "crash");
    require(!wait_for(0, false), "--wait succeeds for a bad release");
    withdraw(0, previous);
    require(wait_for(0, false), "--wait fails for a rollback");
    require(now_ms >= here()->processes[PROGRAM_PID].started_ms + TRIAL_MS,
            "--wait succeeds during the trial");
    end_story();
}

Test(model, a_signaled_program_does_not_fail_the_successor_of_a_bad_release)
{
    begin_story(LAYER_RELEASES, LAYER_NONE, false);
    stop_hosts();
    for (running->host = 0; running->host < HOSTS; running->host++) {
        here()->options.signal = SIGHUP;
        start_host();
    }
    running->host = 0;
    for (int i = 0; i < 4; i++) {
        pause_ms(15000);
        replace_during_trial();
    }
    end_story();
}

Test(model, a_signaled_program_does_not_fail_the_successor_of_its_first_release)
{
    int previous;

    begin_story(LAYER_RELEASES, LAYER_NONE, false);
    pause_ms(15000);
    stop_hosts();
    previous = release_of(0);
    publish(0, "latecrash");
    wipe();
    here()->options.signal = SIGHUP;
    here()->startup_ms = 0; /* or the signal would end the process */
    start_host();
    wait_for_trial("latecrash");
    withdraw(0, previous);
    for (running->host = 1; running->host < HOSTS; running->host++) {
        start_host();
    }
    running->host = 0;
    expect_layer_applied(0, "the failure of a first release condemns its successor");
    end_story();
}

Test(model, a_host_that_rejects_all_files_does_not_halt_a_rollback)
{
    int previous;

    begin_story(LAYER_RELEASES, LAYER_NONE, false);
    pause_ms(15000);
    previous = release_of(0);
    release_good();
    here()->sick = true;
    withdraw(0, previous);
    pause_ms(30000);
    require(status_of_host().failed, "the sick host reports no failure");
    require(others_run("main=r1;"), "the rollback is halted");
    end_story();
}

Test(model, a_file_that_the_check_adds_is_no_local_edit)
{
    begin_story(LAYER_RELEASES, LAYER_NONE, false);
    here()->litters = true;
    pause_ms(15000);
    add_cache_file(); /* so that the host verifies its files */
    require(looks_current(), "the host reports an edit");
    end_story();
}

Test(model, a_halt_ends_when_another_layer_has_repaired_the_failed_host)
{
    begin_story(LAYER_RELEASES, LAYER_RELEASES, false);
    pause_ms(15000);
    publish(0, "picky");
    pause_ms(10000);
    publish(1, "");
    pause_ms(10000);
    require(!has(machines[1].seen, "picky"), "the rollout is not halted");
    publish(1, "cure");
    pause_ms(40000);
    require(others_run("picky"), "the halt outlasts the success of the failed host");
    end_story();
}

Test(model, a_failure_halts_nothing_without_releases)
{
    begin_story(LAYER_PLAIN, LAYER_NONE, false);
    pause_ms(15000);
    publish(0, "picky");
    pause_ms(30000);
    require(others_run("picky"), "no switch can end this halt");
    end_story();
}

Test(model, a_trial_that_fails_before_the_cluster_responds_halts_the_rollout)
{
    begin_story(LAYER_RELEASES, LAYER_NONE, false);
    pause_ms(15000);
    machines[1].check_ms = machines[2].check_ms = 50000;
    publish(0, "");
    pause_ms(2000);
    stop_host();
    faults.until_ms[FAULT_CLUSTER] = now_ms + 8000;
    start_host();
    pause_ms(3000);
    end_process(&here()->processes[PROGRAM_PID], 0, 1);
    pause_ms(90000);
    require(status_of_host().failed, "the trial has not failed");
    require(others_run("main=r1;"), "the rollout is not halted");
    end_story();
}

Test(model, a_host_that_is_stuck_in_one_layer_halts_no_other_layer)
{
    int halted = 0;

    begin_story(LAYER_RELEASES, LAYER_RELEASES, false);
    pause_ms(15000);
    for (int i = 0; i < 3; i++) {
        publish(1, i == 1 ? "crash" : "refuse");
        pause_ms(15000);
        publish(0, "");
        pause_ms(40000);
        require(others_run(join("main=", source_of(0, "main")).text),
                "the failure of another layer halts the rollout");
    }
    publish(0, "crash");
    pause_ms(60000);
    for (running->host = 1; running->host < HOSTS; running->host++) {
        halted += status_of_host().halted;
    }
    running->host = 0;
    require(halted == 1, "a failure does not halt the rollout");
    end_story();
}
