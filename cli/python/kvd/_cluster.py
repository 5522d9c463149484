"""Calls to a cluster: authentication, failover and retries. All of it runs on one event loop.

All calls go to one member until it fails, and then to the next. Before a member is used, a
greeting confirms that it has a quorum and belongs to the cluster. A probe does the same for
each connection with calls that have no timeout.

Renewals share the loop with everything else, so each lane admits a limited number of calls.
"""

import asyncio
import contextlib
import inspect
import math
import random
from typing import (Any, AsyncIterator, Awaitable, Callable, Coroutine, Iterator, Optional,
                    Sequence, TypeVar)

from . import _fork
from ._channel import AioChannel, Channel, Metadata
from ._errors import Error, Rejected, Unavailable
from ._failure import Code, Failure, Kind
from ._links import Lane, Link, Links
from ._members import Member, Members
from ._tasks import Gate, first, now, on_thread
from ._tls import Tls
from ._wire import Message, encode

T = TypeVar("T")
Password = str | Callable[[], str | Awaitable[str]]

CLOSED = "the client is closed"
LIST_TIMELINES = "/kvd.v1.History/ListTimelines"
PATIENCE = 2.0  # seconds for the first attempt; doubles after each attempt that times out
_GREETING_SECONDS = 5.0  # for which a greeting, and its request ID, are used
_PROBE_SECONDS = 2.0
_DIAGNOSIS_SECONDS = 5.0
_BACKLOG_SECONDS = 1.0
_LOGIN_PAUSE_SECONDS = 1.0  # after a rejection during a password rotation
_NOTIFY_SECONDS = 0.005
_PAUSE_FIRST, _PAUSE_MAX = 0.01, 0.5
_TRIES_PER_MEMBER = 3  # after refusals that the same member may overcome
_CALLS_MAX = {Lane.CALLS: 64, Lane.UPKEEP: 14}  # the latter leaves a stream for renewals

_MEMBER_LIST = "/etcdserverpb.Cluster/MemberList"
_LINEARIZABLE = encode((1, 1))
_UNRELATED = "the endpoint belongs to another cluster than the one that this client has used"


def not_responding() -> Failure:
    return Failure(Code.DEADLINE_EXCEEDED, "the member is not responding", Kind.ELSEWHERE)


def outcome(task: "asyncio.Task[Optional[Error]]") -> Optional[Error]:
    """The error that a finished background task has returned."""
    return Unavailable(CLOSED) if task.cancelled() else task.result()


class Attempt:
    """One try of an operation on one member. Its calls raise Failure."""

    def __init__(self, cluster: "Cluster", turn: int, link: Link, deadline: float,
                 patience: float) -> None:
        self.cluster = cluster
        self.turn = turn
        self.link = link
        self.keeps_link = False  # the operation will release it
        self.progressed = False  # a stream has worked, so earlier failures no longer count
        self.member = link.member
        self.token = ""
        self.began = now()
        self.deadline = deadline  # of the whole operation
        self.patience = patience
        self.limit = min(deadline, self.began + patience)

    def metadata(self) -> list[tuple[str, str]]:
        return [("hasleader", "true")] + ([("token", self.token)] if self.token else [])

    def channel(self) -> Channel:
        self.cluster.check_open()
        return self.link.channel

    def extend(self) -> None:
        """Gives the next calls of a long operation their own time."""
        self.limit = min(self.deadline, now() + self.patience)

    @contextlib.asynccontextmanager
    async def holding(self, mutex: Gate) -> AsyncIterator[None]:
        """For a mutex that another attempt may hold during its calls to the same member."""
        if not await mutex.enter(lambda: self.limit):
            raise not_responding()
        try:
            yield
        finally:
            mutex.leave()

    async def call(self, method: str, request: bytes, more: Metadata = ()) -> Message:
        return await self.checked(await self.unchecked_call(method, request, more))

    async def checked(self, response: Message) -> Message:
        """Never returns the response of an unrelated cluster."""
        if self.cluster.id() and response.cluster_id() not in (0, self.cluster.id()):
            try:
                await self.cluster.greet(self, now())
                if response.cluster_id() != self.cluster.id():
                    raise Failure(Code.UNAVAILABLE, _UNRELATED)
            except Failure as failure:  # the call itself was served
                raise Failure(failure.code, failure.message, Kind.INTERRUPTED) from None
        return response

    async def unchecked_call(self, method: str, request: bytes, more: Metadata = ()) -> Message:
        timeout = None if self.limit == math.inf else max(self.limit - now(), 0)
        return Message(await self.channel().call(method, request, timeout,
                                                 [*self.metadata(), *more]))

    async def optional_call(self, method: str, request: bytes = b"") -> Message:
        try:
            return await self.unchecked_call(method, request)
        except Failure as failure:
            if not failure.is_unsupported():
                raise
        return Message(b"")


class Cluster:
    def __init__(self, members: Sequence[Member], tls: Tls, user: Optional[str],
                 password: Password, timeout: float, transport: type[Channel]) -> None:
        self.timeout = timeout
        self.closed = False
        self.pid: Optional[int] = None  # of the process that has used it
        self.links = Links(tls, transport, self.spawn)
        self.turn = 0  # counts failovers
        self._tls = tls
        self._aio = transport is AioChannel
        self._loop: Optional[asyncio.AbstractEventLoop] = None
        self._tasks: set[asyncio.Task[Any]] = set()
        self._gates = {lane: Gate(places) for lane, places in _CALLS_MAX.items()}
        self._members = Members(members)
        self._listeners: dict[Callable[[], object], None] = {}
        self._user, self._password = user, password
        self._asking: Optional[asyncio.Task[str | Failure]] = None  # for the password
        self._token: Optional[str] = None if user else ""  # None: must log in
        self._may_rotate = False  # the password callback has returned a correct password before
        self._login_rejected = -math.inf

    def bind(self) -> None:
        """The first call ties the client to its process and event loop."""
        _fork.check(self.pid)
        if self._loop is None:
            self.pid, self._loop = _fork.claim(self, self._aio), asyncio.get_running_loop()
        if self._loop is not asyncio.get_running_loop():
            raise RuntimeError("this client belongs to another event loop; create one per loop")

    def check_open(self) -> None:
        if self.closed:
            raise Unavailable(CLOSED)

    async def close(self) -> None:
        self.closed = True
        tasks = self._tasks - {asyncio.current_task()}
        await self.links.close()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def spawn(self, coroutine: Coroutine[Any, Any, T]) -> "asyncio.Task[T]":
        """Runs a background task until the client is closed."""
        task = asyncio.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def id(self) -> int:
        return self._members.cluster_id

    def deadline(self, timeout: Optional[float]) -> float:
        return now() + (self.timeout if timeout is None else timeout)

    async def call(self, method: str, request: bytes, timeout: Optional[float] = None) -> Message:
        """For a request that is safe to repeat."""
        return await self.retry(lambda attempt: attempt.call(method, request),
                                self.deadline(timeout))

    async def retry(self, operation: Callable[[Attempt], Awaitable[T]], deadline: float,
                    lane: Lane = Lane.CALLS, patience_max: Callable[[], float] = lambda: math.inf,
                    check: Callable[[], None] = lambda: None) -> T:
        """Repeats the operation until it succeeds, is rejected or runs out of time, or until
        check raises."""
        self.bind()
        pause, patience, failures = _PAUSE_FIRST, PATIENCE, 0
        reason = "the client has too many other calls" if now() < deadline else "the timeout is 0"
        gate = self._gates.get(lane)
        while now() < deadline and (gate is None or await gate.enter(lambda: deadline)):
            try:
                check()
                with self._attempt(lane, deadline, min(patience, patience_max())) as attempt:
                    try:
                        await self._log_in(attempt)
                        # Under overload a member still serves renewals, but not a greeting.
                        if lane in (Lane.CALLS, Lane.WAITS):
                            await self.greet(attempt, attempt.began - _GREETING_SECONDS)
                        return await operation(attempt)
                    except Failure as failure:
                        if attempt.progressed:
                            pause, patience, failures = _PAUSE_FIRST, PATIENCE, 0
                        reason, failures = f"{attempt.member.address}: {failure}", failures + 1
                        check()
                        self.check_open()
                        if self._moves_on(attempt, failure, failures):
                            self.leave(attempt.turn)
                        if failure.code == Code.DEADLINE_EXCEEDED:
                            patience *= 2
                        elif lane is Lane.WAITS:  # a long wait must not accumulate patience
                            patience = PATIENCE
            finally:
                if gate:
                    gate.leave()
            await asyncio.sleep(min(random.uniform(pause / 2, pause), deadline - now()))
            pause = min(pause * 2, _PAUSE_MAX)
        self.check_open()
        causes = "".join(f"{member.address}: {member.diagnosis}; "
                         for member in dict.fromkeys(self._members.all()) if member.diagnosis)
        if self._may_rotate and self._login_rejected > -math.inf:
            causes += "authentication failed; "
        raise Unavailable(f"no member served the request in time; {causes}last error: {reason}")

    def _moves_on(self, attempt: Attempt, failure: Failure, failures: int) -> bool:
        """Whether to leave the member. Discards the token or the connection that has failed, and
        raises a final rejection."""
        member, had_enough = attempt.member, failures % _TRIES_PER_MEMBER == 0
        timed_out = failure.code == Code.DEADLINE_EXCEEDED
        if failure.ends_token and self._user and self._token == attempt.token:
            self._token = None
        # A member that has just renewed a lease works, so the delay is in this process. A
        # failover would wake all its waiters, and cause more timeouts.
        if timed_out and now() - member.renewed < _BACKLOG_SECONDS and not had_enough:
            return False
        if failure.of_connection and not timed_out:
            # The handshake may have failed only because the connection has an expired certificate.
            if attempt.link.is_outdated():
                self.links.retire(attempt.link)
                return False
            self._diagnose(member, failure)
        if failure.of_connection and not (timed_out and attempt.limit == attempt.deadline) and \
                self.links.retire(attempt.link) and attempt.link.lane is Lane.WAITS and \
                self._members.current is member:
            self.leave(self.turn)  # the other waits on the connection are no longer probed
        if failure.of_member():
            return True
        if failure.kind is Kind.AGAIN or failure.kind is Kind.LOGIN and self._user:
            return had_enough
        # An unrelated cluster rejects the credentials before it can be recognized.
        if failure.kind in (Kind.CREDENTIALS, Kind.LOGIN) and self.id() and not member.id:
            return True
        if failure.kind is Kind.CREDENTIALS and self._may_rotate:
            return False
        raise Rejected(failure.message, failure.code) from None

    def _diagnose(self, member: Member, failure: Failure) -> None:
        async def examine() -> None:
            member.diagnosis = await on_thread(lambda: self._tls.diagnose(member))

        if failure.is_refused_connection():
            member.diagnosis = ""
        elif (member.secure or not member.id) and now() - member.diagnosed > _DIAGNOSIS_SECONDS:
            member.diagnosed = now()
            self.spawn(examine())

    async def greet(self, attempt: Attempt, since: float) -> None:
        """Greets the member, unless a greeting that began at that time or later has succeeded."""
        if attempt.member.greeted < since:
            async with attempt.holding(attempt.member.greeting):
                if attempt.member.greeted < since:
                    await self._greet(attempt)

    async def _greet(self, attempt: Attempt) -> None:
        """The request ID is fetched first: only the cluster that issued it applies it."""
        began, member = now(), attempt.member
        request_id = (await attempt.optional_call("/kvd.v1.History/NewRequestID")).text(1)
        member.diagnosis = ""
        listed = await attempt.optional_call(_MEMBER_LIST, _LINEARIZABLE)
        origin = (await attempt.optional_call(LIST_TIMELINES)).message(2).integer(1)
        if not self._members.recognize(member, listed.cluster_id(), origin):
            raise Failure(Code.UNAVAILABLE, _UNRELATED, Kind.ELSEWHERE)
        self._members.learn(member, listed)
        member.request_id, member.greeted = request_id, began
        self.links.keep_only(self._members.all())

    @contextlib.contextmanager
    def on_failover(self, turn: int, listener: Callable[[], object],
                    urgent: bool = False) -> Iterator[None]:
        """Calls the listener if the turn ends before the block does."""
        if urgent:
            self._listeners = {listener: None, **self._listeners}
        self._listeners[listener] = None
        try:
            if self.turn != turn:
                listener()
            yield
        finally:
            del self._listeners[listener]

    def leave(self, turn: int) -> None:
        """Calls that saw the same member fail cause one failover together. Its listeners are
        called one by one, so that they do not crowd out renewals."""
        if self.turn != turn:
            return
        self.turn += 1
        self._members.current.greeted = -math.inf
        self._members.advance()
        for position, listener in enumerate(self._listeners):
            asyncio.get_running_loop().call_later(position * _NOTIFY_SECONDS, listener)

    @contextlib.contextmanager
    def _attempt(self, lane: Lane, deadline: float, patience: float) -> Iterator[Attempt]:
        self.check_open()
        link, new = self.links.use(self._members.current, lane)
        attempt = Attempt(self, self.turn, link, deadline, patience)
        try:
            if new and lane is Lane.WAITS:
                self.spawn(self._probe(link))
            yield attempt
        finally:
            if not attempt.keeps_link:
                self.links.release(link)

    async def _probe(self, link: Link) -> None:
        """A linearizable read fails where a wait would hang: on a member that is paused, isolated
        or not applying entries, and on a connection that is dead."""
        failures = 0
        while True:
            await asyncio.sleep(_PROBE_SECONDS)
            self.links.retire(link, users_max=1)
            if link.retired:
                break
            if self._members.current is not link.member:
                continue
            attempt = Attempt(self, self.turn, link, math.inf, PATIENCE)
            with contextlib.suppress(Error):  # a rejection is for the other calls to report
                try:
                    await self._log_in(attempt)
                    listed, failures = await attempt.call(_MEMBER_LIST, _LINEARIZABLE), 0
                    link.probed = now()
                    self._members.learn(link.member, listed)
                except Failure as failure:
                    failures += 1
                    if self._moves_on(attempt, failure, failures):
                        self.leave(attempt.turn)
        self.links.release(link)

    async def _log_in(self, attempt: Attempt) -> None:
        token = self._token
        if token is None:
            async with attempt.holding(attempt.member.login):
                token = self._token
                if token is None:
                    token = self._token = await self._authenticate(attempt)
        attempt.token = token

    async def _authenticate(self, attempt: Attempt) -> str:
        """A password hash is slow, so it does not count against the time of the attempt."""
        if self._may_rotate and now() < self._login_rejected + _LOGIN_PAUSE_SECONDS:
            raise Failure(Code.INVALID_ARGUMENT, "authentication failed", Kind.CREDENTIALS)
        left = attempt.limit - now()
        request = encode((1, self._user or ""), (2, await self._get_password(attempt.deadline)))
        attempt.limit = min(attempt.deadline, now() + max(left, PATIENCE))
        try:
            token = (await attempt.unchecked_call("/etcdserverpb.Auth/Authenticate",
                                                  request)).text(2)
            self._may_rotate, self._login_rejected = callable(self._password), -math.inf
        except Failure as failure:
            if failure.kind is Kind.CREDENTIALS:
                self._login_rejected = now()
            if failure.kind is not Kind.AUTH_OFF:
                raise
            token = ""
        attempt.limit = min(attempt.deadline, now() + left)
        return token

    async def _get_password(self, deadline: float) -> str:
        """Only one call of the callback runs at a time, however long it takes."""
        async def ask(callback: Callable[[], Any]) -> str | Failure:
            try:
                answer = await on_thread(callback)
                answer = await answer if inspect.isawaitable(answer) else answer
                if not isinstance(answer, str):
                    raise TypeError(f"it returned {type(answer).__name__}, not str")
                return answer
            except Exception as error:
                return Failure(Code.UNKNOWN, f"the password callback failed: {error!r}", Kind.AGAIN)

        if not callable(self._password):
            return self._password
        if self._asking is None or self._asking.done():
            self._asking = self.spawn(ask(self._password))
        asking = self._asking
        await first([asking], deadline)
        if not asking.done() or asking.cancelled():
            raise Failure(Code.UNKNOWN, "the password callback has not returned", Kind.AGAIN)
        answer = asking.result()
        if isinstance(answer, Failure):
            raise answer
        return answer
