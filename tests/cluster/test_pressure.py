#!/usr/bin/python3
"""A disk that lags behind never stops writes: after a delete that fills SQLite's write-ahead log
at once, the next write is taken. Members that are all busy with one huge delete keep their
leader."""

import unittest

import report
import timing
from client import op_put
from cluster import Cluster, eventually

KEYS = 110
KEY_BYTES = 1400 * 1024  # a delete writes each key once more
SOON_SECONDS = 5  # others may use the disk as well
WAL_KEPT = 64 << 20

SMALL_KEYS = 100000  # removing them takes each member longer than ELECTION_MS
TXN_OPS = 8192
ELECTION_MS = 300
TRIES = 3  # a machine may let one member run long before the others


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

    def test_writes_go_on(self):
        with Cluster("pressure", size=1) as cluster:
            cluster.start_and_wait()
            member, = cluster.members
            fill(member)
            self.assertEqual(member.client.delete(b"big/", b"big0", timeout=60), KEYS)
            self.assert_writable(member)
            eventually("nothing is pending",
                       lambda: member.metric("kvd_sqlite_wal_pending_bytes") < WAL_KEPT)
            self.assert_writable(member)

    def leader_stays(self, cluster):
        """Whether it does while all remove the same keys."""
        leader = cluster.leader()
        fill_small(leader)
        term = leader.client.status().raftTerm
        self.assertEqual(leader.client.delete(b"small/", b"small0", timeout=60), SMALL_KEYS)
        for member in cluster.members:
            self.assert_writable(member)
        return leader.client.status().raftTerm == term

    def test_a_huge_delete_elects_nobody(self):
        options = {"--max-txn-ops": str(TXN_OPS), "--election-timeout": str(ELECTION_MS),
                   "--heartbeat-interval": str(ELECTION_MS // 10)}
        with Cluster("huge-delete", options=options) as cluster:
            cluster.start_and_wait()
            self.assertTrue(any(self.leader_stays(cluster) for _ in range(TRIES)))


if __name__ == "__main__":
    report.main()
