#!/usr/bin/env tests/tools/python
"""Jobs under kvctl, Go and Python keep their locks through faults that leave a quorum working.

Each member of a cluster from kvd init has one holder of each kind. Needs root.
"""

import contextlib
import os
import subprocess
import unittest

from tests.chaos import holding
from tests.chaos.holding import LOSS_TTL, TTL, PlacedCluster
from tests.harness.managed import KVCTL
from tests.lib import drivers

STAGE = 3
NEEDS = ["servers", "released-last"]


class Holding(holding.LiveHolders, unittest.TestCase):
    def hold(self, name, endpoints, ttl):
        """Adds to `holders` a function for each client, which returns whether it lost its lock."""
        app = self.cluster.app
        files = app.tls_files()
        job = self.spawn([KVCTL, "--endpoints", ",".join("https://" + one for one in endpoints),
                          "--cacert", files["ca_file"], "--cert", files["cert_file"],
                          "--key", files["key_file"], "lock", "/kvctl/" + name, "--ttl", str(ttl),
                          "--", "sh", "-c", "echo started; exec sleep 600"], stdout=subprocess.PIPE,
                         env=dict(app.environment, KVCTL_DIAL_TIMEOUT="", KVCTL_COMMAND_TIMEOUT=""))
        self.assertEqual(job.stdout.readline(), b"started\n")
        self.holders["kvctl on " + name] = lambda: job.poll() is not None
        for kind, command in (("Go", drivers.GO), ("Python", drivers.PYTHON)):
            driver = self.enterContext(contextlib.closing(
                drivers.Driver(command, endpoints, **files)))
            driver("lock", "/%s/%s" % (kind, name), lock="job", ttl=ttl)
            self.holders["%s on %s" % (kind, name)] = \
                lambda driver=driver: driver("lost", lock="job", timeout=0.1)

    def start(self, ttl=TTL, size=3, released=(), options=None):
        """`released` has the indexes of the members that run the last release. The first leads."""
        self.cluster = self.enterContext(PlacedCluster("holding", size, options))
        for index in released:
            self.cluster.members[index].server = os.environ["RELEASED"] + "/build/kvd"
        self.cluster.start_and_wait()
        self.holders = {}
        endpoints = [member.endpoint for member in self.cluster.members]
        for index, member in enumerate(self.cluster.members):
            self.hold(member.name, endpoints[index:] + endpoints[:index], ttl)
        self.leader = self.cluster.leader()

    def test_early_commit_with_slow_disks(self):
        self.start(options={"--early-commit": None})
        self.delay_syncs()
        self.assert_locks_are_kept()

    def test_five_members_of_mixed_versions(self):
        self.start(LOSS_TTL, size=5, released=(1, 3))
        self.forget_connection()
        self.assert_locks_are_kept()
        self.leader.kill()
        self.assert_locks_are_kept()

    def test_a_leader_of_the_last_release_loses_packets(self):
        self.start(LOSS_TTL, released=(0,))
        self.lose_packets()
        self.assert_locks_are_kept()


if __name__ == "__main__":
    holding.main(drivers.build_go)
