#!/usr/bin/env tests/tools/python
"""Jobs under kvctl, Go and Python keep their locks through faults that leave a quorum working.

Each member of a cluster from kvd init has one holder of each kind. Needs root.
"""

import pathlib
import unittest
from concurrent.futures import ThreadPoolExecutor

from tests.chaos import holding
from tests.chaos.holding import FAULT_SECONDS, LOSS_TTL, TTL
from tests.harness.app_cluster import UserApi
from tests.lib import drivers

STAGE = 3
NEEDS = ["servers", "released-last"]
SYNCS_PER_TTL = 18  # as docs/locks.md advises
WRITERS = 8
MIB = 1 << 20
SEGMENT_MIB = 64


class Holding(holding.Jobs, holding.LiveHolders, unittest.TestCase):
    def test_early_commit_with_slow_disks(self):
        self.start(options={"--early-commit": None})
        self.delay_syncs()
        self.assert_locks_are_kept()

    def test_new_log_segments_on_slow_disks(self):
        self.start()
        api = self.enterContext(UserApi(self.leader.endpoint, self.cluster.app, FAULT_SECONDS))
        log = pathlib.Path(self.leader.data_dir, "log")
        segment = max(log.glob("*.log"))
        self.delay_syncs(delay="delay_exit=%dms" % (TTL * 1000 // SYNCS_PER_TTL),
                         calls="fdatasync,fsync")
        with ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(lambda _: api.call("etcdserverpb.KV/Put", key=b"/load", value=bytes(MIB)),
                          range(SEGMENT_MIB + WRITERS)))
        self.assert_locks_are_kept(seconds=TTL)
        self.assertGreater(max(log.glob("*.log")), segment)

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
