#!/usr/bin/env tests/tools/python
"""libkvd's withdrawal of interrupted waits, and a process that cannot create another thread."""

import contextlib
import os
import socket
import subprocess
import threading
import time
import unittest
from typing import Any, Callable

from tests.harness import ROOT, report
from tests.harness.app_cluster import AppCluster, api_of, login_files
from tests.harness.cluster import WRAPPER, environment, eventually
from tests.harness.process import Running
from tests.harness.relay import Relay
from tests.lib import packages
from tests.lib.conformance import Rival

STAGE = 2
NEEDS = ["servers"]

SECONDS = 60
POLL_SECONDS = 1  # of a withdrawal's watch
PROGRAM = os.path.join(ROOT, "build", "lib-waits")


class Link(Relay):
    def __init__(self, target_port: int) -> None:
        self.reconnected = threading.Event()  # while it was cut
        self.breaks_when: Callable[[], bool] = lambda: False  # asked before each response
        super().__init__(target_port)

    def forwards(self, client: socket.socket, is_upload: bool, data: bytes) -> bool:
        if not is_upload and self.breaks_when():
            self.breaks_when, self.cut = lambda: False, True
        return not self.cut

    def pump(self, near: socket.socket) -> None:
        if self.cut:
            self.reconnected.set()
        super().pump(near)


def setUpModule() -> None:
    subprocess.run(["cc", "-std=c11", "-D_GNU_SOURCE", "-Wall", "-Wextra", "-Werror", "-Icli/lib",
                    "-o", PROGRAM, "tests/lib/waits.c", "build/libkvd.a", "-lnghttp2",
                    "-lprotobuf-c", "-lssl", "-lcrypto", "-ljansson", "-lresolv"],
                   cwd=ROOT, check=True)


class Waits(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(
            AppCluster("libkvd-waits", 1, options=packages.UNDISCOVERABLE)).start_and_wait()
        cls.member = cls.cluster.members[0]
        cls.api = cls.enterClassContext(api_of(cls.member))

    def setUp(self) -> None:
        self.name = "/locks/" + self._testMethodName
        self.relay = self.enterContext(contextlib.closing(Link(self.member.client_port)))
        self.program = self.enterContext(Running(
            [*WRAPPER, PROGRAM, f"127.0.0.1:{self.relay.port}"],
            dict(environment(), **login_files(self.cluster))))
        self.rival = Rival(self.api, self.name)
        self.rival.await_start()

    def ask(self, *words: str) -> str:
        answered = len(self.program.lines)
        self.program.say(" ".join(words) + "\n")
        eventually("an answer", lambda: len(self.program.lines) > answered or
                   self.program.process.poll() is not None, SECONDS)
        self.assertIsNone(self.program.process.poll(), self.program.errors)
        return self.program.lines[answered]

    def queue(self) -> Any:
        return self.api.call("kvd.v1.Lock/Inspect", name=self.name.encode()).line

    def await_queue(self, length: int) -> Any:
        return eventually(f"the queue has {length} entries", lambda: [
            line for line in [self.queue()] if len(line) == length], SECONDS)[0]

    def cancel_in_an_outage(self, hold: str, threads: str) -> int:
        """Returns the waiter's lease."""
        self.assertEqual(self.ask("start", self.name, hold), "ok")
        lease = int(self.await_queue(2)[1].lease)
        self.ask("threads", threads)
        self.relay.cut = True
        eventually("the client has noticed the outage", self.relay.reconnected.is_set, SECONDS)
        self.assertEqual(self.ask("cancel", self.name), "canceled")
        self.await_queue(2)
        self.relay.cut = False
        return lease

    def assert_a_late_request_is_removed(self, lease: int, hold: str) -> None:
        self.assertTrue(self.api.call("kvd.v1.Lock/Acquire", name=self.name.encode(), lease=lease,
                                      hold=hold).acquired)
        self.await_queue(0)

    def test_a_withdrawn_wait_reacts_only_to_its_own_hold(self) -> None:
        lease = self.cancel_in_an_outage("job", threads="on")
        self.await_queue(1)
        self.rival.release()
        self.assert_a_late_request_is_removed(lease, "job")
        releases = self.member.calls("Release")
        for hold in "job-2", "my-job", "other":
            self.assertEqual(self.ask("job", self.name, hold), "ok")
            time.sleep(POLL_SECONDS)
        self.assertEqual(self.member.calls("Release") - releases, 3)
        self.assert_a_late_request_is_removed(lease, "job")

    def test_a_candidate_that_arrives_late_is_removed(self) -> None:
        self.relay.breaks_when = lambda: len(self.queue()) == 2
        self.assertNotEqual(self.ask("campaign", self.name, "4000"), "ok")
        candidate = self.await_queue(2)[1]
        self.relay.cut = False
        self.await_queue(1)
        self.api.call("etcdserverpb.KV/Put", key=candidate.key, lease=candidate.lease)
        self.await_queue(1)

    def test_failed_waits_leave_nothing_without_a_thread(self) -> None:
        self.ask("threads", "off")
        leases = len(self.api.call("etcdserverpb.Lease/LeaseLeases").leases)
        self.assertEqual(self.ask("try", self.name), "busy")
        self.assertEqual(self.ask("campaign", self.name, "300"), "busy")
        self.await_queue(1)
        self.assertEqual(len(self.api.call("etcdserverpb.Lease/LeaseLeases").leases), leases)

    def test_a_withdrawal_continues_once_a_thread_is_available(self) -> None:
        lease = self.cancel_in_an_outage("job", threads="off")
        self.ask("threads", "on")
        self.await_queue(1)
        self.rival.release()
        self.assert_a_late_request_is_removed(lease, "job")

    def test_a_new_wait_completes_a_withdrawal_that_has_no_thread(self) -> None:
        self.cancel_in_an_outage("job", threads="off")
        self.rival.release()
        self.assertEqual(self.ask("job", self.name, "job"), "ok")
        self.await_queue(0)

    def test_callbacks_without_a_thread_are_refused_at_the_start(self) -> None:
        self.ask("threads", "off")
        self.assertEqual(self.ask("callbacks", self.name), "i/o error")
        self.await_queue(1)

    def test_a_callback_closes_its_client_without_another_thread(self) -> None:
        self.assertEqual(self.ask("close-at", self.name), "ok")
        self.ask("threads", "off")
        self.member.client.put(self.name.encode(), b"")
        eventually("the library's threads have ended",
                   lambda: len(os.listdir(f"/proc/{self.program.process.pid}/task")) == 1, SECONDS)
        self.assertEqual(self.ask("threads", "on"), "ok")


if __name__ == "__main__":
    report.main()
