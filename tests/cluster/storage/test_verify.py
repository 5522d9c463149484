#!/usr/bin/env tests/tools/python
"""kvd verify on the data directory of a stopped member: intact, and with each kind of corruption.
It never modifies the directory."""

import glob
import os
import shutil
import sqlite3
import subprocess
import unittest

from tests.harness import report
from tests.harness.api import Api
from tests.harness.cluster import SERVER, Cluster

STAGE = 2
NEEDS = ["servers"]

SOUND, DAMAGED, IMPOSSIBLE = 0, 1, 2
ENTRIES = 400
VALUE = b"value-" * 40


def stamps(folder):
    """Name, size, time and bytes of every file."""
    found = {}
    for place, _, names in os.walk(folder):
        for name in names:
            path = os.path.join(place, name)
            with open(path, "rb") as file:
                found[path] = (os.stat(path).st_mtime_ns, hash(file.read()))
    return found


def flip(path, offset):
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 0x40]))


def find(path, text, number=0):
    with open(path, "rb") as file:
        data = file.read()
    at = data.find(text)
    for _ in range(number):
        at = data.find(text, at + 1)
    assert at > 0, "%s is not in %s" % (text, path)
    return at


def change(database, statement):
    with sqlite3.connect(database) as connection:
        connection.execute(statement)
    connection.close()


class Verify(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("verify", size=1)
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.start_and_wait()
        member = cls.cluster.members[0]
        with Api(member.endpoint) as api:
            lease = api.call("etcdserverpb.Lease/LeaseGrant", TTL=3600).ID
            api.call("etcdserverpb.KV/Put", key=b"leased", lease=lease)
            api.call("etcdserverpb.Auth/UserAdd", name="ann", password="secret")
        for number in range(ENTRIES):
            member.client.put(b"k%d" % (number % 50), VALUE)
        with Api(member.endpoint) as api:
            api.call("etcdserverpb.KV/Compact", revision=ENTRIES // 2, physical=True)
        cls.in_use = cls.run_verify(member.data_dir)
        member.kill()
        cls.killed = os.path.join(cls.cluster.folder, "killed")
        shutil.copytree(member.data_dir, cls.killed)
        cls.cluster.start(member)
        cls.cluster.wait_ready()
        member.terminate()
        cls.stopped = member.data_dir

    @staticmethod
    def run_verify(folder):
        ended = subprocess.run([SERVER, "verify", "--data-dir", folder], capture_output=True,
                               text=True, timeout=60, check=False)
        return ended.returncode, ended.stdout + ended.stderr

    def check(self, folder, code, *texts):
        before = stamps(folder)
        result, said = self.run_verify(folder)
        self.assertEqual(result, code, said)
        for text in texts:
            self.assertRegex(said, text)
        self.assertEqual(stamps(folder), before, "it changed a file")

    def damaged(self, name):
        """A copy to corrupt, with its database and its first segment."""
        folder = os.path.join(self.cluster.folder, name)
        shutil.copytree(self.stopped, folder)
        self.addCleanup(shutil.rmtree, folder)
        return (folder, glob.glob(folder + "/state-*.db")[0],
                sorted(glob.glob(folder + "/log/*.log"))[0])

    def test_a_stopped_or_killed_member_is_intact(self):
        for folder in (self.stopped, self.killed):
            self.check(folder, SOUND, "database +ok", "log +ok", "together +ok")

    def test_a_running_member_is_not_verified(self):
        self.assertEqual(self.in_use[0], IMPOSSIBLE)
        self.assertIn("in use", self.in_use[1])

    def test_another_directory_is_rejected(self):
        self.check(self.cluster.folder, IMPOSSIBLE, "not a kvd data directory")

    def test_a_value_that_changed(self):
        folder, database, _ = self.damaged("value")
        change(database, "UPDATE history SET value = replace(value, 'value-v', 'value-w')"
                         " WHERE seq = (SELECT max(seq) - 9 FROM history)")
        self.check(folder, DAMAGED, r'database +DAMAGED .*row \d+ \(key "k\d+", revision \d+\)',
                   "log +ok")

    def test_a_missing_current_file_has_a_repair(self):
        folder, database, _ = self.damaged("current")
        os.remove(folder + "/CURRENT")
        self.check(folder, DAMAGED, "CURRENT is missing; write the name of the existing state-")
        with open(folder + "/CURRENT", "w", encoding="ascii") as file:
            print(os.path.basename(database), file=file)
        self.check(folder, SOUND)

    def test_a_missing_vote_is_named_also_if_the_log_is_compacted(self):
        folder, _, segment = self.damaged("no-vote")
        os.remove(folder + "/vote")
        self.check(folder, DAMAGED, "vote is missing")
        # The name of a segment is the index of its first entry.
        os.rename(segment, segment.removesuffix("01.log") + "09.log")
        self.check(folder, DAMAGED, "vote is missing")

    def test_a_missing_row(self):
        folder, database, _ = self.damaged("row")
        change(database, "DELETE FROM history WHERE seq = (SELECT max(seq) - 9 FROM history)")
        self.check(folder, DAMAGED, r"database +DAMAGED .*rows, expected")

    def test_a_missing_lease_and_user(self):
        for table, said in (("lease", "lease changes are missing"),
                            ("auth", "users or roles are miss")):
            with self.subTest(table):
                folder, database, _ = self.damaged(table)
                change(database, "DELETE FROM " + table)
                self.check(folder, DAMAGED, "database +DAMAGED .*" + said)

    def test_a_page_of_the_database(self):
        folder, database, _ = self.damaged("page")
        with sqlite3.connect(database) as connection:
            root = connection.execute(
                "SELECT rootpage FROM sqlite_schema WHERE name = 'history'").fetchone()[0]
        connection.close()
        with open(database, "r+b") as file:
            file.seek((root - 1) * 4096)
            file.write(b"\xff" * 64)
        self.check(folder, DAMAGED, "database +DAMAGED")

    def test_a_record_of_the_log(self):
        folder, _, segment = self.damaged("record")
        offset = find(segment, VALUE, 30)
        flip(segment, offset + 9)
        self.check(folder, DAMAGED, r"log +DAMAGED .*%s.*offset \d+" % os.path.basename(segment),
                   "database +ok")

    def test_the_vote(self):
        folder, _, _ = self.damaged("vote")
        flip(os.path.join(folder, "vote"), 100)
        self.check(folder, SOUND)  # the second slot is intact
        flip(os.path.join(folder, "vote"), 4096 + 100)
        self.check(folder, DAMAGED, "log +DAMAGED .*vote")

    def test_the_identity_file(self):
        folder, _, _ = self.damaged("identity")
        flip(os.path.join(folder, "IDENTITY"), 30)
        self.check(folder, DAMAGED, "identity +DAMAGED", "database +ok", "log +ok")

    def test_files_that_are_missing(self):
        folder, database, segment = self.damaged("missing")
        os.rename(database, database + ".away")
        self.check(folder, DAMAGED, "database +DAMAGED .*No such file")
        os.rename(database + ".away", database)
        os.remove(segment)
        self.check(folder, DAMAGED, "log +DAMAGED")

    def test_a_log_that_does_not_match_the_database(self):
        folder, _, _ = self.damaged("older")
        young = Cluster("verify-young", size=1)
        with young:
            young.start_and_wait()
            young.members[0].terminate()
            for name in ("log", "vote"):
                path = os.path.join(folder, name)
                if os.path.isdir(path):
                    shutil.rmtree(path)
                    shutil.copytree(os.path.join(young.members[0].data_dir, name), path)
                else:
                    shutil.copy(os.path.join(young.members[0].data_dir, name), path)
        self.check(folder, DAMAGED, "together +DAMAGED the log ends at entry")


if __name__ == "__main__":
    report.main()
