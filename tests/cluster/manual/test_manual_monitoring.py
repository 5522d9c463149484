#!/usr/bin/env tests/tools/python
"""The commands of docs/monitoring.md run as printed, and have the described effects."""

from tests.harness import manual
from tests.harness.cluster import eventually
from tests.harness.managed import SECONDS

STAGE = 2
NEEDS = ["servers"]


class Monitoring(manual.PageTest):
    def test_every_command_runs_as_printed(self):
        self.install_as_in_the_guide()
        self.must("app", "kvctl put /app/mode fast")
        eventually("every member has a backup",
                   lambda: self.must("admin", "kvctl status").count(" ago") == 3, SECONDS, 1)
        self.follow("monitoring.md", "Check cluster health and status")
        self.follow("monitoring.md", "Check from a script that the cluster accepts writes")
        self.follow("monitoring.md", "Database size: find what uses space with kvctl du")
        self.start("admin", "kvctl watch /app/mode --rev 1", "fast")
        self.follow("monitoring.md", "Find the source of load: kvctl top")
        self.assertEqual(self.follow("monitoring.md", "List and clear alarms"), ["", ""])
        self.configure("m1", "monitoring.md", "Enable the metrics endpoint")
        self.assertEqual(self.follow("monitoring.md", "Enable the metrics endpoint")[1],
                         "etcd_server_has_leader 1\n")
        self.follow("monitoring.md", "Health checks: liveness and readiness probes")
        self.assertEqual(manual.block("monitoring.md", "Prometheus and Grafana", "yaml"),
                         manual.block("guide/monitoring.md", "Load the alerts", "yaml"))
        self.assert_followed("monitoring.md")


if __name__ == "__main__":
    manual.main()
