#!/usr/bin/env tests/tools/python
"""Request IDs on real members: over gRPC and HTTP, across members and restarts, with users, and
after a loss of history. Eviction is covered by tests/unit/kv/request and the simulator."""

import subprocess
import unittest

from tests.harness import kvctl, report
from tests.harness.api import Api
from tests.harness.client import Failed
from tests.harness.cluster import Cluster, eventually, is_kvd
from tests.harness.rest import Rest, b64

STAGE = 2
NEEDS = ["servers"]

NEW_ID = "kvd.v1.History/NewRequestID"


def with_id(request_id, *more):
    return (("kvd-request-id", request_id),) + more


class ShortApi(Api):
    """Takes etcd's methods without their package."""

    def call(self, name, /, metadata=None, timeout=None, **fields):
        full = name if "." in name else "etcdserverpb." + name
        return super().call(full, metadata, timeout, **fields)


class Case(unittest.TestCase):
    def api(self, member):
        api = ShortApi(member.endpoint, timeout=60)
        self.addCleanup(api.close)
        return api

    def fails(self, code, text, api, method, metadata, /, **fields):
        with self.assertRaises(Failed) as caught:
            api.call(method, metadata, **fields)
        self.assertEqual(caught.exception.code.name, code, caught.exception)
        self.assertIn(text, str(caught.exception))


@unittest.skipUnless(is_kvd(), "etcd ignores request IDs")
class ThreeMembers(Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("request-ids")
        cls.addClassCleanup(cls.cluster.close)
        cls.members = cls.cluster.start_and_wait().members
        for member in cls.members:
            wait_for_ids(member)

    def setUp(self):
        self.apis = [self.api(member) for member in self.members]
        self.id = self.apis[0].call(NEW_ID).id

    def replies(self, method, suffix, /, **fields):
        """The reply, which every member must return for this ID."""
        replies = [api.call(method, with_id(self.id + suffix), **fields) for api in self.apis]
        for reply in replies:
            reply.header.member_id = reply.header.raft_term = 0
            self.assertEqual(reply, replies[0])
        return replies[0]

    def test_every_member_returns_the_first_result(self):
        self.replies("KV/Put", ".1", key=b"a", value=b"1")
        put = self.replies("KV/Put", ".2", key=b"a", value=b"2", prev_kv=True)
        self.assertEqual((put.prev_kv.value, put.prev_kv.version), (b"1", 1))
        self.assertEqual(self.replies("KV/DeleteRange", ".3", key=b"a").deleted, 1)
        create = self.replies("KV/Txn", ".4", compare=[{"key": b"a", "version": 0}],
                              success=[{"request_put": {"key": b"a"}}])
        self.assertTrue(create.succeeded)
        lease = self.replies("Lease/LeaseGrant", ".5", TTL=600).ID
        held = self.apis[0].call("kvd.v1.Lock/Acquire", name=b"l", lease=lease, hold="h")
        self.replies("kvd.v1.Lock/ForceRelease", ".6", name=b"l", token=held.token, reason="r")
        self.apis[0].call("kvd.v1.Lock/Acquire", name=b"l", lease=lease, hold="h")
        self.replies("kvd.v1.Lock/Release", ".7", name=b"l", lease=lease, hold="h")
        self.replies("Lease/LeaseRevoke", ".8", ID=lease)
        lease = self.apis[0].call("etcdserverpb.Lease/LeaseGrant", TTL=600).ID
        self.replies("kvd.v1.Sharing/EndUserLease", ".10", user="u", lease=lease)
        self.replies("KV/Compact", ".9", revision=put.header.revision, physical=True)

    def test_changes_of_users_and_roles_are_replayed(self):
        for number, (method, fields) in enumerate((
                ("UserAdd", {"name": "u", "password": "long enough"}),
                ("UserChangePassword", {"name": "u", "password": "also long enough"}),
                ("RoleAdd", {"name": "r"}),
                ("RoleGrantPermission", {"name": "r", "perm": {"key": b"k"}}),
                ("UserGrantRole", {"user": "u", "role": "r"}),
                ("UserRevokeRole", {"name": "u", "role": "r"}),
                ("RoleRevokePermission", {"role": "r", "key": b"k"}),
                ("RoleDelete", {"role": "r"}),
                ("UserDelete", {"name": "u"}))):
            self.replies("Auth/" + method, ".%d" % number, **fields)

    def test_an_id_belongs_to_one_request(self):
        api, metadata = self.apis[0], with_id(self.id)
        api.call("KV/Put", metadata, key=b"b")
        for method, more, fields in (("KV/Put", (), {"key": b"b", "value": b"other"}),
                                     ("KV/DeleteRange", (), {"key": b"b"}),
                                     ("KV/Put", (("kvd-fence", "l:1"),), {"key": b"b"})):
            self.fails("INVALID_ARGUMENT", "different request", api, method, metadata + more,
                       **fields)
        self.assertEqual(api.call("KV/Range", metadata, key=b"b").kvs[0].version, 1)

    def test_bad_ids_change_nothing(self):
        api = self.apis[0]
        for metadata in (with_id(""), with_id("123e4567-e89b-12d3-a456-426614174000"),
                         with_id(self.id[:-1]), with_id(self.id + " x"),
                         with_id(self.id.ljust(129, "x")), with_id(self.id) * 2):
            self.fails("INVALID_ARGUMENT", "NewRequestID", api, "KV/Put", metadata, key=b"c")
        self.fails("ABORTED", "expired", api, "KV/Put", with_id("0" * 16 + self.id[16:]), key=b"c")
        self.fails("INVALID_ARGUMENT", "does not support", api, "v3lockpb.Lock/Lock",
                   with_id(self.id), name=b"c")
        self.assertEqual(api.call("KV/Range", key=b"c", range_end=b"d").count, 0)
        api.call("KV/Put", with_id(self.id.ljust(128, "x")), key=b"d")

    def test_http_and_grpc_share_ids(self):
        with Rest(self.members[1], timeout=60) as rest:
            request_id = rest.call("kvd/history/newrequestid")[1]["id"]
            first = self.apis[0].call("KV/Put", with_id(request_id), key=b"e", value=b"1")
            for header in ("KVD-Request-ID", "Grpc-Metadata-Kvd-Request-Id"):
                rest.headers = {header: request_id}
                status, reply = rest.call("kv/put", {"key": b64("e"), "value": b64("1")})
                self.assertEqual((status, int(reply["header"]["revision"])),
                                 (200, first.header.revision))


def wait_for_ids(member):
    """A new cluster reaches version 6 shortly after it starts."""
    def issued():
        with Rest(member, timeout=60) as rest:
            return rest.call("kvd/history/newrequestid")[1].get("id")
    return eventually("a request ID", issued)


@unittest.skipUnless(is_kvd(), "etcd ignores request IDs")
class OneMember(Case):
    def setUp(self):
        self.cluster = Cluster("request-ids-single", size=1)
        self.addCleanup(self.cluster.close)
        self.member = self.cluster.start_and_wait().members[0]
        self.id = wait_for_ids(self.member)

    def test_results_survive_a_kill_but_not_a_forced_cluster(self):
        first = self.api(self.member).call("KV/Put", with_id(self.id), key=b"k")
        self.member.kill()
        self.cluster.start_and_wait()
        again = self.api(self.member).call("KV/Put", with_id(self.id), key=b"k")
        self.assertEqual(again.header.revision, first.header.revision)

        self.member.terminate()
        options = [word for pair in self.cluster.options_of(self.member).items() for word in pair]
        subprocess.run([self.member.server, "--force-new-cluster", *options], check=True,
                       capture_output=True, timeout=60)
        self.cluster.start_and_wait()
        for request_id in (self.id, self.id + ".unused"):
            self.fails("ABORTED", "expired", self.api(self.member), "KV/Put", with_id(request_id),
                       key=b"k")
        kvctl.must([self.member], "put", "k", "v")

    def test_ids_are_per_user_and_replays_need_permission(self):
        api = self.api(self.member)
        for name in ("root", "ann", "bob"):
            api.call("Auth/UserAdd", name=name, password="long enough")
            api.call("Auth/RoleAdd", name=name)
            api.call("Auth/UserGrantRole", user=name, role=name)
            api.call("Auth/RoleGrantPermission", name=name, perm={"key": b"k", "permType": 2})
        api.call("KV/Put", with_id(self.id), key=b"k")
        api.call("Auth/AuthEnable")
        root, ann, bob = (
            ("token", api.call("Auth/Authenticate", with_id(self.id), name=name,
                               password="long enough").token) for name in ("root", "ann", "bob"))
        self.fails("ABORTED", "expired", api, "KV/Put", with_id(self.id, ann), key=b"k")

        fresh = api.call(NEW_ID).id
        revisions = [api.call("KV/Put", with_id(fresh, token), key=b"k").header.revision
                     for token in (ann, bob, ann, bob)]
        self.assertEqual(revisions, [revisions[0], revisions[0] + 1] * 2)
        api.call("Auth/UserRevokeRole", (root,), name="ann", role="ann")
        self.fails("PERMISSION_DENIED", "denied", api, "KV/Put", with_id(fresh, ann), key=b"k")


if __name__ == "__main__":
    report.main()
