#!/usr/bin/env tests/tools/python
"""early-commit during the upgrade of a managed cluster from the release that RELEASED names."""

import itertools
import pathlib
import unittest

from tests.compat.managed_versions import VersionedManagedCluster  # imports support
from tests.compat.versions import released_server
from tests.harness import report
from tests.harness.cluster import SERVER, eventually

STAGE = 2
NEEDS = ["servers", "released-93147cc2"]  # 0.6.0, the last without early commit

SETTING = "early-commit: true\n"


class Upgrade(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(VersionedManagedCluster("early", server=released_server()))
        self.cluster.start_and_wait()
        self.numbers = itertools.count()

    def upgrade(self, member):
        self.assertEqual(member.terminate(), 0, member.log_tail())
        member.server = SERVER
        with open(member.config_file, "a", encoding="utf-8") as file:
            file.write(SETTING)
        self.cluster.start(member)
        self.cluster.wait_ready()

    def check_reads_with_each_leader(self):
        members = self.cluster.members
        for leader in members:
            self.cluster.leader().kvctl("move-leader", leader.name)
            self.cluster.wait_ready()
            for writer, reader in itertools.permutations(members, 2):
                value = b"%d" % next(self.numbers)
                writer.client.put(b"key", value, timeout=30)
                self.assertEqual(reader.client.get(b"key", timeout=30).value, value)

    def join(self):
        """Returns the new member's configuration."""
        member = self.cluster.new_member()
        member.server = SERVER
        self.cluster.enroll(member, self.cluster.invite())
        self.cluster.start(member)
        self.cluster.wait_voter(member)
        return pathlib.Path(member.config_file).read_text(encoding="utf-8")

    def test_it_works_beside_the_release_and_is_copied_once_no_downgrade_is_possible(self):
        *first, last = self.cluster.members
        for member in first:
            self.upgrade(member)
        self.check_reads_with_each_leader()
        self.upgrade(last)
        self.assertNotIn("early-commit", self.join())
        self.upgrade(self.cluster.members[-1])
        eventually("the upgrade ends", lambda: self.cluster.kvctl(
            "upgrade", "finish", "--require-complete", check=False).returncode == 0)
        self.assertIn(SETTING, self.join().replace('"true"', "true"))


if __name__ == "__main__":
    report.main()
