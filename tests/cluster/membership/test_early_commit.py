#!/usr/bin/env tests/tools/python
"""--early-commit on real members: a follower applies a write before its leader can."""

import concurrent.futures
import threading
import unittest

from tests.harness import report
from tests.harness.cluster import Cluster, Member, eventually
from tests.harness.relay import RelayedMember
from tests.harness.traces import SlowRelay

STAGE = 2
NEEDS = ["servers"]

ELECTION_MS = "10000"  # the leader must outlast the silence of its followers
SECONDS = 60


class GatedRelay(SlowRelay):
    def __init__(self, target_port):
        self.open = threading.Event()
        self.open.set()
        super().__init__(target_port)

    def take(self, source, chunks):
        try:
            while data := source.recv(65536):
                self.open.wait()
                chunks.put((0, data))
        except OSError:
            pass  # a member was killed
        chunks.put(None)


class GatedMember(RelayedMember):
    def __init__(self, name, folder, server):
        Member.__init__(self, name, folder, server)
        self.relay = GatedRelay(self.peer_port)
        self.client.timeout = SECONDS


class GatedCluster(Cluster):
    member_type = GatedMember


class EarlyCommit(unittest.TestCase):
    def start(self, size):
        """Returns the leader, a follower with the option, and one without."""
        cluster = self.enterContext(GatedCluster("early-%d" % size, size,
                                                 {"--election-timeout": ELECTION_MS}))
        cluster.start()
        cluster.wait_ready(seconds=SECONDS)
        leader = cluster.leader()
        early, plain, *_ = (member for member in cluster.members if member is not leader)
        early.terminate()
        early.start(dict(cluster.options_of(early), **{"--early-commit": None}))
        cluster.wait_ready(early, seconds=SECONDS)
        early.client.put(b"key", b"old")
        cluster.wait_equal()
        self.assertIs(cluster.leader(), leader)
        return leader, early, plain

    def write_unheard(self, leader):
        """Starts a write whose acknowledgments do not reach the leader."""
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.addCleanup(leader.relay.open.set)
        leader.relay.open.clear()
        return pool, pool.submit(leader.client.put, b"key", b"new")

    def local_value(self, member):
        return member.client.get(b"key", serializable=True).value

    def test_only_a_follower_with_the_option_is_ahead_and_no_read_is_stale(self):
        leader, early, plain = self.start(3)
        pool, write = self.write_unheard(leader)
        eventually("the follower applies the write", lambda: self.local_value(early) == b"new")
        self.assertEqual([self.local_value(member) for member in (leader, plain)], [b"old"] * 2)
        reads = [pool.submit(member.client.get, b"key") for member in (leader, early, plain)]
        leader.relay.open.set()
        self.assertEqual([read.result().value for read in reads], [b"new"] * 3)
        self.assertEqual(write.result(), reads[0].result().mod_revision)

    def test_a_write_that_a_follower_has_applied_survives_its_leader(self):
        leader, early, plain = self.start(3)
        plain.relay.open.clear()
        self.addCleanup(plain.relay.open.set)
        self.write_unheard(leader)
        eventually("the follower applies the write", lambda: self.local_value(early) == b"new")
        leader.kill()
        plain.kill()
        plain.relay.open.set()
        plain.start(plain.options_used)
        self.assertEqual(eventually("the others elect a leader", lambda: plain.client.get(b"key"),
                                    SECONDS).value, b"new")


if __name__ == "__main__":
    report.main()
