#!/usr/bin/env tests/tools/python
"""A cluster whose disks all hang still renews leases, so no recovery may take it for lost."""

import concurrent.futures
import os
import time
import unittest

from tests.harness import report
from tests.harness.client import Failed
from tests.harness.cluster import eventually
from tests.harness.managed import BREAKABLE, ManagedCluster, ManagedMember, Result, run
from tests.harness.process import Running
from tests.harness.secure import KVCTL

STAGE = 2
NEEDS = ["servers"]

FORTH = "--from-context", "a", "--context", "b"
HANG = ";".join(name + "-sync=delay:600000" for name in ("log", "vote", "state", "disk"))
TTL = 6


class StalledSource(unittest.TestCase):
    def start(self, name: str, size: int, server: str = BREAKABLE) -> ManagedCluster:
        cluster = self.enterContext(ManagedCluster("stalled-" + name, size=size, server=server))
        cluster.backups = False
        return cluster.start_and_wait()

    def stall(self, cluster: ManagedCluster) -> None:
        """Members with hung disks cannot shut down, so they are killed at the end."""
        def is_stalled() -> bool:
            try:
                leader.client.put(b"/stall", b"x", timeout=1)
            except Failed:
                return all('"msg":"failpoint"' in one.log_text() for one in cluster.running())
            return False

        leader = cluster.leader()
        for member in cluster.running():
            member.arm(HANG)
            self.addCleanup(self.kill, member)
        eventually("every disk hangs", is_stalled)

    @staticmethod
    def kill(member: ManagedMember) -> None:
        if member.running():
            member.kill()

    def assert_refused(self, result: Result, reason: str) -> None:
        self.assertNotEqual(result.returncode, 0, result.args)
        self.assertIn(reason, result.stderr, result.args)

    def mirror(self, source: ManagedCluster, target: ManagedCluster) -> Running:
        self.operator = source.new_user()
        for name, site in ("a", source), ("b", target):
            self.operator.kvctl("login", site.invite("--user", "root"), "--name", name)
        mirror = self.enterContext(Running([KVCTL, "mirror", *FORTH], self.operator.environment))
        mirror.wait_error("The target has all")
        return mirror

    def test_a_failover_is_refused_until_the_source_is_stopped(self) -> None:
        source, target = self.start("failover-a", 3), self.start("failover-b", 1)
        source.kvctl("user", "add", "operator:secret")
        source.kvctl("user", "grant-role", "operator", "root")
        self.mirror(source, target)
        with_password = "--from-user", "operator"

        def fail_over(login: tuple[str, ...]) -> Result:
            return run([KVCTL, "mirror", "cutover", "--source-lost", *FORTH, *login],
                       dict(self.operator.environment, KVCTL_FROM_PASSWORD="secret"), check=False)

        self.stall(source)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for result in pool.map(fail_over, ((), with_password)):
                self.assert_refused(result, "the source responds")

        # One member is no quorum, and renews no lease.
        for member in source.members[1:]:
            member.kill()
        self.assertIn("now the primary", fail_over(with_password).stdout)

    @unittest.skipUnless(os.environ.get("LONG"), "for make soak")
    def test_a_lock_outlasts_a_stall_after_a_planned_cutover(self) -> None:
        def is_locked() -> bool:
            return "/job/" in target.kvctl("get", "/job/", "--prefix", "--keys-only").stdout

        source, target = self.start("planned-a", 1), self.start("planned-b", 1)
        self.mirror(source, target)
        self.enterContext(Running(
            [KVCTL, "--context", "a", "lock", "/job", "--ttl", str(TTL)],
            self.operator.environment))
        eventually("the lock is mirrored", is_locked)
        self.operator.kvctl("mirror", "cutover", *FORTH)

        source.members[0].arm(HANG)
        self.addCleanup(self.kill, source.members[0])
        eventually("the disk hangs", lambda: '"msg":"failpoint"' in source.members[0].log_text())
        time.sleep(2 * TTL)

        self.assertTrue(is_locked())

    @unittest.skipUnless(os.environ.get("LONG"), "for make soak")
    def test_recoveries_are_refused_beside_a_stalled_quorum(self) -> None:
        cluster = self.start("recovery", 3)
        backup = os.path.join(cluster.folder, "backup.db")
        cluster.kvctl("snapshot", "save", backup)
        stopped = cluster.followers()[0]
        self.assertEqual(stopped.terminate(), 0)
        machine = cluster.new_member()

        self.stall(cluster)

        for member, source in ((machine, ["--from", backup]), (stopped, ["--from", backup]),
                               (stopped, ["--from-survivor"]),
                               (cluster.running()[0], ["--from-survivor"])):
            self.assert_refused(member.set_up("init", *source, check=False), "quorum")
        self.assert_refused(
            run([stopped.server, "--config-file", stopped.config_file, "--force-new-cluster"],
                stopped.environment, check=False), "the quorum is not lost")
        self.assertRegex(cluster.kvctl("member", "survivors").stdout,
                         "the cluster has a quorum|the quorum is not lost")


if __name__ == "__main__":
    report.main()
