#include "cli/doctor/diagnosis.h"

#include <string.h>

#include "cli/command.h"
#include "cli/doctor/certificates.h"
#include "cli/doctor/replaced_cluster.h"
#include "cli/doctor/restorable.h"
#include "cli/print/print_ops.h"

void diagnosis_run(struct session *session, struct sources *sources,
                   struct findings *findings)
{
    sources_open(sources, session, checkup_collect, NULL);
    checkup_evaluate(sources, wall_clock_ms(), findings);
    replaced_cluster_check(sources, session, findings);
    certificates_check(sources, session->settings.cert, session->renewal != NULL,
                       findings);
}

bool diagnosis_lacks_report(const struct source *source)
{
    const struct checkup *checkup = source->answer;

    return source->rc == 0 && (checkup == NULL || checkup->report == NULL);
}

void diagnosis_print_without_report(const struct sources *sources)
{
    for (size_t i = 0; i < sources->n; i++) {
        if (diagnosis_lacks_report(&sources->items[i]) &&
            checkup_of(&sources->items[i])->failure.err.code == 0) {
            fprintf(stderr,
                    "%s provides no health report (etcd or an earlier kvd): its disk, "
                    "clock and peer links were not checked\n",
                    sources->items[i].name);
        }
    }
}

void diagnosis_print_finding(FILE *out, const struct findings *findings, size_t i)
{
    const struct finding *finding = &findings->items[i];
    const char *end = strchr(".?!", finding->text[strlen(finding->text) - 1]);

    fprintf(out, "%s%s%s %s\n",
            i < findings_count_problems(findings) ? "" : "Warning: ", finding->text,
            end != NULL ? "" : ".", finding->advice);
}

void diagnosis_write_text(struct json *j, const char *name, const char *text)
{
    json_name(j, name);
    if (text != NULL) {
        json_text(j, slice_str(text));
    } else {
        json_none(j);
    }
}

static void write_findings(struct json *j, const char *name,
                           const struct findings *findings, size_t first, size_t end)
{
    json_name(j, name);
    json_open_array(j);
    for (size_t i = first; i < end; i++) {
        json_open_object(j);
        json_name(j, "kind");
        json_text(j, slice_str(finding_name(findings->items[i].kind)));
        json_name(j, "text");
        json_text(j, slice_str(findings->items[i].text));
        json_name(j, "advice");
        json_text(j, slice_str(findings->items[i].advice));
        json_close_object(j);
    }
    json_close_array(j);
}

static void write_recoveries(struct json *j, const struct sources *sources)
{
    const struct source *source = sources_find_recovered(sources);
    char when[MOMENT_TEXT_MAX];

    json_name(j, "recoveries");
    json_open_array(j);
    for (size_t i = 0; source != NULL && i < source->n_recoveries; i++) {
        moment_text(source->recoveries[i]->at_ms, when);
        json_open_object(j);
        json_name(j, "at");
        json_text(j, slice_str(when));
        json_name(j, "from");
        json_text(
            j, slice_str(source->recoveries[i]->from_survivor ? "survivor" : "backup"));
        json_name(j, "revision");
        json_int(j, source->recoveries[i]->revision);
        json_close_object(j);
    }
    json_close_array(j);
}

void diagnosis_write_json(struct printer *p, const struct sources *sources,
                          const struct findings *findings)
{
    size_t n_problems = findings_count_problems(findings);
    struct json *j = &p->json;

    write_findings(j, "findings", findings, 0, n_problems);
    write_findings(j, "warnings", findings, n_problems, findings->n);
    if (findings->skipped != NULL) {
        json_name(j, "skipped");
        json_text(j, slice_str(findings->skipped));
    }
    json_name(j, "without_report");
    json_open_array(j);
    for (size_t i = 0; i < sources->n; i++) {
        if (diagnosis_lacks_report(&sources->items[i])) {
            json_text(j, slice_str(sources->items[i].name));
        }
    }
    json_close_array(j);
    write_recoveries(j, sources);
    restorable_write_json(sources, j);
}

enum exit_code diagnosis_exit_code(const struct sources *sources,
                                   const struct findings *findings, struct err *err)
{
    size_t n = findings_count_problems(findings);

    if (n == 0) {
        return EXIT_OK;
    }
    return command_fail(err, sources->members != NULL ? EXIT_ERROR : EXIT_CONNECTION,
                        "%zu problem%s found", n, n > 1 ? "s" : "");
}
