#!/usr/bin/env tests/tools/python
"""Tests that the cluster harness notices a member that crashes or exits."""

import os
import resource
import signal
import unittest

from tests.harness import exits, report
from tests.harness.cluster import Cluster, eventually

STAGE = 1
NEEDS = ["servers"]

NEVER_SECONDS = 3600  # longer than the suite's time limit


def end(member, number):
    """Ends the member without the harness's knowledge."""
    os.kill(member.process.pid, number)
    os.waitid(os.P_PID, member.process.pid, os.WEXITED | os.WNOWAIT)


class Exits(unittest.TestCase):
    def started(self, options=None):
        cluster = Cluster("exits", size=1, options=options)
        cluster.start()
        if options is None:
            cluster.wait_ready()
        return cluster, cluster.members[0]

    def test_every_step_after_a_crash_or_a_foreign_kill_fails(self):
        steps = (lambda cluster, member: cluster.wait_equal(NEVER_SECONDS),
                 lambda cluster, member: cluster.leader(NEVER_SECONDS),
                 lambda cluster, member: eventually("anything", lambda: True),
                 lambda cluster, member: member.kill(),
                 lambda cluster, member: member.terminate())
        for number in (signal.SIGABRT, signal.SIGKILL):
            cluster, member = self.started()
            end(member, number)
            for step in steps:
                self.assertRaisesRegex(exits.MemberExited, number.name, step, cluster, member)
            self.assertRaisesRegex(exits.MemberExited, number.name, cluster.close)
            self.assertTrue(os.path.isdir(member.data_dir), "the evidence is kept")
        self.assertTrue(eventually("later tests are not affected", lambda: True))

    def test_a_restart_does_not_hide_a_crash(self):
        cluster, member = self.started()
        self.addCleanup(cluster.close)
        end(member, signal.SIGSEGV)
        self.assertRaisesRegex(exits.MemberExited, "SIGSEGV", cluster.start)

    def test_waiting_for_an_exit_does_not_excuse_a_crash(self):
        cluster, member = self.started()
        member.may_fail = True
        member.process.send_signal(signal.SIGABRT)
        self.assertRaises(exits.MemberExited, member.wait_exit)
        self.assertRaises(exits.MemberExited, cluster.close)

    def test_an_exit_code_fails_unless_the_test_waits_for_it(self):
        cluster, member = self.started({"--no-such-option": None})
        self.assertRaisesRegex(exits.MemberExited, "exited with code 2",
                               eventually, "never", lambda: False, NEVER_SECONDS)
        self.assertEqual(member.wait_exit(), 2)
        cluster.close()

    def test_waiting_for_a_stopped_member_fails_at_once(self):
        cluster, member = self.started()
        self.addCleanup(cluster.close)
        self.assertEqual(member.terminate(), 0)
        self.assertRaises(exits.MemberExited, cluster.wait_ready, seconds=NEVER_SECONDS)
        self.assertRaises(exits.MemberExited, cluster.wait_writable, member, seconds=NEVER_SECONDS)

    def test_a_failed_check_of_the_backup_process_fails(self):
        cluster, member = self.started()
        with open(member.log_path, "a", encoding="ascii") as log:
            log.write("kvd: internal error at node/backup/backup_process.c:1: n > 0\n")
        self.assertRaisesRegex(AssertionError, "internal error", cluster.close)


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    report.main()
