#!/usr/bin/env tests/tools/python
"""What keeps containers from losing a stopped member's writes, or from serving two clusters."""

import os
import re
import unittest

from tests.harness import report
from tests.harness.cluster import WORK, eventually, is_kvd
from tests.harness.supervised import Deployment

STAGE = 2
NEEDS = ["servers"]

SECONDS = 120


def until(what, condition):
    return eventually(what, condition, SECONDS, pause=0.2)


@unittest.skipUnless(is_kvd(), "etcd has no supervisor")
class Guards(unittest.TestCase):
    def deploy(self, name, size):
        self.deployment = Deployment(os.path.join(WORK, "supervise-" + name), size)
        self.addCleanup(self.deployment.close)
        return self.deployment.containers

    def test_a_recovery_refuses_beside_a_member_that_does_not_start(self):
        first, second, third = self.deploy("starting", 3)
        self.deployment.start()
        first.kvd("init")
        snapshot = str(self.deployment.folder / "snapshot.db")
        first.kvctl("snapshot", "save", snapshot)
        for container in (first, second, third):
            container.stop()
        second.variables = {"KVD_MAX_TXN_OPS": "many"}
        second.start()
        until("its kvd fails", lambda: "member-exited" in second.log())

        result = second.kvd("init", "--from", snapshot, "--timeout", "1s", check=False)
        self.assertEqual(result.returncode, 1, result.stdout)
        self.assertIn(second.endpoint + " has a member that is not serving", result.stdout)

        first.start()
        result = first.kvd("init", "--from-survivor", "--timeout", "1s", check=False)
        self.assertEqual(result.returncode, 1, result.stdout)
        self.assertRegex(result.stdout, "nothing was changed: " + second.endpoint)
        first.kvd("init", "--from-survivor", "--force")

        first.stop()
        logged = len(first.log())
        first.start()
        until("the recovered member is ready", first.is_ready)
        self.assertNotIn("starts in a few seconds", first.log()[logged:])

    def test_a_member_does_not_start_beside_another_cluster(self):
        first, second = self.deploy("rivals", 2)
        first.start()
        first.kvd("init", "--force")
        second.variables = {"KVD_JOIN_ADDRESSES": second.endpoint}
        second.start()
        second.kvd("init", "--force")
        until("it is logged", lambda: '"second-cluster"' in first.log())
        self.assertTrue(first.is_ready())

        second.stop()
        second.variables = {}
        second.start()
        until("it waits", lambda: second.waits_for(first.endpoint + " serves cluster"))

        first.stop()
        second.stop()
        second.start()
        until("it still waits", lambda: second.waits_for("has served another"))
        os.remove(re.search(r"delete (\S+)\. ", second.page("/readyz")[1])[1])
        until("the remedy starts it", second.is_ready)

        second.stop()
        first.start()
        until("the other cluster is back", first.is_ready)
        second.start()
        until("it waits again", lambda: second.waits_for(first.endpoint + " serves cluster"))
        second.kvd("join", "--force")
        self.assertIn(second.name, first.kvctl("member", "list").stdout)


if __name__ == "__main__":
    report.main()
