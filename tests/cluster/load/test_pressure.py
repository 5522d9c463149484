#!/usr/bin/env tests/tools/python
"""Very large deletes. The next write is accepted even if the delete fills SQLite's WAL at once, and
members that all apply it for longer than an election timeout keep their leader."""

import unittest

from tests.harness import report, timing
from tests.harness.client import op_put
from tests.harness.cluster import Cluster, eventually
from tests.harness.failpoints import Breakable
from tests.harness.observe import events

STAGE = 2
NEEDS = ["servers"]

KEYS = 110
KEY_BYTES = 1400 * 1024  # a delete writes each key once more
SOON_SECONDS = 5  # other programs may use the disk
WAL_KEPT = 64 << 20

SMALL_KEYS = 100000
TXN_OPS = 8192
# A leader transfers leadership when one write of its Raft log takes half of this. On a shared disk,
# that happens with a short timeout.
ELECTION_MS = 4000
APPLY_MS = 2 * ELECTION_MS + 500  # exceeds every randomized election timeout, on any machine
LEADER_EXTRA_MS = 700  # time for the followers to elect another leader, if they wrongly campaign


def fill(member):
    for number in range(KEYS):
        member.client.put(b"big/%d/" % number + b"k" * KEY_BYTES, b"", timeout=20)


def fill_small(member):
    for begin in range(0, SMALL_KEYS, TXN_OPS):
        numbers = range(begin, min(begin + TXN_OPS, SMALL_KEYS))
        member.client.txn(success=[op_put(b"small/%d" % number, b"") for number in numbers],
                          timeout=20)


class Pressure(unittest.TestCase):
    def assert_writable(self, member):
        with timing.within("a small put", SOON_SECONDS):
            member.client.put(b"small", b"1", timeout=30)

    def test_writes_continue_after_a_delete_fills_the_wal(self):
        with Cluster("pressure", size=1) as cluster:
            cluster.start_and_wait()
            member, = cluster.members
            fill(member)
            self.assertEqual(member.client.delete(b"big/", b"big0", timeout=60), KEYS)
            self.assert_writable(member)
            eventually("nothing is pending",
                       lambda: member.metric("kvd_sqlite_wal_pending_bytes") < WAL_KEPT)
            self.assert_writable(member)

    def test_a_huge_delete_elects_nobody(self):
        with Breakable("huge-delete") as cluster:
            cluster.extra.update({"--max-txn-ops": str(TXN_OPS),
                                  "--election-timeout": str(ELECTION_MS)})
            cluster.start_and_wait()
            fill_small(cluster.leader())
            cluster.wait_ready()  # every member has applied the last transaction
            leader = cluster.leader()
            for member in cluster.members:
                delay = APPLY_MS + (LEADER_EXTRA_MS if member is leader else 0)
                cluster.arm(member, "apply=delay:%d@1" % delay)
                eventually("the failpoint is armed", lambda m=member: events(m, "failpoints"))
            term = leader.client.status().raftTerm

            self.assertEqual(leader.client.delete(b"small/", b"small0", timeout=60), SMALL_KEYS)
            for member in cluster.members:
                self.assert_writable(member)
                eventually("the delay is logged", lambda m=member: events(m, "failpoint"))
                self.assertEqual(member.client.status().raftTerm, term)


if __name__ == "__main__":
    report.main()
