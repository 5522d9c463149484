#!/usr/bin/env tests/tools/python
"""A member name that does not fit into a handshake aborts neither a join nor a quorum probe."""

import unittest

from tests.harness import report
from tests.harness.cluster import Cluster, eventually, is_kvd

STAGE = 2
NEEDS = ["servers"]


@unittest.skipUnless(is_kvd(), "needs kvd")
class LongName(unittest.TestCase):
    def test_a_join_is_refused_only_if_its_request_cannot_hold_the_name(self) -> None:
        cluster = self.enterContext(Cluster("long-name-join", size=1)).start_and_wait()
        member = cluster.new_member()

        member.name = "x" * 33000
        cluster.join(member)
        self.assertEqual(member.wait_exit(), 1)
        self.assertIn("33000 bytes are too long for a join request", member.log_text())

        member.name = "x" * 32000
        cluster.join(member)
        eventually("the cluster answers", lambda: "was not added" in member.log_text())

    def test_a_forced_new_cluster_still_finds_the_quorum(self) -> None:
        cluster = self.enterContext(Cluster("long-name-probe")).start_and_wait()
        member = cluster.members[0]
        member.terminate()

        member.name = "x" * 33000
        member.start({**cluster.options_of(member), "--force-new-cluster": None})

        self.assertGreater(member.wait_exit(), 0)
        self.assertIn("--ignore-live-quorum", member.log_text())


if __name__ == "__main__":
    report.main()
