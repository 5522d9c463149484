#!/usr/bin/env tests/tools/python
"""Runs the commands of keys.md as printed, as a restricted user; see harness/manual.py."""

import json

from tests.harness import manual
from tests.harness.cluster import eventually
from tests.harness.managed import SECONDS

STAGE = 2
NEEDS = ["servers"]


class Keys(manual.PageTest):
    is_installed = False

    def type(self, prompt, command, documented, fails):
        """The page omits no line of output."""
        printed = super().type(prompt, command, documented, fails)
        if self.is_installed and command != "cat changes":  # see wait_for_the_watch
            self.assertEqual(printed.count("\n"), documented.count("\n"), printed)
        return printed

    def get(self, key):
        return json.loads(self.must("app", "kvctl get -w json " + key))

    def values(self, prefix):
        return [pair["value"] for pair in self.get(prefix + " --prefix").get("kvs", [])]

    def set_example_time(self, example):
        self.examples[example] = "--at @" + self.must("app", "sleep 1; date +%s; sleep 1").strip()

    def wait_for_the_watch(self):
        """A watch does not show when it has begun, so this writes until it reports a change."""
        eventually("the watch prints", lambda: self.must(
            "app", "grep -x on changes || { kvctl put /app/flags/search on; false; }"),
            SECONDS, 0.3)

    def read_and_write(self):
        app = self.machines["app"]
        self.follow("keys.md", "Set or update a key (put)")
        self.examples["--rev 3"] = "--rev %d" % self.get("/app/mode")["header"]["revision"]
        self.set_example_time("--at 2h")
        self.follow("keys.md", "Read the value of a key (get)")
        self.assertIn("exit code 4", self.follow("keys.md", "Check whether a key exists")[0])
        self.follow("keys.md", "List all keys under a prefix")
        self.assertEqual(self.follow("keys.md", "Count keys"), ["3\n"])
        self.follow("keys.md", "Search keys and values")
        app.path("/root/logo.png").write_bytes(bytes(range(256)))
        self.follow("keys.md", "Store a file or a binary value")
        app.environment["VISUAL"] = "sed -i s/5432/5433/"
        self.follow("keys.md", "Edit a value in an editor")
        self.assertEqual(self.values("/app/db/port"), ["5433"])
        self.assertIn('"value":"fast"', self.follow("keys.md", "Get JSON output in scripts")[0])

    def write_conditionally(self):
        self.follow("keys.md", "Update a key only if it is unchanged (compare-and-swap)", "safe")
        self.follow("keys.md", "Create a key only if it does not exist", "counter 100")
        self.follow("keys.md", "Increment a counter atomically")
        self.assertEqual(self.values("/app/counter"), ["1"])
        self.must("app", "kvctl put /app/counter -- -1")
        self.follow("keys.md", "Increment a counter atomically")
        self.assertEqual(self.values("/app/counter"), ["0"])
        self.machines["app"].path("/root/move.txn").write_text(
            manual.block("keys.md", "Update several keys atomically (transaction)", "text"))
        self.follow("keys.md", "Update several keys atomically (transaction)")

    def use_the_history(self):
        self.follow("keys.md", "See who changed a key, and when (history)")
        self.follow("keys.md", "Read an old value (previous version) of a key")
        self.follow("keys.md", "Delete a key, or all keys under a prefix")
        self.assertEqual(self.values("/app/db/"), [])
        self.examples["undo 13"] = lambda printed: "undo " + printed.split()[0]
        self.follow("keys.md", "Undo a change or an accidental delete")
        self.assertEqual(self.values("/app/db/"), ["db2.example.com", "6432"])

    def expire_and_watch(self):
        self.follow("keys.md", "Make a key expire (TTL)")
        self.examples["6b7656245f8e2c00"] = lambda printed: printed.split()[0]
        self.assertIn("TTL(1800s)",
                      self.follow("keys.md", "Check, renew or end a key's TTL (lease)")[1])
        self.assertEqual(self.values("/app/maintenance"), [])
        self.follow("keys.md", "Watch keys for changes", before={"cat": self.wait_for_the_watch})
        self.follow("keys.md", "Run a command or script when a key changes")
        self.must("app", "kvctl put /app/flags/search off")
        self.background[-1].wait_line("/app/flags/search is now off", SECONDS)

    def test_every_command_runs_as_printed(self):
        self.install_as_in_the_guide()
        self.is_installed = True
        self.read_and_write()
        self.write_conditionally()
        self.use_the_history()
        self.expire_and_watch()
        self.follow("keys.md", "Run a program with keys as environment variables")
        self.follow("keys.md", "Wait until a key exists")
        printed = self.follow("keys.md", "See what changed since this morning", "diff",
                              {"echo 81": lambda: self.set_example_time("--at 08:00")})
        self.assertIn("-80\n+81\n", printed[-1])
        self.must("admin", "kvctl compaction %d" % self.get("/app/mode")["header"]["revision"])
        self.follow("keys.md", "Find out why the history of a key is empty")
        self.assert_followed("keys.md")


if __name__ == "__main__":
    manual.main()
