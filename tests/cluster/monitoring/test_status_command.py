#!/usr/bin/env tests/tools/python
"""kvctl status on healthy, degraded and older clusters, and the metrics of the same facts."""

import json
import os
import pty
import subprocess
import time
import unittest

from tests.harness import kvctl, report
from tests.harness.cli_servers import ManagedServer
from tests.harness.cluster import Cluster, ReferenceEtcd, environment, eventually
from tests.harness.managed_runbook import missing_lines
from tests.harness.manual import block

STAGE = 2
NEEDS = ["servers", "released-c11b3cf7"]  # 0.7.0 does not date its off-site copies


def rows_of(text):
    return {line.split()[0]: line.split()[1:] for line in text.splitlines()}


class Status(unittest.TestCase):
    def test_a_restricted_user_from_health_to_outage(self):
        began = int(time.time())
        cluster = self.enterContext(ManagedServer({"--backup-sync": "/bin/true"}, size=3))
        alice = cluster.user_with("alice", "readwrite /app/ --prefix")

        def status(code, *words):
            done = alice.kvctl("status", *words, check=False)
            self.assertEqual(done.returncode, code, done.stdout + done.stderr)
            return done

        for name in ("/app/l", "/app/l", "/app/l", "/other/l"):
            lease = json.loads(cluster.kvctl("lease", "grant", "600", "-w", "json").stdout)["ID"]
            cluster.kvctl("put", f"{name}/{lease:x}", "", "--lease", f"{lease:016x}")
        leader = cluster.leader()
        eventually("an off-site copy", lambda: began <= leader.metric(
            "kvd_backup_sync_timestamp_seconds") <= time.time(), 60, 0.3)
        eventually("the lock metrics", lambda: (leader.metric("kvd_lock_holders"),
                                                leader.metric("kvd_lock_waiters")) == (2, 2))
        text = status(0).stdout
        self.assertRegex(text, r"^Context \S+, user alice\nMEMBER +ROLE +KVD +LAG +SPACE +BACKUP")
        self.assertRegex(text, leader.name + r" +leader +0\.\S+ +\d+ +0% +\d+\w ago +\d+\w ago\n")
        self.assertIn("Readable locks: 1 held, 2 waiting\n", text)
        found = json.loads(cluster.kvctl("status", "-w", "json").stdout)
        self.assertEqual((found["user"], found["locks"]), ("root", {"held": 2, "waiting": 2}))
        self.assertEqual(set(found) - set(json.loads(cluster.kvctl("doctor", "-wjson").stdout)),
                         {"context", "user", "members", "standby", "locks", "history_seconds"})
        self.assertIs(found["standby"], False)
        self.assertNotIn("standby", text)
        self.check_quotas(cluster, alice)

        files = os.path.join(cluster.folder, "files")
        os.mkdir(files)
        with open(os.path.join(files, "f"), "w", encoding="utf-8") as file:
            file.write("1")
        for prefix in ["/other/r"] + [f"/app/r{n}" for n in range(6)]:
            cluster.kvctl("import", files, "--prefix", prefix, "--release-id", "v1")
            cluster.kvctl("put", prefix + "/releases/v1/f", "changed")
        text = status(1).stdout
        self.assertEqual(text.count("A live release of /app/r"), 5)
        self.assertIn("more not shown", text)
        self.assertEqual(len(json.loads(status(1, "-w", "json").stdout)["findings"]), 6)
        alice.kvctl("doctor")  # its exit code stays 0

        paused, other = cluster.followers()
        paused.pause()
        text = status(1, "--dial-timeout=2s").stdout
        self.assertEqual(rows_of(text.split("Readable locks: 1 held")[0])[paused.name],
                         ["unknown"] * 6)
        paused.kill()
        other.kill()
        eventually("no leader", lambda: leader.metric("etcd_server_has_leader") == 0)
        done = status(1, "-w", "json", "--debug")
        found = json.loads(done.stdout)
        self.assertEqual((found["user"], found["locks"], found["standby"]), ("alice", None, None))
        self.assertEqual({member["name"]: member["role"] for member in found["members"]},
                         {leader.name: "voter", paused.name: None, other.name: None})
        self.assertIn("Report", done.stderr)
        self.assertNotRegex(done.stderr, r"\b(UserGet|Range|List)\b")
        leader.kill()
        self.assertIn("Locks: unknown\nHistory: unknown\n", status(2).stdout)

    def check_quotas(self, cluster, alice):
        for key in "abcd":
            cluster.kvctl("put", "/app/q/" + key, "x" * 12)  # 20 bytes
        cluster.kvctl("quota", "set", "/other/l/", "--keys", "1")  # full, and hidden from alice
        for size, keys, warnings in ((100, "unlimited", 1), ("unlimited", 5, 1), (10, 1, 1),
                                     (101, 6, 0)):
            cluster.kvctl("quota", "set", "/app/q/", f"--bytes={size}", f"--keys={keys}")
            for command in ("status", "doctor"):
                text = alice.kvctl(command).stdout
                self.assertEqual(text.count("Warning: the prefix /app/q/ uses 80%"), warnings, text)
                self.assertNotIn("/other/", text)
        found = json.loads(cluster.kvctl("doctor", "-w", "json").stdout)
        self.assertIn("prefix-quota-near", [one["kind"] for one in found["warnings"]])

    def test_a_standby_is_named_to_a_restricted_user(self):
        source, target = (self.enterContext(ManagedServer({}, size=1)) for _ in range(2))
        alice, operator = target.user_with("alice", "read /app/ --prefix"), source.new_user()
        for name, cluster in (("a", source), ("b", target)):
            operator.kvctl("login", cluster.invite("--user", "root"), "--name", name)
        operator.kvctl("mirror", "--from-context", "a", "--context", "b", "--standby", "--once")
        self.assertIn("This cluster is a standby", alice.kvctl("status").stdout)
        self.assertIs(json.loads(alice.kvctl("status", "-w", "json").stdout)["standby"], True)

    def test_color_is_only_for_a_terminal(self):
        cluster = self.enterContext(Cluster("status-color", size=1)).start_and_wait()
        text = kvctl.must(cluster.members, "status")
        self.assertIn("authentication disabled\n", text)
        self.assertRegex(text, r"off +off\nLocks: 0 held, 0 waiting\n")
        self.assertNotIn("\033", text)
        for no_color in ("", "1"):
            near, far = pty.openpty()
            with open(near, "rb") as screen, open(far, "wb", buffering=0) as terminal:
                subprocess.run(kvctl.command(cluster.members, "status"), stdout=terminal,
                               env=dict(environment(), NO_COLOR=no_color), check=True, timeout=60)
                terminal.write(b"\nend\n")
                shown = b"".join(iter(screen.readline, b"end\r\n"))
            self.assertEqual(b"\033[3" in shown, not no_color, shown)

    def test_the_tutorial_shows_the_real_output(self):
        cluster = self.enterContext(Cluster("status-tutorial")).start_and_wait()
        command, documented = block("tutorial.md", "Cluster status", "console").split("\n", 1)
        printed = kvctl.must(cluster.members, *command.split()[2:])
        self.assertEqual(missing_lines(documented, printed), [], printed)

    def check_older(self, server):
        """Returns a restricted user's status."""
        cluster = self.enterContext(Cluster("status-older", size=1, server=server))
        members = cluster.start_and_wait().members
        for command in ("status", "put /app/a 1", "put /other/b 1", "ls --readable",
                        "user add root:secret", "user grant-role root root", "user add bob:secret",
                        "role add app", "role grant-permission app read /app/a",
                        "user grant-role bob app", "auth enable"):
            kvctl.must(members, *command.split())
        bob = "--user=bob:secret"
        self.assertEqual(kvctl.must(members, bob, "ls", "/", "--readable"), "/app/\n")
        self.assertIn("user bob lacks read permission on /x",
                      kvctl.run(members, bob, "get", "/x").stderr)
        return kvctl.must(members, bob, "status")

    def test_kvd_0_7(self):
        text = self.check_older(os.path.join(os.environ["RELEASED"], "build", "kvd"))
        self.assertRegex(text, r"leader +0\.7\.0 ")
        self.assertIn("No problems found in what bob may read.", text)

    def test_etcd(self):
        text = self.check_older(ReferenceEtcd())
        self.assertIn("user bob\n", text)
        self.assertRegex(text, r"unknown +unknown\nLocks: unknown\n")


if __name__ == "__main__":
    report.main()
