#!/usr/bin/env tests/tools/python
"""kvctl invite, login, cert list and cert revoke against a managed member."""

import json
import os
import socket
import ssl
import stat
import subprocess
import threading
import unittest
from typing import Any, Optional

from tests.harness import report
from tests.harness.cluster import Cluster, eventually
from tests.harness.logins import key_id, killed_at, listed, openssl, with_clock
from tests.harness.managed import ManagedCluster, Result, User, run
from tests.harness.secure import KVCTL, read

STAGE = 2
NEEDS = ["servers"]


class Impostor:
    """A TLS server that records what it receives after the handshake."""

    def __init__(self, chain: str, key: str, protocol: Optional[str]) -> None:
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(chain, key)
        if protocol:
            self.context.set_alpn_protocols([protocol])
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.listener.settimeout(60)
        self.url = "https://127.0.0.1:%d" % self.listener.getsockname()[1]
        self.received = b""
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def serve(self) -> None:
        with self.listener, self.listener.accept()[0] as plain:
            try:
                with self.context.wrap_socket(plain, server_side=True) as secure:
                    self.received = secure.recv(65536)
            except OSError:
                pass  # the client ended the handshake


class Login(unittest.TestCase):
    cluster: ManagedCluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = ManagedCluster("login", size=1)
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.cluster.start_and_wait()

    def fails(self, result: Result, code: int, text: str) -> None:
        self.assertEqual((result.returncode, result.stdout), (code, ""), result.stderr)
        self.assertIn(text, result.stderr)

    def invitations(self) -> dict[str, Any]:
        result = self.cluster.kvctl("invite", "--list", "-w", "json")
        return {item["id"]: item for item in json.loads(result.stdout)["invitations"]}

    def keys_of(self, user: str) -> list[str]:
        return [name for name, key in listed(self.cluster).items() if key.get("user") == user]

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_root_creates_no_configuration_directory_in_the_home_of_a_sudo_user(self) -> None:
        token = self.cluster.invite("--user", "sudoer")
        home = os.path.join(self.cluster.folder, "sudoer")
        os.mkdir(home)
        os.chown(home, 65534, 65534)
        environment = {"HOME": home, "SUDO_USER": "nobody"}
        self.fails(run([KVCTL, "login", token], environment, check=False), 3, "sudo -H")
        self.assertEqual(os.listdir(home), [])

        os.mkdir(home + "/.config")
        self.assertIn("warning: sudo has kept HOME",
                      run([KVCTL, "login", token], environment).stderr)

    def test_a_new_user_gets_a_context_and_the_commands_that_grant_access(self) -> None:
        invite = self.cluster.kvctl("invite", "--user", "app")
        self.assertRegex(invite.stdout, r"\Akvdt1_[\w-]+\n\Z")
        self.assertNotIn(invite.stdout.strip(), invite.stderr)
        user = self.cluster.new_user()
        user.kvctl("login", "-", stdin="\ufeffkvctl login '%s'\r\n" % invite.stdout.strip())
        self.fails(user.kvctl("put", "/app/a", "1", check=False), 1, "permission denied")
        for line in invite.stderr.splitlines():
            if line.startswith("  kvctl "):
                self.cluster.kvctl(*line.split()[1:])
        result = user.kvctl("put", "/app/a", "1")
        self.assertEqual((result.stdout, result.stderr), ("OK\n", ""))
        shown = json.loads(user.kvctl("context", "show", "-w", "json").stdout)
        self.assertEqual(shown["name"], "app")
        for path in (shown["cacert"], shown["cert"], shown["key"]):
            self.assertEqual(stat.S_IMODE(os.stat(path).st_mode), 0o600)
        self.assertEqual(stat.S_IMODE(os.stat(os.path.dirname(shown["key"])).st_mode), 0o700)
        self.assertEqual(self.keys_of("app"), [key_id(user)])
        self.fails(user.kvctl("invite", check=False), 1, "permission denied")

    def test_each_bad_token_names_its_cause_and_leaves_nothing(self) -> None:
        used, revoked = (self.cluster.invite("--user", "bad") for _ in range(2))
        expiring = json.loads(
            self.cluster.kvctl("invite", "--user", "bad", "--ttl", "1s", "-w", "json").stdout)
        self.cluster.new_user().kvctl("login", used)
        self.cluster.kvctl("invite", "--revoke", revoked)
        self.fails(self.cluster.kvctl("invite", "--revoke", used, check=False), 1, "been used")
        self.fails(self.cluster.kvctl("invite", "--revoke", revoked, check=False), 4, "no such")
        user = self.cluster.new_user()
        mistyped = used[:50] + ("A" if used[50] != "A" else "B") + used[51:]
        eventually("expiry", lambda: self.invitations()[expiring["id"]]["state"] == "expired",
                   pause=0.2)
        for token, code, cause in (
                (used, 1, "already been used"), (revoked, 1, "revoked"),
                (expiring["token"], 1, "expired"), (used[:-9], 3, "truncated"),
                (mistyped, 3, "mistyped"), (used[7:], 3, "not a token"),
                (self.cluster.invite(), 3, "kvd join")):
            result = user.kvctl("login", token, check=False)
            self.fails(result, code, cause)
            self.assertNotIn(token[60:80], result.stderr)
        self.assertEqual(os.listdir(user.dir), [])
        for arguments in ([used], ["login", "--force=" + used], ["context", "show", used]):
            self.assertNotIn(used[20:40], user.kvctl(*arguments, check=False).stderr)
        self.assertNotIn(used, self.cluster.members[0].log_text())

    def test_a_conflict_or_skewed_clock_does_not_use_up_the_token(self) -> None:
        user = self.cluster.login("first")
        directory = os.path.dirname(user.credentials()["key"])
        user.kvctl("context", "set", "second", "--endpoints", self.cluster.members[0].endpoint)
        token = self.cluster.invite("--user", "second")
        before = read(user.contexts_file), key_id(user)
        self.fails(user.kvctl("login", token, check=False), 4, "already exists")
        self.fails(user.kvctl("login", token, "--name", "first", check=False), 4, "another user")
        self.fails(user.kvctl("login", token, "--name", "x", "--dir", directory, check=False),
                   4, "another user")
        self.fails(user.kvctl("login", token, "--name", "..", check=False), 3, "dot")
        self.fails(with_clock("+400d", user, "login", token, "--force"), 1, "ahead of")
        self.fails(with_clock("-2h", user, "login", token, "--force"), 1, "behind")
        self.assertEqual((read(user.contexts_file), key_id(user)), before)
        self.assertEqual(self.keys_of("second"), [])
        self.assertIn("kvctl context use second", user.kvctl("login", token, "--force").stderr)
        user.kvctl("--context", "second", "member", "list")

    def test_a_login_neither_abandons_nor_takes_over_an_applications_files(self) -> None:
        user = self.cluster.new_user()
        files = os.path.join(user.dir, "files")
        key = os.path.join(files, "client.key")
        user.kvctl("login", self.cluster.invite("--user", "web"), "--dir", files)
        for options in ((), ("--force",), ("--name", "web")):
            old = key_id(user)
            login = ("login", self.cluster.invite("--user", "web"), *options)
            self.assertIn("cert revoke " + old[:16], user.kvctl(*login).stderr)
            user.kvctl(*login)  # as after an interruption
            self.assertEqual(user.credentials()["key"], key)
        self.assertEqual(len(self.keys_of("web")), 4)

        before = read(key)
        user.kvctl("context", "set", "web", "--endpoints", "https://127.0.0.1:1")
        token = self.cluster.invite("--user", "web")  # as of a test copy with the same CA
        self.fails(user.kvctl("login", token, "--force", check=False), 4, "--dir " + files)
        self.assertEqual(read(key), before)
        user.kvctl("login", token, "--force", "--dir", files)

        before = read(key)
        moved = user.kvctl("login", self.cluster.invite("--user", "db"), "--name", "web", "--force")
        self.assertIn("warning: the files in " + files, moved.stderr)
        self.assertEqual(read(key), before)

    def test_a_login_can_be_killed_at_each_step(self) -> None:
        """Each new token also replaces the key of the previous round. LONG=1 adds rounds that
        start without a context."""
        for fresh in (True, False) if os.environ.get("LONG") else (False,):
            name = "killed-%s" % fresh
            user = self.cluster.login(name)
            step, killed = 0, True
            while killed:
                step += 1
                user = self.cluster.new_user() if fresh else user
                token = self.cluster.invite("--user", name)
                killed = killed_at(step, user, "login", token)
                user.kvctl("login", token)
                user.kvctl("member", "list")
                self.assertEqual(len(self.keys_of(name)), step + 1)
                self.assertEqual(sorted(os.listdir(os.path.dirname(user.credentials()["key"]))),
                                 ["ca.crt", "client.crt", "client.key", "renewal.json"])
            self.assertGreater(step, 10)

    def test_only_a_member_of_the_pinned_ca_receives_anything(self) -> None:
        trust = self.cluster.members[0].trust_dir
        token = self.cluster.invite("--user", "pinned")
        user = self.cluster.new_user()
        other = os.path.join(user.dir, "other")
        user.kvctl("cert", "init", other)

        def meet(signer: str, usage: str, ca: str, protocol: Optional[str]) -> tuple[bytes, str]:
            chain, key = os.path.join(user.dir, "chain"), os.path.join(other, "m1.key")
            leaf = openssl("req", "-x509", "-config", os.devnull, "-key", key, "-subj", "/CN=m1",
                           "-CA", signer + "/ca.crt", "-CAkey", signer + "/ca.key",
                           "-addext", "subjectAltName=IP:127.0.0.1",
                           *(["-addext", "extendedKeyUsage=" + usage] if usage else []))
            with open(chain, "wb") as file:
                file.write(leaf + read(ca + "/ca.crt"))
            server = Impostor(chain, key, protocol)
            with subprocess.Popen([KVCTL, "login", token, "--endpoints", server.url], text=True,
                                  env=user.environment, stderr=subprocess.PIPE) as login:
                server.thread.join()
                if server.received:
                    login.kill()
                return server.received, login.communicate()[1]

        self.assertIn(b"HTTP/2.0", meet(trust, "serverAuth", trust, "kvd-enroll")[0])
        for signer, usage, ca, protocol, cause in (
                (other, "serverAuth", other, "kvd-enroll", "another CA"),
                (other, "serverAuth", trust, "kvd-enroll", "another CA"),
                (trust, "clientAuth", trust, "kvd-enroll", "not a member's"),
                (trust, "", trust, "kvd-enroll", "not a member's"),
                (trust, "serverAuth", trust, None, "does not accept enrollment")):
            received, error = meet(signer, usage, ca, protocol)
            self.assertEqual(received, b"", cause)
            self.assertIn(cause, error)
        user.kvctl("login", token)

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_root_follows_no_link_of_an_application_to_other_files(self) -> None:
        user = self.cluster.new_user()
        home, private = os.path.join(user.dir, "home"), os.path.join(user.dir, "private.key")
        files = os.path.join(home, "files")
        os.makedirs(files)
        for path in (home, files):
            os.chown(path, 12345, -1)
        openssl("genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256",
                "-out", private)
        invite = json.loads(self.cluster.kvctl("invite", "--user", "linked", "-w", "json").stdout)
        login = ("login", invite["token"], "--dir", files)
        pending = os.path.join(files, ".login-%s.key" % invite["id"][:16])
        os.symlink(private, pending)
        self.assertIn("symbolic link", user.kvctl(*login, check=False).stderr)
        self.assertEqual(os.listdir(files), [os.path.basename(pending)])
        os.remove(pending)
        user.kvctl(*login)

        os.rename(files, files + "-moved")
        os.symlink(files + "-moved", files)
        user.kvctl("cert", "renew")  # the link leads to the application's own files
        os.remove(files)
        os.symlink(os.path.dirname(self.cluster.members[0].credentials()["key"]), files)
        self.fails(user.kvctl("cert", "renew", check=False), 1, "symbolic link")

    def test_a_token_leaves_the_process_list(self) -> None:
        token = self.cluster.invite("--user", "hidden")
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(60)
            url = "https://127.0.0.1:%d" % listener.getsockname()[1]
            with subprocess.Popen([KVCTL, "login", token, "--endpoints", url],
                                  env=self.cluster.new_user().environment) as login:
                with listener.accept()[0]:
                    arguments = read("/proc/%d/cmdline" % login.pid)
                    login.kill()
        self.assertIn(b"login", arguments)
        self.assertNotIn(token[20:].encode(), arguments)

    def test_revoked_keys_stay_revoked(self) -> None:
        first, second = self.cluster.login("gone"), self.cluster.login("gone")
        unused = self.cluster.invite("--user", "gone")
        old = key_id(first)
        self.cluster.kvctl("cert", "revoke", old[:16])
        self.fails(first.kvctl("member", "list", check=False), 1, "revoked")
        self.fails(first.kvctl("cert", "renew", check=False), 1, "revoked")
        second.kvctl("member", "list")
        self.cluster.kvctl("cert", "revoke", "gone")
        self.assertEqual(self.keys_of("gone"), [])
        self.fails(first.kvctl("login", unused, check=False), 1, "revoked")
        first.kvctl("login", self.cluster.invite("--user", "gone"))
        self.assertNotIn(old, self.keys_of("gone"))
        first.kvctl("member", "list")
        unused = self.cluster.invite("--user", "system:node")
        self.assertIn("invitation", self.cluster.kvctl("cert", "revoke", "system:node").stdout)
        self.fails(second.kvctl("login", unused, check=False), 1, "revoked")
        for name, code, text in (("nobody", 4, "neither"), ("m1", 1, "member remove")):
            self.fails(self.cluster.kvctl("cert", "revoke", name, check=False), code, text)

    def test_a_member_recreates_its_administrator(self) -> None:
        member = self.cluster.members[0]
        old = key_id(member)
        self.fails(member.kvctl("cert", "revoke", "root", check=False), 1, "lock you out")
        member.kvctl("cert", "revoke", "root", "--force")
        os.remove(member.contexts_file)
        member.kvctl("login")
        app = os.path.join(self.cluster.folder, "tokenless")
        os.mkdir(app, 0o700)
        self.fails(member.kvctl("login", "--dir", app, check=False), 4, "no token was given")
        if os.geteuid() == 0:
            os.chown(app, 65534, 65534)
            for remedy in ("--name=app", "--force"):
                self.fails(member.kvctl("login", "--dir", app, remedy, check=False), 4,
                           "no token was given")
        self.assertEqual(os.listdir(app), [])
        self.assertEqual(self.keys_of("root"), [key_id(member)])
        self.assertNotEqual(key_id(member), old)
        self.fails(member.kvctl("login", "--trust-dir", member.data_dir, check=False), 3,
                   "no token was given")

    def test_wrong_options(self) -> None:
        for arguments in (["invite", "--list", "--user", "a"], ["invite", "--ttl", "0s"],
                          ["invite", "--ttl", "721h"], ["invite", "--user", "root:secret"],
                          ["invite", "--user", ""], ["cert", "rotate-ca", "--force"],
                          ["login", "a", "--trust-dir", "b"], ["cert", "renew", "--days", "1"]):
            self.fails(self.cluster.kvctl(*arguments, check=False), 128, "Error:")
        self.fails(self.cluster.kvctl("invite", "--replace", "m9", check=False), 4, "m9")

    def test_an_unmanaged_cluster_says_so_and_gets_no_user(self) -> None:
        with Cluster("login-unmanaged", size=1) as plain:
            endpoint = plain.start_and_wait().members[0].endpoint
            user = User(plain.folder)
            for command in (["invite", "--user", "app"], ["cert", "list"], ["cert", "rotate-ca"]):
                result = user.kvctl("--endpoints", endpoint, *command, check=False)
                self.assertEqual(result.returncode, 1)
                self.assertRegex(result.stderr, "cert adopt|cluster version 8")
            self.assertEqual(user.kvctl("--endpoints", endpoint, "user", "list").stdout, "")


if __name__ == "__main__":
    report.main()
