#!/usr/bin/env tests/tools/python
"""Eight producers in C, Go and Python append to a queue through kills, leadership transfers and
partitions that are shorter than their deadline: no unknown outcome, no duplicate, no loss.

FAULTS is the number of faults, and SEED repeats their order. Needs root for network namespaces.
"""

import collections
import itertools
import os
import random
import subprocess
import threading
import unittest

from tests.chaos import world
from tests.harness import kvctl, report
from tests.harness.client import Client
from tests.harness.cluster import ROOT, Cluster, Member, eventually
from tests.lib import drivers, packages

STAGE = 3
NEEDS = ["servers", "build/libkvd.so", "build/libkvd.so.0", "chaos-tools"]

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
FAULTS = int(os.environ.get("FAULTS", "5"))
SEED = int(os.environ.get("SEED", random.randrange(1000000)))
DEADLINE_SECONDS = 120
APPENDS_BETWEEN = 5  # of each producer, during and after each fault
C = [os.path.join(drivers.BUILT, "producer")]
LANGUAGES = {"c": C, "go": drivers.GO, "python": drivers.PYTHON}


class PlacedMember(Member):
    """A member in a network namespace of its own."""

    def __init__(self, name, folder, server):
        self.place = world.Place(name, "10.99.0." + name[1:])
        self.place.make()
        super().__init__(name, folder, server)
        self.wrapper = self.place.inside(self.wrapper)

    @property
    def endpoint(self):
        return "%s:%d" % (self.place.address, world.CLIENT_PORT)

    @property
    def peer_url(self):
        return "http://%s:%d" % (self.place.address, world.PEER_PORT)


class PlacedCluster(Cluster):
    member_type = PlacedMember


class Producer(threading.Thread):
    """Alternates between a plain put, which a repetition would apply twice, and a conditional
    create, which a repetition would report as failed."""

    def __init__(self, name, driver, stop):
        super().__init__(name=name, daemon=True)
        self.driver = driver
        self.stop = stop
        self.appended = []  # (key, revision)
        self.error = None

    def run(self):
        try:
            for number, op in enumerate(itertools.cycle(("put", "create"))):
                if self.stop.is_set():
                    return
                key = "queue/%s/%d" % (self.name, number)
                self.appended.append(
                    (key.encode(), self.driver(op, key, value=key, timeout=DEADLINE_SECONDS)))
        except Exception as error:
            self.error = error


class Queue(unittest.TestCase):
    def setUp(self):
        print("SEED=%d" % SEED, flush=True)
        self.random = random.Random(SEED)
        world.make_hub()
        self.cluster = PlacedCluster("queue", options={"--insecure-peers": None})
        self.addCleanup(self.cluster.close)
        self.members = self.cluster.start_and_wait().members
        packages.await_request_ids(self.members)
        self.stop = threading.Event()
        self.addCleanup(self.stop.set)
        self.producers = []
        for number, language in zip(range(8), itertools.cycle(LANGUAGES)):
            endpoints = [self.members[(number // 3 + i) % 3].endpoint for i in range(3)]
            driver = drivers.Driver(LANGUAGES[language], endpoints)
            self.addCleanup(driver.close)
            self.producers.append(Producer("%s-%d" % (language, number), driver, self.stop))
            self.producers[-1].start()

    def await_progress(self):
        goals = [len(producer.appended) + APPENDS_BETWEEN for producer in self.producers]
        eventually("every producer appends", lambda: all(
            len(producer.appended) >= goal or producer.error
            for producer, goal in zip(self.producers, goals)), DEADLINE_SECONDS)
        self.assertEqual([(one.name, one.error) for one in self.producers if one.error], [])

    def kill(self, member):
        member.kill()
        self.await_progress()
        self.cluster.start(member)

    def cut(self, member, rule):
        member.place.set_rules("queue", [rule])
        self.await_progress()
        member.place.set_rules("queue")

    def kill_leader(self):
        self.kill(self.cluster.leader())

    def kill_any(self):
        self.kill(self.random.choice(self.members))

    def transfer(self):
        target = self.random.choice(self.cluster.followers())
        kvctl.must(self.members, "--command-timeout", "60s", "move-leader",
                   "%x" % target.client.status(timeout=60).header.member_id, seconds=90)

    def cut_leader_from_peers(self):
        self.cut(self.cluster.leader(), "ip saddr != %s drop" % world.HUB)

    def cut_any_from_clients(self):
        self.cut(self.random.choice(self.members), "ip saddr %s drop" % world.HUB)

    def test_every_append_is_acknowledged_and_stored_once(self):
        kinds = [self.kill_leader, self.kill_any, self.transfer, self.cut_leader_from_peers,
                 self.cut_any_from_clients]
        faults = list(itertools.islice(itertools.cycle(kinds), FAULTS))
        self.random.shuffle(faults)
        for fault in faults:
            self.await_progress()
            fault()
            self.cluster.wait_ready(seconds=DEADLINE_SECONDS)
        self.await_progress()
        self.stop.set()
        for producer in self.producers:
            producer.join()
            self.assertIsNone(producer.error)

        acknowledged = {key: revision for producer in self.producers
                        for key, revision in producer.appended}
        with Client(self.members[0].endpoint, DEADLINE_SECONDS) as reader:
            stored = [kv for producer in self.producers
                      for kv in reader.prefix(b"queue/%s/" % producer.name.encode()).kvs]
        self.assertEqual([kv.key for kv in stored if kv.version != 1], [], "applied twice")
        found = {kv.value: kv.mod_revision for kv in stored}
        self.assertEqual(sorted(found.items() ^ acknowledged.items())[:10], [],
                         "lost, or acknowledged with another result")
        for producer in self.producers:
            revisions = [revision for _, revision in producer.appended]
            self.assertTrue(revisions == sorted(revisions), producer.name + " is out of order")
        print("%d appends through %s" % (
            len(stored), dict(collections.Counter(fault.__name__ for fault in faults))))


def main():
    try:
        if world.INSIDE not in os.environ:  # there is no network inside
            drivers.build_go()
            subprocess.run(["cc", "-std=c11", "-Wall", "-Werror", "-I", ROOT + "/cli/lib",
                            "-o", C[0], TESTS + "/lib/producer.c", ROOT + "/build/libkvd.so",
                            "-ljansson", "-Wl,-rpath," + ROOT + "/build"], check=True)
        world.enter()
    except (unittest.SkipTest, world.Impossible) as error:
        print("skipped: %s\n0 passed, 0 failed, 1 skipped" % error)
        return
    report.main()


if __name__ == "__main__":
    main()
