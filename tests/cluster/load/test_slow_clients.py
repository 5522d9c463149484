#!/usr/bin/env tests/tools/python
"""A connection that a member has closed keeps its socket for a while. That must neither cut
off a slow reader nor keep new clients out."""

import base64
import contextlib
import json
import socket
import tempfile
import time
import unittest
from typing import Any

from tests.harness import report
from tests.harness.cluster import WRAPPER, Cluster, Member, eventually, is_kvd
from tests.harness.transports import HOST, PATIENCE_SECONDS, RANGE, Http1

STAGE = 2
NEEDS = ["servers"]

THREADS = {"--io-threads": "2", "--io-inline=false": None}
LINGER_SECONDS = 5
VALUE = b"v" * 250000  # as JSON, more than a Unix socket holds


class Closing(Http1):
    headers = "Connection: close\r\n"


@unittest.skipUnless(is_kvd(), "kvd's own promises")
class ClosedConnections(unittest.TestCase):
    def ask_and_stall(self, name: str, options: dict[str, Any]) -> list[socket.socket]:
        """Two clients, of which one also ends its side."""
        path = self.enterContext(tempfile.TemporaryDirectory()) + "/socket"
        cluster = self.enterContext(Cluster(name, 1, dict(options)))
        member = cluster.members[0]
        cluster.extra["--listen-client-urls"] = "%s,unix://%s" % (member.client_url, path)
        cluster.start_and_wait()
        member.client.put(b"k", VALUE, timeout=PATIENCE_SECONDS)
        peers = [self.enterContext(socket.socket(socket.AF_UNIX)) for _ in range(2)]
        for peer in peers:
            peer.settimeout(PATIENCE_SECONDS)
            peer.connect(path)
            peer.sendall(Closing().request(RANGE, Closing().encode(RANGE, key=b"k"), "", 1))
            peer.recv(1, socket.MSG_PEEK)
        peers[1].shutdown(socket.SHUT_WR)
        return peers

    def test_a_slow_reader_receives_the_end_of_its_response(self) -> None:
        peers = self.ask_and_stall("slow-reader", {"--io-threads": "0"}) + \
            self.ask_and_stall("slow-reader-threads", THREADS)

        time.sleep(LINGER_SECONDS + 1)

        for peer in peers:
            self.assertTrue(
                base64.b64decode(json.loads(Closing().read(peer))["kvs"][0]["value"]) == VALUE)
            self.assertEqual(peer.recv(1), b"")

    def connect(self, member: Member, host: int) -> socket.socket:
        return self.enterContext(socket.create_connection(
            (HOST, member.client_port), PATIENCE_SECONDS, ("127.0.1.%d" % host, 0)))

    def test_a_burst_at_the_connection_limit_is_no_shortage_of_descriptors(self) -> None:
        cluster = self.enterContext(Cluster("burst-at-limit", 1, THREADS))
        member = cluster.members[0]
        member.wrapper = WRAPPER + ["prlimit", "--nofile=400"]
        cluster.start_and_wait()
        for _ in range(280):
            with contextlib.suppress(ConnectionResetError):  # beyond the limit
                self.connect(member, 1)
        eventually("the limit is reached", lambda: "connections-exhausted" in member.log_text())

        member.pause()
        burst = [self.connect(member, host) for host in range(2, 202)]
        burst[-1].sendall(b"GET /version HTTP/1.1\r\nHost: kvd\r\n\r\n")
        member.resume()

        self.assertIn(b"etcdserver", Http1().read(burst[-1]))
        self.assertEqual(member.terminate(), 0)
        self.assertNotIn("accept-failed", member.log_text())


if __name__ == "__main__":
    report.main()
