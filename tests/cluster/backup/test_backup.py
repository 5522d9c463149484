#!/usr/bin/env tests/tools/python
"""Backups are taken under load and from impaired members, then verified and restored."""

import json
import os
import shutil
import subprocess
import time
import unittest

from tests.harness import kvctl, report
from tests.harness.api import Api
from tests.harness.archive import Writers
from tests.harness.client import Failed, etcdrpc
from tests.harness.cluster import Cluster, environment, eventually, is_kvd
from tests.harness.managed import ManagedCluster

STAGE = 2
NEEDS = ["servers"]

KILL_POINTS = 12  # points at which a restore is killed


def save(member, path):
    """Saves a backup and returns its status."""
    kvctl.must([member], "snapshot", "save", path)
    return json.loads(kvctl.must([member], "snapshot", "status", path, "-w", "json"))


def restore_command(cluster, member, path, *more):
    return [kvctl.KVCTL, "snapshot", "restore", path, "--data-dir", member.data_dir,
            "--name", member.name, "--initial-cluster", cluster.initial_cluster(),
            "--initial-advertise-peer-urls", member.peer_url, *more]


def restore(cluster, path, *more):
    for member in cluster.members:
        done = subprocess.run(restore_command(cluster, member, path, *more), check=False,
                              capture_output=True, text=True, timeout=60, env=environment())
        assert done.returncode == 0, done.stderr


def try_restore(cluster, path, *more):
    return subprocess.run(restore_command(cluster, cluster.members[0], path, *more),
                          capture_output=True, text=True, timeout=60, env=environment(),
                          check=False)


@unittest.skipUnless(is_kvd(), "etcd's are of another form")
class Backup(unittest.TestCase):
    def test_any_member_serves_a_backup_even_without_quorum(self):
        with ManagedCluster("backup-alone") as cluster:
            cluster.start_and_wait()
            revision = cluster.members[0].client.put(b"k", b"v")
            cluster.wait_equal()
            path = os.path.join(cluster.folder, "b.db")
            for member in cluster.members:
                self.assertEqual(save(member, path)["revision"], revision)
            self.assertEqual(os.stat(path).st_mode & 0o777, 0o600)
            cluster.members[0].kill()
            cluster.members[1].kill()
            self.assertEqual(save(cluster.members[2], path)["revision"], revision)

    def test_a_learner_serves_a_backup(self):
        """Manual setup: kvd join adds no permanent learner."""
        with Cluster("backup-learner", size=1) as cluster:
            cluster.start_and_wait()
            member = cluster.members[0]
            revision = member.client.put(b"k", b"v")
            learner = cluster.new_member()
            kvctl.must([member], "member", "add", learner.name, "--learner",
                       "--peer-urls", learner.peer_url)
            cluster.join(learner)
            path = os.path.join(cluster.folder, "b.db")
            eventually("a backup of the learner", lambda: kvctl.run(
                [learner], "snapshot", "save", path).returncode == 0)
            shown = kvctl.must([learner], "snapshot", "status", path, "-w", "json")
            self.assertEqual(json.loads(shown)["revision"], revision)

    def test_etcdctl_saves_a_backup(self):
        """Manual setup: the client is etcd's."""
        with Cluster("backup-etcdctl", size=1) as cluster:
            cluster.start_and_wait()
            member = cluster.members[0]
            revision = member.client.put(b"k", b"v")
            path = os.path.join(cluster.folder, "b.db")
            subprocess.run(["etcdctl", "--endpoints", member.endpoint, "snapshot", "save", path],
                           check=True, capture_output=True, timeout=60,
                           env=dict(environment(), ETCDCTL_API="3"))
            shown = kvctl.must([member], "snapshot", "status", path)
            self.assertRegex(shown, r"^[0-9a-f]+, %d, 1, [0-9]+ kB, 20" % revision)

    def test_a_failed_save_keeps_the_earlier_backup(self):
        with ManagedCluster("backup-fails", size=1) as cluster:
            cluster.start_and_wait()
            member = cluster.members[0]
            path = os.path.join(cluster.folder, "b.db")
            before = save(member, path)
            member.client.put(b"k", b"v")
            failed = kvctl.run([member], "snapshot", "save", path, "--pipe", "cat; exit 3")
            self.assertEqual(failed.returncode, 1)
            self.assertIn("exit code 3", failed.stderr)
            self.assertEqual(os.listdir(cluster.folder).count("b.db.part"), 0)
            self.assertEqual(json.loads(kvctl.must(
                [member], "snapshot", "status", path, "-w", "json")), before)

    def test_a_backup_under_load_is_the_history_at_its_revision(self):
        with ManagedCluster("backup-load") as cluster:
            cluster.start_and_wait()
            path = os.path.join(cluster.folder, "b.db")
            cluster.members[0].client.put(b"big", b"x" * 1000000)
            with Writers(cluster.members) as writers:
                writers.wait_progress()
                taken = save(cluster.members[1], path)
                writers.wait_progress()
            history = cluster.members[0].client.everything(revision=taken["revision"])
            self.assertGreater(history.header.revision, taken["revision"])
            self.assertEqual(taken["totalKey"], len(history.kvs))
            cluster.restore(path)
            self.assertEqual(list(cluster.wait_equal().kvs), list(history.kvs))
            self.assertGreater(cluster.members[0].client.put(b"k", b"v"), history.header.revision)
            for member in cluster.members:
                self.assertEqual(member.terminate(), 0)
            cluster.start_and_wait()
            cluster.wait_equal()

    def test_a_stalled_client_blocks_no_other(self):
        with ManagedCluster("backup-stalls", size=1) as cluster:
            cluster.start_and_wait()
            member = cluster.members[0]
            for number in range(60):
                revision = member.client.put(b"k%d" % number, os.urandom(400000))
            path = os.path.join(cluster.folder, "b.db")
            # The filter passes one byte, then stalls for as long as this file exists.
            gate = os.path.join(cluster.folder, "stalled")
            stall = 'dd bs=1 count=1; : >"$GATE"; while [ -e "$GATE" ]; do sleep 0.05; done; cat'
            stalled = subprocess.Popen(
                kvctl.command([member], "snapshot", "save", path, "--pipe", stall),
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                env=dict(environment(), GATE=gate))
            eventually("the filter has the first byte", lambda: os.path.exists(gate))
            try:
                for number in range(60):
                    member.client.put(b"k%d" % number, b"later")
                self.assertGreater(save(member, path + "2")["revision"], revision)
                self.assertIsNone(stalled.poll())
            finally:
                os.remove(gate)
            self.assertEqual(stalled.wait(30), 0)
            shown = kvctl.must([member], "snapshot", "status", path, "-w", "json")
            self.assertEqual(json.loads(shown)["revision"], revision)
            cluster.restore(path)
            self.assertEqual({len(one.value) for one in member.client.everything().kvs},
                             {400000})

    def test_client_state_from_before_a_restore(self):
        """Manual setup: a password's auth token is the subject."""
        with Cluster("backup-before", size=1) as cluster:
            cluster.start_and_wait()
            member = cluster.members[0]
            path = os.path.join(cluster.folder, "b.db")
            with Api(member.endpoint) as api:
                lease = api.call("etcdserverpb.Lease/LeaseGrant", TTL=60)
                api.call("etcdserverpb.KV/Put", key=b"leased", lease=lease.ID)
            for request in ("user add root:secret", "user grant-role root root", "auth enable"):
                kvctl.must([member], *request.split())
            member.client.sign_in("root", "secret")
            old = member.client.metadata
            kvctl.must([member], "--user", "root:secret", "snapshot", "save", path)
            refused = kvctl.run([member], "snapshot", "save", path)
            self.assertEqual(refused.returncode, 1)
            self.assertIn("user name is empty", refused.stderr)
            seen = member.client.put(b"after", b"backup")
            with Cluster("backup-after", size=1) as other:
                restore(other, path)
                other.start()
                client = other.members[0].client
                client.metadata = old
                self.assertIn("invalid auth token", self.refusal(client))
                client.sign_in("root", "secret")
                self.assertEqual(client.get(b"leased").lease, lease.ID)
                left = client.call("Lease/LeaseTimeToLive",
                                   etcdrpc.LeaseTimeToLiveRequest(ID=lease.ID))
                self.assertGreater(left.TTL, 50)
                with Api(other.members[0].endpoint) as api:
                    watch = api.stream("etcdserverpb.Watch/Watch", metadata=client.metadata)
                    watch.send(create_request=dict(key=b"after", start_revision=seen))
                    watch.read()
                    self.assertGreater(watch.read().compact_revision, seen)
                    watch.cancel()

    def refusal(self, client):
        for _ in range(300):
            try:
                client.get(b"leased", timeout=2)
                return "none"
            except Failed as error:
                if "UNAVAILABLE" not in str(error) and "DEADLINE" not in str(error):
                    return str(error)
            time.sleep(0.1)
        return "no answer"

    def test_a_restore_that_is_killed_leaves_nothing_that_starts(self):
        """Manual setup: snapshot restore is the subject."""
        with Cluster("backup-killed", size=1) as cluster:
            cluster.start_and_wait()
            member = cluster.members[0]
            path = os.path.join(cluster.folder, "b.db")
            for number in range(20):
                member.client.put(b"%d" % number, b"x" * 500000)
            save(member, path)
            member.kill()
            shutil.rmtree(member.data_dir)
            began = time.monotonic()
            restore(cluster, path)
            took = time.monotonic() - began
            for moment in range(KILL_POINTS):
                shutil.rmtree(member.data_dir)
                with subprocess.Popen(restore_command(cluster, member, path),
                                      stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                                      env=environment()) as process:
                    time.sleep(took * moment / KILL_POINTS)
                    process.kill()
                found = os.listdir(member.data_dir) if os.path.exists(member.data_dir) else []
                if "IDENTITY" not in found:
                    if "RESTORING" in found:
                        cluster.start()
                        self.assertEqual(member.process.wait(30), 1)
                        self.assertIn("repeat the same snapshot restore", member.log_tail())
                    restore(cluster, path)
                cluster.start_and_wait()
                self.assertEqual(len(member.client.everything().kvs), 20)
                member.kill()

    def test_invalid_requests_are_rejected(self):
        """Manual setup: snapshot restore is the subject."""
        with Cluster("backup-refused", size=1) as cluster:
            cluster.start_and_wait()
            member = cluster.members[0]
            path = os.path.join(cluster.folder, "b.db")
            save(member, path)
            used = try_restore(cluster, path)
            self.assertEqual(used.returncode, 3)
            self.assertIn("is not empty", used.stderr)
            member.kill()
            shutil.rmtree(member.data_dir)
            with open(path, "rb") as file:
                whole = file.read()
            damaged = bytearray(whole)
            damaged[10000] ^= 1
            for bad, text in ((whole[:9000], "truncated at offset 9000"),
                              (bytes(damaged), "damaged between offsets 0 and"),
                              (b"hello", "not a kvd backup")):
                with open(path, "wb") as file:
                    file.write(bad)
                refused = try_restore(cluster, path)
                self.assertEqual(refused.returncode, 3, refused.stderr)
                self.assertIn(text, refused.stderr)
                self.assertFalse(os.path.exists(member.data_dir))
            with open(path, "wb") as file:
                file.write(whole)
            self.assertEqual(try_restore(cluster, path, "--pipe", "cat").returncode, 0)


if __name__ == "__main__":
    report.main()
