#!/usr/bin/env tests/tools/python
"""A member's code stays in memory under memory pressure."""

import unittest

from tests.harness.cluster import Cluster, is_kvd

STAGE = 2
NEEDS = ["servers"]

LEAST_KIB = 3000  # of kvd and SQLite


def proc(member, name):
    with open("/proc/%d/%s" % (member.process.pid, name), encoding="ascii") as file:
        return file.read()


@unittest.skipUnless(is_kvd(), "etcd's may leave it")
class Resident(unittest.TestCase):
    def test_code_is_locked_in_memory(self):
        with Cluster("resident", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            if "asan" in proc(member, "maps"):
                self.skipTest("sanitizers lock nothing")
            locked = [line for line in proc(member, "status").splitlines()
                      if line.startswith("VmLck:")]
            self.assertGreater(int(locked[0].split()[1]), LEAST_KIB)


if __name__ == "__main__":
    unittest.main()
