#!/usr/bin/env tests/tools/python
"""Rewrites of the database as clients and operators see them."""

import concurrent.futures
import datetime
import glob
import os
import unittest

from tests.harness import kvctl, report
from tests.harness.api import Api
from tests.harness.client import op_put, prefix_end
from tests.harness.cluster import Cluster, Member, eventually, is_kvd
from tests.harness.observe import events
from tests.harness.writers import Writers

STAGE = 3
NEEDS = ["servers"]

MIB = 1 << 20
VALUE = b"v" * 1000
KEEPS_HISTORY = {"--auto-compaction-retention": "0"}


def fill(member: Member, mib: int) -> None:
    """Three of four neighboring rows are under old/."""
    for first in range(0, mib * 1000, 100):
        member.client.txn(timeout=60, success=[
            op_put(b"%s/%06d" % (b"old" if number % 4 else b"app", number), VALUE)
            for number in range(first, first + 100)])


def delete_old(member: Member) -> None:
    member.client.delete(b"old/", prefix_end(b"old/"), timeout=60)
    member.client.compact(member.client.put(b"marker", b""), physical=True, timeout=60)


def database_bytes(member: Member) -> int:
    path, = glob.glob(os.path.join(member.data_dir, "state-*.db"))
    return os.path.getsize(path)


def first_event(member: Member, name: str) -> dict:
    return eventually("%s logs %s" % (member.name, name), lambda: events(member, name))[0]


def defragment(member: Member) -> None:
    kvctl.must([member], "--command-timeout", "60s", "defrag")


@unittest.skipUnless(is_kvd(), "etcd blocks while it defragments")
class Defrag(unittest.TestCase):
    def test_the_file_has_shrunk_when_defrag_returns(self) -> None:
        with Cluster("defrag-reply", size=1, options=KEEPS_HISTORY) as cluster:
            member = cluster.start_and_wait().members[0]
            fill(member, 3)  # too little for an automatic rewrite
            delete_old(member)
            before = member.client.everything().kvs

            defragment(member)

            self.assertLess(database_bytes(member), 1.5 * MIB)
            self.assertEqual(first_event(member, "rewrite-started")["reason"], "request")
            member.kill()
            cluster.start_and_wait()
            self.assertEqual(member.client.everything().kvs, before)

    def test_watches_lock_waits_and_streamed_reads_survive_on_the_leader(self) -> None:
        for size in 1, 3:
            with Cluster("defrag-calls", size=size, options=KEEPS_HISTORY) as cluster:
                leader = cluster.start_and_wait().leader()
                fill(leader, 12)
                with Api(leader.endpoint, timeout=120) as api:
                    self.check_calls_survive(api, leader)

    def check_calls_survive(self, api: Api, leader: Member) -> None:
        leases = [api.call("etcdserverpb.Lease/LeaseGrant", TTL=300).ID for _ in range(2)]
        held = api.call("v3lockpb.Lock/Lock", name=b"job", lease=leases[0]).key
        waiter = api.begin("v3lockpb.Lock/Lock", name=b"job", lease=leases[1])
        watch = api.stream("etcdserverpb.Watch/Watch")
        watch.send(create_request={"key": b"watched"})
        self.assertTrue(watch.read(30).created)
        # The server reads no further than the client's window allows.
        listing = api.stream("etcdserverpb.KV/RangeStream", eager=False, key=b"old/",
                             range_end=prefix_end(b"old/"))
        term = leader.client.status().raftTerm
        writers = Writers([leader], 2)

        defragment(leader)

        writers.finish()
        self.assertFalse(writers.failed())
        self.assertEqual(leader.client.status().raftTerm, term)
        values = [pair.value for reply in listing.replies() for pair in reply.range_response.kvs]
        self.assertEqual(values, [VALUE] * 9000)
        revision = leader.client.put(b"watched", b"1")
        self.assertEqual(watch.read(30).events[0].kv.mod_revision, revision)
        self.assertFalse(waiter.done())
        api.call("v3lockpb.Lock/Unlock", key=held)
        self.assertTrue(waiter.wait(30).key)

    def test_members_take_turns(self) -> None:
        with Cluster("defrag-turns", options=KEEPS_HISTORY) as cluster:
            fill(cluster.start_and_wait().members[0], 12)
            cluster.wait_equal()

            with concurrent.futures.ThreadPoolExecutor() as pool:
                list(pool.map(defragment, cluster.members))

            spans = sorted(
                [datetime.datetime.fromisoformat(first_event(member, name)["ts"])
                 for name in ("rewrite-started", "rewrite-finished")]
                for member in cluster.members)
            for earlier, later in zip(spans, spans[1:]):
                self.assertLessEqual(earlier[1], later[0], spans)

    def test_a_snapshot_waits_for_a_running_compaction(self) -> None:
        with Cluster("defrag-compacting", size=1, options=KEEPS_HISTORY) as cluster:
            member = cluster.start_and_wait().members[0]
            saved = os.path.join(cluster.folder, "saved.db")
            fill(member, 30)
            member.client.delete(b"\0", b"\0", timeout=60)
            member.client.compact(member.client.put(b"marker", b""), timeout=60)

            kvctl.must([member], "--command-timeout", "60s", "snapshot", "save", saved)

            self.assertLess(os.path.getsize(saved), 5 * MIB)

    def test_copies_right_after_a_large_delete_have_the_size_of_the_data(self) -> None:
        options = dict(KEEPS_HISTORY, **{"--snapshot-count": "20", "--log-hold-entries": "20",
                                         "--snapshot-catchup-entries": "10"})
        with Cluster("defrag-copies", options=options) as cluster:
            leader = cluster.start_and_wait().leader()
            lagging = cluster.followers()[0]
            backup = os.path.join(cluster.folder, "backup.db")
            lagging.terminate()
            fill(leader, 16)

            delete_old(leader)
            cluster.start(lagging)
            kvctl.must([leader], "snapshot", "save", backup)

            self.assertLess(os.path.getsize(backup), 6 * MIB)
            first_event(lagging, "snapshot-installed")
            cluster.wait_equal()
            size = eventually("the replaced database is removed", lambda: database_bytes(lagging))
            self.assertLess(size, 6 * MIB)
            self.assertEqual(events(lagging, "rewrite-started"), [])


if __name__ == "__main__":
    report.main()
