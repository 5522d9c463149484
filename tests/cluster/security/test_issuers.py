#!/usr/bin/env tests/tools/python
"""OIDC tokens: how claims map to users, why invalid tokens are rejected, and rotation of keys and
tokens at run time."""

import hashlib
import hmac
import json
import os
import signal
import subprocess
import time
import unittest
import urllib.error
import urllib.request

from tests.harness import kvctl, provider, report
from tests.harness.cluster import SERVER, Cluster, environment, eventually, is_kvd
from tests.harness.local_console import LocalConsole

STAGE = 2
NEEDS = ["servers"]

SSO = "https://sso.example.com/realms/prod"
KUBERNETES = "https://kubernetes.default.svc.cluster.local"
FILE = """\ufeff# as people save it\r
- issuer: %s\r
  audience: [kvd, kvd-test]\r
  keys: sso.json\r
  user: preferred_username\r
  users:\r
    - {claim: realm_access.roles, value: kvd-admin, user: root}\r
\r
- issuer: %s\r
  audience: kvd\r
  keys: kubernetes.pem\r
  users:\r
    - claim: sub\r
      value: system:serviceaccount:shop:*\r
      user: shop\r
""" % (SSO, KUBERNETES)
ALICE = {"iss": SSO, "aud": ["account", "kvd"], "preferred_username": "alice"}


@unittest.skipUnless(is_kvd(), "etcd knows its own tokens alone")
class Issuers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("issuers", size=1, options={"--bcrypt-cost": "4"})
        cls.addClassCleanup(cls.cluster.close)
        folder = cls.cluster.folder
        cls.keys = [provider.Key(folder, "sso-" + method, method) for method in provider.KINDS]
        cls.pods = provider.Key(folder, "kubernetes", "RS256")
        cls.jwks = os.path.join(folder, "sso.json")
        provider.publish(cls.jwks, *cls.keys)
        issuers = os.path.join(folder, "issuers.yml")
        with open(issuers, "w", encoding="utf-8", newline="") as file:
            file.write(FILE)
        cls.cluster.extra = {"--bcrypt-cost": "4", "--token-issuers": issuers}
        cls.cluster.start_and_wait()
        cls.members = cls.cluster.members
        cls.shown = os.path.join(folder, "token")
        for words in (("user", "add", "root:root"), ("user", "grant-role", "root", "root"),
                      ("role", "add", "app"),
                      ("role", "grant-permission", "app", "readwrite", "/app/", "--prefix"),
                      ("user", "add", "alice", "--no-password"),
                      ("user", "grant-role", "alice", "app"),
                      ("user", "add", "shop", "--no-password"),
                      ("user", "grant-role", "shop", "app"),
                      ("auth", "enable", "--user", "root:root")):
            kvctl.must(cls.members, *words)

    def show(self, text):
        with open(self.shown + ".new", "w", encoding="ascii") as file:
            file.write(text + "\r\n")
        os.rename(self.shown + ".new", self.shown)

    def run_as(self, text, *words):
        self.show(text)
        return kvctl.run(self.members, "--token-file", self.shown, *words)

    def test_each_kind_of_key(self):
        for key in self.keys:
            done = self.run_as(provider.token(key, ALICE), "put", "/app/" + key.name, "v")
            self.assertEqual((done.returncode, done.stderr), (0, ""), key.name)
            done = self.run_as(provider.token(key, ALICE), "put", "/other", "v")
            self.assertIn("permission denied", done.stderr)
        who = kvctl.must(self.members, "--user", "root:root", "log", "--prefix", "/app/sso")
        self.assertIn("alice", who)

    def test_the_console_learns_the_user_of_a_token(self):
        kvctl.must(self.members, "--user", "root:root", "user", "add", "viewer", "--no-password")
        self.show(provider.token(self.keys[0], dict(ALICE, preferred_username="viewer")))
        with LocalConsole(environment(), "--endpoints", self.members[0].endpoint,
                          "--token-file", self.shown) as console:
            self.assertEqual(console.call("kvd/diagnosis/report")[1]["user"], "viewer")
            kvctl.must(self.members, "--user", "root:root", "user", "delete", "viewer")
            self.assertEqual(console.call("kvd/diagnosis/report")[0], 401)

    def test_claims_map_to_users(self):
        admin = dict(ALICE, preferred_username="bob", realm_access={"roles": ["x", "kvd-admin"]})
        done = self.run_as(provider.token(self.keys[0], admin), "user", "list")
        self.assertEqual(done.returncode, 0, done.stderr)
        pod = {"iss": KUBERNETES, "aud": ["kvd"], "sub": "system:serviceaccount:shop:web"}
        done = self.run_as(provider.token(self.pods, pod), "get", "/app/x")
        self.assertEqual(done.returncode, 0, done.stderr)

    def refused(self):
        """The number of rejected calls."""
        return self.members[0].metric("kvd_auth_refused_total")

    def test_rejections_give_the_reason(self):
        key, now = self.keys[0], time.time()
        good = provider.token(key, ALICE)
        header, claims, signature = good.split(".")
        text = "%s.%s" % (provider.b64(b'{"alg":"HS256"}'), claims)
        with open(key.public, "rb") as file:
            secret = file.read()
        by_public_key = hmac.new(secret, text.encode(), hashlib.sha256).digest()
        another = provider.Key(self.cluster.folder, "another", "RS256")
        impostor = provider.Key(self.cluster.folder, "impostor", "RS256")
        for shown, why in (
                (provider.token(key, dict(ALICE, iss="https://else.example")), "(iss)"),
                (provider.token(key, dict(ALICE, aud="account")), "(aud)"),
                (provider.token(key, {k: v for k, v in ALICE.items() if k != "aud"}), "(aud)"),
                (provider.token(another, ALICE), "(kid)"),
                (provider.token(impostor, ALICE, kid=key.name), "signature of the token is wrong"),
                (".".join((header, claims[:-4] + "AAAA", signature)), "invalid auth token"),
                (provider.token(key, ALICE, seconds=-1), "has expired"),
                (provider.token(key, dict(ALICE, exp=None)), "has expired"),
                (provider.token(key, dict(ALICE, nbf=now + 600)), "not valid yet"),
                (provider.token(key, dict(ALICE, preferred_username="root")), "makes no user"),
                (provider.token(key, dict(ALICE, preferred_username="")), "makes no user"),
                (provider.token(key, dict(ALICE, preferred_username="zoe")), "no user of that"),
                (text + "." + provider.b64(by_public_key), "(alg)"),
                (provider.b64(b'{"alg":"none"}') + "." + claims + ".", "(alg)"),
                ("nonsense", "invalid auth token")):
            before = self.refused()
            done = self.run_as(shown, "get", "/app/x")
            self.assertNotEqual(done.returncode, 0, why)
            self.assertGreater(self.refused(), before, why)
            self.assertIn(why, done.stderr)
            self.assertNotIn(shown, done.stderr + self.members[0].log_text())

    def test_keys_are_rotated(self):
        old, new = self.keys[0], provider.Key(self.cluster.folder, "next", "RS256")
        self.assertIn("(kid)", self.run_as(provider.token(new, ALICE), "get", "/app/x").stderr)
        shown = provider.token(old, ALICE)
        self.assertEqual(self.run_as(shown, "get", "/app/x").returncode, 0)
        self.addCleanup(provider.publish, self.jwks, *self.keys)
        provider.publish(self.jwks, new)
        eventually("the new key counts", lambda: self.run_as(
            provider.token(new, ALICE), "get", "/app/x").returncode == 0)
        self.assertIn("(kid)", self.run_as(shown, "get", "/app/x").stderr, "it was known")
        with open(self.jwks, "w", encoding="ascii") as file:
            file.write("{")
        self.members[0].process.send_signal(signal.SIGHUP)
        eventually("it is logged", lambda: "sso.json:1: no JSON" in self.members[0].log_text())
        self.assertEqual(self.run_as(provider.token(new, ALICE), "get", "/app/x").returncode, 0)

    def test_a_program_outlives_its_tokens(self):
        """One stream keeps the lease alive; later calls send the token that the file has by
        then."""
        def renewals():
            return self.members[0].metric("etcd_debugging_lease_renewed_total")

        expiry = int(time.time()) + 7
        self.show(provider.token(self.keys[1], dict(ALICE, exp=expiry)))
        command = kvctl.command(self.members, "--token-file", self.shown, "lock", "/app/lock",
                                "--ttl", "9", "--", "sh", "-c", "echo held; read line")
        with subprocess.Popen(command, env=environment(), stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE) as holder:
            self.assertEqual(holder.stdout.readline(), b"held\n")
            self.show(provider.token(self.keys[1], ALICE))
            eventually("the first token expires", lambda: time.time() > expiry)
            before = renewals()
            eventually("the lease is renewed", lambda: renewals() > before)
            self.assertEqual((holder.communicate(b"\n", 60)[1], holder.returncode), (b"", 0))

    def test_http(self):
        request = urllib.request.Request(
            self.members[0].client_url + "/v3/kv/range", data=b'{"key":"L2FwcC94"}',
            headers={"Authorization": "Bearer " + provider.token(self.keys[2], ALICE)})
        with urllib.request.urlopen(request, timeout=10) as answer:
            self.assertIn("header", json.load(answer))

    def test_a_wrong_file_is_explained(self):
        path = os.path.join(self.cluster.folder, "wrong.yml")
        issuer = "- issuer: a\n  audience: b\n  user: sub\n"
        for text, why in (
                ("issuer: a\n", "expected a list of issuers"),
                ("- issuer: a\n  audiense: b\n", "wrong.yml:2: audiense is not a valid field"),
                ("- issuer: a\n  user: sub\n", "audience is missing"),
                (issuer, "keys is missing"),
                (issuer + "  keys: none.json\n", "none.json: No such file"),
                (issuer + "  keys: %s\n" % self.pods.private, "contains a private key"),
                (issuer + "  keys: wrong.yml\n", "no signing key"),
                ("- issuer: [a\n", "invalid YAML")):
            with open(path, "w", encoding="ascii") as file:
                file.write(text)
            done = subprocess.run([SERVER, "--check-config", "--token-issuers", path], timeout=30,
                                  capture_output=True, text=True, env=environment(), check=False)
            self.assertEqual(done.returncode, 2, text)
            self.assertIn(why, done.stderr)


if __name__ == "__main__":
    report.main()
