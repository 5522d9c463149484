#!/usr/bin/env tests/tools/python
"""The alerts and the dashboard in deploy/prometheus: they query existing metrics, and a real
Prometheus fires the alerts for injected faults."""

import json
import os
import re
import subprocess
import tempfile
import unittest

from tests.harness import alert_faults, kvctl, ports, report
from tests.harness.cluster import Cluster, eventually, is_kvd
from tests.harness.prometheus import Prometheus

STAGE = 2
NEEDS = ["servers"]

FOLDER = os.path.join(ports.ROOT, "deploy", "prometheus")
METRIC = re.compile(r"\b(?:kvd|etcd|grpc|process)_[a-z0-9_]+")
LABELS = {"grpc_type", "grpc_method", "grpc_code"}
QUOTA = 1 << 20
CONFIG = """
rule_files: [alerts.yml]
scrape_configs:  # as on Kubernetes, where the job label comes from the manifest's pod label
  - job_name: kubernetes-pods
    static_configs: [{targets: [%s], labels: {__meta_kubernetes_pod_label_job: %s}}]
    relabel_configs: [{action: labelmap, regex: __meta_kubernetes_pod_label_(.+)}]
"""


def text_of(name):
    with open(os.path.join(FOLDER, name), encoding="utf-8") as file:
        return file.read()


def scrape(members):
    """Returns a server whose alerts fire without delay."""
    job = re.search(r"^ +job: (\w+)", text_of("../kubernetes/kvd.yaml"), re.MULTILINE)[1]
    return Prometheus(CONFIG % (", ".join('"%s"' % member.endpoint for member in members), job),
                      re.sub(r"\n +for: .*", "", text_of("alerts.yml")))


class Alerts(unittest.TestCase):
    def test_all_queried_metrics_exist(self):
        known = set()
        for page in ("metrics.md", "standby-cluster.md"):
            with open(os.path.join(ports.ROOT, "docs", page), encoding="utf-8") as docs:
                known |= set(re.findall(r"^\| `([a-z0-9_]+)`", docs.read(), re.MULTILINE))
        for name in ("alerts.yml", "dashboard.json"):
            asked = {re.sub("_bucket$", "", metric) for metric in METRIC.findall(text_of(name))}
            self.assertGreater(len(asked), 10, name)
            self.assertLessEqual(asked - LABELS, known, name)
        json.loads(text_of("dashboard.json"))

    def test_each_has_a_fault_and_a_row_in_the_manual(self):
        names = set(re.findall(r"- alert: (\w+)", text_of("alerts.yml")))
        self.assertEqual(names, {name for name, _ in alert_faults.FAULTS})
        manual = text_of("../../docs/monitoring.md")
        self.assertLessEqual(names, set(re.findall(r"`(Kvd\w+)`", manual)))

    @unittest.skipUnless(os.environ.get("LONG"), "for make soak: fetches Prometheus")
    def test_each_fires_while_its_fault_lasts_and_then_resolves(self):
        ended = alert_faults.evaluate(os.path.join(FOLDER, "alerts.yml"))
        self.assertEqual(ended.returncode, 0, ended.stdout)

    @unittest.skipUnless(os.environ.get("LONG") and is_kvd(), "for make soak: fetches Prometheus")
    def test_injected_faults_fire_alerts(self):
        with Cluster("alerts", options={"--quota-backend-bytes": str(QUOTA)}) as cluster:
            cluster.start_and_wait()
            prometheus = scrape(cluster.members)
            self.addCleanup(prometheus.close)
            eventually("no alert", lambda: prometheus.firing() == set(), 30)
            kvctl.must(cluster.members, "put", "/a/1", "x")
            kvctl.must(cluster.members, "quota", "set", "/a/", "--keys", "1")
            self.wait(prometheus, {"KvdPrefixQuotaNearlyFull"})
            kvctl.run(cluster.members, "put", "/a/2", "x")
            self.wait(prometheus, {"KvdPrefixWritesRejected"})
            for number in range(2 * QUOTA // 50000):
                try:
                    cluster.members[0].client.put(b"k%d" % number, b"v" * 50000)
                except Exception:
                    break
            self.wait(prometheus, {"KvdStoreFull", "KvdStoreNearlyFull"})
            cluster.members[2].kill()
            self.wait(prometheus, {"KvdMemberDown", "KvdMajorityAtRisk"})
            cluster.members[1].kill()
            self.wait(prometheus, {"KvdNoLeader"})

    @unittest.skipUnless(os.environ.get("LONG") and is_kvd(), "for make soak: fetches Prometheus")
    def test_the_dashboard_shows_a_real_cluster(self):
        panels = {panel["title"]: panel["targets"]
                  for panel in json.loads(text_of("dashboard.json"))["panels"]}
        backups = self.enterContext(tempfile.TemporaryDirectory())
        cluster = self.enterContext(Cluster("dashboard", options={
            "--backup-dir": backups, "--backup-sync": "/bin/true"})).start_and_wait()
        prometheus = scrape(cluster.members)
        self.addCleanup(prometheus.close)

        def series(title):
            return [one for target in panels[title] for one in prometheus.query(
                target["expr"].replace("$job", "kvd").replace("$__rate_interval", "5m"))]

        def values(title):
            return [float(one["value"][1]) for one in series(title)]

        eventually("three members", lambda: values("Members with a leader") == [3], 60, 0.3)
        with subprocess.Popen(kvctl.command(cluster.members, "lock", "l"),
                              stdout=subprocess.DEVNULL) as holder:
            try:
                eventually("a lock", lambda: values("Lock holders and waiters") == [1, 0], 60, 0.3)
            finally:
                holder.kill()
        kvctl.run(cluster.members, "get", "k", "--rev", "999999")
        for code in ("Canceled", "OutOfRange"):
            eventually(code, lambda: prometheus.query(
                'rate(grpc_server_handled_total{grpc_code="%s"}[5m]) > 0' % code), 60, 0.3)
        self.assertEqual({one["metric"]["grpc_code"]
                          for one in series("Failed requests per second")}, {"OutOfRange"})
        eventually("an off-site copy", lambda: values("Off-site copy age"), 60, 0.3)
        self.assertEqual([title for title in panels if not series(title)],
                         ["Time to certificate expiry"])
        cluster.members[2].kill()
        eventually("a member is down", lambda: values("Members down") == [1], 60, 0.3)

    def wait(self, prometheus, names):
        eventually("firing: " + ", ".join(sorted(names)), lambda: names <= prometheus.firing(), 60)


if __name__ == "__main__":
    report.main()
