#!/usr/bin/python3
"""Old copies of a data directory: machines that were rolled back, folders that were restored. Who
comes back with one must stop, as long as a member is there that knows better."""

import os
import shutil
import time
import unittest

from cluster import WRITTEN_SECONDS, Cluster, eventually

STOP_SECONDS = 10


def keep_copy(member):
    """As a backup or a snapshot of the machine's disk would; returns its folder."""
    kept = member.data_dir + ".old"
    shutil.rmtree(kept, ignore_errors=True)
    shutil.copytree(member.data_dir, kept)
    return kept


def put_back(member):
    shutil.rmtree(member.data_dir)
    os.rename(member.data_dir + ".old", member.data_dir)


def write(member, n):
    for i in range(n):
        member.client.put(b"key/%d" % i, b"value")


class OldCopies(unittest.TestCase):
    def expect_stop(self, cluster, member):
        cluster.start(member)
        self.assertEqual(member.process.wait(STOP_SECONDS), 1)
        self.assertIn("is an old copy of this member's data directory", member.log_tail(1))
        self.assertIn("--rejoin", member.log_tail(1))

    def expect_found(self, *members):
        self.assertTrue(any('"old-copy"' in member.log_text() for member in members))

    def test_a_folder_that_was_restored(self):
        with Cluster("copy-restored") as cluster:
            cluster.start_and_wait()
            first, second, member = cluster.members
            member.terminate()
            keep_copy(member)
            cluster.start(member)
            cluster.wait_ready(member)
            write(first, 20)
            member.terminate()
            put_back(member)
            self.expect_stop(cluster, member)
            self.expect_found(first, second)
            first.kill()  # nobody is needed any more to tell
            second.kill()
            self.expect_stop(cluster, member)

    def test_a_machine_whose_disk_went_back_within_one_start(self):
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
            put_back(member)
            self.expect_stop(cluster, member)

    def test_a_leader_is_found_out_by_its_last_word(self):
        with Cluster("copy-leader") as cluster:
            cluster.start_and_wait()
            leader = cluster.leader()
            write(leader, 5)
            leader.pause()
            keep_copy(leader)
            leader.resume()
            write(leader, 1)
            time.sleep(0.3)  # the others may have stored it before the leader, who says it later
            leader.kill()
            put_back(leader)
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
            put_back(member)
            for _ in range(4):
                cluster.start(member)
                time.sleep(0.5)
                self.assertTrue(member.running(), member.log_tail())
                member.kill()
            cluster.start(*cluster.members[:2])
            cluster.wait_ready(*cluster.members[:2])
            self.expect_stop(cluster, member)

    def test_two_old_copies_do_not_outvote_the_one_who_knows(self):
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
                put_back(member)
            cluster.start(*rolled_back)
            for member in rolled_back:
                self.assertEqual(member.process.wait(STOP_SECONDS), 1, member.log_tail())
            found = knows.client.get(b"acknowledged", serializable=True)
            self.assertEqual(found.mod_revision, revision)

    def test_a_copy_does_not_push_out_the_one_who_runs(self):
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

    def test_many_starts_while_another_one_is_away_are_no_fault(self):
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
