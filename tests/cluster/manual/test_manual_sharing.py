#!/usr/bin/env tests/tools/python
"""Runs the commands of sharing.md, audit-log.md and contexts.md; see harness/manual.py."""

from tests.harness import manual
from tests.harness.cluster import eventually
from tests.harness.managed import SECONDS

STAGE = 2
NEEDS = ["servers"]

ON_M1 = "--endpoints https://10.0.0.1:2379 --fixed-endpoints"


class Sharing(manual.PageTest):
    def share(self):
        self.follow("sharing.md", "Give a team its own namespace (multi-tenancy)")
        self.must("app", "kvctl login " + self.tokens.pop())
        self.assertIn("25 B of 100 MB  1 of 50000", self.follow("sharing.md", "Prefix quotas")[1])
        printed = self.follow("sharing.md", "Check, raise or remove a team's quota")
        self.assertIn("of 200 MB  1 of 50000", printed[1])
        self.assertNotIn("/teams/", self.must("admin", "kvctl quota list"))
        self.assertIn("small", self.must("app", "kvctl --context search get /teams/search/config"))
        self.assertIn("permission denied", self.must("app", "! kvctl --context search get /app/x"))

    def audit(self):
        """Only the member that receives a request records it, so these go to m1."""
        for grant in ("alice root", "app app"):
            self.must("m1", "kvctl --context kvd %s user grant-role %s" % (ON_M1, grant))
        self.must("app", "! kvctl --context app %s put /other x" % ON_M1)
        eventually("the record is written",
                   lambda: self.must("m1", "grep key=/other /var/log/kvd/audit.log"), SECONDS, 0.3)
        self.follow("audit-log.md", "Find denied requests and failed logins")
        self.follow("audit-log.md", "See who changed users, roles or permissions")

    def use_two_clusters(self):
        self.must("m4", "kvd init --address 10.0.0.4 && kvctl user add alice --no-password &&"
                        " kvctl user grant-role alice root && kvctl put greeting staging")
        self.follow("contexts.md", "Log in to a second cluster")
        self.follow("contexts.md", "Show which cluster kvctl connects to")
        self.follow("contexts.md", "Switch between clusters")
        self.follow("contexts.md", "Create, change or delete a context manually")
        self.follow("contexts.md", "Commands that kvctl runs")
        self.assertIn("hello", self.must(
            "admin", "kvctl --context alice env /teams/search -- kvctl get greeting"))
        self.follow("contexts.md", "Ambiguous cluster in a nested kvctl", "del greeting")
        self.assertEqual(self.must("admin", "kvctl get greeting -w raw"), "staging")

    def test_every_command_runs_as_printed(self):
        self.install_as_in_the_guide()
        self.share()
        self.audit()
        self.use_two_clusters()
        for page in ("sharing.md", "audit-log.md", "contexts.md"):
            self.assert_followed(page)


if __name__ == "__main__":
    manual.main()
