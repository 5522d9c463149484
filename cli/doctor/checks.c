/* Evaluates the members' responses, with one function per kind of problem. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "api/cluster_version.h"
#include "api/quorum_full.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/admin/yielded.h"
#include "cli/doctor/checkup.h"
#include "cli/doctor/clocks.h"
#include "cli/doctor/event_history.h"
#include "cli/doctor/journal.h"
#include "cli/doctor/member_settings.h"
#include "cli/lib/refusal.h"
#include "cli/print/quote.h"

#define SLOW_WRITE_MS  256 /* upper bound of the p99 bucket, which begins at half */
#define WRITES_MIN     200 /* minimum sample size */
#define SLOW_SECONDS   5   /* with slow writes: one election causes fewer */
#define QUOTA_PERCENT  80
#define FILES_LEFT_MIN 500
#define DISK_FREE_MIN  (256 * MIB)
#define CERT_DAYS      30 /* also in the advice */
#define MINUTE_MS      60000

struct checks {
    const struct sources *sources;
    int64_t now_ms;
    struct findings *out;
};

/* ---- reachability ---- */

/* Describes a port that does not serve gRPC, from the probe's result; or returns NULL. */
static const char *port_text(const struct source *source, char text[2 * PORT_SERVER_MAX])
{
    const struct checkup *checkup = checkup_of(source);

    switch (checkup->port_kind) {
    case PORT_TLS:
        return source->tls ? NULL : "the port uses TLS: use https:// in the endpoint";
    case PORT_PLAIN:
        if (source->tls) {
            return "the port does not use TLS: use http:// in the endpoint";
        }
        /* A member that is still starting serves HTTP, and keeps gRPC waiting. */
        return (source->err.cause & CAUSE_SILENT) != 0
                   ? NULL
                   : "this is a peer port, not a client port";
    case PORT_PEER:
        return "this is a peer port (--listen-peer-urls), not a client port";
    case PORT_OTHER_PROGRAM:
        snprintf(text, (size_t)2 * PORT_SERVER_MAX,
                 "another program is listening on this port: %s", checkup->server_name);
        return text;
    case PORT_SILENT:
        break;
    }
    return NULL;
}

/* Recognizes a peer port by the member list. With TLS it does not respond to the
 * probe. */
static bool is_peer_url(const struct checks *checks, const struct source *source)
{
    const Etcdserverpb__MemberListResponse *list = checks->sources->members;

    for (size_t i = 0; list != NULL && i < list->n_members; i++) {
        for (size_t k = 0; k < list->members[i]->n_peerurls; k++) {
            struct endpoint peer;

            if (endpoint_parse(list->members[i]->peerurls[k], &peer, NULL) == 0 &&
                strcmp(peer.authority, source->urls[0].authority) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* Returns whether this endpoint of the command line is also a listed member's URL that
 * failed in the same way, so that it is reported once. */
static bool is_duplicate(const struct checks *checks, const struct source *source)
{
    for (size_t i = 0; source->given && i < checks->sources->n; i++) {
        const struct source *member = &checks->sources->items[i];

        for (size_t k = 0; k < member->n_urls && !member->given; k++) {
            if (member->rc == source->rc &&
                strcmp(member->urls[k].authority, source->urls[0].authority) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* Returns another member of the source's cluster that has a leader, or NULL. */
static const struct source *find_with_leader(const struct sources *sources,
                                             const struct source *source)
{
    for (size_t i = 0; i < sources->n && !sources_is_foreign(sources, source); i++) {
        const struct source *other = &sources->items[i];
        const Etcdserverpb__StatusResponse *status = checkup_of(other)->status;

        if (other != source && status != NULL && status->leader != 0 &&
            !sources_is_foreign(sources, other)) {
            return other;
        }
    }
    return NULL;
}

static void report_no_leader(const struct checks *checks, const struct source *source)
{
    const struct source *other = find_with_leader(checks->sources, source);

    if (other != NULL) {
        findings_add(
            checks->out, FINDING_CUT_OFF,
            mem_printf("%s has no leader, but %s has one", source->name, other->name));
    } else {
        findings_add(
            checks->out, FINDING_NO_LEADER,
            mem_printf("%s has no leader: writes are unavailable", source->name));
    }
}

static void check_disk_by_peers(const struct checks *checks, const struct source *source);

/* Returns whether the error says that the member cannot serve. It comes from the member's
 * status or, with authentication, from the login that precedes every request. */
static bool check_unavailable(const struct checks *checks, const struct source *source,
                              enum refusal refusal)
{
    if (refusal == REFUSAL_DISK_FULL) {
        findings_add(
            checks->out, FINDING_DISK_FULL,
            mem_printf("the disk of %s is full: it accepts no writes", source->name));
    } else if (refusal == REFUSAL_LAGGING) {
        findings_add(
            checks->out, FINDING_LAGGING,
            mem_printf("%s cannot serve: it has stopped applying changes", source->name));
        check_disk_by_peers(checks, source);
    } else if (refusal == REFUSAL_NO_LEADER) {
        report_no_leader(checks, source);
    } else {
        return false;
    }
    return true;
}

static void check_response(const struct checks *checks, const struct source *source)
{
    char text[2 * PORT_SERVER_MAX];
    const char *port = port_text(source, text);
    int cause = source->err.cause;

    if (source->rc == 0 || is_duplicate(checks, source) ||
        check_unavailable(checks, source, refusal_in(&source->err))) {
        return;
    }
    if (source->rc == ERR_REFUSED) {
        findings_add(checks->out, FINDING_LOGIN,
                     mem_printf("the cluster denied access: %s", source->err.text))
            ->cause = cause;
        return;
    }
    if (port == NULL && is_peer_url(checks, source)) {
        port = "this is a peer port (--listen-peer-urls), not a client port";
    }
    if (port == NULL && (cause & CAUSE_SILENT) != 0) {
        port = "the server accepts connections but does not respond: it is suspended, "
               "overloaded, loading its data or waiting to join a cluster";
    }
    if (port == NULL && (cause & CAUSE_TLS) != 0) {
        findings_add(checks->out, FINDING_TLS, mem_printf("%s", source->err.text))
            ->cause = cause;
    } else if (source->given) {
        findings_add(checks->out, FINDING_ENDPOINT,
                     mem_printf("%s%s%s", port != NULL ? source->urls[0].text : "",
                                port != NULL ? ": " : "",
                                port != NULL ? port : source->err.text));
    } else {
        findings_add(checks->out, FINDING_MEMBER,
                     mem_printf("%s cannot be reached: %s%s%s", source->name,
                                port != NULL ? source->urls[0].text : "",
                                port != NULL ? ": " : "",
                                port != NULL ? port : source->err.text));
    }
}

static void check_identity(const struct checks *checks, const struct source *source)
{
    const Etcdserverpb__MemberListResponse *first = checks->sources->members;
    char expected[17];
    char id[17];

    if (source->members == NULL || source->members->header == NULL) {
        return;
    }
    if (sources_is_foreign(checks->sources, source)) {
        findings_add(
            checks->out, FINDING_OTHER_CLUSTER,
            mem_printf(
                "%s belongs to another cluster: it is member %s of cluster %016" PRIx64
                ", not a member of cluster %016" PRIx64,
                source->urls[0].text, source->name, source->members->header->cluster_id,
                first->header->cluster_id));
    } else if (source->expected != 0 && source->id != source->expected) {
        findings_add(checks->out, FINDING_WRONG_URL,
                     mem_printf("%s advertises %s, but %s responds at that URL",
                                sources_name(checks->sources, source->expected, expected),
                                source->urls[0].text,
                                sources_name(checks->sources, source->id, id)));
    }
}

/* ---- member status ---- */

static void check_status(const struct checks *checks, const struct source *source)
{
    const Etcdserverpb__StatusResponse *status = checkup_of(source)->status;

    if (status == NULL) {
        return;
    }
    if (status_has_yielded(status)) {
        findings_add(
            checks->out, FINDING_YIELDED,
            mem_printf(
                "%s has yielded to a recovery that dropped it; its revision is %" PRId64,
                source->name, status->header != NULL ? status->header->revision : 0));
        return;
    }
    if (status->leader == 0) {
        check_unavailable(checks, source, REFUSAL_NO_LEADER);
    }
    for (size_t i = 0; i < status->n_errors; i++) {
        const char *error = status->errors[i];
        const char *id = strstr(error, "memberID:");
        uint64_t member = id != NULL ? strtoull(id + 9, NULL, 10) : 0;
        char text[17];
        const char *name =
            member != 0 ? sources_name(checks->sources, member, text) : "an operator";

        if (check_unavailable(checks, source, refusal_of(error))) {
            continue;
        }
        /* 0.3.0 reports the read-only state as an alarm. */
        if (refusal_of(error) == REFUSAL_READ_ONLY || member == ALARM_MEMBER_READ_ONLY) {
            findings_add(checks->out, FINDING_READ_ONLY,
                         mem_strdup("the cluster is read-only after a cutover"));
        } else if (id != NULL && strstr(id, "alarm:NOSPACE") != NULL) {
            findings_add(
                checks->out, FINDING_NOSPACE,
                mem_printf("%s has raised the NOSPACE alarm: puts are refused", name));
        } else if (id != NULL && strstr(id, "alarm:CORRUPT") != NULL) {
            findings_add(
                checks->out, FINDING_CORRUPT,
                mem_printf("%s has raised the CORRUPT alarm: %s", name,
                           member != 0 ? "its data differs from that of the other members"
                                       : "changes are refused"));
        } else if (strcmp(error, API_QUORUM_FULL_TEXT) == 0) {
            findings_add(checks->out, FINDING_DISK_FULL, mem_strdup(error + 5))->advice =
                "Free space on the members whose disks are full.";
        } else if (strcmp(error, API_QUORUM_STUCK_TEXT) == 0) {
            findings_add(checks->out, FINDING_DISK_STALLED, mem_strdup(error + 5));
        } else if (refusal_of(error) == REFUSAL_CORRUPT) {
            findings_add(checks->out, FINDING_CORRUPT,
                         mem_printf("%s refuses requests: the members' data differs",
                                    source->name));
        } else { /* any error: it suppresses the linearizable read */
            findings_add(checks->out, FINDING_NOT_READY,
                         mem_printf("%s is not ready: %s", source->name,
                                    error + (strncmp(error, "kvd: ", 5) == 0 ? 5 : 0)));
        }
    }
}

static void check_quota(const struct checks *checks, const struct source *source)
{
    const struct checkup *checkup = checkup_of(source);
    int64_t quota = checkup->report != NULL   ? checkup->report->quota_bytes
                    : checkup->status != NULL ? checkup->status->dbsizequota
                                              : 0;
    int64_t used = checkup->status != NULL ? checkup->status->dbsizeinuse : 0;

    if (quota > 0 && used / (quota / 100 + 1) >= QUOTA_PERCENT) {
        findings_add(checks->out, FINDING_QUOTA,
                     mem_printf("the database of %s uses %" PRId64 "%% of its quota "
                                "(--quota-backend-bytes)",
                                source->name, used * 100 / quota));
    }
}

static bool is_near_limit(uint64_t used, uint64_t limit)
{
    return limit > 0 && used * 100 / limit >= QUOTA_PERCENT;
}

static void check_prefixes(const struct checks *checks, const struct source *source)
{
    const Kvd__V1__ListQuotasResponse *list = checkup_of(source)->quotas;

    for (size_t i = 0; list != NULL && i < list->n_quotas; i++) {
        const Kvd__V1__Quota *quota = list->quotas[i];
        char *prefix =
            quote_unless_plain(slice_of(quota->prefix.data, quota->prefix.len));

        /* Without the usage, which changes, all members' answers give one finding. */
        if (is_near_limit(quota->bytes, quota->max_bytes) ||
            is_near_limit(quota->keys, quota->max_keys)) {
            findings_add(checks->out, FINDING_PREFIX_QUOTA,
                         mem_printf("the prefix %s uses %d%% or more of its quota",
                                    prefix, QUOTA_PERCENT));
        }
        if (quota->throttled) {
            findings_add(checks->out, FINDING_THROTTLED,
                         mem_printf("the prefix %s is throttled: puts are refused "
                                    "because its old versions take too much space",
                                    prefix));
        }
        free(prefix);
    }
}

static void check_vitals(const struct checks *checks, const char *name,
                         const Kvd__V1__Vitals *vitals)
{
    if (vitals != NULL && vitals->disk_stalled) {
        findings_add(checks->out, FINDING_DISK_STALLED,
                     mem_printf("the disk of %s is stalled: a Raft log or database write "
                                "has not completed",
                                name));
    }
}

static void check_disk(const struct checks *checks, const struct source *source)
{
    const Kvd__V1__ReportResponse *report = checkup_of(source)->report;
    char span[HISTORY_SPAN_MAX];

    check_vitals(checks, source->name, report->vitals);
    if (report->disk_free_bytes < (int64_t)DISK_FREE_MIN) {
        findings_add(checks->out, FINDING_DISK_FULL,
                     mem_printf("the disk of %s has only %" PRId64 " MiB left",
                                source->name, report->disk_free_bytes / (int64_t)MIB));
    }
    if (report->writes >= WRITES_MIN && report->write_p99_ms >= SLOW_WRITE_MS) {
        findings_add(
            checks->out, FINDING_DISK_SLOW,
            mem_printf("the disk of %s is slow: 1 in 100 Raft log writes took more than "
                       "%" PRId64 " ms in the last %s",
                       source->name, report->write_p99_ms / 2,
                       history_span_text(report->writes_span_ms, span)));
    }
}

static void check_write_latency(const struct checks *checks, const struct source *source)
{
    const Kvd__V1__WriteLatency *latency = checkup_of(source)->report->write_latency;

    if (latency != NULL && latency->slow_seconds >= SLOW_SECONDS &&
        latency->slow_writes >= latency->writes / 100) {
        findings_add(
            checks->out, FINDING_WRITES_SLOW,
            mem_printf("%" PRIu64 " of %" PRIu64 " recent writes through %s were slow: "
                       "on average %" PRIu64 " ms, of which %" PRIu64
                       " ms in the stage %s%s%s",
                       latency->slow_writes, latency->writes, source->name,
                       latency->slow_mean_ms, latency->stage_mean_ms, latency->stage,
                       latency->peer[0] != '\0' ? ", waiting for " : "", latency->peer));
    }
}

static void check_limits(const struct checks *checks, const struct source *source)
{
    const Kvd__V1__ReportResponse *report = checkup_of(source)->report;
    int64_t left_ms = report->cert_expires_ms - checks->now_ms;

    if (report->open_files_max > 0 &&
        report->open_files + FILES_LEFT_MIN > report->open_files_max) {
        findings_add(checks->out, FINDING_FILES,
                     mem_printf("%s uses %" PRIu64 " of %" PRIu64 " file descriptors",
                                source->name, report->open_files,
                                report->open_files_max));
    }
    if (report->cert_expires_ms != 0 && left_ms < CERT_DAYS * DAY_MS) {
        findings_add(checks->out, FINDING_CERTIFICATE,
                     mem_printf("%s of %s %s %" PRId64 " days%s", report->cert_option,
                                source->name, left_ms < 0 ? "expired" : "expires in",
                                (left_ms < 0 ? -left_ms : left_ms) / DAY_MS,
                                left_ms < 0 ? " ago" : ""));
    }
    for (size_t i = 0; i < report->n_issuer_failures; i++) {
        findings_add(
            checks->out, FINDING_ISSUER,
            mem_printf("%s cannot load %s", source->name, report->issuer_failures[i]));
    }
    for (size_t i = 0; i < report->n_reload_failures; i++) {
        const char *what = report->reload_failures[i];
        struct finding *finding =
            findings_add(checks->out, FINDING_RELOAD,
                         mem_printf("%s cannot reload %s", source->name, what));

        finding->cause =
            strstr(what, "its managed certificate") != NULL ? CAUSE_CERTIFICATE : 0;
    }
    if (report->listens_beyond && !report->auth_enabled && !report->demands_certs) {
        findings_add(
            checks->out, FINDING_OPEN,
            mem_printf("%s gives every client full access: it listens on a non-loopback "
                       "address without authentication",
                       source->name));
    }
}

/* ---- between members ---- */

static bool responds(const struct sources *sources, uint64_t id)
{
    for (size_t i = 0; i < sources->n; i++) {
        if (sources->items[i].id == id && sources->items[i].rc == 0 &&
            !sources_is_foreign(sources, &sources->items[i])) {
            return true;
        }
    }
    return false;
}

static bool has_yielded(const struct sources *sources, uint64_t id)
{
    for (size_t i = 0; i < sources->n; i++) {
        if (sources->items[i].id == id &&
            status_has_yielded(checkup_of(&sources->items[i])->status)) {
            return true;
        }
    }
    return false;
}

/* Skips peers that kvctl cannot reach either. A member that has yielded opens no links.
 */
static void check_peers(const struct checks *checks, const struct source *source)
{
    const Kvd__V1__ReportResponse *report = checkup_of(source)->report;
    char span[HISTORY_SPAN_MAX];

    if (status_has_yielded(checkup_of(source)->status)) {
        return;
    }
    for (size_t i = 0; i < report->n_peers; i++) {
        const Kvd__V1__PeerReport *peer = report->peers[i];

        if (!peer->reachable && responds(checks->sources, peer->id) &&
            !has_yielded(checks->sources, peer->id)) {
            findings_add(checks->out, FINDING_APART,
                         mem_printf("%s cannot reach %s%s%s", source->name, peer->name,
                                    peer->since_ms > 0 ? " for " : "",
                                    peer->since_ms > 0
                                        ? history_span_text(peer->since_ms, span)
                                        : ""));
        }
    }
}

/* Returns a peer URL that both members have, or NULL. */
static const char *find_shared_url(const Etcdserverpb__Member *a,
                                   const Etcdserverpb__Member *b)
{
    for (size_t i = 0; i < a->n_peerurls; i++) {
        for (size_t k = 0; k < b->n_peerurls; k++) {
            if (strcmp(a->peerurls[i], b->peerurls[k]) == 0) {
                return a->peerurls[i];
            }
        }
    }
    return NULL;
}

/* The cluster accepts any URL that a member announces, so that two can swap addresses. */
static void check_shared_peer_urls(const struct checks *checks)
{
    const Etcdserverpb__MemberListResponse *list = checks->sources->members;
    char ids[2][17];

    for (size_t i = 0; list != NULL && i < list->n_members; i++) {
        for (size_t k = 0; k < i; k++) {
            const char *url = find_shared_url(list->members[k], list->members[i]);

            if (url != NULL) {
                findings_add(
                    checks->out, FINDING_SHARED_PEER_URL,
                    mem_printf(
                        "%s and %s have the same peer URL %s",
                        sources_name(checks->sources, list->members[k]->id, ids[0]),
                        sources_name(checks->sources, list->members[i]->id, ids[1]),
                        url));
            }
        }
    }
}

/* Such a member advertises no client URL, so it is not among the sources. */
static void check_unstarted(const struct checks *checks)
{
    const Etcdserverpb__MemberListResponse *list = checks->sources->members;

    for (size_t i = 0; list != NULL && i < list->n_members; i++) {
        const Etcdserverpb__Member *member = list->members[i];

        if (member->name[0] == '\0' && !responds(checks->sources, member->id)) {
            findings_add(
                checks->out, FINDING_UNSTARTED,
                mem_printf("member %" PRIx64 " (%s) has never joined the cluster",
                           member->id,
                           member->n_peerurls > 0 ? member->peerurls[0] : "no peer URL"));
        }
    }
}

static bool was_queried(const struct sources *sources, uint64_t id)
{
    for (size_t i = 0; i < sources->n; i++) {
        if (sources->items[i].expected == id) {
            return true;
        }
    }
    return responds(sources, id);
}

/* What the source reports about another member, or NULL. */
static const Kvd__V1__PeerReport *peer_report(const struct checks *checks,
                                              const struct source *source, uint64_t id)
{
    const Kvd__V1__ReportResponse *report = checkup_of(source)->report;

    for (size_t i = 0; report != NULL && i < report->n_peers; i++) {
        if (report->peers[i]->id == id && !sources_is_foreign(checks->sources, source)) {
            return report->peers[i];
        }
    }
    return NULL;
}

static void check_reported_state(const struct checks *checks, const char *name,
                                 const Kvd__V1__PeerReport *peer)
{
    if (peer->disk_full) {
        findings_add(checks->out, FINDING_DISK_FULL,
                     mem_printf("the disk of %s is full: it accepts no writes", name));
    } else if (peer->disk_stalled) {
        findings_add(checks->out, FINDING_LAGGING,
                     mem_printf("%s cannot serve: its disk has stalled", name))
            ->advice = finding_advice(FINDING_DISK_STALLED);
    } else if (peer->needs_state) {
        findings_add(checks->out, FINDING_NOT_READY,
                     mem_printf("%s is not ready: it needs a snapshot", name));
    } else {
        check_vitals(checks, name, peer->vitals);
    }
}

/* A lagging member rejects a login, and so cannot report on its own disk. */
static void check_disk_by_peers(const struct checks *checks, const struct source *source)
{
    for (size_t i = 0; checkup_of(source)->report == NULL && i < checks->sources->n;
         i++) {
        const Kvd__V1__PeerReport *peer =
            peer_report(checks, &checks->sources->items[i], source->expected);

        if (peer != NULL && peer->reachable) {
            check_reported_state(checks, source->name, peer);
        }
    }
}

/* A member that kvctl did not query, as with --fixed-endpoints, is judged by what the
 * others report. */
static void check_unqueried(const struct checks *checks,
                            const Etcdserverpb__Member *member)
{
    const char *cut_off = NULL; /* a member that cannot reach it */
    bool reached = false;

    for (size_t i = 0; i < checks->sources->n; i++) {
        const struct source *source = &checks->sources->items[i];
        const Kvd__V1__PeerReport *peer = peer_report(checks, source, member->id);

        if (peer != NULL && peer->reachable) {
            reached = true;
            check_reported_state(checks, member->name, peer);
        } else if (peer != NULL) {
            cut_off = source->name;
        }
    }
    if (cut_off != NULL) {
        findings_add(checks->out, reached ? FINDING_APART : FINDING_MEMBER,
                     mem_printf("%s cannot be reached by %s", member->name, cut_off));
    } else if (!reached) {
        findings_add(checks->out, FINDING_UNCHECKED,
                     mem_printf("%s was not queried, and may be down", member->name));
    }
}

static void check_members(const struct checks *checks)
{
    const Etcdserverpb__MemberListResponse *list = checks->sources->members;
    size_t n_voters = 0;

    for (size_t i = 0; list != NULL && i < list->n_members; i++) {
        const Etcdserverpb__Member *member = list->members[i];

        n_voters += !member->islearner;
        if (member->name[0] != '\0' && !was_queried(checks->sources, member->id)) {
            check_unqueried(checks, member);
        }
    }
    if (n_voters == 2) {
        findings_add(checks->out, FINDING_TWO_VOTERS,
                     mem_strdup("the cluster has two voters and tolerates no failure: "
                                "writes stop if either one is down"));
    }
}

/* ---- versions ---- */

static void check_versions(const struct checks *checks)
{
    const struct source *first = NULL;

    for (size_t i = 0; i < checks->sources->n; i++) {
        const struct source *source = &checks->sources->items[i];
        const Kvd__V1__ReportResponse *report = checkup_of(source)->report;

        if (report == NULL) {
            continue;
        }
        first = first == NULL ? source : first;
        if (strcmp(report->version, checkup_of(first)->report->version) != 0) {
            findings_add(checks->out, FINDING_VERSIONS,
                         mem_printf("%s runs kvd %s, %s runs kvd %s", first->name,
                                    checkup_of(first)->report->version, source->name,
                                    report->version));
        }
    }
}

static void check_upgrade(const struct checks *checks, const struct source *source)
{
    const Kvd__V1__UpgradeStatusResponse *upgrade = checkup_of(source)->upgrade;
    char span[HISTORY_SPAN_MAX];

    if (upgrade != NULL && upgrade->next > upgrade->version) {
        findings_add(
            checks->out, FINDING_UPGRADE,
            mem_printf(
                "the cluster version is %u and all members support %u; the upgrade "
                "finishes automatically in %s",
                upgrade->version, upgrade->next,
                history_span_text(upgrade->hold_ms / MINUTE_MS * MINUTE_MS, span)));
    }
}

/* ---- entry point ---- */

static void check_source(const struct checks *checks, const struct source *source)
{
    const struct checkup *checkup = checkup_of(source);

    check_response(checks, source);
    failure_report(&checkup->failure, source, checks->out);
    check_identity(checks, source);
    check_status(checks, source);
    check_quota(checks, source);
    check_prefixes(checks, source);
    if (checkup->report != NULL) {
        check_disk(checks, source);
        check_write_latency(checks, source);
        check_limits(checks, source);
        check_peers(checks, source);
    }
    if (checkup->notes != NULL) {
        journal_check_events(checks->sources, source, checks->out);
    }
    check_upgrade(checks, source);
}

void checkup_evaluate(const struct sources *sources, int64_t now_ms, struct findings *out)
{
    const struct checks checks = {.sources = sources, .now_ms = now_ms, .out = out};

    for (size_t i = 0; i < sources->n; i++) {
        if (sources->items[i].replaced_by == NULL) { /* see replaced_cluster.h */
            check_source(&checks, &sources->items[i]);
        }
    }
    check_unstarted(&checks);
    check_members(&checks);
    check_shared_peer_urls(&checks);
    clocks_check(sources, out);
    journal_check_backups(sources, out);
    check_versions(&checks);
    member_settings_check(sources, out);
    findings_sort(out);
}
