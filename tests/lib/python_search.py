"""How many connections a failover of the Python package opens, against scripted servers."""

import asyncio
import collections
import concurrent.futures
import contextlib
import itertools
import queue
import socket
import threading
import time
import unittest
import unittest.mock

import grpc

from tests.harness.cluster import eventually
from tests.lib import drivers  # noqa: F401
import kvd
from kvd._links import Links
from kvd._members import Members, parse
from kvd._wire import Message, encode

SECONDS = 60


class Member(grpc.GenericRpcHandler):
    """Grants and renews leases. The peer address of a call identifies its connection."""

    def __init__(self):
        self.has_leader, self.peers, self.refusals = True, set(), collections.Counter()
        self.may_renew = threading.Event()
        self.may_renew.set()
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(8), [self])
        self.endpoint = "127.0.0.1:%d" % self.server.add_insecure_port("127.0.0.1:0")
        self.server.start()

    def admit(self, context, kind):
        self.peers.add(context.peer())
        if not self.has_leader:
            self.refusals[kind] += 1
            context.abort(grpc.StatusCode.UNAVAILABLE, "etcdserver: no leader")

    def service(self, details):
        def call(request, context):
            self.admit(context, "call")
            return encode((2, id(context)), (3, 600)) if "Grant" in details.method else b""

        def renew(requests, context):
            for request in requests:
                self.admit(context, "renewal")
                self.may_renew.wait(SECONDS)
                yield encode((2, Message(request).integer(1)), (3, 600))

        if "KeepAlive" in details.method:
            return grpc.stream_stream_rpc_method_handler(renew)
        return grpc.unary_unary_rpc_method_handler(call)


class SlowMember(Member):
    """Answers a stream once, when it has all leases: a second sync would come too late."""

    LEASES = 5

    def __init__(self):
        self.ids, self.received = itertools.count(1), []
        super().__init__()

    def renew(self, requests, context):
        self.metadata = dict(context.invocation_metadata())
        ids = []
        for request in requests:
            ids.append(Message(request).integer(1))
            self.received.append(ids[-1])
            for one in ids if len(ids) == self.LEASES else ():
                yield encode((2, one), (3, 600))
                time.sleep(0.05)  # lets the client handle each answer separately

    def service(self, details):
        if "Grant" in details.method:
            return grpc.unary_unary_rpc_method_handler(
                lambda *_: encode((2, next(self.ids)), (3, 600)))
        if "KeepAlive" in details.method:
            return grpc.stream_stream_rpc_method_handler(self.renew)
        return super().service(details)


class HeldMember(SlowMember):
    """The test answers each renewal. It gets the lease's ID, a gate, and the stream's context."""

    def __init__(self):
        self.held = queue.SimpleQueue()
        super().__init__()

    def renew(self, requests, context):
        for request in requests:
            lease, gate = Message(request).integer(1), threading.Event()
            self.held.put((lease, gate, context))
            context.add_callback(gate.set)
            gate.wait(SECONDS)
            yield encode((2, lease), (3, 600))


class Dials(unittest.TestCase):
    def setUp(self):
        for name in ("_links.DIAL_SECONDS", "_cluster.PATIENCE", "_renewer.PATIENCE"):
            self.enterContext(unittest.mock.patch("kvd." + name, 600))

    def test_an_election_costs_two_connections_per_member_for_any_number_of_leases(self):
        members = [Member() for _ in range(3)]
        for member in members:
            self.addCleanup(member.server.stop, None)
        client = self.enterContext(kvd.Client([one.endpoint for one in members], timeout=SECONDS))
        renewer = [client.lease(600) for _ in range(24)][0]._core._tenure._renewer
        for member in members:
            member.has_leader = False
        renewer._loop.call_soon_threadsafe(renewer._open)
        with concurrent.futures.ThreadPoolExecutor(24) as pool:
            reads = [pool.submit(client.get, "key") for _ in range(24)]
            eventually("each member has refused several tries", lambda: all(
                one.refusals[kind] >= 4 for one in members for kind in ("call", "renewal")),
                SECONDS)
            for member in members:
                member.has_leader = True
        self.assertEqual([read.result() for read in reads], [None] * 24)
        eventually("the renewals resume", lambda: renewer._line, SECONDS)
        # One for the calls and one for the renewals; the first member had one before.
        self.assertLessEqual(sum(len(member.peers) for member in members), 2 * len(members) + 1)

    def test_the_answers_of_a_replaced_line_still_count(self):
        for name in ("_renewer._OPEN_SECONDS", "_renewer.DIAL_SECONDS", "_search._REDIAL_SECONDS"):
            self.enterContext(unittest.mock.patch("kvd." + name, 600))
        member = HeldMember()
        self.addCleanup(member.server.stop, None)
        client = self.enterContext(kvd.Client(member.endpoint, timeout=SECONDS))
        waiter, holder = [client.lease(600)._core._tenure for _ in range(2)]
        waiter.waiting, renewer = True, holder._renewer
        call = renewer._loop.call_soon_threadsafe
        call(renewer._open)
        member.held.get(timeout=SECONDS)[1].set()
        replaced = eventually("a line stands", lambda: renewer._line, SECONDS)
        call(renewer._make_due, waiter)
        _, late_gate, late_stream = member.held.get(timeout=SECONDS)
        arrived = kvd._tasks.now()
        self.assertFalse(waiter.timers[0].cancelled(), "its next renewal waits for the answer")

        call(renewer._seek)
        dict(member.held.get(timeout=SECONDS)[:2] for _ in range(2))[holder.id].set()
        eventually("another line stands", lambda: renewer._line is not replaced, SECONDS)
        late_gate.set()

        eventually("the late answer counts", lambda: not waiter.is_due(), SECONDS)
        self.assertLessEqual(waiter.sent, arrived)
        eventually("the replaced line is closed", lambda: not late_stream.is_active(), SECONDS)

    def test_a_new_stream_renews_every_due_lease_once_in_its_first_round(self):
        def make_due(*due):
            for tenure in due:
                renewer._renew_group(tenure)

        def await_renewals():
            eventually("all are renewed", lambda: all(one.sent > began for one in tenures), SECONDS)

        self.enterContext(unittest.mock.patch("kvd._renewer._OPEN_SECONDS", 600))
        self.enterContext(unittest.mock.patch("kvd._renewer.DIAL_SECONDS", 600))
        self.enterContext(unittest.mock.patch("kvd._search._REDIAL_SECONDS", 600))
        member = SlowMember()
        self.addCleanup(member.server.stop, None)
        client = self.enterContext(kvd.Client(member.endpoint, timeout=SECONDS))
        tenures = [client.lease(600)._core._tenure for _ in range(member.LEASES - 1)]
        renewer, began = tenures[0]._renewer, tenures[-1].sent
        call = renewer._loop.call_soon_threadsafe
        call(make_due, *tenures)
        eventually("the stream is open", lambda: member.received, SECONDS)
        tenures.append(client.lease(600)._core._tenure)
        granted = tenures[-1].sent
        call(make_due, tenures[-1])  # during the search
        eventually("it is renewed", lambda: tenures[-1].sent > granted, SECONDS)
        await_renewals()

        began = tenures[-1].sent
        call(make_due, *tenures)
        eventually("the stream stalls", lambda: len(member.received) >= 2 * member.LEASES, SECONDS)
        call(renewer._seek)
        await_renewals()
        self.assertEqual(member.received, 3 * [one.id for one in tenures])
        self.assertEqual(member.metadata["kvd-background"], "true")

    def test_a_connection_that_cannot_close_delays_no_renewal_and_no_call(self):
        """As when gRPC's last write goes to a host that has left the network."""
        def hang(channel, close=grpc._channel.Channel.close):
            closing.append(channel)
            healed.wait(3 * SECONDS)
            close(channel)

        member, closing, healed = Member(), [], threading.Event()
        self.addCleanup(member.server.stop, None)
        dead, live = (self.enterContext(kvd.Client(member.endpoint, timeout=SECONDS))
                      for _ in range(2))
        first, second = (client.lease(600)._core._tenure for client in (dead, live))
        call = first._renewer._loop.call_soon_threadsafe
        call(first._renewer._open)
        eventually("the stream is open", lambda: first._renewer._line, SECONDS)
        self.enterContext(unittest.mock.patch("grpc._channel.Channel.close", hang))
        self.addCleanup(healed.set)
        threading.Thread(target=dead.close).start()
        eventually("both event loops close a connection", lambda: len(closing) >= 2, SECONDS)
        before = second.sent
        call(second._renewer._renew, second)
        eventually("the other lease is renewed", lambda: second.sent > before, SECONDS)
        self.assertIsNone(live.get("key"))

    def test_an_interrupted_close_still_closes_every_connection(self):
        async def test():
            links = Links(None, None, None)
            links._open = [unittest.mock.Mock(close=close) for _ in range(3)]
            with self.assertRaises(asyncio.TimeoutError):
                await asyncio.wait_for(links.close(), 0.01)

        async def close():
            closing.append(True)
            await asyncio.Event().wait()

        closing = []
        asyncio.run(test())
        self.assertEqual(len(closing), 3)

    def test_renewals_connect_first_and_the_calls_follow_them(self):
        self.enterContext(unittest.mock.patch("kvd._renewer._HEAD_START_SECONDS", 600))
        self.enterContext(unittest.mock.patch("kvd._renewer._NOTICE_SECONDS", 600))
        self.enterContext(unittest.mock.patch("kvd._members._RENEWED_SECONDS", 600))
        dead, slow, chosen = members = [Member() for _ in range(3)]
        for member in members:
            self.addCleanup(member.server.stop, None)
            self.addCleanup(member.may_renew.set)
        client = self.enterContext(kvd.Client([one.endpoint for one in members], timeout=SECONDS))
        renewer = client.lease(600)._core._tenure._renewer
        slow.may_renew.clear()
        chosen.may_renew.clear()
        dead.server.stop(None).wait()
        renewer._loop.call_soon_threadsafe(renewer._open)
        eventually("the renewals reach both members", lambda: slow.peers and chosen.peers, SECONDS)
        self.assertRaises(kvd.Unavailable, client.get, "key", timeout=0.2)
        chosen.may_renew.set()
        with unittest.mock.patch("kvd._search._STAGGER_SECONDS", 600):
            self.assertIsNone(client.get("key"))
        self.assertEqual((len(slow.peers), len(chosen.peers)), (1, 2))

    def test_advertised_members_precede_an_endpoint_that_may_be_stale(self):
        def order(source):
            members = Members([parse(name + ":1", False) for name in (source, "stale")])
            members.learn(members.current, Message(encode(*(
                (2, encode((1, number), (4, "http://m%d:1" % number))) for number in (1, 2)))))
            return [member.host for member in members.ranked()]

        self.assertEqual(order("m1"), ["m1", "m2", "stale"])
        self.assertEqual(order("proxy"), ["proxy", "stale", "m1", "m2"])

    def test_grpc_leaves_a_silent_address_of_a_name_before_the_dial_ends(self):
        with unittest.mock.patch("grpc.insecure_channel", wraps=grpc.insecure_channel) as dial, \
                unittest.mock.patch("kvd._members._ip", lambda member: None), \
                self.assertRaises(kvd.Unavailable), socket.socket() as stopped:
            stopped.bind(("127.0.0.1", 0))
            with kvd.Client(["127.0.0.1:%d" % stopped.getsockname()[1]]) as client:
                client.get("key", timeout=0.2)
        self.assertLess(dict(dial.call_args.args[1])["grpc.min_reconnect_backoff_ms"],
                        1000 * kvd._search.DIAL_SECONDS)

    def test_a_slow_handshake_is_kept_and_not_repeated(self):
        listeners = [self.enterContext(socket.create_server(("127.0.0.1", 0))) for _ in range(2)]
        with kvd.Client(["127.0.0.1:%d" % one.getsockname()[1] for one in listeners]) as client, \
                unittest.mock.patch("kvd._cluster.PATIENCE", 0.3), \
                unittest.mock.patch("kvd._search._REDIAL_SECONDS", 0.01):
            self.assertRaises(kvd.Unavailable, client.get, "key", timeout=1.5)
            listeners[0].settimeout(SECONDS)
            connections = [self.enterContext(listeners[0].accept()[0])]
            for listener in listeners:
                listener.setblocking(False)
                with contextlib.suppress(BlockingIOError):
                    while True:
                        connections.append(self.enterContext(listener.accept()[0]))
            ports = [connection.getsockname()[1] for connection in connections]
            self.assertEqual(len(ports), len(set(ports)))

    def test_a_stopped_member_is_not_dialed_again_and_again_beside_a_handshake(self):
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        stopped = self.enterContext(socket.socket())
        stopped.bind(("127.0.0.1", 0))
        endpoints = ["127.0.0.1:%d" % one.getsockname()[1] for one in (stopped, silent)]
        with unittest.mock.patch("grpc.insecure_channel", wraps=grpc.insecure_channel) as dial, \
                unittest.mock.patch("kvd._search._REDIAL_SECONDS", 600), \
                kvd.Client(endpoints) as client:
            self.assertRaises(kvd.Unavailable, client.get, "key", timeout=1)
        self.assertLessEqual([call.args[0] for call in dial.call_args_list].count(endpoints[0]), 1)
