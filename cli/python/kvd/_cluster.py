"""Calls to a cluster: authentication, failover and retries.

All calls go to one member until it fails, and then to the next. Before a member is used, a
greeting confirms that it has a quorum and belongs to the cluster. A probe does the same for
each connection with calls that have no timeout.
"""

import contextlib
import math
import random
import threading
import time
from typing import Callable, Iterator, Optional, Sequence, TypeVar

import grpc

from ._errors import Rejected, Unavailable
from ._failure import Code, Failure, Kind
from ._links import Lane, Link, Links, Tls
from ._members import Member, Members
from ._wire import Message, encode

T = TypeVar("T")

PATIENCE = 2.0  # seconds for the first attempt; doubles after each attempt that times out
_GREETING_SECONDS = 5.0  # for which a greeting, and its request ID, are used
_PROBE_SECONDS = 2.0
_BACKLOG_SECONDS = 1.0
_NOTIFY_SECONDS = 0.005
_PAUSE_FIRST, _PAUSE_MAX = 0.01, 0.5
_TRIES_PER_MEMBER = 3  # after refusals that the same member may overcome

_MEMBER_LIST = "/etcdserverpb.Cluster/MemberList"
_LINEARIZABLE = encode((1, 1))
_UNRELATED = "the endpoint belongs to another cluster than the one that this client has used"


def now() -> float:
    """Monotonic seconds, including system suspend where the platform has such a clock."""
    clock = getattr(time, "CLOCK_BOOTTIME", None)
    return time.monotonic() if clock is None else time.clock_gettime(clock)


class Attempt:
    """One try of an operation on one member. Its calls raise Failure."""

    def __init__(self, cluster: "Cluster", turn: int, link: Link, deadline: float,
                 patience: float) -> None:
        self.cluster = cluster
        self.turn = turn
        self.link = link
        self.keeps_link = False  # the operation will release it
        self.member = link.member
        self.token = ""
        self.began = now()
        self.deadline = deadline  # of the whole operation
        self.limit = min(deadline, self.began + patience)

    def metadata(self) -> list[tuple[str, str]]:
        return [("hasleader", "true")] + ([("token", self.token)] if self.token else [])

    def timeout(self) -> Optional[float]:
        return None if self.limit == math.inf else max(self.limit - now(), 0)

    @contextlib.contextmanager
    def holding(self, mutex: threading.Lock) -> Iterator[None]:
        """For a mutex that another attempt may hold during its calls to the same member."""
        if not mutex.acquire(timeout=min(max(self.limit - now(), 0), threading.TIMEOUT_MAX)):
            raise Failure(Code.DEADLINE_EXCEEDED, "the member is not responding", Kind.ELSEWHERE)
        try:
            yield
        finally:
            mutex.release()

    def call(self, method: str, request: bytes, more: Sequence[tuple[str, str]] = ()) -> Message:
        """Never returns the response of an unrelated cluster."""
        response = self.unchecked_call(method, request, more)
        if self.cluster.id() and response.cluster_id() not in (0, self.cluster.id()):
            try:
                self.cluster.greet(self, now())
                if response.cluster_id() != self.cluster.id():
                    raise Failure(Code.UNAVAILABLE, _UNRELATED)
            except Failure as failure:  # the call itself was served
                raise Failure(failure.code, failure.message, Kind.INTERRUPTED) from None
        return response

    def unchecked_call(self, method: str, request: bytes,
                       more: Sequence[tuple[str, str]] = ()) -> Message:
        try:
            return Message(self.link.channel.unary_unary(method)(
                request, timeout=self.timeout(), metadata=[*self.metadata(), *more]))
        except grpc.RpcError as error:
            raise Failure(error.code(), error.details()) from None

    def optional_call(self, method: str, request: bytes = b"") -> Message:
        try:
            return self.unchecked_call(method, request)
        except Failure as failure:
            if not failure.is_unsupported():
                raise
        return Message(b"")


class Cluster:
    def __init__(self, members: Sequence[Member], tls: Tls, login: Optional[bytes],
                 timeout: float) -> None:
        self.timeout = timeout
        self.closed = threading.Event()
        self.links = Links(tls)
        self._mutex = threading.Lock()
        self._members = Members(members)
        self._turn = 0  # counts failovers
        self._listeners: list[Callable[[], object]] = []
        self._login = login  # an AuthenticateRequest
        self._token: Optional[str] = None if login else ""  # None: must log in

    def close(self) -> None:
        self.closed.set()
        self.links.close()

    def id(self) -> int:
        return self._members.cluster_id

    def deadline(self, timeout: Optional[float]) -> float:
        return now() + (self.timeout if timeout is None else timeout)

    def retry(self, operation: Callable[[Attempt], T], deadline: float, lane: Lane = Lane.CALLS,
              patience_max: float = math.inf, stop: Optional[threading.Event] = None) -> T:
        """Repeats the operation until it succeeds, is rejected or runs out of time."""
        pause, reason, patience, failures = _PAUSE_FIRST, "no attempt was made", PATIENCE, 0
        stop = stop or self.closed
        while now() < deadline and not stop.is_set() and not self.closed.is_set():
            with self._attempt(lane, deadline, min(patience, patience_max)) as attempt:
                try:
                    self._log_in(attempt)
                    # Under overload a member still serves renewals, but not a greeting.
                    if lane is not Lane.UPKEEP:
                        self.greet(attempt, attempt.began - _GREETING_SECONDS)
                    return operation(attempt)
                except Failure as failure:
                    reason, failures = f"{attempt.member.address}: {failure}", failures + 1
                    if self._moves_on(attempt, failure, failures) and not stop.is_set():
                        self.leave(attempt.turn)
                    if failure.code == Code.DEADLINE_EXCEEDED:
                        patience *= 2
                    elif lane is Lane.WAITS:  # a long wait must not accumulate patience
                        patience = PATIENCE
            stop.wait(max(min(random.uniform(pause / 2, pause), deadline - now()), 0))
            pause = min(pause * 2, _PAUSE_MAX)
        raise Unavailable("the client is closed" if self.closed.is_set() else
                          f"no member served the request in time; last error: {reason}")

    def _moves_on(self, attempt: Attempt, failure: Failure, failures: int) -> bool:
        """Whether to leave the member. Discards the token or the connection that has failed, and
        raises a final rejection."""
        member, had_enough = attempt.member, failures % _TRIES_PER_MEMBER == 0
        timed_out = failure.code == Code.DEADLINE_EXCEEDED
        if failure.ends_token and self._login and self._token == attempt.token:
            self._token = None
        # A member that has just renewed a lease works, so the delay is in this process. A
        # failover would wake all its waiters, and cause more timeouts.
        if timed_out and now() - member.renewed < _BACKLOG_SECONDS and not had_enough:
            return False
        # The handshake may have failed only because the connection has an expired certificate.
        if failure.of_connection and not timed_out and attempt.link.is_outdated():
            self.links.retire(attempt.link)
            return False
        if failure.of_connection and not (timed_out and attempt.limit == attempt.deadline) and \
                self.links.retire(attempt.link) and attempt.link.lane is Lane.WAITS:
            turn, current = self._current()
            if current is member:
                self.leave(turn)  # the other waits on the connection are no longer probed
        if failure.of_member():
            return True
        if failure.kind is Kind.AGAIN or failure.kind is Kind.LOGIN and self._login:
            return had_enough
        # An unrelated cluster rejects the credentials before it can be recognized.
        if failure.kind in (Kind.CREDENTIALS, Kind.LOGIN) and self.id() and not member.id:
            return True
        raise Rejected(failure.message, failure.code) from None

    def greet(self, attempt: Attempt, since: float) -> None:
        """Greets the member, unless a greeting that began at that time or later has succeeded."""
        if attempt.member.greeted < since:
            with attempt.holding(attempt.member.greeting):
                if attempt.member.greeted < since:
                    self._greet(attempt)

    def _greet(self, attempt: Attempt) -> None:
        """The request ID is fetched first: only the cluster that issued it applies it."""
        began = now()
        request_id = attempt.optional_call("/kvd.v1.History/NewRequestID").text(1)
        listed = attempt.optional_call(_MEMBER_LIST, _LINEARIZABLE)
        origin = attempt.optional_call("/kvd.v1.History/ListTimelines").message(2).integer(1)
        with self._mutex:
            if not self._members.recognize(attempt.member, listed.cluster_id(), origin):
                raise Failure(Code.UNAVAILABLE, _UNRELATED, Kind.ELSEWHERE)
            self._members.learn(attempt.member, listed)
            attempt.member.request_id, attempt.member.greeted = request_id, began
            members = self._members.all()
        self.links.keep_only(members)

    @contextlib.contextmanager
    def on_failover(self, turn: int, listener: Callable[[], object]) -> Iterator[None]:
        """Calls the listener if the turn ends before the block does."""
        with self._mutex:
            self._listeners.append(listener)
        try:
            if self._turn != turn:
                listener()
            yield
        finally:
            with self._mutex:
                self._listeners.remove(listener)

    def leave(self, turn: int) -> None:
        """Threads that saw the same member fail cause one failover together."""
        with self._mutex:
            if self._turn != turn:
                return
            self._turn += 1
            self._members.current.greeted = -math.inf
            self._members.advance()
            listeners = list(self._listeners)
        if listeners:
            threading.Thread(target=self._notify, args=(listeners,), name="kvd-failover",
                             daemon=True).start()

    def _notify(self, listeners: Sequence[Callable[[], object]]) -> None:
        """One by one, because renewals compete with all woken threads for the interpreter."""
        for listener in listeners:
            listener()
            self.closed.wait(_NOTIFY_SECONDS)

    def _current(self) -> tuple[int, Member]:
        with self._mutex:
            return self._turn, self._members.current

    @contextlib.contextmanager
    def _attempt(self, lane: Lane, deadline: float, patience: float) -> Iterator[Attempt]:
        turn, member = self._current()
        link, new = self.links.use(member, lane)
        attempt = Attempt(self, turn, link, deadline, patience)
        try:
            if new and lane is Lane.WAITS:
                threading.Thread(target=self._probe, args=(link,), name="kvd-probe",
                                 daemon=True).start()
            yield attempt
        except ValueError:  # what gRPC raises for a closed channel
            if not self.closed.is_set():
                raise
        finally:
            if not attempt.keeps_link:
                self.links.release(link)

    def _probe(self, link: Link) -> None:
        """A linearizable read fails where a wait would hang: on a member that is paused, isolated
        or not applying entries, and on a connection that is dead."""
        failures = 0
        while not self.closed.wait(_PROBE_SECONDS):
            self.links.retire(link, users_max=1)
            if link.retired:
                break
            turn, member = self._current()
            if member is not link.member:
                continue
            attempt = Attempt(self, turn, link, math.inf, PATIENCE)
            # A rejection is for the renewals to report; gRPC raises ValueError after a close.
            with contextlib.suppress(Rejected, ValueError):
                try:
                    self._log_in(attempt)
                    listed, failures = attempt.call(_MEMBER_LIST, _LINEARIZABLE), 0
                    with self._mutex:
                        self._members.learn(member, listed)
                except Failure as failure:
                    failures += 1
                    if self._moves_on(attempt, failure, failures):
                        self.leave(turn)
        self.links.release(link)

    def _log_in(self, attempt: Attempt) -> None:
        token = self._token
        if token is None:
            with attempt.holding(attempt.member.login):
                token = self._token
                if token is None:
                    token = self._token = self._authenticate(attempt)
        attempt.token = token

    def _authenticate(self, attempt: Attempt) -> str:
        """A password hash is slow, so it does not count against the time of the attempt."""
        left = attempt.limit - now()
        attempt.limit = min(attempt.deadline, now() + max(left, PATIENCE))
        try:
            token = attempt.unchecked_call("/etcdserverpb.Auth/Authenticate",
                                           self._login or b"").text(2)
        except Failure as failure:
            if failure.kind is not Kind.AUTH_OFF:
                raise
            token = ""
        attempt.limit = min(attempt.deadline, now() + left)
        return token


def login_request(user: Optional[str], password: Optional[str]) -> Optional[bytes]:
    if (user is None) != (password is None) or user == "":
        raise ValueError("give both a user name and a password, or neither")
    return None if user is None else encode((1, user), (2, password or ""))
