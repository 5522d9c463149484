#!/usr/bin/env tests/tools/python
"""What kvctl reload --in-place reports when it may not change all of its directory."""

import os
import subprocess
import unittest

from tests.harness import cli as kvctl
from tests.harness.cli_hosts import RolloutCase
from tests.harness.process import Running

STAGE = 2
NEEDS = ["servers"]

NOBODY = 65534
# Root without these capabilities is like any other account, but keeps its credentials.
UNPRIVILEGED = ["setpriv", "--bounding-set=-dac_override,-dac_read_search,-fowner,-chown"]


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class InPlace(RolloutCase):
    def start_host(self) -> Running:
        host = Running([*UNPRIVILEGED, kvctl.KVCTL, "reload", "--prefix", self.prefix,
                        "--name", "web-1", "--into", self.path("web-1"), "--in-place",
                        "--debounce", "50ms", "--each", "--",
                        "grep", "-qv", "bad", self.path("web-1/server.conf")],
                       drain_seconds=2, env=kvctl.clean_environment())
        self.running.append(host)
        self.hosts["web-1"] = host
        return host

    def deploy(self, name: str) -> None:
        result = self.release(name, name + "\n", "--wait", "60s")
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertEqual(self.read("web-1/server.conf"), name + "\n")

    def test_entries_of_another_account_stay(self) -> None:
        self.release("v1", "v1\n")
        host = self.start_host()
        self.runs("web-1", "v1")
        self.write("web-1/__pycache__/settings.pyc")
        self.write("web-1/swap")
        for name, mode in (("web-1/__pycache__", 0o755), ("web-1/swap", 0o600)):
            os.chown(self.path(name), NOBODY, NOBODY)
            os.chmod(self.path(name), mode)

        self.deploy("v2")
        host.wait_error("is not part of the release, but stays")
        self.assertIn("rolled back from v3 to v2", self.rejected("v3", "bad\n"))
        self.assertEqual(self.read("web-1/server.conf"), "v2\n")
        self.stop_host("web-1")
        self.start_host()
        self.deploy("v4")
        self.assertEqual(self.status(), "v4  1 host  current\n")
        self.write("conf/swap")
        self.assertIn("web-1/swap: it belongs to another account", self.rejected("v5", "v5\n"))
        self.assertEqual(self.read("web-1/server.conf"), "v4\n")

    def test_a_release_that_cannot_be_undone_is_reported(self) -> None:
        self.write("conf/z.conf")
        self.release("v1", "v1\n")
        host = self.start_host()
        self.runs("web-1", "v1")
        immutable = self.path("web-1/z.conf")
        if subprocess.run(["chattr", "+i", immutable], check=False).returncode != 0:
            self.skipTest("needs immutable files")
        try:
            self.assertIn("could not be restored", self.rejected("v2", "v2\n"))
            self.assertNotIn("keeping", host.wait_error("Refused v2"))
        finally:
            subprocess.run(["chattr", "-i", immutable], check=True)
        self.deploy("v3")


if __name__ == "__main__":
    kvctl.main(own_server=True)
