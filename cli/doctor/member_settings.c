#include "cli/doctor/member_settings.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "api/backup_command.h"
#include "api/shared_options.h"
#include "base/mem.h"
#include "cli/doctor/checkup.h"
#include "cli/print/quote.h"

/* NULL unless a member of this cluster has reported them. */
static const Kvd__V1__MemberSettings *settings_of(const struct sources *sources, size_t i)
{
    const struct source *source = &sources->items[i];
    const Kvd__V1__ReportResponse *report = checkup_of(source)->report;

    return report != NULL && source->replaced_by == NULL &&
                   !sources_is_foreign(sources, source)
               ? report->settings
               : NULL;
}

/* ---- shared options ---- */

static const char *find_value(const Kvd__V1__MemberSettings *settings, const char *name)
{
    for (size_t i = 0; settings != NULL && i < settings->n_shared; i++) {
        if (strcmp(settings->shared[i]->name, name) == 0) {
            return settings->shared[i]->value;
        }
    }
    return NULL;
}

/* "1000ms on m1, 8000ms on m2". Takes ownership of `list`, which may be NULL. */
static char *append_value(char *list, const char *value, const char *member)
{
    char *plain = quote_unless_plain(slice_str(value[0] != '\0' ? value : "unset"));
    char *longer = mem_printf("%s%s%s on %s", list != NULL ? list : "",
                              list != NULL ? ", " : "", plain, member);

    free(plain);
    free(list);
    return longer;
}

static void check_shared(const struct sources *sources, const Kvd__V1__Setting *setting,
                         struct findings *out)
{
    char *list = NULL;
    bool differs = false;

    for (size_t i = 0; i < sources->n; i++) {
        const char *value = find_value(settings_of(sources, i), setting->name);

        if (value != NULL) {
            differs |= strcmp(value, setting->value) != 0;
            list = append_value(list, value, sources->items[i].name);
        }
    }
    if (differs) {
        findings_add(out, FINDING_SETTINGS,
                     mem_printf("%s differs between members: %s", setting->name, list));
    }
    free(list);
}

/* ---- history ---- */

/* 0 if it is unknown, or an explicit retention overrides it. */
static uint64_t history_days(const Kvd__V1__MemberSettings *settings)
{
    const char *retention = find_value(settings, "auto-compaction-retention");
    const char *days = find_value(settings, SHARED_HISTORY_DAYS);

    if (retention == NULL || retention[0] != '\0') {
        return 0;
    }
    return days != NULL ? strtoull(days, NULL, 10) : 1;
}

/* The leader compacts for all members, so the lowest value eventually applies. */
static void check_history(const struct sources *sources, struct findings *out)
{
    const char *longest = NULL;
    uint64_t most = 0;

    for (size_t i = 0; i < sources->n; i++) {
        uint64_t days = history_days(settings_of(sources, i));

        if (days > most) {
            most = days;
            longest = sources->items[i].name;
        }
    }
    for (size_t i = 0; i < sources->n; i++) {
        const Kvd__V1__MemberSettings *settings = settings_of(sources, i);
        bool is_older = find_value(settings, SHARED_HISTORY_DAYS) == NULL;
        uint64_t days = history_days(settings);

        if (days > 0 && days < most) {
            findings_add(
                out, FINDING_SETTINGS,
                mem_printf("%s would shorten the history to %" PRIu64
                           " day%s as leader: %s " SHARED_HISTORY_DAYS ": %" PRIu64
                           ", which %s has",
                           sources->items[i].name, days, days == 1 ? "" : "s",
                           is_older ? "it needs a newer kvd, and then" : "it lacks", most,
                           longest));
        }
    }
}

/* ---- backup commands ---- */

static Kvd__V1__BackupCommand command_of(const Kvd__V1__MemberSettings *settings,
                                         enum finding_kind kind)
{
    return kind == FINDING_NO_SYNC ? settings->backup_sync : settings->backup_pipe;
}

/* A test copy replaces no members, and needs no backups of its own. */
static bool recovered_cluster_had(const struct sources *sources, enum finding_kind kind)
{
    const struct source *source = sources_find_recovered(sources);
    const Kvd__V1__Recovery *last =
        source != NULL ? source->recoveries[source->n_recoveries - 1] : NULL;

    return last != NULL && last->n_members > 0 &&
           (kind == FINDING_NO_SYNC ? last->had_backup_sync : last->had_backup_pipe);
}

/* A member without backups has nothing to copy or to filter, so it is named only if the
 * cluster has lost its off-site copy altogether. */
static void check_command(const struct sources *sources, enum finding_kind kind,
                          const char *option, struct findings *out)
{
    const char *other = NULL; /* a member that has it */

    for (size_t i = 0; other == NULL && i < sources->n; i++) {
        const Kvd__V1__MemberSettings *settings = settings_of(sources, i);

        if (settings != NULL && command_of(settings, kind) == BACKUP_COMMAND(SET)) {
            other = sources->items[i].name;
        }
    }
    if (other == NULL && !recovered_cluster_had(sources, kind)) {
        return;
    }
    for (size_t i = 0; i < sources->n; i++) {
        const struct source *source = &sources->items[i];
        const Kvd__V1__MemberSettings *settings = settings_of(sources, i);

        if (settings != NULL && command_of(settings, kind) == BACKUP_COMMAND(UNSET) &&
            (checkup_of(source)->report->backup[0] != '\0' ||
             (other == NULL && kind == FINDING_NO_SYNC))) {
            findings_add(out, kind,
                         mem_printf("%s lacks %s, which %s %s", source->name, option,
                                    other != NULL ? other : "the cluster",
                                    other != NULL ? "has" : "had before its recovery"));
        }
    }
}

void member_settings_check(const struct sources *sources, struct findings *out)
{
    for (size_t i = 0; i < sources->n; i++) {
        const Kvd__V1__MemberSettings *settings = settings_of(sources, i);

        for (size_t k = 0; settings != NULL && k < settings->n_shared; k++) {
            if (strcmp(settings->shared[k]->name, SHARED_HISTORY_DAYS) != 0) {
                check_shared(sources, settings->shared[k], out);
            }
        }
    }
    check_history(sources, out);
    check_command(sources, FINDING_NO_SYNC, "backup-sync", out);
    check_command(sources, FINDING_NO_PIPE, "backup-pipe", out);
}
