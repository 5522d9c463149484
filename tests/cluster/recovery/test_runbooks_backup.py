#!/usr/bin/env tests/tools/python
"""Procedures of backup.md on a cluster whose application holds a lock; see
harness/managed_runbook.py. test_runbooks.py has the disasters, and manual/test_manual_backup.py
runs the whole page."""

import glob
import os
import pathlib
import shlex
import shutil
import time
import unittest
from unittest import mock

from tests.harness import report
from tests.harness.cluster import eventually, is_kvd
from tests.harness.managed import User
from tests.harness.managed_runbook import KEYS, console_commands, covers
from tests.harness.runbook import copy_data, roll_back

STAGE = 2
NEEDS = ["servers"]


def restart_and_archive(site):
    member = site.members[0]
    site.systemctl("systemctl restart kvd", member)
    site.wait_archived(site.wait_writable(member), site.path("mnt/backup"))


@unittest.skipUnless(is_kvd(), "the manual is kvd's")
class Backups(unittest.TestCase):
    @covers("guide/backups.md", "Copy backups off-site")
    def test_off_site_backups_survive_a_replacement(self, site, steps):
        member, remote = site.members[2], site.path("remote")
        own = pathlib.Path(site.path("home/.config/rclone/rclone.conf"))  # the administrator's
        own.parent.mkdir(parents=True)
        own.touch()
        member.variables["RCLONE_CONFIG"] = ""
        self.enterContext(mock.patch.dict(os.environ, HOME=site.path("home"), XDG_CONFIG_HOME=""))
        site.must("%s create s3 alias remote=%s"
                  % (steps.take("rclone config", on=member), shlex.quote(remote)))
        self.assertEqual(own.read_bytes(), b"")

        def copied():
            return set(glob.glob(remote + "/kvd/*/*.db"))

        site.configure("guide/backups.md", "Copy backups off-site", member)
        site.systemctl("systemctl restart kvd", member)
        eventually("an off-site backup", copied, 90)
        member.kill()
        before = copied()
        shutil.rmtree(member.data_dir)
        os.rename(member.backup_dir, member.backup_dir + ".lost")
        os.mkdir(member.backup_dir, 0o700)
        site.start(member)
        eventually("a backup of the new member",
                   lambda: len(set(map(os.path.dirname, copied()))) == 2, 90)
        self.assertLess(before, copied())
        self.assertNotIn("backup-sync-deletes", member.log_text())
        site.kvctl("snapshot", "status", min(before))

        former, current = os.path.dirname(min(before)), copied() - before
        for path in glob.glob(former + "/*"):
            os.utime(path, (time.time() - 31 * 86400,) * 2)
        steps.run("rclone delete", on=member)
        self.assertEqual(os.listdir(former), ["history"])
        self.assertLessEqual({path for path in current if not path.startswith(former)}, copied())

    @covers("backup.md", "Encrypt backups", size=1)
    def test_encrypted_backups(self, site, steps):
        member = site.members[0]
        key = site.localize("/etc/kvd/backup.key", member)
        site.replacements["age1..."] = site.must(
            "age-keygen -o %s && age-keygen -y %s" % (key, key)).strip()
        site.configure("backup.md", "Move backups to another disk or directory", member)
        site.configure("backup.md", "Encrypt backups", member)
        restart_and_archive(site)
        member.kill()
        shutil.rmtree(member.data_dir)
        site.replacements["/var/backups/kvd"] = site.path("mnt/backup")
        (_, command), = console_commands("backup.md", "Restore encrypted backups")
        arguments = shlex.split(site.localize(command, member))[3:]
        restored = site.path("restored")
        self.assertIn("Restored revision", member.kvctl(
            "snapshot", "restore", *arguments, "--data-dir", restored).stdout)

        site.restore(*arguments)
        site.check(member, advanced=True)
        member.kvctl("del", "/app/", "--prefix")
        self.assertIn("%d of %d" % (KEYS, KEYS),
                      member.kvctl("recover", "/app/", "--from", restored).stdout)

    @covers("backup.md", "Restore all members from VM snapshots")
    def test_advance_after_a_rollback(self, site, steps):
        for member in site.members:
            site.stop(member)
        for member in site.members:
            copy_data(member)
        site.start_and_wait()
        for _ in range(20):
            issued = site.members[0].client.put(b"/abandoned", b"")
        for member in site.members:
            member.kill()
        for member in site.members:
            roll_back(member)
        site.start_and_wait()
        site.follow("backup.md", "Restore all members from VM snapshots")
        self.assertGreater(site.members[0].client.put(b"/later", b""), issued)
        site.check(*site.members, advanced=True)

    @covers("upgrading.md", "Revisions of 16 digits", size=1)
    def test_advance_past_a_microsecond_revision(self, site, steps):
        issued = time.time_ns() // 1000
        steps.run("kvctl revision advance")
        self.assertGreater(site.members[0].client.put(b"/later", b""), issued)


if __name__ == "__main__":
    User.timeout = "30s"
    report.main()
