"""Calls to a cluster: failover and retries. All of it runs on the client's event loop.

All calls go to one member until it fails. A search then finds another, and all waits and streams
move there. Before a member is used, a greeting confirms that it has a quorum and belongs to the
cluster. A probe does the same for each connection with calls that have no timeout.

Renewals do not pass through here; see _renewer.py. After a failure they connect first, because a
starved process may have time for only one handshake before its leases end.
"""

import asyncio
import contextlib
import math
import random
from typing import Any, Awaitable, Callable, Coroutine, Iterator, Optional, Sequence, TypeVar

from . import _fork, _log
from ._attempt import PATIENCE, PROBE_SECONDS, REPLACED, Attempt
from ._channel import AioChannel, Channel
from ._errors import Error, Rejected, Unavailable
from ._failure import Code, Failure, Kind
from ._links import Lane, Link, Links
from ._login import Login
from ._loops import check_gevent
from ._members import Member, Members
from ._search import DIAL_SECONDS, Search
from ._tasks import Duration, Gate, as_seconds, first, in_thread, now, until
from ._tls import Tls
from ._wire import Message

T = TypeVar("T")

CLOSED = "the client is closed"
CLEANUP_SECONDS = 2.0  # for which a caller waits for a cleanup that continues in the background
_GREETING_SECONDS = 5.0  # for which a greeting, and its request ID, are used
_DIAGNOSIS_SECONDS = 5.0
_BACKLOG_SECONDS = 1.0
_NOTIFY_SECONDS = 0.005
_CHECK_SECONDS = 1.0  # between the checks of a call that waits for a search
_PAUSE_FIRST, _PAUSE_MAX = 0.01, 0.5
_TRIES_PER_MEMBER = 3  # after refusals that the same member may overcome
_FEW_WAITERS = 16
_CALLS_MAX = {Lane.CALLS: 64, Lane.UPKEEP: 14}


def outcome(task: "asyncio.Task[Optional[Error]]") -> Optional[Error]:
    """The error that a finished background task has returned."""
    return Unavailable(CLOSED) if task.cancelled() else task.result()


class Cluster:
    def __init__(self, members: Sequence[Member], tls: Tls, login: Login, timeout: float,
                 transport: type[Channel]) -> None:
        self.timeout = timeout
        self.closed = False  # only releases are still served
        self.pid: Optional[int] = None  # of the process that has used it
        self.members, self.tls, self.login = Members(members), tls, login
        self.links = Links(tls, transport, self.spawn)
        self.turn = 0  # counts failovers
        self.renewals_go_first: Callable[[float], bool] = lambda began: False
        self._aio = transport is AioChannel
        self._loop: Optional[asyncio.AbstractEventLoop] = None
        self._tasks: set[asyncio.Task[Any]] = set()
        self._cleanups: set[asyncio.Task[Any]] = set()
        self._gates = {lane: Gate(places) for lane, places in _CALLS_MAX.items()}
        self._listeners: dict[Callable[[], object], None] = {}
        self._cause = ""  # why the current member was left; empty: it is in use
        self._trouble = ""  # the last error since then
        self._search: Optional[Search] = None
        self._seekers: set[asyncio.Event] = set()  # of the calls that wait for the search

    def bind(self) -> None:
        """The first call ties the client to its process and event loop."""
        _fork.check(self.pid)
        if self._loop is None:
            check_gevent()
            self.pid = _fork.claim(self, self._aio)
            self._loop = self.login.loop = asyncio.get_running_loop()
        if self._loop is not asyncio.get_running_loop():
            raise RuntimeError("this client belongs to another event loop; create one per loop")

    def check_open(self, lane: Lane = Lane.CALLS) -> None:
        if self.links.closed or self.closed and lane is not Lane.UPKEEP:
            raise Unavailable(CLOSED)

    async def close(self) -> None:
        """Waits for the cleanups as long as they make progress."""
        self.closed = True
        try:
            while pending := [task for task in self._cleanups if not task.done()]:
                await first(pending, now() + 2 * CLEANUP_SECONDS)
                if not any(task.done() for task in pending):
                    break
        finally:
            tasks = self._tasks - {asyncio.current_task()}
            try:
                await self.links.close()
            finally:
                self._wake_seekers()
                for task in tasks:
                    task.cancel()
                await asyncio.gather(*tasks, return_exceptions=True)
                _fork.note_closing()

    def spawn(self, coroutine: Coroutine[Any, Any, T]) -> "asyncio.Task[T]":
        """Runs a background task until the client is closed."""
        task = asyncio.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def spawn_cleanup(self, coroutine: Coroutine[Any, Any, T]) -> "asyncio.Task[T]":
        """For a task that close() should let finish."""
        task = self.spawn(coroutine)
        self._cleanups.add(task)
        task.add_done_callback(self._cleanups.discard)
        return task

    def deadline(self, timeout: Optional[Duration]) -> float:
        return now() + (self.timeout if timeout is None else as_seconds(timeout))

    async def call(self, method: str, request: bytes,
                   timeout: Optional[Duration] = None) -> Message:
        """For a request that is safe to repeat."""
        return await self.retry(lambda attempt: attempt.call(method, request),
                                self.deadline(timeout))

    async def retry(self, operation: Callable[[Attempt], Awaitable[T]], deadline: float,
                    lane: Lane = Lane.CALLS, patience_max: float = math.inf,
                    check: Callable[[], None] = lambda: None) -> T:
        """Repeats the operation until it succeeds, is rejected or runs out of time, or until
        check raises."""
        def check_all() -> None:
            check()
            self.check_open(lane)

        self.bind()
        pause, patience, failures = _PAUSE_FIRST, PATIENCE, 0
        reason = "the client has too many other calls" if now() < deadline else "the timeout is 0"
        gate = self._gates.get(lane)
        while now() < deadline and (gate is None or await gate.enter(lambda: deadline)):
            try:
                if not await self._await_member(deadline, check_all):
                    break
                with self._attempt(lane, deadline, min(patience, patience_max)) as attempt:
                    try:
                        await self.login.ensure(attempt)
                        # Under overload a member still serves releases, but not a greeting.
                        if lane is not Lane.UPKEEP:
                            await attempt.greet(attempt.began - _GREETING_SECONDS)
                        return await operation(attempt)
                    except Failure as failure:
                        if attempt.progressed:
                            pause, patience, failures = _PAUSE_FIRST, PATIENCE, 0
                        reason, failures = f"{attempt.member.address}: {failure}", failures + 1
                        check_all()
                        if self._moves_on(attempt, failure, failures):
                            self.leave(attempt, failure)
                        if failure.code == Code.DEADLINE_EXCEEDED:
                            patience *= 2
                        elif lane is Lane.WAITS:  # a long wait must not accumulate patience
                            patience = PATIENCE
            finally:
                if gate:
                    gate.leave()
            await asyncio.sleep(min(random.uniform(pause / 2, pause), deadline - now()))
            pause = min(pause * 2, _PAUSE_MAX)
        self.check_open(lane)
        causes = "".join(f"{member.address}: {member.diagnosis}; "
                         for member in self.members.ranked() if member.diagnosis)
        replaced = [member.address for member in self.members.ranked() if member.replaced]
        if replaced and REPLACED not in (self._trouble or reason):
            causes += f"{replaced[0]}: {REPLACED}; "
        if self.login.may_rotate and self.login.rejected > -math.inf:
            causes += "authentication failed; "
        raise Unavailable(f"no member served the request in time; {causes}last error: "
                          f"{self._trouble or reason}")

    @contextlib.contextmanager
    def _attempt(self, lane: Lane, deadline: float, patience: float) -> Iterator[Attempt]:
        self.members.refresh()
        link, new = self.links.use(self.members.current, lane)
        attempt = Attempt(self.members, link, patience, deadline, self.turn)
        try:
            if new and lane is Lane.WAITS:
                self.spawn(self._probe(link))
            yield attempt
        finally:
            if not attempt.keeps_link:
                self.links.release(link)

    def _moves_on(self, attempt: Attempt, failure: Failure, failures: int) -> bool:
        """Whether to leave the member. Discards the token or the connection that has failed, and
        raises a final rejection."""
        member, link, had_enough = attempt.member, attempt.link, failures % _TRIES_PER_MEMBER == 0
        timed_out = failure.code == Code.DEADLINE_EXCEEDED
        self.login.discard(attempt, failure)
        # A member that has just renewed a lease works, so the delay is in this process or on this
        # connection. A failover would wake all its waiters, and cause more timeouts. A few waiters
        # do move, because nothing else gets them off a dropped connection.
        if timed_out and now() - member.renewed < _BACKLOG_SECONDS and not had_enough:
            if link.lane is not Lane.WAITS:
                self.links.retire(link)
                return False
            if len(self._listeners) > _FEW_WAITERS:
                return False
        if failure.kind is Kind.KEY:
            self.links.retire(link)
            if link.may_get_new_key(bool(self.members.cluster_id)):
                return False
        if failure.of_connection and not timed_out:
            # The handshake may have failed only because the connection has an expired certificate.
            if link.is_outdated():
                self.links.retire(link)
                return False
            self.diagnose(link, failure)
        keeps = timed_out and (attempt.limit == attempt.deadline or
                               link.lane is Lane.WAITS and link.is_handshaking())
        if failure.of_connection and not keeps and self.links.retire(link) and \
                link.lane is Lane.WAITS:
            attempt.turn = self.turn  # the other waits on the connection are no longer probed
        if self._rules_out(member, failure):
            return True
        if failure.kind is Kind.AGAIN or failure.kind is Kind.LOGIN and self.login.user:
            return had_enough
        if failure.kind is Kind.CREDENTIALS and self.login.may_rotate:
            return False
        raise Rejected(failure.message, failure.code) from None

    def _rules_out(self, member: Member, failure: Failure) -> bool:
        """An unrelated cluster rejects the credentials before it can be recognized."""
        rejects = failure.kind in (Kind.CREDENTIALS, Kind.KEY) or \
            failure.kind is Kind.LOGIN and not self.login.user
        return failure.of_member() or rejects and bool(self.members.cluster_id) and not member.id

    def diagnose(self, link: Link, failure: Failure) -> None:
        """For either thread. A connection that has worked had no TLS problem."""
        def examine() -> None:
            member.diagnosis = self.tls.diagnose(member)

        member = link.member
        if failure.is_refused_connection():
            member.diagnosis, member.refused = "", now()
        elif (member.secure or not member.id) and not link.has_worked and \
                now() - member.diagnosed > _DIAGNOSIS_SECONDS:
            member.diagnosed = now()
            in_thread(examine)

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
            self._seek()
            yield
        finally:
            del self._listeners[listener]

    def leave(self, attempt: Attempt, failure: Failure) -> None:
        """Calls that saw the same member fail cause one failover together."""
        if attempt.turn == self.turn and not self._cause:
            member = self.members.current
            self._cause = self._trouble = f"{member.address}: {failure}"
            member.greeted, member.failed = -math.inf, now()
            self._seek()

    def _seek(self) -> None:
        if self._cause and (self._search is None or self._search.task.done()):
            self._search = Search(self.members, self._dial, self.spawn, lambda: bool(
                self._seekers or self._listeners) and not self.links.closed,
                self.renewals_go_first)

    async def _await_member(self, deadline: float, check: Callable[[], None]) -> bool:
        wake = asyncio.Event()
        self._seekers.add(wake)
        try:
            check()
            while self._cause and now() < deadline:
                self._seek()
                await until(wake, min(deadline, now() + _CHECK_SECONDS))
                check()
        finally:
            self._seekers.remove(wake)
        return not self._cause

    def _wake_seekers(self) -> None:
        for wake in self._seekers:
            wake.set()

    async def _dial(self, member: Member) -> None:
        """A member that rejects the greeting wins too, so that each call gets its own error."""
        if self.links.closed:
            return
        link = self.links.open(member, Lane.CALLS)
        attempt = Attempt(self.members, link, link.patience(PATIENCE), independent=True)
        attempt.deadline = attempt.began + 2 * DIAL_SECONDS
        try:
            try:
                await self.login.run(attempt, lambda: attempt.greet(math.inf))
            except Failure as failure:
                link.note(failure)
                if self._rules_out(member, failure):
                    self._trouble = f"{member.address}: {failure}"
                    if failure.of_connection and failure.code != Code.DEADLINE_EXCEEDED:
                        self.diagnose(link, failure)
                    return
            self._move_to(link)
        finally:
            self.links.release(link, dialed=True)

    def _move_to(self, link: Link) -> None:
        """The listeners are called one by one, so that they do not crowd out other calls."""
        verb = "reconnected" if link.member is self.members.current else "failed over"
        _log.info(f"{verb} to {link.member.address} after an error from {self._cause}")
        if self._search:
            self._search.stop()
        self._search, self._cause, self._trouble = None, "", ""
        self.members.current = link.member
        self.turn += 1
        self.links.move_to(link)
        self._wake_seekers()
        for position, listener in enumerate(self._listeners):
            asyncio.get_running_loop().call_later(position * _NOTIFY_SECONDS, listener)

    async def _probe(self, link: Link) -> None:
        """The pause counts from the start of a failed probe, so a timeout is confirmed at once."""
        failures, due = 0, now() + PROBE_SECONDS
        while True:
            await asyncio.sleep(due - now())
            self.links.retire(link, users_max=1)
            if link.retired:
                break
            attempt = Attempt(self.members, link, PATIENCE, turn=self.turn)
            due = attempt.began + PROBE_SECONDS
            with contextlib.suppress(Error):  # a rejection is for the other calls to report
                try:
                    await self.login.run(attempt, attempt.probe)
                    failures, due = 0, now() + PROBE_SECONDS
                except Failure as failure:
                    failures += 1
                    if not link.retired and self._moves_on(attempt, failure, failures):
                        self.leave(attempt, failure)
        self.links.release(link)
