#!/usr/bin/env tests/tools/python
"""The commands of docs/troubleshooting.md run as printed, and have the described effects."""

import re

from tests.harness import manual
from tests.harness.cluster import eventually
from tests.harness.managed import SECONDS
from tests.operator.machines import CONFIG

STAGE = 2
NEEDS = ["servers"]


class Troubleshooting(manual.PageTest):
    def test_every_command_runs_as_printed(self):
        self.install_as_in_the_guide()
        self.must("app", "kvctl put /app/mode fast")
        self.lose_a_lock()
        eventually("every member has a backup",
                   lambda: self.must("admin", "kvctl status").count(" ago") == 3, SECONDS, 1)
        self.follow("troubleshooting.md", "Collect diagnostics for a bug report")
        self.follow("troubleshooting.md", "High CPU or memory usage")
        self.follow("troubleshooting.md",
                    'Timeouts: "context deadline exceeded" and "request timed out"')
        self.free_space()
        self.must("m1", "sed -i '1i log-levle: debug' " + CONFIG)
        self.follow("troubleshooting.md", "The server (member) does not start", failing="kvd")
        self.must("m1", "sed -i 1d " + CONFIG)
        self.must("m3", "echo 'election-timeout: 8000' >>" + CONFIG)
        self.outage()
        self.follow("troubleshooting.md", "Settings that differ between members")
        self.assert_followed("troubleshooting.md")

    def wait_printed(self, command, text):
        eventually("%s prints %s" % (command, text),
                   lambda: text in self.must("admin", command + " || true"), SECONDS, 0.5)

    def lose_a_lock(self):
        self.start("app", "kvctl lock /locks/app/report --ttl 8s", "token 1").process.kill()
        self.wait_printed("kvctl why /locks/app/report", "was lost")
        self.follow("troubleshooting.md", "Find out why a lock or lease was lost")

    def free_space(self):
        self.examples["1042"] = lambda printed: re.search(r"\d+", printed)[0]
        self.follow("troubleshooting.md", '"database space exceeded"')
        self.assertIn("required revision has been compacted",
                      self.must("admin", "! kvctl get greeting --rev 2"))
        self.follow("troubleshooting.md", '"the disk is full" (no space left on device)')

    def outage(self):
        self.machines["m3"].stop()
        self.wait_printed("kvctl get greeting", "hello")
        self.follow("troubleshooting.md", "Check a cluster with kvctl status", failing="status")
        self.follow("troubleshooting.md", "Diagnose a cluster with kvctl doctor", failing="doctor")
        self.follow("troubleshooting.md", 'Cannot connect: "connection refused"', failing="get")
        self.machines["m2"].stop()
        self.wait_printed("kvctl endpoint status", "no leader")
        self.follow("troubleshooting.md", '"etcdserver: no leader"', failing="status")
        self.wait_healthy("admin")


if __name__ == "__main__":
    manual.main()
