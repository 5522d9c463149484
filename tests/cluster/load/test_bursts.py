#!/usr/bin/env tests/tools/python
"""Bursts of large writes wait, and writes over a quota stay out of the Raft log."""

import os
import threading
import unittest
from typing import Any, Callable, Iterator

import grpc
from etcd3 import etcdrpc

from tests.harness import kvctl, report
from tests.harness.client import Refused, op_put
from tests.harness.cluster import Cluster, eventually
from tests.harness.wire import message

STAGE = 2
NEEDS = ["servers"]

SCALE = int(os.environ.get("SCALE", "1"))
VALUE = b"v" * 500000
SECONDS = 120
HOLDER_SECONDS = 45
MEMORY = "kvd_client_memory_received_bytes"
OWN_CONNECTION = (("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0))


def op_delete(key: bytes) -> Any:
    return etcdrpc.RequestOp(request_delete_range=etcdrpc.DeleteRangeRequest(key=key))


class Bursts(unittest.TestCase):
    def test_a_burst_of_several_times_the_memory_waits_and_lets_small_calls_pass(self) -> None:
        with Cluster("bursts", options={"--request-memory-bytes": "12MiB"}) as cluster:
            members = cluster.start_and_wait().members
            channels = [grpc.insecure_channel(members[number % 2].endpoint, OWN_CONNECTION)
                        for number in range(8)]
            puts = [one.unary_unary("/etcdserverpb.KV/Put") for one in channels]
            large = etcdrpc.PutRequest(key=b"large", value=VALUE).SerializeToString()
            small = etcdrpc.PutRequest(key=b"small").SerializeToString()

            for _ in range(SCALE):
                burst = [puts[number % len(puts)].future(large, SECONDS) for number in range(96)]
                for put in puts:
                    put(small, SECONDS)
                self.assertEqual({call.details() for call in burst if call.exception()}, set())

            self.assertEqual(members[2].client.range(b"large").kvs[0].version, 96 * SCALE)
            for channel in channels:
                channel.close()


class Holders(unittest.TestCase):
    """With this little memory, only one large request at a time is let in."""

    def setUp(self) -> None:
        cluster = self.enterContext(
            Cluster("bursts-holders", size=1, options={"--request-memory-bytes": "1MiB"}))
        self.member = cluster.start_and_wait().members[0]
        self.channel = self.enterContext(
            grpc.insecure_channel(self.member.endpoint, OWN_CONNECTION))

    def test_a_campaign_that_waits_does_not_block_large_writes(self) -> None:
        client = self.member.client
        campaign = self.channel.unary_unary("/v3electionpb.Election/Campaign")
        for lease in (1, 2):
            client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(ID=lease, TTL=3600), SECONDS)
        campaign(message((1, "job"), (2, 1)), SECONDS)
        waiting = campaign.future(message((1, "job"), (2, 2), (3, VALUE)))
        eventually("the candidate", lambda: client.range(b"job/2", count_only=True).count, SECONDS)

        client.put(b"large", VALUE, HOLDER_SECONDS)

        self.assertFalse(waiting.done())

    def test_a_request_that_is_never_ended_does_not_block_large_writes(self) -> None:
        over = threading.Event()
        self.addCleanup(over.set)

        def without_end() -> Iterator[bytes]:
            yield etcdrpc.PutRequest(key=b"stalled", value=VALUE).SerializeToString()
            over.wait()

        stalled = self.channel.stream_unary("/etcdserverpb.KV/Put").future(without_end())
        eventually("the request", lambda: self.member.metric(MEMORY) >= len(VALUE), SECONDS)

        self.member.client.put(b"large", VALUE, HOLDER_SECONDS)

        self.assertEqual(stalled.code(), grpc.StatusCode.UNAVAILABLE)


class EarlyRejection(unittest.TestCase):
    def refusal(self, write: Callable[[], Any]) -> str:
        with self.assertRaises(Refused) as caught:
            write()
        return str(caught.exception.text)

    def test_only_certain_rejections_skip_the_log(self) -> None:
        with Cluster("bursts-quota", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            client = member.client
            kvctl.must([member], "quota", "set", "/a/", "--bytes", "600000")
            client.put(b"/a/1", VALUE)
            absent = etcdrpc.Compare(key=b"/a/2", target=etcdrpc.Compare.MOD, mod_revision=0)
            present = etcdrpc.Compare(key=b"/a/1", target=etcdrpc.Compare.MOD, mod_revision=0)
            index = client.status().raftIndex

            for write in (lambda: client.put(b"/a/2", VALUE),
                          lambda: client.txn(compare=[absent], success=[op_put(b"/a/2", VALUE)])):
                self.assertIn('"/a/" uses 500004 of 600000 bytes', self.refusal(write))

            self.assertEqual(client.status().raftIndex, index)
            self.assertEqual(member.metric('kvd_prefix_quota_rejected_total{prefix="/a/"}'), 2)
            self.assertIn("lease not found", self.refusal(lambda: client.call(
                "KV/Put", etcdrpc.PutRequest(key=b"/a/2", value=VALUE, lease=7))))
            self.assertFalse(
                client.txn(compare=[present], success=[op_put(b"/a/2", VALUE)]).succeeded)
            client.txn(success=[op_put(b"/a/2", VALUE), op_delete(b"/a/1")])
            client.txn(success=[op_put(b"/a/3", VALUE), op_put(b"/a/2", b"")])

    def test_a_new_request_id_skips_the_log_and_a_used_one_gets_its_result(self) -> None:
        with Cluster("bursts-ids", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            client = member.client
            kvctl.must([member], "quota", "set", "/a/", "--keys", "1")
            issued = client.channel.unary_unary("/kvd.v1.History/NewRequestID")(b"", SECONDS)[2:]

            def put(request_id: bytes) -> Any:
                return client.channel.unary_unary("/etcdserverpb.KV/Put").future(
                    etcdrpc.PutRequest(key=b"/a/1").SerializeToString(), SECONDS,
                    metadata=(("kvd-request-id", request_id.decode()),))

            first = etcdrpc.PutResponse.FromString(put(issued).result()).header.revision
            client.txn(success=[op_delete(b"/a/1"), op_put(b"/a/2", b"")])
            index = client.status().raftIndex

            self.assertIn("uses 1 of 1 keys", put(issued + b".2").details())
            self.assertIn("uses 1 of 1 keys", kvctl.run([member], "put", "/a/3", "x").stderr)
            self.assertEqual(client.status().raftIndex, index)
            self.assertEqual(etcdrpc.PutResponse.FromString(put(issued).result()).header.revision,
                             first)
            self.assertEqual(put(b"0" * 16 + issued[16:]).code(), grpc.StatusCode.ABORTED)

    def test_a_member_that_lags_does_not_reject_what_fits(self) -> None:
        with Cluster("bursts-lag") as cluster:
            cluster.start_and_wait()
            leader = cluster.leader()
            lagging = next(one for one in cluster.members if one is not leader)
            kvctl.must([leader], "quota", "set", "/a/", "--keys", "1")
            put = lagging.client.channel.unary_unary("/etcdserverpb.KV/Put")
            lagging.client.put(b"/a/0", b"")

            for number in range(5):
                lagging.pause()
                leader.client.txn(success=[op_delete(b"/a/%d" % number)])
                call = put.future(
                    etcdrpc.PutRequest(key=b"/a/%d" % (number + 1)).SerializeToString(), SECONDS)
                lagging.resume()
                self.assertIsNone(call.exception())

    def test_a_user_without_permission_learns_nothing_about_the_quota(self) -> None:
        with Cluster("bursts-auth", size=1, options={"--bcrypt-cost": "4"}) as cluster:
            member = cluster.start_and_wait().members[0]
            kvctl.must([member], "quota", "set", "/a/", "--bytes", "1KiB")
            for user in ("root:secret", "ann:secret"):
                kvctl.must([member], "user", "add", user)
            kvctl.must([member], "role", "add", "root")
            kvctl.must([member], "user", "grant-role", "root", "root")
            kvctl.must([member], "auth", "enable")
            token = member.client.call("Auth/Authenticate", etcdrpc.AuthenticateRequest(
                name="ann", password="secret")).token
            put = member.client.channel.unary_unary("/etcdserverpb.KV/Put")

            call = put.future(etcdrpc.PutRequest(key=b"/a/1", value=VALUE).SerializeToString(),
                              SECONDS, metadata=(("token", token),))

            self.assertEqual(call.code(), grpc.StatusCode.PERMISSION_DENIED)


if __name__ == "__main__":
    report.main()
