#!/usr/bin/env tests/tools/python
"""Members on different CPU architectures form one cluster, and open each other's data directories.

OTHER is a kvd for another architecture that this system can run; tests/deb/arm64 sets that up.
Emulated members are slow, so there are few writes.
"""

import os
import unittest

from tests.compat.versions import Cluster  # imports support
from tests.harness import report
from tests.harness.cluster import SERVER

STAGE = 3
NEEDS = ["servers"]

OTHER = os.environ.get("OTHER")
SECONDS = 20  # the timeout of a call
SIZES = (1, 100, 40000)  # value sizes in bytes; the last one spans several frames


class Processors(unittest.TestCase):
    def setUp(self):
        self.assertTrue(OTHER, "OTHER is not set; run make arm64")
        self.cluster = self.enterContext(Cluster("processors", server=OTHER))
        self.written = {}

    def work(self):
        """Writes through each member, and reads all earlier writes through the next."""
        members = self.cluster.members
        for member in members:
            for size in SIZES:
                key = b"%d" % len(self.written)
                self.written[key] = key * (size // len(key))
                member.client.put(key, self.written[key], timeout=SECONDS)
        for number, (key, value) in enumerate(self.written.items()):
            found = members[number % len(members)].client.get(key, timeout=SECONDS)
            self.assertEqual(found.value, value)

    def replace_all(self, server, end):
        for member in self.cluster.members:
            end(member)
            member.server = server
            self.cluster.start(member)
            self.cluster.wait_ready(member)
            self.work()
        self.cluster.wait_equal()

    def test_members_change_from_one_to_the_other_and_back(self):
        self.cluster.start_and_wait()
        self.work()
        self.replace_all(SERVER, lambda member: member.terminate(SECONDS))
        self.replace_all(OTHER, lambda member: member.kill())


if __name__ == "__main__":
    report.main()
