#!/usr/bin/env tests/tools/python
"""On a cluster with managed certificates, each printed remedy works when followed exactly."""

import json
import os
import shutil
import subprocess
import unittest
from typing import Any

from tests.harness import report
from tests.harness.cluster import eventually, is_kvd
from tests.harness.logins import WAIT, shorten
from tests.harness.managed import ManagedCluster, ManagedMember, Result, User, run
from tests.harness.process import Running
from tests.harness.secure import KVCTL, read

STAGE = 2
NEEDS = ["servers"]

READY = '"event":"ready"'


def advice(user: User, kind: str, *options: str) -> str:
    def find() -> str:
        result = json.loads(user.kvctl("doctor", "-w", "json", *options, check=False).stdout)
        return " ".join(finding["advice"] for finding in result["findings"] + result["warnings"]
                        if finding["kind"] == kind)

    return str(eventually(kind, find))


@unittest.skipUnless(is_kvd(), "SERVER is not kvd")
class ManagedRemedies(unittest.TestCase):
    def start(self, size: int) -> ManagedCluster:
        cluster = ManagedCluster(self.id().rsplit(".", 1)[1][5:25], size=size)
        self.addCleanup(cluster.__exit__, None, None, None)
        return cluster.start_and_wait()

    def fails(self, result: Result, pattern: str) -> None:
        self.assertNotEqual(result.returncode, 0, result.stdout)
        self.assertRegex(result.stderr, pattern)

    def join(self, cluster: ManagedCluster, member: ManagedMember, token: str) -> None:
        cluster.enroll(member, token)
        cluster.start(member)
        cluster.wait_voter(member)
        self.assertEqual(list(json.loads(read(member.contexts_file))["contexts"]), ["kvd"])
        member.kvctl("cert", "renew")

    def test_quorum_loss(self) -> None:
        cluster = self.start(2)
        m1, m2 = cluster.members
        self.assertIn("kvctl invite and kvd join", advice(m1, "two-voters"))
        self.assertIn("kvctl invite --replace", m1.kvctl("member", "survivors").stdout)
        user = cluster.login("app")
        m2.kill()
        eventually("no leader", lambda: m1.client.status().leader == 0)

        expired = shorten(user, m1)

        def renews_but_fails() -> bool:
            result = user.kvctl("cert", "renew", "--command-timeout", "1s", check=False)
            self.assertNotEqual(result.returncode, 0)
            return bool(read(user.credentials()["cert"]) != expired)

        eventually("a renewal without a quorum", renews_but_fails)

        survivors = ("member", "survivors", "--endpoints", m1.client_url + "," + m2.client_url)
        self.fails(m1.kvctl(*survivors, check=False), "add --context kvd")
        self.fails(run([KVCTL, "get", "k"], {**m1.environment, "ETCDCTL_ENDPOINTS": m1.client_url},
                       check=False), "With ETCDCTL_ENDPOINTS, the current context")
        steps = m1.kvctl(*survivors, "--context", "kvd").stdout
        self.assertNotIn("member add", steps)
        self.assertNotIn("--force-new-cluster", steps)
        self.assertRegex(steps, "(?s)kvd init --from-survivor.*kvd join")
        m1.kvctl("snapshot", "save", os.path.join(cluster.folder, "survivor.db"),
                 "--context", "kvd", "--endpoints", m1.client_url)
        self.assertEqual(m1.terminate(), 0)
        subprocess.run([m1.server, "--config-file", m1.config_file, "--force-new-cluster"],
                       env=m1.environment, capture_output=True, check=True)
        cluster.start(m1)
        cluster.wait_ready(m1)
        self.join(cluster, m2, cluster.invite())
        m1.kvctl("cert", "rotate-ca", *WAIT)

    def test_a_rotation_skips_a_member_and_a_user(self) -> None:
        cluster = self.start(3)
        user, token = cluster.login("root"), cluster.invite("--user", "root")
        skipped: Any = cluster.followers()[-1]
        user.kvctl("cert", "renew")
        skipped.kill()
        admin = cluster.running()[0]

        def rotated() -> bool:
            admin.kvctl("cert", "rotate-ca", "--finish", "--force", "--wait", "1s", check=False)
            return bool(json.loads(
                admin.kvctl("cert", "list", "-w", "json").stdout)["phase"] == "stable")

        eventually("the rotation starts", lambda: "new CA:\n  member %s\nError" % skipped.name in
                   admin.kvctl("cert", "rotate-ca", "--wait", "5s", check=False).stderr)
        eventually("the rotation ends", rotated)
        admin.kvctl("cert", "renew")
        cluster.start(skipped)
        self.assertIn("kvctl login again", advice(user, "no-leader"))
        self.assertIn("kvctl login again", advice(user, "tls-refused"))
        self.assertIn("kvctl invite --replace", advice(admin, "tls-refused"))
        for command, remedy in ((["cert", "renew"], "kvctl login again"),
                                (["get", "a"], "kvctl login again"),
                                (["member", "survivors"], "kvctl login again"),
                                (["login", token], "get a new token")):
            def advises(words: list[str] = command, text: str = remedy) -> bool:
                result = user.kvctl(*words, "--command-timeout", "1s", check=False)
                self.assertNotEqual(result.returncode, 0)
                return text in result.stderr

            eventually("the remedy for " + command[0], advises)
        user.kvctl("login", admin.kvctl("invite", "--user", "root").stdout.strip())
        user.kvctl("put", "a", "b")

        eventually("the member's remedy", lambda: "kvd join on its" in skipped.log_text())
        skipped.kill()
        self.join(cluster, skipped, admin.kvctl("invite", "--replace", skipped.name).stdout.strip())

    def test_a_member_with_certificate_files_but_no_trust_directory(self) -> None:
        """Like an adopted member that has lost its data directory after a rotation."""
        cluster, other = self.start(1), ManagedCluster("managed-remedies-other", size=1)
        self.addCleanup(other.__exit__, None, None, None)
        other.init()
        m1, member, files = cluster.members[0], cluster.new_member(), other.members[0].trust_dir
        member.start({
            "--name": member.name, "--data-dir": member.data_dir,
            "--initial-cluster-state": "existing",
            "--listen-client-urls": "http://" + member.endpoint,
            "--listen-peer-urls": member.peer_url,
            "--initial-advertise-peer-urls": member.peer_url,
            "--initial-cluster": "m1=%s,m2=%s" % (m1.peer_url, member.peer_url),
            "--peer-cert-file": files + "/member.crt", "--peer-key-file": files + "/member.key",
            "--peer-trusted-ca-file": files + "/ca.crt"})
        eventually("the remedy", lambda: "kvctl invite --replace" in member.log_text())

    def test_a_join_keeps_a_context_from_a_token(self) -> None:
        cluster = self.start(1)
        member = cluster.new_member()
        cluster.enroll(member, cluster.invite())
        member.kvctl("login", cluster.invite("--user", "root"), "--name", "kvd")
        shutil.rmtree(member.trust_dir)
        os.remove(member.config_file)
        key = read(member.credentials()["key"])
        token = cluster.invite("--replace", cluster.kvctl("member", "list").stdout.split(
            ", unstarted")[0].split()[-1])
        self.assertIn("kvctl context use kvd-2", cluster.enroll(member, token).stdout)
        self.assertEqual(read(member.credentials()["key"]), key)

    def test_a_host_that_cannot_reconnect_says_why_once(self) -> None:
        cluster = self.start(1)
        m1, absent = cluster.members[0], cluster.new_member()
        backup = os.path.join(cluster.folder, "backup.db")
        m1.kvctl("put", "/app/a", "1")
        m1.kvctl("snapshot", "save", backup)
        user = cluster.login("root")  # the backup lacks its key
        host = self.enterContext(Running(
            [KVCTL, "reload", "--context", "root", "--endpoints",
             m1.client_url + "," + absent.client_url, "--debug", "--prefix", "/app", "--into",
             os.path.join(user.dir, "conf"), "--", "sh", "-c", "echo up; exec sleep 900"],
            user.environment))
        host.wait_line("up")

        def count(start: str, text: str) -> int:
            return sum(line.startswith(start) and text in line for line in host.errors)

        m1.kill()
        m1.set_up("init", "--from", backup)
        cluster.start(m1)
        eventually("the reason", lambda: count("Cannot reconnect", "kvctl login"))
        tries = count("debug", "not listed")
        eventually("more attempts", lambda: count("debug", "not listed") > tries + 2)
        self.assertEqual(count("Cannot reconnect", ""), 1)

        connections = count("debug", ": connected")
        cluster.wait_voter(m1)
        user.kvctl("login", cluster.invite("--user", "root"))
        eventually("it is back", lambda: count("debug", ": connected") > connections)
        m1.kill()
        shutil.rmtree(m1.dir)
        m1.set_up("init", "--from", backup)
        cluster.start(m1)
        eventually("the reason", lambda: count("Cannot reconnect", "CA has been replaced"))

    def test_refusals_and_secrets(self) -> None:
        cluster = self.start(1)
        m1, user = cluster.members[0], cluster.login("app")
        for url in ("http://127.0.0.1:1", "unixs://peer:1", m1.peer_url + ",http://127.0.0.1:1"):
            self.fails(m1.kvctl("member", "update", "m1", "--peer-urls", url, check=False),
                       "https://HOST:PORT")
        m1.kvctl("member", "update", "m1", "--peer-urls", m1.peer_url)
        m1.kvctl("cert", "revoke", "app")
        self.assertNotIn("password", advice(user, "login-refused"))

        token = cluster.invite()
        m1.pause()
        with subprocess.Popen([KVCTL, "invite", "--revoke", token], env=m1.environment,
                              stderr=subprocess.DEVNULL) as revoke:
            def hidden() -> bool:
                words = read("/proc/%d/cmdline" % revoke.pid)
                return b"--revoke" in words and token.encode() not in words

            try:
                eventually("the token is hidden", hidden)
            finally:
                revoke.kill()


if __name__ == "__main__":
    User.timeout = "30s"
    report.main()
