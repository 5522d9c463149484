#!/usr/bin/env tests/tools/python
"""A slow disk and a slow link are told apart: in traces, in the log, and by kvctl doctor."""

from tests.harness import kvctl, report
from tests.harness.cluster import eventually
from tests.harness.traces import FaultyCluster, MockCollector, StageTest

STAGE = 2
NEEDS = ["servers"]


class Stages(StageTest):
    def test_each_fault_is_named(self) -> None:
        self.collector = MockCollector()
        self.addCleanup(self.collector.stop)
        with FaultyCluster("stages", "http://" + self.collector.address) as cluster:
            leader, follower = self.check_faults(cluster)

            def doctor_names_the_link() -> bool:
                for _ in range(4):
                    leader.client.put(b"k", b"v")
                return "in the stage quorum, waiting for " + follower.name in kvctl.run(
                    [leader], "doctor").stdout

            eventually("kvctl doctor names the stage", doctor_names_the_link, 120)


if __name__ == "__main__":
    report.main()
