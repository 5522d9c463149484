#!/usr/bin/env tests/tools/python
"""This version upgrades and recovers a cluster that a released version's kvd init, kvd join and
kvctl login set up. The login keeps working, with either version of kvctl.

RELEASED is the tree of the released version.
"""

import itertools
import json
import os
import pathlib
import shutil
import threading
import unittest

from tests.chaos.group import check_equal
from tests.compat.managed_versions import VersionedManagedCluster, kvctl_of  # imports support
from tests.compat.versions import BEFORE_VERSION_10, released_server, released_tree
from tests.harness import report
from tests.harness.app_cluster import UserApi
from tests.harness.client import Failed
from tests.harness.cluster import SERVER, eventually
from tests.harness.logins import WAIT, shorten
from tests.harness.managed import run, tokens_in
from tests.harness.managed_runbook import is_archived
from tests.harness.process import Running
from tests.harness.secure import read

STAGE = 3
NEEDS = ["servers", "released-last"]

OLD = released_server()
HAS_VERSION_10 = os.path.basename(os.path.normpath(released_tree())) not in BEFORE_VERSION_10
WRITES = 10  # acknowledged through each member after each restart
PAUSE_SECONDS = 0.02  # between two writes through a member


class Writer(threading.Thread):
    """Writes new keys through one member, and records the acknowledged ones."""

    def __init__(self, user, member):
        super().__init__(daemon=True)
        self.prefix = "app/load/%s/" % member.name
        self.client = user.connect(member.endpoint)
        self.revisions = {}
        self.stopped = threading.Event()
        self.start()

    def run(self):
        for number in itertools.count():
            if self.stopped.wait(PAUSE_SECONDS):
                return
            key = (self.prefix + str(number)).encode()
            try:
                self.revisions[key] = self.client.put(key, b"value")
            except Failed:
                pass  # wait_writes() fails if this persists

    def wait_writes(self):
        goal = len(self.revisions) + WRITES
        eventually("%s is written" % self.prefix, lambda: len(self.revisions) >= goal)

    def stop(self):
        self.stopped.set()
        self.join()
        self.client.close()


class ManagedUpgrade(unittest.TestCase):
    def setUp(self):
        name = "managed-" + self.id().rpartition(".test_")[2][:40]
        self.cluster = self.enterContext(VersionedManagedCluster(name, server=OLD))
        self.cluster.start_and_wait().add_writer("app")
        self.user = self.cluster.login("app")
        self.user_key = read(self.user.credentials()["key"])
        self.user.kvctl("put", "app/key", "value")
        self.writers = []

    def check_login(self):
        """The released kvctl goes first and last, so each version reads the other's renewal."""
        for server in (OLD, SERVER, OLD):
            self.user.server = server
            self.assertEqual(self.user.kvctl("get", "app/key", "--print-value-only").stdout,
                             "value\n")
            expired = shorten(self.user, self.cluster.members[0])
            self.user.kvctl("cert", "renew")
            self.assertNotEqual(read(self.user.credentials()["cert"]), expired)
            self.user.kvctl("put", "app/key", "value")
        self.assertIn("permission denied", self.user.kvctl("get", "other", check=False).stderr)
        self.assertEqual(read(self.user.credentials()["key"]), self.user_key)

    def join(self, member, server, token):
        member.server = server
        self.cluster.enroll(member, token)
        self.cluster.start(member)
        self.cluster.wait_voter(member)

    # ---- upgrades ----

    def load(self, member):
        self.writers.append(Writer(self.user, member))
        self.addCleanup(self.writers[-1].stop)
        self.writers[-1].wait_writes()

    def background(self, *arguments, server=OLD):
        return self.enterContext(Running([kvctl_of(server), *arguments], self.user.environment))

    def install(self, member, server):
        self.assertEqual(member.terminate(), 0, member.log_tail())
        member.server = server
        self.cluster.start(member)
        self.cluster.wait_ready(member)
        for writer in self.writers:
            writer.wait_writes()

    def check_writes(self, watch):
        """Each acknowledged write is stored once, and the watch has shown every key in order."""
        for writer in self.writers:
            writer.stop()
        client = self.cluster.members[0].client
        client.put(b"app/load/end", b"value")
        stored = client.prefix(b"app/load/").kvs
        revisions = {one.key: one.create_revision for one in stored}
        for writer in self.writers:
            self.assertEqual({key: revisions.get(key) for key in writer.revisions},
                             writer.revisions)
        self.assertEqual({one.version for one in stored}, {1})
        watch.wait_line("app/load/end")
        self.assertEqual([line.encode() for line in watch.lines if line.startswith("app/")],
                         sorted(revisions, key=revisions.get))

    def test_rolling_upgrade_with_a_rollback_and_a_join(self):
        cluster = self.cluster
        m1, m2, m3 = cluster.members
        holder = self.background("lock", "app/lock", "--ttl", "60")
        holder.wait_line("app/lock/")
        held = list(m1.client.prefix(b"app/lock/").kvs)
        watch = self.background("watch", "app/load/", "--prefix", "--rev", "1")
        for member in cluster.members:
            self.load(member)

        self.install(m1, SERVER)
        self.install(m2, SERVER)
        self.check_login()
        self.install(m1, OLD)
        m4 = cluster.new_member()
        self.join(m4, SERVER, m1.kvctl("invite").stdout.strip())
        self.load(m4)
        self.install(m3, SERVER)
        self.install(m1, SERVER)
        eventually("the upgrade is finalized",
                   lambda: m1.kvctl("upgrade", "finish", "--require-complete"))
        status = json.loads(m1.kvctl("upgrade", "status", "-w", "json").stdout)
        self.assertEqual([one["knows"] for one in status["members"]], [status["version"]] * 4)
        for writer in self.writers:
            writer.wait_writes()

        self.check_writes(watch)
        self.assertEqual(list(m1.client.prefix(b"app/lock/").kvs), held)
        self.assertEqual(holder.interrupt(), 0, holder.errors)
        check_equal(cluster.members)
        for member in cluster.members:
            member.kvctl("get", "app/key")  # with the administrator's context on that machine
        self.check_login()

    def publish(self, server, release):
        source = pathlib.Path(self.user.dir, "source")
        source.mkdir(exist_ok=True)
        (source / "app.conf").write_text(release)
        self.user.server = server
        self.user.kvctl("import", str(source), "--prefix", "app/web", "--release-id", release,
                        "--keep", "2")

    @unittest.skipUnless(HAS_VERSION_10, "a higher cluster version rules out the downgrade")
    def test_all_members_are_downgraded_after_upgrade_finish(self):
        cluster, m1 = self.cluster, self.cluster.members[0]
        holder = self.background("lock", "app/lock", "--ttl", "60", server=SERVER)
        holder.wait_line("app/lock/")
        held = list(m1.client.prefix(b"app/lock/").kvs)
        watch = self.background("watch", "app/load/", "--prefix", "--rev", "1")
        self.publish(OLD, "v0")
        for name, server in (("old", OLD), ("new", SERVER)):
            self.background("reload", "--prefix", "app/web", "--name", name, "--into",
                            os.path.join(self.user.dir, name), "--each", "--", "true",
                            server=server)
        for member in cluster.members:
            self.load(member)

        for release, server, other in (("v1", SERVER, OLD), ("v2", OLD, SERVER),
                                       ("v3", SERVER, OLD)):
            for member in cluster.members:
                self.install(member, server)
            eventually("the upgrade is finalized",
                       lambda: m1.kvctl("upgrade", "finish", "--require-complete"))
            m1.kvctl("defrag", "--cluster")  # the next version opens rewritten files
            self.publish(other, release)
            self.user.server = server
            eventually("both hosts run it", lambda r=release: r + "  2 hosts" in
                       self.user.kvctl("release", "status", "app/web").stdout)

        self.check_writes(watch)
        self.assertEqual(list(m1.client.prefix(b"app/lock/").kvs), held)
        self.assertEqual(holder.interrupt(), 0, holder.errors)
        self.check_login()

    def test_a_mixed_cluster_rotates_its_ca(self):
        m1, m2, _ = self.cluster.members
        old_ca = read(m1.trust_dir + "/ca.crt")
        self.install(m2, SERVER)
        m2.kvctl("cert", "rotate-ca", *WAIT)
        for client in (self.user, *self.cluster.members):
            client.kvctl("cert", "renew")
        m1.kvctl("cert", "rotate-ca", "--finish", *WAIT)
        for member in self.cluster.members:
            eventually("%s has dropped the old CA" % member.name,
                       lambda m=member: old_ca not in read(m.trust_dir + "/ca.crt"))
        self.install(m2, OLD)  # on the trust directory that this version wrote
        self.check_login()

    def delete_holder(self, name):
        """Deletes a user who has a lock and a leased key with today's kvctl; returns its report."""
        m1 = self.cluster.members[0]
        self.cluster.add_writer(name)
        with UserApi(m1.endpoint, self.cluster.login(name)) as api:
            held, plain = (api.call("etcdserverpb.Lease/LeaseGrant", TTL=3600).ID for _ in "12")
            api.call("kvd.v1.Lock/Acquire", name=name.encode() + b"/lock", lease=held, hold="h")
            api.call("etcdserverpb.KV/Put", key=name.encode() + b"/key", lease=plain)
        said = run([kvctl_of(SERVER), "user", "delete", name, "--context", "kvd",
                    "--fixed-endpoints", "--endpoints", m1.client_url], m1.environment).stderr
        self.assertEqual([one.lease for one in m1.client.prefix(name.encode() + b"/").kvs], [held])
        check_equal(self.cluster.members)
        return said

    def test_deleting_a_user_passes_no_lock_on_at_any_stage(self):
        m1, m2, m3 = self.cluster.members
        before = "is closed" if HAS_VERSION_10 else "requires cluster version 10"
        self.assertIn(before, self.delete_holder("old"))
        self.install(m1, SERVER)
        self.assertIn(before, self.delete_holder("mixed"))
        self.install(m2, SERVER)
        self.install(m3, SERVER)
        eventually("the upgrade is finalized",
                   lambda: m1.kvctl("upgrade", "finish", "--require-complete"))
        self.assertIn("is closed", self.delete_holder("new"))

    # ---- recoveries ----

    def recover(self, first, *source):
        """The other members join again on their old directories."""
        first.server = SERVER
        output = first.set_up("init", *source).stdout
        self.assertIn("The CA is kept", output)
        self.cluster.start(first)
        self.cluster.wait_voter(first)
        others = [member for member in self.cluster.members if member is not first]
        self.assertEqual(len(tokens_in(output)), len(others))
        for member, token in zip(others, tokens_in(output)):
            self.join(member, SERVER, token)
        self.assertEqual(first.client.get(b"app/last").value, b"value")
        self.assertGreater(first.client.put(b"app/later", b"value"), self.last_revision)
        check_equal(self.cluster.members)
        self.check_login()

    def write_last(self, member):
        self.last_revision = member.client.put(b"app/last", b"value")

    def test_recovery_from_the_backups(self):
        m1 = self.cluster.members[0]
        self.write_last(m1)
        eventually("the log is archived", lambda: is_archived(m1, self.last_revision))
        for member in self.cluster.members:
            member.kill()
            shutil.rmtree(member.data_dir)
        self.recover(m1, "--from", m1.backup_dir)

    def test_recovery_from_a_snapshot_on_a_new_machine(self):
        m1 = self.cluster.members[0]
        snapshot = os.path.join(self.cluster.folder, "snapshot.db")
        self.write_last(m1)
        m1.kvctl("snapshot", "save", snapshot, "--context", "kvd", "--endpoints", m1.endpoint)
        ca_key = shutil.copy(m1.trust_dir + "/ca.key", self.cluster.folder)
        for member in self.cluster.members:
            member.kill()
            shutil.rmtree(member.dir)
        self.recover(m1, "--from", snapshot, "--ca-key", ca_key)

    def test_recovery_from_a_survivor(self):
        m1, m2, m3 = self.cluster.members
        self.write_last(m2)
        for member in (m1, m3, m2):
            member.kill()
        self.recover(m2, "--from-survivor")


if __name__ == "__main__":
    report.main()
