#!/usr/bin/env tests/tools/python
"""What kvctl adds for people: colored differences, and the progress of a rollout."""

import contextlib
import os
import re
import signal
import subprocess

from tests.harness import cli as kvctl
from tests.harness.cli_background import BASE
from tests.harness.cli_hosts import RolloutCase

STAGE = 2
NEEDS = ["servers"]


def on_terminal(*args, on_output=len):
    """Returns what kvctl writes to a terminal. on_output receives the output so far."""
    ours, theirs = os.openpty()
    output = b""
    with subprocess.Popen([kvctl.KVCTL, *args], env=kvctl.clean_environment(),
                          stdin=subprocess.DEVNULL, stdout=theirs, stderr=theirs):
        os.close(theirs)
        with contextlib.suppress(OSError):  # EIO once kvctl has exited
            while data := os.read(ours, 65536):
                output += data
                on_output(output)
    os.close(ours)
    return output.replace(b"\r\n", b"\n")


class Color(RolloutCase):
    def test_color_needs_the_option_and_never_comes_from_a_value(self):
        for name, text in (("a", "same\n-- old\n"), ("b", "same\n\x1b[5m\\new\n")):
            self.put("/%s/k" % name, text)
            self.release(name, text)
        for args in (("diff", BASE + "/a", BASE + "/b"), ("release", "diff", self.prefix)):
            plain, colored = on_terminal(*args), on_terminal(*args, "--color")
            self.assertNotIn(b"\x1b", plain)
            self.assertIn(b"\n same\n\x1b[31m--- old\x1b[0m\n\x1b[32m+", colored)
            self.assertEqual(re.sub(rb"\x1b\[(0|1|3\d)m", b"", colored), plain)
            self.assertEqual(kvctl.run([*args, "--color"]).stdout, colored)
            self.assertEqual(on_terminal(*args, "--color", "-wjson"), on_terminal(*args, "-wjson"))


class Progress(RolloutCase):
    def test_the_line_counts_hosts_and_is_erased_before_the_result(self):
        self.running_host()
        slow = self.host("web-2")
        self.runs("web-2", "v1")

        def resume(output):
            if b"] 1 of 2 hosts" in output:
                slow.signal(signal.SIGCONT)

        slow.signal(signal.SIGSTOP)
        output = on_terminal("import", *self.stage("v2", "port=2\n"), "--wait=60s",
                             on_output=resume)
        slow.signal(signal.SIGCONT)
        self.assertIn(b"] 1 of 2 hosts\r\x1b[Kv2 runs on 2 of 2 hosts\n", output)

    def test_there_is_no_line_with_a_format_or_without_a_terminal(self):
        self.release("v1", "port=1\n")
        args = ("release", "switch", self.prefix, "v1", "--wait=1500ms")
        for output in (on_terminal(*args, "-w", "simple"), kvctl.run(args).stderr):
            self.assertIn(b"no connected host", output)
            self.assertNotIn(b"\r", output)


if __name__ == "__main__":
    kvctl.main(own_server=True)
