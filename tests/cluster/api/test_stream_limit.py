#!/usr/bin/env tests/tools/python
"""Streams beyond --max-concurrent-streams fail with the reason, and other calls still complete."""

import subprocess
import tempfile
import unittest
from typing import Any

import grpc

from tests.harness import report
from tests.harness.api import Api, message, methods
from tests.harness.app_cluster import AppCluster, UserApi
from tests.harness.cluster import eventually
from tests.harness.kvctl import KVCTL

STAGE = 2
NEEDS = ["servers"]

LIMIT = 8
MANY = 100  # more than the limit and the reserve together
SECONDS = 60
WATCH = "etcdserverpb.Watch/Watch"
REFUSED = 'kvd_refused_total{reason="streams"}'


def begin(api: Api, name: str, /, **fields: Any) -> Any:
    """Begins a streaming call with one request. Unlike api.stream(), it needs no thread."""
    method = methods[name]
    call = api.channel.unary_stream(method.path, method.request.SerializeToString,
                                    method.reply.FromString)
    return call(method.request(**fields), timeout=SECONDS)


def watch(api: Api) -> Any:
    return begin(api, WATCH, create_request=message("etcdserverpb.WatchCreateRequest")(key=b"k"))


class StreamLimit(unittest.TestCase):
    cluster: AppCluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = AppCluster("stream-limit", 1, {"--max-concurrent-streams": str(LIMIT)})
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.start_and_wait()

    def setUp(self) -> None:
        assert self.cluster.app
        self.user, self.member = self.cluster.app, self.cluster.members[0]
        self.api = UserApi(self.member.endpoint, self.user, SECONDS)
        self.addCleanup(self.api.close)

    def fill(self) -> list[Any]:
        streams = [watch(self.api) for _ in range(LIMIT)]
        for stream in streams:
            self.assertTrue(next(stream).created)
        return streams

    def test_further_watches_fail_until_a_stream_ends(self) -> None:
        before = self.member.metric(REFUSED)
        streams = self.fill()

        for stream in [watch(self.api) for _ in range(MANY)]:
            self.assertRaises(grpc.RpcError, next, stream)
            self.assertEqual(stream.code(), grpc.StatusCode.RESOURCE_EXHAUSTED)
            self.assertIn("--max-concurrent-streams", stream.details())

        self.assertEqual(self.member.metric(REFUSED) - before, MANY)
        self.assertIn("--max-concurrent-streams", self.member.log_text())
        streams.pop().cancel()
        self.api.call("etcdserverpb.KV/Put", key=b"k", value=b"v")
        self.assertTrue(next(watch(self.api)).created)
        for stream in streams:
            self.assertEqual(next(stream).events[0].kv.value, b"v")

    def test_bursts_of_short_calls_and_renewals_complete_at_the_limit(self) -> None:
        streams = self.fill()
        lease = self.api.call("etcdserverpb.Lease/LeaseGrant", TTL=600).ID

        puts = [self.api.begin("etcdserverpb.KV/Put", key=b"put") for _ in range(MANY)]
        for put in puts:
            put.wait(SECONDS)
        lists = [begin(self.api, "etcdserverpb.KV/RangeStream", key=b"put") for _ in range(MANY)]
        for chunks in lists:
            self.assertTrue(list(chunks))
        renewals = [begin(self.api, "etcdserverpb.Lease/LeaseKeepAlive", ID=lease)
                    for _ in range(MANY)]
        for renewal in renewals:
            self.assertEqual([response.TTL for response in renewal], [600])

        self.assertFalse(any(stream.done() for stream in streams))

    def test_renewals_do_not_count_against_watches(self) -> None:
        lease = self.api.call("etcdserverpb.Lease/LeaseGrant", TTL=600).ID
        for _ in range(LIMIT):
            renewals = self.api.stream("etcdserverpb.Lease/LeaseKeepAlive")
            self.addCleanup(renewals.cancel)
            renewals.send(ID=lease)
            self.assertEqual(renewals.read(SECONDS).TTL, 600)

        self.assertEqual(len(self.fill()), LIMIT)

    def test_kvctl_opens_more_connections_for_its_watches(self) -> None:
        revision = self.api.call("etcdserverpb.KV/Put", key=b"many", value=b"seen").header.revision
        before = self.member.metric(REFUSED)

        with tempfile.TemporaryFile("w+") as output, subprocess.Popen(
                [KVCTL, "watch", "-i"], env=self.user.environment, stdin=subprocess.PIPE,
                stdout=output, stderr=output, text=True) as process:
            def all_have_the_event() -> bool:
                with open("/proc/self/fd/%d" % output.fileno(), encoding="utf-8") as file:
                    return file.read().count("seen") == MANY

            print("watch --rev %d many\n" % revision * MANY, end="", file=process.stdin, flush=True)
            try:
                eventually("every watch has the event", all_have_the_event, SECONDS)
            finally:
                process.terminate()

        self.assertEqual(self.member.metric(REFUSED), before)


if __name__ == "__main__":
    report.main()
