"""Calls to a cluster: authentication, failover and retries.

All calls go to one member until it fails, and then to the next. A write carries a request ID if
the cluster supports them, and follows the retry rules of docs/idempotency.md.
"""

import contextlib
import math
import random
import threading
import time
import uuid
from typing import Callable, Iterator, Optional, Sequence, TypeVar

import grpc

from ._errors import Rejected, ReplyLost, Unavailable, UnknownOutcome
from ._wire import Message, encode

T = TypeVar("T")
Metadata = list[tuple[str, str]]
Code = grpc.StatusCode

PATIENCE = 2.0  # seconds for the first attempt; doubles after each attempt that times out
_ID_SECONDS = 5.0  # for which new request IDs are derived from the same one
_PAUSE_FIRST, _PAUSE_MAX = 0.01, 0.5

# No pings: when one times out, gRPC cancels the open calls, and a member that was only slow then
# releases the holds that they waited for. Lease renewals detect a dead member instead.
_CHANNEL_OPTIONS = [
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.max_receive_message_length", -1),
    ("grpc.use_local_subchannel_pool", 1),
]

# The beginnings of messages; those of the server never change (docs/errors.md).
_OVERLOADED = "etcdserver: too many requests"
_OLD_CLUSTER = "kvd: this operation requires cluster version 6"
_NOT_APPLIED = (
    _OVERLOADED, _OLD_CLUSTER, "etcdserver: no leader", "etcdserver: not leader",
    "etcdserver: rpc not supported for learner", "etcdserver: corrupt cluster",
    "kvd: this member is fetching the state", "kvd: the disk is full",
    "failed to connect to all addresses", "DNS resolution failed",
)
# The write was applied. Earlier kvd versions send the second message.
_REPLY_DROPPED = ("kvd: the write was applied", "kvd: the reply is larger")
_LOGIN_NEEDED = ("etcdserver: invalid auth token", "etcdserver: revision of auth store is old",
                 "etcdserver: user name is empty")
_FROM_SERVER = ("etcdserver:", "kvd:", "auth:", "grpc:")


def now() -> float:
    """Monotonic seconds, including system suspend where the platform has such a clock."""
    clock = getattr(time, "CLOCK_BOOTTIME", None)
    return time.monotonic() if clock is None else time.clock_gettime(clock)


class Failure(Exception):
    """A failed attempt, classified."""

    def __init__(self, code: grpc.StatusCode, message: Optional[str]) -> None:
        self.code = code
        self.message = message or code.name
        super().__init__(self.message)
        self.not_applied = self.message.startswith(_NOT_APPLIED)
        interrupted = code in (Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED, Code.CANCELLED) or (
            code in (Code.UNKNOWN, Code.INTERNAL) and not self.message.startswith(_FROM_SERVER))
        self.in_doubt = interrupted and not self.not_applied

    def is_result(self) -> bool:
        """Whether the cluster stores this error, so that it is also that of earlier attempts."""
        return self.code in (Code.NOT_FOUND, Code.OUT_OF_RANGE, Code.FAILED_PRECONDITION) or \
            self.message == "etcdserver: key not found"


class Member:
    def __init__(self, address: str, tls: Optional[grpc.ChannelCredentials]) -> None:
        self.address = address
        self.channel = grpc.insecure_channel(address, _CHANNEL_OPTIONS) if tls is None else \
            grpc.secure_channel(address, tls, _CHANNEL_OPTIONS)
        self.request_id = ("", -math.inf)  # and when it was fetched; empty: not supported


class Attempt:
    """One try of an operation on one member. Its calls raise Failure."""

    def __init__(self, member: Member, token: str, deadline: float, patience: float) -> None:
        self.member = member
        self.metadata = [("hasleader", "true")] + ([("token", token)] if token else [])
        self.began = now()
        self.deadline = deadline  # of the whole operation
        self.limit = min(deadline, self.began + patience)

    def timeout(self) -> Optional[float]:
        return None if self.limit == math.inf else max(self.limit - now(), 0)

    def call(self, method: str, request: bytes, more: Sequence[tuple[str, str]] = ()) -> Message:
        try:
            return Message(self.member.channel.unary_unary(method)(
                request, timeout=self.timeout(), metadata=[*self.metadata, *more]))
        except grpc.RpcError as error:
            raise Failure(error.code(), error.details()) from None

    def new_request_id(self) -> str:
        """Returns an unused ID, or an empty string if this member does not support them."""
        base, fetched = self.member.request_id
        if now() - fetched > _ID_SECONDS:
            try:
                base = self.call("/kvd.v1.History/NewRequestID", b"").text(1)
            except Failure as failure:
                if failure.code != Code.UNIMPLEMENTED and \
                        not failure.message.startswith(_OLD_CLUSTER):
                    raise
                base = ""
            self.member.request_id = (base, self.began)
        return base and f"{base}.{uuid.uuid4().hex}"


class _Write:
    """The attempts of one write."""

    def __init__(self, method: str, request: bytes, metadata: Metadata) -> None:
        self.method = method
        self.request = request
        self.metadata = metadata
        self.request_id = ""
        self.in_doubt = False  # an attempt may have been applied

    def send(self, attempt: Attempt) -> Message:
        if self.in_doubt:
            attempt.member.request_id = ("", -math.inf)
            if not attempt.new_request_id():
                raise Failure(Code.UNAVAILABLE, "the member does not support request IDs")
        else:
            self.request_id = attempt.new_request_id()
        metadata = list(self.metadata)
        if self.request_id:
            metadata.append(("kvd-request-id", self.request_id))
        else:
            attempt.limit = attempt.deadline  # there can be no second attempt
        try:
            return attempt.call(self.method, self.request, metadata)
        except Failure as failure:
            if failure.code == Code.ALREADY_EXISTS or failure.message.startswith(_REPLY_DROPPED):
                raise ReplyLost(failure.message) from None
            if failure.in_doubt and not self.request_id:
                raise UnknownOutcome(f"{failure}; the cluster does not support request IDs, "
                                     "so the write was not retried") from failure
            self.in_doubt |= failure.in_doubt
            if failure.code == Code.ABORTED and self.request_id and not self.in_doubt:
                failure.not_applied = True  # the ID has expired; the next attempt gets another
            elif failure.is_result() and not failure.not_applied:
                self.in_doubt = False
            raise


class Cluster:
    def __init__(self, members: list[Member], login: Optional[bytes], timeout: float) -> None:
        self.timeout = timeout
        self.closed = threading.Event()
        self._members = members
        self._mutex = threading.Lock()
        self._turn = 0  # counts failovers, and so selects the member in use
        self._listeners: list[Callable[[], object]] = []
        self._login = login  # an AuthenticateRequest
        self._token: Optional[str] = None if login else ""  # None: must log in

    def close(self) -> None:
        self.closed.set()
        for member in self._members:
            member.channel.close()

    def deadline(self, timeout: Optional[float]) -> float:
        return now() + (self.timeout if timeout is None else timeout)

    def read(self, method: str, request: bytes, deadline: float) -> Message:
        """Calls a method that is safe to repeat."""
        return self.retry(lambda attempt: attempt.call(method, request), deadline)

    def write(self, method: str, request: bytes, metadata: Metadata, deadline: float) -> Message:
        write = _Write(method, request, metadata)
        try:
            return self.retry(write.send, deadline)
        except (Rejected, Unavailable) as error:
            if write.in_doubt:
                raise UnknownOutcome(f"the write may have been applied: {error}") from None
            raise

    def retry(self, operation: Callable[[Attempt], T], deadline: float,
              patience: float = PATIENCE, stop: Optional[threading.Event] = None) -> T:
        """Repeats the operation until it succeeds, is rejected or runs out of time."""
        pause, reason = _PAUSE_FIRST, "no attempt was made"
        stop = stop or self.closed
        while now() < deadline and not stop.is_set() and not self.closed.is_set():
            turn = self._turn
            member = self._member(turn)
            try:
                token = self._log_in(member, deadline, patience)
                return operation(Attempt(member, token, deadline, patience))
            except Failure as failure:
                reason = f"{member.address}: {failure}"
                if self._login and failure.message.startswith(_LOGIN_NEEDED):
                    self._token = None
                elif not failure.not_applied and not failure.in_doubt:
                    raise Rejected(failure.message, failure.code) from None
                elif failure.message != _OVERLOADED and not stop.is_set():
                    self._leave(turn)
                if failure.code == Code.DEADLINE_EXCEEDED:
                    patience *= 2
            except UnknownOutcome:
                self._leave(turn)
                raise
            except ValueError:  # what gRPC raises for a closed channel
                if not self.closed.is_set():
                    raise
            stop.wait(max(min(random.uniform(pause / 2, pause), deadline - now()), 0))
            pause = min(pause * 2, _PAUSE_MAX)
        raise Unavailable("the client is closed" if self.closed.is_set() else
                          f"no member served the request in time; last error: {reason}")

    @contextlib.contextmanager
    def on_failover(self, member: Member, listener: Callable[[], object]) -> Iterator[None]:
        """Calls the listener if the client leaves the member before the block ends."""
        with self._mutex:
            self._listeners.append(listener)
        try:
            if not self.uses(member):
                listener()
            yield
        finally:
            with self._mutex:
                self._listeners.remove(listener)

    def uses(self, member: Member) -> bool:
        return self._member(self._turn) is member

    def _member(self, turn: int) -> Member:
        return self._members[turn % len(self._members)]

    def _leave(self, turn: int) -> None:
        """Threads that saw the same member fail cause one failover together."""
        self._member(turn).request_id = ("", -math.inf)
        with self._mutex:
            if self._turn != turn:
                return
            self._turn += 1
            listeners = list(self._listeners)
        for listener in listeners:
            listener()

    def _log_in(self, member: Member, deadline: float, patience: float) -> str:
        token = self._token
        if token is None:
            try:
                token = Attempt(member, "", deadline, max(patience, PATIENCE)).call(
                    "/etcdserverpb.Auth/Authenticate", self._login or b"").text(2)
            except Failure as failure:
                if failure.message != "etcdserver: authentication is not enabled":
                    raise
                token = ""
            self._token = token
        return token


def login_request(user: Optional[str], password: Optional[str]) -> Optional[bytes]:
    if (user is None) != (password is None) or user == "":
        raise ValueError("give both a user name and a password, or neither")
    return None if user is None else encode((1, user), (2, password or ""))
