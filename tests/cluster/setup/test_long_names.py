#!/usr/bin/env tests/tools/python
"""Member names have no limit of their own."""

import unittest

from tests.harness import report
from tests.harness.cluster import Cluster, is_kvd

STAGE = 2
NEEDS = ["servers"]


@unittest.skipUnless(is_kvd(), "needs kvd")
class LongNames(unittest.TestCase):
    def test_members_with_long_names_bootstrap_a_cluster(self) -> None:
        cluster = self.enterContext(Cluster("long-names", size=2))
        for member in cluster.members:
            member.name = member.name.ljust(40000, "x")

        first = cluster.start_and_wait().members[0]

        cluster.wait_writable(first)
        self.assertEqual(sorted(listed.name for listed in first.client.members()),
                         [member.name for member in cluster.members])


if __name__ == "__main__":
    report.main()
