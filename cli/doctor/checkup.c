/* Collects the input of kvctl doctor, on one thread per member. All requests are
 * read-only. */
#include "cli/doctor/checkup.h"

#include "api/status.h"
#include "cli/lib/refusal.h"

/* Returns the response, or NULL. */
static const void *ask(struct source *source, const struct client_method *method,
                       const ProtobufCMessage *request)
{
    const void *reply = NULL;

    return source_call(source, method, request, &reply, NULL) == 0 ? reply : NULL;
}

static void ask_all(struct source *source, struct checkup *checkup)
{
    Etcdserverpb__StatusRequest status = ETCDSERVERPB__STATUS_REQUEST__INIT;
    Kvd__V1__ReportRequest report = KVD__V1__REPORT_REQUEST__INIT;
    Kvd__V1__NotesRequest notes = KVD__V1__NOTES_REQUEST__INIT;
    Kvd__V1__UpgradeStatusRequest upgrade = KVD__V1__UPGRADE_STATUS_REQUEST__INIT;
    Kvd__V1__ListQuotasRequest quotas = KVD__V1__LIST_QUOTAS_REQUEST__INIT;

    checkup->status = ask(source, &client_status, &status.base);
    checkup->report = ask(source, &client_report, &report.base);
    if (checkup->report == NULL) {
        return;
    }
    checkup->ahead_ms = checkup->report->wall_ms - source->responded_ms;
    /* All of them: after a clock change, a time limit would leave holes. */
    checkup->notes = ask(source, &client_notes, &notes.base);
    if (checkup->notes != NULL) {
        source->recoveries = checkup->notes->recoveries;
        source->n_recoveries = checkup->notes->n_recoveries;
    }
    if (checkup->status != NULL && checkup->status->leader != 0 &&
        !checkup->status->islearner) {
        checkup->upgrade = ask(source, &client_upgrade_status, &upgrade.base);
    }
    /* A linearizable read would only wait on a member that reports an error. */
    if (checkup->upgrade != NULL && checkup->status->n_errors == 0) {
        checkup->quotas = ask(source, &client_list_quotas, &quotas.base);
    }
}

void checkup_collect(void *owner, struct source *source)
{
    struct checkup *checkup = arena_zero(&source->arena, sizeof(*checkup));

    (void)owner;
    source->answer = checkup;
    if (source->rc == 0) {
        ask_all(source, checkup);
    } else if (source->rc != ERR_REFUSED &&
               handshake_failure_in(source->err.text) != HANDSHAKE_NONE) {
        checkup->port_kind = port_probe(&source->urls[0], checkup->server_name);
    }
}
