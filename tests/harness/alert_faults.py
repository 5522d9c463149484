"""Simulated metrics for each alert, evaluated by promtool: healthy, then hours of a fault, then
healthy again. Counters that kvd increments once per fault are incremented once here too."""

import json
import os
import subprocess
import tempfile
from typing import Any, Callable, Optional

import yaml

from tests.harness import ports

BEGIN, END, LAST = 20, 260, 340  # minutes
GIB = 1 << 30

Series = Callable[[int], Optional[float]]  # the value at a minute; None: not scraped


def gauge(healthy: Optional[float], faulty: Optional[float]) -> Series:
    return lambda minute: faulty if BEGIN <= minute < END else healthy


def counter(healthy: float, faulty: float) -> Series:
    """The arguments are increments per minute."""
    return lambda minute: (healthy * minute
                           + (faulty - healthy) * max(0, min(minute, END) - BEGIN))


def once(minute: int) -> float:
    return int(minute >= BEGIN)


def latency(name: str, labels: str = "") -> dict[str, Series]:
    return {'%s_bucket{%sle="%s"}' % (name, labels, bound): counter(60, faulty)
            for bound, faulty in (("0.01", 0), ("8", 60), ("+Inf", 60))}


FLAG, ZERO = gauge(0, 1), gauge(0, 0)
FAULTS: list[tuple[str, dict[str, Series]]] = [
    ("KvdNoLeader", {"etcd_server_has_leader": gauge(1, 0)}),
    ("KvdMajorityAtRisk", {"up": gauge(1, 0)}),
    ("KvdMemberDown", {"up": gauge(1, 0)}),
    ("KvdMembersDisconnected", {"kvd_voters_disconnected": FLAG, "up": gauge(1, 1)}),
    ("KvdQuorumDiskFull", {"kvd_quorum_disk_full": FLAG}),
    ("KvdNotScraped", {"up": gauge(1, None)}),
    ("KvdStoreFull", {"kvd_quota_exceeded": FLAG, "kvd_disk_full": ZERO}),
    ("KvdStoreFull", {"kvd_quota_exceeded": ZERO, "kvd_disk_full": FLAG}),
    ("KvdStoreNearlyFull", {"etcd_mvcc_db_total_size_in_use_in_bytes": gauge(70, 90),
                            "etcd_server_quota_backend_bytes": gauge(100, 100)}),
    ("KvdDiskNearlyFull", {"kvd_disk_free_bytes": gauge(6 * GIB, 4 * GIB),
                           "etcd_mvcc_db_total_size_in_bytes": gauge(4 * GIB, 4 * GIB)}),
    *(("KvdPrefixQuotaNearlyFull", {"kvd_prefix_quota_used_" + unit: gauge(70, 90),
                                    "kvd_prefix_quota_limit_" + unit: gauge(100, 100)})
      for unit in ("bytes", "keys")),
    ("KvdPrefixWritesRejected", {"kvd_prefix_quota_rejected_total": ZERO,
                                 "kvd_prefix_quota_throttled_total": counter(0, 1)}),
    ("KvdStatesDiffer", {"kvd_diverged": FLAG}),
    ("KvdLeaderChangesOften", {"etcd_server_leader_changes_seen_total": counter(0, 1)}),
    ("KvdDiskSlow", latency("etcd_disk_wal_fsync_duration_seconds")),
    ("KvdCallsSlow", latency("grpc_server_handling_seconds", 'grpc_type="unary",')),
    ("KvdBackupLate", {"kvd_backup_late": FLAG}),
    ("KvdBackupFails", {"kvd_backup_failing": FLAG, "kvd_backup_failures_total": once}),
    ("KvdBackupFails", {"kvd_backup_failures_total": counter(0, 1)}),
    ("KvdCertificateEnds", {"kvd_tls_certificate_expiry_seconds": gauge(90 * 86400, 7200)}),
    ("KvdTokenIssuerFails", {"kvd_token_issuers_failing": FLAG}),
    ("KvdReloadFails", {"kvd_reloads_failing": gauge(1, 2),
                        "kvd_token_issuers_failing": gauge(1, 1)}),
    ("KvdStandbyLags", {"kvd_standby_seconds_behind": gauge(5, 90)}),
    ("KvdMirrorDiverged", {"kvd_mirror_diverged": FLAG}),
    ("KvdMirrorLags", {"kvd_mirror_seconds_behind": gauge(2, 90)}),
    ("KvdMirrorStopped", {"kvd_mirror_written_timestamp_seconds": lambda minute:
                          60 * (BEGIN if BEGIN <= minute < END else minute)}),
    ("KvdDiskStalls", {"kvd_disk_stalled": FLAG, "kvd_disk_stalls_total": once}),
    ("KvdDiskStalls", {"kvd_disk_stalled": ZERO, "kvd_disk_stalls_total": counter(0, 1)}),
    ("KvdFetchesState", {"kvd_needs_state": FLAG}),
    ("KvdConnectionsNearLimit", {"kvd_client_connections": gauge(70, 90),
                                 "kvd_client_connections_max": gauge(100, 100)}),
    ("KvdAuditLost", {"kvd_audit_lost_total": counter(0, 1)}),
]


def samples(metric: str, series: Series, last: int, instance: int = 0,
            job: str = "kvd") -> dict[str, str]:
    name, _, labels = metric.rstrip("}").partition("{")
    values = [series(minute) for minute in range(last + 1)]
    return {"series": '%s{job="%s",instance="m%d",%s}' % (name, job, instance, labels),
            "values": " ".join("_" if value is None else "%d" % value for value in values)}


def expect(alert: str, minute: int, firing: bool) -> dict[str, Any]:
    return {"expr": 'count(ALERTS{alertname="%s",alertstate="firing"}) or vector(0)' % alert,
            "eval_time": "%dm" % minute, "exp_samples": [{"labels": "{}", "value": int(firing)}]}


def life_cycle(alert: str, metrics: dict[str, Series], job: str) -> dict[str, Any]:
    """Another cluster has three members, which are up."""
    other = [samples("up", gauge(1, 1), LAST, number, "kvd-other") for number in (1, 2, 3)]
    return {"name": "%s in %s" % (alert, job), "interval": "1m",
            "input_series": [samples(name, series, LAST, job=job)
                             for name, series in metrics.items()] + other,
            "promql_expr_test": [
                expect(alert, BEGIN - 1, False),
                *(expect(alert, minute, True) for minute in range(END - 1, BEGIN + 65, -10)),
                expect(alert, LAST, False)]}


def at_end(alert: str, job: str, firing: bool, *members: dict[str, Series]) -> dict[str, Any]:
    return {"name": "%s in %s" % (alert, job), "interval": "1m",
            "input_series": [samples(name, series, END, number, job)
                             for number, metrics in enumerate(members)
                             for name, series in metrics.items()],
            "promql_expr_test": [expect(alert, END - 1, firing)]}


def quorum(voters: int, down: int, learners_up: int, learners_down: int) -> dict[str, Any]:
    members = ([(0, True)] * down + [(0, False)] * (voters - down)
               + [(1, False)] * learners_up + [(1, True)] * learners_down)
    last = BEGIN + 10
    series = []
    for number, (is_learner, fails) in enumerate(members):
        series += [samples("up", gauge(1, int(not fails)), last, number),
                   samples("etcd_server_is_learner",
                           gauge(is_learner, None if fails else is_learner), last, number)]
    at_risk = down > 0 and voters - down - 1 <= voters // 2
    return {"name": "%d of %d voters down; learners: %d up, %d down"
                    % (down, voters, learners_up, learners_down),
            "interval": "1m", "input_series": series,
            "promql_expr_test": [expect("KvdMajorityAtRisk", last, at_risk)]}


def evaluate(rules: str) -> "subprocess.CompletedProcess[str]":
    promtool = subprocess.run(
        [os.path.join(ports.ROOT, "tests/tools/unpacked"), "prometheus", "promtool"],
        check=True, stdout=subprocess.PIPE, text=True, timeout=300).stdout.strip()
    with open(rules, encoding="utf-8") as file:
        (group,) = yaml.safe_load(file)["groups"]
    quorums = [quorum(voters, down, *learners) for voters in range(1, 8)
               for down in range(min(voters, 3) + 1) for learners in ((0, 0), (2, 0), (0, 1))]
    up, down = {"up": gauge(1, 1)}, {"up": gauge(1, 0)}
    further = {
        "KvdMajorityAtRisk": quorums,
        "KvdMembersDisconnected": [
            at_end("KvdMembersDisconnected", "kvd", n > 1, down,
                   dict(up, kvd_voters_disconnected=gauge(0, n))) for n in (1, 2)],
        "KvdNotScraped": [at_end("KvdNotScraped", "kvd-only", False, up),
                          at_end("KvdNotScraped", "etcd", True, up)]}
    with tempfile.TemporaryDirectory() as folder:
        def save(name: str, content: dict[str, Any]) -> str:
            with open(os.path.join(folder, name), "w", encoding="utf-8") as file:
                json.dump(content, file)
            return file.name

        paths = []
        for rule in group["rules"]:  # one at a time, which is much faster
            alert = rule["alert"]
            tests = [life_cycle(*fault, job) for fault in FAULTS if fault[0] == alert
                     for job in ("kvd", "kvd-standby")]
            paths.append(save(alert + ".test", {
                "rule_files": [save(alert, {"groups": [dict(group, rules=[rule])]})],
                "tests": tests + further.get(alert, [])}))
        return subprocess.run([promtool, "test", "rules", *paths], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=600, check=False)
