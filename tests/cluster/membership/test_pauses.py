#!/usr/bin/env tests/tools/python
"""SIGSTOP: a member that slept must neither answer from the past nor hold up the others."""

import random
import threading
import time
import unittest

from tests.harness import report
from tests.harness.api import Api
from tests.harness.client import Client, Failed
from tests.harness.cluster import Cluster, eventually
from tests.harness.ledger import Ledger

STAGE = 2
NEEDS = ["servers"]

ROUNDS = 3
NEW_LEADER_SECONDS = 15
NOTHING_LOST_SECONDS = 5  # a command that was lost takes seven


class Asker(threading.Thread):
    """Asks one member for one key, so that the question waits while the member sleeps."""

    def __init__(self, member, key):
        super().__init__(daemon=True)
        self.client = Client(member.endpoint, timeout=10)
        self.client.get(b"ready")
        self.key = key
        self.value = None

    def run(self):
        try:
            self.value = self.client.get(self.key).value
        except Failed:
            pass
        self.client.close()


class Pauses(unittest.TestCase):
    def test_a_leader_that_slept_gives_no_stale_read(self):
        with Cluster("pause-leader") as cluster:
            cluster.start_and_wait()
            for number in range(ROUNDS):
                old, new = b"old %d" % number, b"new %d" % number
                leader = cluster.leader()
                leader.client.put(b"read me", old)
                askers = [Asker(leader, b"read me") for _ in range(4)]
                leader.pause()
                for asker in askers:
                    asker.start()
                other = cluster.running()[0]
                eventually("the others elect a leader and write",
                           lambda m=other, v=new: m.client.put(b"read me", v, timeout=1),
                           NEW_LEADER_SECONDS)
                leader.resume()
                for asker in askers:
                    asker.join()
                    self.assertIn(asker.value, (None, new))
                cluster.wait_ready()
            cluster.wait_equal()

    def test_a_follower_that_slept_reads_the_latest_write(self):
        with Cluster("pause-follower") as cluster:
            cluster.start_and_wait()
            for number in range(ROUNDS):
                follower = cluster.followers()[0]
                follower.pause()
                writer = cluster.running()[0]
                for step in range(50):
                    writer.client.put(b"read me", b"%d %d" % (number, step))
                follower.resume()
                found = eventually("the follower answers",
                                   lambda m=follower: m.client.get(b"read me", timeout=2))
                self.assertEqual(found.value, b"%d 49" % number)
            cluster.wait_equal()

    def test_without_a_majority_nothing_is_acknowledged(self):
        with Cluster("pause-majority") as cluster:
            cluster.start_and_wait()
            cluster.members[0].client.put(b"before", b"1")
            survivor, *sleepers = cluster.members
            cluster.wait_equal()
            for member in sleepers:
                member.pause()
            with self.assertRaises(Failed):
                survivor.client.put(b"during", b"1", timeout=2)
            with self.assertRaises(Failed):
                survivor.client.get(b"before", timeout=2)
            self.assertEqual(survivor.client.get(b"before", serializable=True).value, b"1")
            for member in sleepers:
                member.resume()
            cluster.wait_writable(survivor)
            cluster.wait_equal()

    def test_streams_that_want_a_leader_end_when_there_is_none(self):
        wanted = (("hasleader", "true"),)
        with Cluster("pause-no-leader") as cluster:
            cluster.start_and_wait()
            survivor, *sleepers = cluster.members
            with Api(survivor.endpoint) as api:
                lease = api.call("etcdserverpb.Lease/LeaseGrant", TTL=60).ID
                patient, strict = (api.stream("etcdserverpb.Watch/Watch", metadata)
                                   for metadata in (None, wanted))
                keeper = api.stream("etcdserverpb.Lease/LeaseKeepAlive", wanted)
                for stream in (patient, strict):
                    stream.send(create_request=dict(key=b"k"))
                    self.assertTrue(stream.read().created)
                keeper.send(ID=lease)
                self.assertEqual(keeper.read().TTL, 60)
                for member in sleepers:
                    member.pause()
                for stream in (strict, keeper):
                    error = stream.wait_end(NEW_LEADER_SECONDS)
                    self.assertEqual((error.code.name, error.text),
                                     ("UNAVAILABLE", "etcdserver: no leader"))
                with self.assertRaisesRegex(Failed, "etcdserver: no leader"):
                    api.call("etcdserverpb.KV/Put", wanted, key=b"k", value=b"no")
                self.assertFalse(patient.ended.is_set())
                for member in sleepers:
                    member.resume()
                cluster.wait_writable(survivor, b"k")
                self.assertEqual(patient.read(NEW_LEADER_SECONDS).events[0].kv.key, b"k")
                patient.cancel()

    def test_a_stream_that_wants_a_leader_can_begin_during_an_election(self):
        """etcd's client gives up a watch that it cannot resume because of "no leader"."""
        with Cluster("pause-election") as cluster:
            cluster.start_and_wait()
            first, *others = cluster.members
            first.terminate()
            cluster.wait_writable(others[0])
            first.start(dict(cluster.options_of(first), **{"--election-timeout": "30000"}))
            cluster.wait_writable(first)
            for member in others:
                member.kill()
            eventually("it has no leader", lambda: first.client.status().leader == 0)
            with Api(first.endpoint) as api:
                watch = api.stream("etcdserverpb.Watch/Watch", (("hasleader", "true"),))
                watch.send(create_request=dict(key=b"k"))
                self.assertTrue(watch.read(NEW_LEADER_SECONDS).created)
                cluster.start(*others)
                cluster.wait_writable(others[0], b"k")
                self.assertEqual(watch.read(NEW_LEADER_SECONDS).events[0].kv.key, b"k")
                watch.cancel()

    def test_what_clients_had_with_a_member_outlives_its_sleep(self):
        """Watches, locks and leases stay, and what was asked meanwhile is answered."""
        with Cluster("pause-clients") as cluster:
            cluster.start_and_wait()
            for member in cluster.followers() + [cluster.leader()]:
                with Api(member.endpoint) as api:
                    self.sleep_with_clients(member, api)

    def sleep_with_clients(self, member, api):
        wanted = (("hasleader", "true"),)
        lease, other = (api.call("etcdserverpb.Lease/LeaseGrant", TTL=30).ID for _ in range(2))
        watch = api.stream("etcdserverpb.Watch/Watch", wanted)
        watch.send(create_request=dict(key=b"asked"))
        self.assertTrue(watch.read().created)
        keeper = api.stream("etcdserverpb.Lease/LeaseKeepAlive", wanted)
        held = api.call("v3lockpb.Lock/Lock", name=b"lock", lease=lease)
        waiter = api.begin("v3lockpb.Lock/Lock", name=b"lock", lease=other)
        eventually("the waiter is queued", lambda: api.call(
            "etcdserverpb.KV/Range", key=b"lock/", range_end=b"lock0").count == 2)

        member.pause()
        asked = []
        for _ in range(12):
            asked.append(api.begin("etcdserverpb.KV/Put", key=b"asked", value=b"1"))
            asked.append(api.begin("etcdserverpb.KV/Range", key=b"asked"))
            keeper.send(ID=lease)
            time.sleep(0.5)
        member.resume()
        for call in asked:
            call.wait(NOTHING_LOST_SECONDS)
        self.assertEqual(watch.read().events[0].kv.key, b"asked")
        self.assertEqual(keeper.read().TTL, 30)
        self.assertFalse(waiter.done())
        api.call("v3lockpb.Lock/Unlock", key=held.key)
        api.call("v3lockpb.Lock/Unlock", key=waiter.wait().key)
        for stream in (watch, keeper):
            self.assertFalse(stream.ended.is_set())
            stream.cancel()

    def test_writes_survive_pauses_under_load(self):
        choice = random.Random(int(time.time()))
        with Cluster("pause-load") as cluster:
            cluster.start_and_wait()
            with Ledger([member.endpoint for member in cluster.members]) as ledger:
                for _ in range(ROUNDS * 2):
                    ledger.wait_progress(20, NEW_LEADER_SECONDS)
                    sleeper = choice.choice(cluster.members)
                    sleeper.pause()
                    time.sleep(choice.choice([0.1, 0.5, 1.5, 3]))
                    sleeper.resume()
                ledger.wait_progress(20, NEW_LEADER_SECONDS)
            cluster.wait_ready()
            ledger.check(cluster.wait_equal())
            print("%s, " % ledger.summary(), end="", flush=True)


if __name__ == "__main__":
    report.main()
