#!/usr/bin/env tests/tools/python
"""Members that a recovery has dropped yield to it, and a healthy cluster never does.

`sim dropped` covers the orders of boots, crashes and partitions. These tests cover what it lacks:
real TLS, the setup commands and what an operator sees.
"""

import fcntl
import os
import shutil
import subprocess
import unittest

from tests.harness import report
from tests.harness.cluster import WORK, eventually, is_kvd
from tests.harness.managed import ManagedCluster, files, tokens_in
from tests.harness.supervised import Deployment

STAGE = 2
NEEDS = ["servers"]

SECONDS = 120
LOCK_MEMBER = 3  # the byte that a supervisor locks in order to run kvd
YIELDED = "a recovery dropped this member; run kvd join"


def until(what, condition):
    return eventually(what, condition, SECONDS, pause=0.2)


def wait_recorded(member, prefix):
    until("%s records its decision" % member.name, lambda: any(
        name.startswith(prefix) and not name.endswith(".tmp")
        for name in os.listdir(member.trust_dir)))


def wait_yielded(*members):
    for member in members:
        until("%s yields" % member.name, lambda one=member: YIELDED in one.page("/readyz"))
        wait_recorded(member, "dropped-")


def stop(*members):
    for member in members:
        assert member.terminate() == 0


@unittest.skipUnless(is_kvd(), "etcd has no managed clusters")
class Machines(unittest.TestCase):
    def set_up(self, name):
        self.cluster = self.enterContext(ManagedCluster("yield-" + name))
        self.cluster.backups = False
        self.cluster.start_and_wait()
        for member in self.cluster.members:
            member.timeout = "30s"
        return self.cluster.members

    def recover(self, member, *arguments, says=""):
        """Returns the tokens."""
        output = member.set_up("init", *arguments).stdout
        self.assertNotIn("test copy", output)
        self.assertIn(says, output)
        self.cluster.start(member)
        self.cluster.wait_ready(member)
        return tokens_in(output)

    def join(self, member, token):
        """Without a service manager, the command checks a running member but cannot stop it."""
        self.assertIn("the checks passed", member.set_up("join", token, check=False).stderr)
        stop(member)
        self.cluster.enroll(member, token)
        self.cluster.start(member)
        self.cluster.wait_voter(member)

    def test_dropped_members_yield_say_so_and_join(self):
        m1, m2, m3 = self.set_up("join")
        app = self.cluster.login("app")
        m1.kvctl("user", "grant-role", "app", "root")
        m2.kill()
        m3.kill()
        stop(m1)
        tokens = self.recover(m1, "--from-survivor")
        before = set(files(m3.trust_dir))
        self.cluster.start(m3, m2)
        wait_yielded(m2, m3)
        self.assertLess(before, set(files(m3.trust_dir)))
        health = m2.kvctl("endpoint", "health", check=False)
        self.assertRegex(health.stdout + health.stderr, m2.endpoint + " is unhealthy.*" + YIELDED)
        self.assertRegex(m2.log_text(), "member-yielded.*kvd join")
        for user in (m1, m3, app):
            output = user.kvctl("doctor", check=False).stdout
            for name in ("m2", "m3"):
                self.assertRegex(output, name + " .*has yielded")
            self.assertNotRegex(output, "with a quorum|has no leader|can resume|firewall")
            self.assertNotIn("later writes", output)

        stop(m1, m2, m3)
        self.cluster.start(m2, m3)  # nobody can repeat the proof
        wait_yielded(m2, m3)
        self.cluster.start(m1)
        self.cluster.wait_ready(m1)
        self.join(m2, tokens[0])

        stop(m1, m3)  # a member that has joined later gives the proof too
        os.remove(os.path.join(m3.trust_dir, next(
            name for name in os.listdir(m3.trust_dir) if name.startswith("dropped-"))))
        self.cluster.start(m3)
        wait_yielded(m3)
        self.cluster.start(m1)
        self.cluster.wait_ready(m1, m2)
        self.join(m3, tokens[1])

    def test_a_recovery_on_a_member_that_has_yielded_undoes_a_restore(self):
        m1, m2, m3 = self.set_up("undo")
        app = self.cluster.login("app")
        m1.kvctl("user", "grant-role", "app", "root")
        snapshot = os.path.join(self.cluster.folder, "snapshot.db")
        m1.kvctl("snapshot", "save", snapshot)
        app.kvctl("put", "later", "kept")
        later = m1.client.get(b"later").mod_revision
        for member in (m2, m3):
            until("it has the write", lambda one=member: one.client.get(b"later"))
        stop(m1, m2, m3)
        self.recover(m1, "--from", snapshot)
        self.assertEqual(app.kvctl("get", "later").stdout, "")
        revision = m1.client.put(b"mistaken", b"lost")
        self.cluster.start(m2, m3)
        wait_yielded(m2, m3)
        newcomer = self.cluster.login("newcomer")  # the old members reject its key
        m1.kvctl("user", "grant-role", "newcomer", "root")
        lacks = "later writes.* is %d, .*kept revision %d.*undo" % (later, later - 1)
        for user, text in ((app, lacks), (m1, lacks), (m2, "its revision is %d" % later),
                           (newcomer, "unknown.* above %d," % (later - 1))):
            self.assertRegex(user.kvctl("doctor", check=False).stdout, "m2 .*has yielded.*" + text)

        stop(m1)
        output = m3.kvctl("member", "survivors").stdout
        self.assertEqual(output.count(", dropped by a recovery"), 2, output)
        best, other = (m2, m3) if "recover from is m2" in output else (m3, m2)
        stop(best)
        tokens = self.recover(best, "--from-survivor", says="keep it stopped")
        self.assertEqual(app.kvctl("get", "later", "--print-value-only").stdout, "kept\n")
        self.assertGreater(best.client.put(b"next", b""), revision)
        self.join(other, tokens[0])

    def test_a_restore_promises_a_yield_only_with_a_key_and_an_address_in_the_data(self):
        m1, m2, m3 = self.set_up("promise")
        snapshot, ca_key = (os.path.join(self.cluster.folder, name) for name in ("db", "ca.key"))
        m1.kvctl("snapshot", "save", snapshot)
        shutil.copy(os.path.join(m1.trust_dir, "ca.key"), ca_key)
        stop(m1, m2, m3)
        shutil.rmtree(m1.dir)
        m2.peer_port = self.cluster.new_member().peer_port
        for revision in ("1", "2"):  # the second restore finds the files of the first
            for member, advice in ((m1, "keep it stopped"), (m2, "keep it stopped"),
                                   (m3, "One that starts yields")):
                with self.subTest(member=member.name, revision=revision):
                    self.assertIn(advice, member.set_up(
                        "init", "--from", snapshot, "--ca-key", ca_key, "--past", revision,
                        "--force").stdout)

    def test_a_cluster_that_outlives_a_recovery_survives_its_restarts(self):
        m1, m2, m3 = self.set_up("outlives")
        stop(m1, m2, m3)
        m1.set_up("init", "--from-survivor")
        self.cluster.start(m2, m3)
        self.cluster.wait_ready(m2, m3)
        self.cluster.start(m1)
        for member in (m2, m3):
            wait_recorded(member, "outlived")
            self.assertIn("second-cluster", member.log_text())
        for member in (m2, m3):
            logged = len(member.log_text())
            stop(member)
            self.cluster.start(member)
            until("it gets the proof again",
                  lambda one=member, at=logged: "second-cluster" in one.log_text()[at:])
            self.cluster.wait_ready(m2, m3)
            member.client.put(b"key", b"value")

    def test_a_test_copy_at_a_members_address_stops_nobody(self):
        m1, m2, m3 = self.set_up("copy")
        stop(m1)
        copy = self.cluster.new_member()
        for name in ("data", "trust"):
            shutil.copytree(os.path.join(m1.dir, name), os.path.join(copy.dir, name))
        self.cluster.start(m1)
        self.cluster.wait_ready(m1)
        self.assertIn("test copy", copy.set_up("init", "--from-survivor", "--force").stdout)
        stop(m1)
        with open(copy.config_file, encoding="utf-8") as file:
            config = file.read()
        with open(copy.config_file, "w", encoding="utf-8") as file:
            file.write(config.replace(":%d" % copy.peer_port, ":%d" % m1.peer_port))
        self.cluster.start(copy)
        self.cluster.wait_ready(copy)
        stop(m2, m3)
        logged = len(m2.log_text())
        self.cluster.start(m2, m3)
        until("the copy refuses m2", lambda: "peer-refuses" in m2.log_text()[logged:])
        self.cluster.wait_ready(m2, m3)
        self.assertNotRegex(m2.log_text() + m3.log_text(), "member-yielded|second-cluster")


@unittest.skipUnless(is_kvd(), "etcd has no supervisor")
class Containers(unittest.TestCase):
    def test_dropped_containers_yield_whatever_their_secret(self):
        deployment = Deployment(os.path.join(WORK, "yield-containers"))
        self.addCleanup(deployment.close)
        first, *others = deployment.containers
        deployment.start()
        first.kvd("init")
        snapshot = str(deployment.folder / "snapshot.db")
        first.kvctl("snapshot", "save", snapshot)
        for container in others:
            container.stop()
        for _ in range(2):  # each creates a new key
            first.kvd("init", "--from", snapshot, "--force")
        for container in others:
            container.variables = {"KVD_JOIN_SECRET_FILE": str(deployment.folder / "join/other")}
            container.start()
        for container in others:
            until("it yields", lambda one=container: one.waits_for(YIELDED))

        shutil.copy(deployment.secret_file, deployment.folder / "join/other")
        for container in others:
            container.kvd("join")
        self.assertEqual(first.kvctl("member", "list").stdout.count("kvd-"), 3)

    def test_the_original_key_does_not_endorse_a_test_copy(self):
        deployments = [Deployment(os.path.join(WORK, "yield-" + name), 1)
                       for name in ("original", "clone")]
        for deployment in deployments:
            self.addCleanup(deployment.close)
        original, copy = (deployment.containers[0] for deployment in deployments)
        original.start()
        original.kvd("init")
        original.stop()
        shutil.copytree(original.volume, copy.volume, symlinks=True, dirs_exist_ok=True)
        copy.file("kvd.yaml").unlink()  # it has the original's paths
        original.start()
        until("the original serves", original.is_ready)
        copy.start()
        self.assertIn("test copy", copy.kvd("init", "--from-survivor", "--force").stdout)
        signer = subprocess.check_output(["openssl", "pkey", "-pubout", "-outform", "DER", "-in",
                                          original.file("trust/member.key")])
        self.assertEqual([name for name, content in files(str(copy.file("trust"))).items()
                          if signer in content], [])

    def test_a_member_waits_only_for_a_container_that_may_have_dropped_it(self):
        """The other container's kvd cannot start, so only its supervisor answers."""
        deployment = Deployment(os.path.join(WORK, "yield-waits"), 2)
        self.addCleanup(deployment.close)
        first, second = deployment.containers
        deployment.start()
        first.kvd("init")
        for is_recovered in (False, True):
            second.stop()
            if is_recovered:
                first.kvd("init", "--from-survivor")
            first.stop()
            with open(first.file("supervisor.lock"), "r+b") as locks:
                fcntl.lockf(locks, fcntl.LOCK_EX, 1, LOCK_MEMBER)
                first.start()
                until("its supervisor answers", lambda: first.page("/livez")[0] == 200)
                logged = len(second.log())
                second.start()
                until("kvd starts", lambda at=logged: "member-opened" in second.log()[at:])
                self.assertEqual("starts in a few seconds" in second.log()[logged:], is_recovered)


if __name__ == "__main__":
    report.main()
