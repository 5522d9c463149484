/* kvctl release delete: removes stored releases. All IDs are checked before the first
 * release is deleted, and each deletion requires that no pointer has changed since. */
#include <stdlib.h>

#include "base/mem.h"
#include "cli/command.h"
#include "cli/errors.h"
#include "cli/print/quote.h"
#include "cli/release/report.h"
#include "cli/release/retention.h"
#include "cli/release/switching.h"

static const struct option_spec specs[] = {
    {"force", 0, OPTION_FLAG, 0, NULL,
     "also delete the rollback target or a release that a host reports"},
};

/* An abbreviation is not accepted: repeating the command must not delete v10 for v1. */
static int check(const struct retention *retention, const char *prefix, const char *id,
                 bool force, struct arena *arena, struct err *err)
{
    struct deleted_keys records = {.arena = arena};
    const struct release_info *info = catalog_get(&retention->catalog, slice_str(id));
    const char *use = info != NULL ? retention_use(retention, info) : NULL;
    int64_t listed;

    if (info == NULL) {
        return err_set(
            err, ERR_NOT_FOUND,
            "there is no release %s; give a full ID from kvctl release list %s", id,
            prefix);
    }
    if (catalog_is_live(&retention->catalog.pointers, info->id)) {
        return err_set(err, ERR_UNSAFE,
                       "%s is live; first run kvctl release switch or kvctl release "
                       "rollback",
                       id);
    }
    if (use != NULL && !force) {
        return err_set(err, ERR_UNSAFE, "%s is %s; --force deletes it anyway", id, use);
    }
    return retention_check_locks(retention->catalog.client, info->prefix,
                                 force ? &records : NULL, &listed, err);
}

static void warn_of_records(const struct deleted_keys *records)
{
    for (const struct deleted_key *item = records->first; item != NULL;
         item = item->next) {
        char *key = quote_unless_plain(item->key);

        fprintf(stderr,
                "warning: deleted %s, the record of a --once-per job; the job can run "
                "again in the same period\n",
                key);
        free(key);
    }
}

static int delete_all(struct session *session, const struct catalog *catalog,
                      const char **ids, size_t n, bool force, struct err *err)
{
    const struct layout *layout = &catalog->pointers.layout;
    struct json *j = report_json(session, layout);
    int rc = 0;

    if (j != NULL) {
        json_name(j, "deleted");
        json_open_array(j);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        char *id = switching_id_text(slice_str(ids[i]));
        struct deleted_keys records = {.arena = &session->arena};
        bool done;

        rc = retention_delete(
            catalog->client, layout, catalog_get(catalog, slice_str(ids[i]))->prefix,
            catalog->pointers.revision, force ? &records : NULL, &done, err);
        if (rc == 0 && !done) {
            rc = err_set(err, ERR_CONFLICT,
                         "another client switched releases or changed %s, so it was not "
                         "deleted",
                         id);
        } else if (rc == 0 && j != NULL) {
            report_json_text(j, slice_str(ids[i]));
        } else if (rc == 0) {
            fprintf(session->printer.out, "deleted %s\n", id);
        }
        if (rc == 0) {
            warn_of_records(&records);
        }
        free(id);
    }
    if (j != NULL) {
        json_close_array(j);
        report_json_end(j);
    }
    return rc;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    bool force = *(const bool *)values;
    struct retention retention;
    int rc = retention_open(&retention, session, args[0], 0, err);

    for (size_t i = 1; rc == 0 && i < n_args; i++) {
        rc = check(&retention, args[0], args[i], force, &session->arena, err);
    }
    rc = rc == 0
             ? delete_all(session, &retention.catalog, args + 1, n_args - 1, force, err)
             : rc;
    retention_close(&retention);
    return exit_code_of(rc);
}

const struct command command_release_delete = {
    .name = "release delete",
    .args = "PREFIX ID...",
    .summary = "delete stored releases",
    .details =
        "Deletes the files and the manifest of each release. IDs must be given in\n"
        "full. A live release is never deleted, and the rollback target or a\n"
        "release that a host reports only with --force; the exit code is then 4\n"
        "and nothing is deleted. The command works when a quota is full.\n\n"
        "A release with a lock among its keys is refused in the same way. The\n"
        "record of a finished --once-per job is deleted only with --force.\n\n"
        "Example:\n"
        "  kvctl release delete /app v1 v2\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .options_size = sizeof(bool),
    .args_min = 2,
    .args_max = SIZE_MAX,
    .run = run,
};
