"""Leases as the application sees them. _renewer.py keeps them alive."""

import asyncio
import contextlib
import inspect
import math
import os
import threading
from typing import Any, Callable, Iterator, Literal, Optional, TypeVar

from . import _fork, _log
from ._attempt import Attempt
from ._cluster import CLEANUP_SECONDS, Cluster, outcome
from ._errors import Error, LeaseLost, LockLost, Rejected, Unavailable
from ._failure import Code
from ._links import Lane
from ._renewer import Renewer, Tenure
from ._tasks import Duration, as_seconds, first, now
from ._validity import POLL_SECONDS, Validity
from ._wire import Message, encode

Self = TypeVar("Self", bound="Losable")

_LEASE = "/etcdserverpb.Lease/"

_CALLBACKS: set["asyncio.Future[Any]"] = set()  # the loop has only weak references to its tasks


@contextlib.contextmanager
def after_block(label: str, error: Optional[BaseException]) -> Iterator[None]:
    """For the release at the end of a with block. Its errors must not replace the block's own, and
    Unavailable would invite a retry of the work."""
    try:
        yield
    except Unavailable as failure:
        if error is None:
            _log.warning(f"the work completed, but {label} could not be released, and may stay "
                         f"until it expires: {failure}")
    except Error:
        if error is None:
            raise


class _Lost(asyncio.Event):
    """Its is_set() is accurate even while the loop is blocked."""

    def __init__(self, owner: "Losable") -> None:
        super().__init__()
        self._owner = owner

    def is_set(self) -> bool:
        return super().is_set() or bool(self._owner._why_lost())

    async def wait(self) -> Literal[True]:
        if not self._owner._validity.is_inherited():
            return await super().wait()
        while not self.is_set():
            await asyncio.sleep(POLL_SECONDS)
        return True


class Losable:
    """Something that is held until it is given up or lost."""

    lost: asyncio.Event
    """Set when it can no longer be relied on, also after giving it up. Stop the work."""

    _label = "a lease"
    _excludes = False  # whether only one thread or task may enter it

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.lost = _Lost(self)
        self._reason = ""
        self._validity = Validity()
        self._given_up = False
        self._blocks = 0  # with statements that it is in
        self._runners: dict[int, object] = {}  # the first to enter; setdefault() is atomic
        self._warned = 0  # the process that has warned about sharing it
        self._logs = False  # whether its loss is logged
        self._listeners: dict[Callable[[], object], None] = {}

    def _why_lost(self) -> str:
        """Any thread may ask."""
        raise NotImplementedError

    def check(self) -> None:
        raise NotImplementedError

    def _enter(self, runner: object) -> None:
        """For a with statement of that thread or task."""
        if self._cluster.pid != os.getpid():
            return self._enter_in_child()
        try:
            self.check()
        except (LockLost, LeaseLost) as error:
            raise type(error)(f"{error}; it serves only once, so request another") from None
        if self._excludes:
            if self._runners.setdefault(0, runner) != runner:
                raise Error(f"another thread or task is in a with block of {self._label}, and this "
                            "object cannot exclude it; call lock() or campaign() in each")
            self._blocks += 1

    def _enter_in_child(self) -> None:
        if reason := self._why_lost():
            raise (LockLost if self._excludes else LeaseLost)(
                f"{self._label} was lost: {reason}; request another with a new client")
        self._warn_shared("forked processes", "call lock() or campaign() on a new client in each")

    def _warn_shared(self, runners: str, remedy: str) -> None:
        """For a block that is harmless if the program itself keeps the others out."""
        if self._excludes and self._warned != os.getpid():
            self._warned = os.getpid()
            _log.warning(f"{runners} share the object for {self._label}, so its with blocks do "
                         f"not exclude them from each other; {remedy}")

    def _leave(self) -> bool:
        """Returns whether to give it up, which only the outermost block does."""
        self._blocks = max(self._blocks - 1, 0)
        return not self._blocks

    async def __aenter__(self: Self) -> Self:
        try:
            self._enter(asyncio.current_task())
        except (LockLost, LeaseLost) as error:
            if not self._blocks:  # no block follows that would clean up
                await self.__aexit__(type(error), error, None)
            raise
        return self

    async def __aexit__(self, kind: object, error: Optional[BaseException], trace: object) -> None:
        raise NotImplementedError

    def __repr__(self) -> str:
        return f"<{type(self).__name__}: {self._label}, {self._why_lost() or 'held'}>"

    def _listen(self, listener: Callable[[], object]) -> None:
        if self._reason:
            listener()
        else:
            self._listeners[listener] = None

    @contextlib.contextmanager
    def _listening(self, listener: Callable[[], object]) -> Iterator[None]:
        self._listen(listener)
        try:
            yield
        finally:
            self._listeners.pop(listener, None)

    def _signal(self, event: threading.Event, tenure: Tenure) -> None:
        """Has the event set at its loss; by the renewal thread, if that notices it first."""
        tenure.signals[event] = None
        self._listen(event.set)
        self._listen(lambda: tenure.signals.pop(event, None))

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
            self._validity.end()
            self.lost.set()
            listeners, self._listeners = self._listeners, {}
            for listener in listeners:
                listener()
            if self._logs and not self._given_up and not self._cluster.closed:
                _log.warning(f"{self._label} was lost: {reason}")


class Leases:
    """The leases of one client."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.renewer = Renewer(cluster)
        cluster.renewals_go_first = self.renewer.goes_first
        self.live: set[Lease] = set()


class Lease(Losable):
    """A lease that is renewed until it is revoked or lost. A with statement revokes it."""

    id: int
    """Pass it, or the lease, to put() to attach a key, which is deleted when the lease ends."""

    ttl: int
    """In seconds, as the cluster granted it."""

    _tenure: Tenure
    _survives_restore = True

    def __init__(self, leases: Leases) -> None:
        super().__init__(leases.cluster)
        self.id = self.ttl = 0
        self._leases = leases
        self._revocation: Optional[asyncio.Task[Optional[Error]]] = None

    async def __aexit__(self, kind: object, error: Optional[BaseException], trace: object) -> None:
        with after_block(self._label, error):
            await self.revoke()

    def check(self) -> None:
        """Raises LeaseLost if the lease can no longer be relied on."""
        _fork.check(self._cluster.pid)
        if reason := self._why_lost():
            raise LeaseLost(f"{self._label} was lost: {reason}")

    async def revoke(self) -> None:
        """Ends the lease, which deletes its keys; further calls do nothing. Raises Unavailable if
        it was not lost before and the cluster cannot be reached; it then expires."""
        self._cluster.bind()
        if self._revocation is None:
            was_lost = self._notice_loss()
            task = self._revoke()
            await first([task], now() + CLEANUP_SECONDS if was_lost else math.inf)
            if not was_lost and (error := outcome(task)):
                raise error

    def _last_call(self) -> Optional[tuple[str, bytes]]:
        """The method and request that give it up, unless that is done. Notifies forked children."""
        if self.id:
            self._tenure.validity.end()
        return None if self._revocation and self._revocation.done() else \
            (_LEASE + "LeaseRevoke", encode((1, self.id)))

    def _revoke(self, persists: bool = False) -> "asyncio.Task[Optional[Error]]":
        async def revoke() -> Optional[Error]:
            try:
                await self._cluster.retry(
                    lambda attempt: attempt.call(_LEASE + "LeaseRevoke", encode((1, self.id))),
                    math.inf if persists else now() + self.ttl, Lane.UPKEEP, CLEANUP_SECONDS)
            except Error as error:
                if not (isinstance(error, Rejected) and error.code == Code.NOT_FOUND):
                    return error
            return None

        self._given_up = True
        self._lose("it was revoked")
        self._revocation = self._revocation or self._cluster.spawn_cleanup(revoke())
        return self._revocation

    def _why_lost(self) -> str:
        return self._reason or (self._tenure.why_lost() if self.id else "")

    def _notice_loss(self) -> bool:
        """Applies a loss that the renewal thread has found, and returns whether it is lost."""
        if reason := self._why_lost():
            self._lose(reason)
        return bool(reason)

    async def _grant(self, ttl: int, deadline: float) -> None:
        async def ask(attempt: Attempt) -> tuple[float, Message]:
            return now(), await attempt.call(_LEASE + "LeaseGrant", encode((1, ttl)))

        sent, granted = await self._cluster.retry(ask, deadline)
        self._cluster.check_open()
        self._tenure = Tenure(self._leases.renewer, sent, granted, self._notice_loss)
        if not self._survives_restore:
            self._tenure.cluster_id = granted.cluster_id()
        self._leases.renewer.add(self._tenure)
        self._leases.live.add(self)
        self.id, self.ttl = self._tenure.id, self._tenure.ttl
        self._label = f"the lease {self.id:x}"

    def _lose(self, reason: str) -> None:
        if self.id:
            self._tenure.end(reason)
        self._leases.live.discard(self)
        super()._lose(reason)


def ttl_seconds(ttl: Duration) -> int:
    """The cluster grants whole seconds, and a lease must not be shorter than requested."""
    seconds = as_seconds(ttl)
    if not isinstance(seconds, (int, float)) or not 0 < seconds < math.inf:
        raise ValueError("ttl must be a positive number of seconds, or a timedelta")
    return math.ceil(seconds)
