#!/usr/bin/env tests/tools/python
"""kvctl recover against a model, with leases, large values and unusable sources."""

import json
import os
import random
import shutil
import subprocess
import unittest

from tests.harness import kvctl, report
from tests.harness.client import Failed, etcdrpc, op_put, prefix_end
from tests.harness.cluster import environment, is_kvd
from tests.harness.managed import ManagedCluster

STAGE = 2
NEEDS = ["servers"]

SEED = int(os.environ.get("SEED", "1"))


@unittest.skipUnless(is_kvd(), "reads kvd's backups")
class Recover(unittest.TestCase):
    def start(self, options=None, suffix="", backups=True):
        self.cluster = ManagedCluster(self.id().rsplit(".", 1)[1] + suffix, 1, options)
        self.cluster.backups = backups
        self.addCleanup(self.cluster.close)
        self.member = self.cluster.start_and_wait().members[0]
        self.client = self.member.client
        self.backup = os.path.join(self.cluster.folder, "backup.db")
        self.scratch = os.path.join(self.cluster.folder, "tmp")
        os.mkdir(self.scratch)

    def recover(self, *arguments):
        done = subprocess.run(kvctl.command([self.member], "recover", *arguments), timeout=60,
                              env=dict(environment(), TMPDIR=self.scratch), text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, check=False)
        self.assertEqual(os.listdir(self.scratch), [], "a copy of the backup was left behind")
        return done

    def counts(self, *arguments):
        done = self.recover(*arguments, "-w", "json")
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)

    def state(self):
        return {pair.key: pair.value for pair in self.client.everything().kvs}

    def save(self):
        """Returns the revision of the backup."""
        kvctl.must([self.member], "snapshot", "save", self.backup)
        return self.client.status().header.revision

    def test_overwriting_every_key_needs_confirmation(self):
        self.start()
        self.client.put(b"k", b"old")
        self.client.put(b"k", b"new")
        everything = ("", "--rev", "2", "--overwrite")
        self.assertIn("--yes", self.recover(*everything).stderr)
        self.assertEqual(self.state(), {b"k": b"new"})
        self.assertEqual(self.counts(*everything, "--yes")["overwritten"], 1)

    def test_random_changes_are_recovered_as_the_model_predicts(self):
        self.start({"--max-txn-ops": "20"})
        choice = random.Random(SEED)
        keys = [prefix + bytes([i]) + end for prefix in (b"/a/", b"/a0") for i in range(0, 256, 5)
                for end in (b"", b"\0")]

        def change():
            for _ in range(6):
                self.client.txn(success=[op_put(key, b"x" * choice.randrange(3))
                                         for key in choice.sample(keys, 20)])

        for _ in range(8):
            change()
            revision, earlier = self.save(), self.state()
            change()
            self.client.delete(*sorted(choice.sample(keys, 2)))
            now, overwrite = self.state(), choice.random() < 0.5
            target = choice.choice((b"/a/", b"/a/", b"/copy/"))
            wanted = {target + key[3:]: value for key, value in earlier.items()
                      if key.startswith(b"/a/")}
            arguments = ["/a/", "--to-prefix", target.decode()] + ["--overwrite"] * overwrite
            arguments += choice.choice((["--rev", str(revision)], ["--from", self.backup]))

            planned = self.counts(*arguments, "--dry-run")
            self.assertEqual(self.state(), now)
            self.assertEqual(self.counts(*arguments), dict(planned, dry_run=False))
            self.assertEqual(planned["created"], len(wanted.keys() - now.keys()))
            self.assertEqual(self.state(), {**now, **wanted} if overwrite else {**wanted, **now})
            self.assertEqual(self.counts(*arguments)["created"], 0)

    def test_leases_are_kept_and_locks_are_not_taken_again(self):
        self.start()
        for lease, key in ((10, b"/a/live"), (11, b"/a/ended"), (12, b"/a/lock/c")):
            self.client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(ID=lease, TTL=600))
            self.client.call("KV/Put", etcdrpc.PutRequest(key=key, value=b"x", lease=lease))
        revision = self.save()
        self.client.delete(b"/a/", prefix_end(b"/a/"))
        self.client.call("Lease/LeaseRevoke", etcdrpc.LeaseRevokeRequest(ID=11))
        counts = self.counts("/a/", "--rev", str(revision))
        self.assertEqual([counts[name] for name in ("created", "leases_ended", "locks")], [1, 1, 1])
        self.assertEqual([(pair.key, pair.lease) for pair in self.client.everything().kvs],
                         [(b"/a/live", 10)])

    def test_values_of_the_maximum_size_are_recovered(self):
        self.start({"--max-request-bytes": "100000"})
        for size in range(100000, 99000, -4):
            try:
                self.client.put(b"/a/largest", b"x" * size)
                break
            except Failed as error:
                self.assertIn("too large", error.text)
        for i in range(30):
            self.client.put(b"/a/%d" % i, os.urandom(60000))
        self.save()
        earlier = self.state()
        self.client.delete(b"/a/", prefix_end(b"/a/"))
        self.assertEqual(self.counts("/a/", "--from", self.backup)["created"], 31)
        self.assertEqual(self.state(), earlier)
        self.client.delete(b"/a/0", b"/a/:")
        kvctl.must([self.member], "undo", str(self.client.status().header.revision))
        self.assertEqual(self.state(), earlier)

    def test_the_directory_of_a_killed_member_has_all_that_it_acknowledged(self):
        self.start()
        self.member.terminate()
        database = os.path.join(self.member.data_dir, "state-1.db")
        shutil.copy(database, self.backup)
        self.cluster.start_and_wait()
        for i in range(50):
            self.client.put(b"/a/%d" % i, b"%d" % i * 20000)
        wanted = self.state()
        self.member.kill()
        source = os.path.join(self.cluster.folder, "killed")
        os.rename(self.member.data_dir, source)
        # However much the storage thread had written, make it none of these keys.
        shutil.copy(self.backup, os.path.join(source, "state-1.db"))
        os.remove(os.path.join(source, "state-1.db-wal"))
        self.start(suffix="-new")

        self.assertEqual(self.counts("/a/", "--from", source)["created"], 50)
        self.assertEqual(self.state(), wanted)

        shutil.rmtree(os.path.join(source, "log"))
        done = self.recover("/a/", "--from", source)
        self.assertEqual((done.returncode, done.stdout), (3, ""), done.stderr)
        self.assertIn("database lacks acknowledged writes", done.stderr)

    def test_an_unusable_source_is_an_error_and_changes_nothing(self):
        self.start(backups=False)  # or else the member could restore compacted states
        revision = self.client.put(b"/a/key", b"x")
        self.save()
        self.client.delete(b"/a/key")
        self.client.compact(revision + 1)
        compacted = self.backup + ".compacted"
        kvctl.must([self.member], "snapshot", "save", compacted)
        damaged = self.backup + ".damaged"
        with open(self.backup, "rb") as whole, open(damaged, "wb") as copy:
            copy.write(whole.read().replace(b"/a/key", b"/a/kez"))
        for arguments, code, error in (
                (["/a/"], 128, "specify the state"),
                (["/a/", "--rev", str(revision)], 6, "is compacted"),
                (["/a/", "--at", "1h"], 6, "does not reach back"),
                (["/a/", "--at", "1h", "--dry-run"], 6, "does not reach back"),
                (["/a/", "--from", compacted, "--rev", str(revision)], 6, "has revisions"),
                (["/a/", "--rev", "99"], 1, "future revision"),
                (["/a/", "--at", "0s"], 4, "no key has this prefix"),
                (["/typo/", "--from", self.backup], 4, "no key has this prefix"),
                (["/a/", "--from", self.backup, "--rev", "99"], 3, "the backup has revisions"),
                (["/a/", "--from", self.backup, "--pipe", "false"], 1, "exit code 1"),
                (["/a/", "--from", self.backup, "--pipe", "kill $PPID"], -15, ""),
                (["/a/", "--from", damaged], 3, damaged),
                (["/a/", "--from", self.backup + ".missing"], 3, "No such file"),
                (["/a/", "--from", self.member.data_dir + "/log"], 3, "no automatic backups"),
                (["/a/", "--from", self.member.data_dir], 3, "in use by a running kvd")):
            done = self.recover(*arguments)
            self.assertEqual((done.returncode, done.stdout), (code, ""), (arguments, done.stderr))
            self.assertIn(error, done.stderr)
        self.assertEqual(self.state(), {})
        subprocess.run(["gzip", self.backup], check=True)
        self.counts("/a/", "--from", self.backup + ".gz", "--pipe", "gunzip")
        self.assertEqual(self.state(), {b"/a/key": b"x"})


if __name__ == "__main__":
    report.main()
