#!/usr/bin/env tests/tools/python
"""The recipes of docs/feed.md advance the position only if the receiver acknowledges a batch."""

import os
import signal
import subprocess

from tests.harness import cli_relay, report
from tests.harness.client import op_put
from tests.harness.cluster import eventually
from tests.harness.feed import recipe
from tests.harness.feed_receivers import InfluxDB, Kafka, Receiver

STAGE = 2
NEEDS = ["servers"]

KEYS = [b"/app/%02d" % i for i in range(15)]


def find_process(session: int, name: str) -> int:
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        try:
            with open("/proc/%d/comm" % pid, "rb") as file:
                if os.getsid(pid) == session and file.read().strip() == name.encode():
                    return pid
        except OSError:
            pass
    raise AssertionError(name + " is not running")


class Recipes(cli_relay.Case):
    def prepare(self, receiver: Receiver, heading: str, address: str, state: str) -> None:
        self.addCleanup(receiver.close)
        self.receiver, self.state = receiver, state
        self.env["no_proxy"] = "127.0.0.1"
        self.assertIn(address, recipe(heading))
        self.script = recipe(heading).replace(address, "127.0.0.1:%d" % receiver.port)
        for start in range(0, len(KEYS), 5):  # more than one request of kcat holds
            self.member.client.txn(success=[op_put(key, b"x" * 100000)
                                            for key in KEYS[start:start + 5]])

    def feed(self, mode: str, old: str = "", new: str = "") -> subprocess.Popen[bytes]:
        self.assertIn(old, self.script)
        self.receiver.reset(mode)
        return self.spawn("feed", "sh", "-c", self.script.replace(old, new))

    def fails(self, process: subprocess.Popen[bytes], text: str) -> None:
        self.expect_exit("feed", process, 1)
        self.assertIn(text, self.read("feed.out"))
        self.assertIn("the next run repeats the batch", self.read("feed.out"))
        self.assertRegex(self.read(self.state), r"\ncopy .* events 0\n")

    def interrupt_then_deliver(self, client: str) -> None:
        """kvctl cannot see a signal to the client alone, with which a cgroup's stop may begin."""
        for number in (signal.SIGTERM, signal.SIGKILL):
            process = self.feed("hang")
            self.assertTrue(self.receiver.offered.wait(30))
            os.kill(find_process(process.pid, client), number)
            self.fails(process, "exited with 1")
        self.fails(self.feed("hang", "--batch ", "--batch-timeout 300ms --batch "),
                   "--batch-timeout")
        self.feed("accept")
        eventually("the copy is acknowledged", lambda: "\ncopy " not in self.read(self.state))
        self.assertEqual([key for key in KEYS if key in self.receiver.stored], KEYS)

    def test_kafka(self) -> None:
        self.prepare(Kafka(), "Kafka", "kafka:9092", "kafka.state")
        for mode in ("reject", "partial"):
            self.fails(self.feed(mode), "authorization failed")
            self.assertEqual(b"copy_begin" in self.receiver.stored, mode == "partial")
        for mode in ("redirect", "close"):
            self.fails(self.feed(mode, "timeout.ms=10000", "timeout.ms=1000"), "exited with 1")
        # As if cat were killed after it has read the batch.
        self.fails(self.feed("accept", "$(cat)", "$(sed -n 1p; exit 143)"), "exited with 1")
        self.interrupt_then_deliver("kcat")

    def test_influxdb(self) -> None:
        self.prepare(InfluxDB(), "InfluxDB", "influxdb:8086", "influx.state")
        for mode, text in (("reject", "denied"), ("partial", "partial write"), ("close", "curl:"),
                           ("redirect", "HTTP 307"), ("login", "HTTP 200")):
            self.fails(self.feed(mode), text)
        self.interrupt_then_deliver("curl")


if __name__ == "__main__":
    report.main()
