#!/usr/bin/env tests/tools/python
"""Arguments mean the same in every environment, and control characters in users' text reach
neither kvctl's messages nor kvd's log."""

import json
import os
import pathlib
import subprocess
import unittest

from tests.harness import ROOT, cluster, report
from tests.harness.cli_servers import ManagedServer

STAGE = 2
NEEDS = ["servers"]

KVCTL = os.environ.get("KVCTL", os.path.join(ROOT, "build", "kvctl"))
HOSTILE = "é\x9b31m\x85\x7f"
CONTROL = "[\x00-\x08\x0b-\x1f\x7f-\x9f]"


class Text(unittest.TestCase):
    server: ManagedServer

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = cls.enterClassContext(ManagedServer())

    def kvctl(self, *words: str, **variables: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [KVCTL, "--command-timeout=60s", *words],
            input="new", capture_output=True, encoding="utf-8", timeout=120, check=True,
            env={**self.server.environment(), **variables})

    def test_options_may_follow_arguments_in_any_environment(self) -> None:
        for name in ("POSIXLY_CORRECT", "POSIX_ME_HARDER"):
            self.kvctl("put", "k/a", "--prev-kv", **{name: "1"})
            self.assertEqual(self.kvctl("get", "k/a", "-w", "raw").stdout, "new")
            self.assertEqual(self.kvctl("del", "k/", "--prefix", **{name: "1"}).stdout, "1\n")

    def test_option_values_are_taken_literally(self) -> None:
        for value in ("a!#:+b", "!#:+", "--prefix=true", "--", ""):
            self.kvctl("put", "--", "k", value)
            self.assertEqual(self.kvctl("del", "--if-value", value, "k").stdout, "1\n", value)

    def test_control_characters_reach_no_message_or_log(self) -> None:
        self.kvctl("role", "add", HOSTILE)
        shown = self.kvctl("lock", "job", "--owner", HOSTILE, "--", KVCTL, "lock", "show", "job")
        with self.assertRaises(subprocess.CalledProcessError) as failed:
            self.kvctl("endpoint", "status", "--command-timeout=100ms",
                       "--endpoints", "unix://" + os.path.join(self.server.folder, HOSTILE))

        for text in (shown.stdout, failed.exception.stderr):
            self.assertIn("31m", text)
            self.assertNotRegex(text, CONTROL)
        audit = pathlib.Path(self.server.member.dir, "audit.log")
        cluster.eventually("the audit record", lambda: "31m" in audit.read_text("utf-8"))
        self.assertNotRegex(audit.read_text("utf-8") + self.server.member.log_text(), CONTROL)

    def test_values_in_a_pipe_stay_as_they_are(self) -> None:
        self.kvctl("put", "k", HOSTILE)

        self.assertEqual(self.kvctl("get", "k").stdout, "k\n%s\n" % HOSTILE)
        self.assertEqual(json.loads(self.kvctl("get", "k", "-w", "json").stdout)["kvs"][0]["value"],
                         HOSTILE)


if __name__ == "__main__":
    report.main()
