/* AuthStatus needs no login and succeeds only with a quorum, and its header identifies
 * the member. A server with the client's CA that rejects its key can still prove a
 * quorum. Any other is reported only for a while after the recovery, because its address
 * may have been reused. */
#include "cli/doctor/replaced_cluster.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "api/quorum.h"
#include "base/limits.h"
#include "base/local_time.h"
#include "base/mem.h"
#include "cli/admin/yielded.h"
#include "cli/context_mark.h"
#include "cli/doctor/certificates.h"
#include "cli/doctor/checkup.h"
#include "cli/doctor/quorum_proof.h"
#include "cli/lib/refusal.h"
#include "cli/print/quote.h"

struct address {
    const Kvd__V1__Recovery *recovery;
    const Kvd__V1__FormerMember *member;
};

struct addresses {
    struct endpoint urls[LIMIT_ENDPOINTS];
    struct address items[LIMIT_ENDPOINTS];
    size_t n;
};

static struct finding *report(struct findings *out, enum finding_kind kind,
                              struct address address, const struct source *source,
                              const char *what)
{
    char *name = quote_unless_plain(slice_str(address.member->name));
    char when[LOCAL_TIME_TEXT] = "an unknown time";
    struct finding *finding;

    local_time_text(address.recovery->at_ms, when);
    finding = findings_add(
        out, kind,
        mem_printf("%s (%s) belongs to the %s at %s, and %s", name, source->urls[0].text,
                   address.recovery->n_originals > 0
                       ? "original cluster, from which this test copy was made"
                       : "old cluster that a recovery replaced",
                   when, what));
    free(name);
    return finding;
}

#define RESUMED    "that cluster is running with a quorum"
#define LEADERLESS "is running without a quorum"

/* The status is NULL if the member did not return it. */
static void report_yielded(struct findings *out, enum finding_kind kind,
                           struct address address, const struct source *source,
                           const Etcdserverpb__StatusResponse *status)
{
    int64_t kept = address.recovery->revision;
    char *what;

    if (status == NULL || status->header == NULL) {
        what = mem_printf("has yielded. Its revision is unknown: if kvctl doctor on its "
                          "machine shows one above %" PRId64
                          ", the recovered cluster lacks some of its data",
                          kept);
        report(out, kind, address, source, what);
        free(what);
        return;
    }
    if (status->header->revision <= kept) {
        report(out, kind, address, source, "has yielded");
        return;
    }
    what =
        mem_printf("has yielded. It has later writes that the recovered cluster lacks: "
                   "its revision is %" PRId64 ", and the recovery kept revision %" PRId64,
                   status->header->revision, kept);
    report(out, kind, address, source, what)->advice =
        "To keep those writes instead of the recovered cluster's, undo the recovery: see "
        "docs/membership.md#undo-a-recovery. To give them up, run kvd join on its "
        "machine, with a token from kvctl invite.";
    free(what);
}

static bool is_resumed(const Kvd__V1__Recovery *recovery, const struct sources *sources,
                       enum quorum_sign (*sign_of)(const struct source *, uint64_t))
{
    struct quorum quorum = {0};

    for (size_t i = 0; i < recovery->n_members; i++) {
        enum quorum_sign best = QUORUM_SILENT;

        for (size_t k = 0; k < sources->n; k++) {
            enum quorum_sign sign = sign_of(&sources->items[k], recovery->members[i]->id);

            best = sign > best ? sign : best;
        }
        quorum_count(&quorum, true, best);
    }
    return quorum_is_alive(&quorum);
}

/* ---- endpoints that doctor has queried anyway ---- */

static enum quorum_sign sign_of_source(const struct source *source, uint64_t member)
{
    const struct checkup *checkup = source->answer;

    if (source->replaced_by == NULL || source->id != member ||
        status_has_yielded(checkup->status)) {
        return QUORUM_SILENT;
    }
    return checkup->status != NULL && checkup->status->leader != 0 ? QUORUM_PROVEN
                                                                   : QUORUM_RUNNING;
}

static void check_sources(const struct sources *sources, struct findings *out)
{
    for (size_t i = 0; i < sources->n; i++) {
        const struct source *source = &sources->items[i];
        Kvd__V1__FormerMember member = {.name = (char *)source->name};

        if (source->replaced_by != NULL &&
            status_has_yielded(checkup_of(source)->status)) {
            report_yielded(out, FINDING_YIELDED,
                           (struct address){source->replaced_by, &member}, source,
                           checkup_of(source)->status);
        } else if (source->replaced_by != NULL) {
            report(out, FINDING_OLD_CLUSTER,
                   (struct address){source->replaced_by, &member}, source,
                   is_resumed(source->replaced_by, sources, sign_of_source) ? RESUMED
                                                                            : LEADERLESS);
        }
    }
}

static bool rejects_key(const struct source *source)
{
    return source->rc != 0 && refusal_in(&source->err) == REFUSAL_KEY_UNLISTED;
}

/* A member that has proven a quorum has caught up, so its second refusal is final. */
static bool has_other_keys(const struct settings *settings, struct source *source)
{
    Etcdserverpb__AuthStatusRequest request = ETCDSERVERPB__AUTH_STATUS_REQUEST__INIT;
    const Etcdserverpb__AuthStatusResponse *res;
    struct err err;

    return rejects_key(source) && quorum_proof_ask(settings, &source->urls[0]) &&
           source_call(source, &client_auth_status, &request.base, &res, &err) != 0 &&
           refusal_in(&err) == REFUSAL_KEY_UNLISTED;
}

/* A new login would not help. */
static void withdraw_login_findings(struct findings *out)
{
    size_t n = 0;

    for (size_t i = 0; i < out->n; i++) {
        if (out->items[i].kind == FINDING_LOGIN) {
            free(out->items[i].text);
        } else {
            out->items[n++] = out->items[i];
        }
    }
    out->n = n;
}

/* Two quorums that disagree about a key are two clusters. That is all that the
 * administrator of a dropped member can see of the recovered one. */
static void check_refusals(const struct sources *sources, const struct settings *settings,
                           struct findings *out)
{
    bool accepted = false;

    for (size_t i = 0; i < sources->n; i++) {
        accepted |= checkup_of(&sources->items[i])->quotas != NULL;
    }
    for (size_t i = 0; accepted && i < sources->n; i++) {
        if (has_other_keys(settings, &sources->items[i])) {
            withdraw_login_findings(out);
            findings_add(
                out, FINDING_SECOND_CLUSTER,
                mem_printf("%s belongs to a second cluster, as after a recovery: "
                           "it has the same CA and a quorum, but rejects the key "
                           "that the other endpoints accept",
                           sources->items[i].urls[0].text));
        }
    }
}

/* ---- the other former addresses ---- */

static bool has_url(const struct endpoint *urls, size_t n, const struct endpoint *url)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(urls[i].authority, url->authority) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_accounted_for(const struct sources *sources, const struct endpoint *url)
{
    for (size_t i = 0; i < sources->n; i++) {
        const struct source *source = &sources->items[i];

        if ((source->rc == 0 || source->expected != 0) &&
            has_url(source->urls, source->n_urls, url)) {
            return true;
        }
    }
    return false;
}

static void add_member(struct addresses *list, const struct sources *sources,
                       struct address address)
{
    for (size_t i = 0; i < address.member->n_client_urls && list->n < LIMIT_ENDPOINTS;
         i++) {
        struct endpoint *url = &list->urls[list->n];

        if (endpoint_parse(address.member->client_urls[i], url, NULL) == 0 &&
            !is_accounted_for(sources, url) && !has_url(list->urls, list->n, url)) {
            list->items[list->n++] = address;
        }
    }
}

/* The newest recovery comes first, because an address is listed once. */
static void list_addresses(struct addresses *list, const struct sources *sources)
{
    const struct source *informed = sources_find_recovered(sources);

    for (size_t i = informed != NULL ? informed->n_recoveries : 0; i-- > 0;) {
        const Kvd__V1__Recovery *recovery = informed->recoveries[i];

        for (size_t k = 0; k < recovery->n_members; k++) {
            add_member(list, sources, (struct address){recovery, recovery->members[k]});
        }
        for (size_t k = 0; k < recovery->n_originals; k++) {
            add_member(list, sources, (struct address){recovery, recovery->originals[k]});
        }
    }
}

/* Sets the answer to the response, or leaves the reason in source->err. */
static void ask_quorum(void *owner, struct source *source)
{
    Etcdserverpb__AuthStatusRequest request = ETCDSERVERPB__AUTH_STATUS_REQUEST__INIT;

    if (source->rc == 0 || source->rc == ERR_REFUSED) {
        source->rc = source_call(source, &client_auth_status, &request.base,
                                 &source->answer, &source->err);
    }
    if ((source->rc == ERR_REFUSED || refusal_in(&source->err) == REFUSAL_NO_LEADER) &&
        quorum_proof_has_yielded(owner, &source->urls[0])) {
        source->err.cause = REFUSAL_YIELDED;
    }
}

static const Etcdserverpb__ResponseHeader *header_of(const struct source *probe)
{
    const Etcdserverpb__AuthStatusResponse *reply = probe->answer;

    if (reply != NULL) {
        return reply->header;
    }
    return probe->members != NULL ? probe->members->header : NULL;
}

static enum quorum_sign sign_of_probe(const struct source *probe, uint64_t member)
{
    if (header_of(probe) == NULL || header_of(probe)->member_id != member ||
        refusal_in(&probe->err) == REFUSAL_YIELDED) {
        return QUORUM_SILENT;
    }
    return probe->rc == 0 ? QUORUM_PROVEN : QUORUM_RUNNING;
}

static bool lists_url(const Etcdserverpb__MemberListResponse *list, const char *url)
{
    for (size_t i = 0; i < list->n_members; i++) {
        for (size_t k = 0; k < list->members[i]->n_clienturls; k++) {
            if (strcmp(list->members[i]->clienturls[k], url) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* A restore that took over none of the old URLs gets no client of the old cluster by
 * accident, and is usually a drill. In a managed cluster, a drill is declared with
 * --force and then has no former members. */
static bool may_be_copy(const struct sources *sources, const Kvd__V1__Recovery *recovery)
{
    for (size_t i = 0; i < recovery->n_members; i++) {
        for (size_t k = 0; k < recovery->members[i]->n_client_urls; k++) {
            if (lists_url(sources->members, recovery->members[i]->client_urls[k])) {
                return false;
            }
        }
    }
    return !recovery->from_survivor && !certificates_are_managed(sources);
}

static struct sighting ask_origin(struct source *source)
{
    Kvd__V1__ListTimelinesRequest request = KVD__V1__LIST_TIMELINES_REQUEST__INIT;
    const Kvd__V1__ListTimelinesResponse *res;

    return source_call(source, &client_list_timelines, &request.base, &res,
                       &(struct err){0}) == 0
               ? sighting_of(res)
               : (struct sighting){0};
}

static const Etcdserverpb__StatusResponse *ask_status(struct source *source)
{
    Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
    const Etcdserverpb__StatusResponse *res;
    int rc;

    if (source->members == NULL) {
        return NULL; /* it would refuse this call too, after a delay */
    }
    rc = source_call(source, &client_status, &request.base, &res, &(struct err){0});
    return rc == 0 ? res : NULL;
}

enum presence {
    PRESENCE_NONE,
    PRESENCE_UNKNOWN, /* a server that cannot be identified */
    PRESENCE_OLD_MEMBER,
    PRESENCE_OLD_CLUSTER,
    PRESENCE_SECOND_CLUSTER, /* of the same origin or CA, such as another restore */
    PRESENCE_TEST_COPY,
};

/* For a cluster with a quorum, whose member the recovery does not list. */
static enum presence compare_origins(const struct sources *sources, struct source *probe)
{
    const struct source *informed = sources_find_recovered(sources);
    struct sighting theirs = ask_origin(probe);
    struct sighting ours = ask_origin(&sources->items[informed - sources->items]);

    if (theirs.origin == 0 || ours.origin == 0) {
        return certificates_are_managed(sources) ? PRESENCE_SECOND_CLUSTER
                                                 : PRESENCE_UNKNOWN;
    }
    if (theirs.origin != ours.origin) {
        return PRESENCE_NONE;
    }
    return theirs.test_copy ? PRESENCE_TEST_COPY : PRESENCE_SECOND_CLUSTER;
}

static enum presence identify(const struct sources *sources,
                              const struct settings *settings, struct source *probe,
                              const Kvd__V1__Recovery *recovery)
{
    const Etcdserverpb__ResponseHeader *header = header_of(probe);

    if (header == NULL) {
        if (rejects_key(probe) && quorum_proof_ask(settings, &probe->urls[0])) {
            return PRESENCE_SECOND_CLUSTER;
        }
        return probe->rc == ERR_REFUSED || refusal_in(&probe->err) == REFUSAL_NO_LEADER ||
                       (probe->err.cause & CAUSE_TLS) != 0
                   ? PRESENCE_UNKNOWN
                   : PRESENCE_NONE;
    }
    if (header->cluster_id == sources->members->header->cluster_id) {
        return PRESENCE_NONE;
    }
    if (recovery_lists(recovery, header->member_id)) {
        return probe->rc == 0 ? PRESENCE_OLD_CLUSTER : PRESENCE_OLD_MEMBER;
    }
    return probe->rc == 0 ? compare_origins(sources, probe) : PRESENCE_UNKNOWN;
}

static void judge(const struct sources *sources, const struct sources *probes,
                  const struct settings *settings, struct source *probe,
                  struct address address, struct findings *out)
{
    const Kvd__V1__Recovery *recovery = address.recovery;
    enum presence presence = identify(sources, settings, probe, recovery);
    bool is_copy = recovery->n_originals > 0;

    if (!is_copy && refusal_in(&probe->err) == REFUSAL_YIELDED) {
        report_yielded(out, FINDING_YIELDED_APART, address, probe, ask_status(probe));
        return;
    }
    if (presence == PRESENCE_OLD_MEMBER && is_resumed(recovery, probes, sign_of_probe)) {
        presence = PRESENCE_OLD_CLUSTER;
    }
    if (presence == PRESENCE_UNKNOWN &&
        wall_clock_ms() - recovery->at_ms < RECENT_RECOVERY_MS) {
        char *what = mem_printf("may be running: a server answers at its address (%s)",
                                probe->rc != 0 ? probe->err.text : "it requires a login");

        report(out, is_copy ? FINDING_ORIGINAL : FINDING_OLD_MEMBER, address, probe,
               what);
        free(what);
    } else if (presence == PRESENCE_NONE || presence == PRESENCE_UNKNOWN) {
        return;
    } else if (is_copy) {
        report(out, FINDING_ORIGINAL, address, probe, RESUMED);
    } else if (presence == PRESENCE_OLD_MEMBER) {
        report(out, FINDING_OLD_MEMBER, address, probe, LEADERLESS);
    } else if (presence == PRESENCE_OLD_CLUSTER) {
        report(out,
               may_be_copy(sources, recovery) ? FINDING_ORIGINAL : FINDING_OLD_CLUSTER,
               address, probe, RESUMED);
    } else if (presence == PRESENCE_TEST_COPY) {
        report(out, FINDING_ORIGINAL, address, probe, "a test copy is running there");
    } else {
        report(out,
               may_be_copy(sources, recovery) ? FINDING_ORIGINAL : FINDING_SECOND_CLUSTER,
               address, probe, "a second cluster is running there with a quorum");
    }
}

/* Doctor's own connections are not restricted like those of other commands. */
static void check_context(const struct sources *sources, const struct session *session,
                          struct findings *out)
{
    for (size_t i = 0; context_mark_restricts(session->mark) && i < sources->n; i++) {
        struct source *source = &sources->items[i];
        struct sighting seen;
        const char *remedy;

        if (checkup_of(source)->quotas == NULL || sources_is_foreign(sources, source)) {
            continue;
        }
        seen = ask_origin(source);
        remedy = context_mark_rejection(session->mark, &seen);
        if (remedy != NULL) {
            findings_add(out, FINDING_SECOND_CLUSTER,
                         mem_printf("other commands with this context refuse this "
                                    "cluster, because the context has used a recovery "
                                    "that replaced it; to return to it deliberately, %s",
                                    remedy));
        }
        return;
    }
}

void replaced_cluster_check(const struct sources *sources, const struct session *session,
                            struct findings *out)
{
    struct addresses *list = mem_zero(sizeof(*list));
    struct session anonymous = {.settings = session->settings, .endpoints = list->urls};
    struct sources probes;

    check_sources(sources, out);
    check_context(sources, session, out);
    check_refusals(sources, &session->settings, out);
    if (!session->settings.fixed_endpoints && sources->members != NULL &&
        sources->members->header != NULL) {
        list_addresses(list, sources);
    }
    anonymous.n_endpoints = list->n;
    anonymous.settings.fixed_endpoints = true;
    anonymous.settings.user = NULL;
    anonymous.settings.password = NULL;
    anonymous.settings.password_file = NULL;
    anonymous.settings.token_file = NULL;
    sources_open(&probes, &anonymous, ask_quorum, &anonymous.settings);
    for (size_t i = 0; i < probes.n; i++) {
        judge(sources, &probes, &session->settings, &probes.items[i], list->items[i],
              out);
    }
    sources_close(&probes);
    free(list);
}
