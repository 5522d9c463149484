/* Episodes of model_fleet.h with clean stops, reboots and crash loops. */
#ifndef KVD_TESTS_UNIT_CLI_RELOAD_MODEL_RESTARTS_H
#define KVD_TESTS_UNIT_CLI_RELOAD_MODEL_RESTARTS_H

#include "cli/reload/rollout.h"
#include "tests/unit/cli/reload/model_fleet.h"

#define BOOT_MS INT64_C(15000) /* a check, a trial and a report */

static void reboot_host(void)
{
    take_host_away();
    pause_ms(draw(5000));
    bring_host_back();
}

/* The host stops cleanly, and comes back without the cluster. */
static void release_past_stopped_host(void)
{
    observed()->away = true;
    stop_host();
    observed()->trial_ms = 0;
    faults.offline[running->host] = true;
    start_host();
    publish(0, "");
    expect_layer_applied(0, "7: a stopped host fails --wait");
    verify(serves("main=") && status_of_host().verdict == VERDICT_STOPPED,
           "7: a host with old files is not listed as stopped");
    faults.offline[running->host] = false;
    for (int64_t until_ms = now_ms + RETRIED_MS;
         status_of_host().verdict == VERDICT_STOPPED; pause_ms(2000)) {
        verify(now_ms < until_ms, "7: a host that has returned stays stopped");
    }
    observed()->away = false;
    expect_layer_applied(0, "4: a good release fails");
}

static void reboot_after_rejection(void)
{
    struct name good = join("main=", source_of(0, "main"));
    int previous = release_of(0);

    if (fleet.busy_ms != 0) {
        return;
    }
    publish(0, here()->options.check != NULL && draw(2) == 0 ? "refuse" : "crash");
    pause_ms(2 * BOOT_MS);
    reboot_host();
    pause_ms(BOOT_MS);
    verify(serves(good.text), "7: a reboot turns a rejected release into an outage");
    verify(status_of_host().fails, "7: a reboot hides a rejection");
    withdraw(0, previous);
    expect_layer_applied(0, "5: --wait fails for a rollback");
}

/* The first failure gets a host listed, and the second one fails the status. */
static void watch_crashes(int since, int until)
{
    int64_t until_ms = now_ms + RETRIED_MS;

    while (here()->n_crashes < since + until) {
        int crashes = here()->n_crashes - since;
        enum host_verdict verdict;

        pause_ms(500 + draw(500));
        verdict = status_of_host().verdict;
        verify(verdict_rules[verdict].status != EFFECT_PASS || crashes == 0 ||
                   (crashes == 1 && verdict == VERDICT_RESTARTED),
               "7: a crash loop looks healthy");
        verify(now_ms < until_ms, "7: the program is not started again");
    }
}

static void watch_crash_loop(void)
{
    int since = here()->n_crashes;

    watch_crashes(since, 2);
    pause_ms(500 + draw(5000));
    reboot_host();
    watch_crashes(since, 4);
}

/* A signaled process would take its leak into the next release. */
static void crash_after_trial(void)
{
    int previous = release_of(0);

    if (here()->options.each || here()->options.signal != 0 || fleet.busy_ms != 0) {
        return;
    }
    publish(0, "leak");
    watch_crash_loop();
    withdraw(0, previous);
    pause_ms(3 * BOOT_MS);
    verify(status_of_host().verdict == VERDICT_APPLIED,
           "7: failures count against other files");
    expect_layer_applied(0, "7: a rollback does not end a crash loop");
}

/* The program fails for a reason outside its files, and recovers. */
static void crash_for_a_while(void)
{
    if (fleet.busy_ms != 0) {
        return;
    }
    release_good(); /* with an added file, each start would be the trial of a change */
    here()->wedged_ms = NEVER;
    reboot_host();
    watch_crash_loop();
    here()->wedged_ms = 0;
    pause_ms(ROLLOUT_STABLE_MS - BOOT_MS);
    verify(status_of_host().verdict ==
               (here()->options.each ? VERDICT_APPLIED : VERDICT_CRASHING),
           "7: failures are forgotten at the wrong time");
    pause_ms(2 * BOOT_MS);
    reboot_host();
    pause_ms(BOOT_MS);
    verify(status_of_host().verdict == VERDICT_APPLIED,
           "7: failures are never forgotten");
}

/* One host fails with the previous release, which the others have run. */
static void roll_back_past_failing_host(void)
{
    struct name file = join(join("main=", source_of(0, "main")).text, ";");
    int previous = release_of(0);

    if (here()->options.n_prefixes > 1 || here()->options.filter.render) {
        return;
    }
    release_good();
    for (running->host = 0; running->host < HOSTS; running->host++) {
        reboot_host();
    }
    pause_ms(BOOT_MS);
    running->host = (size_t)draw(HOSTS);
    here()->fails_with = file.text;
    withdraw(0, previous);
    pause_ms(3 * BOOT_MS);
    for (size_t i = 0; i < HOSTS; i++) {
        verify(has(machines[i].seen, file.text) == (i != running->host),
               "2: one host halts a rollback");
    }
    here()->fails_with = NULL;
    release_good();
}

#endif
