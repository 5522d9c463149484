#!/usr/bin/env tests/tools/python
"""A cluster grows from one member to five and shrinks to one while clients write."""

import os
import subprocess
import time
import unittest

from tests.harness import kvctl, report, timing
from tests.harness.cluster import Cluster, eventually, is_kvd
from tests.harness.pace import PACE
from tests.harness.writers import Writers

STAGE = 2
NEEDS = ["servers"]

WRITERS = 8
LEAVING = 2  # writers that use the members being removed
GAP_SECONDS = 0.2  # the longest write gap during any change
BASELINE_SECONDS = 1  # without changes, to measure the write latency of this machine
SLOW = 3          # the tolerated multiple of that latency
LEFT_SECONDS = 1.5  # the longest write gap for clients of removed members, which fail over
AT_ONCE = {"--strict-reconfig-check=false": None}  # no wait for 5 s of health


def rows(members):
    """The rows of member list, by name."""
    lines = kvctl.must(members, "member", "list").splitlines()
    return {line.split(", ")[2]: line.split(", ") for line in lines}


@unittest.skipUnless(is_kvd(), "the promises are kvd's")
class Members(unittest.TestCase):
    def grow(self, cluster):
        new = cluster.new_member()
        kvctl.must(cluster.members[:-1], "member", "add", new.name, "--peer-urls", new.peer_url)
        cluster.join(new)
        eventually("%s has its vote" % new.name, lambda: kvctl.has_vote(new), 30)

    def shrink(self, cluster, member):
        kvctl.must(cluster.running(), "member", "remove", member.name)
        self.assertEqual(member.process.wait(20), 0, "%s did not exit" % member.name)

    def test_a_cluster_grows_and_shrinks_under_load(self):
        with Cluster("members", size=1, options=AT_ONCE) as cluster:
            cluster.start_and_wait()
            PACE.measure(os.path.join(cluster.folder, "beat"))
            first = cluster.members[0]
            writers = Writers([first], WRITERS)
            for _ in range(4):
                self.grow(cluster)
            self.assertEqual(len(rows([first])), 5)
            began = time.monotonic()
            time.sleep(BASELINE_SECONDS)
            calm = eventually("a write completes", lambda: writers.longest(since=began))
            kvctl.must(cluster.members, "move-leader", "m3")
            leaving = Writers(cluster.members[1:4] + [first], LEAVING, first=WRITERS)
            while len(cluster.running()) > 1:
                leader = cluster.leader()
                self.shrink(cluster, leader if leader is not first else cluster.running()[-1])
            writers.finish()
            leaving.finish()
            print("the longest write took %d ms, without a change %d, where a member was left %d, "
                  % tuple(1000 * took for took in (writers.longest(), calm, leaving.longest())),
                  end="")
            self.assertEqual(writers.failed(), 0)
            self.assertEqual(writers.miscounted(first.client), [])
            self.assertEqual(leaving.miscounted(first.client), [])
            self.assertEqual(list(rows([first])), ["m1"])
        timing.limit("the longest write", writers.longest(), max(GAP_SECONDS, SLOW * calm))
        timing.limit("the longest write through a removed member", leaving.longest(), LEFT_SECONDS)

    def test_a_lost_machine_is_replaced(self):
        with Cluster("replace", options=AT_ONCE) as cluster:
            cluster.start_and_wait()
            cluster.members[0].client.put(b"k", b"v")
            lost = cluster.members[2]
            lost.kill()
            new = cluster.new_member()
            left = cluster.members[:2]
            arguments = ("member", "replace", lost.name, "--name", new.name,
                         "--peer-urls", new.peer_url)
            with subprocess.Popen(kvctl.command(left, *arguments), stdout=subprocess.PIPE,
                                  text=True) as interrupted:
                self.assertIn("was added", interrupted.stdout.readline())
                interrupted.kill()
            cluster.join(new)
            output = kvctl.must(left, *arguments)
            self.assertIn("The old member is removed", output)
            self.assertEqual(sorted(rows(left)), ["m1", "m2", "m4"])
            self.assertEqual(new.client.get(b"k").value, b"v")
            left[0].kill()
            cluster.wait_writable(new)


if __name__ == "__main__":
    report.main()
