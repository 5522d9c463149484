#!/usr/bin/env tests/tools/python
"""The list of --backup-sync. The command only hands it to the test, which uploads the files in a
random order and restores the copy after each. test_runbooks_backup.py runs the guide's command."""

import os
import pathlib
import random
import re
import shutil
import unittest

from tests.harness import archive, report
from tests.harness.cluster import eventually, is_kvd
from tests.harness.managed import SECONDS, ManagedCluster, ManagedMember

STAGE = 2
NEEDS = ["servers"]

SEED = int(os.environ.get("SEED", random.randrange(1 << 30)))
SECRET = b"a value that must not leave the machine"
# Publishes the list as lists/SUBDIRECTORY, and ends when the test deletes it.
COMMAND = ('to=%s/$(basename "$1"); cat "$KVD_BACKUP_FILES" >"$to.part" && mv "$to.part" "$to" && '
           'while [ -e "$to" ]; do sleep 0.05; done')


@unittest.skipUnless(is_kvd(), "these backups are kvd's")
class OffSite(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = self.enterContext(ManagedCluster("off-site", size=1))
        self.member = self.cluster.members[0]
        self.member.client.timeout = SECONDS
        self.backups = archive.schedule(self.cluster, "1000h")
        self.bucket = pathlib.Path(self.cluster.folder, "bucket")
        self.lists = pathlib.Path(self.cluster.folder, "lists")
        self.lists.mkdir()
        self.chance = random.Random(SEED)
        self.copied = 0  # the highest revision that a complete run has listed

    def write(self, *sizes: int) -> int:
        """Makes one archive file of each size, which absorbs the smaller ones before it."""
        for size in sizes:
            revision = self.member.client.put(b"key", SECRET.ljust(size))
            eventually("it is archived", lambda r=revision: archive.reaches(
                archive.folder_of(self.backups, self.member), r), SECONDS, 0.2)
        return int(revision)

    def await_run(self, member: ManagedMember) -> tuple[pathlib.Path, list[str]]:
        folder = pathlib.Path(eventually(
            "a directory", lambda: archive.folder_of(self.backups, member), SECONDS))
        eventually("a run", (self.lists / folder.name).exists, SECONDS)
        return folder, (self.lists / folder.name).read_text().split()

    def check_restores(self, may_have_gap: bool) -> None:
        target = pathlib.Path(self.cluster.folder, "restored")
        done = self.member.kvctl("snapshot", "restore", str(self.bucket), "--data-dir", str(target),
                                 "--pipe", "base64 -d", check=False)
        shutil.rmtree(target, ignore_errors=True)
        if not (may_have_gap and "has a gap" in done.stderr):
            self.assertEqual(done.returncode, 0, "SEED=%d: %s" % (SEED, done.stderr))
            restored = re.findall(r"Restored revision (\d+)", done.stdout + done.stderr)
            self.assertGreaterEqual(int(restored[0]), self.copied)

    def upload(self, member: ManagedMember) -> list[str]:
        """Completes a run, and returns its new backups and archives."""
        folder, names = self.await_run(member)
        remote = self.bucket / folder.name
        remote.mkdir(parents=True, exist_ok=True)
        new = [name for name in names if name != "history" and not (remote / name).exists()]
        # The history goes last, which is the worst order.
        for name in self.chance.sample(new, len(new)) + ["history"]:
            shutil.copy(folder / name, remote)
            if self.copied:
                self.check_restores(may_have_gap=len(new) > 1)
        for name in set(names) - {"history"}:
            self.assertEqual((remote / name).read_bytes(), (folder / name).read_bytes(), name)
            self.assertNotIn(SECRET, (remote / name).read_bytes())
        self.copied = max([self.copied, *map(int, re.findall(r"-r(\d+)-", " ".join(names)))])
        if self.copied:
            self.check_restores(may_have_gap=False)
        (self.lists / folder.name).unlink()
        return new

    def upload_until(self, member: ManagedMember, revision: int) -> None:
        while self.copied < revision:
            self.upload(member)

    def test_the_copy_restores_after_each_upload(self) -> None:
        member = archive.start_with_backups(self.cluster).members[0]
        self.write(100)
        self.assertEqual(member.terminate(), 0)
        self.cluster.extra.update({"--backup-pipe": "base64",
                                   "--backup-sync": COMMAND % self.lists})
        self.cluster.start_and_wait()
        self.upload_until(member, self.write(100))

        # The listed files outlast their merge, and the next run has one new file.
        self.write(100)
        self.await_run(member)
        revision = self.write(64000, 16000, 4000)
        self.upload(member)
        # A stall can begin a timeline, whose run lists no data.
        self.assertEqual(len(self.upload(member) or self.upload(member)), 1)
        self.assertEqual(self.copied, revision)

        # A new member's first runs, and a term that only its history has so far.
        second = self.cluster.add()
        self.assertEqual(self.upload(second), [])
        self.upload_until(second, self.write(100))
        folder, _ = self.await_run(member)
        self.write(256000)
        member.kill()
        (self.lists / folder.name).unlink()
        self.cluster.start_and_wait()
        revision = self.cluster.wait_writable(member)
        self.upload_until(second, revision)

        # The member that was killed during a run fills a new destination on its own.
        shutil.rmtree(self.bucket)
        self.copied = 0
        self.upload_until(member, revision)


if __name__ == "__main__":
    report.main()
