#!/usr/bin/env tests/tools/python
"""A half-closed stream that can produce no more responses does not exhaust its connection."""

import contextlib
import http.client
import json
import random
import unittest
from typing import Any

import grpc

from tests.harness import report
from tests.harness.app_cluster import AppCluster, UserApi
from tests.harness.rest import b64

STAGE = 2
NEEDS = ["servers"]

LIMIT = 4
SECONDS = 30
WATCH = "etcdserverpb.Watch/Watch"


class HalfClosed(unittest.TestCase):
    options = {"--io-threads": "0"}

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = AppCluster(cls.__name__, 1,
                                 {"--max-concurrent-streams": str(LIMIT), **cls.options})
        cls.addClassCleanup(cls.cluster.close)
        cls.member = cls.cluster.members[0]
        cls.member.variables["KVD_DEFAULT_IO_INLINE"] = "false"
        cls.cluster.start_and_wait()
        for line in ("put k 1", "put k 2", "compaction 3"):
            cls.cluster.kvctl(*line.split())

    def connect(self, user: Any = None) -> UserApi:
        return self.enterContext(UserApi(self.member.endpoint, user or self.cluster.app, SECONDS))

    def assert_ends(self, stream: Any, code: Any = grpc.StatusCode.CANCELLED) -> None:
        stream.wait_end(SECONDS)
        self.assertEqual((stream.running.code(), stream.read()), (code, None))

    def test_random_watch_streams_end_unless_a_watcher_remains(self) -> None:
        api, choices = self.connect(), random.Random(1)
        creates = {"live": {}, "canceled": {}, "compacted": {"start_revision": 1},
                   "refused": {"range_end": b"a"}}
        for _ in range(25 * LIMIT):
            stream = api.stream(WATCH)
            fates = choices.choices(list(creates), k=choices.randrange(4))
            for number, fate in enumerate(fates, 1):
                stream.send(create_request=dict(creates[fate], key=b"k", watch_id=number))
                if fate == "canceled":
                    stream.send(cancel_request={"watch_id": number})
            if choices.random() < 0.5:
                stream.send_all()
            responses = [stream.read(SECONDS) for fate in fates
                         for _ in range(1 if fate in ("live", "refused") else 2)]
            stream.send_all()

            live = fates.count("live")
            self.assertEqual(sum(one.canceled for one in responses), len(fates) - live, fates)
            if live:
                for value in (b"1", b"2"):
                    api.call("etcdserverpb.KV/Put", key=b"k", value=value)
                    for _ in range(live):
                        self.assertEqual(stream.read(SECONDS).events[0].kv.value, value)
                stream.cancel()
            else:
                self.assert_ends(stream)

    def test_a_lost_permission_ends_the_stream_and_denied_watches_leave_room(self) -> None:
        api = self.connect(self.cluster.login("reader"))
        self.cluster.kvctl("user", "grant-role", "reader", "app")
        stream = api.stream(WATCH)
        stream.send(create_request={"key": b"k"})
        stream.send_all()
        self.assertFalse(stream.read(SECONDS).canceled)
        self.cluster.kvctl("user", "revoke-role", "reader", "app")
        self.cluster.kvctl("put", "k", "secret")
        self.assertIn("permission denied", stream.read(SECONDS).cancel_reason)
        self.assert_ends(stream)

        denied = []
        for _ in range(3 * LIMIT):
            stream = api.stream(WATCH)
            stream.send(create_request={"key": b"k"})
            self.assertIn("permission denied", stream.read(SECONDS).cancel_reason)
            stream.send_all()
            if len(denied) < LIMIT // 2:
                self.assertRaises(TimeoutError, stream.wait_end, 1)
                denied.append(stream)
            else:
                self.assert_ends(stream, grpc.StatusCode.OK)

    def test_the_other_bidirectional_streams_answer_and_end(self) -> None:
        api = self.connect()
        lease = api.call("etcdserverpb.Lease/LeaseGrant", TTL=600).ID
        reflection = "grpc.reflection.%s.ServerReflection/ServerReflectionInfo"
        for name, request in (("etcdserverpb.Lease/LeaseKeepAlive", {"ID": lease}),
                              ("etcdserverpb.Lease/LeaseKeepAlive", {"ID": 1}),
                              (reflection % "v1", {"list_services": ""}),
                              (reflection % "v1alpha", {"list_services": ""})):
            for count in range(LIMIT + 1):
                stream = api.stream(name)
                for _ in range(count):
                    stream.send(**request)
                stream.send_all()
                for _ in range(count):
                    self.assertIsNotNone(stream.read(SECONDS))
                self.assert_ends(stream, grpc.StatusCode.OK)

    def test_a_json_watch_stays_open_until_its_client_closes_it(self) -> None:
        for line in ("user add web:secret", "user grant-role web app"):
            self.cluster.kvctl(*line.split())
        login = self.connect().call("etcdserverpb.Auth/Authenticate", name="web", password="secret")
        connection = self.enterContext(contextlib.closing(http.client.HTTPSConnection(
            self.member.endpoint, timeout=SECONDS, context=self.cluster.app.tls_context())))

        def watch(*more: Any, **fields: Any) -> Any:
            requests = [{"create_request": dict(fields, key=b64("k"))}, *more]
            connection.request("POST", "/v3/watch", "\n".join(map(json.dumps, requests)),
                               {"Authorization": login.token})
            return (json.loads(line)["result"] for line in connection.getresponse())

        for more, fields in (([{"cancel_request": {}}], {}), ([], {"range_end": b64("a")}),
                             ([], {"start_revision": 1})):
            results = watch(*more, **fields)
            self.assertTrue(any(result.get("canceled") for result in results))
            connection.sock.settimeout(0.3)
            self.assertRaises(TimeoutError, next, results)
            connection.close()
        live = watch()
        self.assertTrue(next(live)["created"])
        self.cluster.kvctl("put", "k", "json")
        self.assertEqual(next(live)["events"][0]["kv"]["value"], b64("json"))


class HalfClosedOnThreads(HalfClosed):
    options = {"--io-threads": "2"}


if __name__ == "__main__":
    report.main()
