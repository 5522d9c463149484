#!/usr/bin/env tests/tools/python
"""A disk that does not answer: its leader hands over, and writes go on through the others.

The build with failpoints delays one fdatasync of the log. The same build shows that failpoints
can be armed from outside, and the ordinary one that they are not there.
"""

import os
import subprocess
import time
import unittest

from tests.harness import kvctl, report, timing
from tests.harness.client import Failed
from tests.harness.cluster import ROOT, eventually
from tests.harness.failpoints import BREAKABLE, Breakable

STAGE = 2
NEEDS = ["servers"]

ORDINARY = os.path.join(ROOT, "build", "kvd")
STALL_MS = 10000
GOES_ON_SECONDS = 2.0  # one election timeout, on a busy machine
HANDOVER_SECONDS = 4
SLOW_MS = 800
HUNG_MS = 600000
RECOVERY_SECONDS = 1.5  # without a write, after which a stall has ended
FAILPOINTS_MIN = 40


class DiskStall(unittest.TestCase):
    def test_a_leader_whose_disk_does_not_answer_hands_over(self):
        with Breakable("disk-stall") as cluster:
            cluster.start_and_wait()
            leader = cluster.leader()
            other = cluster.followers()[0]
            cluster.arm(leader, "log-sync=delay:%d@1" % STALL_MS)
            eventually("the failpoint acts", lambda: self.stalls(leader, other))
            began = time.monotonic()
            cluster.wait_writable(other)
            gap = time.monotonic() - began
            eventually("another one leads", lambda: self.others_lead(cluster, leader))
            handed = time.monotonic() - began
            timing.limit("resuming writes", gap, GOES_ON_SECONDS)
            timing.limit("the leadership transfer", handed, HANDOVER_SECONDS)
            self.assertLess(handed, STALL_MS / 1000, "only when the disk answered again")
            cluster.wait_writable(leader)
            self.assertEqual(leader.metric("kvd_disk_stalls_total"), 1)
            cluster.wait_equal()
            print("writes went on after %d ms, leadership was gone after %d ms, " % (
                gap * 1000, handed * 1000), end="", flush=True)

    def test_equally_slow_disks_keep_their_leader_and_replace_a_dead_one(self):
        with Breakable("slow-disks") as cluster:
            cluster.start_and_wait()
            leader = cluster.leader()
            other = cluster.followers()[0]
            for member in cluster.followers() + [leader]:
                cluster.arm(member, "log-sync=delay:%d;vote-sync=delay:%d" % (SLOW_MS, SLOW_MS))
                eventually("the member stalls", lambda: self.stalls(member, other)
                           and member.metric("kvd_disk_stalls_total"))
            for _ in range(2):
                time.sleep(RECOVERY_SECONDS)
                other.client.put(b"slow", b"x", timeout=30)
            self.assertNotIn("leadership-given-away", leader.log_text())
            leader.kill()
            eventually("writes resume", lambda: other.client.put(b"slow", b"y", timeout=30), 60)

    def test_the_health_check_fails_while_hung_disks_block_all_writes(self):
        with Breakable("hung-disks") as cluster:
            cluster.start_and_wait()
            leader = cluster.leader()
            followers = cluster.followers()

            def health():
                return kvctl.run([leader], "endpoint", "health", seconds=30)

            for member in followers:
                cluster.arm(member, "log-sync=delay:%d@1" % HUNG_MS)
            eventually("the failpoints act", lambda: all(
                [self.stalls(member, leader) for member in followers]))
            eventually("the check fails", lambda: health().returncode == 1, 30)
            failed = health()
            self.assertIn("writes time out", failed.stdout + failed.stderr)
            for member in followers:
                member.kill()
                cluster.arm(member, "")
                cluster.start(member)
            cluster.wait_writable(leader)
            eventually("the check passes", lambda: health().returncode == 0)

    @staticmethod
    def stalls(leader, other):
        try:
            other.client.put(b"stall", b"x", timeout=1)
        except Failed:
            pass
        return '"msg":"failpoint"' in leader.log_text()

    @staticmethod
    def others_lead(cluster, old):
        named = {member.client.status(timeout=1).leader for member in cluster.members
                 if member is not old}
        return len(named) == 1 and named != {old.client.status(timeout=1).header.member_id}


class Failpoints(unittest.TestCase):
    def test_the_ordinary_build_has_none(self):
        symbols = subprocess.run(["nm", ORDINARY], capture_output=True, text=True, check=True)
        # With LTO, each source file has a symbol that anchors its debug information.
        self.assertEqual([name for name in symbols.stdout.split()
                          if "failpoint" in name and not name.startswith("failpoint.c.")], [])
        with open(ORDINARY, "rb") as program:
            self.assertNotIn(b"KVD_FAILPOINTS", program.read())
        listed = subprocess.run([ORDINARY, "--failpoints"], capture_output=True, check=False)
        self.assertEqual(listed.returncode, 2)

    def test_the_breakable_build_lists_them_and_refuses_nonsense(self):
        listed = subprocess.run([BREAKABLE, "--failpoints"], capture_output=True, text=True,
                                check=True)
        self.assertGreaterEqual(len(listed.stdout.splitlines()), FAILPOINTS_MIN)
        refused = subprocess.run([BREAKABLE], capture_output=True, text=True, check=False,
                                 env=dict(os.environ, KVD_FAILPOINTS="log-sync=explode"))
        self.assertEqual(refused.returncode, 2)
        self.assertIn("unknown action explode", refused.stderr)

    def test_an_error_of_the_disk_ends_the_member_with_one_line(self):
        for point in ("log-sync", "state-sync"):
            with Breakable("disk-error", size=1) as cluster:
                member = cluster.members[0]
                cluster.extra["--snapshot-count"] = "10"
                cluster.start_and_wait()
                cluster.arm(member, point + "=error:EIO@1")
                self.write_until_it_ends(member)
                self.assertEqual(member.process.wait(10), 1)
                self.assertIn("Input/output error", member.log_tail(1))
                cluster.arm(member, "")
                cluster.start_and_wait()

    @staticmethod
    def write_until_it_ends(member):
        for number in range(100):
            try:
                member.client.put(b"key", b"%d" % number, timeout=30)
            except Failed:
                return
            time.sleep(0.02)

    def test_short_reads_and_writes_do_no_harm(self):
        with Breakable("disk-short", size=1) as cluster:
            member = cluster.members[0]
            member.variables["KVD_FAILPOINTS"] = "disk-read=short%0.5;disk-write=short%0.5"
            del member.variables["KVD_FAILPOINT_FILE"]
            for life in range(2):
                cluster.start_and_wait()
                for number in range(20):
                    member.client.put(b"%d/%d" % (life, number), os.urandom(3000))
                member.kill()
            cluster.start_and_wait()
            self.assertEqual(member.client.everything().count, 40)


if __name__ == "__main__":
    report.main()
