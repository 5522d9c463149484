#!/usr/bin/env tests/tools/python
"""A holder of every client keeps its lock, and goes on writing, through a rolling upgrade and a
downgrade. The leader loses packets while the versions are mixed. Needs root.
"""

import concurrent.futures
import contextlib
import threading
import unittest

from tests.chaos import holding
from tests.compat.versions import released_server
from tests.harness import java
from tests.harness.cluster import SERVER, eventually
from tests.lib import drivers

STAGE = 3
NEEDS = ["servers", "released-last"]

CLIENTS = {"c": drivers.C, "go": drivers.GO, "python": drivers.PYTHON,
           "java": java.command("Driver"), "stdio": drivers.STDIO}


class Holder:
    """Makes fenced writes until it is stopped. Any failure ends it."""

    def __init__(self, name, driver):
        self.key, self.driver, self.writes = "/results/" + name, driver, 0
        driver("lock", "/locks/" + name, lock="job", ttl=holding.LOSS_TTL)

    def work(self, stop):
        while not stop.wait(0.2):
            self.driver("put", self.key, value=str(self.writes + 1), lock="job")
            self.writes += 1
        self.driver("check", lock="job")
        self.driver("unlock", lock="job")


class Upgrade(holding.Faults, unittest.TestCase):
    def await_progress(self):
        for work, holder in self.working.items():
            before = holder.writes
            eventually(holder.key + " is written",
                       lambda: holder.writes > before + 1 or work.done(), 90)
            if work.done():
                self.fail("%s: %s" % (holder.key, work.exception()))

    def install(self, server):
        for member in self.cluster.members:
            member.terminate()
            member.server = server
            self.cluster.start(member)
            self.cluster.wait_ready()
            self.await_progress()
            if member is self.cluster.members[0]:
                self.leader = self.cluster.leader()
                self.lose_packets()
                self.assert_locks_are_kept()
                self.heal()
                self.await_progress()

    def test_every_client_keeps_its_lock(self):
        self.cluster = self.enterContext(holding.PlacedCluster("upgrade-holders"))
        for member in self.cluster.members:
            member.server = released_server()
        self.cluster.start_and_wait()
        endpoints = [member.endpoint for member in self.cluster.members]
        holders = [Holder(name, self.enterContext(contextlib.closing(
            drivers.Driver(command, endpoints, **self.cluster.app.tls_files()))))
            for name, command in CLIENTS.items()]
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(len(holders)))
        stop = threading.Event()
        self.addCleanup(stop.set)
        self.working = {pool.submit(holder.work, stop): holder for holder in holders}
        self.holders = {holder.key: work.done for work, holder in self.working.items()}

        self.install(SERVER)
        self.install(released_server())

        stop.set()
        for work, holder in self.working.items():
            work.result()
            stored, = self.cluster.leader().client.range(holder.key.encode()).kvs
            self.assertEqual((stored.version, int(stored.value)), (holder.writes, holder.writes))


def build():
    drivers.build_c()
    drivers.build_go()
    java.build()


if __name__ == "__main__":
    holding.main(build)
