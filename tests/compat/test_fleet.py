#!/usr/bin/env tests/tools/python
"""Hosts and publishers of a released kvctl and of this one share slots, halts and reports.

RELEASED is the tree of the released version. The last line is "N passed, N failed".
"""

import os
import subprocess

from tests.compat.versions import released_tree
from tests.harness import cli as kvctl
from tests.harness.cli import OK
from tests.harness.cli_hosts import HOST, RolloutCase
from tests.harness.cluster import eventually
from tests.harness.process import Running

STAGE = 3
NEEDS = ["servers", "released-last"]

OLD = os.path.join(released_tree(), "build", "kvctl")


class MixedFleet(RolloutCase):
    def start(self, *args):
        program = OLD if "old" in args else kvctl.KVCTL
        self.running.append(Running([program, *args], drain_seconds=2,
                                    env=kvctl.clean_environment()))
        return self.running[-1]

    def old_kvctl(self, *args):
        return subprocess.run([OLD, *args], env=kvctl.clean_environment(), capture_output=True,
                              text=True, timeout=kvctl.TIMEOUT)

    def halt(self, release, first, second):
        """The second host passes its check only after the first has failed its trial."""
        self.write(second + ".busy")
        self.release(release, "exit 3\n")
        self.reports(first, wanted=release, state="failed")
        eventually("the halt is recorded", lambda: ('"host":"%s"' % first).encode() in getattr(
            self.client.get((self.prefix + ".hosts/.stopped").encode()), "value", b""))
        os.remove(self.path(second + ".busy"))
        self.assertIn("it failed on " + first,
                      self.reports(second, wanted=release, state="waits")["why"])
        self.status(HOST)
        self.assertEqual(self.old_kvctl("release", "status", self.prefix).returncode, HOST)

    def test_slots_halts_and_waits_work_in_both_directions(self):
        self.write("conf/db.kvt", "{{%s.db | one}}" % self.prefix)
        self.release("v1", "port=1\n")
        for name in ("old", "new"):
            self.host(name, "--render", "--at-most", "1", "--settle", "1s", "--check",
                      "while [ -e %s.busy ]; do sleep 0.1; done" % self.path(name))
        for name in self.hosts:
            self.runs(name, "v1")

        self.halt("v2", "old", "new")
        result = self.old_kvctl("release", "rollback", self.prefix, "--wait", "30s")
        self.assertIn("v1 runs on 2 of 2 hosts", result.stdout)
        self.write("conf/other")
        self.halt("v3", "new", "old")
        self.assertIn("v1 runs on 2 of 2 hosts",
                      self.out("release", "rollback", self.prefix, "--wait", "30s"))

        lock = self.start("lock", "--slots", "1", self.prefix + ".hosts/.turns", "--",
                          "sh", "-c", "echo held; cat")
        lock.wait_line("held")
        self.release("v4", "port=4\n")
        eventually("both wait for the slot", lambda: len(
            self.client.prefix((self.prefix + ".hosts/.turns/").encode()).kvs) == 3)
        lock.process.stdin.close()
        self.assertIn("v4  2 hosts",
                      self.expect(OK, "release", "status", self.prefix, "--wait", "30s")
                      .stdout.decode())


if __name__ == "__main__":
    kvctl.main(own_server=True)
