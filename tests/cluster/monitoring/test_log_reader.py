#!/usr/bin/env tests/tools/python
"""The reader of the server log is blocked, like a hanging log driver or a suspended terminal."""

import os
import time
import unittest

from tests.harness.cluster import Cluster, is_kvd

STAGE = 2
NEEDS = ["servers"]


def fill(pipe):
    """Fills the pipe completely."""
    try:
        while True:
            os.write(pipe, b"\n" * 4096)
    except BlockingIOError:
        pass


def empty(pipe, until):
    """Reads from the pipe up to this text."""
    text = b""
    while until not in text:
        try:
            text += os.read(pipe, 1 << 16)
        except BlockingIOError:
            time.sleep(0.01)
    return text


@unittest.skipUnless(is_kvd(), "etcd waits for who reads its log")
class LogReader(unittest.TestCase):
    def test_a_member_with_a_blocked_log_starts_and_serves(self):
        with Cluster("log-reader", size=1) as cluster:
            member = cluster.members[0]
            os.mkfifo(member.log_path)
            pipe = os.open(member.log_path, os.O_RDWR | os.O_NONBLOCK)
            try:
                fill(pipe)
                cluster.start()
                cluster.wait_ready()
                member.client.put(b"k", b"v", timeout=5)
                lines = empty(pipe, b'"event":"ready"')
                self.assertIn(b'"event":"starting"', lines)
                fill(pipe)
                self.assertEqual(member.terminate(), 0)
            finally:
                if member.running():
                    member.kill()
                os.close(pipe)
                os.remove(member.log_path)
                with open(member.log_path, "wb"):
                    pass


if __name__ == "__main__":
    unittest.main()
