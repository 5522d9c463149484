#!/usr/bin/env tests/tools/python
"""The commands of standby-cluster.md, and the example of leases during a cutover, run as
printed."""

import json
import re
import signal

from tests.harness import manual
from tests.harness.cluster import eventually
from tests.harness.managed import SECONDS

STAGE = 2
NEEDS = ["servers"]

PRIMARY = ("m1", "m2", "m3")
FORWARD = " --from-context site-a --context site-b"
METRICS = "/var/lib/prometheus/node-exporter/kvd-mirror.prom"
KEYS = 1000


class Standby(manual.PageTest):
    PROMPTS = (*manual.PageTest.PROMPTS, "mirror")

    def keys(self, prompt):
        lines = self.must(prompt, "kvctl get /app/ --prefix").splitlines()
        return dict(zip(lines[::2], lines[1::2]))

    def put(self, prompt, key):
        printed = self.must(prompt, "kvctl put %s yes -w json" % key)
        return int(json.loads(printed)["header"]["revision"])

    def wait_mirrored(self):
        eventually("the standby follows", lambda: self.keys("m4") == self.keys("m1") and
                   self.must("mirror", "kvctl mirror status" + FORWARD), SECONDS, 0.3)

    def restart_mirror(self):
        self.background[-1].stop()
        mirror = self.start("mirror", "kvctl mirror --standby" + FORWARD)
        eventually("the mirror is active", lambda: re.search(
            "has all|Resuming", "".join(mirror.lines + mirror.errors)), SECONDS)
        self.wait_mirrored()

    def kill_primary(self):
        for prompt in PRIMARY:
            self.machines[prompt].unit.stop(signal.SIGKILL)

    def replicate(self):
        self.must("m1", "seq -f 'key%%g=value' %d >keys.properties && "
                        "kvctl load keys.properties --prefix /app/" % KEYS)
        self.follow("standby-cluster.md", "Setting up replication")
        eventually("the mirror is up", lambda: self.must(
            "mirror", "grep -x 'kvd_mirror_up 1' " + METRICS), SECONDS, 0.3)
        self.must("app", "kvctl put /app/mode fast")
        self.wait_mirrored()
        self.assertEqual(len(self.keys("m4")), KEYS + 1)
        self.follow("standby-cluster.md", "Check that the standby is in sync")
        self.follow("standby-cluster.md", "Copy users and log clients in to the standby")
        self.follow("standby-cluster.md", "The read-only standby", failing="kvctl put")
        self.follow("standby-cluster.md", "Monitoring replication lag")

    def fail_over_and_back(self):
        keys = self.keys("m1")
        self.kill_primary()
        self.follow("standby-cluster.md", "Failover after losing the primary site")
        self.assertEqual(self.keys("m4"), {**keys, "/app/site": "b"})
        self.assertEqual(self.background[-1].wait(SECONDS), 0)
        for prompt in PRIMARY:
            self.machines[prompt].start()
        self.wait_healthy("m1")
        lost = self.put("app", "--context app /app/lost")
        self.assertGreater(self.put("m4", "/app/later"), lost + 10 ** 11)
        self.follow("standby-cluster.md", "Failback", failing="--standby --once")
        self.assertEqual(self.keys("m1"), {**keys, "/app/site": "a", "/app/later": "yes"})
        self.assertEqual(self.background[-1].wait(SECONDS), 0)

    def switch_over(self):
        self.restart_mirror()
        self.follow("standby-cluster.md", "Planned switchover to the standby")
        self.put("app", "/app/undone")
        self.restart_mirror()
        self.examples["6b760b89c56c0c00"] = lambda printed: printed.split()[1]
        printed = self.follow("migrating-from-etcd.md", "Leases during a cutover", before={
            "timetolive": lambda: eventually(
                "the key is mirrored", lambda: "/app/worker" in self.keys("m4"), SECONDS, 0.3)})
        self.assertEqual(re.findall(r"TTL\((\d+)s", "".join(printed)), ["300", "600", "300"])
        self.must("mirror", "kvctl mirror cutover --undo" + FORWARD)

    def restore_the_source(self):
        self.restart_mirror()
        self.must("m1", "kvctl snapshot save kvd.db")
        self.put("m1", "/app/abandoned")
        self.wait_mirrored()
        self.kill_primary()
        self.must("m1", "kvd init --from kvd.db")
        self.assertEqual(self.background[-1].wait(SECONDS), 4)
        self.assertIn(b"does not continue the mirrored history", self.background[-1].err)
        self.follow("standby-cluster.md", "If the source is rebuilt, restored or rolled back",
                    failing="--standby --once",
                    before={"--replace": lambda: self.assertIn("/app/abandoned", self.keys("m4"))})
        self.assertNotIn("/app/abandoned", self.keys("m4"))

    def test_every_command_runs_as_printed(self):
        self.install_as_in_the_guide()
        self.replicate()
        self.fail_over_and_back()
        self.switch_over()
        self.restore_the_source()
        self.follow("standby-cluster.md", "Stop replication and retire the standby")
        self.must("app", "kvctl put /app/mode slow --context site-b")
        self.assert_followed("standby-cluster.md")


if __name__ == "__main__":
    manual.main()
