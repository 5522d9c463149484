#!/usr/bin/env tests/tools/python
"""Two change feeds, one with a state file and one with a state key, through random kills of
kvctl, its command and members. Both use a login; the second also signs in with a password.

Each consumer must end with exactly the copy and the events that an independent client reads from
the cluster. CHANGES sets the size, and SEED repeats the choices of a run.
"""

import os
import queue
import random
import signal
import subprocess
import threading
import time
import unittest
from collections import Counter

from tests.harness import cli_relay, report
from tests.harness.cli_servers import ManagedServer
from tests.harness.client import Client, etcdrpc, op_delete, op_put
from tests.harness.cluster import WRAPPER, eventually
from tests.harness.feed import COPY_INDEX, STORE, deduplicate, field, read_records
from tests.harness.managed import User

STAGE = 2
NEEDS = ["servers"]

CHANGES = int(os.environ.get("CHANGES", "100000" if os.environ.get("LONG") else "3200"))
SEED = int(os.environ.get("SEED", random.randrange(10**6)))
CHANGES_PER_FAULT = max(400, CHANGES // 96)
FAULTS = ("kvctl", "command", "kvctl", "command", "leader", "kvctl", "command", "member")
CONNECTION = 2
# If the file die exists, the command is killed after it has stored a part of its batch.
COMMAND = ('if [ -e die ]; then { echo; head -c "$(cat die)"; } >>records; rm die; kill -9 $$; fi; '
           + STORE + "; sleep 0.02")
Event = tuple[int, int, str, bytes, bytes]


class Consumer(threading.Thread):
    """Restarts a feed as a supervisor would, and notes exits that no fault explains."""

    def __init__(self, user: User, name: str, *options: str) -> None:
        super().__init__(daemon=True)
        self.user = user
        self.folder = os.path.join(user.dir, name)
        os.mkdir(self.folder)
        self.command = WRAPPER + [
            os.path.join(cli_relay.BUILD, "kvctl"), "watch", "--prefix", "/app/", "--initial",
            *options, "--", "sh", "-c", COMMAND]
        self.kills: queue.Queue[bool] = queue.Queue()  # True: stop for good
        self.unexplained: list[str] = []
        self.runs = 0

    def run(self) -> None:
        over = False
        while not over:
            self.runs += 1
            with open(self.folder + "/log", "w+", encoding="utf-8") as log, subprocess.Popen(
                    self.command, cwd=self.folder, env=self.user.environment,
                    stderr=log) as process:
                while process.poll() is None:
                    try:
                        over = self.kills.get(timeout=0.02)
                        process.kill()
                        process.wait()
                    except queue.Empty:
                        pass
                log.seek(0)
                text = log.read()
            if process.returncode not in (-signal.SIGKILL, CONNECTION) and \
                    "exited with 137" not in text:
                self.unexplained.append(text)

    def close(self) -> None:
        self.kills.put(True)
        self.join()

    def kill_command(self, after_bytes: int) -> None:
        with open(self.folder + "/die.new", "w", encoding="ascii") as file:
            file.write(str(after_bytes))
        os.rename(self.folder + "/die.new", self.folder + "/die")

    def has_seen(self, text: bytes) -> bool:
        with open(self.folder + "/records", "rb") as file:
            return any(text in line and line.endswith(b"}\n") for line in file)


def history(client: Client, start: int, end: int) -> list[Event]:
    """The copy at start, and the events up to end."""
    copied = [("copy", kv.key, kv.value) for kv in client.prefix(b"/app/", 60, revision=start).kvs]
    events = [(start, COPY_INDEX + i, *each) for i, each in enumerate(
        [("copy_begin", b"", b"")] + copied + [("copy_end", b"", b"")])]
    requests: queue.Queue[object] = queue.Queue()
    requests.put(etcdrpc.WatchRequest(create_request=etcdrpc.WatchCreateRequest(
        key=b"/app/", range_end=b"/app0", start_revision=start + 1)))
    stream = client.channel.stream_stream(
        "/etcdserverpb.Watch/Watch", etcdrpc.WatchRequest.SerializeToString,
        etcdrpc.WatchResponse.FromString)(iter(requests.get, None), 300, client.metadata)
    while events[-1][0] < end:
        for event in next(stream).events:
            revision = event.kv.mod_revision
            events.append((revision, events[-1][1] + 1 if events[-1][0] == revision else 0,
                           "delete" if event.type else "put", event.kv.key, event.kv.value))
    requests.put(None)
    stream.cancel()
    return events


class Kills(unittest.TestCase):
    def setUp(self) -> None:
        print("SEED=%d" % SEED, flush=True)
        self.random = random.Random(SEED)
        self.store = self.enterContext(ManagedServer({"--bcrypt-cost": "4"}, size=3))
        self.store.kvctl("user", "add", "feed:secret")
        self.user = self.store.user_with("feed", "read /app/ --prefix", "readwrite position")

    def commit(self, ops: list[object]) -> tuple[int, int]:
        """Repeats a transaction until it is acknowledged: its revision and number of changes."""
        reply = eventually("a write is acknowledged", lambda: random.choice(
            self.store.running()).client.txn(success=ops, timeout=5), 120)
        return reply.header.revision, sum(
            op.response_delete_range.deleted if op.HasField("response_delete_range") else 1
            for op in reply.responses)

    def write(self, changes: int) -> None:
        while changes > 0:
            group = b"/app/%d/" % self.random.randrange(20)
            ops = [op_put(group + b"%c" % name, self.random.randbytes(self.random.randrange(40)))
                   for name in self.random.sample(range(256), self.random.choice((1, 8, 90, 128)))]
            if self.random.random() < 0.1:
                ops = [op_delete(group, group[:-1] + b"0")]
            changes -= self.commit(ops)[1]

    def inject(self, fault: str, consumers: list[Consumer]) -> None:
        if fault in ("leader", "member"):
            member = (self.store.leader() if fault == "leader"
                      else self.random.choice(self.store.members))
            member.kill()
            self.write(CHANGES_PER_FAULT // 2)
            self.store.start(member)
            return
        time.sleep(self.random.uniform(0, 0.1))  # so that the fault meets each phase of a run
        for consumer in consumers:
            if fault == "kvctl":
                consumer.kills.put(False)
            else:
                consumer.kill_command(self.random.randrange(5000))

    def test_no_change_is_lost_or_reordered(self) -> None:
        self.write(1000)
        consumers = [
            Consumer(self.user, "file", "--state=state", "--batch=%d" % (CHANGES_PER_FAULT // 2)),
            Consumer(self.user, "key", "--state-key=position", "--batch=%d" % CHANGES_PER_FAULT,
                     "--user=feed:secret")]
        for consumer in consumers:
            consumer.start()
            self.addCleanup(consumer.close)
        for consumer in consumers:
            eventually("its copy begins", lambda: consumer.has_seen(b"copy_begin"), 60)
        faults = [FAULTS[i % len(FAULTS)] for i in range(CHANGES // CHANGES_PER_FAULT)]
        self.random.shuffle(faults)
        for fault in faults:
            self.inject(fault, consumers)
            self.write(CHANGES_PER_FAULT)
        end = self.commit([op_put(b"/app/end", b"")])[0]
        client = self.store.leader().client
        for consumer in consumers:
            eventually("the last change arrives",
                       lambda: consumer.has_seen(b'"revision":%d,' % end), 200, 0.2)
            consumer.close()
            self.assertEqual(consumer.unexplained, [])
            records = read_records(consumer.folder + "/records")
            found = [(each["revision"], each["index"], each["type"], field(each, "key"),
                      field(each, "value")) for each in deduplicate(records)]
            expected = history(client, found[0][0], end)
            for got, wanted in zip(found, expected):
                self.assertEqual(got, wanted)
            self.assertEqual(len(found), len(expected))
            self.assertGreater(len(found), CHANGES)
            self.assertGreater(consumer.runs, 1)
            print("%d records, %d repeated, %d runs, faults %s" % (
                len(found), len(records) - len(found), consumer.runs, dict(Counter(faults))))


if __name__ == "__main__":
    report.main()
