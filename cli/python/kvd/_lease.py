"""Leases, and the one task that renews all leases of a client, the most urgent first."""

import asyncio
import collections
import contextlib
import heapq
import inspect
import math
from typing import Any, Callable, Optional, TypeVar

from . import _fork
from ._cluster import PATIENCE, Attempt, Cluster, not_responding, outcome
from ._errors import Error, LeaseLost, Rejected
from ._failure import Code, Failure
from ._links import Lane
from ._tasks import first, later, now, until
from ._wire import Message, encode

Self = TypeVar("Self", bound="Lease")

CLEANUP_SECONDS = 2.0  # for which a caller waits for a cleanup that continues in the background
_LEASE = "/etcdserverpb.Lease/"
_MARGIN_MAX = 2.0  # seconds by which a loss is reported before the lease can expire
_WINDOW = 128  # renewals that are sent and not answered
_GRACE_SECONDS = 0.05  # for responses that arrived while the event loop was busy
_REJECTED_SECONDS = 1.0

_CALLBACKS: set["asyncio.Future[Any]"] = set()  # the loop has only weak references to its tasks


class Losable:
    """Something that is held until it is given up or lost."""

    lost: asyncio.Event
    """Set when it can no longer be relied on, also after giving it up. Stop the work."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.lost = asyncio.Event()
        self._reason = ""
        self._given_up = False
        self._listeners: dict[Callable[[], object], None] = {}

    def _listen(self, listener: Callable[[], object]) -> None:
        if self._reason:
            listener()
        else:
            self._listeners[listener] = None

    def _report_to(self, callback: Optional[Callable[[Any], object]]) -> None:
        def report() -> None:
            if callback and inspect.isawaitable(result := callback(self)):
                task = asyncio.ensure_future(result)
                _CALLBACKS.add(task)
                task.add_done_callback(_CALLBACKS.discard)

        if callback:
            self._listen(lambda: self._given_up or asyncio.get_running_loop().call_soon(report))

    def _lose(self, reason: str) -> None:
        if not self._reason:
            self._reason = reason
            self.lost.set()
            listeners, self._listeners = self._listeners, {}
            for listener in listeners:
                listener()


class Lease(Losable):
    """A lease that is renewed until it is revoked or lost. A with statement revokes it."""

    id: int
    """Pass it to put() to attach a key, which is then deleted when the lease ends."""

    ttl: int
    """In seconds, as the cluster granted it."""

    def __init__(self, renewer: "Renewer") -> None:
        super().__init__(renewer.cluster)
        self.id = self.ttl = self._cluster_id = 0
        self._renewer = renewer
        self._valid_until = math.inf
        self._timers: list[asyncio.TimerHandle] = []
        self._revocation: Optional[asyncio.Task[Optional[Error]]] = None

    async def __aenter__(self: Self) -> Self:
        return self

    async def __aexit__(self, kind: object, error: Optional[BaseException], trace: object) -> None:
        with contextlib.suppress(Error) if error else contextlib.nullcontext():
            await self.revoke()

    def check(self) -> None:
        """Raises LeaseLost if the lease can no longer be relied on."""
        if reason := self._why_lost():
            raise LeaseLost(f"the lease {self.id:x} was lost: {reason}")

    async def revoke(self) -> None:
        """Ends the lease, which deletes its keys; further calls do nothing. Raises Unavailable if
        it was not lost before and the cluster cannot be reached; it then expires."""
        self._cluster.bind()
        if self._revocation is None:
            was_lost = bool(self._why_lost())
            task = self._revoke()
            await first([task], now() + CLEANUP_SECONDS if was_lost else math.inf)
            if not was_lost and (error := outcome(task)):
                raise error

    def _revoke(self) -> "asyncio.Task[Optional[Error]]":
        async def revoke() -> Optional[Error]:
            try:
                await self._cluster.retry(
                    lambda attempt: attempt.call(_LEASE + "LeaseRevoke", encode((1, self.id))),
                    now() + self.ttl, Lane.UPKEEP, lambda: CLEANUP_SECONDS / 2)
            except Error as error:
                if not (isinstance(error, Rejected) and error.code == Code.NOT_FOUND):
                    return error
            return None

        self._given_up = True
        self._lose("it was revoked")
        self._revocation = self._revocation or self._cluster.spawn(revoke())
        return self._revocation

    def _why_lost(self) -> str:
        """Any thread may ask. The clock decides, because the event loop may be blocked."""
        _fork.check(self._cluster.pid)
        return self._reason or ("it was not renewed in time" if now() >= self._valid_until else "")

    async def _grant(self, ttl: int, deadline: float) -> None:
        async def ask(attempt: Attempt) -> tuple[float, Message]:
            return now(), await attempt.call(_LEASE + "LeaseGrant", encode((1, ttl)))

        sent, granted = await self._cluster.retry(ask, deadline)
        self._cluster.check_open()
        self.id = granted.integer(2)
        self._renewer.leases.add(self)
        self._cluster_id = granted.cluster_id()
        self._renewed(sent, granted)

    def _renewed(self, sent: float, response: Message) -> None:
        """A lease lasts for its TTL from when the acknowledged request was sent."""
        ttl = response.integer(3)
        if ttl <= 0:
            self._lose("it has expired or was revoked")
        elif self._why_lost():  # check() may have reported that already
            self._expire()
        else:
            self._stop_timers()
            self.ttl, self._valid_until = ttl, sent + ttl - min(ttl / 5, _MARGIN_MAX)
            due = sent + ttl * 3 / 8  # rounded down, so that renewals share a stream
            self._timers = [later(due - due % (ttl / 12), lambda: self._renewer.renew(self)),
                            later(self._valid_until, self._expire)]

    def _expire(self) -> None:
        self._lose("it was not renewed in time" + self._renewer.trouble)

    def _stop_timers(self) -> None:
        for timer in self._timers:
            timer.cancel()

    def _lose(self, reason: str) -> None:
        self._stop_timers()
        self._renewer.leases.discard(self)
        super()._lose(reason)


def check_ttl(ttl: int) -> None:
    if not isinstance(ttl, int) or ttl < 1:
        raise ValueError("ttl must be a positive whole number of seconds")


class Renewer:
    """Has one stream open while any renewal is due."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.leases: set[Lease] = set()  # all that are not lost
        self.trouble = ""  # the last error, as the end of a sentence
        self._due: list[tuple[float, int, Lease]] = []  # a heap
        self._sent: collections.deque[tuple[float, Lease]] = collections.deque()
        self._wake = asyncio.Event()
        self._task: Optional[asyncio.Task[None]] = None

    def renew(self, lease: Lease) -> None:
        heapq.heappush(self._due, (lease._valid_until, id(lease), lease))
        self._wake.set()
        if self._task is None or self._task.done():
            self._task = self.cluster.spawn(self._run())

    def _urgent(self) -> Optional[Lease]:
        while self._due and self._due[0][2]._reason:
            heapq.heappop(self._due)
        return self._due[0][2] if self._due else None

    def _patience(self) -> float:
        """Short enough to reach several members within the TTL."""
        lease = self._urgent()
        return lease.ttl / 6 if lease else PATIENCE

    async def _run(self) -> None:
        def check() -> None:
            if not self._urgent():
                raise LeaseLost()

        while self._urgent():
            try:
                await self.cluster.retry(self._exchange, math.inf, Lane.RENEWALS, self._patience,
                                         check)
            except Rejected as error:  # of the login, which may succeed with a new password
                self.trouble = f": {error}"
                await asyncio.sleep(_REJECTED_SECONDS)
            except Error:
                await asyncio.sleep(0)

    async def _exchange(self, attempt: Attempt) -> None:
        inbox: collections.deque[bytes | Failure] = collections.deque()

        def receive(response: bytes | Failure) -> None:
            inbox.append(response)
            self._wake.set()

        stream = attempt.channel().stream(_LEASE + "LeaseKeepAlive", attempt.metadata(), receive)
        try:
            attempt.extend()
            while self._sent or self._urgent():
                while len(self._sent) < _WINDOW and (lease := self._urgent()):
                    heapq.heappop(self._due)
                    self._sent.append((now(), lease))
                    attempt.limit = min(attempt.limit, now() + lease.ttl / 6)
                    stream.send(encode((1, lease.id)))
                if not inbox:
                    await until(self._wake, attempt.limit)
                if not inbox and now() >= attempt.limit:
                    await asyncio.sleep(_GRACE_SECONDS)
                    if not inbox:
                        raise not_responding()
                while inbox and self._sent:
                    await self._answered(attempt, inbox.popleft())
        except Failure as failure:
            self.trouble = f"; last error: {attempt.member.address}: {failure}"
            if not failure.is_denied():
                raise
            self._sent.popleft()[1]._lose(f"it could not be renewed: {failure}")
        finally:
            stream.cancel()
            while self._sent:
                lease = self._sent.popleft()[1]
                heapq.heappush(self._due, (lease._valid_until, id(lease), lease))

    async def _answered(self, attempt: Attempt, encoded: bytes | Failure) -> None:
        """Responses are in the order of the requests."""
        if isinstance(encoded, Failure):
            raise encoded
        attempt.extend()
        response = await attempt.checked(Message(encoded))
        sent, lease = self._sent.popleft()
        attempt.member.renewed, attempt.progressed, self.trouble = now(), True, ""
        lease._renewed(sent, response)
