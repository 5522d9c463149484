#!/usr/bin/env tests/tools/python
"""The four uses of kvd on the cluster that the README creates, with default options: run a cluster,
store configuration, hold a lock, and operate with kvctl."""

import json
import os
import pathlib
import shutil
import unittest

from tests.harness import report
from tests.harness.cluster import eventually, is_kvd
from tests.harness.managed import SECONDS, ManagedCluster
from tests.harness.managed_runbook import is_archived
from tests.harness.process import Running
from tests.harness.secure import KVCTL

STAGE = 1
NEEDS = ["servers"]

LOCK = "/app/lock"
LOCK_IS_HELD = 121
STALL = r"^Warning: m\d('s disk stalled| was overloaded| or its host was paused) "
JOB = ("sh", "-c", 'echo "fence $KVD_FENCE"; read -r _')


@unittest.skipUnless(is_kvd(), "SERVER is not kvd")
class FourUses(unittest.TestCase):
    def setUp(self):
        """kvd init, two joins with its tokens, and step 3 of the installation guide."""
        self.cluster = self.enterContext(ManagedCluster(self._testMethodName[:40]))
        self.cluster.start_and_wait()
        self.assertEqual(self.cluster.tokens, [])
        self.cluster.kvctl("role", "add", "app")
        self.cluster.kvctl("role", "grant-permission", "app", "readwrite", "/app/", "--prefix")
        self.app = self.cluster.login("app")
        self.cluster.kvctl("user", "grant-role", "app", "app")
        self.cluster.wait_ready()  # every member knows the user's key and role

    def background(self, *arguments):
        return self.enterContext(Running([KVCTL, *arguments], self.app.environment,
                                         drain_seconds=2))

    def value(self, key):
        return self.app.kvctl("get", key, "-w", "raw", "--must-exist").stdout

    def assert_confined(self):
        self.assertIn("permission denied", self.app.kvctl("get", "/other", check=False).stderr)
        stranger = self.cluster.new_user().kvctl(
            "get", "/app/mode", "--endpoints", self.cluster.running()[0].client_url,
            "--cacert", self.app.credentials()["cacert"], check=False)
        self.assertNotEqual(stranger.returncode, 0)
        self.assertEqual(stranger.stdout, "")

    def assert_three_voters(self):
        members = json.loads(self.cluster.kvctl("member", "list", "-w", "json").stdout)["members"]
        self.assertEqual(sorted((one["name"], one.get("isLearner", False)) for one in members),
                         [("m1", False), ("m2", False), ("m3", False)])

    def assert_healthy(self):
        """A busy machine really stalls members. The warning about it replaces the summary."""
        doctor = self.cluster.kvctl("doctor")
        self.assertNotIn("cannot check", doctor.stderr)
        warnings = [line for line in doctor.stdout.splitlines() if line.startswith("Warning: ")]
        for warning in warnings:
            self.assertRegex(warning, STALL)
        self.assertEqual("No problems found" in doctor.stdout, not warnings, doctor.stdout)

    def release(self, name, text, *options):
        source = pathlib.Path(self.app.dir, "source")
        source.mkdir(exist_ok=True)
        (source / "app.conf").write_text(text + "\n", encoding="ascii")
        self.app.kvctl("import", str(source), "--prefix", "/app/conf", "--release-id", name,
                       *options)

    def test_a_release_reaches_a_host_of_a_healthy_cluster(self):
        self.assert_three_voters()
        self.assert_confined()
        self.release("v1", "port=1")
        host = self.background(
            "reload", "--prefix", "/app/conf", "--name", "web-1", "--settle", "100ms",
            "--into", os.path.join(self.app.dir, "conf"), "--", "sh", "-c",
            'cat "$KVD_RELOAD_DIR/app.conf"; exec sleep 900')
        host.wait_line("port=1")
        eventually("the host reports", lambda: self.value("/app/conf.hosts/web-1"), pause=0.1)

        self.release("v2", "port=2", "--wait", "30s")

        host.wait_line("port=2")
        self.assertRegex(self.app.kvctl("release", "status", "/app/conf").stdout, r"v2 +1 host")
        revision = self.cluster.wait_equal().header.revision
        for member in self.cluster.members:
            eventually("%s has a backup" % member.name, lambda: is_archived(member, revision),
                       SECONDS, 0.2)
        self.assert_healthy()

    def test_a_lock_survives_the_leader_and_doctor_names_it(self):
        holder = self.background("lock", LOCK, "--", *JOB)
        fence = holder.wait_line("fence ").split()[1]
        waiter = self.background("lock", LOCK, "--", *JOB)
        leader = self.cluster.leader()

        leader.kill()

        self.cluster.wait_writable(self.cluster.leader())
        self.app.kvctl("put", "/app/result", "first", "--fence", fence)
        self.assertEqual(self.app.kvctl("lock", LOCK, "--try", "--", "true",
                                        check=False).returncode, LOCK_IS_HELD)
        self.assertEqual(waiter.lines, [])
        holder.say("\n")
        self.assertEqual(holder.wait(), 0, holder.errors)
        next_fence = waiter.wait_line("fence ").split()[1]
        self.assertGreater(int(next_fence.rpartition(":")[2]), int(fence.rpartition(":")[2]))
        self.app.kvctl("put", "/app/result", "stale", "--fence", fence, check=False)
        self.assertEqual(self.value("/app/result"), "first")
        waiter.say("\n")
        self.assertEqual(waiter.wait(), 0, waiter.errors)
        doctor = self.cluster.kvctl("doctor", check=False)
        self.assertEqual(doctor.returncode, 1, doctor.stdout)
        self.assertIn(leader.name, doctor.stdout)

    def test_a_backup_restores_the_cluster_after_all_data_is_lost(self):
        first, *others = self.cluster.members
        written = json.loads(self.app.kvctl("put", "/app/mode", "fast", "-w", "json").stdout)
        eventually("the write is archived",
                   lambda: is_archived(first, written["header"]["revision"]), SECONDS, 0.2)
        for member in self.cluster.members:
            member.kill()
            shutil.rmtree(member.data_dir)

        first.set_up("init", "--from", first.backup_dir)
        self.cluster.start(first)
        self.cluster.wait_voter(first)
        for member in others:
            self.cluster.enroll(member, self.cluster.invite())
            self.cluster.start(member)
            self.cluster.wait_voter(member)

        self.assert_three_voters()
        self.assertEqual(self.value("/app/mode"), "fast")
        self.assert_confined()
        self.app.kvctl("put", "/app/mode", "safe")
        self.cluster.wait_equal()


if __name__ == "__main__":
    report.main()
