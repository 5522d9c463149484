#!/usr/bin/env tests/tools/python
"""A released kvctl and this one, as hosts and as readers, with stops, shared names and outcomes.

RELEASED is the tree of the released version. The last line is "N passed, N failed".
"""

import os

from tests.compat.versions import released_tree
from tests.harness import cli as kvctl
from tests.harness.cli import OK
from tests.harness.cli_hosts import CHECK, RolloutCase
from tests.harness.process import Running

STAGE = 2
NEEDS = ["servers", "released-93147cc2"]  # 0.6.0, the last without stop records

OLD = os.path.join(released_tree(), "build", "kvctl")


class MixedReports(RolloutCase):
    def start(self, *args, old=False):
        self.running.append(Running([OLD if old or "old" in args else kvctl.KVCTL, *args],
                                    drain_seconds=2, env=kvctl.clean_environment()))
        return self.running[-1]

    def old_release(self, code, command, *args):
        process = self.start("release", command, self.prefix, *args, old=True)
        self.assertEqual(process.wait(), code, process.errors)
        return "\n".join(process.lines)

    def start_both(self):
        self.release("v1", "port=1\n")
        for name in ("old", "new"):
            self.host(name, "--check", CHECK)
            self.runs(name, "v1")

    def test_a_stopped_host_holds_up_no_released_reader(self):
        self.start_both()
        self.rejected("v2", "port=9090\n")
        self.reports("new", state="refused")
        self.stop_host("new")
        self.release("v3", "port=3\n", "--to", "none")
        # A host with a fresh lease would count for a minute.
        self.assertIn("v3 runs on 1 of 1", self.old_release(OK, "switch", "v3", "--wait", "20s"))
        self.assertIn("new  unreachable", self.old_release(OK, "status"))
        self.old_release(OK, "delete", "v1")
        self.assertIn("new  stopped", self.status())

        self.host("downgraded", "--name", "new", "--label", "old")
        self.runs("new", "v3")
        self.assertEqual(self.status(), "v3  2 hosts  current\n")

    def test_outcomes_count_released_hosts(self):
        self.start_both()
        self.rejected("v2", "port=9090\n")
        for name in self.hosts:
            self.reports(name, state="refused")
        self.assertEqual(self.release("v3", "port=3\n", "--wait", "30s").returncode, OK)
        self.assertIn("rejected by 2 hosts", self.out("release", "list", self.prefix))
        self.assertIn("v1 runs on 2 of 2",
                      self.out("release", "rollback", self.prefix, "v3", "--wait", "30s"))
        self.assertRegex(self.old_release(OK, "list"), "v3 .* rolled back")

    def test_a_released_host_with_the_same_name_is_a_conflict(self):
        self.release("v1", "port=1\n")
        self.host("new")
        self.runs("new", "v1")
        self.host("old", "--name", "new", "--label", "old")
        self.reports("new", labels=["old"], release="v1")
        self.release("v2", "port=2\n")
        self.hosts["new"].wait_line("listens on 2")
        self.reports("new", release="v2", conflict=True)


if __name__ == "__main__":
    kvctl.main(own_server=True)
