#!/usr/bin/env tests/tools/python
"""Prefix quotas and lease ownership on real members, through kvctl and the etcd API."""

import json
import os
import shutil
import unittest
from typing import Any, Callable

import grpc
from etcd3 import etcdrpc

from tests.harness import kvctl, report
from tests.harness.client import Refused
from tests.harness.cluster import Cluster, Member, eventually, is_kvd
from tests.harness.wire import message

STAGE = 2
NEEDS = ["servers"]

STORE = {"--quota-backend-bytes": "16MiB", "--auto-compaction-retention": "72h"}
SHORT_LOG = {"--snapshot-count": "50", "--snapshot-catchup-entries": "20",
             "--log-hold-entries": "20", "--bcrypt-cost": "4"}
LARGE = b"v" * 1000000
ROOT = ("--user", "root:secret")
ANN = ("--user", "ann:secret")
BOB = ("--user", "bob:secret")


def quotas(member: Member, *more: str) -> dict[str, dict[str, Any]]:
    listed = json.loads(kvctl.must([member], "quota", "list", "-w", "json", *more))
    return {quota["prefix"]: quota for quota in listed["quotas"]}


def throttled(member: Member) -> tuple[list[str], list[str]]:
    """The throttled prefixes according to quota list and to doctor."""
    findings = json.loads(kvctl.run([member], "doctor", "-w", "json").stdout)["findings"]
    return ([prefix for prefix, quota in quotas(member).items() if quota.get("throttled")],
            [one["text"].split()[2] for one in findings if one["kind"] == "prefix-throttled"])


def grant(member: Member) -> int:
    return int(member.client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(TTL=3600), 60).ID)


def call(member: Member, path: str, request: bytes) -> bytes:
    return bytes(member.client.outcome(member.client.channel.unary_unary(path), request, 60))


@unittest.skipUnless(is_kvd(), "etcd has no prefix quotas")
class Sharing(unittest.TestCase):
    def first_refusal(self, write: Callable[[int], object], tries: int) -> Refused:
        with self.assertRaises(Refused) as caught:
            for number in range(tries):
                write(number)
        return caught.exception

    def assert_fails(self, member: Member, text: str, *arguments: str) -> None:
        done = kvctl.run([member], *arguments)
        self.assertNotEqual(done.returncode, 0, arguments)
        self.assertIn(text, done.stderr)

    def test_every_kind_of_write_gets_the_explanation(self) -> None:
        with Cluster("sharing-writes", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            lease = grant(member)
            kvctl.must([member], "put", "/a/1", "x")
            kvctl.must([member], "put", "/a/2", "x")
            self.assertIn("over quota", kvctl.must([member], "quota", "set", "/a/", "--keys", "1",
                                                   "--bytes", "1KiB"))
            text = 'prefix quota exceeded: "/a/" uses 2 of 1 keys'

            refusal = self.first_refusal(lambda _: member.client.put(b"/a/3", b""), 1)
            self.assertEqual(refusal.code, grpc.StatusCode.RESOURCE_EXHAUSTED)
            self.assertIn(text, refusal.text)
            self.assert_fails(member, text, "lock", "/a/job", "--", "true")
            for path in ("/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"):
                with self.assertRaisesRegex(Exception, text):
                    call(member, path, message((1, "/a/job"), (2, lease)))
            self.assertIn('kvd_prefix_quota_rejected_total{prefix="/a/"} 4\n',
                          member.page("/metrics"))

            kvctl.must([member], "quota", "set", "/a/", "--keys", "unlimited")
            self.assertEqual(quotas(member)["/a/"]["max_bytes"], 1024)
            kvctl.must([member], "quota", "delete", "/a/")
            member.client.put(b"/a/3", LARGE)
            self.assert_fails(member, "no quota has exactly this prefix", "quota", "delete", "/a/")
            self.assertIn("no wildcards",
                          kvctl.run([member], "quota", "set", "/b/*", "--keys", "1").stderr)
            self.assert_fails(member, "specify --bytes", "quota", "set", "/a/")
            for size in ("0", "-1", "1.5GB", "10M", "", "99999999999GiB"):
                self.assert_fails(member, "--bytes", "quota", "set", "/a/", "--bytes=" + size)

    def test_the_metrics_page_holds_the_most_and_longest_prefixes(self) -> None:
        with Cluster("sharing-metrics", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            for number in range(200):
                prefix = b"\xff" * 127 + bytes([255 - number])
                call(member, "/kvd.v1.Sharing/SetQuota",
                     message((1, prefix), (2, 2 ** 62), (3, 2 ** 62)))
            self.assertEqual(member.page("/metrics").count('{prefix="%FF'), 7 * 200)
            self.assertEqual(len(kvctl.must([member], "quota", "list").splitlines()), 200)

    def test_churn_throttles_its_prefix_and_leaves_space_for_others(self) -> None:
        with Cluster("sharing-churn", size=1, options=STORE) as cluster:
            member = cluster.start_and_wait().members[0]
            client = member.client
            client.timeout = 60
            for prefix in ("/a/", "/b/"):
                kvctl.must([member], "quota", "set", prefix, "--bytes", "2MB")
            lease = grant(member)

            self.assertEqual(throttled(member), ([], []))
            for write in (lambda _: client.put(b"/a/large", LARGE),
                          lambda _: client.call("KV/Put", etcdrpc.PutRequest(
                              key=b"/a/small", value=LARGE[:7000], lease=lease))):
                self.assertIn('prefix is throttled: "/a/"', self.first_refusal(write, 1000).text)
                self.assertEqual(throttled(member), (["/a/"], ["/a/"]))
            self.assertRegex(kvctl.must([member], "quota", "list"), r"^/a/ .* throttled\n/b/")

            revision = client.put(b"/b/large", LARGE)
            kvctl.must([member], "lock", "/b/job", "--", "true")
            self.assertEqual(member.metric("kvd_quota_exceeded"), 0)
            client.compact(revision, physical=True)
            client.put(b"/a/large", LARGE)
            self.assertEqual(throttled(member), ([], []))

    def test_ignore_value_and_proclaim_do_not_pass_the_database_quota(self) -> None:
        with Cluster("sharing-full", size=1, options={**STORE, "--quota-backend-bytes": "4MiB"}) \
                as cluster:
            member = cluster.start_and_wait().members[0]
            member.client.timeout = 60
            lease = grant(member)
            value = b"v" * 1450000  # a second copy does not fit
            member.client.put(b"other", b"v" * 1300000)
            revision = member.client.call("KV/Put", etcdrpc.PutRequest(
                key=b"e/%x" % lease, value=value, lease=lease)).header.revision
            again = etcdrpc.PutRequest(key=b"e/%x" % lease, ignore_value=True, lease=lease)
            leader = message((1, "e"), (2, again.key), (3, revision), (4, lease))

            eventually("the member has measured its size", lambda: member.metric(
                "etcd_mvcc_db_total_size_in_use_in_bytes") > 2750000)
            refusal = self.first_refusal(lambda _: member.client.call("KV/Put", again), 1)
            self.assertIn("database space exceeded", refusal.text)
            with self.assertRaisesRegex(Exception, "database space exceeded"):
                call(member, "/v3electionpb.Election/Proclaim", message((1, leader), (2, value)))
            kvctl.must([member], "lock", "/b/job", "--", "true")

    def assert_enforced(self, member: Member, lease: str) -> None:
        self.assertEqual(list(quotas(member, *ANN)), ["/ann/"])
        self.assertEqual(quotas(member, *ROOT)["/ann/"]["keys"], 1)
        self.assert_fails(member, "uses 1 of 1 keys", "put", "/ann/2", "x", *ANN)
        self.assert_fails(member, "permission denied", "lease", "revoke", lease, *BOB)
        self.assert_fails(member, "permission denied", "put", "/bob/k", "x", "--lease", lease,
                          *BOB)
        self.assert_fails(member, "permission denied", "lease", "keep-alive", "--once", lease,
                          *BOB)
        kvctl.must([member], "lease", "keep-alive", "--once", lease, *ANN)
        for user, owner in ((ROOT, "ann"), (ANN, "ann"), (BOB, "another user")):
            self.assertRegex(kvctl.must([member], "lease", "timetolive", lease, *user),
                             r"remaining\(\d+s\), owner\(%s\)\n$" % owner)
        for output, text in (("json", '"owner":"ann"'), ("fields", '"Owner" : "ann"'),
                             ("table", "OWNER")):
            self.assertIn(text, kvctl.must([member], "lease", "timetolive", lease, "--keys",
                                           "-w", output, *ROOT))

    def test_they_reach_a_lagging_member_and_survive_a_restore(self) -> None:
        with Cluster("sharing-state", options=SHORT_LOG) as cluster:
            cluster.start_and_wait()
            leader, lagging = cluster.leader(), cluster.followers()[0]
            lagging.kill()
            for name in ("root", "ann", "bob"):
                kvctl.must([leader], "user", "add", name + ":secret")
                kvctl.must([leader], "role", "add", name)
                kvctl.must([leader], "user", "grant-role", name, name)
                kvctl.must([leader], "role", "grant-permission", name, "readwrite",
                           "/%s/" % name, "--prefix")
                kvctl.must([leader], "quota", "set", "/%s/" % name, "--keys", "1")
            self.assertIn("no effect", kvctl.must([leader], "lease", "ownership", "on"))
            kvctl.must([leader], "auth", "enable")
            for about in ('"prefix=/ann/ max_keys=1"', '"enabled=true"'):
                eventually("the audit log has " + about, lambda: about in leader.log_text())
            lease = kvctl.must([leader], "lease", "grant", "3600", *ANN).split()[1]
            leader.client.sign_in("ann", "secret")
            for _ in range(150):
                leader.client.put(b"/ann/1", b"x", timeout=60)

            eventually("the Raft logs are too short for the lagging member", lambda: all(
                one.metric("kvd_log_first_index") > 30 for one in cluster.running()))
            cluster.start(lagging)
            eventually("the snapshot is installed",
                       lambda: lagging.metric("kvd_states_installed_total"))
            self.assert_enforced(lagging, lease)

            backup = os.path.join(cluster.folder, "backup.db")
            kvctl.must([lagging], "snapshot", "save", backup, *ROOT)
            for member in cluster.members:
                member.kill()
                shutil.rmtree(member.data_dir)
                kvctl.must([member], "snapshot", "restore", backup, "--data-dir", member.data_dir,
                           "--name", member.name, "--initial-cluster", cluster.initial_cluster(),
                           "--initial-advertise-peer-urls", member.peer_url)
            cluster.start(*cluster.members)
            eventually("the restored cluster serves",
                       lambda: kvctl.run([leader], "quota", "list", *ROOT).returncode == 0)
            self.assert_enforced(leader, lease)


if __name__ == "__main__":
    report.main()
