#!/usr/bin/env tests/tools/python
"""Against etcd and kvd 0.7.0, each everyday command works or says what it needs."""

import os
import subprocess
import unittest

from tests.harness import kvctl, report
from tests.harness.cluster import Cluster, ReferenceEtcd, environment

STAGE = 2
NEEDS = ["servers", "released-c11b3cf7"]

LOCK = "lock /l --detach --ttl 1h"


class OlderServers(unittest.TestCase):
    def exits(self, code, line):
        """Returns stdout and stderr."""
        done = kvctl.run(self.members, *line.split())
        self.assertEqual(done.returncode, code, f"{line}\n{done.stderr}")
        return (done.stdout + done.stderr).strip()

    def check_key_commands(self, server):
        """Leaves the keys /a/K and /c/K."""
        cluster = self.enterContext(Cluster("older-servers", size=1, server=server))
        self.members = cluster.start_and_wait().members
        revision = self.members[0].client.put(b"/a/K", b"old")
        self.exits(0, "put /a/K new")
        self.assertRegex(self.exits(4, f"diff /a --rev {revision}"), r"(?s)\n-old\n.*\+new\n")
        self.assertEqual(self.exits(0, "cp /a/ /b/"), "copied 1 key")
        wait = kvctl.command(self.members, "get", "/c/K", "--wait=30s", "-wraw")
        with subprocess.Popen(wait, env=environment(), stdout=subprocess.PIPE) as waiter:
            self.exits(4, "get /c/K --wait 200ms")
            self.assertEqual(self.exits(0, "mv /b/ /c/"), "moved 1 key")
            self.assertEqual(waiter.communicate()[0], b"new")
        self.assertEqual(self.exits(0, "env /c -- printenv K"), "new")
        self.exits(4, "env /b")

    def test_kvd_0_7(self):
        self.check_key_commands(os.path.join(os.environ["RELEASED"], "build", "kvd"))
        fence = self.exits(0, LOCK)
        self.exits(121, LOCK)
        self.exits(0, f"mv /c/ /d/ --fence {fence}")
        self.exits(0, f"unlock {fence}")
        self.exits(7, f"mv /d/ /e/ --fence {fence}")
        self.assertEqual(self.exits(0, "ls /"), "/a/\n/d/")

    def test_etcd(self):
        self.check_key_commands(ReferenceEtcd())
        for line in (LOCK, "unlock /l:1", "mv /c/ /d/ --fence /l:1",
                     "release switch /r v1 --fence /l:1"):
            self.assertIn("needs a kvd server", self.exits(1, line))
        self.assertEqual(self.exits(0, "ls /"), "/a/\n/c/")
        self.assertEqual(self.exits(0, "lease list"), "found 0 leases")


if __name__ == "__main__":
    report.main()
