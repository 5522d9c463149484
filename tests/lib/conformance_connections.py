"""How every library treats its connections: canceled waits, slow transfers, rate limits and errors.

A test class inherits from one of the classes below, and sets `command` as for conformance.py. Its
driver has these further commands, as far as the library has the feature:

    get       key                             the value
    mirror    key                             follows the prefix
    mirrored  key                             the value that has arrived
    session   session ttl                     a lease that outlives the waits that name it
    campaign  key lock [ttl] [timeout]        like lock
"""

import collections
import concurrent.futures
import contextlib
import functools
import os
import re
import socket
import threading
import time
import unittest
from typing import Any, Iterator, Optional

import grpc

from tests.harness.app_cluster import AppCluster, api_of
from tests.harness.client import Refused
from tests.harness.cluster import Cluster, eventually
from tests.harness.error_page import retry_classes
from tests.harness.relay import Relay
from tests.lib import package_errors, packages
from tests.lib.conformance import LONG_TTL, SECONDS, TTL, Contest, Rival
from tests.lib.drivers import Driver, Failed

CANCEL_SECONDS = 6  # for a wait to reach its queue
BYTES_PER_SECOND = 125_000  # 1 Mbit/s
RATE_LIMIT = 50


class Network(Relay):
    """A path to the member that can be slow, break, or stall in the middle of a response."""

    def __init__(self, target_port: int) -> None:
        self.is_slow = False
        self.moved = 0  # bytes, while it was slow
        self.stalls_after: Optional[int] = None  # so many bytes, for one connection
        self.muted: Optional[socket.socket] = None
        self.clients: set[socket.socket] = set()
        super().__init__(target_port)
        self.endpoint = "127.0.0.1:%d" % self.port
        # Like a slow network, it must not acknowledge much more than it has delivered.
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)

    def forwards(self, client: socket.socket, is_upload: bool, data: bytes) -> bool:
        self.clients.add(client)
        if self.is_slow and client is not self.muted:
            time.sleep(len(data) / BYTES_PER_SECOND)
            self.moved += len(data)
            if self.stalls_after is not None and self.moved > self.stalls_after:
                self.stalls_after, self.muted, self.is_slow = None, client, False
        return client is not self.muted

    def break_connections(self) -> None:
        for client in list(self.clients):
            with contextlib.suppress(OSError):  # it may be closed
                client.shutdown(socket.SHUT_RDWR)

    @contextlib.contextmanager
    def outage(self) -> Iterator[None]:
        self.cut = True
        self.break_connections()
        yield
        self.cut = False


class OneMember(Contest):
    """Two endpoints lead to the member, so a client can fail over."""

    kind: Any = staticmethod(functools.partial(AppCluster, size=1))
    options = packages.UNDISCOVERABLE

    def setUp(self) -> None:
        super().setUp()
        self.networks = [self.enterContext(contextlib.closing(Network(self.members[0].client_port)))
                         for _ in range(2)]
        self.api = self.enterContext(api_of(self.members[0]))

    def connected(self, **options: str) -> Driver:
        driver = self.driver([network.endpoint for network in self.networks], **options)
        driver("put", "started", value="yes")
        return driver

    @contextlib.contextmanager
    def outage(self) -> Iterator[None]:
        with self.networks[0].outage(), self.networks[1].outage():
            yield


class CanceledWaits(OneMember):
    """Each kind of wait has its own driver and queue, so that they are canceled together."""

    waits = ["lock", "lock in a session", "campaign"]

    def begin(self, waiter: Driver, wait: str, ttl: int, timeout: float) -> None:
        fields: dict[str, Any] = {"session": "s"} if "session" in wait else {"ttl": ttl}
        if "named" in wait:
            fields["hold"] = "named"
        waiter.send(wait.split()[0], self.name + wait, lock="a", timeout=timeout, **fields)

    def queue_up(self, ttl: int) -> tuple[dict[str, Driver], dict[str, Any]]:
        """Returns the waiters and their entries in the queues."""
        waiters = {wait: self.connected() for wait in self.waits}
        self.rivals = {wait: Rival(self.api, self.name + wait) for wait in self.waits}
        for wait, waiter in waiters.items():
            self.rivals[wait].await_start()
            if "session" in wait:
                waiter("session", session="s", ttl=LONG_TTL)
        for wait, waiter in waiters.items():
            self.begin(waiter, wait, ttl, CANCEL_SECONDS)
        return waiters, {wait: self.await_queue(self.name + wait, 2)[1] for wait in self.waits}

    def await_cancellations(self, waiters: dict[str, Driver]) -> None:
        for waiter in waiters.values():
            with self.fails("timeout"):
                waiter.receive()

    def test_a_wait_that_is_canceled_in_an_outage_leaves_its_queue_afterwards(self) -> None:
        waiters, entries = self.queue_up(LONG_TTL)
        with self.outage():
            self.await_cancellations(waiters)
        for wait in self.waits:
            self.await_queue(self.name + wait, 1)

        for wait in (wait for wait in self.waits if wait.startswith("lock in a session")):
            # A member that was paused applies the request now, and the lock is free.
            self.rivals[wait].release()
            late = self.api.call("kvd.v1.Lock/Acquire", name=(self.name + wait).encode(),
                                 lease=entries[wait].lease, hold=entries[wait].holds[0])
            self.assertTrue(late.acquired)
            self.await_queue(self.name + wait, 0)

    def test_the_removal_of_a_canceled_wait_spares_the_next_one(self) -> None:
        waiters, _ = self.queue_up(LONG_TTL)
        with self.outage():
            self.await_cancellations(waiters)
            for wait, waiter in waiters.items():
                if "session" in wait:  # the others cannot begin without a member
                    self.begin(waiter, wait, LONG_TTL, SECONDS)
        for wait, waiter in waiters.items():
            if "session" not in wait:
                self.begin(waiter, wait, LONG_TTL, SECONDS)
            self.rivals[wait].release()
        tokens = {wait: waiter.receive() for wait, waiter in waiters.items()}
        for waiter in waiters.values():
            waiter.send("lost", lock="a", timeout=3)
        for wait, waiter in waiters.items():
            self.assertFalse(waiter.receive(), wait)
            self.assertEqual(self.await_queue(self.name + wait, 1)[0].token, tokens[wait])

    @unittest.skipUnless(os.environ.get("LONG"), "for make soak: it waits for longer than a TTL")
    def test_a_canceled_wait_outlasts_an_outage_that_is_longer_than_its_ttl(self) -> None:
        """Leases do not expire without a quorum. Here the test renews them instead."""
        def renew() -> None:
            for entry in entries.values():
                renewals.send(ID=entry.lease)
                self.assertIsNotNone(renewals.read(SECONDS))

        def have_left() -> bool:
            renew()
            return all(len(self.api.call("kvd.v1.Lock/Inspect",
                                         name=(self.name + wait).encode()).line) == 1
                       for wait in self.waits)

        renewals = self.api.stream("etcdserverpb.Lease/LeaseKeepAlive")
        self.addCleanup(renewals.cancel)
        waiters, entries = self.queue_up(2 * TTL)
        with self.outage():
            self.await_cancellations(waiters)
            for _ in range(2 * TTL + 2):
                renew()
                time.sleep(1)
            self.await_queue(self.name + "lock", 2)  # it has not expired
        eventually("the waits have left their queues", have_left, SECONDS, 0.2)


class SlowTransfers(OneMember):
    """A transfer that starts over would move more bytes, however fast the machine is."""

    def setUp(self) -> None:
        super().setUp()
        self.client = self.connected()

    def store(self, seconds: int) -> str:
        value = "v" * (seconds * BYTES_PER_SECOND)
        self.api.call("etcdserverpb.KV/Put", key=self.result.encode(), value=value.encode())
        return value

    @contextlib.contextmanager
    def transferred_once(self, seconds: int) -> Iterator[None]:
        """The client also holds a lock, whose renewals must not wait for the transfer."""
        self.client("lock", self.name, lock="a", ttl=TTL)
        for network in self.networks:
            network.is_slow = True
        yield
        moved = sum(network.moved for network in self.networks)
        self.assertLess(moved, (seconds + 1) * BYTES_PER_SECOND, "the transfer started over")
        self.client("unlock", lock="a")

    def test_a_slow_response_arrives(self) -> None:
        value = self.store(5)
        with self.transferred_once(5):
            self.assertTrue(self.client("get", self.result) == value)

    def test_a_slow_request_arrives(self) -> None:
        with self.transferred_once(8):
            self.client("put", self.result, value="v" * (8 * BYTES_PER_SECOND))

    def test_a_slow_event_arrives(self) -> None:
        self.client("mirror", self.result)
        time.sleep(2.5)  # an unanswered first query for the members would keep a connection open
        with self.transferred_once(TTL):
            value = self.store(TTL)
            eventually("the event has arrived",
                       lambda: self.client("mirrored", self.result) == value, SECONDS, 0.2)

    def test_a_response_that_stops_arriving_is_requested_again(self) -> None:
        value = self.store(4)
        for network in self.networks:
            network.is_slow, network.stalls_after = True, 5 * BYTES_PER_SECOND // 2
        self.client.send("get", self.result)
        eventually("a connection stalls", lambda: any(one.muted for one in self.networks), SECONDS)
        for network in self.networks:
            network.is_slow = False
        self.assertTrue(self.client.receive() == value)


class RateLimit(OneMember):
    options = {**packages.UNDISCOVERABLE, "--rate-limit": str(RATE_LIMIT)}
    login: dict[str, str] = {}
    own_calls = 0  # of NewRequestID

    @contextlib.contextmanager
    def only_urgent_calls(self) -> Iterator[None]:
        """Urgent calls, like renewals, may overdraw the limit by a second's worth, and others must
        wait until that is repaid. So this keeps between half and all of it overdrawn."""
        def overdraw() -> None:
            with contextlib.suppress(Refused):
                for _ in range(10 * RATE_LIMIT):
                    self.own_calls += 1
                    self.api.call("kvd.v1.History/NewRequestID", timeout=SECONDS)

        def keep_overdrawn() -> None:
            while not over.wait(0.5):
                overdraw()

        over, thread = threading.Event(), threading.Thread(target=keep_overdrawn)
        self.addCleanup(time.sleep, 1.5)  # repays it, because the next test has the same member
        overdraw()
        thread.start()
        try:
            yield
        finally:
            over.set()
            thread.join()

    def test_a_holder_reconnects_while_only_renewals_are_admitted(self) -> None:
        holder = self.connected(**self.login)
        holder("lock", self.name, lock="a", ttl=TTL)
        with self.only_urgent_calls():
            for network in self.networks:
                network.break_connections()
            self.assertFalse(holder("lost", lock="a", timeout=TTL + 1), "the lock was lost")
            holder("unlock", lock="a")

    def test_a_rejected_write_does_not_keep_the_limit_exceeded(self) -> None:
        """Its retries must make few urgent calls, or many writers would never be admitted again."""
        calls = self.members[0].calls
        writer = self.connected(**self.login)
        before = calls("NewRequestID")
        with self.only_urgent_calls():
            began = time.monotonic()
            writer.send("put", "key", value="v", timeout=SECONDS)
            time.sleep(2)
        urgent = calls("NewRequestID") - before - self.own_calls
        self.assertLessEqual(urgent, 1 + time.monotonic() - began, "more than one per second")
        writer.receive()


class RateLimitWithPassword(RateLimit):
    """Manual setup: a password is the subject, because the limit rejects logins too."""

    kind = staticmethod(functools.partial(Cluster, size=1))
    options = {"--advertise-client-urls": "http://0.0.0.0:1", "--bcrypt-cost": "4",
               "--rate-limit": str(RATE_LIMIT)}
    login = {"user": "root"}

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        auth = "etcdserverpb.Auth/"
        with api_of(cls.members[0]) as api:
            api.call(auth + "UserAdd", name="root", password="root")
            api.call(auth + "RoleAdd", name="root")
            api.call(auth + "UserGrantRole", user="root", role="root")
            api.call(auth + "AuthEnable")


def final_errors() -> list[tuple[grpc.StatusCode, str]]:
    """The errors that no retry cures. The Lock and Election services send them with the code
    UNKNOWN, and have some of their own."""
    retry, reacts = retry_classes(), (*package_errors.LOGINS, "KEY_UNLISTED", "AUTH_OLD_REVISION",
                                      "NEEDS_VERSION_6", "RESPONSE_TOO_LARGE")
    errors = [error for name, error in package_errors.statuses().items()
              if retry[error[1]] == "after a fix" and name not in reacts]
    services = "".join(package_errors.read("node/lock/rpc_%s.c" % name)
                       for name in ("lock", "election"))
    own = re.findall(r'(?:\[\]|\.lost) = "(.*)"', services)
    assert len(own) >= 4, own
    texts = [text for _, text in errors if not text.startswith("RangeStream")]
    texts += [text.replace("\\", "") for text in own]
    return errors + [(grpc.StatusCode.UNKNOWN, text) for text in texts]


class FailingServer(grpc.GenericRpcHandler):
    """Fails the first call for a key with the error that the key's number selects."""

    def __init__(self, errors: list[tuple[grpc.StatusCode, str]]) -> None:
        self.errors = errors
        self.attempts: collections.Counter[bytes] = collections.Counter()
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [self])
        self.endpoint = "127.0.0.1:%d" % self.server.add_insecure_port("127.0.0.1:0")
        self.server.start()

    def service(self, details: Any) -> Any:
        handler = {"Range": self.fail, "Put": self.fail, "NewRequestID": lambda *_: b"\n\x02id",
                   "MemberList": lambda *_: b"",
                   "ListTimelines": lambda *_: b"\x12\x09\x09" + b"\x01" * 8,  # an origin
                   }.get(details.method.split("/")[-1])
        return handler and grpc.unary_unary_rpc_method_handler(handler)

    def fail(self, request: bytes, context: Any) -> bytes:
        key = request[2:2 + request[1]]
        self.attempts[key] += 1
        if self.attempts[key] == 1:
            context.abort(*self.errors[int(key.split()[1])])
        return b"\n\x02\x18\x01"  # a header with a revision


class ServerErrors:
    command: list[str]
    maxDiff = None

    def test_no_error_of_the_server_is_taken_for_an_outage(self) -> None:
        server = FailingServer(final_errors())
        self.addCleanup(server.server.stop, None)
        driver = self.enterContext(contextlib.closing(Driver(self.command, [server.endpoint])))
        wrong = []
        for number, (code, text) in enumerate(server.errors):
            for op in ("get", "put"):
                try:
                    driver(op, "%s %d" % (op, number))
                    outcome = "it was retried"
                except Failed as failed:
                    outcome = str(failed)
                if not re.match("(rejected|lost): .*" + re.escape(text[:60]), outcome):
                    wrong.append("%s, %s, %s: %s" % (op, code.name, text, outcome))
        self.assertEqual(wrong, [])
