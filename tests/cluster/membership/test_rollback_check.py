#!/usr/bin/env tests/tools/python
"""Old copies of a data directory, from a machine rollback or a file restore. A member that starts
with one must exit if any peer remembers its later state."""

import os
import shutil
import time
import unittest

from tests.harness.cluster import WRITTEN_SECONDS, Cluster, eventually

STAGE = 2
NEEDS = ["servers"]

STOP_SECONDS = 10


def keep_copy(member):
    """Copies the data as a backup or a disk snapshot would; returns the copy's directory."""
    kept = member.data_dir + ".old"
    shutil.rmtree(kept, ignore_errors=True)
    shutil.copytree(member.data_dir, kept)
    return kept


def roll_back(member):
    shutil.rmtree(member.data_dir)
    os.rename(member.data_dir + ".old", member.data_dir)


def write(member, n):
    for i in range(n):
        member.client.put(b"key/%d" % i, b"value")


class RollbackCheck(unittest.TestCase):
    def expect_stop(self, cluster, member):
        cluster.start(member)
        self.assertEqual(member.process.wait(STOP_SECONDS), 1)
        self.assertIn("is an old copy of this member's data directory", member.log_tail(1))
        self.assertIn("--rejoin", member.log_tail(1))

    def expect_detected(self, *members):
        self.assertTrue(any('"old-copy"' in member.log_text() for member in members))

    def test_a_restored_directory(self):
        with Cluster("copy-restored") as cluster:
            cluster.start_and_wait()
            first, second, member = cluster.members
            member.terminate()
            keep_copy(member)
            cluster.start(member)
            cluster.wait_ready(member)
            write(first, 20)
            member.terminate()
            roll_back(member)
            self.expect_stop(cluster, member)
            self.expect_detected(first, second)
            first.kill()  # the member now detects the rollback without its peers
            second.kill()
            self.expect_stop(cluster, member)

    def test_a_disk_rolled_back_within_one_run(self):
        with Cluster("copy-snapshot") as cluster:
            cluster.start_and_wait()
            leader = cluster.leader()
            member = cluster.followers()[0]
            write(leader, 5)
            member.pause()
            keep_copy(member)
            member.resume()
            write(leader, 20)
            cluster.wait_equal()
            member.kill()
            roll_back(member)
            self.expect_stop(cluster, member)

    def test_a_leader_rollback_is_detected_by_its_last_report(self):
        with Cluster("copy-leader") as cluster:
            cluster.start_and_wait()
            leader = cluster.leader()
            write(leader, 5)
            leader.pause()
            keep_copy(leader)
            leader.resume()
            write(leader, 1)
            time.sleep(0.3)  # followers may store it before the leader, which reports it later
            leader.kill()
            roll_back(leader)
            self.expect_stop(cluster, leader)

    def test_a_copy_that_was_started_alone_before(self):
        with Cluster("copy-alone") as cluster:
            cluster.start_and_wait()
            member = cluster.members[2]
            member.terminate()
            keep_copy(member)
            cluster.start(member)
            cluster.wait_ready()
            for other in cluster.members:
                other.terminate()
            roll_back(member)
            for _ in range(4):
                cluster.start(member)
                time.sleep(0.5)
                self.assertTrue(member.running(), member.log_tail())
                member.kill()
            cluster.start(*cluster.members[:2])
            cluster.wait_ready(*cluster.members[:2])
            self.expect_stop(cluster, member)

    def test_two_old_copies_do_not_outvote_the_current_member(self):
        with Cluster("copy-two") as cluster:
            cluster.start_and_wait()
            knows, *rolled_back = cluster.members
            for member in rolled_back:
                member.terminate()
                keep_copy(member)
                cluster.start(member)
                cluster.wait_ready()
            revision = knows.client.put(b"acknowledged", b"yes")
            for member in rolled_back:
                member.terminate()
                roll_back(member)
            cluster.start(*rolled_back)
            for member in rolled_back:
                self.assertEqual(member.process.wait(STOP_SECONDS), 1, member.log_tail())
            found = knows.client.get(b"acknowledged", serializable=True)
            self.assertEqual(found.mod_revision, revision)

    def test_a_copy_does_not_displace_the_running_member(self):
        with Cluster("copy-double") as cluster:
            cluster.start_and_wait()
            first = cluster.followers()[0]
            time.sleep(WRITTEN_SECONDS)
            double = cluster.new_member()
            shutil.copytree(first.data_dir, double.data_dir,
                            ignore=shutil.ignore_patterns("*.tmp"))
            double.name = first.name
            cluster.start(double)
            eventually("it is refused", lambda: "is already running" in double.log_text())
            self.assertTrue(first.running())
            self.assertTrue(cluster.wait_writable(first))
            double.kill()

    def test_many_restarts_while_a_peer_is_down_are_no_rollback(self):
        with Cluster("copy-none") as cluster:
            cluster.start_and_wait()
            away, often, _ = cluster.members
            away.terminate()
            for _ in range(10):
                often.kill()
                cluster.start(often)
                eventually("it has started", lambda: "member-opened" in often.log_tail(20))
            cluster.wait_ready(often)
            cluster.start(away)
            cluster.wait_ready()
            write(away, 5)
            cluster.wait_equal()


if __name__ == "__main__":
    unittest.main()
