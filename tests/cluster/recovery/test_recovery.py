#!/usr/bin/env tests/tools/python
"""A restore returns the requested state or fails, whatever happened to the backup directory."""

import datetime
import glob
import os
import pathlib
import re
import shutil
import time
import unittest

from tests.harness import archive as backups, kvctl, report
from tests.harness.archive import folder_of, listed, reaches, restore, schedule
from tests.harness.cluster import Cluster, eventually, is_kvd
from tests.harness.managed import ManagedCluster

STAGE = 2
NEEDS = ["servers"]

# The options of snapshot restore that have another name in kvd init --from.
INIT_OPTIONS = {"--to-revision": "--rev", "--to-time": "--at"}
SOON = {"--backup-interval": "10s"}  # delays the first backup by at most a second


def archive(cluster, folder, key):
    """Writes a key and waits until every running member has archived it."""
    revision = cluster.wait_writable(cluster.running()[0], key)
    for member in cluster.running():
        eventually("it is archived", lambda m=member: reaches(folder_of(folder, m), revision))
    return revision


def start_with_backups(cluster):
    folder = schedule(cluster, "1000h")
    backups.start_with_backups(cluster)
    return folder


def backed_up(folder):
    """The directories that have a full backup."""
    return {os.path.dirname(path) for path in glob.glob(folder + "/*/*.db")}


def stop(cluster):
    for member in cluster.running():
        member.terminate()


def damage(path):
    with open(path, "r+b") as file:
        file.seek(os.path.getsize(path) // 2)
        file.write(b"\xa5" * 8)


def newest(folder, pattern):
    return max(glob.glob(os.path.join(folder, pattern)))


def index_of_backup(folder):
    return int(re.search(r"-i(\d+)\.db$", newest(folder, "*.db")).group(1))


@unittest.skipUnless(is_kvd(), "uses kvd's backups")
class Recovery(unittest.TestCase):
    """Both kvctl snapshot restore and kvd init --from read each source."""

    def restored(self, source, *options, says=""):
        """The keys of a member restored from the source."""
        with ManagedCluster("recovery-restored", size=1) as cluster:
            member = cluster.members[0]
            done = restore(cluster, member, source, *options)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertIn(says, done.stderr)
            shutil.rmtree(member.dir)
            done = cluster.restore(source, *(INIT_OPTIONS.get(word, word) for word in options))
            self.assertIn(says, done.stdout + done.stderr)
            return {kv.key for kv in cluster.wait_equal().kvs}

    def refused(self, code, says, source, *options):
        with ManagedCluster("recovery-refused", size=1) as cluster:
            member = cluster.members[0]
            words = [INIT_OPTIONS.get(word, word) for word in options]
            for done, expected in (
                    (restore(cluster, member, source, *options), code),
                    (member.set_up("init", "--from", source, *words, check=False), 1)):
                self.assertEqual(done.returncode, expected, done.stderr)
                self.assertIn(says, done.stderr)
            self.assertEqual(glob.glob(member.data_dir + "/IDENTITY"), [])

    def test_backups_that_are_ahead_of_the_clock_are_reported(self):
        """Manual setup: the warning of snapshot restore is the subject."""
        with Cluster("recovery-ahead", size=1) as cluster:
            folder = start_with_backups(cluster)
            before = archive(cluster, folder, b"before")
            kvctl.must(cluster.members, "revision", "advance", "--past", "9" * 14, "--yes")
            highest = archive(cluster, folder, b"after")
            stop(cluster)
            earlier = ("--to-revision", str(before))
            for options, is_reported in ((earlier, True), ((), False),
                                         (earlier + ("--past", str(highest)), False)):
                with Cluster("recovery-past", size=1) as new:
                    done = restore(new, new.members[0], folder, *options)
                    self.assertEqual(done.returncode, 0, done.stderr)
                    self.assertEqual("--past %d" % highest in done.stderr, is_reported)
                    self.assertNotIn("16 digits", done.stderr)
                    revision = new.start_and_wait().wait_writable(new.members[0], b"new")
                    self.assertEqual(revision < highest, is_reported)
            with ManagedCluster("recovery-init", size=1) as new:  # kvd init needs no --past
                new.restore(folder, "--rev", str(before))
                self.assertGreater(new.wait_writable(new.members[0], b"new"), highest)

    def test_members_files_replace_each_other(self):
        with ManagedCluster("recovery-files") as cluster:
            folder = start_with_backups(cluster)
            archive(cluster, folder, b"first")
            cluster.members[2].terminate()
            archive(cluster, folder, b"second")
            # A clean stop transfers leadership, and only one member might archive that entry.
            for member in cluster.running():
                member.kill()
            stop(cluster)
            one, two, stale = (folder_of(folder, member) for member in cluster.members)
            # A member archives the log from its first backup on, and the members do not make
            # that backup at the same index. The log that stays intact must start first.
            two, one = sorted((one, two), key=index_of_backup)
            os.utime(newest(stale, "*.db"))
            for path in glob.glob(one + "/*.log") + glob.glob(two + "/*.db") + \
                    glob.glob(stale + "/*.db"):
                damage(path)
            self.assertEqual(self.restored(folder), {b"first", b"second"})
            damage(two + "/history")
            self.assertEqual(self.restored(folder), {b"first", b"second"})
            self.refused(3, "is damaged", one)
            self.refused(3, "is damaged", two)

    def test_a_gap_is_reported_repaired_and_never_hidden(self):
        with ManagedCluster("recovery-gap", size=1) as cluster:
            folder = start_with_backups(cluster)
            member = cluster.members[0]
            archive(cluster, folder, b"lost")
            stop(cluster)
            lost = newest(folder, "*/*.log")
            cluster.start_and_wait()
            archive(cluster, folder, b"later")
            stop(cluster)
            os.remove(lost)
            self.refused(4, "has a gap", folder)
            self.assertEqual(self.restored(folder, "--allow-gap", says="are lost"), set())
            cluster.start_and_wait()
            archive(cluster, folder, b"last")
            stop(cluster)
            self.assertEqual(self.restored(folder), {b"lost", b"later", b"last"})
            cluster.extra["--backup-interval"] = "200s"  # the files are checked every 10 s
            cluster.start_and_wait()
            archive(cluster, folder, b"running")
            for path in glob.glob(folder + "/*/*.log"):
                os.remove(path)
            before = len(listed(folder))
            member.client.put(b"after", b"")
            eventually("a new backup", lambda: len(listed(folder)) > before, 90)
            eventually("doctor reports the gap",
                       lambda: "has a gap" in kvctl.run([member], "doctor").stdout, 90, 0.5)

    def test_histories_stay_apart_after_a_rollback(self):
        with ManagedCluster("recovery-rollback", size=1) as cluster:
            folder = start_with_backups(cluster)
            data = cluster.members[0].data_dir
            shared = archive(cluster, folder, b"shared")
            stop(cluster)
            shutil.copytree(data, data + ".old")
            cluster.start_and_wait()
            for number in range(3):
                abandoned = archive(cluster, folder, b"abandoned%d" % number)
            stop(cluster)
            shutil.rmtree(data)
            os.rename(data + ".old", data)
            backups.start_with_backups(cluster)
            self.assertEqual(len(backed_up(folder)), 2)
            both = archive(cluster, folder, b"new")
            stop(cluster)
            self.assertEqual(self.restored(folder, says="To restore that"), {b"shared", b"new"})
            self.assertEqual(self.restored(folder, "--to-revision", str(shared)), {b"shared"})
            self.assertEqual(kvctl.must(cluster.members, "snapshot", "list", folder).count(
                "(abandoned history)"), 1)
            self.refused(3, "two histories", folder, "--to-revision", str(both))
            self.assertNotIn(b"new", self.restored(folder, "--to-revision", str(abandoned)))

    def test_a_data_directory_is_a_source_and_stays_unchanged(self):
        def contents(path):
            return {file: file.read_bytes() for file in pathlib.Path(path).rglob("*")
                    if file.is_file()}

        with ManagedCluster("recovery-data", size=1) as cluster:
            folder = start_with_backups(cluster)
            member = cluster.members[0]
            tree = os.path.join(cluster.folder, "collected")
            early = archive(cluster, folder, b"archived")
            stop(cluster)
            shutil.copytree(folder, tree + "/m1/kvd")
            cluster.start_and_wait()
            member.client.put(b"later", b"")
            member.client.delete(b"archived")
            member.client.put(b"last", b"")
            done = member.kvctl("recover", "archived", "--from", tree, "--rev", str(early),
                                "--exact", "--dry-run")
            self.assertRegex(done.stdout, r"the state of .* [+-]\d{4}\n +1 ")
            done = member.kvctl("recover", "archived", "--rev", str(early), "--exact", "--dry-run")
            self.assertRegex(done.stdout, r"the state of .* [+-]\d{4}\n +1 ")
            self.refused(3, "in use by a running kvd", member.data_dir)
            member.kill()
            data = shutil.copytree(member.data_dir, tree + "/replaced-1")
            self.assertEqual(self.restored(tree, says="data directory up to"), {b"later", b"last"})
            self.refused(3, "only its last state", data, "--to-time", "1s")
            os.remove(data + "/vote")
            before = contents(data)
            self.assertEqual(self.restored(data, says="no vote file"), {b"later", b"last"})
            self.assertTrue(contents(data) == before)
            for path in glob.glob(data + "/state-*"):
                pathlib.Path(path).write_bytes(b"damage" * 1000)
            self.refused(4, "a damaged data directory reached", tree)
            self.assertEqual(self.restored(tree, "--allow-gap", says="is skipped"), {b"archived"})

    def test_a_trial_restore_and_a_nested_copy_do_not_replace_the_backups(self):
        """Manual setup: snapshot restore makes the trial, which has no certificates."""
        with Cluster("recovery-trial", size=1) as cluster:
            folder = start_with_backups(cluster)
            early = archive(cluster, folder, b"early")
            archive(cluster, folder, b"late")
            stop(cluster)
            with Cluster("recovery-tried", size=1) as trial:
                done = restore(trial, trial.members[0], folder, "--to-revision", str(early))
                self.assertEqual(done.returncode, 0, done.stderr)
                trial.start_and_wait().wait_writable(trial.members[0], b"tried")
                stop(trial)
                shutil.copytree(trial.members[0].data_dir, folder + "/try")
            self.assertEqual(self.restored(folder, says="does not continue the backups"),
                             {b"early", b"late"})
            before = listed(folder)
            shutil.copytree(folder_of(folder, cluster.members[0]), folder + "/copies/of/m1")
            self.assertEqual(listed(folder), before)
            self.assertEqual(len(listed(folder + "/copies")), len(before))

    def test_histories_stay_apart_after_a_rebuild(self):
        """Manual setup: only there is an empty cluster rebuilt with the same ID."""
        with Cluster("recovery-rebuild", size=1) as cluster:
            folder = start_with_backups(cluster)
            archive(cluster, folder, b"old")
            stop(cluster)
            shutil.rmtree(cluster.members[0].data_dir)
            backups.start_with_backups(cluster)
            self.assertEqual(len(backed_up(folder)), 2)
            stop(cluster)
            self.refused(3, "several clusters", folder)

    def test_an_off_site_copy_holds_both_histories_after_a_rollback_of_the_backups(self):
        with ManagedCluster("recovery-off-site", size=1) as cluster:
            folder = start_with_backups(cluster)
            disks = (cluster.members[0].data_dir, folder)
            off_site = os.path.join(cluster.folder, "off-site")
            archive(cluster, folder, b"shared")
            stop(cluster)
            for path in disks:
                shutil.copytree(path, path + ".old")
            cluster.start_and_wait()
            for number in range(20):
                cluster.members[0].client.put(b"abandoned%d" % number, b"")
            archive(cluster, folder, b"abandoned")
            stop(cluster)
            shutil.copytree(folder, off_site)
            abandoned = newest(off_site, "*/*.log")
            for path in disks:
                shutil.rmtree(path)
                os.rename(path + ".old", path)
            cluster.start_and_wait()
            both = archive(cluster, folder, b"new")
            stop(cluster)
            shutil.copytree(folder, off_site, dirs_exist_ok=True)
            self.assertEqual(self.restored(off_site, says="abandoned"), {b"shared", b"new"})
            self.assertEqual(self.restored(off_site, "--to-revision", str(both)),
                             {b"shared", b"new"})
            for path in glob.glob(off_site + "/*/*.log"):  # as if the clock had been ahead
                if path <= abandoned:
                    os.rename(path, os.path.join(os.path.dirname(path),
                                                 "2999" + os.path.basename(path)[4:]))
            self.refused(3, "another history", off_site)

    def test_the_last_member_is_restored_while_the_others_make_backups(self):
        """Manual setup: snapshot restore with a member list is the subject."""
        with Cluster("recovery-old", size=1) as old, Cluster("recovery-new") as cluster:
            folder = start_with_backups(old)
            archive(old, folder, b"old")
            stop(old)
            cluster.extra.update(old.extra, **SOON)
            for member in cluster.members[:2]:
                self.assertEqual(restore(cluster, member, folder).returncode, 0)
                cluster.start(member)
            cluster.wait_writable(cluster.members[0], b"new")
            eventually("they make backups", lambda: len(backed_up(folder)) == 3)
            last = cluster.members[2]
            mistyped = restore(cluster, last, folder, "--initial-cluster-token", "other")
            self.assertEqual(mistyped.returncode, 4, mistyped.stderr)
            self.assertEqual(restore(cluster, last, folder).returncode, 0)
            cluster.start(last)
            cluster.wait_ready()
            self.assertEqual({kv.key for kv in cluster.wait_equal().kvs}, {b"old", b"new"})

    def test_a_member_that_never_ran_joins_the_newest_of_two_restored_clusters(self):
        """Manual setup: snapshot restore with a member list is the subject."""
        with Cluster("recovery-first", size=1) as first, Cluster("recovery-second") as second, \
                Cluster("recovery-third") as third:
            folder = start_with_backups(first)
            archive(first, folder, b"first")
            stop(first)
            for cluster in (second, third):
                known = set(glob.glob(folder + "/*"))
                cluster.extra.update(first.extra, **SOON)
                for member in cluster.members[:2]:
                    self.assertEqual(restore(cluster, member, folder).returncode, 0)
                    cluster.start(member)
                cluster.wait_ready(*cluster.running())
                eventually("both make backups", lambda: len(backed_up(folder) - known) == 2)
                stop(cluster)
            # The directories of the third cluster as they are before its first backup.
            for directory in set(glob.glob(folder + "/*")) - known:
                for path in glob.glob(directory + "/2*"):
                    os.remove(path)
            done = restore(third, third.members[2], folder)
            self.assertEqual(done.returncode, 0, done.stderr)
            third.start_and_wait()
            self.assertEqual([kv.key for kv in third.wait_equal().kvs], [b"first"])

    def test_a_time_is_found_after_a_clock_step(self):
        with ManagedCluster("recovery-clock", size=1) as cluster:
            member, clock = cluster.members[0], os.path.join(cluster.folder, "clock")

            def set_clock(seconds):
                with open(clock + ".new", "w", encoding="ascii") as file:
                    file.write("%+d\n" % seconds)
                os.rename(clock + ".new", clock)

            set_clock(0)
            member.variables = {
                "LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
                "FAKETIME_TIMESTAMP_FILE": clock, "FAKETIME_NO_CACHE": "1",
                "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
            folder = start_with_backups(cluster)
            set_clock(3600)
            member.client.put(b"ahead", b"")
            set_clock(0)
            member.client.put(b"wanted", b"")
            time.sleep(1)  # the time is given in whole seconds
            moment = datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")
            time.sleep(1)
            archive(cluster, folder, b"mistake")
            found = kvctl.must([member], "get", "--prefix", "", "--keys-only", "--at", moment)
            self.assertEqual(found.split(), ["ahead", "wanted"])
            stop(cluster)
            self.assertEqual(self.restored(folder, "--to-time", moment), {b"ahead", b"wanted"})

    def test_advancing_the_revision_ends_watches_and_needs_confirmation(self):
        with ManagedCluster("recovery-advance") as cluster:
            members = cluster.start_and_wait().members
            before = members[0].client.put(b"k", b"1")
            self.assertNotEqual(kvctl.run(members, "revision", "advance").returncode, 0)
            self.assertEqual(members[0].client.put(b"k", b"2"), before + 1)
            kvctl.must(members, "revision", "advance", "--yes", "--past", str(2 ** 52))
            self.assertGreater(members[1].client.put(b"k", b"3"), 2 ** 52)
            self.assertEqual(cluster.wait_equal().kvs[0].value, b"3")
            ended = kvctl.run(members, "watch", "k", "--rev", str(before + 5))
            self.assertIn("compacted", ended.stdout + ended.stderr)


if __name__ == "__main__":
    report.main()
