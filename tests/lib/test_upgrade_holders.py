#!/usr/bin/env tests/tools/python
"""A holder of every client keeps its lock, and goes on writing, through a rolling upgrade and a
downgrade. While the versions are mixed, the leader loses packets or its disk hangs. Needs root.
"""

import concurrent.futures
import contextlib
import threading
import time
from collections.abc import Iterator

from tests.chaos import holding
from tests.compat.managed_versions import kvctl_of
from tests.compat.versions import released_server
from tests.harness import java
from tests.harness.cluster import SERVER, eventually
from tests.lib import drivers
from tests.lib.pipeline_case import WRITERS, PipelineCase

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


class Upgrade(holding.Jobs, PipelineCase):
    def setUp(self) -> None:
        self.cluster = self.enterContext(holding.PlacedCluster("upgrade-holders"))
        for member in self.cluster.members:
            member.server = released_server()
        self.cluster.start_and_wait()
        self.working, self.streams = {}, []

    @contextlib.contextmanager
    def holders_on(self, endpoints: list[str], name: str) -> Iterator[None]:
        """Runs a holder of every client. At the end, it checks what they have written."""
        files = self.cluster.app.tls_files()
        with contextlib.ExitStack() as stack:
            pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(CLIENTS)))
            stop, working = threading.Event(), {}
            stack.callback(stop.set)
            for client, command in CLIENTS.items():
                holder = Holder(f"{name}/{client}", stack.enter_context(
                    contextlib.closing(drivers.Driver(command, endpoints, **files))))
                working[pool.submit(holder.work, stop)] = holder
            self.working.update(working)
            yield
            stop.set()
            for work, holder in working.items():
                del self.working[work]
                work.result()
                stored, = self.cluster.leader().client.range(holder.key.encode()).kvs
                self.assertEqual((stored.version, int(stored.value)),
                                 (holder.writes, holder.writes))

    @contextlib.contextmanager
    def clients_on(self, first: holding.PlacedMember, name: str) -> Iterator[drivers.Driver]:
        """Runs those holders, a job under each version's kvctl, and writers on the Go package's
        stream, whose driver it yields."""
        endpoints = [one.endpoint for one in sorted(self.cluster.members,
                                                    key=lambda one: one is not first)]
        files = self.cluster.app.tls_files()
        stream = self.connect_to(",".join("https://" + one for one in endpoints), name,
                                 cacert=files["ca_file"], cert=files["cert_file"],
                                 key=files["key_file"])
        stream("start", f"/load/{name}/", count=WRITERS, size=100, pauseMs=300)
        self.streams.append(stream)
        jobs = [self.start_job(f"/jobs/{name}/{number}", endpoints, holding.LOSS_TTL,
                               kvctl_of(server))
                for number, server in enumerate((SERVER, released_server()))]
        with self.holders_on(endpoints, name):
            yield stream
        self.streams.remove(stream)
        self.assert_written_once(stream)
        for job in jobs:
            self.assertIsNone(job.poll(), job.args)
            job.terminate()

    def await_progress(self) -> None:
        for work, holder in self.working.items():
            before = holder.writes
            eventually(holder.key + " is written",
                       lambda: holder.writes > before + 1 or work.done(), 90)
            if work.done():
                self.fail("%s: %s" % (holder.key, work.exception()))
        for stream in self.streams:
            stream("progress", count=4 * WRITERS)

    def assert_locks_are_kept(self) -> None:
        """A fenced write proves it, and a failed one reports the cause."""
        time.sleep(holding.FAULT_SECONDS)
        self.await_progress()

    def install(self, server: str, member: holding.PlacedMember) -> None:
        member.terminate()
        member.server = server
        self.cluster.start(member)
        self.cluster.wait_ready()
        self.await_progress()

    def lose_packets_at_the_leader(self) -> None:
        self.leader = self.cluster.leader()
        self.lose_packets()
        time.sleep(holding.FAULT_SECONDS)
        self.heal()
        self.await_progress()

    def hang_as_leader(self, member: holding.PlacedMember, name: str, cut: bool = False) -> None:
        """Further clients start on that member, because the others may have left it."""
        if self.cluster.leader() is not member:
            self.cluster.kvctl("move-leader", "%x" % member.client.status().header.member_id)
        with self.clients_on(member, name) as stream:
            self.await_progress()
            if member.server == SERVER:
                self.assertIs(self.await_streaming(stream), member)
            self.leader, followers = self.cluster.leader(), self.cluster.followers()
            self.assertIs(self.leader, member)
            if cut:
                self.cut_links(followers[0])
            hang, = self.delay_syncs([member], holding.HANG)

            self.await_progress()
            self.assert_locks_are_kept()
            if member.server != SERVER:
                self.assertIn(self.await_streaming(stream), followers)
            self.assertNotEqual(followers[0].client.status().leader,
                                member.client.status().header.member_id)

            self.assertIsNone(hang.poll())
            hang.terminate()
            self.heal()
            self.cluster.wait_ready()

    def test_packet_loss_at_the_leader(self) -> None:
        first, *others = self.cluster.members
        with self.holders_on([member.endpoint for member in self.cluster.members], "all"):
            for server in SERVER, released_server():
                self.install(server, first)
                self.lose_packets_at_the_leader()
                for member in others:
                    self.install(server, member)

    def test_a_hung_disk_on_a_leader_whose_followers_have_the_other_version(self) -> None:
        """Only followers of 0.10.0 or later replace a hung leader that also has a cut link."""
        first, second, third = self.cluster.members
        with self.clients_on(first, "all") as stream:
            self.install(SERVER, first)
            self.hang_as_leader(first, "upgrade-new")
            self.install(SERVER, second)
            self.hang_as_leader(third, "upgrade-old")
            self.install(SERVER, third)
            self.await_streaming(stream)

            self.install(released_server(), first)
            self.hang_as_leader(first, "downgrade-old", cut=True)
            self.install(released_server(), second)
            self.hang_as_leader(third, "downgrade-new")
            self.install(released_server(), third)


def build():
    drivers.build_c()
    drivers.build_go()
    drivers.build_go("pipeline_load")
    java.build()


if __name__ == "__main__":
    holding.main(build)
