#!/usr/bin/env tests/tools/python
"""The Go package: what it shares with the Python package, and its unit tests."""

import os
import shutil
import subprocess
import tempfile
import unittest

from tests.harness import report
from tests.harness.app_cluster import login_files
from tests.harness.cluster import ROOT, Cluster, eventually
from tests.lib import drivers, package_errors, packages

STAGE = 2
NEEDS = ["servers"]


def setUpModule():
    drivers.build_go()


class Go(packages.Behavior, unittest.TestCase):
    command = drivers.GO

    def test_a_blocking_dial_does_not_prevent_failover(self):
        driver = drivers.Driver(["env", "BLOCKING_DIAL=1", *self.command],
                                [packages.DEAD, self.members[0].endpoint],
                                **login_files(self.cluster))
        self.addCleanup(driver.close)
        driver("lock", "blocking", lock="a")
        driver("unlock", lock="a")


class GoIdleHolder(unittest.TestCase):
    def test_it_lists_the_members_less_often_than_it_renews(self):
        cluster = self.enterContext(Cluster("go-idle-holder", 1))
        member, = cluster.start_and_wait().members
        driver = drivers.Driver(drivers.GO, [member.endpoint])
        self.addCleanup(driver.close)
        driver("lock", "idle", lock="a", ttl=10)
        renewed = "etcd_debugging_lease_renewed_total"
        renewals, listings = member.metric(renewed), member.calls("MemberList")
        eventually("it has listed the members twice",
                   lambda: member.calls("MemberList") >= listings + 2, 60, 0.5)
        self.assertGreaterEqual(member.metric(renewed) - renewals, 2)


class GoUnits(unittest.TestCase):
    def test_the_unit_tests_pass_outside_the_checkout(self):
        with tempfile.TemporaryDirectory() as folder:
            module = shutil.copytree(os.path.join(ROOT, "cli", "go"), folder + "/go")
            ended = subprocess.run(
                ["go", "test", "-vet=off", "-ldflags=-s -w", "./..."], cwd=module, text=True,
                env=dict(os.environ, PATH="%s/build:%s" % (ROOT, os.environ["PATH"])),
                capture_output=True)
        self.assertEqual(ended.returncode, 0, ended.stdout + ended.stderr)


class GoLostReplies(packages.LostReplies, unittest.TestCase):
    command = drivers.GO


class GoErrors(package_errors.Errors, unittest.TestCase):
    command = drivers.GO
    table = "cli/go/kvd/failure.go"


if __name__ == "__main__":
    report.main()
