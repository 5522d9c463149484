#!/usr/bin/env tests/tools/python
"""The Helm chart and the manifest on a real Kubernetes node, by the commands of the manual."""

import json
import os
import re
import shlex
import shutil
import uuid
from types import SimpleNamespace

import yaml

from tests import harness  # noqa: F401
from tests.engines import images, machine, managed, scenario
from tests.engines.scenario import THREE
from tests.harness import fetch

STAGE = 3
NEEDS = ["servers"]

VERSION = "1.34.3"
PROGRAMS = {
    ("kubernetes-server", VERSION): ("kube-apiserver", "kube-controller-manager", "kube-scheduler"),
    ("kubernetes-node", VERSION): ("kubelet", "kube-proxy"),
    ("kubernetes-client", VERSION): ("kubectl",),
    ("kubernetes-helm", "4.2.0"): ("helm",),
    ("coredns", "1.8.4"): ("coredns",),
    ("rclone", "1.73.3"): ("rclone",),
}
SPARE_VOLUMES = 12
UPGRADE = "helm upgrade kvd deploy/helm --reuse-values --wait "
RCLONE_CONFIG = """[s3]
type = s3
provider = Rclone
endpoint = http://10.99.0.1:9000
access_key_id = test
secret_access_key = test
"""


def start_kubernetes():
    if not os.path.exists(machine.path("/work/kubernetes/started")):
        for package, names in PROGRAMS.items():
            directory = fetch.conda(*package)
            assert directory, "install micromamba"
            for name in names:
                shutil.copy(os.path.join(directory, name), machine.path("/work/bin"))
        shutil.copy(os.path.join(machine.HERE, "start-kubernetes"), machine.path("/work/bin"))
        machine.must("start-kubernetes")
    load_images("kvd:current kvd:next")


def load_images(names):
    machine.must("docker save %s | ctr -a /run/cri/socket -n k8s.io images import -" % names)


def provide_volumes():
    """Stands in for a provisioner. A volume is never used twice."""
    volumes = []
    for _ in range(SPARE_VOLUMES - machine.must("kubectl get pv").count("Available")):
        name = uuid.uuid4().hex
        os.makedirs(machine.path("/work/volumes/" + name))
        volumes.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name},
                        "spec": {
            "capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce"],
            "local": {"path": "/work/volumes/" + name},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [
                {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}]}}}})
    if volumes:
        create(yaml.safe_dump_all(volumes))


def create(text):
    machine.must("kubectl create -f - <<<" + shlex.quote(text))


class Kubernetes(scenario.Scenario):
    other_engine = r"\b(docker|rolling-restart)\b"
    namespace = None

    def setUp(self):
        super().setUp()
        machine.must("kubectl config set-context --current --namespace " + self.namespace)
        provide_volumes()

    def pods(self):
        """By name. None stands for a pod that a StatefulSet has yet to create or replace."""
        items = json.loads(self.must("kubectl get statefulsets,pods -o json"))["items"]
        found = {"%s-%d" % (one["metadata"]["name"], n): None for one in items
                 if one["kind"] == "StatefulSet" for n in range(one["spec"]["replicas"])}
        found.update({one["metadata"]["name"]: one for one in items if one["kind"] == "Pod" and
                      one["metadata"]["name"] in found and "deletionTimestamp" not in
                      one["metadata"]})
        return found

    def containers(self):
        statuses = {name: (pod or {}).get("status", {}).get("containerStatuses", [{}])[0]
                    for name, pod in self.pods().items()}
        return {name: SimpleNamespace(is_running="running" in status.get("state", ()),
                                      is_ready=name.startswith("kvd-") and status.get("ready"),
                                      identity=status.get("containerID"))
                for name, status in statuses.items()}

    def log(self, name):
        return machine.run("kubectl logs " + name).stdout

    def lose(self, *names):
        provide_volumes()
        self.perform("kubectl delete pvc --wait=false %s\nkubectl delete pod %s" % (
            " ".join("data-" + name for name in names), " ".join(names)))

    def remove_all(self):
        machine.must("""
            rm -f /work/reusable-Kubernetes
            helm list -q | xargs -r helm uninstall
            kubectl delete statefulsets,jobs,pods,pvc --all
            kubectl delete secret app-kvd kvd-rclone --ignore-not-found""")
        provide_volumes()


class Managed(managed.Scenarios, Kubernetes):
    heading = "Kubernetes"
    directory = images.CHECKOUT
    namespace = "default"

    def client(self, commands, seconds=machine.SECONDS):
        return machine.must("kubectl exec app -- sh -ec " + shlex.quote(commands), seconds)

    def connect_application(self):
        """The page's watch would exit after a recovery, and with it the test's clients."""
        self.follow("From Kubernetes")
        pod = yaml.safe_load(*scenario.blocks(self.page, "From Kubernetes", "yaml"))
        pod["spec"]["containers"][0]["command"] = ["sleep", "infinity"]
        pod["spec"]["terminationGracePeriodSeconds"] = 1
        create(yaml.safe_dump(pod))
        self.must("kubectl wait --for=condition=Ready pod/app --timeout=5m")

    def deliver_files(self):
        self.follow("From Kubernetes")
        self.wait("the application has the new files",
                  lambda: self.client("cat /kvd/ca.crt") == self.must("cat ~/kvd-keys/app/ca.crt"))

    def upgrade(self):
        secret = "kubectl get secret kvd-join -o jsonpath={.data}"
        before = self.must(secret)
        self.must(*self.steps("Restart and upgrade"))
        self.assertEqual(self.must(secret), before)

    def on_other(self, command):
        return self.must("kubectl exec other-0 -- " + command)

    def remove_other(self):
        self.must("helm uninstall other\nkubectl delete pvc -l app.kubernetes.io/instance=other")

    def deployed_revision(self):
        history = json.loads(self.must("helm history kvd -o json"))
        (revision,) = [one["revision"] for one in history if one["status"] == "deployed"]
        return str(revision)

    def fail_and_revert(self):
        """The upgrade adds a field, which works in kvd-2 and breaks kvd-1."""
        good = self.deployed_revision()
        broken = json.dumps([{"name": "broken", "image": "kvd:current",
                              "command": ["sh", "-c", "[ `uname -n` != kvd-1 ]"]}])
        self.refused(UPGRADE + "--timeout 60s --set updateStrategy=RollingUpdate "
                     "--set-json extraInitContainers=" + shlex.quote(broken), "StatefulSet")
        failed = str(json.loads(self.must("helm history kvd -o json"))[-1]["revision"])
        self.wait("kvd-1 is broken", lambda: "initContainers" in self.pods()["kvd-1"]["spec"])
        self.assert_check_refuses("helm rollback kvd %s --wait" % good, "but 2 pods are ready")
        (revert,) = self.steps("Revert a failed upgrade")
        self.must(revert.replace("FAILED", failed).replace("GOOD", good).replace("POD", "kvd-1"))
        self.assert_ready(*THREE)
        self.assertNotIn("initContainers", str([pod["spec"] for pod in self.pods().values()]))

    def assert_check_refuses(self, command, reason):
        state = "kubectl get sts/kvd cm/kvd-supervisor --ignore-not-found " \
                "-o jsonpath='{..generation} {..data}'"
        before = self.must(state), self.identities()
        self.refused(command, "kvd-check")
        self.assertIn(reason, self.must("kubectl logs job/kvd-check || kubectl get events"))
        self.assertEqual((self.must(state), self.identities()), before)

    def test_upgrade_from_the_first_chart(self):
        self.remove_all()
        images.install_release("0.6.0", images.FIRST_CHART)
        load_images("kvd:0.6.0")
        self.perform("helm install kvd /work/0.6.0/helm --set image=kvd:0.6.0 "
                     "--server-side=false", "on kvd-0 kvd init")  # patches as Helm 3 does
        self.connect()
        self.check()
        before = self.identities()
        self.assert_check_refuses(UPGRADE + "--set updateStrategy=RollingUpdate,replicas=2",
                                  "has 3 members")
        self.must(UPGRADE)
        self.assertEqual(self.identities(), before)
        self.lose("kvd-2")  # the old image joins with the new template
        self.check()
        with self.rolling():
            self.upgrade()
            self.fail_and_revert()
        with self.rolling():
            self.must("helm rollback kvd 1")
            self.follow("Restart pods manually")

    @managed.on_a_cluster
    def test_rollback(self):
        good = self.deployed_revision()
        self.must(UPGRADE + "--set options.max-txn-ops=200")
        with self.rolling():
            self.fail_and_revert()
            self.must("helm rollback kvd %s --wait" % good)

    @managed.on_a_cluster
    def test_the_check_refuses_before_any_change(self):
        self.assert_check_refuses(UPGRADE + "--set replicas=2", "has 3 members")
        self.assert_check_refuses(  # without the earlier values
            "helm upgrade kvd deploy/helm --set image=kvd:current,replicas=2", "has 3 members")
        self.assert_check_refuses(UPGRADE + "--set image=kvd:missing,imagePullPolicy=Never",
                                  "kvd:missing")

    @managed.on_a_cluster
    def test_repair_of_the_lowest_pod(self):
        before = self.identities()
        self.perform(UPGRADE + "--set updateStrategy=OnDelete,options.max-txn-ops=many",
                     "kubectl delete pod kvd-0")
        self.assert_check_refuses(UPGRADE + "--set updateStrategy=RollingUpdate",
                                  "but 2 pods are ready")
        self.perform("helm upgrade kvd deploy/helm --reset-then-reuse-values "
                     "--set options.max-txn-ops=null", "kubectl delete pod kvd-0")
        self.check()
        self.must(UPGRADE + "--set updateStrategy=RollingUpdate,autoInit=false")
        self.wait("the pod has the setting",
                  lambda: self.must("on kvd-0 cat /settings/auto-init") == "false")
        self.must(UPGRADE + "--set autoInit=true")
        self.assertEqual(dict(self.identities().items() - before.items()).keys(), {"kvd-0"})

    def serve_bucket(self):
        """Also builds a stand-in for rclone's image."""
        values = yaml.safe_load(self.must("cat deploy/helm/values-off-site.yaml"))
        image = values["extraInitContainers"][0]["image"]
        machine.write("/work/kvd-keys/rclone.conf", RCLONE_CONFIG)
        pid = machine.must("""
            cd /work; rm -rf s3; mkdir -p s3/kvd; install -D bin/rclone images/rclone/rclone
            printf 'FROM debian:trixie-slim\\nCOPY rclone /usr/local/bin/' |
                docker build -t %s -f - images/rclone >&2
            setsid rclone serve s3 s3 --addr 10.99.0.1:9000 --auth-key test,test &>s3.log &
            echo $!""" % image)
        self.addCleanup(machine.must, "kill " + pid)
        load_images(image)

    def await_off_site_copy(self):
        header = json.loads(self.must("on kvd-0 kvctl get /app/k -w json"))["header"]
        self.wait("the bucket is current", lambda: re.search(
            r"%016x.*\n.* %d\n" % (header["cluster_id"], header["revision"]),
            self.must("kvctl snapshot list /work/s3/kvd")))

    def test_off_site_backups(self):
        self.create()
        self.serve_bucket()
        self.follow("Copy backups off-site")
        self.check()
        self.await_off_site_copy()
        discard, list_backups = self.steps("Discard an unwanted empty cluster")
        install, restore = self.steps("Recover from the off-site copy")

        def lose_everything():
            provide_volumes()
            self.perform(discard, install)
            self.await_waiting("run kvd init in one container", *THREE)

        lose_everything()
        self.must(restore)
        self.check()
        self.await_off_site_copy()

        lose_everything()
        self.must(UPGRADE + "--set autoInit=true")
        self.assert_old_clients_refuse()
        self.await_off_site_copy()
        lose_everything()
        self.refused(restore, "several clusters")
        ends = re.findall(r"^(/\S+).*\n(?:  .*\n)*  .* (\d+)$", self.must(list_backups), re.M)
        best = max(ends, key=lambda end: int(end[1]))[0]
        self.must(restore.replace("--from /var/tmp/off-site", "--from " + best))
        self.check()

    def test_values(self):
        self.remove_all()
        machine.write("/work/values.yaml", yaml.safe_dump({
            "image": {"repository": "kvd", "tag": "current"}, "replicas": 1,
            "existingSecret": "own", "updateStrategy": "RollingUpdate",
            "nodeSelector": {"kubernetes.io/os": "linux"}, "networkPolicy": {"enabled": True},
            "tolerations": [{"key": "dedicated", "operator": "Exists"}],
            "podSecurityContext": {"runAsUser": 1234, "runAsGroup": 0, "fsGroup": 1234},
            "antiAffinity": "required", "options": {
                "quota-backend-bytes": 2 ** 32, "cert-hosts": ["kvd.example.com", "192.0.2.1"],
                "backup-sync": "echo $$ $(KVD_BACKUP_DIR)"}}))
        self.must("kubectl taint node node dedicated:NoSchedule")
        self.addCleanup(machine.must, "kubectl taint node node dedicated-")
        self.perform("kubectl create secret generic own --from-literal secret=%s\n"
                     "helm install kvd deploy/helm -f /work/values.yaml" % os.urandom(32).hex(),
                     UPGRADE + "--set autoInit=true")
        self.assertEqual(self.must("on kvd-0 id -u"), "1234\n")

        self.assertNotIn("kvd-join", self.must("kubectl get secrets"))
        self.assertEqual(self.must("on kvd-0 printenv KVD_QUOTA_BACKEND_BYTES KVD_BACKUP_SYNC"),
                         "4294967296\necho $$ $(KVD_BACKUP_DIR)\n")
        names = self.must("on kvd-0 openssl x509 -text -in /var/lib/kvd/member/trust/member.crt")
        self.assertIn("DNS:kvd.example.com", names)
        self.assertIn("DNS:kvd.default.svc", names)
        pod = self.pods()["kvd-0"]
        jobs = re.findall(r'\bjob="(\w+)"', self.must("cat deploy/prometheus/alerts.yml"))
        self.assertEqual(set(jobs), {pod["metadata"]["labels"]["job"]})
        self.assertIn("\netcd_server_has_leader 1\n", self.must("curl -sS %s:%s/metrics" % (
            pod["status"]["podIP"], pod["metadata"]["annotations"]["prometheus.io/port"])))
        self.must("kubectl delete secret own")
        self.remove_all()


class Manual(Kubernetes):
    page = scenario.MANUAL
    directory = images.CHECKOUT + "/deploy/kubernetes"
    namespace = "kvd"
    forwarded = "kvd-0"

    def setUp(self):
        super().setUp()
        self.must("rm -rf certs backup.db; kubectl delete namespace kvd --ignore-not-found")
        self.addCleanup(machine.must, "kubectl delete namespace kvd --ignore-not-found")
        name = "deploy/kubernetes/kvd.yaml"
        with open(os.path.join(harness.ROOT, name), encoding="utf-8") as file:
            objects = list(yaml.safe_load_all(file))
        self.assertEqual(objects, list(yaml.safe_load_all(images.released(name))))
        pod = objects[-1]["spec"]["template"]["spec"]
        del pod["affinity"]
        pod["containers"][0].update(image="kvd:current", resources={})  # for one small node
        machine.write(self.directory + "/kvd.yaml", yaml.safe_dump_all(objects))

        install, bootstrap = self.steps("Kubernetes")
        self.perform(install)
        self.await_waiting("kvd bootstrap", *THREE)
        self.must(bootstrap)

    def client(self, commands):
        (settings,) = self.steps("Connect through a forwarded port")
        return self.must("""
            coproc { exec kubectl port-forward %s 2379; }
            trap "kill $! || true" EXIT
            read -r _ <&"${COPROC[0]}"
            %s%s""" % (self.forwarded, settings, commands))

    def test_routine_operations_and_the_move(self):
        self.perform("kubectl delete pod kvd-0 kvd-1 kvd-2")  # as the page of 0.5.0 says
        self.check()
        self.follow("Renew the certificate")
        self.await_log("tls-reloaded", *THREE)
        self.follow("Restart and upgrade")
        self.check()
        grow, shrink = self.steps("Scale up and down")
        self.client(grow)
        self.check(*THREE, "kvd-3")
        self.client(shrink)
        self.check()

        start, move = self.steps("Move to the managed setup")
        self.perform(start)
        self.await_waiting("manually configured member", *THREE)
        self.refused("on kvd-0 kvd init --force", "nothing was changed")
        self.must(move)
        self.follow("Enable authentication after the move")
        self.client = lambda commands: self.must("on kvd-1 " + commands)
        self.check()

    def test_lost_volumes(self):
        self.check()
        self.follow("Lost volumes")
        self.check()

        self.lose("kvd-0", "kvd-1")
        self.await_waiting("join-waits", "kvd-0", "kvd-1")
        self.must("""sed 's/initial-cluster-token: kvd/&\\\\nforce-new-cluster: true/' kvd.yaml |
            kubectl apply -f -
            kubectl delete pod kvd-2""")
        self.await_log("cluster-forced-done", "kvd-2")
        self.perform("kubectl apply -f kvd.yaml\nkubectl delete pod kvd-0 kvd-1 kvd-2")
        self.forwarded = "kvd-2"
        for name in ("kvd-0", "kvd-1"):
            self.wait(name + " is added", lambda name=name: self.client(
                "kvctl member list | grep {0} || kvctl member add {0} "
                "--peer-urls https://{0}.members.kvd.svc:2380".format(name)))
        self.check()

        self.client("kvctl snapshot save backup.db")
        self.lose(*THREE)
        self.await_waiting("join-waits", *THREE)
        self.follow("Restore a backup")
        self.check()


if __name__ == "__main__":
    scenario.main(start_kubernetes)
