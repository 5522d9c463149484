#!/usr/bin/env tests/tools/python
"""A large read takes its values while the client reads them. On every transport it holds little
memory, shows one revision, and is never mistaken for complete after a failure."""

import base64
import http.client
import json
import socket
import struct
import subprocess
import unittest
from typing import Any, Iterator

from tests.harness import hostile, kvctl, report
from tests.harness.api import Api, methods
from tests.harness.client import Failed
from tests.harness.cluster import Cluster, environment, eventually, is_kvd
from tests.harness.secure import SecureCluster
from tests.harness.transports import (GRPC, HOST, Http1, INITIAL_WINDOW_SIZE, OPEN_WINDOW, RANGE,
                                      TRANSPORTS as ALL_TRANSPORTS, TXN, Transport, WINDOW, frames)

STAGE = 3
NEEDS = ["servers"]

MIB = 1 << 20
KEYS = 24  # far more than windows and sockets hold
ALL = {"key": b"k", "range_end": b"l"}


class CutShort(Exception):
    """The transport itself shows that the reply is incomplete."""


class Http10(Http1):
    """The end of the connection is the end of a large response."""

    name = "JSON on HTTP/1.0"

    def request(self, *arguments: Any, **options: Any) -> bytes:
        return super().request(*arguments, **options).replace(b"HTTP/1.1", b"HTTP/1.0", 1)


TRANSPORTS = (*ALL_TRANSPORTS, Http10())


def value_of(letter: bytes) -> bytes:
    return letter * MIB


def stream_frames(peer: socket.socket) -> Iterator[bytes]:
    """The DATA of the only stream."""
    for kind, flags, _, payload in frames(peer):
        if kind == hostile.RST_STREAM:
            raise CutShort
        if kind == hostile.DATA:
            yield payload
        if kind in (hostile.DATA, hostile.HEADERS) and flags & hostile.END_STREAM:
            return


def count_values(transport: Transport, peer: socket.socket, letter: bytes) -> int:
    """Reads a stalled reply to its end, and counts the values that consist of the letter."""
    if transport is GRPC:
        peer.sendall(OPEN_WINDOW + hostile.frame(
            hostile.SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, WINDOW)))
        body = b"".join(stream_frames(peer))
        if len(body) - 5 < int.from_bytes(body[1:5], "big"):
            raise CutShort
        return [kv.value for kv in methods[RANGE].reply.FromString(body[5:]).kvs].count(
            value_of(letter))
    try:
        body = transport.read(peer) if isinstance(transport, Http1) else b"".join(
            stream_frames(peer))
    except (http.client.IncompleteRead, ConnectionResetError):
        raise CutShort from None
    return [base64.b64decode(kv["value"]) for kv in json.loads(body)["kvs"]].count(value_of(letter))


@unittest.skipUnless(is_kvd(), "kvd's own promises")
class LargeReplies(unittest.TestCase):
    def start(self, **options: str) -> None:
        cluster = Cluster("large-replies", size=1, options={
            "--" + name.replace("_", "-"): value for name, value in options.items()})
        self.addCleanup(cluster.close)
        self.member = cluster.start_and_wait().members[0]
        self.api = Api(self.member.endpoint, 120)
        self.addCleanup(self.api.close)
        self.fill(b"a")

    def fill(self, letter: bytes, prefix: bytes = b"k") -> int:
        return max(self.api.call("etcdserverpb.KV/Put", key=b"%s%02d" % (prefix, number),
                                 value=value_of(letter)).header.revision for number in range(KEYS))

    def stall(self, transport: Any, tls: Any = None) -> socket.socket:
        peer = socket.socket()
        peer.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        peer.settimeout(60)
        peer.connect((HOST, self.member.client_port))
        if tls:
            tls.set_alpn_protocols(["http/1.1" if isinstance(transport, Http1) else "h2"])
            peer = tls.wrap_socket(peer, server_hostname=HOST)
        self.addCleanup(peer.close)
        peer.sendall(b"".join(transport.requests(RANGE, transport.encode(RANGE, **ALL), "")))
        # The method of the base class, because a TLS socket cannot peek.
        eventually("the reply begins",
                   lambda: len(socket.socket.recv(peer, 8192, socket.MSG_PEEK)) > 4096)
        return peer

    def test_a_stalled_reply_holds_little_and_survives_compaction_and_defragmentation(self) -> None:
        self.start(read_cache_bytes="0")
        peers = [self.stall(transport) for transport in TRANSPORTS]
        self.assertLess(self.member.metric("kvd_client_memory_unsent_bytes"), len(peers) * 10 * MIB)
        self.assertEqual(self.member.metric("kvd_client_memory_oversized_bytes"), 0)

        self.api.call("etcdserverpb.Maintenance/Defragment")
        self.api.call("etcdserverpb.KV/Compact", revision=self.fill(b"b"))

        for transport, peer in zip(TRANSPORTS, peers):
            with self.subTest(transport.name):
                self.assertEqual(count_values(transport, peer, b"a"), KEYS)
        eventually("all memory is released",
                   lambda: self.member.metric("kvd_client_memory_unsent_bytes") == 0)

    def test_replies_over_tls_are_whole_and_abandoned_ones_are_freed(self) -> None:
        cluster = SecureCluster("large-replies", size=1, options={"--read-cache-bytes": "8MiB"})
        self.addCleanup(cluster.close)
        member = self.member = cluster.start_and_wait().members[0]
        for number in range(KEYS):
            member.client.put(b"k%02d" % number, value_of(b"a"), timeout=120)
        transports = TRANSPORTS[:3]  # the console's origin is that of plain HTTP
        peers = [self.stall(transport, member.trust()) for transport in transports]

        for transport in transports:
            self.stall(transport, member.trust()).close()

        for transport, peer in zip(transports, peers):
            with self.subTest(transport.name):
                self.assertEqual(count_values(transport, peer, b"a"), KEYS)
        eventually("all memory is released",
                   lambda: self.member.metric("kvd_client_memory_unsent_bytes") == 0)
        self.stall(GRPC, member.trust())
        member.terminate()
        self.assertEqual(member.process.returncode, 0)

    def test_a_reply_survives_a_snapshot_unless_that_lacks_its_values(self) -> None:
        cluster = Cluster("large-replies", options={
            "--read-cache-bytes": "0", "--snapshot-count": "10", "--log-hold-entries": "10",
            "--snapshot-catchup-entries": "1"})
        self.addCleanup(cluster.close)
        self.member = cluster.start_and_wait().followers()[0]
        self.api = Api(cluster.leader().endpoint, 120)
        self.addCleanup(self.api.close)
        self.fill(b"a")
        first, second = self.stall(GRPC), self.stall(GRPC)

        self.install_snapshot(compact=False)
        self.assertEqual(count_values(GRPC, first, b"a"), KEYS)

        self.install_snapshot(compact=True)
        with self.assertRaises(CutShort):
            count_values(GRPC, second, b"a")
        self.assertEqual({kv.value for kv in cluster.wait_equal().kvs}, {b"b"})

    def install_snapshot(self, compact: bool) -> None:
        """Overwrites the keys while the member falls behind the leader's log."""
        before = self.member.log_text().count("snapshot-installed")
        self.member.pause()
        for number in range(6 * KEYS):
            revision = self.api.call("etcdserverpb.KV/Put", key=b"k%02d" % (number % KEYS),
                                     value=b"b").header.revision
            if compact and number == KEYS:
                self.api.call("etcdserverpb.KV/Compact", revision=revision, physical=True)
        self.member.resume()
        eventually("it installs a snapshot",
                   lambda: self.member.log_text().count("snapshot-installed") > before)

    def test_a_reply_whose_values_were_removed_is_visibly_incomplete(self) -> None:
        self.start(read_cache_bytes="0", quota_backend_bytes=str((2 * KEYS + 16) * MIB),
                   auto_compaction_retention="0")
        peers = [self.stall(transport) for transport in TRANSPORTS]
        stream = self.api.stream("etcdserverpb.KV/RangeStream", eager=False, **ALL).replies()
        next(stream)

        self.api.call("etcdserverpb.KV/Compact", revision=self.fill(b"b"))
        for number in range(12):  # half of the free quota, at which the pins yield
            revision = self.api.call("etcdserverpb.KV/Put", key=b"other%d" % number,
                                     value=value_of(b"c")).header.revision
        self.api.call("etcdserverpb.KV/Compact", revision=revision, physical=True)

        for transport, peer in zip(TRANSPORTS, peers):
            with self.subTest(transport.name), self.assertRaises(CutShort):
                count_values(transport, peer, b"a")
        with self.assertRaises(Failed) as caught:
            list(stream)
        self.assertIn("request timed out", caught.exception.text)
        eventually("it is logged", lambda: "response-aborted" in self.member.log_text())
        self.assertEqual(len(self.api.call(RANGE, **ALL).kvs), KEYS)

    def test_a_reply_is_visibly_incomplete_when_the_member_stops(self) -> None:
        self.start()
        peer = self.stall(TRANSPORTS[-1])

        self.member.terminate()

        with self.assertRaises(CutShort):
            count_values(TRANSPORTS[-1], peer, b"a")

    def test_scans_larger_than_the_cache_leave_hot_keys_in_it(self) -> None:
        self.start(read_cache_bytes="8MiB")
        self.api.call("etcdserverpb.KV/Put", key=b"hot", value=value_of(b"h"))
        self.api.call(RANGE, key=b"hot")

        for _ in range(3):
            self.api.call(RANGE, **ALL)
        eventually("the metrics show the scans", lambda: 3 * KEYS + 1 == sum(
            self.member.metric("kvd_read_cache_%s_total" % kind) for kind in ("hits", "misses")))
        hits = self.member.metric("kvd_read_cache_hits_total")
        self.api.call(RANGE, key=b"hot")

        eventually("the key is a hit",
                   lambda: self.member.metric("kvd_read_cache_hits_total") == hits + 1)
        self.assertLessEqual(self.member.metric("kvd_read_cache_bytes"), 8 * MIB)

    def test_libkvd_gets_the_error_by_which_it_pages_for_a_reply_beyond_its_limit(self) -> None:
        self.start()

        done = subprocess.run(kvctl.command([self.member], "--command-timeout=60s", "txn"),
                              input="\n" + "get k l\n" * (512 // KEYS + 1) + "\n\n", text=True,
                              capture_output=True, env=environment(), timeout=120, check=False)

        self.assertNotEqual(done.returncode, 0)
        self.assertIn("the reply is larger than 512 MiB", done.stderr)

    def test_a_reply_beyond_the_limit_of_grpc_is_rejected_and_logged_within_a_rate(self) -> None:
        self.start(max_response_bytes="2GiB")
        for _ in range(30):
            with self.assertRaises(Failed) as caught:
                self.api.call(TXN, success=[{"request_range": ALL}] * (2048 // KEYS + 1))
            self.assertIn("--max-response-bytes", caught.exception.text)

        eventually("it is logged", lambda: self.member.log_text().count("request-rejected") >= 10)
        self.assertLessEqual(self.member.log_text().count("request-rejected"), 20)


if __name__ == "__main__":
    report.main()
