#!/usr/bin/env tests/tools/python
"""Users: the same etcdctl commands against kvd and against Debian's etcd give the same answers;
tokens are taken by every member."""

import concurrent.futures
import json
import os
import subprocess
import unittest

import etcd3
import grpc
from tests.harness import report
from tests.harness import secure  # before grpc is loaded
from tests.harness.cluster import ROOT, SERVER, Cluster, eventually, is_kvd, ReferenceEtcd
from tests.interop import etcdctl

STAGE = 2
NEEDS = ["servers"]

ETCD = ReferenceEtcd()
KVCTL = os.path.join(ROOT, "build", "kvctl")
QUICK = {"--bcrypt-cost": "4"}

ROOT_USER = ["--user", "root:toor-secret"]
ALICE = ["--user", "alice:alice-secret"]
BOB = ["--user", "bob:bob-secret"]
NEW_ALICE = ["--user", "alice:changed-secret"]

# From an empty store on, one after the other; a pair is a command and its standard input.
COMMANDS = [
    ["auth", "enable"],
    ["user", "add", "root:toor-secret"],
    ["user", "add", "root:again"],
    ["auth", "enable"],
    ["user", "grant-role", "root", "root"],
    ["role", "add", "root"],
    ["role", "get", "root"],
    ["user", "add", "alice:alice-secret"],
    (["user", "add", "bob", "--interactive=false"], b"bob-secret\n"),
    ["user", "add", "carol", "--no-password"],
    ["user", "list"],
    ["user", "get", "nobody"],
    ["role", "add", "readers"],
    ["role", "add", "readers"],
    ["role", "add", "writers"],
    ["role", "list"],
    ["role", "get", "nothing"],
    ["role", "grant-permission", "readers", "read", "/app/", "--prefix"],
    ["role", "grant-permission", "readers", "read", "/one"],
    ["role", "grant-permission", "writers", "readwrite", "/app/a", "/app/m"],
    ["role", "grant-permission", "writers", "write", "/app/m", "/app/z"],
    ["role", "grant-permission", "writers", "read", "/log/", "--from-key"],
    ["role", "grant-permission", "nothing", "read", "/one"],
    ["role", "get", "readers"],
    ["role", "get", "writers", "-w", "json"],
    ["role", "revoke-permission", "readers", "/two"],
    ["user", "grant-role", "alice", "readers"],
    ["user", "grant-role", "alice", "readers"],
    ["user", "grant-role", "alice", "nothing"],
    ["user", "grant-role", "nobody", "readers"],
    ["user", "grant-role", "bob", "writers"],
    ["user", "revoke-role", "alice", "writers"],
    ["user", "get", "alice"],
    ["user", "get", "alice", "--detail"],
    ["user", "get", "bob", "-w", "json"],
    ["put", "/app/b", "1"],
    ["put", "/app/p", "2"],
    ["put", "/one", "3"],
    ["put", "/secret", "4"],
    ALICE + ["get", "/one"],
    ["auth", "enable"],
    ["get", "/one"],
    ["put", "/one", "1"],
    ["--user", "alice:wrong", "get", "/one"],
    ["--user", "nobody:wrong", "get", "/one"],
    ["--user", "carol:any", "get", "/one"],
    ALICE + ["get", "/one"],
    ALICE + ["get", "/app/", "--prefix"],
    ALICE + ["get", "/app/b", "/app/c"],
    ALICE + ["get", "/", "--prefix"],
    ALICE + ["get", "/secret"],
    ALICE + ["get", "/secret", "--consistency=s"],
    ALICE + ["put", "/one", "x"],
    ALICE + ["del", "/app/", "--prefix"],
    ALICE + ["user", "get", "alice"],
    ALICE + ["user", "get", "bob"],
    ALICE + ["role", "get", "readers"],
    ALICE + ["role", "get", "writers"],
    ALICE + ["user", "list"],
    ALICE + ["role", "add", "mine"],
    ALICE + ["user", "grant-role", "alice", "root"],
    ALICE + ["auth", "disable"],
    (ALICE + ["txn"], b"\n\nget /one\nget /app/b\n\n"),
    (ALICE + ["txn"], b"\n\nget /one\nput /one 2\n\n"),
    (ALICE + ["txn"], b'value("/secret") = "4"\n\nget /one\n\n\n'),
    BOB + ["put", "/app/b", "9"],
    BOB + ["put", "/app/p", "9"],
    BOB + ["put", "/app/b", "8", "--prev-kv"],
    BOB + ["put", "/app/p", "8", "--prev-kv"],
    BOB + ["put", "/app/z", "9"],
    BOB + ["get", "/app/b"],
    BOB + ["get", "/app/p"],
    BOB + ["get", "/x", "--from-key"],
    BOB + ["get", "/a", "--from-key"],
    BOB + ["del", "/app/a", "/app/z"],
    BOB + ["del", "/app/a", "/app/zz"],
    (BOB + ["txn"], b"\n\nput /app/c 1\n\nput /app/zz 1\n\n"),
    ROOT_USER + ["get", "/", "--prefix", "-w", "json"],
    ROOT_USER + ["user", "delete", "root"],
    ROOT_USER + ["role", "delete", "root"],
    ROOT_USER + ["user", "revoke-role", "root", "root"],
    (ROOT_USER + ["user", "passwd", "alice", "--interactive=false"], b"changed-secret\n"),
    ALICE + ["get", "/one"],
    NEW_ALICE + ["get", "/one"],
    ROOT_USER + ["role", "revoke-permission", "readers", "/one"],
    NEW_ALICE + ["get", "/one"],
    ROOT_USER + ["role", "delete", "readers"],
    NEW_ALICE + ["get", "/app/b"],
    NEW_ALICE + ["user", "get", "alice"],
    ROOT_USER + ["user", "delete", "alice"],
    NEW_ALICE + ["get", "/app/b"],
    ROOT_USER + ["user", "list"],
    ROOT_USER + ["auth", "disable"],
    ["get", "/secret"],
    ["user", "list"],
]


def line_of(command):
    return (command, b"") if isinstance(command, list) else command


class Same(unittest.TestCase):
    maxDiff = None

    def test_etcdctl_sees_no_difference(self):
        with Cluster("auth-kvd", size=1, options=QUICK) as ours, \
                Cluster("auth-etcd", size=1, options=QUICK, server=ETCD) as theirs:
            for cluster in (ours, theirs):
                cluster.start()
            for cluster in (ours, theirs):
                cluster.wait_ready()
            with concurrent.futures.ThreadPoolExecutor(2) as pool:
                for command in COMMANDS:
                    arguments, stdin = line_of(command)
                    answers = list(pool.map(
                        lambda cluster, a=arguments, s=stdin: etcdctl.run(
                            cluster.members[0].endpoint, a, s).comparable(), (ours, theirs)))
                    self.assertEqual(answers[0], answers[1], " ".join(arguments))


@unittest.skipUnless(is_kvd(), "kvctl's and kvd's own promises")
class Members(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("auth-three", options=QUICK)
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.start_and_wait()
        for words in (["user", "add", "root:toor-secret"], ["user", "grant-role", "root", "root"],
                      ["user", "add", "alice:alice-secret"], ["role", "add", "readers"],
                      ["role", "grant-permission", "readers", "read", "/app/", "--prefix"],
                      ["user", "grant-role", "alice", "readers"], ["auth", "enable"]):
            cls.kvctl(cls.cluster.members, *words)

    @classmethod
    def kvctl(cls, members, *words, code=0, user=None, typed=None):
        command = [KVCTL, "--endpoints", ",".join(member.endpoint for member in members)]
        command += ["--user", user] if user else []
        ended = subprocess.run(command + list(words), input=typed, capture_output=True,
                               timeout=30, check=False)
        assert ended.returncode == code, "%s: %s" % (words, ended.stderr)
        return ended.stdout

    @staticmethod
    def serves(member):
        try:
            return member.page("/readyz").startswith("ok")
        except OSError:
            return False

    def test_a_token_of_one_member_is_taken_at_once_by_the_others(self):
        from etcd3 import etcdrpc  # pylint: disable=import-outside-toplevel
        for _ in range(20):
            for issuer in self.cluster.members:
                token = issuer.client.call("Auth/Authenticate", etcdrpc.AuthenticateRequest(
                    name="alice", password="alice-secret")).token
                self.assertRegex(token, r"^[A-Za-z]{16}\.\d+$")
                for member in self.cluster.members:
                    read = member.client.channel.unary_unary(
                        "/etcdserverpb.KV/Range", etcdrpc.RangeRequest.SerializeToString,
                        etcdrpc.RangeResponse.FromString)
                    read(etcdrpc.RangeRequest(key=b"/app/x", serializable=True), timeout=5,
                         metadata=(("token", token),))

    def test_users_outlive_a_restart_and_clients_sign_in_anew(self):
        member = self.cluster.members[1]
        first = json.loads(self.kvctl([member], "put", "/app/first", "0", "-w", "json",
                                      user="root:toor-secret"))["header"]["revision"]
        command = [KVCTL, "--endpoints", member.endpoint, "--user", "alice:alice-secret", "watch",
                   "/app/", "--prefix", "--rev", str(first)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as watch:
            self.assertEqual([watch.stdout.readline() for _ in range(3)],
                             [b"PUT\n", b"/app/first\n", b"0\n"])
            self.kvctl([member], "get", "/app/x", user="alice:alice-secret")
            self.kvctl([member], "get", "/app/x", code=1)
            member.kill()
            self.cluster.start(member)
            eventually("it answers", lambda: self.serves(member))
            self.kvctl([member], "put", "/app/x", "1", user="root:toor-secret")
            self.assertEqual([watch.stdout.readline() for _ in range(2)], [b"PUT\n", b"/app/x\n"])
            watch.kill()
        self.kvctl([member], "get", "/app/x", user="alice:wrong", code=1)
        self.assertEqual(self.kvctl([member], "get", "/app/x", user="alice:alice-secret"),
                         b"/app/x\n1\n")

    def test_changes_are_known_by_their_users(self):
        members = self.cluster.members
        self.kvctl(members, "put", "/app/whose", "a\nb", user="root:toor-secret")
        self.kvctl(members, "log", "/other", user="alice:alice-secret", code=1)
        self.assertRegex(self.kvctl(members, "log", "/app/whose", user="alice:alice-secret"),
                         rb"^\d+  [-0-9]+ [:0-9]+  root@127\.0\.0\.1  PUT     /app/whose\n$")
        self.assertEqual(self.kvctl(members, "blame", "/app/whose", user="alice:alice-secret")
                         .count(b"root@127.0.0.1"), 2)

    def test_a_watch_ends_when_its_permission_is_taken_away(self):
        error = self.end_watch("dave", "user", "revoke-role", "dave", "readers")
        self.assertIn(b"permission denied", error)

    def test_a_watch_ends_when_its_user_gets_another_password(self):
        error = self.end_watch("erin", "user", "passwd", "erin", "--interactive=false")
        self.assertIn(b"authentication failed", error)

    def end_watch(self, user, *how):
        """What somebody hears who may not go on watching."""
        root = "root:toor-secret"
        members = self.cluster.members
        self.kvctl(members, "user", "add", user + ":old", user=root)
        self.kvctl(members, "user", "grant-role", user, "readers", user=root)
        command = [KVCTL, "--endpoints", members[2].endpoint, "--user", user + ":old",
                   "watch", "/app/" + user, "--rev", "1"]
        self.kvctl(members, "put", "/app/" + user, "before", user=root)
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as watch:
            self.assertEqual([watch.stdout.readline() for _ in range(3)],
                             [b"PUT\n", b"/app/%s\n" % user.encode(), b"before\n"])
            self.kvctl(members, *how, user=root, typed=b"new\n")
            self.kvctl(members, "put", "/app/" + user, "after", user=root)
            out, error = watch.communicate(timeout=20)
        self.assertEqual((out, watch.returncode), (b"", 1))
        return error

    def test_a_wrong_password_is_tried_once(self):
        endpoints = ",".join(member.endpoint for member in self.cluster.members)
        command = [KVCTL, "--endpoints", endpoints, "--user", "alice:wrong", "get", "x"]
        ended = subprocess.run(command, capture_output=True, timeout=30, check=False)
        self.assertEqual(ended.returncode, 1)
        self.assertEqual(ended.stderr.count(b"authentication failed"), 1, ended.stderr)

    def test_a_grant_can_be_tried(self):
        root = "root:toor-secret"
        check = ("auth", "check", "alice")
        self.assertIn(b"by role readers: [/app/, /app0) (prefix /app/)", self.kvctl(
            self.cluster.members, *check, "get", "/app/x", user=root))
        self.kvctl(self.cluster.members, *check, "put", "/app/x", user=root, code=4)
        self.kvctl(self.cluster.members, *check, "get", "/", "--prefix", user=root, code=4)


@unittest.skipUnless(is_kvd(), "kvctl makes the certificates")
class Certificates(unittest.TestCase):
    """With --client-cert-auth the common name is the user, where no token is shown. Those that
    are shown are signed ones."""

    def test_a_certificate_is_as_good_as_a_password(self):
        from etcd3 import etcdrpc  # pylint: disable=import-outside-toplevel
        with secure.SecureCluster("auth-certificates", size=1, options=QUICK) as cluster:
            cluster.members[0].variables = {
                "KVD_CLIENT_CERT_AUTH": "true",
                "KVD_AUTH_TOKEN": "jwt,sign-method=ES256,priv-key=" +
                                  os.path.join(cluster.pki, "m1.key")}
            for name in ("alice", "mallory"):
                secure.cert("client", cluster.pki, name)
            cluster.start_and_wait()
            for words in (["user", "add", "root", "--no-password"],
                          ["user", "grant-role", "root", "root"],
                          ["user", "add", "alice", "--no-password"], ["role", "add", "readers"],
                          ["user", "add", "bob:bob-secret"],
                          ["role", "grant-permission", "readers", "read", "/app/", "--prefix"],
                          ["user", "grant-role", "alice", "readers"],
                          ["user", "add", "carol:carol-secret"],
                          ["user", "grant-role", "carol", "readers"], ["auth", "enable"],
                          ["put", "/app/x", "1"]):
                self.tool(cluster, "kvctl", "root", *words)
            for tool in ("kvctl", "etcdctl"):
                self.tool(cluster, tool, "alice", "get", "/app/x")
                self.tool(cluster, tool, "alice", "put", "/app/x", "2", refused="permission denied")
                self.tool(cluster, tool, "alice", "get", "/app/x", user="bob:bob-secret",
                          refused="permission denied")
                self.tool(cluster, tool, "alice", "user", "list", refused="permission denied")
                self.tool(cluster, tool, "mallory", "get", "/app/x", refused="permission denied")
                self.tool(cluster, tool, "mallory", "member", "list", refused="permission denied")
                self.tool(cluster, tool, "mallory", "user", "get", "bob", user="bob:bob-secret")
                self.tool(cluster, tool, "root", "user", "list")
            token = cluster.members[0].client.call("Auth/Authenticate", etcdrpc.AuthenticateRequest(
                name="bob", password="bob-secret")).token
            self.assertEqual(len(token.split(".")), 3, "header, payload and signature")
            self.python_signs_in_over_tls(cluster)
            audit = cluster.members[0].log_text()
            for who in ('"user":"alice"', '"user":"bob"'):
                self.assertIn(who + ',"certificate":"alice"', audit)
            self.assertIn('"member":"m1","certificate":"mallory"', audit)

    def python_signs_in_over_tls(self, cluster):
        files = {option: os.path.join(cluster.pki, name) for option, name in
                 (("ca_cert", "ca.crt"), ("cert_cert", "root.crt"), ("cert_key", "root.key"))}
        client = etcd3.client("127.0.0.1", cluster.members[0].client_port, timeout=10,
                              user="carol", password="carol-secret", **files)
        self.addCleanup(client.close)
        self.assertEqual(client.get("/app/x")[0], b"1")
        with self.assertRaises(grpc.RpcError) as raised:
            client.put("/app/x", "2")
        self.assertIn("permission denied", raised.exception.details())
        with self.assertRaises(Exception) as raised:
            etcd3.client("127.0.0.1", cluster.members[0].client_port, timeout=10,
                         user="carol", password="wrong", **files)
        self.assertIn("authentication failed", str(raised.exception))

    def tool(self, cluster, tool, certificate, *words, user=None, refused=None):
        command = [KVCTL if tool == "kvctl" else tool, "--endpoints",
                   cluster.members[0].client_url]
        for option, name in (("--cacert", "ca.crt"), ("--cert", certificate + ".crt"),
                             ("--key", certificate + ".key")):
            command += [option, os.path.join(cluster.pki, name)]
        command += ["--user", user] if user else []
        ended = subprocess.run(command + list(words), capture_output=True, timeout=30, check=False,
                               text=True, env=etcdctl.etcdctl_environment())
        if refused:
            self.assertNotEqual(ended.returncode, 0, words)
            self.assertIn(refused, ended.stderr)
        else:
            self.assertEqual(ended.returncode, 0, ended.stderr)


if __name__ == "__main__":
    report.main()
