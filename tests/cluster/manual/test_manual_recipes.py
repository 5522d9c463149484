#!/usr/bin/env tests/tools/python
"""The console blocks of docs/recipes.md and docs/load.md run as printed."""

import re

from tests.harness import manual
from tests.harness.managed_runbook import console_commands

STAGE = 2
NEEDS = ["servers"]


class Recipes(manual.PageTest):
    def test_every_command_runs_as_printed(self):
        self.install_as_in_the_guide()
        self.copy_keys()
        self.follow("recipes.md", "Turn a feature flag on or off")
        self.share_a_queue()
        self.assert_followed("load.md")
        self.assert_followed("recipes.md")

    def copy_keys(self):
        self.machines["admin"].path("/root/consul.json").write_text(
            '[{"key": "app/mode", "flags": 0, "value": "b3Blbg=="}]', "utf-8")
        self.follow("load.md", "Import keys from Consul")
        _, init = console_commands("guide/install.md", "2. Create the cluster")[0]
        self.must("m4", init.replace("10.0.0.1", "10.0.0.4").replace("m1", "m4"))
        token = re.search(r"kvdt1_[\w-]+", self.must("m4", "kvctl invite --user root"))[0]
        self.must("admin", "kvctl login %s --name staging && kvctl context use alice" % token)
        self.follow("load.md", "Copy keys to another cluster")
        self.assertEqual(self.must("m4", "kvctl get /app/mode --print-value-only"), "open\n")

    def share_a_queue(self):
        self.machines["app"].path("/root/worker.sh").write_text(
            manual.block("recipes.md", "Share a work queue between workers", "sh"), "utf-8")
        self.follow("recipes.md", "Share a work queue between workers")
        self.must("app", "for i in $(seq 6); do kvctl put /app/queue/$i $i; done")
        printed = self.must("app", "for i in 1 2 3; do sh worker.sh & done; wait")
        self.assertCountEqual(printed.splitlines(), ["working on %d" % i for i in range(1, 7)])
        self.assertEqual(self.must("app", "kvctl get /app/queue/ --prefix"), "")


if __name__ == "__main__":
    manual.main()
