#!/usr/bin/env tests/tools/python
"""kvctl stops with its job only if a process can be expected to resume it."""

import os
import pathlib
import signal
import unittest
from typing import Any

from tests.harness import kvctl, report
from tests.harness.cluster import Cluster, eventually
from tests.harness.process import Running

STAGE = 2
NEEDS = ["servers"]

JOB = ("--", "sh", "-c", "echo pid $$; exec sleep 300")


def is_stopped(pid: int) -> bool:
    return "State:\tT" in pathlib.Path("/proc/%d/status" % pid).read_text(encoding="utf-8")


class PausedJobs(unittest.TestCase):
    cluster: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Cluster("paused-jobs", size=1)
        cls.addClassCleanup(cls.cluster.close)
        kvctl.must(cls.cluster.start_and_wait().members, "put", "/app/mode", "fast")

    def start(self, *words: str, terminal: str = "") -> tuple[Running, int]:
        session = ["sh", "-c", 'exec setsid --ctty "$@" <"$0"', terminal]
        running = Running([*(session if terminal else ["setsid"]),
                           *kvctl.command(self.cluster.members, *words, *JOB)])
        self.addCleanup(running.stop)
        return running, int(running.wait_line("pid ").split()[1])

    def pause(self, job: int, number: int) -> None:
        os.kill(job, number)
        eventually("the job stops", lambda: is_stopped(job))
        kvctl.must(self.cluster.members, "get", "/app/mode")  # time for kvctl to react

    def resume_both(self, running: Running, job: int) -> None:
        eventually("both stop", lambda: is_stopped(running.process.pid) and is_stopped(job))
        running.signal(signal.SIGCONT)
        eventually("the job resumes", lambda: not is_stopped(job))

    def test_without_a_terminal_kvctl_keeps_running(self) -> None:
        for words in (["lock", "a"], ["elect", "b", "me"], ["reload", "--prefix", "/app/"]):
            running, job = self.start(*words)
            for number in (signal.SIGSTOP, signal.SIGTSTP):
                self.pause(job, number)
                self.assertFalse(is_stopped(running.process.pid), words)
                self.assertTrue(is_stopped(job), words)
                os.kill(job, signal.SIGCONT)
            running.signal(signal.SIGTERM)
            self.assertEqual(running.wait(), 128 + signal.SIGTERM, words)
            self.assertNotIn(b"Stopped", running.err)

    def test_a_paused_job_is_terminated_when_its_lock_is_lost(self) -> None:
        running, job = self.start("lock", "lost")
        self.pause(job, signal.SIGSTOP)
        kvctl.must(self.cluster.members, "del", "lost/", "--prefix")
        self.assertEqual(running.wait(), 122)
        self.assertRaises(ProcessLookupError, os.kill, job, 0)

    def test_signals_to_kvctl_stop_and_resume_both(self) -> None:
        running, job = self.start("lock", "signaled")
        running.signal(signal.SIGTSTP)
        self.resume_both(running, job)
        self.pause(job, signal.SIGSTOP)
        self.assertFalse(is_stopped(running.process.pid))
        running.signal(signal.SIGTERM)
        self.assertEqual(running.wait(), 128 + signal.SIGTERM)

    def open_terminal(self) -> str:
        ends = os.openpty()
        for end in ends:
            self.addCleanup(os.close, end)
        os.write(ends[0], b"input\n")
        return os.ttyname(ends[1])

    def test_a_nested_job_gets_the_terminal(self) -> None:
        running, job = self.start(
            "lock", "outer", "--", *kvctl.command(self.cluster.members, "lock", "inner"), "--",
            "sh", "-c", 'read line && exec "$@"', terminal=self.open_terminal())
        os.kill(job, signal.SIGTSTP)
        self.resume_both(running, job)

    def test_on_a_terminal_the_shell_sees_the_stop(self) -> None:
        running, job = self.start("lock", "terminal", terminal=self.open_terminal())
        self.pause(job, signal.SIGSTOP)  # not in the foreground yet, as under nohup
        self.assertFalse(is_stopped(running.process.pid))
        os.kill(job, signal.SIGCONT)
        for number in (signal.SIGTSTP, signal.SIGSTOP):  # a nested kvctl uses the latter
            os.kill(job, number)
            self.resume_both(running, job)


if __name__ == "__main__":
    report.main()
