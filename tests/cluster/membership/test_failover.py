#!/usr/bin/env tests/tools/python
"""Writes stand still for a blink when the leader changes, and each is made once."""

import os
import shutil
import statistics
import subprocess
import time
import unittest

from tests.harness import report, timing
from tests.harness.client import etcdrpc
from tests.harness.cluster import Cluster, is_kvd
from tests.harness.pace import PACE
from tests.harness.writers import Writers

STAGE = 1
NEEDS = ["servers"]

CHANGES = int(os.environ.get("LEADERS", "10"))  # of the leader, in each way
WRITERS = 32
SETTLE_SECONDS = 0.2
STILL_SECONDS = 0.15  # in the median
CALL_SECONDS = 1.0
RESETS = 4


def reset_peers(cluster):
    """Ends every connection between members, as a firewall would; the kernel may refuse that."""
    for member in cluster.members:
        subprocess.run(["ss", "-K", "state", "established", "( sport = :%d or dport = :%d )" % (
            member.peer_port, member.peer_port)], capture_output=True, timeout=10, check=False)


def links_ended(member):
    with open(member.log_path, encoding="utf-8") as log:
        return log.read().count("connection to member closed")


def kill(cluster, leader):
    leader.kill()
    cluster.start(leader)


def stop(cluster, leader):
    assert leader.terminate() == 0
    cluster.start(leader)


def move(cluster, leader):
    target = next(member for member in cluster.members if member is not leader)
    leader.client.call("Maintenance/MoveLeader", etcdrpc.MoveLeaderRequest(
        targetID=target.client.status().header.member_id))


class Failover(unittest.TestCase):
    def change_leader(self, cluster, writers, change):
        """Seconds for which writes stood still meanwhile."""
        leader = cluster.leader()
        since = time.monotonic()
        change(cluster, leader)
        cluster.wait_ready()
        time.sleep(SETTLE_SECONDS)
        return writers.longest_gap(since)

    def test_writes_go_on_while_leaders_change(self):
        medians = {}
        with Cluster("failover") as cluster:
            cluster.start_and_wait()
            PACE.measure(os.path.join(cluster.folder, "beat"))
            writers = Writers(cluster.members, WRITERS)
            time.sleep(SETTLE_SECONDS)
            for change in (kill, stop, move):
                still = [self.change_leader(cluster, writers, change) for _ in range(CHANGES)]
                medians[change.__name__] = statistics.median(still)
                print("%s: writes stood still for %d ms in the median of %d, %d ms at most; " % (
                    change.__name__, statistics.median(still) * 1000, CHANGES, max(still) * 1000),
                      end="", flush=True)
            writers.finish()
            print("the longest took %d ms, %d failed, the machine was away for %d ms, " % (
                writers.longest() * 1000, writers.failed(), PACE.lost * 1000), end="", flush=True)
            self.assertEqual(writers.miscounted(cluster.members[0].client), [])
            cluster.wait_equal()
        if is_kvd():
            for name, median in medians.items():
                timing.limit("the median write stall after a " + name, median, STILL_SECONDS)
            timing.limit("the longest write", writers.longest(), CALL_SECONDS)

    @unittest.skipUnless(shutil.which("ss") and is_kvd(), "needs ss, and kvd's log")
    def test_connections_that_are_only_reset_change_no_term(self):
        with Cluster("failover-reset") as cluster:
            cluster.start_and_wait()
            term = cluster.leader().client.status().raftTerm
            for i in range(RESETS):
                reset_peers(cluster)
                time.sleep(1.2 if i % 2 else 0.3)
            if not all(links_ended(member) for member in cluster.members):
                self.skipTest("this kernel, or this user, cannot reset connections")
            cluster.wait_ready()
            self.assertEqual(cluster.leader().client.status().raftTerm, term)
            cluster.wait_equal()


if __name__ == "__main__":
    report.main()
