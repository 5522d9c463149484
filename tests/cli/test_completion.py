#!/usr/bin/env tests/tools/python
"""Tab completion in the installed shells, against a real server.

Environment: KVCTL and SERVER as in harness/cli.py. The last line is "N passed, N failed".
"""

import os
import pty
import select
import shutil
import subprocess
import time
import unittest

from tests.harness import cli as kvctl, timing
from tests.harness.cli_servers import needs_managed

STAGE = 2
NEEDS = ["servers"]

BASE = "/test-tab"
LIMIT = 20  # seconds to wait for a shell's output
TAB, ENTER = "\t", "\r"


class Shell:
    """An interactive shell on a pseudo-terminal."""

    def __init__(self, command):
        self.output = ""
        self.terminal, theirs = pty.openpty()
        # Not pty.fork: gRPC's fork handler can wait forever for its thread pool.
        self.process = subprocess.Popen(
            ["setsid", "--ctty", *command], stdin=theirs, stdout=theirs, stderr=theirs,
            env=dict(kvctl.clean_environment(), TERM="dumb", PS1="$ ",
                     PATH=os.path.dirname(kvctl.KVCTL) + ":" + os.environ["PATH"]))
        os.close(theirs)

    def type(self, text):
        os.write(self.terminal, text.encode())

    def await_text(self, text):
        """Discards the output up to the text."""
        deadline = time.monotonic() + LIMIT
        while text not in self.output:
            ready = select.select([self.terminal], [], [], deadline - time.monotonic())[0]
            if not ready:
                raise AssertionError("no %r in %r" % (text, self.output))
            self.output += os.read(self.terminal, 4096).decode(errors="replace")
        self.output = self.output.split(text, 1)[1]

    def close(self):
        os.close(self.terminal)
        self.process.wait(LIMIT)


class Words(unittest.TestCase):
    """The candidates that the completion scripts of all shells receive."""

    def offered(self, *words):
        lines = kvctl.run(["completion", "words", "--", *words]).stdout.decode().splitlines()
        return lines[0], [line.split("\t")[0] for line in lines[1:]]

    def test_commands_and_fixed_values(self):
        self.assertIn("lease", self.offered("")[1])
        self.assertEqual(self.offered("lease", "re"), ("words", ["revoke"]))
        self.assertEqual(self.offered("role", "grant-permission", "r", "w"), ("words", ["write"]))
        self.assertEqual(self.offered("get", "--count"), ("words", ["--count-only"]))
        self.assertEqual(self.offered("get", "-w", "ta"), ("words", ["table"]))
        self.assertEqual(self.offered("get", "--write-out=ta"), ("words", ["--write-out=table"]))
        self.assertEqual(self.offered("get", "--write-out", "=", "ta"), ("words", ["table"]))
        self.assertEqual(self.offered("snapshot", "status", ""), ("files", []))
        self.assertEqual(self.offered("lock", "x", "--", ""), ("commands", []))

    def test_keys_are_shown_up_to_the_next_slash(self):
        for key in ("/k/a/1", "/k/a/2", "/k/a0", "/k/b"):
            kvctl.run(["put", BASE + key, "x"])
        self.assertEqual(self.offered("get", BASE + "/k/"),
                         ("keys", [BASE + "/k/a/", BASE + "/k/a0", BASE + "/k/b"]))
        self.assertEqual(self.offered("del", BASE + "/k/a/"),
                         ("keys", [BASE + "/k/a/1", BASE + "/k/a/2"]))

    @needs_managed
    def test_keys_complete_for_a_restricted_user(self):
        for key in ("/own/a/1", "/own/b", "/own0"):
            kvctl.run(["put", BASE + key, "x"])
        user = kvctl.server.user_with("tab", f"read {BASE}/own/ --prefix")
        done = user.kvctl("completion", "words", "--", "get", BASE + "/own/")
        self.assertEqual(done.stdout.split(), ["keys", BASE + "/own/a/", BASE + "/own/b"])
        self.assertIn("/", self.offered("get", "")[1])

    def test_releases_are_found_by_the_prefix_before_them(self):
        for release in ("v1", "v2"):
            kvctl.run(["put", BASE + "/app/releases/%s/file" % release, "x"])
        self.assertEqual(self.offered("release", "switch", BASE + "/app", "v"),
                         ("words", ["v1", "v2"]))

    def test_completion_never_prompts_for_a_password(self):
        answer = kvctl.run(["completion", "words", "--", "get", ""], env={"KVCTL_USER": "ada"})
        self.assertEqual((answer.stdout, answer.stderr), (b"keys\n", b""))

    def test_an_unreachable_cluster_delays_completion_briefly(self):
        began = time.monotonic()
        self.assertEqual(self.offered("--endpoints", "127.0.0.1:1", "get", ""), ("keys", []))
        timing.limit("completion", time.monotonic() - began, 3)


class Shells(unittest.TestCase):
    def check_shell(self, command, setup):
        if shutil.which(command[0]) is None:
            self.skipTest(command[0] + " is not installed")
        kvctl.run(["put", BASE + "/only-one", "found it"])
        shell = Shell(command)
        try:
            shell.type(setup + "; echo rea''dy" + ENTER)
            shell.await_text("ready")
            shell.type("kvctl end" + TAB)
            shell.await_text("endpoint")
            shell.type("hea" + TAB + ENTER)
            shell.await_text("is healthy")
            shell.type("kvctl get --print-v" + TAB)
            shell.await_text("--print-value-only")
            shell.type(BASE + "/only" + TAB)
            shell.await_text("only-one")
            shell.type(ENTER)
            shell.await_text("found it")
        finally:
            shell.close()

    def test_bash(self):
        self.check_shell(["bash", "--norc", "-i"], "source <(kvctl completion bash)")

    def test_zsh(self):
        self.check_shell(["zsh", "-f", "-i"], "autoload -U compinit; compinit -u -D; "
                         "source <(kvctl completion zsh)")

    def test_fish(self):
        self.check_shell(["fish", "--no-config", "-i"], "kvctl completion fish | source")


if __name__ == "__main__":
    kvctl.main()
