#!/usr/bin/env tests/tools/python
"""A member behaves the same when I/O threads serve its clients.

SEED and HAND_OVERS control the randomized test.
"""

import contextlib
import os
import pathlib
import random
import socket
import ssl
import struct
import subprocess
import tempfile
import time
import unittest
from typing import Any, Callable, Iterator, Optional

from tests.harness import hostile, report
from tests.harness.api import methods
from tests.harness.cluster import Cluster, Member, eventually, is_kvd
from tests.harness.io_threads import check_threads_worked, read_by_threads
from tests.harness.secure import SecureCluster
from tests.harness.transports import GRPC, HOST, PATIENCE_SECONDS, PUT, RANGE, WATCH, Http2, frames

STAGE = 2
NEEDS = ["servers"]

SEED = int(os.environ.get("SEED", "1"))
HAND_OVERS = int(os.environ.get("HAND_OVERS", "3"))  # in each direction
THREADS = {"--io-threads": "2", "--io-inline=false": None}
HANDING_OVER = {"--io-threads": "2", "--io-inline=true": None}
GOAWAY, ANY_STREAM = 7, 2**31 - 1


class Connection:
    """gRPC on a plain socket, so that a test decides what is in flight."""

    def __init__(self, member: Member, trust: Optional[ssl.SSLContext] = None) -> None:
        self.peer = socket.create_connection((HOST, member.client_port), PATIENCE_SECONDS)
        self.peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if trust:
            self.peer = trust.wrap_socket(self.peer, server_hostname=HOST)
        self.frames = frames(self.peer)
        self.stream = -1
        self.bodies: dict[int, bytes] = {}
        self.ended: set[int] = set()
        self.last_streams: list[int] = []  # of each GOAWAY
        self.peer.sendall(Http2().opening())

    def close(self) -> None:
        self.frames.close()
        self.peer.close()

    def request(self, method: str, **fields: Any) -> tuple[int, bytes]:
        """A new stream and the bytes to send for it."""
        self.stream += 2
        self.bodies[self.stream] = b""
        return self.stream, GRPC.request(method, GRPC.encode(method, **fields), "", self.stream)

    def begin(self, method: str, **fields: Any) -> tuple[int, bytes]:
        """Sends a call without its end. Returns the stream and the frame that completes it."""
        stream, _ = self.request(method)
        body = GRPC.encode(method, **fields)
        self.peer.sendall(hostile.begin(methods[method].path.encode(), stream) +
                          hostile.frame(hostile.DATA, 0, stream, body[:-1]))
        return stream, hostile.frame(hostile.DATA, hostile.END_STREAM, stream, body[-1:])

    def read_until(self, condition: Callable[[], Any]) -> None:
        while not condition():
            kind, flags, stream, payload = next(self.frames)
            assert kind != hostile.RST_STREAM, "stream %d was reset" % stream
            if kind == hostile.DATA:
                self.bodies[stream] += payload
            if kind in (hostile.DATA, hostile.HEADERS) and flags & hostile.END_STREAM:
                self.ended.add(stream)
            if kind == GOAWAY:
                self.last_streams.append(struct.unpack(">I", payload[:4])[0])

    def message(self, method: str, stream: int) -> Any:
        def end() -> int:
            return 5 + int.from_bytes(self.bodies[stream][1:5], "big")

        self.read_until(lambda: len(self.bodies[stream]) >= end() or stream in self.ended)
        assert len(self.bodies[stream]) >= end(), "stream %d ended without a reply" % stream
        body, self.bodies[stream] = self.bodies[stream][5:end()], self.bodies[stream][end():]
        return methods[method].reply.FromString(body)

    def reply(self, method: str, stream: int) -> Any:
        self.read_until(lambda: stream in self.ended)
        reply = self.message(method, stream)
        assert self.bodies.pop(stream) == b"", "stream %d has a second reply" % stream
        return reply

    def call(self, method: str, **fields: Any) -> Any:
        stream, request = self.request(method, **fields)
        self.peer.sendall(request)
        return self.reply(method, stream)


@unittest.skipUnless(is_kvd(), "kvd's own")
class Shutdown(unittest.TestCase):
    def test_every_connection_gets_goaway_and_its_open_call_completes(self) -> None:
        with Cluster("threads-shutdown", size=1, options=THREADS) as cluster:
            member = cluster.start_and_wait().members[0]
            connections = [self.enterContext(contextlib.closing(Connection(member)))
                           for _ in range(6)]
            calls = [one.begin(PUT, key=b"k%d" % number, value=b"v")
                     for number, one in enumerate(connections)]
            eventually("the calls are open", lambda: member.metric("kvd_client_calls") == 6)
            check_threads_worked(member)
            self.assertNotIn(0, read_by_threads(member))
            self.assertEqual(member.metric("kvd_io_threads_active"), 2)

            member.process.terminate()

            connections[0].read_until(lambda: connections[0].last_streams)
            for one, (_, end) in zip(connections, calls):
                one.peer.sendall(end)
            for one, (stream, _) in zip(connections, calls):
                one.reply(PUT, stream)
                one.read_until(lambda: len(one.last_streams) == 2)
                self.assertEqual(one.last_streams, [ANY_STREAM, stream])
            self.assertEqual(member.process.wait(PATIENCE_SECONDS), 0)
            cluster.start_and_wait()
            self.assertEqual(member.client.prefix(b"k").count, 6)


class Traffic:
    """Random requests on several connections, checked against a dictionary and a watch."""

    KEYS = [b"key/%03d" % number for number in range(200)]

    def __init__(self, member: Any, stack: contextlib.ExitStack) -> None:
        self.member, self.stack, self.trust = member, stack, member.trust()
        self.dice = random.Random(SEED)
        self.pause = 0.0  # seconds before a trickling request
        self.model: dict[bytes, tuple[bytes, int]] = {}
        self.unseen: dict[int, tuple[bytes, bytes]] = {}  # by the watch, by revision
        self.connections = [self.connect() for _ in range(4)]
        self.watcher = self.connect()
        self.watch, request = self.watcher.request(
            WATCH, create_request={"key": b"key/", "range_end": b"key0"})
        self.watcher.peer.sendall(request)
        assert self.watcher.message(WATCH, self.watch).created

    def connect(self) -> Connection:
        return self.stack.enter_context(contextlib.closing(Connection(self.member, self.trust)))

    def written(self, key: bytes, value: bytes, reply: Any) -> None:
        self.model[key] = (value, reply.header.revision)
        self.unseen[reply.header.revision] = (key, value)

    def batch(self, keys: int, reads: int) -> None:
        """At once, writes each of so many keys or reads it repeatedly: the order is irrelevant."""
        calls, output = [], dict.fromkeys(self.connections, b"")
        for key in self.dice.sample(self.KEYS, keys):
            value = self.dice.randbytes(self.dice.choice((1, 100, 20000))) \
                if self.dice.random() < 0.05 else None
            for connection in self.dice.choices(self.connections, k=1 if value else reads):
                stream, request = connection.request(PUT, key=key, value=value) if value else \
                    connection.request(RANGE, key=key, serializable=self.dice.random() < 0.5)
                output[connection] += request
                calls.append((connection, stream, key, value))
        for connection, requests in output.items():
            connection.peer.sendall(requests)
        for connection, stream, key, value in calls:
            if value:
                self.written(key, value, connection.reply(PUT, stream))
            else:
                found = [(kv.value, kv.mod_revision) for kv in connection.reply(RANGE, stream).kvs]
                assert found == ([self.model[key]] if key in self.model else []), key

    def burst(self) -> None:
        """The handshakes alone are enough load for a hand-over, even on a fast machine."""
        for connection in self.connections[2:]:
            connection.close()
        self.connections[2:] = [self.connect() for _ in range(self.dice.randint(4, 8))]
        self.batch(len(self.KEYS), 3)
        self.pause = 0.02

    def trickle(self) -> None:
        """Ever more slowly, because a slow machine is busy with fewer requests."""
        time.sleep(self.pause)
        self.pause = min(1.3 * self.pause, 1.0)
        self.batch(1, 1)

    def check_watch(self) -> None:
        for_watch = sorted(self.unseen.items())
        events: list[Any] = []
        while len(events) < len(for_watch):
            events += self.watcher.message(WATCH, self.watch).events
        assert [(one.kv.mod_revision, (one.kv.key, one.kv.value)) for one in events] == for_watch
        self.unseen.clear()

    @contextlib.contextmanager
    def open_calls(self) -> Iterator[None]:
        """A half-sent put, an unread list and unread watch events last through the block."""
        writer, lister = self.connect(), self.connect()
        key, value = b"key/open", self.dice.randbytes(1000)
        put, end = writer.begin(PUT, key=key, value=value)
        expected = dict(self.model)
        listing, request = lister.request(RANGE, key=b"key/", range_end=b"key0")
        lister.peer.sendall(request)
        lister.read_until(lambda: lister.bodies[listing])
        yield
        writer.peer.sendall(end)
        self.written(key, value, writer.reply(PUT, put))
        assert {kv.key: (kv.value, kv.mod_revision)
                for kv in lister.reply(RANGE, listing).kvs} == expected
        self.check_watch()
        writer.close()
        lister.close()


@unittest.skipUnless(is_kvd(), "kvd's own")
class HandOver(unittest.TestCase):
    def test_nothing_is_lost_when_service_moves_between_loop_and_threads(self) -> None:
        with SecureCluster("threads-hand-over", size=1, options=HANDING_OVER) as cluster, \
                contextlib.ExitStack() as stack:
            member = cluster.start_and_wait().members[0]
            traffic = Traffic(member, stack)

            def read_during(requests: Callable[[], None]) -> int:
                before = sum(read_by_threads(member))
                requests()
                return sum(read_by_threads(member)) - before

            def threads_serve() -> bool:
                return read_during(traffic.burst) > 10000

            def loop_serves() -> bool:
                return read_during(traffic.trickle) == 0

            for reached in (threads_serve, loop_serves) * HAND_OVERS:
                with traffic.open_calls():
                    # Not eventually(), which would take a wrong reply for "not yet".
                    deadline = time.monotonic() + PATIENCE_SECONDS
                    while not reached():
                        self.assertLess(time.monotonic(), deadline, reached.__name__)
            for thread in ("main", "io-0", "io-1"):
                self.assertGreater(
                    member.metric('kvd_thread_busy_seconds_total{thread="%s"}' % thread), 0)


# Preloaded, this shows a member as many CPUs as the variable CPUS says.
AFFINITY = """
#define _GNU_SOURCE
#include <sched.h>
#include <stdlib.h>
int sched_getaffinity(pid_t pid, size_t size, cpu_set_t *set)
{
    CPU_ZERO_S(size, set);
    for (int cpu = 0; cpu < atoi(getenv("CPUS")); cpu++) {
        CPU_SET_S(cpu, size, set);
    }
    return 0;
}
"""


@unittest.skipUnless(is_kvd(), "kvd's own")
class DefaultCount(unittest.TestCase):
    def count(self, member: Member, cluster: Cluster) -> int:
        cluster.extra = {"--io-threads": "auto"}
        cluster.start_and_wait()
        count = len(read_by_threads(member))
        self.assertEqual(member.metric("kvd_io_threads"), count)
        member.kill()
        return count

    def test_a_member_that_is_pinned_to_two_cpus_has_none(self) -> None:
        with Cluster("threads-pinned", size=1) as cluster:
            member = cluster.members[0]
            member.pinning = ["taskset", "--cpu-list",
                              ",".join(map(str, sorted(os.sched_getaffinity(0))[:2]))]
            self.assertEqual(self.count(member, cluster), 0)

    def test_it_follows_the_lower_of_affinity_and_cgroup_quota(self) -> None:
        if subprocess.run(["unshare", "--mount", "true"], capture_output=True).returncode != 0:
            self.skipTest("needs a mount namespace (root)")
        with tempfile.TemporaryDirectory() as name, Cluster("threads-quota", size=1) as cluster:
            folder, member = pathlib.Path(name), cluster.members[0]
            subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-o", folder / "cpus.so", "-"],
                           input=AFFINITY, text=True, check=True)
            (folder / "cpu").mkdir()
            (folder / "cpu/cpu.cfs_period_us").write_text("100000\n")
            member.wrapper = ["unshare", "--mount", "sh", "-c",
                              'mount --bind "$0" /sys/fs/cgroup && exec "$@"', name,
                              *member.wrapper, "env", "LD_PRELOAD=%s/cpus.so" % name]
            for cpus, quota, expected in ((6, 0, 3), (64, 0, 4), (64, 2, 0), (64, 4, 2), (4, 8, 2)):
                with self.subTest(cpus=cpus, quota=quota):
                    (folder / "cpu.max").write_text("%s 100000\n" % (quota * 100000 or "max"))
                    (folder / "cpu/cpu.cfs_quota_us").write_text("%d\n" % (quota * 100000 or -1))
                    member.variables["CPUS"] = str(cpus)
                    self.assertEqual(self.count(member, cluster), expected)


if __name__ == "__main__":
    report.main()
