#!/usr/bin/env tests/tools/python
"""Backups on the data directory's file system: a small tmpfs in a private mount namespace."""

import contextlib
import glob
import os
import re
import shutil
import subprocess
import unittest

from tests.harness import archive, kvctl
from tests.harness.cluster import Cluster, Member, environment, eventually
from tests.harness.process import Running
from tests.harness.volumes import main, may_mount

STAGE = 2
NEEDS = ["servers"]

MIB = 1 << 20
VALUE = os.urandom(MIB)
SHORT = "the member needs the remaining space"


def mount(*arguments: str) -> None:
    subprocess.run(["mount", *arguments], check=True)


@unittest.skipUnless(may_mount(), "mounting a small disk is not allowed here")
class BackupSpace(unittest.TestCase):
    def start(self, name: str, keys: int, *, prune: bool, interval: str = "1000h",
              shared: bool = True, free_mib: int = 0, more: dict[str, str] = {}) -> Member:
        """One member with a database of so many MiB."""
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.cluster = stack.enter_context(Cluster("backup-space-" + name, size=1))
        self.member = self.cluster.members[0]
        self.member.client.timeout = 60
        self.disk = os.path.join(self.cluster.folder, "disk")
        self.backups = os.path.join(self.disk if shared else self.cluster.folder, "backups")
        os.mkdir(self.disk)
        mount("-t", "tmpfs", "-o", "size=270m", "tmpfs", self.disk)
        stack.callback(subprocess.run, ["umount", "--lazy", self.disk], check=True)
        os.mkdir(self.backups)
        self.member.data_dir = os.path.join(self.disk, "data")
        self.cluster.start_and_wait()
        self.fill_database(0, keys)
        self.assertEqual(self.member.terminate(), 0)
        if free_mib:
            self.leave_free(free_mib)
        self.cluster.extra.update({
            "--backup-dir": self.backups, "--backup-interval": interval, "--backup-keep": "100",
            "--backup-prune=%s" % str(prune).lower(): None, **more})
        self.cluster.start_and_wait()
        return self.member

    def fill_database(self, first: int, end: int) -> int:
        return max([self.member.client.put(b"key/%d" % n, VALUE) for n in range(first, end)])

    def free_mib(self) -> float:
        return shutil.disk_usage(self.disk).free / MIB

    def leave_free(self, mib: int) -> None:
        """As if another program had taken or released the rest."""
        mount("-o", "remount,size=%d" % (shutil.disk_usage(self.disk).used + mib * MIB), self.disk)

    def files(self, suffix: str) -> list[str]:
        return sorted(glob.glob(os.path.join(self.backups, "*", "*" + suffix)))

    def count(self, event: str) -> int:
        return self.member.log_text().count(event)

    def await_backups(self, count: int) -> None:
        made = self.count("backup-made")
        eventually("new backups", lambda: self.count("backup-made") >= made + count, 60)

    def await_alert(self) -> None:
        eventually("the alert", lambda: SHORT in archive.shown(self.member), 60)
        self.assertIn("[!]backup", archive.shown(self.member))
        self.assertIn(SHORT, self.member.log_text())
        self.assertEqual(self.member.metric("kvd_backup_failing"), 1)
        self.assertIn(SHORT, " ".join(kvctl.run([self.member], "doctor").stdout.split()))

    def await_recovery(self) -> None:
        revision = self.member.client.put(b"latest", b"x")
        eventually("the archive is current", lambda: archive.reaches(self.backups, revision), 60)
        eventually("the alert ends", lambda: self.member.metric("kvd_backup_failing") == 0, 60)

    def stop(self) -> None:
        """A restore needs files that are no longer being deleted or merged."""
        self.assertEqual(self.member.terminate(), 0)

    def restore(self, *options: str) -> tuple[int, str, int]:
        """Returns the exit code, stderr and the number of restored keys."""
        with Cluster("backup-space-restored", size=1) as new:
            done = archive.restore(new, new.members[0], self.backups, *options)
            keys = [] if done.returncode else \
                new.start_and_wait().members[0].client.range(b"key/", b"key0", timeout=60).kvs
            self.assertTrue(all(one.value == VALUE for one in keys))
            return done.returncode, done.stderr, len(keys)

    def check_restores(self, keys: int) -> None:
        code, errors, restored = self.restore()
        self.assertEqual((code, restored), (0, keys), errors)

    def test_the_oldest_backups_give_way_and_the_newest_stays(self) -> None:
        member = self.start("oldest", 8, prune=True, interval="1s")
        self.await_backups(4)
        oldest = self.files(".db")[0]
        self.leave_free(112)
        eventually("the oldest is deleted", lambda: not os.path.exists(oldest), 60)
        self.await_backups(1)
        self.assertIn("deleted early for disk space", archive.shown(member))
        self.assertGreater(member.metric("kvd_backups_pruned_total"), 0)

        self.leave_free(58)
        self.await_alert()
        self.check_restores(8)
        beside = kvctl.run([member], "snapshot", "restore", self.backups, "--data-dir",
                           self.disk + "/restored")
        self.assertIn("which would delete them", beside.stderr)
        self.leave_free(200)
        self.await_backups(1)
        self.await_recovery()
        self.assertEqual(self.count("disk-full"), 0)

    def test_space_that_is_taken_during_a_deletion_does_not_count_as_free(self) -> None:
        member = self.start("taken", 8, prune=True, interval="1s")
        self.await_backups(4)
        oldest = self.files(".db")[0]
        process, = archive.children(member)
        with Running(["strace", "-p", str(process), "-P", oldest, "-e",
                      "inject=unlink,unlinkat:delay_exit=2s"], environment()) as tracer:
            tracer.wait_error("attached", 60)
            self.leave_free(112)
            eventually("the oldest is deleted", lambda: not os.path.exists(oldest), 60)
            self.leave_free(58)
            tracer.wait_error("DELAYED", 60)
        self.await_alert()

    def test_growing_data_takes_the_space_of_backups_and_can_be_rewritten(self) -> None:
        member = self.start("growth", 12, prune=True, interval="1s")
        self.await_backups(7)
        for first in range(12, 44, 8):
            eventually("space for growth", lambda: self.free_mib() > 96, 60)
            self.fill_database(first, first + 8)
        eventually("backups are deleted", lambda: self.count("backup-pruned"), 60)
        eventually("space for a rewrite", lambda: kvctl.run([member], "defrag").returncode == 0, 60)
        self.await_alert()
        self.assertEqual(self.count("disk-full"), 0)

        # The archive may have resumed after a cut, for a backup that then no longer fit.
        self.stop()
        reached = max(backup["leadsToRevision"] for backup in archive.listed(self.backups))
        code, errors, keys = self.restore()
        if code != 0:
            self.assertEqual((code, "has a gap" in errors), (4, True), errors)
            self.assertRegex(member.log_text(), "archive-pruned|archive-gap")
            code, errors, keys = self.restore("--allow-gap")
            self.assertIn("lost because of a gap", errors)
        self.assertEqual(code, 0, errors)
        self.assertGreaterEqual(keys, max(reached - 1, 12))  # each revision added one key

        self.leave_free(400)
        self.cluster.extra["--backup-interval"] = "1000h"
        self.cluster.start_and_wait()
        self.await_recovery()
        self.stop()
        self.check_restores(44)

    def test_a_long_archive_is_replaced_by_an_early_backup(self) -> None:
        member = self.start("archive", 1, prune=True)
        eventually("the first backup", lambda: self.files(".db"), 60)
        self.leave_free(160)
        for _ in range(100):
            if self.files(".db.part") or self.count("backup-made") > 1:
                break
            for _ in range(4):
                revision = member.client.put(b"key", VALUE[:MIB // 2])
                member.client.compact(revision)
            eventually("it is archived", lambda: archive.reaches(self.backups, revision), 60)
        eventually("a second backup", lambda: self.count("backup-made") > 1, 60)
        self.assertEqual(self.count("archive-pruned") + self.count("backup-failed"), 0)

    def test_a_full_disk_erases_backups_only_if_that_helps_the_member(self) -> None:
        member = self.start("vain", 8, prune=True, interval="1s", more={"--backup-keep": "4"})
        self.await_backups(4)
        self.stop()
        self.cluster.extra.update({"--backup-interval": "1000h", "--backup-keep": "100"})
        self.cluster.start_and_wait()
        revision = self.fill_database(8, 10)
        eventually("it is archived", lambda: archive.reaches(self.backups, revision), 60)
        kept = self.files(".db")
        older_mib = sum(map(os.path.getsize, kept[:-1])) // MIB

        self.leave_free(2)
        eventually("the disk is full", lambda: self.count("disk-full"), 60)
        eventually("backups pause", lambda: SHORT in archive.shown(member), 60)
        self.stop()
        self.assertEqual(self.files(".db"), kept)
        self.assertTrue(archive.reaches(self.backups, revision))
        self.assertEqual(self.count("-pruned"), 0)

        # Enough for the 64 MiB that keep the member writable, but not for its whole reserve.
        self.leave_free(200)
        self.cluster.start_and_wait()
        self.leave_free(80 - older_mib)
        eventually("backups are deleted", lambda: self.count("backup-pruned"), 60)
        eventually("the member has space", lambda: self.free_mib() > 64, 60)
        eventually("it accepts writes", lambda: member.client.put(b"later", b"x"), 60)
        self.await_alert()
        self.assertIn(kept[-1], self.files(".db"))
        self.assertTrue(archive.reaches(self.backups, revision))
        self.leave_free(200)
        self.await_recovery()
        self.stop()
        self.check_restores(10)

    def test_the_archive_goes_only_if_that_keeps_the_member_writable(self) -> None:
        member = self.start("cut", 1, prune=True)
        eventually("the first backup", lambda: self.files(".db"), 60)
        first = self.files(".db")
        for _ in range(20):
            revision = member.client.put(b"key/0", VALUE)
            member.client.compact(revision, physical=True)
        eventually("it is archived", lambda: archive.reaches(self.backups, revision), 60)
        self.stop()  # empties the write-ahead log, which counts towards the reserve
        self.cluster.start_and_wait()
        # The member now deletes 10 MiB of its Raft log, which must not add to the free space below.
        eventually("the Raft log is truncated", lambda: self.free_mib() > 228, 60)
        self.leave_free(72)
        self.await_alert()
        self.assertTrue(archive.reaches(self.backups, revision))

        self.leave_free(50)
        eventually("the archive is cut", lambda: self.count("archive-pruned"), 60)
        eventually("the member has space", lambda: self.free_mib() > 64, 60)
        eventually("it accepts writes", lambda: member.client.put(b"later", b"x"), 60)
        self.assertEqual(self.files(".db"), first)
        self.assertFalse(archive.reaches(self.backups, revision))
        self.check_restores(1)
        self.leave_free(200)
        self.await_recovery()
        self.stop()
        self.check_restores(1)

    def test_by_default_backups_stop_and_none_is_deleted(self) -> None:
        member = self.start("default", 1, prune=False, interval="1s")
        self.await_backups(2)
        kept = self.files(".db")
        self.leave_free(55)
        self.await_alert()
        revision = member.client.put(b"unarchived", b"x")
        eventually("the archive stops", lambda: self.count("cannot archive the Raft log"), 60)
        self.assertFalse(archive.reaches(self.backups, revision))
        self.assertLessEqual(set(kept), set(self.files(".db")))
        self.assertEqual(self.count("disk-full"), 0)
        self.leave_free(200)
        self.await_recovery()

    def test_freeing_the_advised_space_resumes_backups(self) -> None:
        def advised_mib() -> int:
            return int(re.findall(r"free at least (\d+) MiB", archive.shown(self.member))[0])

        for prune, least in ((True, 100), (False, 55)):  # for this database, with 36 MiB free
            with self.subTest(prune=prune):
                self.start("advice-%s" % prune, 12, prune=prune, interval="1s", free_mib=56)
                self.await_alert()
                self.leave_free(36)
                eventually("the advice is current", lambda n=least: advised_mib() >= n)
                self.leave_free(36 + advised_mib() + 2)
                eventually("a backup", lambda: self.count("backup-made"), 60)
            self.doCleanups()

    def test_a_backup_in_progress_is_abandoned_with_its_scratch_files(self) -> None:
        member = self.start("abandon", 4, prune=True, interval="1s", more={
            "--backup-pipe": "cat", "--backup-pipe-back": "while echo; do sleep 0.1; done"})
        eventually("a backup is being verified", lambda: self.files(".db.piped.part"), 60)
        self.leave_free(70)
        self.await_alert()
        eventually("its files are gone", lambda: not self.files(".db.piped.part") and
                   not os.path.exists(member.data_dir + "/copy.db-backup"), 60)

    def test_backups_on_another_file_system_are_not_deleted(self) -> None:
        member = self.start("separate", 1, prune=True, interval="1s", shared=False)
        self.await_backups(2)
        kept = self.files(".db")
        self.leave_free(80)
        self.await_backups(2)
        self.assertLessEqual(set(kept), set(self.files(".db")))
        self.assertEqual(member.metric("kvd_backup_failing"), 0)


if __name__ == "__main__":
    main()
