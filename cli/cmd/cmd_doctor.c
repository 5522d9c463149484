/* kvctl doctor: diagnoses a cluster and recommends fixes.
 *
 * Queries all members concurrently (cli/admin/sources.h, checkup.h) and prints one line
 * for each finding (checks.c). It changes nothing. */
#include <inttypes.h>
#include <string.h>

#include "base/local_time.h"
#include "cli/command.h"
#include "cli/doctor/certificates.h"
#include "cli/doctor/checkup.h"
#include "cli/doctor/diagnosis.h"
#include "cli/doctor/releases.h"
#include "cli/doctor/replaced_cluster.h"
#include "cli/doctor/restorable.h"
#include "cli/print/print_ops.h"
#include "node/backup/backup_test_copy.h"

#define CHECKED "Checked: names and ports, TLS, authentication, leader, alarms, quota"
#define REPORTED                                                                         \
    ",\ncertificates, peer links, disks, stalls, clocks, open files, "                   \
    "backups, versions"

/* ---- coverage ---- */

/* Several endpoints can lead to one member. */
static size_t count_responses(const struct sources *sources)
{
    size_t n = 0;

    for (size_t i = 0; i < sources->n; i++) {
        bool is_new = sources->items[i].rc == 0;

        for (size_t k = 0; k < i; k++) {
            is_new = is_new && sources->items[k].id != sources->items[i].id;
        }
        n += is_new;
    }
    return n;
}

static size_t count_without_report(const struct sources *sources)
{
    size_t n = 0;

    for (size_t i = 0; i < sources->n; i++) {
        n += diagnosis_lacks_report(&sources->items[i]);
    }
    return n;
}

/* ---- formats ---- */

/* "m1: completed 02:14 +0100 today, 3.1 s, verified at revision 88120" */
static void print_backups(struct printer *p, const struct sources *sources)
{
    for (size_t i = 0; i < sources->n; i++) {
        const struct checkup *checkup = sources->items[i].answer;

        if (checkup != NULL && checkup->report != NULL &&
            sources->items[i].replaced_by == NULL && checkup->report->backup[0] != '\0' &&
            !checkup->report->backup_fails) {
            fprintf(p->out, "Backups of %s: %s.\n", sources->items[i].name,
                    checkup->report->backup);
        }
    }
}

static bool has_no_backups(const struct source *source)
{
    const struct checkup *checkup = source->answer;

    return checkup != NULL && checkup->report != NULL &&
           checkup->report->backup[0] == '\0';
}

static void print_recoveries(struct printer *p, const struct sources *sources)
{
    const struct source *source = sources_find_recovered(sources);

    for (size_t i = 0; source != NULL && i < source->n_recoveries; i++) {
        const Kvd__V1__Recovery *recovery = source->recoveries[i];
        char when[LOCAL_TIME_TEXT];

        if (wall_clock_ms() - recovery->at_ms < RECENT_RECOVERY_MS &&
            local_time_text(recovery->at_ms, when)) {
            fprintf(p->out, "Recovered at %s from %s with revision %" PRId64 ".\n", when,
                    recovery->from_survivor ? "a survivor" : "a backup",
                    recovery->revision);
        }
    }
    if (source == NULL ||
        source->recoveries[source->n_recoveries - 1]->n_originals == 0) {
        return;
    }
    /* --from-survivor would keep the settings of kvd init --test, which has no backups.
     */
    if (certificates_are_managed(sources) && has_no_backups(source)) {
        fputs("This cluster is a test copy, and writes no backups. To use its data in "
              "production, restore its source again with kvd init --from, without "
              "--test.\n",
              p->out);
    } else {
        fprintf(p->out,
                "This cluster is a test copy, so a restore prefers the original's "
                "backups to its own. %s\n",
                certificates_are_managed(sources)
                    ? TEST_COPY_REMEDY
                    : "To keep it as production once the original is gone, recover it "
                      "from one member as after quorum loss, with --force-new-cluster.");
    }
}

static void print_text(struct printer *p, const struct sources *sources,
                       const struct findings *findings)
{
    for (size_t i = 0; i < findings->n; i++) {
        diagnosis_print_finding(p->out, findings, i);
    }
    if (findings->n == 0 && sources->members != NULL) {
        fprintf(p->out, "%s: %zu of %zu members responded.\n",
                findings->skipped == NULL
                    ? "No problems found"
                    : "Some checks could not run, and the others passed",
                count_responses(sources), sources->members->n_members);
        fprintf(p->out, "%s%s.\n", CHECKED,
                count_without_report(sources) > 0 ? "" : REPORTED);
    }
    print_recoveries(p, sources);
    print_backups(p, sources);
    restorable_print(sources, p->out);
    fflush(p->out);
    diagnosis_print_without_report(sources);
}

/* ---- the command ---- */

static enum exit_code run_doctor(struct session *session, const void *values,
                                 const char **args, size_t n_args, struct err *err)
{
    struct printer *p = &session->printer;
    struct findings findings = {0};
    struct sources sources;
    enum exit_code code;

    (void)values;
    (void)args;
    (void)n_args;
    if (session_discover(session, err) != 0) {
        return exit_code_of(err->code);
    }
    diagnosis_run(session, &sources, &findings);
    releases_check(&sources, &findings);
    if (findings.skipped != NULL && findings_count_problems(&findings) == 0) {
        fprintf(stderr, "%s\n", findings.skipped);
    }
    findings_sort(&findings);
    if (print_json_open(p, sources.members != NULL ? sources.members->header : NULL)) {
        diagnosis_write_json(p, &sources, &findings);
        print_json_close(p);
    } else {
        print_text(p, &sources, &findings);
    }
    code = diagnosis_exit_code(&sources, &findings, err);
    findings_close(&findings);
    sources_close(&sources);
    return code;
}

const struct command command_doctor = {
    .name = "doctor",
    .args = "",
    .summary = "diagnose cluster problems and recommend fixes",
    .details =
        "Queries the endpoints and all members that they list. Checks name\n"
        "resolution, ports and the services behind them, TLS and certificates,\n"
        "authentication, peer links, alarms, disks, stalls in the last day,\n"
        "clocks, quota, open files, versions and live configuration releases.\n"
        "Prints one line per finding, most severe first, with a recommended\n"
        "action, and then the periods that the members' backups can restore. After\n"
        "a recovery, it also looks for the old cluster at its former addresses.\n"
        "It changes nothing.\n\n"
        "Exits with code 0 if no problem was found, 2 if no member responded, and\n"
        "1 otherwise. A warning, as for two voters or a stall that has ended,\n"
        "does not change the exit code.\n\n"
        "Example:\n"
        "  kvctl doctor\n",
    .output = OUTPUT_NO_TABLE,
    .options_size = 1,
    .run = run_doctor,
};
