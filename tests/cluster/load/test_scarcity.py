#!/usr/bin/env tests/tools/python
"""A member that gets no more file descriptors or memory: it works, or it ends; never by half.

Its limits are lowered while it runs. Who was served before goes on being served, the others go
on without it, and afterwards all are equal.
"""

import os
import socket
import subprocess
import time
import unittest

from tests.harness import hostile, report
from tests.harness.client import Client, Failed
from tests.harness.cluster import WRAPPER, Cluster, eventually, is_kvd

STAGE = 3
NEEDS = ["servers"]

CONNECTIONS = 200
SPARE = 18      # descriptors beyond those that a member has open, which depend on its threads
FEW = 256       # files that a member may have open from the start
HELLO = hostile.opening()  # all that a client says that makes no call
MORE_MEMORY = 24 << 20  # bytes beyond what it has mapped
VALUE = b"v" * (512 * 1024)
WRITES = 120


def limit(member, what, value):
    subprocess.run(["prlimit", "--pid", str(member.process.pid), "--%s=%d" % (what, value)],
                   check=True)


def leak(member):
    """A connection that nobody will close."""
    connection = socket.create_connection(("127.0.0.1", member.client_port))
    try:
        connection.sendall(HELLO)
    except OSError:
        pass  # turned away
    return connection


def mapped_bytes(member):
    with open("/proc/%d/statm" % member.process.pid, encoding="ascii") as sizes:
        return int(sizes.read().split()[0]) * 4096


@unittest.skipUnless(is_kvd(), "how little suffices is kvd's")
class Scarcity(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster("scarcity")
        self.addCleanup(self.cluster.close)

    def test_without_descriptors_who_is_connected_is_served(self):
        self.cluster.start_and_wait()
        member = self.cluster.leader()
        with Client(member.endpoint) as early:
            early.put(b"early", b"before")
            limit(member, "nofile", len(os.listdir("/proc/%d/fd" % member.process.pid)) + SPARE)
            crowd = [socket.create_connection(("127.0.0.1", member.client_port))
                     for _ in range(CONNECTIONS)]
            end = time.monotonic() + 2
            while time.monotonic() < end:
                early.put(b"early", b"meanwhile")
                self.assertEqual(early.get(b"early").value, b"meanwhile")
                time.sleep(0.05)
            for connection in crowd:
                connection.close()
        self.assertIs(self.cluster.leader(), member, "it went on leading")
        with Client(member.endpoint) as late:
            eventually("it takes clients again", lambda: late.put(b"late", b"v"))
        self.cluster.wait_equal()

    def test_clients_that_never_leave_keep_no_member_out(self):
        for member in self.cluster.members:
            member.wrapper = WRAPPER + ["prlimit", "--nofile=%d" % FEW]
        self.cluster.start_and_wait()
        late, *others = self.cluster.members
        leaked = [leak(member) for member in others for _ in range(CONNECTIONS)]
        late.kill()
        time.sleep(0.5)  # who waits for a descriptor takes those of its links
        self.cluster.start(late)
        self.cluster.wait_ready()
        for member in others:
            self.assertIn("client connection limit reached", member.log_text())
            self.assertIn("LimitNOFILE", member.log_text())
        for connection in leaked:
            connection.close()
        with Client(others[0].endpoint) as client:
            eventually("it takes clients again", lambda: client.put(b"late", b"v"))

    def test_without_memory_it_ends_and_the_others_go_on(self):
        self.cluster.start_and_wait()
        member = self.cluster.leader()
        others = self.cluster.followers()
        member.may_crash = True
        limit(member, "as", mapped_bytes(member) + MORE_MEMORY)
        for number in range(WRITES):
            try:
                member.client.put(b"fill/%d" % number, VALUE, timeout=2)
            except Failed:
                pass
            if not member.running():
                break
        if member.running():  # it made do
            member.client.put(b"still", b"there")
        else:
            self.assertNotEqual(member.process.returncode, 0)
            self.assertIn("memory", member.log_tail(3))
        self.cluster.wait_writable(others[0])
        member.kill()
        self.cluster.start(member)
        self.cluster.wait_ready()
        self.cluster.wait_equal()


if __name__ == "__main__":
    report.main()
