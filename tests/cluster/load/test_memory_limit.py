#!/usr/bin/env tests/tools/python
"""A member stays within a memory limit, and a failed allocation fails only its call.

A limit on the address space needs no privileges, but makes kvd use a single malloc arena. A pod's
configuration is tested with cgroup files in a mount namespace. The kernel does not enforce those,
so the test compares the member's peak memory with the limit.
"""

import concurrent.futures
import contextlib
import pathlib
import socket
import subprocess
import tempfile
import unittest
from typing import Any, Iterator

from tests.harness import hostile, report
from tests.harness.api import Api
from tests.harness.client import Failed
from tests.harness.cluster import WRAPPER, Cluster, Member, eventually, is_kvd
from tests.harness.transports import (DELETE, GRPC, HOST, PUT, RANGE, TXN, WATCH, Http1, Http2,
                                      Transport, frames)

STAGE = 3
NEEDS = ["servers"]

AUTH = "etcdserverpb.Auth/"
MIB = 1 << 20
PATIENCE_SECONDS = 300
KEYS = 120
ALL = {"key": b"k/", "range_end": b"k0"}
THREADS = {"--io-threads": "2", "--io-inline=false": None}

# Preloaded, this refuses stacks while the file that the variable NO_STACKS names exists.
FAILING_MMAP = """
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>
void *mmap(void *at, size_t len, int protection, int flags, int fd, off_t offset)
{
    if ((flags & MAP_STACK) != 0 && access(getenv("NO_STACKS"), F_OK) == 0) {
        errno = ENOMEM;
        return MAP_FAILED;
    }
    return mmap64(at, len, protection, flags, fd, offset);
}
"""


def value_of(number: int) -> bytes:
    return b"%09d," % number * 100000


def peak_mib(member: Member, name: str) -> int:
    status = pathlib.Path("/proc/%d/status" % member.process.pid).read_text()
    return int(status.split(name + ":")[1].split()[0]) // 1024


@unittest.skipUnless(is_kvd(), "kvd's own promises")
class MemoryLimit(unittest.TestCase):
    def start(self, options: dict[str, Any], *wrapper: str) -> None:
        self.cluster = self.enterContext(Cluster(self.id().rsplit(".", 1)[1], 1, options))
        self.member = self.cluster.members[0]
        self.member.wrapper = WRAPPER + list(wrapper)
        self.cluster.start_and_wait()
        self.api = self.connect()

    def connect(self) -> Api:
        return self.enterContext(Api(self.member.endpoint, PATIENCE_SECONDS))

    def send(self, requests: bytes) -> socket.socket:
        peer = self.enterContext(
            socket.create_connection((HOST, self.member.client_port), PATIENCE_SECONDS))
        peer.sendall(requests)
        return peer

    def read_at_once(self, key: bytes, size: int) -> None:
        """600 calls, which all wait for the disk if the key is not cached."""
        body = GRPC.encode(RANGE, key=key)
        peer = self.send(Http2().opening() + b"".join(
            GRPC.request(RANGE, body, "", 2 * number + 1) for number in range(600)))
        received = ended = 0
        with contextlib.closing(frames(peer)) as arriving:
            while ended < 600:
                kind, flags, _, payload = next(arriving)
                received += len(payload) * (kind == hostile.DATA)
                ended += kind == hostile.HEADERS and flags & hostile.END_STREAM
        self.assertGreater(received, 600 * size)

    def watch(self, **fields: Any) -> Any:
        stream = self.connect().stream(WATCH)
        self.addCleanup(stream.cancel)
        stream.send(create_request=dict(fields, prev_kv=True))
        self.assertTrue(stream.read(PATIENCE_SECONDS).created)
        return stream

    def stalled_watch(self, transport: Transport) -> socket.socket:
        body = transport.encode(WATCH, create_request=dict(ALL, prev_kv=True))
        return self.send(b"".join(transport.requests(WATCH, body, "")))

    def events_of(self, stream: Any) -> Iterator[Any]:
        """Those of one revision."""
        while True:
            response = stream.read(PATIENCE_SECONDS)
            self.assertIsNotNone(response, stream.error)
            self.assertFalse(response.canceled, response.cancel_reason)
            yield from response.events
            if not response.fragment:
                return

    def assert_all_values(self, pairs: Any) -> None:
        self.assertEqual([pair.value == value_of(number) for number, pair in enumerate(pairs)],
                         [True] * KEYS)

    def read_watch_and_delete(self, options: dict[str, Any]) -> None:
        self.start(options, "prlimit", "--as=%d" % (512 * MIB))
        self.api.call(PUT, key=b"config", value=b"c" * 70000)
        for number in range(KEYS + 20):
            self.api.call(PUT, key=b"%s/%03d" % (b"k" if number < KEYS else b"l", number),
                          value=value_of(number))
        self.read_at_once(b"config", 70000)
        self.assert_all_values(self.api.call(RANGE, **ALL).kvs)

        stalled = [self.stalled_watch(transport) for transport in (Http1(), GRPC, GRPC, GRPC)]
        eventually("the watches exist", lambda: len(stalled) == self.member.metric(
            "etcd_debugging_mvcc_watcher_total"))
        revision = self.api.call(DELETE, key=b"k/", range_end=b"l0").header.revision
        eventually("a response waits", lambda: self.member.metric(
            "kvd_client_memory_unsent_bytes") > 100 * MIB, PATIENCE_SECONDS)
        waiting = [self.watch(start_revision=revision, fragment=fragment, **ALL)
                   for fragment in (False, True)]
        self.assertEqual(self.api.call(RANGE, key=b"config").count, 1)
        for peer in stalled:
            peer.close()
        for stream in waiting:
            self.assert_all_values(event.prev_kv for event in self.events_of(stream))

        too_wide = self.watch(key=b"k/", range_end=b"l0", start_revision=revision)
        self.assertIn("too large", too_wide.read(PATIENCE_SECONDS).cancel_reason)
        self.assert_all_values(self.api.call(RANGE, revision=revision - 1, **ALL).kvs)
        eventually("all memory is released",
                   lambda: self.member.metric("kvd_client_memory_unsent_bytes") == 0)
        print("peak: %d MiB resident, %d MiB of address space" % (
            peak_mib(self.member, "VmHWM"), peak_mib(self.member, "VmPeak")))

    def test_large_reads_watches_and_deletes_fit_without_threads(self) -> None:
        self.read_watch_and_delete({"--io-threads": "0"})

    def test_large_reads_watches_and_deletes_fit_with_threads(self) -> None:
        self.read_watch_and_delete(THREADS)

    def start_in_cgroup(self, limit: int, options: dict[str, Any]) -> None:
        if subprocess.run(["unshare", "--mount", "true"], capture_output=True,
                          check=False).returncode != 0:
            self.skipTest("needs a mount namespace (root)")
        self.start(options, "unshare", "--mount", "sh", "-c",
                   'mount -t tmpfs none /sys/fs/cgroup && mkdir /sys/fs/cgroup/memory && '
                   'echo "$0" | tee /sys/fs/cgroup/memory.max '
                   '>/sys/fs/cgroup/memory/memory.limit_in_bytes && exec "$@"', str(limit))
        eventually("it has found the limit",
                   lambda: 0 < self.member.metric("kvd_read_cache_max_bytes") <= limit / 4)

    def fit_in_cgroup(self, limit_mib: int, options: dict[str, Any]) -> None:
        """Six watchers, two sorts and two lists each receive a fifth of the limit at once."""
        self.start_in_cgroup(limit_mib * MIB, options)
        count = limit_mib // 5
        for prefix in (b"k", b"l"):
            for number in range(count):
                self.api.call(PUT, key=b"%s/%03d" % (prefix, number), value=value_of(number))
        kept = {"key": b"l/", "range_end": b"l0"}
        self.api.call(RANGE, **kept)  # fills the read cache
        watches = [self.watch(**ALL) for _ in range(6)]

        def read(api: Api, **fields: Any) -> int:
            return min(len(api.call(RANGE, **kept, **fields).kvs) for _ in range(2))

        with concurrent.futures.ThreadPoolExecutor(4) as threads:
            reads = [threads.submit(read, self.connect(), sort_target=target)
                     for target in ("VALUE", "VALUE", "KEY", "KEY")]
            self.api.call(DELETE, **ALL)
            self.assertEqual([len(list(self.events_of(one))) for one in watches], [count] * 6)
            self.assertEqual([one.result() for one in reads], [count] * 4)

        anonymous = peak_mib(self.member, "VmHWM") - peak_mib(self.member, "RssFile")
        print("peak: %d MiB of anonymous memory" % anonymous)
        self.assertLess(anonymous, limit_mib * 7 / 8, "the kernel needs the rest for sockets")

    def test_responses_fit_in_a_cgroup_of_256_mib_without_threads(self) -> None:
        self.fit_in_cgroup(256, {"--io-threads": "0"})

    def test_responses_fit_in_a_cgroup_of_256_mib_with_threads(self) -> None:
        self.fit_in_cgroup(256, THREADS)

    def log_in(self, *users: str) -> list[str]:
        """Enables authentication, and returns a token for each user."""
        self.api.call(AUTH + "RoleAdd", name="root")
        for user in users:
            self.api.call(AUTH + "UserAdd", name=user, password="secret")
            self.api.call(AUTH + "UserGrantRole", user=user, role="root")
        self.api.call(AUTH + "AuthEnable")
        return [self.api.call(AUTH + "Authenticate", name=user, password="secret").token
                for user in users]

    def test_watches_and_oversized_reads_of_several_users_share_one_budget(self) -> None:
        self.start({"--bcrypt-cost": "4"}, "prlimit", "--as=%d" % (512 * MIB))
        for number in range(KEYS):
            self.api.call(PUT, key=b"k/%03d" % number, value=value_of(number))
        self.api.call(RANGE, **ALL)  # fills the read cache
        root, anna, bert = self.log_in("root", "anna", "bert")
        revision = self.api.call(DELETE, metadata=(("token", root),), **ALL).header.revision
        body = GRPC.encode(WATCH, create_request=dict(ALL, prev_kv=True, start_revision=revision))
        self.send(b"".join(GRPC.requests(WATCH, body, root)))
        eventually("a response waits", lambda: self.member.metric(
            "kvd_client_memory_unsent_bytes") > 100 * MIB, PATIENCE_SECONDS)

        by_value = dict(ALL, sort_target="VALUE", revision=revision - 1)
        read = self.connect().begin(RANGE, metadata=(("token", anna),), **by_value)
        txn = self.connect().begin(TXN, metadata=(("token", bert),),
                                   success=[{"request_range": by_value}])

        self.assert_all_values(read.wait(PATIENCE_SECONDS).kvs)
        self.assert_all_values(txn.wait(PATIENCE_SECONDS).responses[0].response_range.kvs)

    def stall_watchers(self, *users: str) -> tuple[list[socket.socket], Any, int]:
        """Each user stalls 12 watchers of a 12 MB revision at a limit of 256 MiB. Also returns
        the metadata of another user, and the revision."""
        self.start_in_cgroup(256 * MIB, {"--bcrypt-cost": "4"})
        for number in range(12):
            self.api.call(PUT, key=b"k/%03d" % number, value=value_of(number))
        root, *tokens = self.log_in("root", *users)
        other = (("token", root),)
        body = GRPC.encode(WATCH, create_request=dict(ALL, prev_kv=True))
        stalled = [self.send(b"".join(GRPC.requests(WATCH, body, token))) for token in tokens * 12]
        eventually("the watches exist", lambda: len(stalled) == self.member.metric(
            "etcd_debugging_mvcc_watcher_total"))
        revision = self.api.call(DELETE, metadata=other, **ALL).header.revision
        eventually("responses wait", lambda: self.member.metric(
            "kvd_client_memory_unsent_bytes") > 64 * MIB, PATIENCE_SECONDS)
        return stalled, other, revision

    def watch_as(self, metadata: Any, **fields: Any) -> Any:
        stream = self.connect().stream(WATCH, metadata=metadata)
        self.addCleanup(stream.cancel)
        stream.send(create_request=dict(fields, prev_kv=True))
        self.assertTrue(stream.read(PATIENCE_SECONDS).created)
        return stream

    def test_stalled_watchers_of_several_users_share_one_budget(self) -> None:
        stalled, other, revision = self.stall_watchers("anna", "bert", "carl", "dora")
        large = [self.watch_as(other, start_revision=revision, **ALL) for _ in range(3)]
        small = self.watch_as(other, key=b"small")

        self.api.call(PUT, metadata=other, key=b"small")

        self.assertEqual(len(list(self.events_of(small))), 1)
        self.assertLess(self.member.metric("kvd_client_memory_unsent_bytes"), 100 * MIB)
        for peer in stalled:
            peer.close()
        self.assertEqual([len(list(self.events_of(one))) for one in large], [12] * 3)
        self.assertLess(peak_mib(self.member, "VmHWM") - peak_mib(self.member, "RssFile"), 224)

    def test_stalled_watchers_of_one_user_leave_memory_for_another(self) -> None:
        _, other, revision = self.stall_watchers("anna")

        self.api.call(PUT, metadata=other, key=b"own", value=value_of(0))
        reply = self.api.call(PUT, metadata=other, key=b"own", prev_kv=True)
        large = self.watch_as(other, start_revision=revision, **ALL)

        self.assertTrue(reply.prev_kv.value == value_of(0))
        self.assertEqual(len(list(self.events_of(large))), 12)

    def test_a_call_that_gets_no_stack_fails_alone(self) -> None:
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-o", folder / "mmap.so", "-"],
                       input=FAILING_MMAP, text=True, check=True)
        self.start({}, "env", "LD_PRELOAD=%s/mmap.so" % folder, "NO_STACKS=%s/flag" % folder)
        for number in range(3):
            self.api.call(PUT, key=b"k/%d" % number, value=value_of(number))
        long_read = {"success": [{"request_range": dict(ALL, sort_target="VALUE")}] * 2}
        lost = {"compare": [{"key": b"k/0", "target": "MOD", "mod_revision": 1}],
                "success": [{"request_put": {"key": b"k/0"}}], "failure": [{"request_range": ALL}]}
        won = {"success": [{"request_txn": {"success": [{"request_put": {"key": b"other"}}]}},
                           {"request_range": ALL}]}

        (folder / "flag").touch()
        for method, fields, error in ((RANGE, ALL, "too many requests"),
                                      (TXN, long_read, "too many requests"),
                                      (TXN, lost, "too many requests"),
                                      (TXN, won, "the write was applied"),
                                      (DELETE, dict(ALL, prev_kv=True), "the write was applied")):
            with self.subTest(method), self.assertRaisesRegex(Failed, error):
                self.api.call(method, **fields)
        (folder / "flag").unlink()

        self.assertEqual(self.api.call(RANGE, **ALL).count, 0)
        self.assertTrue(self.api.call(RANGE, revision=4, **ALL).kvs[2].value == value_of(2))

    def test_the_deepest_response_fits_its_stack(self) -> None:
        self.start({})
        for number in range(3):
            self.api.call(PUT, key=b"k/%d" % number, value=value_of(number))
        request = hostile.field(2, hostile.field(1, b"\x0a\x02k/\x12\x02k0"))
        for _ in range(63):
            request = hostile.field(2, hostile.field(4, request))

        reply = self.api.channel.unary_unary("/" + TXN)(request, timeout=PATIENCE_SECONDS)

        self.assertTrue(value_of(2) in reply)


if __name__ == "__main__":
    report.main()
