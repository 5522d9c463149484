#!/usr/bin/env tests/tools/python
"""The restore and --force-new-cluster procedures on a cluster with managed certificates."""

import glob
import os
import shutil
import unittest
from typing import Callable

from tests.harness import report
from tests.harness.client import etcdrpc
from tests.harness.cluster import is_kvd
from tests.harness.managed import ManagedCluster, ManagedMember, Result, User, run

STAGE = 2
NEEDS = ["servers"]


def force(member: ManagedMember) -> Result:
    return run([member.server, "--config-file", member.config_file, "--force-new-cluster"],
               member.environment, check=False)


def save_database(member: ManagedMember) -> Callable[[], None]:
    """Of a stopped member. The result puts it back, which leaves later entries unapplied."""
    (path,) = glob.glob(os.path.join(member.data_dir, "state-*.db"))
    saved = shutil.copy(path, member.data_dir + ".db")

    def put_back() -> None:
        for file in glob.glob(path + "*"):
            os.remove(file)
        shutil.copy(saved, path)

    return put_back


def through(user: User, member: ManagedMember) -> list[str]:
    """The options of kvctl for this user at one member."""
    files = user.credentials()
    return ["--endpoints", member.client_url,
            *("--%s=%s" % (name, files[name]) for name in ("cacert", "cert", "key"))]


def names(member: ManagedMember) -> list[str]:
    listed = member.client.call("Cluster/MemberList", etcdrpc.MemberListRequest())
    return sorted(one.name for one in listed.members)


@unittest.skipUnless(is_kvd(), "SERVER is not kvd")
class ManagedRecovery(unittest.TestCase):
    def assert_locked_out(self, user: User, member: ManagedMember) -> None:
        ended = user.kvctl("get", "key", *through(user, member), check=False)
        self.assertIn("revoked or not listed", ended.stderr)

    def assert_unknown(self, cluster: ManagedCluster, token: str) -> None:
        ended = cluster.new_user().kvctl("login", token, check=False)
        self.assertIn("does not know this token", ended.stderr)

    def test_a_restore_keeps_users_but_no_invitation_or_omitted_member(self) -> None:
        with ManagedCluster("managed-restore") as cluster:
            first, second, omitted = cluster.start_and_wait().members
            backup = os.path.join(cluster.folder, "backup.db")
            user = cluster.login("app")
            cluster.kvctl("user", "grant-role", "app", "root")
            token = cluster.invite("--user", "app")
            first.client.put(b"key", b"value")
            first.kvctl("snapshot", "save", backup, *through(first, first))
            omitted.kill()

            both = ",".join("%s=%s" % (one.name, one.peer_url) for one in (first, second))
            for member in first, second:
                self.assertEqual(member.terminate(), 0)
                shutil.rmtree(member.data_dir)
                os.makedirs(os.path.join(member.data_dir, "trust"))  # the default is accepted
                restored = member.kvctl(
                    "snapshot", "restore", backup, "--data-dir", member.data_dir,
                    "--name", member.name, "--initial-cluster", both,
                    "--initial-advertise-peer-urls", member.peer_url)
                self.assertRegex(restored.stderr, r"(?s)valid again.*\n  [0-9a-f]{16}  app  ")
                self.assertEqual(len(restored.stdout.splitlines()), 1)
            cluster.start(first, second)
            cluster.wait_ready(first, second)

            self.assertIn("value", user.kvctl("get", "key").stdout)
            self.assert_unknown(cluster, token)
            self.assert_locked_out(omitted, first)
            added = cluster.add()
            self.assertEqual(added.client.get(b"key").value, b"value")

    def test_a_survivor_locks_out_members_that_only_its_log_adds(self) -> None:
        with ManagedCluster("managed-force", size=1) as cluster:
            survivor = cluster.start_and_wait().members[0]
            self.assertEqual(survivor.terminate(), 0)
            put_back = save_database(survivor)
            cluster.start_and_wait()
            user = cluster.login("root")
            token = cluster.invite("--user", "root")
            lost = cluster.add()
            user.kvctl("put", "key", "value")
            lost.kill()
            survivor.kill()
            put_back()

            forced = force(survivor)

            self.assertEqual(forced.returncode, 0, forced.stderr[-2000:])
            cluster.start(survivor)
            cluster.wait_ready(survivor)
            self.assertEqual(names(survivor), [survivor.name])
            self.assertIn("value", user.kvctl("get", "key").stdout)
            self.assert_unknown(cluster, token)
            self.assert_locked_out(lost, survivor)

            shutil.rmtree(lost.dir)
            cluster.enroll(lost, cluster.invite())
            cluster.start(lost)
            cluster.wait_voter(lost)
            self.assertEqual(lost.client.get(b"key").value, b"value")


if __name__ == "__main__":
    report.main()
