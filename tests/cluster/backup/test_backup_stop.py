#!/usr/bin/env tests/tools/python
"""When kvd exits cleanly, its backups are complete and its backup process is gone."""

import os
import pathlib
import signal
import unittest

from tests.harness import archive, report
from tests.harness.cluster import READY_SECONDS, eventually
from tests.harness.managed import ManagedCluster

STAGE = 2
NEEDS = ["servers"]


class CleanStop(unittest.TestCase):
    def start(self, name: str, pipe: str) -> None:
        """`pipe` runs before each file is written, once the member has a backup."""
        cluster = ManagedCluster("backup-stop-" + name, size=1)
        self.addCleanup(cluster.close)
        self.armed = pathlib.Path(cluster.folder, "armed")
        cluster.extra.update({
            "--backup-interval": "20s", "--backup-pipe-back": "cat",
            "--backup-pipe": "cd %s; if [ -e armed ]; then %s; fi; cat" % (cluster.folder, pipe)})
        self.member = cluster.start_and_wait().members[0]
        eventually("a backup", lambda: "completed" in archive.shown(self.member))
        (self.backup_process,) = archive.children(self.member)

    def stop(self) -> None:
        """Unlike Member.terminate(), waits only for kvd, as systemd and containers do."""
        self.member.process.terminate()
        self.assertEqual(self.member.process.wait(READY_SECONDS), 0)
        self.assertFalse(os.path.exists("/proc/%d" % self.backup_process))

    def check_last_write_is_archived(self) -> None:
        revision = self.member.client.put(b"last", b"")
        self.stop()
        self.assertTrue(archive.reaches(self.member.backup_dir, revision))
        self.assertNotIn("backup-incomplete", self.member.log_text())

    def test_a_write_during_a_slow_step_is_archived(self) -> None:
        self.start("slow", ": >busy; sleep 0.5")
        self.armed.touch()
        self.member.client.put(b"earlier", b"")
        eventually("the pipe runs", self.armed.with_name("busy").exists)
        self.check_last_write_is_archived()

    def test_a_backup_process_that_died_is_started_for_the_last_writes(self) -> None:
        self.start("died", ":")
        os.kill(self.backup_process, signal.SIGKILL)
        stat = pathlib.Path("/proc/%d/stat" % self.backup_process)
        eventually("it has exited", lambda: not stat.exists() or ") Z " in stat.read_text())
        self.check_last_write_is_archived()

    def test_a_failed_or_hanging_archive_is_logged_and_does_not_prevent_the_stop(self) -> None:
        for pipe, why in (("exit 7", "exit code 7"), ("sleep 120", "did not finish")):
            with self.subTest(pipe):
                self.start(pipe.split()[0], pipe)
                self.armed.touch()
                self.member.client.put(b"last", b"")
                self.stop()
                self.assertRegex(self.member.log_text(), "backup-incomplete.*" + why)


if __name__ == "__main__":
    report.main()
