#!/usr/bin/env tests/tools/python
"""Runs the commands of compaction.md, limits.md and overload.md; see harness/manual.py."""

from tests.harness import manual
from tests.harness.cluster import eventually
from tests.harness.managed import SECONDS

STAGE = 2
NEEDS = ["servers"]

SETTINGS = (("compaction.md", "Raise the storage quota (increase the database size limit)"),
            ("compaction.md", "Keep history longer"),
            ("limits.md", 'Store larger values ("request is too large")'),
            ("overload.md", 'Rate limits ("too many requests")'))


class Compaction(manual.PageTest):
    def free_space(self):
        self.must("app", "kvctl put /app/mode fast")
        earlier = "--at @" + self.must("app", "sleep 1; date +%s; sleep 1").strip()
        self.must("app", "kvctl put /app/mode slow")
        self.examples = {"compaction 1042": lambda printed: "compaction " + printed.strip(),
                         "--at 20d": earlier}
        self.follow("compaction.md", "Check the database size and disk usage")
        self.follow("compaction.md", "Reduce disk usage (compact the history)")
        self.assertIn("does not reach back", self.must("app", "! kvctl get /app/mode " + earlier))
        eventually("the backups have the old value", lambda: self.must(
            "admin", "kvctl recover /app/ --dry-run " + earlier), SECONDS, 0.5)
        self.assertIn("-fast", self.follow("compaction.md", "Read values older than the history",
                                           "diff")[1])
        self.follow("compaction.md", 'Fix "database space exceeded" (NOSPACE alarm)')

    def change_limits(self):
        self.follow("limits.md", "Maximum value size", "put")
        for prompt in ("m1", "m2", "m3"):
            for page, heading in SETTINGS:
                self.configure(prompt, page, heading)
        for prompt in ("m2", "m3"):
            self.type(prompt, "systemctl restart kvd", "", False)
        printed = self.follow("compaction.md",
                              "Raise the storage quota (increase the database size limit)")
        self.assertEqual(printed[1].count(str(8 << 30)), 3)
        self.follow("compaction.md", "Keep history longer")
        self.follow("overload.md", 'Rate limits ("too many requests")')
        log = self.machines["m1"].log_tail(200)
        self.assertIn('"option":"max-history-days","value":"90"', log)
        self.assertIn('"option":"user-rate-limit","value":"500"', log)
        self.follow("limits.md", 'Store larger values ("request is too large")')

    def read_pages(self):
        self.must("app", "for key in /a /b /c /d 0; do kvctl put /app/jobs$key x; done")
        printed = self.follow("limits.md", "Read many keys in pages (pagination)")
        self.assertEqual([len(page.split()) for page in printed], [3, 2])

    def test_every_command_runs_as_printed(self):
        self.install_as_in_the_guide()
        eventually("each member has a backup", lambda: all(
            " to " in self.must(prompt, "kvctl snapshot list /var/backups/kvd")
            for prompt in ("m1", "m2", "m3")), SECONDS, 0.3)
        self.free_space()
        self.read_pages()
        self.change_limits()
        for page in ("compaction.md", "limits.md", "overload.md"):
            self.assert_followed(page)


if __name__ == "__main__":
    manual.main()
