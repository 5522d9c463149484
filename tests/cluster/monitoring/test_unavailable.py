#!/usr/bin/env tests/tools/python
"""What an operator sees when a cluster has no quorum, and when its store is full."""

import json
import os
import subprocess
import time
import unittest

from tests.harness import ports, report, timing
from tests.harness.client import Failed
from tests.harness.cluster import WRITTEN_SECONDS, Cluster, eventually, is_kvd
from tests.harness.observe import fetch

STAGE = 2
NEEDS = ["servers"]

KVCTL = os.environ.get("KVCTL", os.path.join(ports.ROOT, "build", "kvctl"))
QUOTA = 2000000
LARGE = b"x" * 400000


def kvctl(member, *arguments):
    """The exit code and all output."""
    ended = subprocess.run([KVCTL, "--endpoints", member.endpoint, *arguments], timeout=30,
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    return ended.returncode, ended.stdout.decode()


@unittest.skipUnless(is_kvd(), "etcd answers nobody until it has a leader")
class Unavailable(unittest.TestCase):
    def test_the_first_member_after_a_power_cut(self):
        with Cluster("alone") as cluster:
            cluster.start_and_wait()
            first = cluster.members[0]
            first.client.put(b"key", b"value")
            time.sleep(WRITTEN_SECONDS)
            for member in cluster.members:
                member.kill()
            cluster.start(first)
            with timing.within("serving HTTP after the start", 1):
                eventually("the pages answer", lambda: answers(first))
            self.assertEqual(fetch(first, "/livez")[0], 200)
            self.assertEqual(fetch(first, "/metrics")[0], 200)
            self.assertEqual(fetch(first, "/readyz")[0], 503)
            with timing.within("loading the state", 2):
                eventually("the state is read", lambda: "waiting for a majority: 1 of 3" in
                           fetch(first, "/readyz")[1])
            self.assertEqual(fetch(first, "/health")[0], 503)

            self.assertEqual(kvctl(first, "get", "key", "--consistency", "s"),
                             (0, "key\nvalue\n"))
            code, said = kvctl(first, "endpoint", "health")
            self.assertEqual(code, 1)
            self.assertIn("waiting for a majority: 1 of 3", said)
            code, said = kvctl(first, "--command-timeout", "1500ms", "put", "key", "other")
            self.assertEqual(code, 1, "surely not written")
            self.assertIn("no leader", said)

            cluster.start(cluster.members[1])
            cluster.wait_ready(first)
            self.assertEqual(kvctl(first, "get", "key"), (0, "key\nvalue\n"))

    def test_a_full_store_and_its_recovery(self):
        # With the default retention, automatic compaction would clear the alarm at any moment.
        options = {"--quota-backend-bytes": str(QUOTA), "--auto-compaction-retention": "0"}
        with Cluster("full", options=options) as cluster:
            cluster.start_and_wait()
            first, other = cluster.members[:2]
            revision = self.fill(first)
            status, text = fetch(first, "/health")
            self.assertEqual((status, json.loads(text)["reason"]), (503, "ALARM NOSPACE"))
            self.assertIn("alarm:NOSPACE", kvctl(other, "endpoint", "status")[1])
            eventually("the alarm is logged", lambda: "NOSPACE alarm raised" in first.log_text())
            self.assertEqual(first.log_text().count("NOSPACE alarm raised"), 1)
            self.assertEqual(kvctl(first, "lock", "--try", "demo", "--", "echo", "held"),
                             (0, "held\n"))

            code, said = kvctl(first, "compaction", str(revision), "--physical")
            self.assertEqual(code, 0, said)
            eventually("the alarm clears", lambda: fetch(first, "/health")[0] == 200)
            first.client.put(b"key", LARGE)

    def fill(self, member):
        """Overwrites one key until the quota is exceeded; returns the last revision."""
        revision = 0
        with self.assertRaisesRegex(Failed, "database space exceeded"):
            for _ in range(100):
                revision = member.client.put(b"key", LARGE)
        return revision


def answers(member):
    try:
        return fetch(member, "/livez", 0.5)[0] == 200
    except OSError:
        return False


if __name__ == "__main__":
    report.main()
