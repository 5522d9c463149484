#!/usr/bin/env tests/tools/python
"""The smallest scripts that notice each upgrade note of 0.8.0, with the results of 0.7.0 and of
this version. Equal results belong to harmless scripts that must keep working. The note on
installations needs systemd, so its script is in tests/deb/archives.

RELEASED is the tree of 0.7.0.
"""

import os
import unittest

from tests.compat.managed_versions import kvctl_of
from tests.compat.note_scripts import NoteScripts
from tests.compat.versions import released_server
from tests.harness import report
from tests.harness.cluster import SERVER, eventually
from tests.harness.cutover import CHOSEN, LEASE, SECONDS, CutoverCase, Gate, Step
from tests.harness.process import Running

STAGE = 3
NEEDS = ["servers", "released-c11b3cf7"]

OLD = released_server()
EARLIER, LATER = "1700000000", "1700000060"

FUNCTIONS = f"""
setting() {{ kvctl put $P/billing.period {EARLIER}; kvctl put $P/billing.period {LATER}; }}
compact() {{ kvctl put $P/a 1; admin compaction $(revision); }}
show() {{ kvctl get $P/billing.period --print-value-only >&3; }}
load() {{ echo billing.period=$1 | kvctl load - --format properties --prefix $P $2; }}
"""

# The script, its output with 0.7.0, and its output with this version.
SCRIPTS = (
    # 0.7.0 gave a lock a second holder, or ran a job twice.
    ("hold a; kvctl import conf --prefix $P --prune; try a", "0", "121"),
    ("hold a; kvctl undo $(revision) --prefix $P/; try a", "0", "121"),
    ("job b; kvctl import conf --prefix $P --prune; job b", "ran ran", "ran"),
    (f"job billing; load {EARLIER} --overwrite; job billing", "ran ran", "ran"),
    ("releases; hold releases/v1/b; code kvctl release delete $P v1 --force; try releases/v1/b",
     "0 0", "4 121"),
    # Only 0.8.0 refused to delete the record of a finished job.
    ("releases; job releases/v1/b; code kvctl release delete $P v1 --force; job releases/v1/b",
     "ran 0 ran", "ran 0 ran"),
    # A setting can have the name and value of a job's record.
    (f"setting; load {EARLIER} --overwrite; show", EARLIER, EARLIER),
    (f"setting; compact; load {EARLIER} --overwrite; show", EARLIER, EARLIER),
    ("setting; load daily --prune; show", "daily", "daily"),
    ("setting; kvctl undo $(revision) --prefix $P/; show", EARLIER, EARLIER),
    ("setting; kvctl recover $P/ --rev $(($(revision) - 1)) --overwrite; show", EARLIER, EARLIER),
    ("setting; kvctl import conf --prefix $P --prune; show", "", ""),
    ("setting; compact; kvctl import conf --prefix $P --prune; show", "", ""),
    (f"releases; kvctl put $P/releases/v1/b.period {LATER}; "
     "code kvctl release delete $P v1 --force", "0", "0"),
    ("kvctl put $P/billing.period 30; load 7 --overwrite; show", "7", "7"),
    # New options and messages take nothing away.
    ("code kvctl lock $P/a echo --detach", "128", "128"),
    ("kvctl lock $P/a -- echo --detach >&3", "--detach", "--detach"),
    ("code kvctl get other; code kvctl put other 1", "1 1", "1 1"),
    ("kvctl put $P/a 1; kvctl del $P/a $P/b >&3", "1", "1"),
)


class Cluster(NoteScripts, unittest.TestCase):
    functions, scripts = FUNCTIONS, SCRIPTS

    def test_stop_records(self):
        def listed():
            return {kv.key for kv in client.prefix(b"app/web.hosts/h").kvs}

        client, most = self.member.client, 19 if self.server == OLD else 17
        self.shell("releases", "web")
        for number in range(19):
            command = [kvctl_of(self.server), "reload", "--prefix", "app/web", "--name",
                       f"h{number}", "--into", self.user.dir + "/host", "--each", "--", "true"]
            with Running(command, self.user.environment) as host:
                eventually("it reports", lambda n=number: b"app/web.hosts/h%d" % n in listed())
                eventually("it has replaced a record", lambda: len(listed()) <= most)
                host.interrupt()
        self.assertEqual(len(listed()), most)

    def test_a_third_of_the_file_is_unused(self):
        def size():
            return self.member.metric_values("etcd_mvcc_db_total_size_in_bytes")[0] / (1 << 20)

        client = self.member.client
        for number in range(18):
            client.put(b"%d/%d" % (number % 3, number), os.urandom(1 << 20))
        eventually("the file grows", lambda: size() > 18)
        self.member.kvctl("del", "--prefix", "0/")
        self.member.kvctl("compaction", str(client.put(b"a", b"1")), "--physical")
        backup = self.user.dir + "/backup.db"
        self.member.kvctl("snapshot", "save", backup)  # waits for a rewrite that is due
        self.assertEqual(os.path.getsize(backup) >> 20, 12 if self.server == OLD else 18)
        self.member.kvctl("defrag")
        self.assertLess(size(), 13)


class OldCluster(Cluster):
    server = OLD


class Mirror(CutoverCase):
    server = SERVER

    def test_an_interrupted_mirror(self):
        """With 0.7.0, the key is permanent at this point."""
        self.start_mirror(program=kvctl_of(self.server))
        gate = Gate(self.relay, Step.GRANT)
        self.addCleanup(gate.release, deliver=False)
        self.fail_over()
        gate.wait()
        lease, _, _ = self.target.keys()[b"/services/%d" % CHOSEN]
        self.assertEqual(lease == 0, self.server == OLD)

    def test_a_cutover_loses_its_mirror(self):
        """0.7.0 opens the target, where the lock of a live client then expires."""
        program = kvctl_of(self.server)
        self.source.add_client(99, ttl=10)
        self.keep_alive(99)
        self.start_mirror(program=program)
        gate = Gate(self.new_relay(), 1, b'"frozen"')
        command = self.start("cutover", program=program, via=gate.relay)
        gate.wait()
        self.lose_mirror()
        gate.release()
        self.assertEqual(command.wait(SECONDS), 0 if self.server == OLD else 4, command.errors)
        eventually("the lock expires", lambda: b"/lock99/63" not in self.target.keys(), SECONDS)
        self.assertIn(b"/lock99/63", self.source.keys())

    def test_a_lock_expires_while_the_mirror_is_down(self):
        """0.7.0 reports that no lease is left at the source, which still has the lock."""
        program = kvctl_of(self.server)
        self.source.add_client(99, ttl=10)
        self.keep_alive(99)
        self.start_mirror(program=program)
        command = self.start("cutover", program=program)
        self.assertEqual(command.wait(SECONDS), 0, command.errors)
        self.lose_mirror()
        eventually("the lock expires", lambda: b"/lock99/63" not in self.target.keys(), SECONDS)
        for lease in {lease for lease, _, _ in self.source.keys().values()} - {0, 99}:
            self.source.call(LEASE + "LeaseRevoke", ID=lease)
        self.start(program=program).wait_error(
            "No lease is left" if self.server == OLD else "can have two holders", SECONDS)
        self.assertIn(b"/lock99/63", self.source.keys())


class OldMirror(Mirror):
    server = OLD


if __name__ == "__main__":
    report.main()
