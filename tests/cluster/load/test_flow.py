#!/usr/bin/env tests/tools/python
"""Flow control on every transport (transports.py): a stalled reader delays only itself, its memory
shows in the metrics and is released, and errors are truthful about what was applied."""

import contextlib
import itertools
import socket
import unittest

from tests.harness import hostile, report
from tests.harness.api import Api, methods
from tests.harness.cluster import WRAPPER, Cluster, eventually, is_kvd
from tests.harness.transports import (DELETE, GRPC, HOST, KEEP_ALIVE, OPEN_WINDOW, PUT, RANGE,
                                      TRANSPORTS, TXN, WATCH, Rejected, frames)

STAGE = 2
NEEDS = ["servers"]

MIB = 1 << 20
VALUE = bytes(range(256)) * 4096
HUGE = 34           # values: more than a connection may take of the pool
RESPONSE_MAX = 40 * MIB
POOL = 64 * MIB     # LIMIT_CLIENT_UNSENT
SMALL_KEYS = 640    # more than one page of a read
STALLED = 12        # connections
IN_MEMORY = {"sort_order": 1, "sort_target": 4}  # a sort by value builds its whole reply
RESOURCE_EXHAUSTED, INTERNAL = 8, 13
RANGES_ANSWERED = ('grpc_server_handled_total{grpc_code="OK",grpc_method="Range",'
                   'grpc_service="etcdserverpb.KV",grpc_type="unary"}')


def prefix(name, **more):
    return dict(key=name + b"/", range_end=name + b"0", **more)


class Teams:
    """A member with the users careless and careful, who may both do anything."""

    def __init__(self, cluster):
        self.member = cluster.start_and_wait().members[0]
        self.port = self.member.client_port
        with Api(self.member.endpoint) as api:
            for name in ("root", "careless", "careful"):
                api.call("etcdserverpb.Auth/UserAdd", name=name, password="p")
                api.call("etcdserverpb.Auth/UserGrantRole", user=name, role="root")
            api.call("etcdserverpb.Auth/AuthEnable")
            self.careless, self.careful = (
                api.call("etcdserverpb.Auth/Authenticate", name=name, password="p").token
                for name in ("careless", "careful"))

    def fill(self, name, count, value, step=1):
        with Api(self.member.endpoint, 60) as api:
            for first in range(0, count, step):
                api.call(TXN, metadata=(("token", self.careful),), success=[
                    {"request_put": {"key": b"%s/%d" % (name, number), "value": value}}
                    for number in range(first, first + step)])

    def held(self):
        return sum(self.member.metric("kvd_client_memory_%s_bytes" % kind)
                   for kind in ("received", "unsent", "oversized"))

    def stall(self, transport, method, count=1, **fields):
        """A connection of the careless user that makes calls and reads nothing."""
        peer = socket.socket()
        peer.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        peer.settimeout(60)
        peer.connect((HOST, self.port))
        peer.sendall(b"".join(transport.requests(
            method, transport.encode(method, **fields), self.careless, count)))
        return peer


@unittest.skipUnless(is_kvd(), "kvd's own promises")
class Flow(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = Cluster("flow", size=1, options={"--max-response-bytes": str(RESPONSE_MAX),
                                                   "--bcrypt-cost": "4"})
        cls.addClassCleanup(cluster.close)
        cls.teams = Teams(cluster)
        cls.teams.fill(b"huge", HUGE, VALUE)
        cls.teams.fill(b"small", SMALL_KEYS, b"v", 128)

    def on_each(self, check, method=RANGE):
        for transport in TRANSPORTS:
            if transport.supports(method):
                with self.subTest(transport.name):
                    check(transport)
                    eventually("all memory is released", lambda: self.teams.held() == 0)

    def read(self, transport, token, **fields):
        return transport.call(self.teams.port, RANGE, token, **fields).kvs

    def test_stalled_readers_delay_only_themselves(self):
        """That nobody waits for the stalled readers to be closed is tested in simulated time, in
        test_call.c."""
        teams = self.teams
        eight = prefix(b"huge", limit=8, **IN_MEMORY)

        def check(transport):
            with contextlib.ExitStack() as stack:
                stack.enter_context(teams.stall(transport, RANGE, **prefix(b"huge", **IN_MEMORY)))
                eventually("the huge reply shows in the metrics",
                           lambda: teams.member.metric(
                               "kvd_client_memory_oversized_bytes") >= HUGE * MIB)
                for _ in range(STALLED):
                    stack.enter_context(teams.stall(transport, RANGE, 2, **eight))
                eventually("the others too",
                           lambda: teams.member.metric("kvd_client_memory_unsent_bytes") > POOL / 2)

                self.assertEqual(len(self.read(transport, teams.careless, **prefix(b"small"))),
                                 SMALL_KEYS)
                self.assertLess(teams.held(), POOL + RESPONSE_MAX)
                kvs = self.read(transport, teams.careful, **prefix(b"huge"))
                self.assertEqual([kv.value == VALUE for kv in kvs], [True] * HUGE)

        self.on_each(check)

    def test_a_connection_that_has_read_its_reply_holds_nothing(self):
        def check(transport):
            if transport is not GRPC:  # floods.py covers it, without a client that reads
                with self.teams.stall(transport, RANGE, **prefix(b"huge", limit=8)) as peer:
                    self.assertGreater(len(transport.read(peer)), 8 * MIB)
                    eventually("it holds nothing", lambda: self.teams.held() == 0)

        self.on_each(check)

    def test_a_read_over_the_limit_is_rejected(self):
        def check(transport):
            with self.assertRaises(Rejected) as caught:
                transport.call(self.teams.port, TXN, self.teams.careless,
                               success=[{"request_range": prefix(b"huge")}] * 2)
            self.assertEqual(caught.exception.code, RESOURCE_EXHAUSTED)
            self.assertIn("--max-response-bytes", caught.exception.text)

        self.on_each(check, TXN)

    def test_an_applied_write_is_never_reported_as_rejected(self):
        teams = self.teams

        def check(transport):
            key = transport.name.encode()
            with self.assertRaises(Rejected) as caught:
                transport.call(teams.port, TXN, teams.careless, success=[
                    {"request_put": {"key": key}}] + [{"request_range": prefix(b"huge")}] * 2)
            self.assertEqual(caught.exception.code, INTERNAL)
            self.assertIn("the write was applied", caught.exception.text)
            self.assertEqual(len(self.read(transport, teams.careless, key=key)), 1)

            teams.fill(b"gone", 3, VALUE)
            reply = transport.call(teams.port, DELETE, teams.careless,
                                   **prefix(b"gone", prev_kv=True))
            self.assertEqual([kv.value == VALUE for kv in reply.prev_kvs], [True] * 3)

        self.on_each(check, TXN)

    def test_a_transaction_that_wrote_nothing_is_never_reported_as_applied(self):
        teams = self.teams

        def lose(copies):
            with self.assertRaises(Rejected) as caught:
                GRPC.call(teams.port, TXN, teams.careless,
                          compare=[{"key": b"lost", "target": "MOD", "mod_revision": 1}],
                          success=[{"request_put": {"key": b"lost"}}],
                          failure=[{"request_range": prefix(b"huge")}] * copies)
            self.assertEqual(caught.exception.code, RESOURCE_EXHAUSTED)
            return caught.exception.text

        self.assertIn("exceeds --max-response-bytes", lose(2))
        with teams.stall(GRPC, RANGE, **prefix(b"huge", **IN_MEMORY)), \
                teams.stall(GRPC, WATCH, 48, create_request=prefix(b"huge", start_revision=1)), \
                teams.stall(GRPC, WATCH, 48, create_request=prefix(b"huge", start_revision=1)):
            eventually("less than the response is left",
                       lambda: teams.held() > POOL + RESPONSE_MAX - (HUGE - 2) * MIB)
            self.assertEqual(lose(1), "etcdserver: too many requests")
        eventually("all memory is released", lambda: teams.held() == 0)

    def test_stalled_streams_do_not_stop_the_small_calls_of_their_connection(self):
        teams = self.teams
        with Api(teams.member.endpoint, 60) as api:
            lease = api.call("etcdserverpb.Lease/LeaseGrant", TTL=3600,
                             metadata=(("token", teams.careless),)).ID
        watches = 48  # each fills its stream's window and is left with a value
        with teams.stall(GRPC, WATCH, watches,
                         create_request=prefix(b"huge", start_revision=1)) as peer:
            eventually("the connection has its share",
                       lambda: teams.member.metric("kvd_client_memory_unsent_bytes") > POOL / 2)
            peer.sendall(OPEN_WINDOW)
            streams, received = itertools.count(2 * watches + 1, 2), frames(peer)

            def ask(method, **fields):
                own = next(streams)
                body = GRPC.encode(method, **fields)
                peer.sendall(GRPC.request(method, body, teams.careless, own))
                answer = next(payload for kind, _, stream, payload in received
                              if (kind, stream) == (hostile.DATA, own))
                return methods[method].reply.FromString(answer[5:])

            self.assertEqual(ask(KEEP_ALIVE, ID=lease).TTL, 3600)
            self.assertEqual(ask(RANGE, key=b"small/1").kvs[0].value, b"v")
            self.assertTrue(ask(WATCH, create_request={"key": b"k"}).created)
            for _ in range(40):  # together more than the 64 KiB that may be unread
                self.assertEqual(len(ask(RANGE, **prefix(b"small", limit=100)).kvs), 100)
            received.close()
        eventually("all memory is released", lambda: teams.held() == 0)

    def test_unread_small_responses_stop_the_reads_of_a_connection_beyond_its_share(self):
        teams, watches, reads = self.teams, 48, 200

        def answered():
            return teams.member.metric(RANGES_ANSWERED)

        with teams.stall(GRPC, WATCH, watches,
                         create_request=prefix(b"huge", start_revision=1)) as peer:
            eventually("the connection has its share",
                       lambda: teams.member.metric("kvd_client_memory_unsent_bytes") > POOL / 2)
            before = answered()
            body = GRPC.encode(RANGE, **prefix(b"small", limit=100, serializable=True))  # 2 KB
            peer.sendall(b"".join(GRPC.request(RANGE, body, teams.careless, 2 * number + 1)
                                  for number in range(watches, watches + reads)))
            eventually("all have arrived",
                       lambda: teams.member.metric("kvd_client_calls") >= watches + reads)
            self.read(GRPC, teams.careful, key=b"k")
            self.assertLess(answered() - before, reads / 4)
        eventually("all memory is released", lambda: teams.held() == 0)


@unittest.skipUnless(is_kvd(), "kvd's own promises")
class Shares(unittest.TestCase):
    def test_a_user_with_every_connection_slot_does_not_lock_another_out(self):
        with Cluster("flow-slots", size=1, options={"--bcrypt-cost": "4"}) as cluster:
            cluster.members[0].wrapper = WRAPPER + ["prlimit", "--nofile=160"]
            teams = Teams(cluster)
            slots = int(teams.member.metric("kvd_client_connections_max"))
            with contextlib.ExitStack() as stack:
                for transport in TRANSPORTS:
                    for _ in range(slots):
                        peer = stack.enter_context(teams.stall(
                            TRANSPORTS[1], WATCH, create_request={"key": b"k"}))
                        self.assertIn(b"200 OK", peer.recv(4096))
                    with self.subTest(transport.name):
                        self.assertTrue(transport.call(teams.port, RANGE, teams.careful, key=b"k"))
                    stack.close()

    def test_a_user_with_too_many_open_calls_is_rejected_alone(self):
        options = {"--bcrypt-cost": "4", "--max-user-calls": "16"}
        with Cluster("flow-calls", size=1, options=options) as cluster:
            teams = Teams(cluster)
            with teams.stall(GRPC, WATCH, 20, create_request={"key": b"k"}):
                eventually("four streams are rejected",
                           lambda: teams.member.metric(
                               'kvd_refused_total{reason="user_calls"}') == 4)
                self.assertEqual(teams.member.metric("etcd_debugging_mvcc_watcher_total"), 16)
                for transport in TRANSPORTS:
                    with self.subTest(transport.name):
                        self.assertTrue(transport.call(teams.port, RANGE, teams.careful, key=b"k"))
                        with self.assertRaises(Rejected) as caught:
                            transport.call(teams.port, RANGE, teams.careless, key=b"k")
                        self.assertEqual(caught.exception.code, RESOURCE_EXHAUSTED)
            eventually("its calls have ended", lambda: teams.member.metric("kvd_client_calls") == 0)
            self.assertTrue(GRPC.call(teams.port, RANGE, teams.careless, key=b"k"))

    def test_the_rate_limit_of_a_user_holds_on_every_transport(self):
        options = {"--bcrypt-cost": "4", "--user-rate-limit": "1"}
        with Cluster("flow-rate", size=1, options=options) as cluster:
            teams = Teams(cluster)
            for transport in TRANSPORTS:
                method = PUT if transport.supports(PUT) else RANGE
                with self.subTest(transport.name), self.assertRaises(Rejected) as caught:
                    for _ in range(1000):
                        transport.call(teams.port, method, teams.careless, key=b"k")
                self.assertEqual(caught.exception.code, RESOURCE_EXHAUSTED)


if __name__ == "__main__":
    report.main()
