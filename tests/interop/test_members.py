#!/usr/bin/env tests/tools/python
"""etcdctl adds and removes members, through any of them, until one is left."""

import unittest

from tests.harness import report
from tests.harness.cluster import Cluster, eventually
from tests.interop import etcdctl

STAGE = 2
NEEDS = ["servers"]

NOWHERE = "--peer-urls=http://127.0.0.1:1"  # the URL of a new member that never starts
NOT_READY = b"can only promote a learner member which is in sync with leader"


class Members(unittest.TestCase):
    def run_on(self, member, *arguments):
        answer = etcdctl.run(member.endpoint, list(arguments))
        self.assertEqual(answer.code, 0, answer.err)
        return answer.out.decode()

    def ids(self, member):
        """Member IDs by name; a member that has not started has no name."""
        rows = [line.split(", ") for line in self.run_on(member, "member", "list").splitlines()]
        return {row[2]: row[0] for row in rows}

    def add_once_healthy(self, member, *options):
        """A cluster rejects changes until it has been healthy for 5 s."""
        def is_added():
            answer = etcdctl.run(member.endpoint, ["member", "add", "x", NOWHERE] + list(options))
            if answer.code != 0:
                self.assertIn(b"etcdserver: unhealthy cluster", answer.err)
            return answer.code == 0

        eventually("the cluster is healthy", is_added)

    def test_a_cluster_shrinks_to_one_that_serves(self):
        with Cluster("members") as cluster:
            cluster.start_and_wait()
            leader = cluster.leader()
            first, second = cluster.followers()

            self.add_once_healthy(first, "--learner")
            cluster.wait_ready()  # etcdctl 3.4 lists the members without a linearizable read
            learner = self.ids(second)[""]
            for asked in cluster.members:
                answer = etcdctl.run(asked.endpoint, ["member", "promote", learner])
                self.assertEqual(answer.code, 1)
                self.assertIn(NOT_READY, answer.err)

            self.run_on(second, "member", "remove", learner)
            self.run_on(first, "member", "remove", self.ids(first)[second.name])
            self.run_on(first, "put", "two", "left")
            self.run_on(leader, "member", "remove", self.ids(first)[leader.name])
            eventually("the last one leads",
                       lambda: etcdctl.run(first.endpoint, ["put", "one", "left"]).code == 0)
            self.assertEqual(list(self.ids(first)), [first.name])
            self.assertEqual(self.run_on(first, "get", "two", "--print-value-only"), "left\n")


if __name__ == "__main__":
    report.main()
