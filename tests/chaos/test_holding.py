#!/usr/bin/env tests/tools/python
"""Jobs under kvctl, Go and Python keep their locks through faults that leave a quorum working.

Each member of a cluster from kvd init has one holder of each kind. Needs root.
"""

import unittest

from tests.chaos import holding
from tests.chaos.holding import LOSS_TTL
from tests.lib import drivers

STAGE = 3
NEEDS = ["servers", "released-last"]


class Holding(holding.Jobs, holding.LiveHolders, unittest.TestCase):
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
