#!/usr/bin/env tests/tools/python
"""Neither another SQLite client nor a failed write at shutdown can damage a member's database."""

import contextlib
import glob
import os
import resource
import sqlite3
import unittest

from tests.harness import kvctl, report
from tests.harness.cluster import WRAPPER, Cluster, eventually

STAGE = 2
NEEDS = ["servers"]

# The Raft log is truncated early, so it cannot rebuild a damaged database.
SHORT_LOG = {"--snapshot-count": "20", "--snapshot-catchup-entries": "10",
             "--log-hold-entries": "10"}
KEYS = 100
EXIT_SECONDS = 120
STATEMENTS = ("SELECT count(*) FROM history", "PRAGMA wal_checkpoint(TRUNCATE)",
              "PRAGMA journal_mode = DELETE", "DELETE FROM history")


def database_of(member):
    with open(os.path.join(member.data_dir, "CURRENT"), encoding="ascii") as current:
        return os.path.join(member.data_dir, current.readline().strip())


def connect(path):
    return contextlib.closing(sqlite3.connect(path, isolation_level=None, timeout=0))


def fill(member, prefix, value=b"v" * 300):
    for number in range(KEYS):
        member.client.put(b"k/%s/%d" % (prefix, number), value, timeout=60)


class DatabaseTest(unittest.TestCase):
    def assert_restarts_with(self, cluster, keys):
        cluster.start_and_wait()
        self.assertEqual(cluster.members[0].client.range(b"k/", b"k0").count, keys)


class OtherClients(DatabaseTest):
    def assert_locked_out(self, connection):
        for statement in STATEMENTS:
            with self.assertRaisesRegex(sqlite3.OperationalError, "locked", msg=statement):
                connection.execute(statement)

    def assert_locked(self, member):
        with connect(database_of(member)) as connection:
            self.assert_locked_out(connection)

    def test_a_client_is_locked_out_across_a_restart_and_a_kill(self):
        with Cluster("client-stays", size=1, options=SHORT_LOG) as cluster:
            member, = cluster.start_and_wait().members
            with connect(database_of(member)) as connection:
                for prefix, stop in ((b"a", member.terminate), (b"b", member.kill)):
                    fill(member, prefix)
                    self.assert_locked_out(connection)
                    stop()
                    cluster.start_and_wait()
                self.assert_locked_out(connection)
                member.kill()
            self.assert_restarts_with(cluster, 2 * KEYS)

    def test_a_client_that_holds_the_database_prevents_the_start(self):
        with Cluster("client-first", size=1, options=SHORT_LOG) as cluster:
            member, = cluster.start_and_wait().members
            fill(member, b"a")
            member.kill()
            with connect(database_of(member)) as connection:
                connection.execute(STATEMENTS[0]).fetchall()
                cluster.start()
                self.assertEqual(member.process.wait(EXIT_SECONDS), 1)
            for text in (database_of(member), "another process has the file open", "fuser"):
                self.assertIn(text, member.log_tail(1))
            self.assert_restarts_with(cluster, KEYS)

    def test_the_lock_outlasts_backups_and_snapshots(self):
        """Closing any descriptor of the database would drop the member's POSIX lock."""
        with Cluster("lock-stays", options=SHORT_LOG) as cluster:
            cluster.start_and_wait()
            leader, lagging = cluster.leader(), cluster.followers()[0]
            replaced = database_of(lagging)
            lagging.kill()
            cluster.wait_writable(leader)
            fill(leader, b"a")
            cluster.start(lagging)
            cluster.wait_ready()
            eventually("the snapshot replaces the database", lambda: not os.path.exists(replaced))
            for member in cluster.members:
                kvctl.must([member], "snapshot", "save", member.data_dir + ".backup")
                kvctl.must([member], "defrag")
                self.assert_locked(member)

    def test_a_client_on_an_incoming_snapshot_only_delays_it(self):
        options = dict(SHORT_LOG, **{"--state-stream-rate": "1MiB"})
        with Cluster("client-on-snapshot", options=options) as cluster:
            cluster.start_and_wait()
            leader, lagging = cluster.leader(), cluster.followers()[0]
            lagging.kill()
            cluster.wait_writable(leader)
            fill(leader, b"a", b"v" * 30000)
            incoming = os.path.join(lagging.data_dir, "state-2.db")
            cluster.start(lagging)
            eventually("the snapshot arrives", lambda: os.path.getsize(incoming) > 0)
            with connect(incoming) as connection:
                for statement in STATEMENTS[:2]:
                    # The file may be incomplete, or complete and already locked.
                    with contextlib.suppress(sqlite3.DatabaseError):
                        connection.execute(statement).fetchall()
                cluster.wait_ready(seconds=EXIT_SECONDS)
            cluster.wait_equal()
            self.assert_locked(lagging)


class Shutdown(DatabaseTest):
    def test_a_clean_stop_leaves_one_file(self):
        with Cluster("clean-stop", size=1) as cluster:
            member, = cluster.start_and_wait().members
            fill(member, b"a")
            self.assertEqual(member.terminate(EXIT_SECONDS), 0)
            self.assertEqual(glob.glob(member.data_dir + "/state-*"), [database_of(member)])

    def test_a_failed_write_exits_with_1_and_loses_nothing(self):
        with Cluster("write-fails", size=1, options=SHORT_LOG) as cluster:
            member, = cluster.members
            # With SIGXFSZ ignored, a write beyond RLIMIT_FSIZE fails with EFBIG.
            member.wrapper = WRAPPER + ["env", "--ignore-signal=XFSZ"]
            cluster.start_and_wait()
            fill(member, b"a", b"v" * 9000)
            resource.prlimit(member.process.pid, resource.RLIMIT_FSIZE, (400 << 10, 400 << 10))
            self.assertEqual(member.terminate(EXIT_SECONDS), 1)
            self.assertIn(member.data_dir, member.log_tail(1))
            self.assert_restarts_with(cluster, KEYS)


if __name__ == "__main__":
    report.main()
