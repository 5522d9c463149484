#!/usr/bin/env tests/tools/python
"""Revocation takes effect on every member: streams of an old password or a deleted user are
cancelled. Leases and locks remain until they expire."""

import os
import shutil
import subprocess
import time
import unittest

import grpc

from tests.harness import kvctl, report
from tests.harness import secure  # before grpc is loaded
from tests.harness.api import Api
from tests.harness.client import Failed, Refused
from tests.harness.cluster import Cluster, environment, eventually, is_kvd

STAGE = 2
NEEDS = ["servers"]

AUTH = "etcdserverpb.Auth/"
TTL_SECONDS = 1
LIMIT_SECONDS = 30  # seconds: the machine may be busy


class Case(unittest.TestCase):
    token_seconds = 3600

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("rights-" + cls.__name__.lower(), size=3, options={
            "--bcrypt-cost": "4", "--auth-token-ttl": str(cls.token_seconds)})
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.start_and_wait()
        cls.leader = Api(cls.cluster.leader().endpoint)
        cls.follower = Api(cls.cluster.followers()[0].endpoint)
        cls.addClassCleanup(cls.leader.close)
        cls.addClassCleanup(cls.follower.close)
        cls.leader.call(AUTH + "UserAdd", name="root", password="root")
        cls.leader.call(AUTH + "UserGrantRole", user="root", role="root")
        cls.leader.call(AUTH + "RoleAdd", name="all")
        cls.leader.call(AUTH + "RoleGrantPermission", name="all",
                        perm={"permType": 2, "key": b"\0", "range_end": b"\0"})
        cls.leader.call(AUTH + "AuthEnable")

    def log_in(self, api, name, password):
        token = api.call(AUTH + "Authenticate", name=name, password=password).token
        return (("token", token),)

    def as_root(self, method, **fields):
        return self.leader.call(method, self.log_in(self.leader, "root", "root"), **fields)

    def add(self, *names):
        for name in names:
            self.as_root(AUTH + "UserAdd", name=name, password="old")
            self.as_root(AUTH + "UserGrantRole", user=name, role="all")

    def watch(self, api, key, token):
        stream = api.stream("etcdserverpb.Watch/Watch", token)
        stream.send(create_request={"key": key})
        self.assertTrue(stream.read(LIMIT_SECONDS).created)
        return stream

    def keep_alive(self, api, lease, token):
        stream = api.stream("etcdserverpb.Lease/LeaseKeepAlive", token)
        stream.send(ID=lease)
        self.assertGreater(stream.read(LIMIT_SECONDS).TTL, 0)
        return stream


@unittest.skipUnless(is_kvd(), "etcd does not cancel them")
class Revocation(Case):
    def assert_ended(self, stream):
        ended = stream.wait_end(LIMIT_SECONDS)
        self.assertEqual(ended.code, grpc.StatusCode.UNAUTHENTICATED)
        self.assertIsNone(stream.read(0), "no further event arrives")

    def open_all(self, api, name):
        """Opens a watch, a lock that is kept alive, and a waiting lock request."""
        token = self.log_in(api, name, "old")
        lease = api.call("etcdserverpb.Lease/LeaseGrant", token, TTL=60).ID
        held = api.call("kvd.v1.Lock/Acquire", token, name=name.encode(), lease=lease, hold="h")
        self.assertTrue(held.acquired)
        line = api.begin("kvd.v1.Lock/Acquire", token, name=b"taken", lease=lease, hold="h",
                         wait_ms=-1)
        return (self.watch(api, b"k", token), self.keep_alive(api, lease, token)), line, lease

    def take(self, method, name, **fields):
        """The revocation cancels all of this user's streams, on the leader and on a follower, and
        no others."""
        self.add(name, name + "-other")
        root = self.as_root("etcdserverpb.Lease/LeaseGrant", TTL=60).ID
        self.as_root("kvd.v1.Lock/Acquire", name=b"taken", lease=root, hold="h")
        streams, line, lease = self.open_all(self.leader, name)
        others, other_line, other_lease = self.open_all(self.follower, name + "-other")
        far = self.watch(self.follower, b"k", self.log_in(self.follower, name, "old"))
        self.as_root(AUTH + method, name=name, **fields)
        self.as_root("etcdserverpb.KV/Put", key=b"k", value=b"secret")
        for stream in streams + (far,):
            self.assert_ended(stream)
        with self.assertRaises(Refused) as refused:
            line.wait(LIMIT_SECONDS)
        self.assertEqual(refused.exception.code, grpc.StatusCode.UNAUTHENTICATED)
        self.assertEqual(others[0].read(LIMIT_SECONDS).events[0].kv.value, b"secret")
        others[1].send(ID=other_lease)
        self.assertGreater(others[1].read(LIMIT_SECONDS).TTL, 0)
        other_line.cancel()
        return lease

    def holders(self, name):
        found = self.as_root("kvd.v1.Lock/Inspect", name=name)
        return [hold.lease for hold in found.line]

    def test_a_password_change_cancels_streams(self):
        lease = self.take("UserChangePassword", "ann", password="new")
        self.assertIn(lease, self.holders(b"ann"), "the lock stays")
        self.assertIn(lease, self.holders(b"taken"), "and so does the wait queue entry")
        token = self.log_in(self.follower, "ann", "new")
        self.keep_alive(self.follower, lease, token).cancel()

    def test_open_streams_of_a_deleted_user_are_cancelled(self):
        lease = self.take("UserDelete", "bob")
        self.assertIn(lease, self.holders(b"bob"), "the lock stays until its time")

    def test_our_clients_resume_with_the_password_in_their_file(self):
        self.add("app")
        path = os.path.join(self.cluster.folder, "password")
        self.write(path, "old\r\n")
        login = ("--user", "app", "--password-file", path)
        watchers = self.watchers()
        watch = self.begin(*login, "watch", "w")
        eventually("it watches", lambda: self.watchers() > watchers)
        # Started second, because a lock has a watcher too.
        lock = self.begin(*login, "lock", "deploy")
        key = lock.stdout.readline()
        self.assertTrue(key.startswith("deploy/"), key)
        lease, = self.holders(b"deploy")
        self.as_root(AUTH + "UserChangePassword", name="app", password="new")
        time.sleep(0.3)
        self.write(path, "new")
        self.as_root("etcdserverpb.KV/Put", key=b"w", value=b"v")
        self.assertEqual([watch.stdout.readline() for _ in range(3)], ["PUT\n", "w\n", "v\n"])
        eventually("the lock is kept alive", self.renewal(lease))
        self.assertIsNone(lock.poll())

    def renewal(self, lease):
        """True once the remaining TTL has increased."""
        left = []

        def is_renewed():
            left.append(self.as_root("etcdserverpb.Lease/LeaseTimeToLive", ID=lease).TTL)
            return left[-1] > min(left)
        return is_renewed

    def watchers(self):
        return sum(one.metric("etcd_debugging_mvcc_watcher_total") for one in self.cluster.members)

    @staticmethod
    def write(path, text):
        with open(path + ".new", "w", encoding="ascii", newline="") as file:
            file.write(text)
        os.rename(path + ".new", path)

    def begin(self, *arguments):
        process = subprocess.Popen(kvctl.command(self.cluster.members, *arguments), text=True,
                                   stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                                   env=environment())
        self.addCleanup(process.stdout.close)
        self.addCleanup(process.wait)
        self.addCleanup(process.terminate)
        return process

    def test_kvctl_closes_leases_with_locks_on_request(self):
        self.add("gone")
        token = self.log_in(self.leader, "gone", "old")
        leases = [self.leader.call("etcdserverpb.Lease/LeaseGrant", token, TTL=60).ID
                  for _ in range(2)]
        for number, lease in enumerate(leases):
            self.leader.call("kvd.v1.Lock/Acquire", token, name=b"gone%d" % number, lease=lease,
                             hold="h")
        kept = self.as_root("etcdserverpb.Lease/LeaseGrant", TTL=60).ID
        self.as_root("etcdserverpb.KV/Put", key=b"kept", value=b"v", lease=kept)
        asked = subprocess.run(
            kvctl.command(self.cluster.members, "--user", "root:root", "user", "passwd", "gone",
                          "--revoke-leases", "--interactive=false"), input="new\n", text=True,
            capture_output=True, timeout=20, env=environment(), check=False)
        self.assertEqual((asked.returncode, asked.stdout), (0, "Password updated\n"), asked.stderr)
        self.assertEqual(asked.stderr.count(" is closed"), 2, asked.stderr)
        self.assertEqual(self.holders(b"gone0") + self.holders(b"gone1"), leases)
        self.assertTrue(self.as_root("kvd.v1.Lock/Inspect", name=b"gone0").line[0].closed)
        deleted = kvctl.must(self.cluster.members, "--user", "root:root", "user", "delete", "gone")
        self.assertEqual(deleted, "User gone deleted\n")
        self.assertEqual(self.as_root("etcdserverpb.KV/Range", key=b"kept").count, 1)

    def test_users_who_change_their_password_can_revoke_their_leases(self):
        self.add("chief")
        self.as_root(AUTH + "UserGrantRole", user="chief", role="root")
        token = self.log_in(self.leader, "chief", "old")
        lease = self.leader.call("etcdserverpb.Lease/LeaseGrant", token, TTL=60).ID
        self.leader.call("etcdserverpb.KV/Put", token, key=b"chief", value=b"v", lease=lease)
        asked = subprocess.run(
            kvctl.command(self.cluster.members, "--user", "chief:old", "user", "passwd", "chief",
                          "--revoke-leases", "--interactive=false"), input="new\n", text=True,
            capture_output=True, timeout=20, env=environment(), check=False)
        self.assertEqual(asked.returncode, 0, asked.stderr)
        self.assertEqual(self.as_root("etcdserverpb.KV/Range", key=b"chief").count, 0)


@unittest.skipUnless(is_kvd(), "etcd does not cancel them")
class Expiry(Case):
    token_seconds = TTL_SECONDS

    def test_token_expiry_cancels_nothing(self):
        self.add("eve")
        token = self.log_in(self.leader, "eve", "old")
        lease = self.leader.call("etcdserverpb.Lease/LeaseGrant", token, TTL=60).ID
        token = self.log_in(self.leader, "eve", "old")  # a slow write can outlast a token
        watch = self.watch(self.leader, b"k", token)
        keeper = self.keep_alive(self.leader, lease, token)
        time.sleep(TTL_SECONDS + 0.5)
        with self.assertRaisesRegex(Refused, "invalid auth token"):
            self.leader.call("etcdserverpb.KV/Range", token, key=b"k")
        keeper.send(ID=lease)
        self.assertGreater(keeper.read(LIMIT_SECONDS).TTL, 0)
        watch.send(create_request={"key": b"more"})
        self.assertFalse(watch.read(LIMIT_SECONDS).canceled)
        self.as_root("etcdserverpb.KV/Put", key=b"more", value=b"v")
        self.assertEqual(watch.read(LIMIT_SECONDS).events[0].kv.value, b"v")


def openssl_ca(pki, *arguments):
    """Runs openssl ca with the CA of kvctl cert init and its certificate database."""
    subprocess.run(["openssl", "ca", "-config", os.path.join(pki, "ca.cnf"), "-cert",
                    os.path.join(pki, "ca.crt"), "-keyfile", os.path.join(pki, "ca.key"),
                    *arguments], check=True, capture_output=True, cwd=pki, timeout=30)


def publish_crl(pki):
    """Publishes the CRL of openssl_ca; the members load it within a second."""
    openssl_ca(pki, "-gencrl", "-out", "new.crl")
    os.rename(os.path.join(pki, "new.crl"), os.path.join(pki, "revoked.crl"))


def cluster_with_crl(name, size, option):
    """Its members use revoked.crl, which is empty at first."""
    cluster = secure.SecureCluster(name, size=size)
    with open(os.path.join(cluster.pki, "ca.cnf"), "w", encoding="ascii") as file:
        file.write("[ca]\ndefault_ca=d\n[d]\ndatabase=index\ncrlnumber=number\n"
                   "default_md=sha256\ndefault_crl_days=30\n")
    with open(os.path.join(cluster.pki, "index"), "w", encoding="ascii"):
        pass
    with open(os.path.join(cluster.pki, "number"), "w", encoding="ascii") as file:
        file.write("01\n")
    publish_crl(cluster.pki)
    cluster.extra[option] = os.path.join(cluster.pki, "revoked.crl")
    return cluster


@unittest.skipUnless(is_kvd(), "etcd does not cancel it")
class MemberCertificates(unittest.TestCase):
    def test_a_member_with_a_revoked_certificate_is_isolated(self):
        with cluster_with_crl("rights-peers", 3, "--peer-crl-file") as cluster:
            cluster.start_and_wait()
            lost, *others = cluster.members
            lost.client.put(b"k", b"one")
            openssl_ca(cluster.pki, "-revoke", lost.name + ".crt")
            publish_crl(cluster.pki)
            for member in others:
                eventually("it ends the connection",
                           lambda one=member: "certificate was revoked" in one.log_text())
                eventually("it serves", lambda one=member: one.client.put(b"k", b"two"))
            with self.assertRaises(Failed):
                lost.client.get(b"k")


@unittest.skipUnless(is_kvd(), "etcd does not cancel them")
class Certificates(unittest.TestCase):
    """The clients' certificate files are replaced, then the former certificate is revoked."""

    def setUp(self):
        self.cluster = cluster_with_crl("rights-tls", 1, "--client-crl-file")
        self.addCleanup(self.cluster.close)
        self.pki = self.cluster.pki
        self.cluster.start_and_wait()
        self.member = self.cluster.members[0]

    def take(self, name):
        """Makes the clients of the user app present the certificate of that name."""
        for end in (".crt", ".key"):
            shutil.copy(os.path.join(self.pki, name + end), os.path.join(self.pki, "new"))
            os.rename(os.path.join(self.pki, "new"), os.path.join(self.pki, "app" + end))

    def watch(self, program):
        path = os.path.join(self.pki, "app")
        process = subprocess.Popen(
            [program, "--endpoints", self.member.client_url, "--cacert",
             os.path.join(self.pki, "ca.crt"), "--cert", path + ".crt", "--key", path + ".key",
             "watch", "k"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True,
            env=dict(environment(), ETCDCTL_API="3"))
        self.addCleanup(process.stdout.close)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def expect(self, watches, value):
        """Each watcher prints the event type, the key and the value, one per line."""
        for process in watches:
            self.assertEqual([process.stdout.readline().strip() for _ in range(3)],
                             ["PUT", "k", value], process.args[0])

    def test_watches_resume_with_a_new_certificate(self):
        for name in ("first", "second"):
            secure.cert("client", self.pki, name)
        self.take("first")
        old = secure.SecureClient(self.member.endpoint, self.pki, "first")
        self.addCleanup(old.close)
        watches = [self.watch(kvctl.KVCTL), self.watch("etcdctl")]
        eventually("they watch",
                   lambda: self.member.metric("etcd_debugging_mvcc_watcher_total") == 2)
        self.member.client.put(b"k", b"one")
        self.expect(watches, "one")
        old.get(b"k")

        self.take("second")
        openssl_ca(self.pki, "-revoke", "first.crt")
        # Read first: the member may close the connections as soon as the list is published.
        failures = self.member.metric("kvd_tls_failures_total")
        publish_crl(self.pki)
        eventually("three connections end",
                   lambda: self.member.metric("kvd_tls_failures_total") >= failures + 3)
        self.member.client.put(b"k", b"two")
        self.expect(watches, "two")
        with self.assertRaises(Failed):
            old.get(b"k")


if __name__ == "__main__":
    report.main()
