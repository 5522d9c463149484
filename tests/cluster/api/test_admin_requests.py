#!/usr/bin/env tests/tools/python
"""No administrative request, and no state that one commits, stops a member.

Each kind of cluster gets valid but unusual requests. A request may succeed or be refused.
Afterward, and again after a restart, every member must accept writes.
"""

import glob
import os
import unittest

from tests.harness import api, ports, report
from tests.harness.client import Client, Failed, Refused
from tests.harness.cluster import Cluster, Member, eventually
from tests.harness.managed import ManagedCluster
from tests.harness.secure import SecureCluster, SecureMember, read

STAGE = 3
NEEDS = ["servers"]

ANY_TIME = {"--strict-reconfig-check=false": None}
ADD, REMOVE, UPDATE, PROMOTE = ("etcdserverpb.Cluster/Member" + verb
                                for verb in ("Add", "Remove", "Update", "Promote"))
UINT64_MAX = 2**64 - 1
INT64_MAX = 2**63 - 1
LONG_TEXT = "\u00e9" * 3000


class ClientTlsMember(SecureMember):
    peer_url = Member.peer_url

    def options(self, initial_cluster, token):
        return {option: value for option, value in super().options(initial_cluster, token).items()
                if not option.startswith("--peer-")}


class ClientTlsCluster(SecureCluster):
    member_type = ClientTlsMember


def call(member, name, /, **fields):
    """Sends a request on the member's own channel, and returns the response or the error."""
    with api.Api(member.endpoint) as caller:
        unused, caller.channel = caller.channel, member.client.channel
        try:
            return caller.call(name, **fields)
        except Failed as error:
            return error
        finally:
            caller.channel = unused


def member_id(member):
    return member.client.status().header.member_id


def unusual_urls(folder):
    """Lists of peer URLs at which nothing listens, and which need no name server."""
    port = ports.take()
    sockets = os.path.relpath(folder)[:60]
    return [
        ["https://127.0.0.1:%d" % port],
        ["http://127.0.0.1:%d" % port],
        ["https://[::1]:%d" % port, "http://localhost:%d" % port],
        ["https://[127.0.0.1]:%05d" % port],
        ["https://%s:%d" % ("x" * 255, port)],  # too long for DNS
        ["unix://%s/absent" % sockets],
        ["unixs://%s/." % sockets],
        ["unixs://%s/*.absent:1" % sockets, "unix://%s/absent" % sockets],
        ["https://127.0.0.%d:%d" % (host, port) for host in range(1, 9)],
    ]


def unusual_requests(own_id):
    """None of these changes who may call, or takes a member out of service."""
    for number in (0, 1, UINT64_MAX):
        yield REMOVE, {"ID": number}
        yield PROMOTE, {"ID": number}
        yield UPDATE, {"ID": number, "peerURLs": ["https://127.0.0.1:1"]}
        yield "etcdserverpb.Maintenance/MoveLeader", {"targetID": number}
        yield "kvd.v1.Trust/Invite", {"id": b"i" * 32, "replace": number, "ttl_s": 2**32 - 1}
        for action in (0, 2, 9):
            yield "etcdserverpb.Maintenance/Alarm", {"action": action, "memberID": number,
                                                     "alarm": 9}
    yield PROMOTE, {"ID": own_id}
    yield "etcdserverpb.Maintenance/MoveLeader", {"targetID": own_id}
    yield "kvd.v1.Trust/Invite", {"id": b"r" * 32, "replace": own_id, "ttl_s": 1}
    for number in (-INT64_MAX - 1, -1, 0, INT64_MAX):
        yield "etcdserverpb.Maintenance/HashKV", {"revision": number}
        yield "etcdserverpb.KV/Compact", {"revision": number, "physical": True}
        yield "kvd.v1.History/AdvanceRevision", {"revision": number}
    for text in ("", "0.0", "3.5.0", "\n\x01", LONG_TEXT):
        for action in (0, 1, 2, 9):
            yield "etcdserverpb.Maintenance/Downgrade", {"action": action, "version": text}
        yield "etcdserverpb.Auth/UserAdd", {"name": text, "password": text}
        yield "etcdserverpb.Auth/UserChangePassword", {"name": text, "hashedPassword": text}
        yield "etcdserverpb.Auth/RoleAdd", {"name": text}
        yield "etcdserverpb.Auth/RoleGrantPermission", {"name": text}
        yield "etcdserverpb.Auth/RoleGrantPermission", {
            "name": text, "perm": {"permType": 9, "key": b"\xff", "range_end": b"\0"}}
        yield "etcdserverpb.Auth/UserGrantRole", {"user": text, "role": text}
        yield "etcdserverpb.Auth/Authenticate", {"name": text, "password": text}
        yield "etcdserverpb.Auth/RoleDelete", {"role": text}
        yield "kvd.v1.Sharing/EndUserLease", {"user": text, "lease": INT64_MAX}
        yield "kvd.v1.Trust/Invite", {"id": text.encode().ljust(32)[:32], "user": text}
    for data in (b"", b"\0", b"\xff" * 32, b"\xff" * 5000):
        yield "kvd.v1.Sharing/SetQuota", {"prefix": data, "max_bytes": INT64_MAX}
        yield "kvd.v1.Sharing/DeleteQuota", {"prefix": data}
        yield "kvd.v1.Diagnosis/Top", {"prefix": data}
        yield "kvd.v1.Diagnosis/DiskUsage", {"prefix": data}
        yield "kvd.v1.Lock/ForceRelease", {"name": data, "token": INT64_MAX}
        yield "kvd.v1.Trust/Revoke", {"keys": [data, data], "invitations": [data]}
        yield "kvd.v1.Trust/Rotate", {"finish": True, "next_ca_id": data, "skip": [data]}
        yield "kvd.v1.Trust/Adopt", {"ca": data, "ca_key": data, "certificates": [data]}
    for name in ("etcdserverpb.Maintenance/Defragment", "etcdserverpb.Maintenance/Hash",
                 "kvd.v1.Upgrade/Finish", "kvd.v1.Trust/List", "kvd.v1.Trust/GetAuthority",
                 "kvd.v1.Trust/Enroll", "kvd.v1.Trust/Rotate", "kvd.v1.Discovery/Ask"):
        yield name, {}


class UnusualRequests(unittest.TestCase):
    def assert_serving(self, cluster):
        for member in cluster.running():
            cluster.wait_writable(member)

    def update_stopped_member(self, cluster, through):
        """The other members dial whichever URLs are accepted."""
        stopped = cluster.followers()[-1]
        stopped_id = member_id(stopped)
        stopped.terminate()
        accepted = 0
        for urls in unusual_urls(cluster.folder):
            logged = through.log_text().count("peer-unreachable")
            if not isinstance(call(through, UPDATE, ID=stopped_id, peerURLs=urls), Failed):
                accepted += 1
                self.assert_serving(cluster)
                if accepted == 1:
                    eventually("the URL is dialed",
                               lambda n=logged: through.log_text().count("peer-unreachable") > n)
        self.assertGreaterEqual(accepted, 4)
        for member in cluster.running():
            member.terminate()
        cluster.start(*(member for member in cluster.members if member is not stopped))
        self.assert_serving(cluster)
        cluster.start(stopped)
        self.assert_serving(cluster)

    def add_and_remove_members(self, cluster, through):
        """A new member is dialed at once."""
        for number, urls in enumerate(unusual_urls(cluster.folder)):
            added = call(through, ADD, peerURLs=urls, isLearner=number % 2 == 1)
            if not isinstance(added, Refused):
                self.assertNotIsInstance(added, Failed, urls)
                call(through, PROMOTE, ID=added.member.ID)
                call(through, "etcdserverpb.Maintenance/MoveLeader", targetID=added.member.ID)
                self.assertNotIsInstance(call(through, REMOVE, ID=added.member.ID), Failed)

    def check(self, cluster):
        leader = cluster.start_and_wait().leader()
        self.add_and_remove_members(cluster, leader)
        if isinstance(cluster, SecureCluster):
            call(leader, "kvd.v1.Trust/Adopt", check_only=True,
                 ca=read(cluster.pki + "/ca.crt"), ca_key=read(cluster.pki + "/ca.key"),
                 certificates=[read(path) for path in glob.glob(cluster.pki + "/m?.crt")])
        for member in (leader, cluster.followers()[0]):
            for name, fields in unusual_requests(member_id(member)):
                call(member, name, **fields)
        self.assert_serving(cluster)
        self.update_stopped_member(cluster, cluster.leader())
        self.assertEqual(len(cluster.running()), len(cluster.members))

    def test_plaintext(self):
        with Cluster("admin-plaintext", 3, ANY_TIME) as cluster:
            self.check(cluster)

    def test_client_tls_only(self):
        with ClientTlsCluster("admin-client-tls", 3, ANY_TIME) as cluster:
            self.check(cluster)

    def test_external_ca(self):
        with SecureCluster("admin-external-ca", 3, ANY_TIME) as cluster:
            self.check(cluster)

    def test_managed_certificates(self):
        with ManagedCluster("admin-managed", 3, ANY_TIME) as cluster:
            self.check(cluster)


class MovingMember(SecureMember):
    """Follows docs/external-ca.md from plaintext to peer TLS; `round` is its last round."""

    client_url = Member.client_url

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.round = 0
        self.plain_url = "http://127.0.0.1:%d" % self.peer_port
        self.tls_url = "https://127.0.0.1:%d" % ports.take()

    @property
    def peer_url(self):
        return self.tls_url if self.round >= 2 else self.plain_url

    def options(self, initial_cluster, token):
        options = Member.options(self, initial_cluster, token)
        if self.round > 0:
            options.update({option: value
                            for option, value in super().options(initial_cluster, token).items()
                            if option.startswith("--peer-")})
        if self.round in (1, 2):
            options["--listen-peer-urls"] = self.plain_url + "," + self.tls_url
        return options


class MovingCluster(SecureCluster):
    member_type = MovingMember

    def connect(self, endpoint, timeout=5.0):
        return Client(endpoint, timeout)

    def restart_in_round(self, member, number):
        member.terminate()
        for other in self.running():
            self.wait_writable(other)
        member.round = number
        self.start(member)


class PeerTls(unittest.TestCase):
    def test_a_member_that_only_tls_can_reach_is_not_added_to_a_plaintext_cluster(self):
        with Cluster("add-https", 1).start_and_wait() as cluster:
            member = cluster.members[0]
            refused = call(member, ADD, peerURLs=["https://127.0.0.1:%d" % ports.take()])
            self.assertIsInstance(refused, Refused)
            self.assertIn("this member has no peer TLS", refused.text)
            self.assertEqual(len(member.client.members()), 1)

    def test_a_rolling_move_to_peer_tls_keeps_the_quorum(self):
        with MovingCluster("move-to-tls").start_and_wait() as cluster:
            first, second, _ = cluster.members
            cluster.restart_in_round(first, 3)  # too early: the others have no peer TLS
            eventually("the reason is logged", lambda: "has no peer TLS" in second.log_text())
            for number in (1, 2, 3):
                for member in cluster.members:
                    cluster.restart_in_round(member, number)
                    cluster.wait_writable(member)
            self.assertEqual({url for one in first.client.members() for url in one.peerURLs},
                             {member.tls_url for member in cluster.members})


if __name__ == "__main__":
    report.main()
