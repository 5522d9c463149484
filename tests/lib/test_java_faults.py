#!/usr/bin/env tests/tools/python
"""Failover of the Java library when a member is reachable but cannot serve."""

import os
import random
import time
import unittest

from tests.harness import java, report
from tests.lib import package_faults

STAGE = 3
NEEDS = ["servers"]


def setUpModule() -> None:
    java.build()


class JavaFaults(package_faults.Faults, unittest.TestCase):
    command = java.command("Driver")
    # The library supports neither passwords nor etcd servers.
    test_clients_leave_a_paused_member_for_a_discovered_one_with_expired_tokens = None
    test_without_timelines_only_the_last_endpoint_may_change_its_cluster = None

    def test_many_locks_and_a_watch_survive_random_faults_during_writes(self) -> None:
        rng = random.Random(os.environ.get("SEED", "1"))
        cluster = self.cluster("random")
        driver, names = self.driver(*cluster.members), ["lock-%d" % i for i in range(1000)]
        for name in names:
            driver("lock", name, lock=name, ttl=30)
        driver("watch", "key", revision=1)
        written = []
        for member in 3 * rng.sample(cluster.members, 3):
            values = [str(len(written) + i) for i in range(100)]
            for value in values:
                driver.send("put", "key", value=value, lock=rng.choice(["", rng.choice(names)]))
            time.sleep(rng.uniform(0, 0.1))
            fail, repair = rng.choice([(member.pause, member.resume),
                                       (member.kill, lambda: cluster.start(member))])
            fail()
            written += [[driver.receive(), "key", value] for value in values]
            repair()
            cluster.wait_ready()
        self.assertEqual(driver("events", count=len(written)), written)
        self.assertFalse(driver("lost", lock=names[0], timeout=30))
        for name in names:
            driver("unlock", lock=name)


if __name__ == "__main__":
    report.main()
