#!/usr/bin/env tests/tools/python
"""The Helm chart without a cluster: what it renders, and the verdicts of its upgrade check."""

import http.server
import itertools
import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import threading
import unittest

import yaml

from tests.harness import ROOT, fetch, report

STAGE = 2
NEEDS = ["servers"]

CHART = pathlib.Path(ROOT, "deploy/helm")
ROLLING = {"updateStrategy": "RollingUpdate"}
FIRST_VALUES = {  # the defaults of chart 0.1.0
    "image": "kvd", "imagePullPolicy": "IfNotPresent", "imagePullSecrets": [], "replicas": 3,
    "storage": {"size": "10Gi", "className": ""}, "existingSecret": "",
    "backups": {"size": "20Gi", "className": "", "existingClaim": ""},
    "resources": {"requests": {"cpu": "200m", "memory": "512Mi"}}, "antiAffinity": "preferred",
    "topologyKey": "kubernetes.io/hostname", "podLabels": {"job": "kvd"},
    "options": {"audit-log": "stderr"}}


def pod(workload):
    return workload["spec"]["template"]["spec"]


class Files(unittest.TestCase):
    def test_the_alerts_are_current(self):
        self.assertEqual((CHART / "files/alerts.yml").read_bytes(),
                         (CHART / "../prometheus/alerts.yml").read_bytes(),
                         "run cp deploy/prometheus/alerts.yml deploy/helm/files")

    def test_app_version_is_that_of_the_makefile(self):
        version = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
        self.assertIn("VERSION := " + version,
                      pathlib.Path(ROOT, "Makefile").read_text().splitlines())


@unittest.skipUnless(shutil.which("helm") or shutil.which("micromamba"), "needs helm or micromamba")
class Rendering(unittest.TestCase):
    def template(self, values, chart=CHART):
        helm = shutil.which("helm") or fetch.conda("kubernetes-helm", "4.2.0") + "/helm"
        return subprocess.run([helm, "template", "kvd", chart, "-f", "-"], check=False, text=True,
                              input=json.dumps({"existingSecret": "own", **values}), timeout=120,
                              env={"KUBECONFIG": os.devnull}, capture_output=True)

    def render(self, chart=CHART, **values):
        result = self.template(values, chart)
        self.assertEqual((result.returncode, result.stderr), (0, ""))
        return {one["kind"]: one for one in yaml.safe_load_all(result.stdout) if one}

    def test_the_defaults_neither_roll_nor_create(self):
        found = self.render(unknown=1)
        self.assertEqual(set(found), {"ConfigMap", "PodDisruptionBudget", "Service", "StatefulSet"})
        self.assertEqual(found["StatefulSet"]["spec"]["updateStrategy"], {"type": "OnDelete"})
        self.assertEqual(found["ConfigMap"]["data"]["auto-init"], "false")

    def test_reused_values_of_the_first_chart_give_the_same_result(self):
        with tempfile.TemporaryDirectory() as copy:
            shutil.copytree(CHART, copy, dirs_exist_ok=True)
            pathlib.Path(copy, "values.yaml").write_text(json.dumps(FIRST_VALUES))
            for values in ({}, ROLLING, {"networkPolicy": {"enabled": True}}):
                self.assertEqual(self.render(copy, **values), self.render(**values))

    def test_scaling_auto_init_and_the_strategy_restart_nothing(self):
        changed = self.render(replicas=5, autoInit=True, **ROLLING)
        self.assertEqual(changed["StatefulSet"]["spec"]["template"],
                         self.render()["StatefulSet"]["spec"]["template"])
        self.assertEqual(changed["ConfigMap"]["data"], {"auto-init": "true", "addresses": ",".join(
            "kvd-%d.kvd-members.default.svc" % n for n in range(5))})

    def test_images(self):
        version = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
        for image, expected in (("r:5000/kvd:1", "r:5000/kvd:1"),
                                ({"tag": "2"}, "kvd:2"),
                                ({"repository": "r/kvd", "tag": "1.10"}, "r/kvd:1.10"),
                                ({"repository": "r/kvd"}, "r/kvd:" + version)):
            found = self.render(image=image, **ROLLING)
            for kind in ("StatefulSet", "Job"):
                self.assertEqual(pod(found[kind])["containers"][0]["image"], expected)

    def test_the_check_is_placed_like_a_member_but_is_none(self):
        placement = {"nodeSelector": {"pool": "a"}, "tolerations": [{"key": "dedicated"}],
                     "priorityClassName": "high", "imagePullSecrets": [{"name": "registry"}]}
        found = self.render(**ROLLING, **placement, affinity={"nodeAffinity": {"a": 1}},
                            podSecurityContext={"runAsUser": None, "fsGroup": 0},
                            securityContext={"readOnlyRootFilesystem": False})
        for spec in (pod(found["StatefulSet"]), pod(found["Job"])):
            self.assertEqual({key: spec[key] for key in placement}, placement)
            self.assertEqual(spec["affinity"]["nodeAffinity"], {"a": 1})
            self.assertNotIn("runAsUser", spec["securityContext"])
            self.assertEqual(spec["securityContext"]["fsGroup"], 0)
            self.assertEqual(spec["containers"][0]["securityContext"], {
                "readOnlyRootFilesystem": False, "allowPrivilegeEscalation": False,
                "capabilities": {"drop": ["ALL"]}})
        self.assertIn("podAntiAffinity", pod(found["StatefulSet"])["affinity"])
        self.assertEqual(found["Job"]["spec"]["template"]["metadata"]["labels"], {
            "app.kubernetes.io/name": "kvd-check", "app.kubernetes.io/instance": "kvd"})
        self.assertEqual(pod(found["Job"])["containers"][0]["command"][2].replace("$$", "$"),
                         (CHART / "files/check").read_text())

    def test_extras(self):
        values = yaml.safe_load((CHART / "values-off-site.yaml").read_text())
        values["extraContainers"] = [{"name": "agent"}]
        found = self.render(**values, podAnnotations={"a": True})
        spec = pod(found["StatefulSet"])
        member = spec["containers"][0]
        for key, items in (("extraEnv", member["env"]), ("extraVolumes", spec["volumes"]),
                           ("extraVolumeMounts", member["volumeMounts"]),
                           ("extraContainers", spec["containers"]),
                           ("extraInitContainers", spec["initContainers"])):
            self.assertEqual(items[-len(values[key]):], values[key])
        for workload in (found["StatefulSet"], found["Job"]):
            self.assertEqual(workload["spec"]["template"]["metadata"]["annotations"]["a"], "true")

    def test_optional_objects(self):
        on = {"enabled": True, "labels": {"release": "prometheus"}}
        clients = [{"podSelector": {"matchLabels": {"app": "shop"}}}]
        found = self.render(**ROLLING, podMonitor=on, prometheusRule=on,
                            networkPolicy={"enabled": True, "clients": clients})
        selector = found["StatefulSet"]["spec"]["selector"]
        self.assertEqual(found["PodMonitor"]["spec"]["selector"], selector)
        self.assertEqual(found["PrometheusRule"]["spec"],
                         yaml.safe_load((CHART / "files/alerts.yml").read_text()))
        for kind in ("PodMonitor", "PrometheusRule"):
            self.assertEqual(found[kind]["metadata"]["labels"]["release"], "prometheus")
        check = {"matchLabels": found["Job"]["spec"]["template"]["metadata"]["labels"]}
        self.assertEqual([([one["port"] for one in rule["ports"]], rule.get("from"))
                          for rule in found["NetworkPolicy"]["spec"]["ingress"]],
                         [([2379, 2380, 2381, 2382], [{"podSelector": selector}]),
                          ([2381], [{"podSelector": check}]), ([2379], clients), ([2381], None)])

    def test_as_a_subchart(self):
        with tempfile.TemporaryDirectory() as parent:
            shutil.copytree(CHART, parent + "/charts/kvd")
            pathlib.Path(parent, "Chart.yaml").write_text("apiVersion: v2\nname: a\nversion: 1.0.0")
            pathlib.Path(parent, "values.yaml").write_text(json.dumps({"global": {"a": 1}, "kvd": {
                **ROLLING, "enabled": True}}))
            found = self.render(parent, kvd={"podSecurityContext": {"runAsUser": None}})
        context = pod(found["StatefulSet"])["securityContext"]
        self.assertNotIn("runAsUser", context)
        self.assertTrue(context["runAsNonRoot"])

    def test_null_options(self):
        for options in (None, {"max-txn-ops": None}):
            found = self.render(**ROLLING, options=options)
            self.assertNotIn("null", json.dumps(found["StatefulSet"]))

    def test_mistakes_are_named(self):
        for values, text in (({"replicaCount": 5}, "replicaCount"),
                             ({"storage": {"class": "fast"}}, "class"),
                             ({"image": {"registry": "r"}}, "registry"),
                             ({"image": {"tag": 1.0}, "updateStrategy": "OnDelete"}, "quote it"),
                             ({"autoInit": "false"}, "autoInit"),
                             ({"updateStrategy": {"type": "RollingUpdate"}}, "must be the string"),
                             ({"options": {"backup-dir": "/b"}}, "set by the chart"),
                             ({"options": {"join-addresses": "a"}}, "set by the chart"),
                             ({"extraEnv": [{"name": "KVD_AUTO_INIT"}]}, "set by the chart"),
                             ({"antiAffinity": "hard"}, "preferred or required"),
                             ({"replicas": "three"}, "must be a number")):
            result = self.template({**ROLLING, **values})
            self.assertEqual(result.returncode, 1, values)
            self.assertIn(text, result.stderr)


class Pods(http.server.BaseHTTPRequestHandler):
    """Answers /STATE/MEMBERS/PAGE as a pod in that state would."""

    heartbeats = itertools.count()

    def do_GET(self):
        _, state, members, page = self.path.split("/")
        if state == "silent":
            return
        text = {"empty": "all volumes are empty. To create", "full": "[-]disk"}.get(state, "ok")
        self.send_response(200 if text == "ok" or page == "metrics" else 503)
        self.end_headers()
        if page == "metrics" and state.startswith("old"):
            text = "etcd_server_is_leader %d\n" % (state == "old-leader")
            text += 'etcd_network_peer_sent_bytes_total{To="removed"} 5\n'
            for peer in range(1, int(members)):
                text += 'etcd_network_peer_sent_%s_total{To="%d"} %d\n' % (
                    "bytes" if peer == 1 else "failures", peer, next(self.heartbeats))
        elif page == "metrics":
            text = "kvd_members %s\n" % members
        self.wfile.write(text.encode())

    def log_message(self, *_):
        pass


class Check(unittest.TestCase):
    def setUp(self):
        self.server = http.server.HTTPServer(("127.0.0.1", 0), Pods)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        self.addCleanup(self.server.server_close)
        self.addCleanup(self.server.shutdown)

    def assert_verdict(self, states, members, code, text, service="set"):
        pods = ["127.0.0.1:%d/%s/%d" % (self.server.server_port, state, members)
                for state in states.split()]
        result = subprocess.run([CHART / "files/check", "SERVICE", "0", *pods], check=False,
                                env={**os.environ, "SERVICE": service}, capture_output=True,
                                text=True, timeout=120)
        self.assertEqual((result.returncode, result.stderr), (code, ""), result)
        self.assertIn(text, result.stdout)

    def test_every_member_must_be_ready_in_a_pod_that_remains(self):
        self.assert_verdict("ready ready ready", 3, 0, "All 3")
        self.assert_verdict("ready ready ready silent silent", 3, 0, "All 3")
        self.assert_verdict("ready ready ready", 5, 1, "replicas=5")
        self.assert_verdict("ready ready ready", 2, 1, "but 3 pods")
        self.assert_verdict("", 3, 1, "Check replicas")
        for state in ("silent", "full", "empty"):
            self.assert_verdict(state + " ready ready", 3, 1, "but 2 pods")

    def test_silence_does_not_prove_that_no_cluster_exists(self):
        self.assert_verdict("silent silent silent", 3, 1, "no ready pod")
        self.assert_verdict("empty empty empty", 0, 0, "No cluster")
        self.assert_verdict("silent silent silent", 0, 0, "No cluster", service="")
        self.assert_verdict("ready ready silent", 3, 1, "but 2 pods", service="")

    def test_members_without_the_metric_are_counted_by_their_leader(self):
        self.assert_verdict("old old-leader old", 3, 0, "All 3")
        self.assert_verdict("old old-leader silent", 3, 1, "but 2 pods")
        self.assert_verdict("old old old", 5, 1, "no ready pod")


if __name__ == "__main__":
    report.main()
