#!/usr/bin/env tests/tools/python
"""Snapshots that a real etcd writes are restored, and the result is compared with that etcd.
Files made by bolt_file.py cover damage, and content that kvd cannot represent.

With LONG there are more seeds, and the documented migration has three members and 100,000 keys.
"""

import json
import os
import random
import re
import shlex
import shutil
import struct
import subprocess
import time
import unittest

from tests.harness import report
from tests.harness.api import Stream, constructor, methods
from tests.harness.client import Refused, etcdrpc, op_delete, op_put
from tests.harness.cluster import (ROOT, SERVER, WORK, Cluster, environment, eventually,
                                   ReferenceEtcd)
from tests.harness.kvctl import KVCTL
from tests.harness.managed import ManagedCluster
from tests.harness.secure import SecureCluster
from tests.interop import bolt_file
from tests.interop.bolt_file import File, delete, put, revision

STAGE = 2
NEEDS = ["servers"]

ETCD = ReferenceEtcd()
LONG = bool(os.environ.get("LONG"))
SECONDS = 120
TTL = 3600
FAST_LOGIN = {"--bcrypt-cost": "4"}
HASH = b"$2a$04$" + b"a" * 53
User, Role = constructor("authpb.User"), constructor("authpb.Role")


def run(*command, **variables):
    return subprocess.run(command, capture_output=True, text=True, timeout=SECONDS, check=False,
                          env=dict(environment(), ETCDCTL_API="3", **variables))


def must(*command, **variables):
    ended = run(*command, **variables)
    assert ended.returncode == 0, "%s: %s" % (command, ended.stderr)
    return ended


def call(client, path, **fields):
    method = methods["etcdserverpb." + path]
    return method.reply.FromString(
        client.raw(path, method.request(**fields).SerializeToString(), SECONDS))


def grant(client, role, kind, key, range_end=b""):
    call(client, "Auth/RoleGrantPermission", name=role,
         perm={"permType": kind, "key": key, "range_end": range_end})


def enable_auth(client):
    for name, role, password in ("root", "root", "secret"), ("app", "apps", "pässword"):
        call(client, "Auth/RoleAdd", name=role)
        call(client, "Auth/UserAdd", name=name, password=password)
        call(client, "Auth/UserGrantRole", user=name, role=role)
    grant(client, "apps", "READWRITE", b"app/", b"app0")
    call(client, "Auth/AuthEnable")
    client.sign_in("root", "secret")


def lease_ids(client):
    return sorted(lease.ID for lease in call(client, "Lease/LeaseLeases").leases)


def change_keys(client, rng, steps):
    """Returns the revision after random puts, deletes, transactions, grants and revocations."""
    def key():
        return rng.choice((b"app/%d", b"\xff\0%d", b"other/%d")) % rng.randrange(25)

    def value():
        return rng.randbytes(rng.choice((0, 5, 5, 100, 100, 3000, 20000)))

    leases = lease_ids(client)
    for _ in range(steps):
        draw = rng.random()
        if draw < 0.5:
            call(client, "KV/Put", key=key(), value=value(), lease=rng.choice(leases + [0, 0]))
        elif draw < 0.7:
            client.txn(success=[op_put(one, value()) if rng.random() < 0.7 else op_delete(one)
                                for one in sorted({key() for _ in range(6)})])
        elif draw < 0.85:
            start = key()
            client.delete(start, rng.choice((b"", start + b"\xff")))
        elif draw < 0.95 or not leases:
            leases.append(call(client, "Lease/LeaseGrant", TTL=TTL + rng.randrange(100),
                               ID=rng.choice((0, -rng.randrange(1, 2 ** 62)))).ID)
        else:
            call(client, "Lease/LeaseRevoke", ID=leases.pop(rng.randrange(len(leases))))
    return client.range(b"x").header.revision


def events(client, first, last):
    """From revision first, whose deletes depend on etcd's version and are left out, to last."""
    watch = Stream(client.channel, methods["etcdserverpb.Watch/Watch"], metadata=client.metadata)
    watch.send(create_request={"key": b"\0", "range_end": b"\0", "start_revision": first,
                               "prev_kv": True})
    found = []
    while not found or found[-1].kv.mod_revision < last:
        reply = watch.read(SECONDS)
        assert reply is not None and not reply.canceled, reply
        found += reply.events
    watch.cancel()
    return [event for event in found if event.kv.mod_revision > first]


def leases_and_users(client):
    found = []
    for lease in lease_ids(client):
        reply = call(client, "Lease/LeaseTimeToLive", ID=lease, keys=True)
        found.append((lease, reply.grantedTTL, sorted(reply.keys)))
    for name in call(client, "Auth/UserList").users:
        found.append((name, list(call(client, "Auth/UserGet", name=name).roles)))
    for name in call(client, "Auth/RoleList").roles:
        grants = call(client, "Auth/RoleGet", role=name).perm if name != "root" else ()
        found.append((name, sorted((one.key, one.range_end, one.permType) for one in grants)))
    return found


class Case(unittest.TestCase):
    def setUp(self):
        self.name = self.id().split(".")[-1]
        self.folder = os.path.join(WORK, self.name + "-files")
        shutil.rmtree(self.folder, ignore_errors=True)
        os.makedirs(self.folder)
        self.file = os.path.join(self.folder, "etcd.db")
        self.target = os.path.join(self.folder, "data")

    def cluster(self, name, size, server, kind=Cluster):
        cluster = kind(self.name + "-" + name, size, FAST_LOGIN, server)
        self.addCleanup(cluster.close)
        for member in cluster.members:
            member.client.timeout = SECONDS
        return cluster

    def restored(self, name, size, *options):
        """A started cluster, and what the last restore printed to stderr."""
        cluster = self.cluster(name, size, SERVER)
        for member in cluster.members:
            ended = must(KVCTL, "snapshot", "restore", self.file, "--data-dir", member.data_dir,
                         "--name", member.name, "--initial-cluster", cluster.initial_cluster(),
                         "--initial-advertise-peer-urls", member.peer_url, *options)
        cluster.start()
        return cluster, ended.stderr

    def root(self, member):
        eventually("root logs in", lambda: member.client.sign_in("root", "secret") is None)
        return member.client

    def assert_refused(self, text, function, *arguments, **more):
        with self.assertRaises(Refused) as caught:
            function(*arguments, **more)
        self.assertIn(text, caught.exception.text)

    def write(self, content):
        with open(self.file, "wb") as file:
            file.write(content)

    def assert_rejected(self, text, *options):
        for command in ["status"], ["restore", "--data-dir", self.target]:
            ended = run(KVCTL, "snapshot", *command, self.file, *options)
            self.assertEqual((ended.returncode, ended.stdout), (3, ""), ended.stderr)
            self.assertIn(text, ended.stderr)
        self.assertFalse(os.path.exists(self.target))


class RealEtcd(Case):
    def save(self, member):
        must("etcdctl", "--endpoints", member.endpoint, "--user", "root:secret", "snapshot",
             "save", self.file)

    def compare(self, seed):
        rng = random.Random(seed)
        source = self.cluster("etcd%d" % seed, 1, ETCD).start_and_wait().members[0]
        etcd = source.client
        enable_auth(etcd)
        for i in range(3):
            call(etcd, "Auth/RoleAdd", name="role%d" % i)
            for key in rng.sample((b"other/1", b"other/2", b"\xff", b"z"), 3):
                grant(etcd, "role%d" % i, rng.randrange(3), key, rng.choice((b"", key + b"\xff")))
        call(etcd, "Auth/UserAdd", name="cert", options={"no_password": True})
        call(etcd, "Auth/UserGrantRole", user="cert", role="role1")
        compacted = rng.randrange(20, change_keys(etcd, rng, 150))
        etcd.compact(compacted, physical=seed % 2 == 1)
        change_keys(etcd, rng, 100)
        last = etcd.put(b"last", b"x" * 300000)
        self.save(source)

        status = json.loads(must(KVCTL, "snapshot", "status", self.file, "-w", "json").stdout)
        self.assertEqual((status["revision"], status["totalKey"], status["totalSize"]),
                         (last, etcd.everything().count, os.path.getsize(self.file) - 32))
        theirs = run("etcdctl", "snapshot", "status", self.file, "-w", "json")
        self.assertEqual(status["hash"], json.loads(theirs.stdout)["hash"])

        cluster, said = self.restored("kvd%d" % seed, 3, "--bump-revision", "0")
        self.assertNotIn("Warning", said)
        clients = [self.root(member) for member in cluster.members]
        kvd = clients[0]
        self.assertEqual(kvd.everything().header.revision, last)
        for at in [compacted, last] + rng.sample(range(compacted, last), 20):
            self.assertEqual(list(rng.choice(clients).everything(revision=at).kvs),
                             list(etcd.everything(revision=at).kvs), "revision %d" % at)
        self.assert_refused("compacted", kvd.everything, revision=compacted - 1)
        self.assertEqual(events(kvd, compacted, last), events(etcd, compacted, last))
        self.assertEqual(leases_and_users(kvd), leases_and_users(etcd))

        for lease in lease_ids(etcd)[::2]:
            for client in etcd, kvd:
                call(client, "Lease/LeaseRevoke", ID=lease)
        for client in etcd, kvd:
            client.compact(client.put(b"last", b"again"), physical=True)
        cluster.members[0].terminate()
        cluster.start(cluster.members[0])
        self.assertEqual(list(self.root(cluster.members[0]).everything(False).kvs),
                         list(etcd.everything().kvs))
        eventually("the state hashes agree", lambda: len(
            {call(client, "Maintenance/Hash").hash for client in clients}) == 1)
        cluster.close()
        source.close()

    def test_random_workload(self):
        for seed in range(1, 7 if LONG else 2):
            with self.subTest(seed=seed):
                self.compare(seed)

    def test_revision_passes_what_etcd_issued_after_the_snapshot(self):
        source = self.cluster("etcd", 1, ETCD).start_and_wait().members[0]
        enable_auth(source.client)
        saved = source.client.put(b"key", b"saved")
        self.save(source)
        lost = source.client.put(b"key", b"lost")
        clock = (int(time.time()) - 1735689600) * 150000  # ticks since 2025; see backup.md

        for name, options, least in ("clock", (), clock), \
                ("bump", ("--bump-revision", "1000", "--mark-compacted"), saved + 1000):
            member = self.restored(name, 1, *options)[0].members[0]
            client = self.root(member)
            self.assertEqual(client.get(b"key").mod_revision, saved)
            self.assertGreater(client.put(b"key", b"new"), least)
            self.assert_refused("compacted", client.range, b"key", revision=lost)
            client.metadata = source.client.metadata
            self.assert_refused("invalid auth token", client.get, b"key")

    def test_only_kvd_init_turns_automatic_compaction_on(self):
        source = self.cluster("etcd", 1, ETCD).start_and_wait().members[0]
        source.client.put(b"k", b"v")
        self.save(source)
        source.kill()
        manual = self.restored("manual", 1)[0].members[0]
        eventually("the history is kept", lambda: "history-kept" in manual.log_text())
        with ManagedCluster(self.name, 1, {"--quota-backend-bytes": "4000000"}) as cluster:
            cluster.restore(self.file)
            member = cluster.members[0]
            for _ in range(30):
                member.client.put(b"k", b"x" * 100000, timeout=SECONDS)
            eventually("a compaction", lambda: "history-shortened" in member.log_text())

    def test_database_of_a_data_directory(self):
        source = self.cluster("etcd", 1, ETCD).start_and_wait().members[0]
        change_keys(source.client, random.Random(1), 60)
        expected = list(source.client.everything().kvs)
        database = os.path.join(source.data_dir, "member", "snap", "db")
        ended = run(KVCTL, "snapshot", "status", database, "--skip-hash-check")
        self.assertEqual(ended.returncode, 1)
        self.assertIn("in use by a running etcd", ended.stderr)
        source.terminate()
        shutil.copy(database, self.file)

        self.assert_rejected("pass --skip-hash-check")
        cluster, said = self.restored("kvd", 1, "--skip-hash-check")
        cluster.wait_ready()
        self.assertIn("Warning: the file has no SHA-256", said)
        self.assertEqual(list(cluster.members[0].client.everything().kvs), expected)


class Procedure(Case):
    """Runs the commands of the manual, with only addresses and paths replaced."""

    KEYS = 100000 if LONG else 1000

    def commands(self):
        with open(os.path.join(ROOT, "docs", "migrating-from-etcd.md"), encoding="utf-8") as page:
            chapter = page.read().split("\n## Migrating through a snapshot\n")[1].split("\n## ")[0]
        return re.findall(r"^    (\S.*)", chapter.replace("\\\n", ""), re.MULTILINE)

    def words(self, line, cluster, member):
        """The page shows the first member; only --initial-cluster names the others."""
        line = re.sub(r"(--initial-cluster) \S+", r"\1 " + cluster.initial_cluster(), line)
        for old, new in (("name m1", "name " + member.name),
                         ("https://etcd1:2379", member.client_url),
                         ("https://etcd1:2380", member.peer_url), ("/backup/etcd.db", self.file),
                         ("https://0.0.0.0:2379", member.client_url),
                         ("https://0.0.0.0:2380", member.peer_url),
                         ("/pki/m1", "/pki/" + member.name), ("/etc/etcd/pki", cluster.pki),
                         ("/var/lib/kvd", member.data_dir + "-kvd")):
            line = line.replace(old, new)
        words = shlex.split(line)
        return [KVCTL if words[0] == "kvctl" else words[0]] + words[1:]

    def test_with_tls_and_users(self):
        cluster = self.cluster("tls", 3 if LONG else 1, ETCD, SecureCluster).start_and_wait()
        first = cluster.members[0]
        for start in range(0, self.KEYS, 125):
            first.client.txn(success=[op_put(b"app/%d" % i, b"value %d" % i)
                                      for i in range(start, start + 125)])
        enable_auth(first.client)
        before = first.client.everything(False, SECONDS)
        save, status, restore, start, count = self.commands()

        must(*self.words(save, cluster, first), ETCDCTL_PASSWORD="secret")
        self.assertIn(str(self.KEYS), must(*self.words(status, cluster, first)).stdout.split())
        for member in cluster.members:
            member.kill()
        for member in cluster.members:
            self.addCleanup(shutil.rmtree, member.data_dir + "-kvd", ignore_errors=True)
            self.addCleanup(member.kill)
            must(*self.words(restore, cluster, member))
            options = self.words(start, cluster, member)[1:]
            member.server = SERVER
            member.start(dict(zip(options[::2], options[1::2])))
        for member in cluster.members:
            after = self.root(member).everything(False, SECONDS)
            self.assertEqual(after.header.revision, before.header.revision)
            self.assertTrue(after.kvs == before.kvs)
        counted = must(*self.words(count, cluster, first), KVCTL_PASSWORD="secret")
        self.assertIn(str(self.KEYS), counted.stdout.split())

        client = first.client
        client.sign_in("app", "pässword")
        self.assertEqual(client.put(b"app/0", b"new"), before.header.revision + 1)
        self.assert_refused("permission denied", client.put, b"other", b"")
        self.assert_refused("authentication failed", client.sign_in, "app", "wrong")


def four_keys():
    return File({b"key": {**put(b"a", 2), **put(b"b", 3, value=b"x" * 5000), **put(b"c", 4),
                          **delete(b"a", 5)}})


def with_records(bucket, *records):
    return File({b"key": {}, bucket: {one.name: one.SerializeToString() for one in records}})


class Files(Case):
    def test_damaged_structure(self):
        branch = four_keys().branches[b"key"]
        for text, page, offset, form, *values in (
                ("referenced twice", branch, 24, "Q", branch),  # a cycle
                ("referenced twice", branch, 40, "Q", 2),
                ("referenced twice", 2, 12, "I", 2),  # overflows into its neighbor
                ("out of range", branch, 24, "Q", 2 ** 63),
                ("page header is invalid", 2, 12, "I", 2 ** 32 - 1),
                ("page header is invalid", 2, 0, "Q", 9),
                ("node header is invalid", 2, 8, "H", 16),
                ("node header is invalid", 2, 10, "H", 60000),
                ("element is invalid", 2, 20, "I", 2 ** 32 - 1),
                ("element is invalid", 2, 28, "I", 8192),
                ("element is invalid", 2, 16, "I", 1),  # a nested bucket
                ("out of order", branch, 24, "QQQ", 4, 0, 2)):
            with self.subTest(text, page=page, offset=offset):
                self.write(four_keys().patch(page, offset, form, *values).snapshot())
                self.assert_rejected(text)

    def test_damaged_file(self):
        good = four_keys().snapshot()
        self.write(good.replace(b"xxx", b"xyx", 1))
        self.assert_rejected("SHA-256 does not match")
        self.assertIn("Warning: the SHA-256 does not match",
                      must(KVCTL, "snapshot", "status", self.file, "--skip-hash-check").stderr)
        self.write(good[:-4096])
        self.assert_rejected("truncated at offset", "--skip-hash-check")
        self.write(four_keys().patch(0, 32, "Q", 9).patch(1, 32, "Q", 9).snapshot())
        self.assert_rejected("neither meta page")

    def test_newest_valid_meta_page_counts(self):
        for newer in 0, 1:
            file = four_keys()
            old = File({b"key": put(b"old", 2)})
            old_root = file.page(bolt_file.LEAF, 1, old.content[old.root * 4096 + 16:])
            file.meta(newer, 8, file.root)
            file.meta(1 - newer, 7, old_root)
            self.write(file.snapshot())
            self.assertIn(", 5, 2, ", must(KVCTL, "snapshot", "status", self.file).stdout)
            self.write(file.patch(newer, 24, "I", 0).snapshot())
            ended = must(KVCTL, "snapshot", "status", self.file)
            self.assertIn(", 2, 1, ", ended.stdout)
            self.assertIn("meta pages is damaged", ended.stderr)

    def test_content_that_cannot_be_restored(self):
        for text, file in (
                ("contradicts", File({b"key": {**put(b"a", 2), **put(b"a", 3, 2, version=3)}})),
                ("lost its previous version", File({b"key": put(b"a", 3, 2, version=2)})),
                ("larger than kvd supports", File({b"key": put(b"a", 2, value=bytes(2 ** 25))})),
                ('"key" is damaged', File({b"key": {revision(2): b"\xff"}})),
                ('no bucket "key"', File({b"other": {}})),
                ('etcd "3.8.0"', File({b"key": {}, b"meta": {b"storageVersion": b"3.8.0"}})),
                ("no user root", File({b"key": {}, b"auth": {b"authEnabled": b"\1"}})),
                ("256 bytes in a name", with_records(b"authRoles", Role(name=b"r" * 257))),
                ('"\\x1b\\x00" is empty', with_records(b"authRoles", Role(name=b"\x1b\0"))),
                ("256 roles", with_records(b"authUsers", User(
                    name=b"u", password=HASH, roles=[str(i) for i in range(257)])))):
            with self.subTest(text):
                self.write(file.snapshot())
                self.assert_rejected(text)

    def test_content_that_is_adapted(self):
        role = Role(name=b"r", keyPermission=[
            {"permType": "READ", "key": b"b"}, {"key": b"b", "range_end": b"a"},
            {"permType": "WRITE", "key": b"b"}])
        alarm = etcdrpc.AlarmMember(memberID=7, alarm=2).SerializeToString()
        self.write(File({
            b"key": {**put(b"old", 4, 2, version=3), **delete(b"gone", 5), revision(6): b"",
                     **put(b"leased", 8, lease=9)},
            b"meta": {b"finishedCompactRev": revision(3), b"scheduledCompactRev": revision(5),
                      b"consistent_index": struct.pack(">Q", 40), b"novel": b""},
            b"authRoles": {b"r": role.SerializeToString()},
            b"authUsers": {b"u": User(name=b"u", password=b"plain").SerializeToString()},
            b"alarm": {alarm: b""}, b"extra": {b"a": b"b"}}).snapshot())

        cluster, said = self.restored("kvd", 1, "--bump-revision", "0")
        cluster.wait_ready()
        client = cluster.members[0].client

        for text in ("alarm CORRUPT", 'role "r"', 'user "u" cannot log in', 'bucket "extra"',
                     'record "novel"', "revision 7 is missing", "lease 0000000000000009"):
            self.assertRegex(said, "Warning: .*" + text)
        self.assertEqual([(kv.key, kv.version, kv.lease) for kv in client.everything().kvs],
                         [(b"leased", 1, 9), (b"old", 3, 0)])
        self.assertEqual([(one.key, one.permType) for one in
                          call(client, "Auth/RoleGet", role="r").perm], [(b"b", 2)])
        self.assert_refused("compacted", client.everything, revision=4)
        read = KVCTL, "--endpoints", client.endpoint, "get", "old", "--at"
        self.assertIn("does not reach back", run(*read, "2h").stderr, "etcd records no times")
        client.put(b"after", b"")
        self.assertEqual([event.kv.key for event in events(client, 5, 9)], [b"leased", b"after"])

    def test_failed_restore_leaves_the_directories_as_they_were(self):
        def tree():
            return sorted((top, sorted(files)) for top, _, files in os.walk(self.folder))

        self.write(four_keys().snapshot())
        must(KVCTL, "snapshot", "restore", self.file, "--data-dir", self.target)
        self.write(four_keys().snapshot().replace(b"xxx", b"xyx", 1))
        os.mkdir(os.path.join(self.folder, "empty"))
        os.symlink("nowhere", os.path.join(self.folder, "link"))
        before = tree()

        for target, text in (("new/../data", "is not empty"), ("new/../empty", "SHA-256"),
                             ("new/deep/er/", "SHA-256"), ("empty", "SHA-256"), ("link", "LOCK")):
            ended = run(KVCTL, "snapshot", "restore", self.file, "--data-dir",
                        os.path.join(self.folder, target))
            self.assertEqual(tree(), before, target)
            self.assertNotEqual(ended.returncode, 0)
            self.assertIn(text, ended.stderr)

    def test_different_revision_bumps_give_different_clusters(self):
        def cluster_id(*options):
            must(KVCTL, "snapshot", "restore", self.file, "--data-dir", self.target, *options)
            with open(os.path.join(self.target, "IDENTITY"), encoding="ascii") as identity:
                found = re.search(r"^cluster (\w+)", identity.read(), re.MULTILINE)[1]
            shutil.rmtree(self.target)
            return found

        self.write(four_keys().snapshot())
        found = [cluster_id("--bump-revision", bump) for bump in ("0", "1", "2")] + [cluster_id()]

        self.assertEqual(len(set(found)), 4, found)

    def restore_with(self, cluster, member, *options):
        must(KVCTL, "snapshot", "restore", self.file, "--data-dir", member.data_dir, "--name",
             member.name, "--initial-advertise-peer-urls", member.peer_url, *options)
        cluster.start(member)

    def test_a_member_that_was_restored_with_another_bump_is_reported(self):
        self.write(four_keys().snapshot())
        cluster = self.cluster("bump", 3, SERVER)
        first, second, odd = cluster.members
        for member, bump in (first, "0"), (second, "0"), (odd, "1"):
            self.restore_with(cluster, member, "--bump-revision", bump,
                              "--initial-cluster", cluster.initial_cluster())
        client = KVCTL, "--endpoints", first.endpoint
        eventually("two members have started",
                   lambda: must(*client, "member", "list").stdout.count(", started") == 2)

        eventually("the log names the cause", lambda: "and --bump-revision" in odd.log_text())
        doctor = run(*client, "doctor")
        self.assertEqual(doctor.returncode, 1)
        self.assertIn("(%s) has never joined" % odd.peer_url, " ".join(doctor.stdout.split()))
        self.assertIn("which has not started",
                      run(*client, "endpoint", "health", "--cluster").stderr)
        self.assertNotIn('"initial-cluster-ignored"', first.log_text())

    def test_a_member_that_was_restored_without_the_member_list_warns(self):
        self.write(four_keys().snapshot())
        cluster = self.cluster("alone", 3, SERVER)
        member = cluster.members[0]

        self.restore_with(cluster, member)

        eventually("it warns", lambda: '"initial-cluster-ignored"' in member.log_text())

    def test_options(self):
        self.write(four_keys().snapshot())
        restore = KVCTL, "snapshot", "restore", "--data-dir", self.target
        for text, options in (("no archived log", ("--to-revision", "3")),
                              ("with --mark-compacted", ("--bump-revision=0", "--mark-compacted"))):
            ended = run(*restore, self.file, *options)
            self.assertEqual(ended.returncode, 3)
            self.assertIn(text, ended.stderr)
        must("gzip", self.file)

        ended = must(*restore, self.file + ".gz", "--pipe", "gzip -d", "--wal-dir",
                     self.target + "-wal", "--initial-memory-map-size", "1000")

        self.assertIn("Restored revision 5 of an etcd snapshot, 2 keys", ended.stdout)
        self.assertIn("Warning: --wal-dir is ignored", ended.stderr)
        self.assertEqual(sorted(os.listdir(self.target)),
                         ["CURRENT", "IDENTITY", "LOCK", "MEMBERS", "state-1.db"])


if __name__ == "__main__":
    report.main()
