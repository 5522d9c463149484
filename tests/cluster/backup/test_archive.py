#!/usr/bin/env tests/tools/python
"""Scheduled backups, and the Raft log that is archived between them."""

import fcntl
import glob
import os
import pathlib
import re
import shutil
import time
import unittest

from tests.harness import kvctl, report, timing
from tests.harness.archive import (Writers, folder_of, reaches, restore, schedule, shown,
                                   start_with_backups)
from tests.harness.cluster import READY_SECONDS, ROOT, Cluster, Member, eventually, is_kvd
from tests.harness.managed import ManagedCluster

STAGE = 2
NEEDS = ["servers"]

CUTS = ("backup-written=crash@2", "backup-write=error:ENOSPC@3", "backup-write=crash@4",
        "backup-kept=crash@2")
CUTS = CUTS[:2] if int(os.environ.get("KILLS", "30")) < 100 else CUTS  # soak has all
FAILING = os.path.join(ROOT, "build", "fail", "kvd")


@unittest.skipUnless(is_kvd(), "etcd makes none")
class Archive(unittest.TestCase):
    def test_a_cluster_under_load_and_kills_is_restored_to_any_revision(self):
        with ManagedCluster("archive-load") as cluster:
            folder = schedule(cluster, "2s")
            cluster.start_and_wait()
            eventually("each has a backup", lambda: all(
                "completed" in shown(member) for member in cluster.members))
            victim = cluster.followers()[0]  # an election would end the writers
            with Writers([one for one in cluster.members if one is not victim]) as writers:
                writers.wait_progress()
                victim.kill()
                cluster.start(victim)
                writers.wait_progress()
            wanted = cluster.wait_equal()
            cluster.kvctl("del", "--prefix", "w")
            last = cluster.wait_equal()
            for member in cluster.members:
                eventually("%s has archived it" % member.name, lambda m=member: reaches(
                    folder_of(folder, m), last.header.revision))
            for member in cluster.members:
                member.kill()
            earlier = ("--rev", str(wanted.header.revision))
            for source, goal, history in [(folder, (), last)] + [
                    (folder_of(folder, member), earlier, wanted) for member in cluster.members]:
                with ManagedCluster("archive-restored", size=1) as other:
                    other.restore(source, *goal)
                    self.assertEqual(list(other.wait_equal().kvs), list(history.kvs))

    def test_a_restarted_member_does_not_claim_to_lack_a_backup(self):
        with Cluster("archive-restart") as cluster:
            schedule(cluster)
            start_with_backups(cluster)
            for member in cluster.members:
                member.kill()
            member = cluster.members[0]
            cluster.start(member)  # without a quorum
            self.assertNotIn("no backup yet", eventually("it answers", lambda: shown(member)))

    def test_members_restored_from_different_archives_form_one_cluster(self):
        """With the manual setup, because kvd init --from restores only one member."""
        with Cluster("archive-each") as cluster, Cluster("archive-each-restored") as other:
            folder = schedule(cluster, "2s")
            cluster.start_and_wait()
            eventually("each has a backup", lambda: all(
                "completed" in shown(member) for member in cluster.members))
            with Writers(cluster.members) as writers:
                writers.wait_progress()
            wanted = cluster.wait_equal()
            for old in cluster.members:
                eventually("%s has archived it" % old.name, lambda m=old: reaches(
                    folder_of(folder, m), wanted.header.revision))
            for old in cluster.members:
                old.kill()
            for old, member in zip(cluster.members, other.members):
                done = restore(other, member, folder_of(folder, old),
                               "--to-revision=%d" % wanted.header.revision)
                self.assertEqual(done.returncode, 0, done.stderr)
            self.assertEqual(list(other.start_and_wait().wait_equal().kvs), list(wanted.kvs))

    @unittest.skipUnless(os.environ.get("LONG"), "for make soak")
    def test_a_single_member_archives_through_a_command(self):
        with ManagedCluster("archive-alone") as cluster:
            folder = schedule(cluster, "1s", keep="2", pipe="gzip", **{"pipe-back": "gzip -d"})
            cluster.start_and_wait()
            revision = cluster.members[0].client.put(b"k", b"v" * 1000)
            cluster.wait_equal()
            cluster.members[0].kill()
            cluster.members[1].kill()
            began = time.time()
            alone = eventually("it has a directory", lambda: folder_of(folder, cluster.members[2]))
            eventually("a new backup", lambda: any(
                os.stat(path).st_mtime > began for path in glob.glob(alone + "/*.db.piped")))
            eventually("old ones go", lambda: 0 < len(glob.glob(alone + "/*.db.piped")) <= 4)
            eventually("the write is in them", lambda: reaches(alone, revision))
            eventually("it is reported", lambda: re.match(r"\[\+\]backup completed \d",
                                                          shown(cluster.members[2])))
            for path in glob.glob(alone + "/*"):
                self.assertEqual(os.stat(path).st_mode & 0o777, 0o600, path)
            cluster.members[2].kill()
            with ManagedCluster("archive-piped", size=1) as other:
                member = other.members[0]
                refused = restore(other, member, alone)
                self.assertEqual(refused.returncode, 3)
                self.assertIn("--pipe", refused.stderr)
                refused = restore(other, member, alone, "--pipe", "false")
                self.assertIn("Check the --pipe command", refused.stderr)
                self.assertNotIn("--allow-gap", refused.stderr)
                other.restore(alone, "--pipe", "gzip -d")
                self.assertEqual(member.client.get(b"k").value, b"v" * 1000)

    def test_a_learner_takes_backups_and_a_command_uploads_them(self):
        """Manual setup: kvd join adds no permanent learner."""
        with Cluster("archive-learner", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            learner = cluster.new_member()
            kvctl.must([member], "member", "add", learner.name, "--learner",
                       "--peer-urls", learner.peer_url)
            elsewhere = os.path.join(cluster.folder, "else where")
            os.mkdir(elsewhere)
            schedule(cluster, "5s", sync='cp -r "$1" "%s"' % elsewhere)
            cluster.join(learner)
            revision = member.client.put(b"k", b"v")
            eventually("the learner's are elsewhere", lambda: reaches(elsewhere, revision))
            self.assertEqual(os.listdir(elsewhere), [os.path.basename(
                folder_of(cluster.extra["--backup-dir"], learner))])

    def test_a_hanging_or_missing_directory_blocks_nothing(self):
        with ManagedCluster("archive-away", size=1) as cluster:
            cluster.extra["--snapshot-count"] = "10"
            cluster.extra["--snapshot-catchup-entries"] = "10"
            folder = schedule(cluster)
            member = start_with_backups(cluster).members[0]
            own = folder_of(folder, member)
            os.rename(own, own + ".away")
            member.client.put(b"k", b"1")
            eventually("it is reported", lambda: shown(member).startswith("[!]"))
            self.assertTrue(member.page("/readyz").startswith("ok"))
            member.client.put(b"k", b"2")
            os.rename(own + ".away", own)
            revision = member.client.put(b"k", b"3")
            eventually("archiving resumes", lambda: reaches(folder, revision))
            eventually("recovery is reported", lambda: shown(member).startswith("[+]"))
            self.assertEqual(member.terminate(), 0)
            shutil.rmtree(folder)
            os.mkdir(folder)
            cluster.start_and_wait()
            eventually("a lost mount is not filled", lambda: "is it mounted" in shown(member))
            self.assertEqual(os.listdir(folder), [])
            self.assertEqual(member.terminate(), 0)
            hangs = pathlib.Path(cluster.folder, "hangs")
            # It outlasts the deadline of terminate().
            cluster.extra["--backup-pipe"] = "touch %s; sleep 60" % hangs
            os.mkdir(own)
            cluster.start_and_wait()
            member.client.put(b"k", b"4")
            eventually("the pipe hangs", hangs.exists)
            began = time.monotonic()
            member.client.put(b"k", b"5")
            member.process.terminate()
            self.assertEqual(member.process.wait(READY_SECONDS), 0)
            timing.limit("a put and stopping", time.monotonic() - began, 12)

    def test_backups_resume_after_their_subdirectory_was_deleted(self):
        with ManagedCluster("archive-deleted", size=1) as cluster:
            folder = schedule(cluster, "10s")
            member = cluster.start_and_wait().members[0]

            def delete(path):
                eventually("it is deleted", lambda: shutil.rmtree(path) is None)

            def await_backups():
                revision = member.client.put(b"k", b"v")
                eventually("the write is backed up", lambda: reaches(folder, revision))
                eventually("no failure is left", lambda: shown(member).startswith("[+]"))

            await_backups()
            own = folder_of(folder, member)
            delete(own)
            await_backups()
            self.assertEqual(member.terminate(), 0)
            delete(own)
            cluster.start_and_wait()
            await_backups()

            os.rename(folder, folder + ".old")
            delete(folder + ".old")
            eventually("a missing directory is reported", lambda: "is it mounted" in shown(member))
            self.assertFalse(os.path.exists(folder))
            os.makedirs(own)
            await_backups()

    def test_a_hanging_pipe_does_not_keep_the_backup_process_alive(self):
        for stop in (Member.kill, Member.terminate):
            with ManagedCluster("archive-hangs", size=1) as cluster:
                hangs = pathlib.Path(cluster.folder, "hangs")
                folder = schedule(cluster, pipe="if rm %s 2>&-; then sleep 120; fi; cat" % hangs)
                member = start_with_backups(cluster).members[0]
                hangs.touch()
                revision = member.client.put(b"k", b"1")
                eventually("the pipe hangs", lambda h=hangs: not h.exists())
                stop(member)
                # Tests copy and delete a member's files as soon as they have stopped it.
                with open(folder_of(folder, member) + "/LOCK", "rb") as lock:
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)  # raises while it is held
                cluster.start_and_wait()
                eventually("archiving resumes", lambda f=folder, r=revision: reaches(f, r))

    def test_a_backup_has_the_priority_of_its_member(self):
        with ManagedCluster("archive-priority", size=1) as cluster:
            seen = os.path.join(cluster.folder, "nice")
            schedule(cluster, "5s", pipe="nice >>%s; cat" % seen)
            member = cluster.start_and_wait().members[0]
            eventually("it has a backup", lambda: "completed" in shown(member))
            with open(seen, encoding="ascii") as file:
                self.assertEqual(set(map(int, file)),
                                 {os.getpriority(os.PRIO_PROCESS, member.process.pid)})

    def test_a_crash_at_any_step_leaves_only_complete_files(self):
        for point in CUTS:
            with ManagedCluster("archive-cut", size=1, server=FAILING) as cluster:
                folder = schedule(cluster, "1s")
                member = cluster.members[0]
                member.variables["KVD_FAILPOINTS"] = point
                cluster.start_and_wait()
                for number in range(12):
                    revision = member.client.put(b"%d" % number, b"v")
                    time.sleep(0.1)
                member.kill()
                del member.variables["KVD_FAILPOINTS"]
                cluster.start_and_wait()
                eventually("all of it can be reached", lambda: reaches(folder, revision))
                # The next backup process removes them, and has its own while it writes.
                eventually("unfinished files are gone", lambda: not glob.glob(folder + "/*/*.part"))
                member.kill()
                for path in glob.glob(folder + "/*/*.db"):
                    kvctl.must([member], "snapshot", "status", path)
                shutil.rmtree(member.data_dir)
                done = restore(cluster, member, folder, "--to-revision", str(revision))
                self.assertEqual(done.returncode, 0, done.stderr)

    def test_a_rolled_back_data_directory_starts_another_history(self):
        with ManagedCluster("archive-old-copy", size=1) as cluster:
            folder = schedule(cluster)
            member = cluster.members[0]

            def write(value, times):
                for _ in range(times):
                    revision = member.client.put(b"k", value)
                eventually("it is archived", lambda: reaches(folder_of(folder, member), revision))
                self.assertEqual(member.terminate(), 0)

            start_with_backups(cluster)
            write(b"first", 3)
            shutil.copytree(member.data_dir, member.data_dir + ".old")
            cluster.start_and_wait()
            write(b"lost", 3)
            shutil.rmtree(member.data_dir)
            os.rename(member.data_dir + ".old", member.data_dir)
            cluster.extra["--backup-interval"] = "5s"  # shortens the wait for the next backup
            cluster.start_and_wait()
            member.client.put(b"k", b"second")
            eventually("there is a new directory", lambda: len(os.listdir(folder)) == 2)
            write(b"second", 9)
            shutil.rmtree(member.data_dir)
            cluster.restore(folder)
            self.assertEqual(member.client.get(b"k").value, b"second")

    def test_invalid_requests_are_rejected(self):
        with ManagedCluster("archive-refused", size=1) as cluster:
            folder = schedule(cluster)
            member = start_with_backups(cluster).members[0]
            revision = member.client.put(b"k", b"v" * 100)
            eventually("it is archived", lambda: reaches(folder, revision))
            self.assertEqual(member.terminate(), 0)
            path = sorted(glob.glob(folder + "/*/*.log"))[-1]
            with open(path, "rb") as file:
                whole = file.read()
            shutil.rmtree(member.data_dir)
            for bad, text in ((whole[:-50], "is truncated at offset %d" % (len(whole) - 50)),
                              (whole[:-50] + b"x" + whole[-49:], "is damaged at offset "),
                              (b"x" * 1000, "is not a kvd log archive (detected at offset 0)")):
                with open(path, "wb") as file:
                    file.write(bad)
                refused = restore(cluster, member, folder)
                self.assertEqual(refused.returncode, 3, refused.stderr)
                self.assertIn(text, refused.stderr)
                self.assertIn(path, refused.stderr)
                self.assertFalse(os.path.exists(member.data_dir))
            for goal in ("--to-revision=%d" % (revision + 1), "--to-time=2020-01-01 00:00"):
                refused = restore(cluster, member, folder, goal)
                self.assertEqual(refused.returncode, 4)
                self.assertIn("to %d (" % revision, refused.stderr)

            # The start of the available range is accepted as it is printed.
            with open(path, "wb") as file:
                file.write(whole)
            earliest = min(re.findall(r"\((\d{4}-\S+ \S+) to ", refused.stderr))
            accepted = restore(cluster, member, folder, "--to-time", earliest)
            self.assertEqual(accepted.returncode, 0, accepted.stderr)


if __name__ == "__main__":
    report.main()
