#!/usr/bin/env tests/tools/python
"""Runs the console blocks of docs/keys.md as a restricted user, and compares their output."""

import subprocess

from tests.harness import report
from tests.harness.cli_relay import Case
from tests.harness.managed_runbook import console_steps, missing_lines

STAGE = 2
NEEDS = ["servers"]


class Page(Case):
    def follow(self, heading):
        _, commands, outputs = zip(*console_steps("keys.md", heading))
        printed = subprocess.run(["bash", "-c", "\n".join(commands)], env=self.env, text=True,
                                 stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=120,
                                 check=False).stdout
        documented = "".join(outputs)
        self.assertEqual(missing_lines(documented, printed), [], printed)
        self.assertEqual(printed.count("\n"), documented.count("\n"), printed)

    def test_the_examples_print_what_the_page_shows(self):
        self.act_as("app", "readwrite /app/ --prefix")
        self.follow("Run a program with keys as environment variables")
        self.follow("Wait until a key exists")
        self.follow("See what changed since this morning")
        self.compact()
        self.follow("Find out why the history of a key is empty")


if __name__ == "__main__":
    report.main()
