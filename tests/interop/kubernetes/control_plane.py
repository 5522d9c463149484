#!/usr/bin/env tests/tools/python
"""Runs a Kubernetes control plane on three members with mutual TLS, and with it every command of
docs/kubernetes.md. Part of make interop.

KUBERNETES_BIN names a directory with the Kubernetes programs; without it, micromamba installs
them. PODS sets the size. After the downloads, the tests run in a network namespace that has only
a loopback device, which needs root, and they fail if anything tries to reach another address.
"""

import os
import shlex
import shutil
import subprocess
import sys
import threading
import time
import unittest

from tests.harness import report, runbook
from tests.harness.cluster import reference_etcd
from tests.harness.secure import SecureMember
from tests.interop.kubernetes.components import (SECONDS, ApiError, ControlPlane, Watch,
                                                 find_programs, versions_in)

PAGE = "kubernetes.md"
PODS = int(os.environ.get("PODS", "30"))
INSIDE = "KUBERNETES_TEST_ETCD"  # set in the namespace: the path of etcd
EVENTS = "/api/v1/namespaces/probe/events"  # not cached: each list and watch reaches the store
CONFIG_MAPS = "/api/v1/namespaces/probe/configmaps"  # served by the API server's watch cache
SECRETS = "/api/v1/namespaces/default/secrets"
CACHED = "resourceVersion=0"
BEGAN = time.monotonic()


def progress(text):
    print("\n%5.0f s  %s" % (time.monotonic() - BEGAN, text), end=" ", flush=True)


def names(versions):
    return [name for _, name, _ in versions]


def unroutable_attempts():
    """Connections and datagrams for an address other than loopback, in this network namespace."""
    with open("/proc/net/snmp", encoding="ascii") as file:
        count = int(dict(zip(file.readline().split(), file.readline().split()))["OutNoRoutes"])
    if os.path.exists("/proc/net/snmp6"):
        with open("/proc/net/snmp6", encoding="ascii") as file:
            count += int(dict(line.split() for line in file)["Ip6OutNoRoutes"])
    return count


class Writer(threading.Thread):
    """Creates an Event and a ConfigMap twice a second, and records the acknowledged names."""

    def __init__(self, plane):
        super().__init__(daemon=True)
        self.plane = plane
        self.acknowledged = {EVENTS: [], CONFIG_MAPS: []}
        self.stopped = threading.Event()
        self.start()

    def run(self):
        number = 0
        while not self.stopped.wait(0.5):
            number += 1
            name = "w%05d" % number
            for path, more in ((EVENTS, {"involvedObject": {"namespace": "probe"}}),
                               (CONFIG_MAPS, {})):
                try:
                    self.plane.call("POST", path, {"metadata": {"name": name}, **more})
                except (ApiError, OSError):
                    continue  # the outcome is unknown while a member fails
                self.acknowledged[path].append(name)

    def wait_for(self, count):
        goal = len(self.acknowledged[EVENTS]) + count
        self.plane.wait("writes succeed", lambda: len(self.acknowledged[EVENTS]) >= goal)


class Kubernetes(unittest.TestCase):
    maxDiff = None

    def run(self, result=None):
        """Keeps the site's files if the test fails."""
        before = len(result.failures + result.errors)
        self.site = runbook.Site("kubernetes")
        try:
            return super().run(result)
        finally:
            self.site.close(keep=len(result.failures + result.errors) > before)

    def setUp(self):
        self.sections = []
        self.configure_members("election-timeout: 5000")  # no unplanned elections on a busy machine

    def tearDown(self):
        self.assertEqual(unroutable_attempts(), 0, "attempts to reach another address")

    def steps(self, heading, page=PAGE):
        self.sections.append(runbook.Steps(self.site, page, heading))
        return self.sections[-1]

    def assert_every_command_ran(self):
        self.assertEqual([line for steps in self.sections for line in steps.left], [])
        self.assertEqual([heading for heading, lines in runbook.sections(PAGE).items() if lines],
                         ["Settings", "Sizing", "Migrating from etcd", "Backups", "Restore"])

    def configure_members(self, setting):
        for member in self.site.members:
            member.configure(setting + "\n")

    def start_plane(self, steps):
        """From the certificate in the section Settings to ready pods."""
        steps.run("kvctl cert client")
        self.site.replacements["/etc/kubernetes/kvd"] = self.site.path("workstation/certs")
        options = shlex.split(steps.take("kube-apiserver"))[1:-1]
        self.plane = self.enterContext(
            ControlPlane(os.environ["KUBERNETES_BIN"], self.site.path("kubernetes"), options))
        self.plane.start(PODS)
        self.plane.deploy("app", PODS)
        self.plane.converge(PODS)
        progress("%d pods are ready" % PODS)

    def compact_revision(self):
        return min(member.metric("etcd_debugging_mvcc_compact_revision")
                   for member in self.site.members)

    def create_secret(self, name):
        """Returns the resource version."""
        secret = {"metadata": {"name": name}, "stringData": {"value": name * 10000}}
        return int(self.plane.call("POST", SECRETS, secret)["metadata"]["resourceVersion"])

    def start_new_cluster(self):
        site, steps = self.site, self.steps("Settings")
        self.configure_members(steps.pop("watch-progress-notify-interval"))
        site.bootstrap()
        site.start()
        site.wait_ready(seconds=SECONDS)
        site.must("set -e\n" + runbook.install_block("5. Authentication"))
        steps.run("kvctl user add")
        self.start_plane(steps)

    def test_member_failures_and_compaction(self):
        self.start_new_cluster()
        site, plane = self.site, self.plane
        plane.deploy("probe", 2)
        watch, writer = Watch(plane, EVENTS), Writer(plane)
        self.addCleanup(watch.stopped.set)
        self.addCleanup(writer.stopped.set)
        writer.wait_for(10)
        leader = site.leader(SECONDS)
        first = plane.call("GET", EVENTS + "?limit=3")
        revision = int(first["metadata"]["resourceVersion"])
        rest = "limit=3&continue=" + first["metadata"]["continue"]
        whole = versions_in(plane.call(
            "GET", EVENTS + "?resourceVersionMatch=Exact&resourceVersion=%d" % revision))

        # The followers die too, because the watch may be on any member.
        for member in sorted(site.members, key=lambda one: one is not leader):
            member.kill()
            writer.wait_for(2)
            if member is leader:
                self.assertEqual(versions_in(first) + plane.versions(EVENTS, rest), whole)
                plane.roll_out("app", "2")
            site.start(member)
            site.wait_ready(member, seconds=SECONDS)
        plane.converge(PODS + 2)
        progress("a paged list and a rollout finished while members were killed")

        plane.wait("the API server compacts", lambda: self.compact_revision() > revision)
        with self.assertRaises(ApiError) as expired:
            plane.versions(EVENTS, rest)
        self.assertEqual(expired.exception.code, 410)
        writer.wait_for(3)
        writer.stopped.set()
        writer.join()
        events, config_maps = writer.acknowledged[EVENTS], writer.acknowledged[CONFIG_MAPS]
        plane.wait("the watch catches up", lambda: watch.failure or events[-1] in watch.added)
        self.assertIsNone(watch.failure)
        self.assertEqual([name for name in watch.added if name in events], events)
        self.assertEqual([name for name in names(plane.versions(CONFIG_MAPS))
                          if name in config_maps], config_maps)
        stored = site.client().prefix(b"/registry/configmaps/probe/").kvs
        self.assertEqual(plane.versions(CONFIG_MAPS), [
            ("probe", pair.key.decode().rpartition("/")[2], pair.mod_revision) for pair in stored])
        progress("the watch saw %d writes once and in order, through a compaction" % len(events))

        plane.wait("an Event expires", lambda: events[0] not in names(plane.versions(EVENTS)))
        watch.stopped.set()
        plane.call("DELETE", "/api/v1/namespaces/probe")
        plane.wait("the namespace is deleted",
                   lambda: "probe" not in names(plane.versions("/api/v1/namespaces")))
        progress("Events expire, and a namespace was deleted")

    def test_restores(self):
        self.start_new_cluster()
        self.assertIn("/registry/pods/", self.steps("Sizing").run("kvctl du"))
        site, members = self.site, self.site.members
        # A running API server panics if a restore removes the key of its compactor.
        self.plane.wait("the API server compacts", lambda: self.compact_revision() > 0)
        self.create_secret("a")
        steps = self.steps("Backups")
        steps.run("kvctl snapshot save")
        steps.run("kvctl snapshot status")
        target = self.create_secret("b")
        lost = self.create_secret("c")

        steps = self.steps("Restore with an external CA", "external-ca.md")
        self.wait_for_secrets(["a", "b", "c"])
        self.replace_data_directories(steps)
        steps.run("mkdir")
        steps.run_for_each("scp", members, on_workstation=True)
        steps.run_for_each("scp", members, on_workstation=True)
        site.replacements["--data-dir"] = "--to-revision %d --data-dir" % target
        self.restore_and_start(steps)
        del site.replacements["--data-dir"]
        lost = self.check_restored(["a", "b"], lost, "d")
        progress("restored the automatic backups to a resource version")

        for member in members:
            shutil.rmtree(member.data_dir + ".old")
        steps = self.steps("Restore")
        steps.run_for_each("scp", members, on_workstation=True)
        self.replace_data_directories(steps)
        self.restore_and_start(steps)
        revision = self.check_restored(["a"], lost, "e")
        self.plane.wait("the API server compacts again", lambda: self.compact_revision() > revision)
        progress("restored a snapshot, and compaction continues")
        self.assert_every_command_ran()

    def replace_data_directories(self, steps):
        for command in ("systemctl stop", "mv", "install"):
            steps.run_for_each(command, self.site.members)

    def restore_and_start(self, steps):
        for command in ("chown", "runuser", "systemctl start"):
            steps.run_for_each(command, self.site.members)
        self.site.wait_ready(seconds=SECONDS)

    def wait_for_secrets(self, expected):
        self.plane.wait("the watch cache has the Secrets %s" % expected,
                        lambda: names(self.plane.versions(SECRETS, CACHED)) == expected)

    def check_restored(self, secrets, lost, name):
        """The running components adopt the restored state. Returns a new resource version."""
        self.wait_for_secrets(secrets)
        self.assertEqual(self.plane.wait("a read", lambda: names(self.plane.versions(SECRETS))),
                         secrets)
        self.plane.wait("every connection to the store is back",
                        lambda: self.plane.versions("/apis/apps/v1/deployments"))
        self.plane.roll_out("app", name)
        self.plane.converge(PODS)
        revision = self.create_secret(name)
        self.assertGreater(revision, lost)
        return revision

    def test_migration_from_etcd(self):
        site, members = self.site, self.site.members
        settings, steps = self.steps("Settings"), self.steps("Migrating from etcd")
        self.configure_members(settings.pop("watch-progress-notify-interval"))
        settings.pop("kvctl user add")  # this etcd has no users, like kubeadm's
        for member in members:
            self.start_etcd(member)
        site.wait_ready(seconds=SECONDS)
        self.start_plane(settings)
        self.create_secret("a")

        def objects():
            return [self.plane.call("GET", path)["items"] for path in (
                "/api/v1/pods", "/api/v1/secrets", "/apis/apps/v1/deployments",
                "/apis/rbac.authorization.k8s.io/v1/clusterroles")]

        before = objects()
        self.configure_members(steps.pop("initial-cluster-state"))
        self.plane.stop("kube-apiserver")
        steps.run("etcdctl")
        steps.run("kvctl snapshot status")
        steps.run_for_each("scp", members, on_workstation=True)
        for member in members:
            member.kill()
        self.restore_and_start(steps)
        steps.run("kvctl endpoint health")
        self.plane.start_api_server()

        self.assertEqual(objects(), before)
        for member in members:
            self.assertGreater(member.metric("kvd_index_bytes"), 0)
        self.plane.roll_out("app", "2")
        self.plane.converge(PODS)
        progress("the objects are unchanged on kvd, and a rollout finished")
        self.assert_every_command_ran()

    def start_etcd(self, member):
        """On the addresses and with the certificates that kvd takes over."""
        member.server, member.files = os.environ[INSIDE], member.root + "/etc/etcd"
        SecureMember.take_certificate(member, member.name)
        member.start(dict(self.site.options_of(member), **{
            "--data-dir": member.root + "/var/lib/etcd",
            "--client-cert-auth": None, "--peer-client-cert-auth": None}))


def skip(reason):
    print("skipped: %s\n0 passed, 0 failed, 3 skipped" % reason)
    sys.exit(0)


def main():
    if INSIDE in os.environ:
        assert not subprocess.check_output(["ip", "-o", "link", "show", "up"]), \
            "not in a new network namespace"
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        report.main()
    if subprocess.run(["unshare", "--net", "true"], capture_output=True, check=False).returncode:
        skip("a network namespace needs root")
    programs = find_programs()
    if not programs:
        skip("install micromamba, or set KUBERNETES_BIN to the directory of kube-apiserver")
    variables = {name: value for name, value in os.environ.items()
                 if not name.lower().endswith("_proxy")}
    variables.update({"KUBERNETES_BIN": programs, INSIDE: reference_etcd()})
    os.execvpe("unshare", ["unshare", "--net", sys.executable, *sys.argv], variables)


if __name__ == "__main__":
    main()
