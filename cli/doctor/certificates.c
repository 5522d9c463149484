#include "cli/doctor/certificates.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/small_file.h"
#include "cli/admin/key_history.h"
#include "cli/admin/trust.h"
#include "cli/doctor/checkup.h"
#include "cli/lib/refusal.h"
#include "node/pki/cert.h"

static void check_authority(const Kvd__V1__Authority *authority, struct findings *out)
{
    bool stable = authority->phase == KVD__V1__AUTHORITY__PHASE__STABLE;

    if (stable ? authority->exposed : authority->next_exposed) {
        findings_add(out, FINDING_CA_EXPOSED,
                     mem_printf("A removed member has the key of the %sCA, and can "
                                "impersonate the cluster to clients",
                                stable ? "" : "new "));
    }
    if (!stable) {
        findings_add(out, FINDING_ROTATION,
                     mem_strdup("A CA rotation is unfinished, so the old CA is still "
                                "trusted"));
    }
}

static void check_clients(const Kvd__V1__ListTrustResponse *list, struct arena *arena,
                          struct findings *out)
{
    struct key_history history;
    struct old_ca_client *clients;
    size_t n;

    key_history_init(&history, list, arena);
    n = key_history_old_clients(&history, arena, &clients);
    for (size_t i = 0; i < n; i++) {
        if (clients[i].risk > OLD_CA_POSSIBLE) {
            char *text = key_history_client_text(&clients[i]);

            findings_add(out, FINDING_OLD_CA,
                         mem_printf("A client still presents the old CA (%s)", text));
            free(text);
        }
    }
}

static void check_members(const struct sources *sources, struct source *source,
                          struct failure *failure, struct findings *out)
{
    Kvd__V1__ListTrustRequest request = KVD__V1__LIST_TRUST_REQUEST__INIT;
    const Kvd__V1__ListTrustResponse *list;
    char text[17];

    request.uses = true;
    list = failure_call(failure, source, "the members' keys", &client_trust_list,
                        &request.base);
    if (list != NULL && list->authority != NULL) {
        check_clients(list, &source->arena, out);
    }
    for (size_t i = 0; list != NULL && i < sources->members->n_members; i++) {
        uint64_t id = sources->members->members[i]->id;

        if (trust_member_key(list, id) == NULL) {
            findings_add(
                out, FINDING_NO_KEY,
                mem_printf("%s has no listed key, so the other members reject it",
                           sources_name(sources, id, text)));
        }
    }
}

/* kvd init enables it, but a restore keeps the setting of its data. */
static void check_auth(const Kvd__V1__ReportResponse *report, struct findings *out)
{
    if (!report->auth_enabled) {
        findings_add(out, FINDING_AUTH_DISABLED,
                     mem_strdup("Authentication is disabled, so every client with a "
                                "certificate has full access"));
    }
}

/* Returns whether a member with a leader reports a CA. */
static bool check_cluster(const struct sources *sources, struct findings *out)
{
    Kvd__V1__GetAuthorityRequest request = KVD__V1__GET_AUTHORITY_REQUEST__INIT;
    const Kvd__V1__GetAuthorityResponse *res = NULL;

    for (size_t i = 0; res == NULL && sources->members != NULL && i < sources->n; i++) {
        struct source *source = &sources->items[i];
        const struct checkup *checkup = source->answer;
        struct failure failure = {0};

        /* Only a kvd member with a leader has been asked for its upgrade status. */
        if (checkup == NULL || checkup->upgrade == NULL ||
            sources_is_foreign(sources, source)) {
            continue;
        }
        res = failure_call(&failure, source, "the CA", &client_trust_authority,
                           &request.base);
        if (res != NULL && res->authority != NULL) {
            check_auth(checkup->report, out);
            check_authority(res->authority, out);
            check_members(sources, source, &failure, out);
        }
        if (findings_count_problems(out) == 0) { /* or else it is a consequence */
            failure_report(&failure, source, out);
        }
    }
    return res != NULL && res->authority != NULL;
}

static bool has_unknown_ca(const struct finding *finding)
{
    return finding->kind == FINDING_TLS && (finding->cause & CAUSE_UNKNOWN_CA) != 0;
}

#define ADVICE_RENEWAL                                                                   \
    "A managed member renews its own certificate, and retries every second: fix the "    \
    "error of the event certificate-renewal-failed in its server log. Clients reject "   \
    "an expired certificate, and can use the other members meanwhile."

/* Members ignore each other's dates, so only kvctl's own handshake reveals them. */
static const char *dates_advice(const struct finding *finding, bool admitted)
{
    if (finding->kind == FINDING_CERTIFICATE ||
        (finding->kind == FINDING_RELOAD && finding->cause == CAUSE_CERTIFICATE)) {
        return ADVICE_RENEWAL;
    }
    if (finding->kind != FINDING_TLS) {
        return NULL;
    }
    if ((finding->cause & CAUSE_SERVER_DATES) != 0) {
        return admitted
                   ? "Other members work, so correct this member's clock. If that is "
                     "right, the member cannot renew its certificate: fix the error of "
                     "the event certificate-renewal-failed in its server log."
                   : "Correct the clock that is wrong. If both are right, the member "
                     "cannot renew its certificate: fix the error of the event "
                     "certificate-renewal-failed in its server log.";
    }
    if ((finding->cause & CAUSE_CLIENT_DATES) != 0) {
        return "A member with kvd 0.5.0 checks the dates of clients' certificates: "
               "correct its clock, or run kvctl cert renew.";
    }
    return NULL;
}

/* `admitted`: a member with a leader accepts the caller, whose CA is therefore current.
 */
static const char *managed_advice(const struct finding *finding, bool admitted,
                                  bool other_ca)
{
    const char *advice = dates_advice(finding, admitted);

    if (advice != NULL) {
        return advice;
    }
    if (has_unknown_ca(finding) && admitted) {
        return "This member missed a CA rotation or lost its trust directory: stop it, "
               "and replace it with kvctl invite --replace NAME and kvd join.";
    }
    if (has_unknown_ca(finding)) {
        return "If the cluster's CA has been replaced, run kvctl login again: with a new "
               "token or, as root on a member, without one.";
    }
    if (finding->kind == FINDING_NO_LEADER && other_ca) {
        return "Other members are running with another CA, and may have a quorum. Run "
               "kvctl login again, and repeat this command before any recovery.";
    }
    if (finding->kind == FINDING_LOGIN &&
        (finding->cause & CAUSE_REFUSAL) == REFUSAL_KEY_UNLISTED) {
        return "As root on a member, kvctl login needs no token.";
    }
    switch (finding->kind) {
    case FINDING_ENDPOINT:
        return admitted ? "Correct --endpoints, or start the member at that address. If "
                          "it was "
                          "removed or replaced, kvctl cert renew updates the context's "
                          "endpoints."
                        : "Correct --endpoints, or start the member at that address. If "
                          "all members "
                          "have lost their data, restore a backup with kvd init --from "
                          "(docs/guide/disasters.md#restore-a-cluster).";
    case FINDING_OTHER_CLUSTER:
        return "Remove it from --endpoints. If it should be a member, save its data, "
               "which the others lack, stop its cluster, and add it with kvctl invite "
               "and kvd join.";
    case FINDING_TWO_VOTERS:
        return "Add a third voter with kvctl invite and kvd join.";
    default:
        return finding->advice;
    }
}

/* A managed member reports an expiry only while its renewal fails. Its peers still pass
 * that on when kvctl rejects the certificate. */
static void check_unreported(const struct sources *sources,
                             const Kvd__V1__ReportResponse *report, struct findings *out)
{
    for (size_t i = 0; report != NULL && i < report->n_peers; i++) {
        const Kvd__V1__PeerReport *peer = report->peers[i];
        bool has_reported = false;

        for (size_t k = 0; k < sources->n; k++) {
            has_reported |= sources->items[k].id == peer->id &&
                            checkup_of(&sources->items[k])->report != NULL;
        }
        if (!has_reported && peer->vitals != NULL && peer->vitals->cert_expires_ms != 0) {
            findings_add(out, FINDING_CERTIFICATE,
                         mem_printf("%s cannot renew its certificate%s", peer->name,
                                    peer->vitals->cert_expires_ms < report->wall_ms
                                        ? ", which has expired"
                                        : ""));
        }
    }
}

/* It works, so this is only a warning. */
static void check_own(const char *path, struct findings *out)
{
    struct buf pem = BUF_SECRET(LIMIT_TLS_FILE);
    struct cert *cert = NULL;

    if (path != NULL && small_file_read(path, &pem, NULL) == 0 &&
        cert_parse_public(buf_slice(&pem), &cert, NULL) == 0 &&
        cert_until_s(cert) < time(NULL)) {
        findings_add(
            out, FINDING_OWN_CERTIFICATE,
            mem_printf(
                "the client certificate %s has expired, but its listed key still works",
                path));
    }
    cert_free(cert);
    buf_close(&pem);
}

bool certificates_are_managed(const struct sources *sources)
{
    struct findings unused = {0};
    bool managed = check_cluster(sources, &unused);

    findings_close(&unused);
    return managed;
}

void certificates_check(const struct sources *sources, const char *cert_file,
                        bool from_login, struct findings *out)
{
    bool admitted = check_cluster(sources, out);
    bool other_ca = false;

    for (size_t i = 0; admitted && i < sources->n; i++) {
        if (!sources_is_foreign(sources, &sources->items[i])) {
            check_unreported(sources, checkup_of(&sources->items[i])->report, out);
        }
    }
    if (admitted) {
        check_own(cert_file, out);
    }
    for (size_t i = 0; i < out->n; i++) {
        other_ca |= has_unknown_ca(&out->items[i]);
    }
    for (size_t i = 0; i < out->n && (admitted || from_login); i++) {
        out->items[i].advice = managed_advice(&out->items[i], admitted, other_ca);
    }
}
