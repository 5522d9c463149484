/* Findings from member reports, for conditions that are hard to cause on real members. */
#include "cli/doctor/checkup.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/backup_command.h"
#include "api/quorum_full.h"
#include "api/status.h"
#include "base/mem.h"

#define NOW INT64_C(1700000000000)
#define DAY INT64_C(86400000)

static struct source items[3];
static struct endpoint urls[3];
static struct checkup checkups[3];
static Kvd__V1__ReportResponse reports[3];
static Etcdserverpb__StatusResponse statuses[3];
static Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
static Etcdserverpb__MemberListResponse members =
    ETCDSERVERPB__MEMBER_LIST_RESPONSE__INIT;
static struct sources sources = {.items = items, .n = 3, .members = &members};
static struct findings findings;

/* Three healthy members. */
static void setup(void)
{
    static const char *const names[] = {"m1", "m2", "m3"};

    members.header = &header;
    for (size_t i = 0; i < 3; i++) {
        snprintf(urls[i].text, sizeof(urls[i].text), "http://10.0.0.%zu:2379", i + 1);
        kvd__v1__report_response__init(&reports[i]);
        etcdserverpb__status_response__init(&statuses[i]);
        reports[i].version = (char *)"0.2.0";
        reports[i].disk_free_bytes = INT64_MAX;
        statuses[i].leader = 1;
        checkups[i] = (struct checkup){.report = &reports[i], .status = &statuses[i]};
        items[i] = (struct source){.urls = &urls[i],
                                   .n_urls = 1,
                                   .id = i + 1,
                                   .name = names[i],
                                   .members = &members,
                                   .answer = &checkups[i]};
    }
}

static void teardown(void)
{
    findings_close(&findings);
}

TestSuite(checks, .init = setup, .fini = teardown);

static void check(enum finding_kind kind, const char *text)
{
    findings_close(&findings);
    checkup_evaluate(&sources, NOW, &findings);
    cr_assert_eq(findings.n, 1, "%zu findings, first: %s", findings.n,
                 findings.n > 0 ? findings.items[0].text : "none");
    cr_expect_eq(findings.items[0].kind, kind);
    cr_expect_not_null(strstr(findings.items[0].text, text), "%s",
                       findings.items[0].text);
}

Test(checks, healthy_members_have_no_findings)
{
    checkup_evaluate(&sources, NOW, &findings);
    cr_expect_eq(findings.n, 0);
}

Test(checks, every_kind_has_a_name_and_advice)
{
    for (int kind = 0; kind < FINDING_NKINDS; kind++) {
        cr_expect_not_null(finding_name((enum finding_kind)kind), "%d", kind);
        cr_expect_not_null(finding_advice((enum finding_kind)kind), "%d", kind);
    }
}

Test(checks, a_members_report_causes_findings)
{
    reports[1].disk_free_bytes = 100 << 20;
    check(FINDING_DISK_FULL, "the disk of m2 has only 100 MiB left");
    setup();
    reports[1].writes = 1000;
    reports[1].write_p99_ms = 512;
    reports[1].writes_span_ms = 300000;
    check(FINDING_DISK_SLOW,
          "1 in 100 Raft log writes took more than 256 ms in the last 5 "
          "min");
    setup();
    reports[2].open_files = 700;
    reports[2].open_files_max = 1024;
    check(FINDING_FILES, "m3 uses 700 of 1024 file descriptors");
    setup();
    reports[0].listens_beyond = true;
    check(FINDING_OPEN, "m1 gives every client full access");
    reports[0].demands_certs = true;
    checkup_evaluate(&sources, NOW, &findings);
    cr_expect_eq(findings.n, 1, "only the one from before");
    setup();
    reports[1].cert_option = (char *)"--cert-file";
    reports[1].cert_expires_ms = NOW + 5 * DAY + 1;
    check(FINDING_CERTIFICATE, "--cert-file of m2 expires in 5 days");
    reports[1].cert_expires_ms = NOW - 2 * DAY;
    check(FINDING_CERTIFICATE, "--cert-file of m2 expired 2 days ago");
    setup();
    reports[1].issuer_failures = (char *[]){(char *)"the keys of https://sso"};
    reports[1].n_issuer_failures = 1;
    check(FINDING_ISSUER, "m2 cannot load the keys of https://sso");
    setup();
    reports[2].version = (char *)"0.3.0";
    check(FINDING_VERSIONS, "m1 runs kvd 0.2.0, m3 runs kvd 0.3.0");
}

Test(checks, writes_are_unavailable_only_if_no_member_has_a_leader)
{
    statuses[2].leader = 0;
    check(FINDING_CUT_OFF, "m3 has no leader, but m1 has one");
    checkups[0].status = NULL;
    checkups[1].status = NULL;
    check(FINDING_NO_LEADER, "m3 has no leader: writes are unavailable");
}

Test(checks, the_certificate_advice_names_a_lifetime_that_clears_the_finding)
{
    reports[1].cert_option = (char *)"--client-crl-file";
    reports[1].cert_expires_ms = NOW + 30 * DAY - 1;
    check(FINDING_CERTIFICATE, "expires in 29 days");
    cr_expect_not_null(strstr(finding_advice(FINDING_CERTIFICATE), "more than 30 days"));
    reports[1].cert_expires_ms = NOW + 30 * DAY + 1;
    findings_close(&findings);
    checkup_evaluate(&sources, NOW, &findings);
    cr_expect_eq(findings.n, 0);
}

Test(checks, the_quota_is_checked_for_kvd_and_etcd)
{
    reports[1].quota_bytes = 1000000000;
    statuses[1].dbsizeinuse = 850000000;
    check(FINDING_QUOTA, "the database of m2 uses 85%");
    setup();
    checkups[0].report = NULL;
    statuses[0].dbsizequota = 1000000000;
    statuses[0].dbsizeinuse = 950000000;
    check(FINDING_QUOTA, "the database of m1 uses 95%");
}

Test(checks, an_alarm_is_reported_once_for_all_members)
{
    char *corrupt = (char *)"memberID:2 alarm:CORRUPT ";

    for (size_t i = 0; i < 3; i++) {
        statuses[i].errors = &corrupt;
        statuses[i].n_errors = 1;
    }
    check(FINDING_CORRUPT, "2 has raised the CORRUPT alarm");
}

Test(checks, a_manual_alarm_is_not_reported_as_a_divergence)
{
    char *corrupt = (char *)"memberID:0 alarm:CORRUPT ";

    statuses[0].errors = &corrupt;
    statuses[0].n_errors = 1;
    check(FINDING_CORRUPT,
          "an operator has raised the CORRUPT alarm: changes are refused");
}

Test(checks, unreachable_peers_are_reported)
{
    Kvd__V1__PeerReport peer = KVD__V1__PEER_REPORT__INIT;
    Kvd__V1__PeerReport *peers = &peer;

    peer.id = 3;
    peer.name = (char *)"m3";
    peer.since_ms = 12000;
    reports[0].peers = &peers;
    reports[0].n_peers = 1;
    check(FINDING_APART, "m1 cannot reach m3 for 12 s");
    items[2].rc = ERR_NETWORK;
    err_set(&items[2].err, ERR_NETWORK, "connect: refused");
    check(FINDING_MEMBER, "m3 cannot be reached");
}

Test(checks, an_unreachable_member_given_as_endpoint_is_reported_once)
{
    for (size_t i = 1; i < 3; i++) {
        snprintf(urls[i].authority, sizeof(urls[i].authority), "10.0.0.2:2379");
        items[i].rc = ERR_NETWORK;
        err_set(&items[i].err, ERR_NETWORK, "connect: refused");
    }
    items[1].given = true;
    check(FINDING_MEMBER, "m3 cannot be reached");
}

Test(checks, a_clock_that_differs_from_the_majority_is_reported)
{
    checkups[1].ahead_ms = -300000;
    check(FINDING_CLOCK, "the clock of m2 is 5 min behind the others");
    setup();
    for (size_t i = 0; i < 3; i++) {
        checkups[i].ahead_ms = 60000;
    }
    check(FINDING_OWN_CLOCK, "the clock of this machine is 60 s behind the members");
}

Test(checks, the_local_clock_wins_a_tie)
{
    for (int64_t off_ms = -DAY; off_ms <= DAY; off_ms += 2 * DAY) {
        checkups[1].ahead_ms = checkups[2].ahead_ms = off_ms;
        findings_close(&findings);
        checkup_evaluate(&sources, NOW, &findings);
        cr_assert_eq(findings.n, 2);
        cr_expect_not_null(strstr(findings.items[0].text, "the clock of m2"));
        cr_expect_not_null(strstr(findings.items[1].text, "the clock of m3"));
    }
}

Test(checks, the_clock_of_a_member_without_a_report_comes_from_its_peers)
{
    Kvd__V1__Vitals vitals = KVD__V1__VITALS__INIT;
    Kvd__V1__PeerReport peer = KVD__V1__PEER_REPORT__INIT;
    Kvd__V1__PeerReport *peers[] = {&peer};

    peer.id = 3;
    peer.name = (char *)"m3";
    peer.reachable = true;
    peer.vitals = &vitals;
    reports[0].wall_ms = NOW;
    reports[0].peers = peers;
    reports[0].n_peers = 1;
    checkups[2].report = NULL;
    vitals.wall_ms = NOW - 5000; /* a slow link */
    checkup_evaluate(&sources, NOW, &findings);
    cr_expect_eq(findings.n, 0);
    vitals.wall_ms = NOW + 300000;
    check(FINDING_CLOCK, "the clock of m3 is 5 min ahead of the others");
}

Test(checks, the_identity_behind_a_url_is_checked)
{
    Etcdserverpb__ResponseHeader other = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    Etcdserverpb__MemberListResponse others = ETCDSERVERPB__MEMBER_LIST_RESPONSE__INIT;

    items[1].expected = 2;
    items[1].id = 3;
    check(FINDING_WRONG_URL, "2 advertises http://10.0.0.2:2379, but 3 responds");
    setup();
    other.cluster_id = 5;
    others.header = &other;
    items[2].members = &others;
    check(FINDING_OTHER_CLUSTER, "http://10.0.0.3:2379 belongs to another cluster");
}

Test(checks, an_unfinished_upgrade_is_reported)
{
    Kvd__V1__UpgradeStatusResponse upgrade = KVD__V1__UPGRADE_STATUS_RESPONSE__INIT;

    upgrade.version = 4;
    upgrade.next = 5;
    upgrade.hold_ms = DAY;
    checkups[0].upgrade = &upgrade;
    checkups[1].upgrade = &upgrade;
    check(FINDING_UPGRADE, "the cluster version is 4 and all members support 5");
    cr_expect_eq(findings_count_problems(&findings), 0);
}

Test(checks, a_missing_backup_is_reported)
{
    Kvd__V1__NotesResponse notes = KVD__V1__NOTES_RESPONSE__INIT;
    Kvd__V1__Note backup = KVD__V1__NOTE__INIT;
    Kvd__V1__Note *all = &backup;

    notes.wall_ms = NOW;
    notes.reach_ms = NOW - DAY;
    checkups[1].notes = &notes;
    checkup_evaluate(&sources, NOW, &findings);
    cr_expect_eq(findings.n, 0, "a new cluster");
    notes.reach_ms = NOW - 30 * DAY;
    check(FINDING_BACKUP, "no backup has been created for 30 days");
    backup.kind = KVD__V1__NOTE_KIND__NOTE_BACKUP;
    backup.at_ms = NOW - 3 * DAY;
    notes.notes = &all;
    notes.n_notes = 1;
    check(FINDING_BACKUP, "for 3 days");
    backup.at_ms = NOW - DAY;
    findings_close(&findings);
    checkup_evaluate(&sources, NOW, &findings);
    cr_expect_eq(findings.n, 0);
}

Test(checks, ages_are_corrected_for_clock_changes)
{
    Kvd__V1__NotesResponse notes = KVD__V1__NOTES_RESPONSE__INIT;
    Kvd__V1__Note start = KVD__V1__NOTE__INIT;
    Kvd__V1__Note step = KVD__V1__NOTE__INIT;

    start.kind = KVD__V1__NOTE_KIND__NOTE_STARTED;
    start.at_ms = NOW - 30 * DAY - 60000;
    step.kind = KVD__V1__NOTE_KIND__NOTE_CLOCK_SET;
    step.at_ms = NOW;
    step.lasted_ms = 30 * DAY;
    notes.wall_ms = NOW;
    notes.reach_ms = start.at_ms;
    notes.notes = (Kvd__V1__Note *[]){&start, &start, &step};
    notes.n_notes = 3;
    checkups[1].notes = &notes;
    check(FINDING_KILLED, "it last restarted 60 s ago");
}

Test(checks, a_member_that_was_not_queried_is_judged_by_the_others)
{
    Etcdserverpb__Member fourth = ETCDSERVERPB__MEMBER__INIT;
    Kvd__V1__PeerReport peer = KVD__V1__PEER_REPORT__INIT;

    fourth.id = peer.id = 4;
    fourth.name = (char *)"m4";
    members.members = (Etcdserverpb__Member *[]){&fourth};
    members.n_members = 1;
    check(FINDING_UNCHECKED, "m4 was not queried");
    cr_expect_eq(findings_count_problems(&findings), 0);
    reports[0].peers = (Kvd__V1__PeerReport *[]){&peer};
    reports[0].n_peers = 1;
    check(FINDING_MEMBER, "m4 cannot be reached by m1");
    cr_expect_eq(findings_count_problems(&findings), 1);
    peer.reachable = true;
    peer.disk_full = true;
    check(FINDING_DISK_FULL, "the disk of m4 is full");
}

Test(checks, automatic_backups_are_checked)
{
    Kvd__V1__NotesResponse notes = KVD__V1__NOTES_RESPONSE__INIT;

    notes.wall_ms = NOW;
    notes.reach_ms = NOW - 30 * DAY;
    checkups[0].notes = &notes;
    reports[1].backup = (char *)"restored 02:14 today, 3.1 s, equal at revision 88120";
    checkup_evaluate(&sources, NOW, &findings);
    cr_expect_eq(findings.n, 0, "one member's will do");
    reports[1].backup_fails = true;
    checkup_evaluate(&sources, NOW, &findings);
    cr_assert_eq(findings.n, 2);
    cr_expect_eq(findings.items[0].kind, FINDING_BACKUP_FAILS);
}

Test(checks, a_current_stall_is_a_problem_and_an_ended_one_a_warning)
{
    Kvd__V1__Vitals vitals = KVD__V1__VITALS__INIT;
    Kvd__V1__NotesResponse notes = KVD__V1__NOTES_RESPONSE__INIT;
    Kvd__V1__Note stall = KVD__V1__NOTE__INIT;

    vitals.disk_stalled = true;
    reports[1].vitals = &vitals;
    check(FINDING_DISK_STALLED, "the disk of m2 is stalled");
    cr_expect_eq(findings_count_problems(&findings), 1);

    vitals.disk_stalled = false;
    stall.kind = KVD__V1__NOTE_KIND__NOTE_DISK_STALLED;
    stall.lasted_ms = 2000;
    stall.at_ms = notes.wall_ms = NOW;
    notes.notes = (Kvd__V1__Note *[]){&stall};
    notes.n_notes = 1;
    checkups[1].notes = &notes;
    check(FINDING_STALLS, "m2's disk stalled once");
    cr_expect_eq(findings_count_problems(&findings), 0);
}

Test(checks, a_commit_timeout_is_a_warning_for_a_day)
{
    Kvd__V1__NotesResponse notes = KVD__V1__NOTES_RESPONSE__INIT;
    Kvd__V1__Note elected = KVD__V1__NOTE__INIT;
    Kvd__V1__Note left = KVD__V1__NOTE__INIT;

    elected.kind = left.kind = KVD__V1__NOTE_KIND__NOTE_LEADER;
    elected.member = sources.items[0].id;
    left.lasted_ms = 2100;
    left.at_ms = NOW - 5000;
    notes.wall_ms = NOW;
    notes.notes = (Kvd__V1__Note *[]){&elected, &left};
    notes.n_notes = 2;
    checkups[1].notes = &notes;
    check(FINDING_COMMIT_TIMEOUT,
          "m2 gave up the leader 1 5 s ago, after waiting 2.1 s for a commit");
    cr_expect_eq(findings_count_problems(&findings), 0);

    left.at_ms = NOW - DAY_MS;
    findings_close(&findings);
    checkup_evaluate(&sources, NOW, &findings);
    cr_expect_eq(findings.n, 0);
}

Test(checks, a_failed_request_is_a_problem_and_a_denied_one_a_skipped_check)
{
    struct failure *failure = &checkups[1].failure;
    struct err err;

    err_set(&err, ERR_TIMEOUT, "no answer in time");
    failure_record(failure, &items[1], "a linearizable read", &err);
    err_set(&err, ERR_TOO_BIG, "a later error that hides nothing");
    failure_record(failure, &items[1], "the journal", &err);
    check(FINDING_REQUEST, "to m2 for a linearizable read failed: no answer in time");
    cr_expect_eq(findings_count_problems(&findings), 1);

    err_set(&failure->err, ERR_REFUSED, "refused");
    failure->grpc_code = GRPC_UNAVAILABLE;
    check(FINDING_REQUEST, "failed: refused");

    failure->grpc_code = GRPC_PERMISSION_DENIED;
    findings_close(&findings);
    checkup_evaluate(&sources, NOW, &findings);
    cr_expect_eq(findings.n, 0);
    cr_expect_str_eq(findings.skipped, "cannot check a linearizable read: refused");
}

Test(checks, two_members_have_one_peer_url)
{
    Etcdserverpb__Member rows[3];
    Etcdserverpb__Member *list[] = {&rows[0], &rows[1], &rows[2]};
    char *peer_urls[] = {(char *)"https://m1:2380", (char *)"https://m2:2380"};

    for (size_t i = 0; i < 3; i++) {
        etcdserverpb__member__init(&rows[i]);
        rows[i].id = i + 1;
        rows[i].name = (char *)items[i].name;
        rows[i].peerurls = &peer_urls[i % 2];
        rows[i].n_peerurls = 1;
    }
    members.members = list;
    members.n_members = 3;
    check(FINDING_SHARED_PEER_URL, "m1 and m3 have the same peer URL https://m1:2380");
}

Test(checks, every_status_error_is_a_problem)
{
    for (int code = API_OK + 1; code <= API_CORRUPT; code++) {
        char *error = (char *)api_status_text((enum api_status)code);

        statuses[1].errors = &error;
        statuses[1].n_errors = 1;
        findings_close(&findings);
        checkup_evaluate(&sources, NOW, &findings);
        cr_expect_eq(findings_count_problems(&findings), 1, "%s", error);
    }
    cr_expect_eq(findings.items[0].kind, FINDING_CORRUPT);
}

Test(checks, the_disk_of_a_lagging_member_is_named_only_on_evidence)
{
    char *error = (char *)api_status_text(API_LAGGING);
    Kvd__V1__Vitals vitals = KVD__V1__VITALS__INIT;
    Kvd__V1__PeerReport peer = KVD__V1__PEER_REPORT__INIT;

    statuses[2].errors = &error;
    statuses[2].n_errors = 1;
    check(FINDING_LAGGING, "m3 cannot serve");
    cr_expect_null(strstr(findings.items[0].advice, "disk"));

    checkups[2].report = NULL;
    items[2].expected = peer.id = 3;
    peer.reachable = vitals.disk_stalled = true;
    peer.vitals = &vitals;
    reports[0].peers = (Kvd__V1__PeerReport *[]){&peer};
    reports[0].n_peers = 1;
    checkup_evaluate(&sources, NOW, &findings);
    cr_assert_eq(findings.n, 2);
    cr_expect_eq(findings.items[1].kind, FINDING_DISK_STALLED);
}

#define REVISIONS 12

/* One member's backups, and what it reports about them. */
struct archive {
    bool has[REVISIONS];
    Etcdserverpb__Member member;
    Kvd__V1__Vitals vitals;
    Kvd__V1__Restorable restorable;
    Kvd__V1__RestorableSpan spans[REVISIONS];
    Kvd__V1__RestorableSpan *pointers[REVISIONS];
    char gap[32];
};

static void make_archive(struct archive *a, size_t i, unsigned *seed)
{
    size_t n = 0;

    *a = (struct archive){.member = ETCDSERVERPB__MEMBER__INIT,
                          .vitals = KVD__V1__VITALS__INIT,
                          .restorable = KVD__V1__RESTORABLE__INIT};
    for (int rev = 1; rev < REVISIONS; rev++) {
        a->has[rev] = rand_r(seed) % 5 < 3;
        if (a->has[rev] && !a->has[rev - 1]) {
            if (n > 0) {
                snprintf(a->gap, sizeof(a->gap), "%d to %d",
                         (int)a->spans[n - 1].to_revision + 1, rev - 1);
            }
            a->pointers[n] = &a->spans[n];
            a->spans[n++].from_revision = rev;
        }
        if (a->has[rev]) {
            a->spans[n - 1].to_revision = rev;
        }
    }
    a->member.id = i + 1;
    a->member.name = (char *)items[i].name;
    a->restorable.spans = a->pointers;
    a->restorable.n_spans = n;
    a->restorable.at_retention = n > 0 && rand_r(seed) % 4 == 0;
    a->vitals.restorable = &a->restorable;
    reports[i].vitals = &a->vitals;
    reports[i].backup = (char *)"completed";
    reports[i].backup_gap = a->gap;
}

static bool has_lost_revision(const struct archive *own, const struct archive all[3])
{
    size_t n = own->restorable.n_spans;

    for (int64_t rev = own->spans[0].from_revision;
         n > 0 && rev < own->spans[n - 1].to_revision; rev++) {
        bool is_lost = true;

        for (size_t i = 0; i < 3; i++) {
            is_lost &= !all[i].has[rev] && !(all[i].restorable.at_retention &&
                                             rev < all[i].spans[0].from_revision);
        }
        if (is_lost) {
            return true;
        }
    }
    return false;
}

Test(checks, a_gap_is_a_problem_only_if_no_member_covers_it)
{
    struct archive all[3];

    members.members =
        (Etcdserverpb__Member *[]){&all[0].member, &all[1].member, &all[2].member};
    members.n_members = 3;
    for (unsigned round = 0; round < 5000; round++) {
        unsigned seed = round;
        size_t expected = 0;

        for (size_t i = 0; i < 3; i++) {
            make_archive(&all[i], i, &seed);
        }
        for (size_t i = 0; i < 3; i++) {
            expected += has_lost_revision(&all[i], all);
        }
        findings_close(&findings);
        checkup_evaluate(&sources, NOW, &findings);
        cr_assert_eq(findings_count_problems(&findings), expected, "round %u", round);
    }
}

Test(checks, a_member_that_reports_no_spans_covers_no_gap)
{
    reports[1].backup = (char *)"completed";
    reports[1].backup_gap = (char *)"5 to 9";
    check(FINDING_BACKUP_GAP,
          "m2 has a gap: its backups cannot restore revisions 5 to 9");
}

Test(checks, a_member_that_reports_no_settings_is_no_evidence)
{
    Kvd__V1__Setting values[] = {{.name = (char *)"max-txn-ops", .value = (char *)"128"},
                                 {.name = (char *)"max-txn-ops", .value = (char *)"64"}};
    Kvd__V1__MemberSettings settings[] = {{.shared = (Kvd__V1__Setting *[]){&values[0]},
                                           .n_shared = 1,
                                           .backup_sync = BACKUP_COMMAND(SET)},
                                          {.shared = (Kvd__V1__Setting *[]){&values[1]}}};

    reports[0].backup = reports[1].backup = (char *)"completed";
    reports[0].settings = &settings[0];
    reports[2].settings = &settings[1]; /* it makes no backups */
    checkup_evaluate(&sources, NOW, &findings);
    cr_expect_eq(findings.n, 0);
    reports[2].backup = (char *)"completed";
    check(FINDING_NO_SYNC, "m3 lacks backup-sync, which m1 has");
    settings[1].backup_sync = BACKUP_COMMAND(OFF);
    settings[1].n_shared = 1;
    check(FINDING_SETTINGS, "max-txn-ops differs between members: 128 on m1, 64 on m3");
    cr_expect_eq(findings_count_problems(&findings), 0);
}

Test(checks, a_full_quorum_is_not_blamed_on_the_member_that_reports_it)
{
    statuses[0].errors = (char *[]){(char *)API_QUORUM_FULL_TEXT};
    statuses[0].n_errors = 1;
    check(FINDING_DISK_FULL, "the cluster accepts no writes");
    statuses[0].errors = (char *[]){(char *)API_QUORUM_STUCK_TEXT};
    check(FINDING_DISK_STALLED, "writes time out");
}

Test(checks, a_backup_that_ends_during_a_shutdown_is_no_kill)
{
    Kvd__V1__NotesResponse notes = {.wall_ms = NOW};
    Kvd__V1__Note start = {.kind = KVD__V1__NOTE_KIND__NOTE_STARTED, .at_ms = NOW};
    Kvd__V1__Note stop = {.kind = KVD__V1__NOTE_KIND__NOTE_STOPPED, .at_ms = NOW};
    Kvd__V1__Note backup = {.kind = KVD__V1__NOTE_KIND__NOTE_BACKUP, .at_ms = NOW};

    notes.notes = (Kvd__V1__Note *[]){&start, &stop, &backup, &start, &backup, &start};
    notes.n_notes = 5;
    checkups[1].notes = &notes;
    checkup_evaluate(&sources, NOW, &findings);
    cr_expect_eq(findings.n, 0);
    notes.n_notes = 6;
    check(FINDING_KILLED, "m2 was killed, or its host failed, once");
}
