#!/usr/bin/env tests/tools/python
"""The local cluster of ./deploy/up and its demo, in a private network namespace."""

import os
import subprocess
import tempfile
import unittest

from tests.harness import ROOT, names, report
from tests.harness.cluster import environment

STAGE = 2
NEEDS = ["servers"]

# Findings about a busy machine are possible, so the exit code of status is not compared.
SCRIPT = """
trap 'deploy/cluster down' EXIT
deploy/cluster up
[ $TLS = 0 ] || export KVCTL_CACERT=$KVD_DIR/certs/ca.crt \\
    KVCTL_CERT=$KVD_DIR/certs/root.crt KVCTL_KEY=$KVD_DIR/certs/root.key
build/kvctl status --endpoints "$(deploy/cluster endpoints)" || true
echo "$(ss --listening --tcp --no-header | wc -l) listeners"
"""


@unittest.skipUnless(names.is_isolated(), "private namespaces are not allowed here")
class Demo(unittest.TestCase):
    def run_demo(self, script, tls):
        with tempfile.TemporaryDirectory() as directory:
            done = subprocess.run(
                ["sh", "-ec", script], cwd=ROOT, capture_output=True, text=True, timeout=200,
                env=dict(environment(), KVD_DIR=directory, TLS=tls), check=False)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
            self.assertIn("\n6 listeners\n", done.stdout)
            self.assertFalse([name for name in os.listdir(directory) if "failover" in name])
            return done.stdout

    def test_the_failover_leaves_no_finding_and_no_member_behind(self):
        for tls in "01":
            with self.subTest(tls=tls):
                output = self.run_demo(SCRIPT, tls)
                self.assertRegex(output, "(?s)SIGKILL.*no data lost.*Locks: 0 held")
                self.assertNotIn("was killed", output)

    def test_a_closed_output_leaves_no_temporary_member_behind(self):
        script = SCRIPT.replace("cluster up", "cluster up | sed '/temporary cluster/q'")
        self.assertNotIn("SIGKILL", self.run_demo(script, "0"))


if __name__ == "__main__":
    names.run_isolated()
    report.main()
