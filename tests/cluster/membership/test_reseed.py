#!/usr/bin/env tests/tools/python
"""A member that loses an entry is repaired with a snapshot from its peers, while clients write."""

import contextlib
import glob
import json
import os
import sqlite3
import subprocess
import unittest

from tests.harness import kvctl, ports, report
from tests.harness.cluster import eventually
from tests.harness.failpoints import Breakable
from tests.harness.writers import Writers

STAGE = 3
NEEDS = ["servers"]

KVCTL = os.path.join(ports.ROOT, "build", "kvctl")
RESEED_SECONDS = 60
SHORT_LOG = {"--snapshot-count": "20", "--snapshot-catchup-entries": "10",
             "--log-hold-entries": "30"}


def events(member, name):
    lines = [json.loads(line) for line in member.log_text().splitlines()
             if '"event":"%s"' % name in line]
    return lines


def kept_index(member):
    """The last entry that the member's diverged database has applied."""
    eventually("the old files are renamed",
               lambda: len(glob.glob(os.path.join(member.data_dir, "state-*.db-wal"))) == 1)
    kept, = glob.glob(os.path.join(member.data_dir, "differs-*.db"))
    with contextlib.closing(sqlite3.connect(kept)) as database:
        return database.execute("SELECT applied_index FROM meta").fetchone()[0]


def leave_behind(cluster, megabytes=0):
    """Returns the leader, a follower, and a stopped member that needs a snapshot."""
    cluster.extra.update(SHORT_LOG)
    leader = cluster.start_and_wait().leader()
    lagging, follower = cluster.followers()
    lagging.terminate()
    behind = leader.metric("etcd_server_proposals_applied_total")
    for number in range(megabytes):
        leader.client.put(b"large/%d" % number, os.urandom(1000000), RESEED_SECONDS)

    def is_out_of_reach():
        for _ in range(50):
            leader.client.put(b"filler", b"")
        return min(member.metric("kvd_log_first_index")
                   for member in (leader, follower)) > behind + 10
    eventually("the logs are compacted", is_out_of_reach)
    cluster.wait_equal()
    return leader, follower, lagging


class Reseed(unittest.TestCase):
    def check_reseed(self, cluster, bad):
        others = [member for member in cluster.members if member is not bad]
        writers = Writers(others, 2)
        try:
            cluster.arm(bad, "apply-lose=error:EIO@20")
            eventually("it has the state of the others",
                       lambda: bad.metric("kvd_states_outvoted_total") == 1, RESEED_SECONDS)
        finally:
            writers.finish()
        self.assertEqual(writers.miscounted(others[0].client), [])
        cluster.wait_writable(bad)
        cluster.wait_equal()
        self.assertEqual([member.metric("kvd_diverged") for member in cluster.members], [0, 0, 0])
        told = events(bad, "state-outvoted")
        self.assertEqual(len(told), 1, bad.log_tail())
        eventually("its own is kept",
                   lambda: len(glob.glob(os.path.join(bad.data_dir, "differs-*.db"))) == 1)
        self.assertGreaterEqual(kept_index(bad), told[0]["index"])
        compared = subprocess.run(
            [KVCTL, "--endpoints", bad.endpoint, "endpoint", "hashkv", "--cluster"],
            capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(compared.returncode, 0, compared.stdout + compared.stderr)

    def test_a_follower_that_lost_an_entry(self):
        with Breakable("reseed-follower") as cluster:
            cluster.start_and_wait()
            self.check_reseed(cluster, cluster.followers()[0])

    def test_a_leader_that_lost_one_hands_over_first(self):
        with Breakable("reseed-leader") as cluster:
            cluster.start_and_wait()
            self.check_reseed(cluster, cluster.leader())

    def test_the_log_names_the_first_revision_that_differs(self):
        """The search covers only the member's own revisions, so others must follow the lost entry
        before the members compare their states. A member that catches up ensures that."""
        with Breakable("reseed-revisions") as cluster:
            good = cluster.start_and_wait().leader()
            bad = cluster.followers()[0]
            self.assertEqual(bad.terminate(), 0)
            revisions = [cluster.wait_writable(good, b"%d" % number) for number in range(40)]
            cluster.wait_equal()
            cluster.arm(bad, "apply-lose=error:EIO@20")
            cluster.start(bad)
            told, = eventually("it is outvoted", lambda: events(bad, "state-outvoted"),
                               RESEED_SECONDS)
            self.assertRegex(told["first_revisions"], r"^\d+")
            first = int(told["first_revisions"].split()[0])
            self.assertIn(first, range(2, revisions[19] + 1))

    def test_the_diverged_database_survives_a_crash_during_the_repair(self):
        with Breakable("reseed-crash") as cluster:
            bad = cluster.start_and_wait().followers()[0]
            writers = Writers([member for member in cluster.members if member is not bad], 2)
            try:
                cluster.arm(bad, "apply-lose=error:EIO@20;current-switched=crash")
                self.assertEqual(bad.process.wait(RESEED_SECONDS), -9, bad.log_tail())
            finally:
                writers.finish()
            cluster.arm(bad, "")
            cluster.start(bad)
            cluster.wait_writable(bad)
            cluster.wait_equal()
            self.assertGreaterEqual(kept_index(bad), events(bad, "state-outvoted")[0]["index"])
            self.assertEqual(glob.glob(os.path.join(bad.data_dir, "*-diverged")), [])

    def test_a_lagging_member_does_not_decide_for_a_restarted_diverged_one(self):
        with Breakable("reseed-dispute") as cluster:
            good, bad, lagging = leave_behind(cluster)
            cluster.arm(bad, "apply-lose=error:EIO@1")
            eventually("the failpoint is armed", lambda: events(bad, "failpoints"))
            good.client.put(b"precious", b"1")
            eventually("the mismatch is found", lambda: events(good, "state-differs"))
            cluster.arm(bad, "")
            bad.terminate()

            cluster.start(lagging)
            eventually("the dispute raises an alarm", lambda: good.metric("kvd_diverged") == 1)
            for _ in range(3):
                refused = len(events(bad, "snapshot-refused"))
                cluster.start(bad)
                eventually("it refuses", lambda n=refused: len(events(bad, "snapshot-refused")) > n)
                bad.terminate()
            for name in glob.glob(os.path.join(bad.data_dir, "state-*.db*")):
                os.remove(name)
            cluster.start(bad)

            for member in cluster.members:
                cluster.wait_writable(member, seconds=RESEED_SECONDS)
                self.assertIsNotNone(member.client.get(b"precious"))
            self.assertEqual(events(good, "state-outvoted"), [])

    def test_a_mismatch_aborts_the_snapshot_that_a_member_is_sending(self):
        with Breakable("reseed-sending") as cluster:
            cluster.extra["--state-stream-rate"] = "1MiB"
            *pair, lagging = leave_behind(cluster, 20)
            cluster.start(lagging)
            eventually("a transfer begins",
                       lambda: any(events(member, "snapshot-begun") for member in pair))
            good, sender = sorted(pair, key=lambda member: len(events(member, "snapshot-begun")))
            cluster.arm(sender, "apply-lose=error:EIO@1")
            eventually("the failpoint is armed", lambda: events(sender, "failpoints"))

            good.client.put(b"precious", b"1")

            eventually("the transfer is aborted", lambda: any(
                "differs" in event["why"] for event in events(sender, "snapshot-broken")))
            self.assertEqual(sender.metric("kvd_state_streams_sent_total"), 0)

    def test_a_repair_continues_when_the_third_member_fails(self):
        with Breakable("reseed-third") as cluster:
            cluster.extra["--state-stream-rate"] = "1MiB"
            *pair, bad = cluster.start_and_wait().members
            for number in range(14):  # the transfer outlasts the third member's agreement
                pair[0].client.put(b"large/%d" % number, os.urandom(1000000), RESEED_SECONDS)
            cluster.wait_equal()
            cluster.arm(bad, "apply-lose=error:EIO@1")
            eventually("the failpoint is armed", lambda: events(bad, "failpoints"))
            pair[0].client.put(b"precious", b"1")
            eventually("a transfer begins",
                       lambda: any(events(member, "snapshot-begun") for member in pair),
                       RESEED_SECONDS)

            min(pair, key=lambda member: len(events(member, "snapshot-begun"))).kill()

            cluster.wait_writable(bad, seconds=60)
            self.assertIsNotNone(bad.client.get(b"precious"))

    def test_a_member_with_too_high_a_revision_exits_and_resumes_after_a_restart(self):
        with Breakable("reseed-ahead") as cluster:
            ahead = cluster.start_and_wait().followers()[0]
            majority = [member for member in cluster.members if member is not ahead]
            kvctl.must(cluster.members, "upgrade", "finish")
            cluster.wait_writable(ahead)
            cluster.wait_equal()
            for member in majority:
                cluster.arm(member, "apply-lose=error:EIO")
                eventually("the failpoint is armed", lambda m=member: events(m, "failpoints"))

            ahead.client.put(b"only-here", b"1", RESEED_SECONDS)

            self.assertEqual(ahead.process.wait(RESEED_SECONDS), 1, ahead.log_tail())
            self.assertIn("start this member again", ahead.log_tail())
            for member in majority:
                cluster.arm(member, "")
            cluster.start(ahead)
            cluster.wait_writable(ahead, b"again")
            cluster.wait_equal()
            self.assertIsNone(ahead.client.get(b"only-here"))
            self.assertGreaterEqual(kept_index(ahead), events(ahead, "state-outvoted")[0]["index"])


if __name__ == "__main__":
    report.main()
