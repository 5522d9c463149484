#!/usr/bin/env tests/tools/python
"""Operator mistakes and failing tools during an emergency: commands check their premise, report
failures and keep requiring authentication."""

import os
import shutil
import subprocess
import tempfile
import unittest

from tests.harness import kvctl, report
from tests.harness.client import Failed
from tests.harness.cluster import Cluster, environment, eventually, is_kvd
from tests.harness.managed import ManagedCluster
from tests.harness.secure import SecureCluster

STAGE = 3
NEEDS = ["servers"]

NOBODY = 65534
ROOT_LOGIN = ("--user", "root:secret")


def force(member):
    command = [member.server, "--force-new-cluster"]
    for option, value in member.options_used.items():
        command += [option, value]
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)


def enable_auth(members, *options):
    for step in ("user add root:secret", "user grant-role root root", "user add alice:secret",
                 "auth enable"):
        kvctl.must(members, *options, *step.split())
    for member in members:
        kvctl.must([member], *options, *ROOT_LOGIN, "get", "applied")


def lose_quorum(cluster):
    """Returns the survivor."""
    survivor, *lost = cluster.members
    for member in lost:
        member.kill()
    eventually("the quorum is missed",
               lambda: "\netcd_server_has_leader 0\n" in survivor.page("/metrics"))
    return survivor


@unittest.skipUnless(is_kvd(), "these checks are kvd's")
class Premises(unittest.TestCase):
    def test_force_new_cluster_is_refused_while_a_quorum_is_possible(self):
        with ManagedCluster("force-live") as cluster:
            cluster.start_and_wait()
            forced, second, third = cluster.members
            self.assertEqual(forced.terminate(), 0)
            for stopped in (third, second):
                refused = force(forced)
                self.assertEqual(refused.returncode, 1)
                self.assertIn("the quorum is not lost", refused.stderr)
                self.assertEqual(stopped.terminate(), 0)
            cluster.start(forced, second)  # it is still a member of the old cluster
            cluster.wait_writable(forced)

    def test_force_new_cluster_proceeds_beside_a_minority_and_a_hung_member(self):
        with ManagedCluster("force-minority", size=5) as cluster:
            cluster.start_and_wait()
            forced, _, hung, *lost = cluster.members
            self.assertEqual(forced.terminate(), 0)
            hung.pause()
            for member in lost:
                member.kill()
            done = force(forced)
            self.assertEqual(done.returncode, 0, done.stderr[-2000:])
            self.assertEqual(done.stderr.count("is assumed lost"), 3)

    def test_mistyped_membership_changes_change_nothing(self):
        """Manual setup: these commands are for an external CA."""
        with SecureCluster("member-typos") as cluster:
            cluster.start_and_wait()
            tls = ("--cacert", cluster.pki + "/ca.crt", "--cert", cluster.pki + "/root.crt",
                   "--key", cluster.pki + "/root.key")
            taken, unused = cluster.members[1].peer_url, "127.0.0.1:1"
            before = kvctl.must(cluster.members, *tls, "member", "list")
            for command, error in (
                    ("replace m3 --name m4 --peer-urls " + taken, "belongs to member m2"),
                    ("replace m3 --name m2 --peer-urls " + taken, "m2 is already a voter"),
                    ("replace m3 --name m4 --peer-urls http://" + unused, "use https://"),
                    ("add m4 --peer-urls http://" + unused, "use https://"),
                    ("add m2 --peer-urls https://" + unused, "already named m2")):
                done = kvctl.run(cluster.members, *tls, "member", *command.split())
                self.assertNotEqual(done.returncode, 0, command)
                self.assertIn(error, done.stderr)
                self.assertEqual(kvctl.must(cluster.members, *tls, "member", "list"), before)

    def test_replace_resumes_after_the_promotion(self):
        """Manual setup: member replace is for an external CA."""
        with Cluster("replace-resumed", 4, {"--strict-reconfig-check=false": None}) as cluster:
            cluster.start_and_wait()
            output = kvctl.must(cluster.members[:2], "member", "replace", "m3", "--name", "m4",
                                "--peer-urls", cluster.members[3].peer_url)
            self.assertIn("The old member is removed", output)

    def test_move_leader_with_authentication_waits_for_the_transfer(self):
        # The long election timeout keeps a transfer on a loaded machine from really timing out.
        with ManagedCluster("move-leader", options={"--election-timeout": "5000"}) as cluster:
            cluster.start_and_wait()
            for member in cluster.members * 5:
                kvctl.must(cluster.members, "move-leader", member.name)

    def test_survivors_counts_each_member_once_and_only_of_one_cluster(self):
        """Manual setup: one client must be accepted by two clusters."""
        with Cluster("survivors-twice") as cluster, Cluster("survivors-other", 1) as other:
            cluster.start_and_wait()
            other.start_and_wait()
            survivor = lose_quorum(cluster)
            advice = kvctl.must([], "member", "survivors", "--endpoints", "%s,localhost:%d" % (
                survivor.endpoint, survivor.client_port))
            self.assertIn("counted once", advice)
            self.assertIn("Writes may be missing", advice)
            mixed = kvctl.run([survivor, other.members[0]], "member", "survivors")
            self.assertEqual(mixed.returncode, 1)
            self.assertIn("different clusters", mixed.stderr)


@unittest.skipUnless(is_kvd(), "etcd needs a quorum for these")
class WithoutQuorum(unittest.TestCase):
    """Manual setup: passwords are the subject."""

    def test_only_the_root_role_logs_in_and_a_new_password_ends_its_token(self):
        with Cluster("local-login") as cluster:
            cluster.start_and_wait()
            enable_auth(cluster.members)
            survivor = lose_quorum(cluster)
            path = os.path.join(cluster.folder, "saved.db")
            self.assertIn("recover from is m1",
                          kvctl.must([survivor], *ROOT_LOGIN, "member", "survivors"))
            saved = kvctl.run([survivor], *ROOT_LOGIN, "snapshot", "save", path)
            self.assertEqual(saved.returncode, 0, saved.stderr)
            self.assertIn("may lack recent writes", saved.stderr)
            self.assertIn("user name is empty",
                          kvctl.run([survivor], "snapshot", "save", path).stderr)
            for user, password in (("root", "wrong"), ("alice", "secret"), ("nobody", "")):
                with self.assertRaisesRegex(Failed, "no leader"):
                    survivor.client.sign_in(user, password)

            survivor.client.sign_in("root", "secret")
            survivor.client.get(b"key", serializable=True)
            cluster.start(*cluster.members[1:])
            cluster.wait_writable(survivor)
            subprocess.run(kvctl.command([survivor], *ROOT_LOGIN, "user", "passwd", "root",
                                         "--interactive=false"), input=b"changed\n",
                           env=environment(), capture_output=True, timeout=60, check=True)
            with self.assertRaisesRegex(Failed, "invalid auth token"):
                survivor.client.get(b"key", serializable=True)

    @unittest.skipUnless(os.geteuid() == 0, "running kvctl as another user requires root")
    def test_another_system_user_gets_an_error_with_a_password_or_a_certificate(self):
        with SecureCluster("local-stranger", options={"--client-cert-auth": None}) as cluster, \
                tempfile.TemporaryDirectory() as home:
            cluster.start_and_wait()
            for source in (kvctl.KVCTL, *(cluster.pki + name
                                          for name in ("/ca.crt", "/root.crt", "/root.key"))):
                os.chown(shutil.copy(source, home), NOBODY, NOBODY)
            os.chown(home, NOBODY, NOBODY)
            tls = ("--cacert", home + "/ca.crt", "--cert", home + "/root.crt",
                   "--key", home + "/root.key")
            enable_auth(cluster.members, *tls)

            def save_as_nobody(*login):
                return subprocess.run(
                    ["setpriv", "--reuid", str(NOBODY), "./kvctl", "--endpoints",
                     cluster.members[0].endpoint, *tls, *login, "snapshot", "save", "saved.db"],
                    cwd=home, env=environment(),
                    capture_output=True, text=True, timeout=60, check=False)

            self.assertEqual(save_as_nobody(*ROOT_LOGIN).returncode, 0)
            survivor = lose_quorum(cluster)
            for login in ((), ROOT_LOGIN):
                refused = save_as_nobody(*login)
                self.assertNotEqual(refused.returncode, 0)
                self.assertIn("no leader", refused.stderr)
                kvctl.must([survivor], *tls, *login, "snapshot", "save", home + "/by-root.db")


@unittest.skipUnless(is_kvd(), "these backups are kvd's")
class Backups(unittest.TestCase):
    def test_a_good_backup_hides_neither_a_hanging_nor_a_failed_sync(self):
        with ManagedCluster("sync-hangs", size=1) as cluster:
            member = cluster.members[0]
            release = os.path.join(cluster.folder, "release")
            cluster.extra.update({
                "--backup-interval": "1s",
                "--backup-sync": "timeout 120 sh -c 'until [ -e %s ]; do sleep 0.1; done'; "
                                 "exit 9 # --delete" % release})
            cluster.start_and_wait()
            self.assertIn("backup-sync-deletes", member.log_text())
            for problem in ("has been running for", "failed with exit code 9"):
                eventually(problem, lambda text=problem: text in member.log_text(), 60)
                made = member.log_text().count("backup-made")
                eventually("more backups",
                           lambda n=made: member.log_text().count("backup-made") > n + 1)
                self.assertIn(problem, " ".join(kvctl.run([member], "doctor").stdout.split()))
                self.assertIn("[!]backup", member.page("/readyz?verbose"))
                os.makedirs(release, exist_ok=True)

    def test_snapshot_save_writes_to_stdout_or_fails(self):
        with ManagedCluster("save-stdout", size=1) as cluster:
            cluster.start_and_wait()

            def shell(script):
                return subprocess.run(
                    ["bash", "-o", "pipefail", "-c", script], cwd=cluster.folder, text=True,
                    capture_output=True, timeout=60, check=False,
                    env=dict(cluster.members[0].environment, K=kvctl.KVCTL))

            for save in ("- >got", "- -w json | cat >got", "- --pipe gzip | gunzip >got"):
                done = shell("$K snapshot save %s && $K snapshot status got && rm got" % save)
                self.assertEqual(done.returncode, 0, done.stderr)
            for save in ("- >/dev/full", "- --pipe false", "fifo"):
                done = shell("mkfifo fifo; $K snapshot save " + save)
                self.assertIn("Error:", done.stderr)
                self.assertNotEqual(done.returncode, 0)
            self.assertEqual(shell("test -p fifo && test ! -e ./-").returncode, 0)


if __name__ == "__main__":
    report.main()
