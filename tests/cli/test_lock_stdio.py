#!/usr/bin/env tests/tools/python
"""The lines and exit codes of kvctl lock --stdio, which are permanent, and its Node.js example."""

import functools
import os
import select
import signal
import socket
import subprocess
import unittest
from subprocess import PIPE
from typing import Any

from tests.harness import report
from tests.harness.app_cluster import AppCluster
from tests.harness.managed import KVCTL
from tests.lib import conformance, drivers
from tests.lib.conformance import LONG_TTL, SECONDS

STAGE = 2
NEEDS = ["servers"]


class Stdio(conformance.Contest, unittest.TestCase):
    kind = staticmethod(functools.partial(AppCluster, size=1))
    command = drivers.STDIO

    def start(self, *words: str, **files: Any) -> Any:
        process = self.enterContext(subprocess.Popen(
            [KVCTL, "lock", self.name, "--stdio", "--ttl=10m", *words], bufsize=0,
            env=self.cluster.app.environment,
            **{"stdin": PIPE, "stdout": PIPE, "stderr": PIPE, **files}))
        self.addCleanup(process.kill)
        return process

    def line(self, process: Any) -> bytes:
        self.assertTrue(select.select([process.stdout], [], [], SECONDS)[0], "no output")
        return process.stdout.readline()

    def hold(self, *words: str, **files: Any) -> tuple[Any, int]:
        process = self.start(*words, **files)
        line, token = self.line(process), self.await_queue(self.name, 1)[0].token
        self.assertEqual(line, b"held %d\n" % token)
        return process, token

    def assert_exits(self, process: Any, code: int, error: bytes = b"^$") -> None:
        """With its input as it is, and without further output."""
        self.assertEqual(process.wait(SECONDS), code)
        self.assertRegex(process.stderr.read(), error)
        if process.stdout and not process.stdout.closed:
            self.assertEqual(process.stdout.read(), b"")

    def test_each_complete_line_is_answered_and_the_end_of_input_releases(self) -> None:
        holder, token = self.hold()
        output = holder.communicate(b"\n\r\n" + b"\0\xff" * 100000 + b"\npartial", SECONDS)
        self.assertEqual((holder.returncode, output), (0, (b"held %d\n" % token * 3, b"")))
        self.await_queue(self.name, 0)

    def test_a_loss_is_printed_once_without_a_question(self) -> None:
        holder, token = self.hold()
        self.force_release(self.name, token)
        self.assertEqual(self.line(holder), b"lost\n")
        holder.stdin.write(b"\n" * 200000)
        holder.stdin.close()
        self.assert_exits(holder, 122, b"was lost")

    def test_a_question_during_a_pause_is_answered_with_the_loss(self) -> None:
        holder, _ = self.hold("--ttl=5s")
        with conformance.stopped(holder.pid):
            self.await_queue(self.name, 0)
            holder.stdin.write(b"\n")
            holder.stdin.close()
        self.assertEqual(self.line(holder), b"lost\n")
        self.assert_exits(holder, 122, b"was lost")

    def test_a_wait_that_fails_prints_no_line(self) -> None:
        self.hold()
        self.assert_exits(self.start("--try", "--quiet"), 121)
        self.assert_exits(self.start("--wait=1s"), 121, b"not acquired in time")
        for end, code, error in ((lambda: waiter.stdin.close(), 121, b"stdin ended"),
                                 (lambda: waiter.terminate(), 143, b"^"),
                                 (lambda: self.force_release(self.name, token), 122, b"removed")):
            self.await_queue(self.name, 1)
            waiter = self.start()
            waiter.stdin.write(b"\n")
            token = self.await_queue(self.name, 2)[1].token
            end()
            self.assert_exits(waiter, code, error)

    def test_signals_do_not_end_a_hold(self) -> None:
        holder, token = self.hold()
        for name in ("INT", "TERM", "HUP", "QUIT", "TSTP", "USR1", "USR2", "PIPE"):
            holder.send_signal(getattr(signal, "SIG" + name))
            holder.stdin.write(b"\n")
            self.assertEqual(self.line(holder), b"held %d\n" % token)
        holder.stdin.close()
        self.assert_exits(holder, 0)
        self.await_queue(self.name, 0)

    def test_a_parent_that_does_not_read_can_release(self) -> None:
        holder, _ = self.hold()
        holder.stdin.write(b"\n" * 50000)  # the answers do not fit into a pipe
        holder.stdin.close()
        self.assertEqual(holder.wait(SECONDS), 0)
        self.await_queue(self.name, 0)

    def test_an_output_error_releases_only_a_lock_that_was_never_reported(self) -> None:
        holder, _ = self.hold()
        waiter = self.start()
        for process in (holder, waiter):
            process.stdout.close()
        holder.stdin.write(b"\n" * 200000)  # returns after kvctl has tried to answer
        self.await_queue(self.name, 2)
        holder.stdin.close()
        for process in (holder, waiter):
            self.assert_exits(process, 1, b"stdout: Broken pipe")
        self.await_queue(self.name, 0)

    def test_shared_holders_and_a_nonblocking_socket(self) -> None:
        ours, theirs = map(self.enterContext, socket.socketpair())
        theirs.setblocking(False)
        holder, token = self.hold("--shared", stdin=theirs)
        self.assertEqual(self.line(self.start("--shared")), b"held %d\n" % (token + 1))
        ours.shutdown(socket.SHUT_WR)
        self.assert_exits(holder, 0)

    def test_unsuitable_options_and_input_are_rejected(self) -> None:
        for words in ("true", "-- true", "--detach", "--once-per=1m", "-w json"):
            self.assert_exits(self.start(*words.split()), 128, b"--stdio")
        for path in (os.devnull, __file__):
            with open(path, "rb") as file:
                self.assert_exits(self.start(stdin=file), 128, b"needs a pipe")
        self.await_queue(self.name, 0)

    def test_a_killed_parent_leaves_the_queue_and_a_killed_kvctl_is_a_loss(self) -> None:
        holder, waiter, last = (self.driver() for _ in range(3))
        holder("lock", self.name, lock="a", ttl=LONG_TTL)
        self.enqueue(waiter, LONG_TTL)
        waiter.process.kill()
        self.await_queue(self.name, 1)
        holder.process.kill()
        last("lock", self.name, lock="a", ttl=LONG_TTL)
        os.kill(conformance.family(last.process.pid)[1], signal.SIGKILL)
        self.assertTrue(last("lost", lock="a"))
        with self.fails("rejected: .*SIGKILL"):
            last("unlock", lock="a")

    def test_the_example_job_with_a_login_directory(self) -> None:
        app = self.cluster.app
        subprocess.run(["node", drivers.ROOT + "/examples/node/job.mjs"], check=True,
                       env=dict(app.environment, KVCTL_CONTEXTS_FILE=os.devnull,
                                KVCTL_CONTEXT=os.path.dirname(app.tls_files()["cert_file"]),
                                KVCTL_WRITE_OUT="json"), timeout=SECONDS)
        self.assertEqual(self.members[0].client.get(b"/app/state").value, b"done")


if __name__ == "__main__":
    report.main()
