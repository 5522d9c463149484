#!/usr/bin/env tests/tools/python
"""Today's kvctl ends a user's leases on the release that RELEASED names, which cannot close one."""

import unittest

from tests.compat.managed_versions import VersionedManagedCluster, kvctl_of  # imports support
from tests.compat.versions import released_server
from tests.harness import report
from tests.harness.app_cluster import UserApi, api_of
from tests.harness.cluster import SERVER
from tests.harness.managed import run

STAGE = 2
NEEDS = ["servers", "released-93147cc2"]  # 0.6.0, the last without closed leases


class UserLeases(unittest.TestCase):
    def test_a_command_fails_if_it_leaves_a_lease_that_the_user_can_renew(self):
        cluster = self.enterContext(
            VersionedManagedCluster("old-leases", size=1, server=released_server()))
        cluster.start_and_wait().add_writer("app")
        (member,) = cluster.members

        def user(*words):
            return run([kvctl_of(SERVER), "user", *words], member.environment, False, "secret\n")

        passwd = ("passwd", "app", "--revoke-leases", "--interactive=false")
        self.assertEqual(user(*passwd).returncode, 0)
        with UserApi(member.endpoint, cluster.login("app")) as api:
            lease = api.call("etcdserverpb.Lease/LeaseGrant", TTL=3600).ID
            api.call("kvd.v1.Lock/Acquire", name=b"app/lock", lease=lease, hold="h")

        result = user(*passwd)
        self.assertEqual(result.returncode, 1, result.stderr)
        self.assertIn("can still be renewed", result.stderr)
        self.assertEqual(user("delete", "app").returncode, 0)
        self.assertEqual([one.lease for one in member.client.prefix(b"app/").kvs], [lease])

    def test_deleting_a_user_revokes_only_its_leases_without_locks(self):
        cluster = self.enterContext(
            VersionedManagedCluster("old-revoke", size=1, server=released_server()))
        cluster.start_and_wait().add_writer("app")
        (member,) = cluster.members
        with UserApi(member.endpoint, cluster.login("app")) as api, api_of(member) as root:
            for lease, writer in enumerate((root, api, api, root), 1):
                writer.call("etcdserverpb.Lease/LeaseGrant", ID=lease, TTL=3600)
                writer.call("etcdserverpb.KV/Put", key=b"app/key-%d" % lease, lease=lease)
            api.call("kvd.v1.Lock/Acquire", name=b"app/lock", lease=3, hold="h")

        result = run([kvctl_of(SERVER), "user", "delete", "app"], member.environment)

        self.assertEqual([one.lease for one in member.client.prefix(b"app/key-").kvs], [1, 3, 4])
        self.assertIn("1 lease of app revoked", result.stderr)


if __name__ == "__main__":
    report.main()
