#!/usr/bin/env tests/tools/python
"""A healthy majority commits while the faults of the other members last, and its holders keep
their locks. kvctl status and kvctl why name the cause of the election. Needs root.
"""

import json
import os
import shutil
import unittest

from tests.chaos import holding, world
from tests.harness.cluster import eventually
from tests.lib import drivers

STAGE = 3
NEEDS = ["servers", "released-13980373"]  # 0.9.0, whose followers never give up a leader

TTL = 20
SECONDS = 30  # sim majority checks the exact bound


class MemberWithDisk(holding.PlacedMember):
    def __init__(self, name, folder, server):
        super().__init__(name, folder, server)
        os.makedirs(self.dir, exist_ok=True)
        world.command("mount", "-t", "tmpfs", "-o", "size=1g,mode=700", "tmpfs", self.dir)

    def fill(self):
        size = shutil.disk_usage(self.dir).used + (8 << 20)
        world.command("mount", "-o", "remount,size=%d" % size, self.dir)

    def close(self, keep=False):
        try:
            super().close(keep)
        finally:
            world.command("umount", "--lazy", self.dir)


class ClusterWithDisks(holding.PlacedCluster):
    member_type = MemberWithDisk


class Majority(holding.Jobs, unittest.TestCase):
    cluster_type = ClusterWithDisks

    def start(self, *arguments, **options):
        super().start(*arguments, **options)
        self.followers = self.cluster.followers()

    def assert_majority_commits(self, majority):
        for member in majority:
            eventually(member.name + " takes writes",
                       lambda: member.client.put(b"key", b"value", timeout=8), SECONDS)

    def assert_leader_is_replaced(self, majority):
        self.assert_majority_commits(majority)
        admin = self.cluster.members[0]
        admin.timeout = ""  # status waits that long for the faulty member
        options = holding.connection_options(admin, [member.endpoint for member in majority])
        cause = r"m\d gave up the leader %s\b.* after waiting .* for a commit" % self.leader.name

        status = admin.kvctl(*options, "status", "-w", "json", check=False)
        warnings = json.loads(status.stdout)["warnings"]
        self.assertRegex(str([one for one in warnings if one["kind"] == "commit-timeout"]), cause)
        self.assertRegex(admin.kvctl(*options, "status", check=False).stdout, cause)

        def explain():
            text = admin.kvctl(*options, "why", "/abandoned", check=False).stdout
            return "was lost" in text and text

        self.assertRegex(eventually("the abandoned lock is lost", explain, SECONDS, 1), cause)
        self.assert_locks_are_kept()

    def replace_leader(self, strike, **options):
        self.start(TTL, **options)
        size = len(self.cluster.members)
        self.cut_links(*self.followers[:size // 2])
        self.start_job("/abandoned", [self.leader.endpoint], 6).kill()
        strike()
        self.assert_leader_is_replaced(self.followers)

    def hang_leader(self):
        self.delay_syncs([self.leader], holding.HANG)

    def test_a_hung_leader_with_a_cut_link(self):
        self.replace_leader(self.hang_leader)

    def test_a_full_leader_with_a_cut_link(self):
        self.replace_leader(lambda: self.leader.fill())

    def test_a_slow_leader_with_a_cut_link(self):
        self.replace_leader(lambda: self.delay_syncs([self.leader], "delay_enter=5s"))

    def test_five_members_with_early_commit_and_io_threads(self):
        self.replace_leader(self.hang_leader, size=5,
                            options={"--early-commit": None, "--io-threads": "2"})

    def test_only_the_follower_that_hears_the_leader_is_upgraded(self):
        self.replace_leader(self.hang_leader, released=(0, 1))

    def test_a_slow_voter_elects_a_leader(self):
        """The election takes several syncs, so the TTL is longer."""
        self.start(2 * TTL)
        slow, fast = self.followers
        self.delay_syncs([slow], "delay_enter=2500ms")
        self.leader.kill()
        self.assert_majority_commits([fast])
        self.assert_locks_are_kept()
        self.assert_locks_are_kept()


if __name__ == "__main__":
    holding.main(drivers.build_go)
