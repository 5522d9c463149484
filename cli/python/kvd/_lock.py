"""Locks through kvd.v1.Lock, sessions and elections.

Every acquisition that does not return a lock is undone, whether it failed or was canceled. With
a lease of its own, revoking that lease undoes whatever an interrupted call left behind. In a
session, the hold is released until no request for it can still be applied.
"""

import asyncio
import contextlib
import getpass
import math
import os
import socket
import urllib.parse
from typing import Any, Awaitable, Callable, Optional, TypeVar

from . import _fork
from ._attempt import Attempt, not_responding
from ._channel import Metadata
from ._cluster import CLEANUP_SECONDS, outcome
from ._errors import Deadlock, Error, LockBusy, LockLost, Rejected, Unavailable, UnknownOutcome
from ._failure import Code, Failure, Kind
from ._feeds import INSPECT
from ._keys import RANGE, TXN, Compare, Delete, Keys, KeyValue, Put, key_range, kvs_of, txn_request
from ._lease import Lease, Losable, after_block
from ._links import Lane, Link
from ._position import Position
from ._services import Services
from ._tasks import Duration, as_seconds, first, later, now, opening, until
from ._watch import Event, next_event
from ._wire import Message, as_bytes, decode_each, encode
from ._write import write

T = TypeVar("T")

_EXCLUSIVE, _SHARED, _SLOTS = range(3)
_WAIT_MAX = 1e9  # seconds; longer waits are unlimited
_STARTING_SECONDS = 0.05  # after which an unanswered request counts as a waiter
_OPEN_CALLS_MAX = 2  # of one waiter; after further failovers it watches the queue
_UNANSWERED_SECONDS = 10.0  # after a release, until its remaining Acquire calls are canceled
_GUARD_SECONDS = 0.1  # a shorter hold is not watched


def wait_deadline(wait: Optional[Duration], timeout: Optional[Duration]) -> float:
    if wait is not None and timeout is not None:
        raise ValueError("timeout is another name for wait; pass only one of them")
    limit = timeout if wait is None else wait
    seconds = math.inf if limit is None else as_seconds(limit)
    if not seconds >= 0:
        raise ValueError("wait must not be negative; None waits indefinitely")
    return math.inf if seconds > _WAIT_MAX else now() + seconds


def lock_request(shared: bool, slots: Optional[int], owner: Optional[str]) -> bytes:
    if slots is not None and (shared or not 1 <= slots < 2**32):
        raise ValueError("slots must be at least 1, and cannot be combined with shared")
    if owner is None:
        try:
            owner = getpass.getuser()
        except (KeyError, OSError):  # a user ID without a name, as in many containers
            owner = "?"
    return encode((4, _SLOTS if slots else _SHARED if shared else _EXCLUSIVE), (5, slots or 0),
                  (6, encode((1, owner), (2, socket.gethostname()), (3, os.getpid()))))


class Hold(Keys, Losable):
    """What a lock and a leadership have in common."""

    name: bytes

    token: int
    """The fencing token. Send it to external resources, which must reject smaller ones."""

    lease: int
    """The ID of its lease."""

    _noun: str
    _excludes = True

    def __init__(self, services: Services, name: str | bytes,
                 session: Optional[Lease] = None) -> None:
        Losable.__init__(self, services.cluster)
        self.name = as_bytes(name)
        self.token = self.lease = 0
        self._services = services
        self._lease = session or Lease(services.leases)
        self._in_session = session is not None
        self._key = b""
        self._queued = False  # it was seen in the queue
        self._acquired = False
        self._resigned = False  # it was given up before any loss
        self._cleanup: Optional[asyncio.Task[None]] = None
        self._label = f"the {self._noun} {self.name.decode(errors='replace')!r}"

    async def __aexit__(self, kind: object, error: Optional[BaseException], trace: object) -> None:
        if self._leave():
            with after_block(self._label, error):
                await self._give_up()

    @property
    def key(self) -> bytes:
        """Its key in the queue, as in a Holder or Leader."""
        return self._key

    def check(self) -> None:
        """Raises LockLost if it can no longer be relied on."""
        _fork.check(self._cluster.pid)
        if reason := self._why_lost():
            raise self._lost_error(reason)

    def _lost_error(self, reason: str) -> LockLost:
        subject = self._label if self._acquired else f"the queue position for {self._label}"
        return LockLost(f"{subject} was lost: {reason}")

    def _why_lost(self) -> str:
        if self._validity.is_over():
            return self._reason or "the process that acquired it no longer holds it"
        of_lease = self._lease._why_lost()
        return self._reason or of_lease and "its lease ended: " + of_lease

    def _fence(self) -> Metadata:
        return [("kvd-fence", f"{urllib.parse.quote(self.name)}:{self.token}")]

    async def _write(self, method: str, request: bytes, timeout: Optional[Duration]) -> Message:
        try:
            if not self._given_up:  # another hold of the session may have the same token
                return await write(self._cluster, method, request, self._fence(),
                                   self._cluster.deadline(timeout))
        except LockLost:
            self._lose("the cluster rejected its fencing token")
        raise LockLost(f"{self._label} was lost, and nothing was written: {self._reason}")

    def _on_lease_lost(self) -> None:
        self._logs &= not self._in_session  # the session logs one message for all its locks
        self._lose("its lease ended: " + self._lease._reason)

    def _lose(self, reason: str) -> None:
        self._lease._listeners.pop(self._on_lease_lost, None)
        super()._lose(reason)
        if not self._in_session:  # it expires even if the application never releases the hold
            self._lease._lose(reason)

    async def _acquire(self, ttl: int, on_lost: Optional[Callable[[Any], object]],
                       join: Callable[[Callable[[], None]], Awaitable[None]]) -> None:
        try:
            with self._services.on_close(self, self._leave_queue):
                async with self._services.admission() as (deadline, started):
                    if not self._in_session:
                        await self._lease._grant(ttl, deadline)
                        self._lease._tenure.waiting = True
                    self.lease = self._lease.id
                    self._lease._listen(self._on_lease_lost)
                    self.check()
                    await join(started)
            self._lease._tenure.waiting = False
            self.check()
            self._acquired = self._logs = True
            self._report_to(on_lost)
        except BaseException as error:
            if isinstance(error, Rejected) and Failure(error.code, error.message).is_denied():
                prefix = self.name.decode(errors="replace") + "/"
                error._advice = f"; {self._label} needs readwrite on the prefix {prefix!r}"
            if not isinstance(error, GeneratorExit) and (cleanup := self._leave_queue()):
                await first([cleanup], now() + CLEANUP_SECONDS)
            raise

    def _leave_queue(self) -> "Optional[asyncio.Task[None]]":
        if self.lease and not self._cleanup:
            self._given_up = True
            self._lose("it was not acquired")
            self._cleanup = self._cluster.spawn_cleanup(self._clean_up(False))
        return self._cleanup

    async def _give_up(self) -> None:
        """The work is done by a task, so canceling the caller does not interrupt it."""
        async def finish(error: Optional[Error]) -> Optional[Error]:
            try:
                if not error and not await self._remove(self._cluster.deadline(None)):
                    raise LockLost(f"{self._label} was lost: it was no longer held at its release")
            except Error as failed:
                error = failed
            self._cleanup = self._cluster.spawn_cleanup(self._clean_up(error is None))
            await first([self._cleanup], now() + CLEANUP_SECONDS)
            return error

        self._cluster.bind()
        if self._given_up:
            return
        error: Optional[Error] = None
        try:
            self.check()
        except LockLost as lost:
            error = lost
            self._lease._notice_loss()
        self._given_up, self._resigned = True, error is None
        self._lose("it was released")
        task = self._cluster.spawn_cleanup(finish(error))
        await first([task], math.inf)
        if error := outcome(task):
            raise error

    async def _remove(self, deadline: float) -> bool:
        """Returns whether it was in the queue, or may have been."""
        attempts = 0

        async def ask(attempt: Attempt) -> Message:
            nonlocal attempts
            attempts += 1
            return await attempt.call(*self._removal())

        removed = (await self._upkeep(ask, deadline)).integer(2)
        return bool(removed) or attempts > 1  # an earlier attempt may have removed it

    def _removal(self) -> tuple[str, bytes]:
        """A method and its request. Field 2 of the response is whether it removed the hold."""
        raise NotImplementedError

    def _last_call(self) -> Optional[tuple[str, bytes]]:
        self._validity.end()
        if self._cleanup and self._cleanup.done():
            return None
        return self._removal() if self._in_session else self._lease._last_call()

    async def _clean_up(self, removed: bool) -> None:
        """A waiter's lease does not expire while the cluster has no quorum."""
        await first([self._lease._revoke(persists=not self._acquired)], math.inf)

    async def _upkeep(self, operation: Callable[[Attempt], Awaitable[T]], deadline: float) -> T:
        """Retries a call often enough to reach several members within the TTL."""
        return await self._cluster.retry(operation, deadline, Lane.UPKEEP,
                                         max(self._lease.ttl / 6, CLEANUP_SECONDS / 2))

    async def _read(self, method: str, request: bytes, wait_until: float = 0) -> Message:
        try:
            return await self._cluster.retry(
                lambda attempt: attempt.call(method, request),
                max(wait_until, now()) + self._cluster.timeout, check=self.check)
        except Unavailable:
            self.check()
            raise

    def _is_own(self, entry: Message) -> bool:
        """Whether this LockHold is its position in the queue."""
        raise NotImplementedError

    def _is_own_key(self, kv: KeyValue) -> bool:
        raise NotImplementedError

    def _stem(self) -> bytes:
        """The key of an exclusive hold. The keys of other holds begin with it."""
        return b"%s/%x" % (self.name, self.lease)

    async def _locate(self, response: Message, wait_until: float) -> tuple[bytes, int]:
        """Returns its key, which is empty if it is not in the queue, and the number of listed
        entries before it. Inspect lists only the beginning of a long queue."""
        queue, stem = response.binaries(2), self._stem()
        for place, entry in enumerate(queue):
            if stem in entry and self._is_own(Message(entry)):
                return Message(entry).binary(1), place
        if response.integer(4) + response.integer(5) > len(queue):
            for kv in kvs_of(await self._read(RANGE, key_range(stem, True), wait_until)):
                if self._is_own_key(kv):
                    return kv.key, len(queue)
        return b"", 0

    async def _await_turn(self, wait_until: float) -> Optional[Message]:
        """Returns the response that shows the grant. Returns None at the deadline, if it has never
        been in the queue, and if it may share the lock with more holders than Inspect lists. Reads
        the queue again only when a key that can block it is removed."""
        def removes(event: Event) -> bool:
            return event.kv.key in leases and leases[event.kv.key] != event.kv.lease

        while True:
            response = await self._read(INSPECT, encode((1, self.name)), wait_until)
            key, place = await self._locate(response, wait_until)
            if not key and self._queued and now() < wait_until:
                self._lose("it was removed from the queue, or its lease ended")
            self.check()
            if not key:
                return None
            queue, exclusive, self._queued = response.binaries(2), key == self._stem(), True
            if place < len(queue) and Message(queue[place]).integer(3):
                return response
            if now() >= wait_until or not exclusive and Message(queue[-1]).integer(3):
                return None
            leases = dict(await decode_each(queue[max(place - 1, 0) if exclusive else 0:place],
                                            lambda entry: (entry.binary(1), entry.integer(6))))
            leases[key] = self.lease
            await next_event(self._services.watcher, key_range(self.name + b"/", True), response,
                             self, removes, wait_until)

    def _guard(self, header: Message) -> None:
        task = self._cluster.spawn(self._watch(header))
        self._listen(task.cancel)

    def _is_removed_by(self, event: Event) -> bool:
        """A put with its own lease is a new value or a reentrant hold."""
        return event.type == "delete" or event.kv.lease != self.lease

    async def _watch(self, header: Optional[Message]) -> None:
        """Verifies the hold whenever events may be missing, as after a compaction or restore."""
        reason = "it was released by another client, or its lease ended"
        try:
            while header:
                await asyncio.sleep(_GUARD_SECONDS)
                if await next_event(self._services.watcher, key_range(self._key, False), header,
                                    self, self._is_removed_by):
                    break
                reason = "it is no longer held with its token"
                header = await self._verify()
        except Exception as error:
            reason = f"it can no longer be verified: {error}"
        self._lose(reason)

    async def _verify(self) -> Optional[Message]:
        """Returns None if it is not held. The fence also fails for a key that a restore has moved
        back into the queue. Comparing the lease needs a read permission, and the fence does not."""
        async def ask(attempt: Attempt) -> Optional[Message]:
            try:
                try:
                    response = await attempt.call(TXN, txn_request(own, []), self._fence())
                except Failure as failure:
                    if not failure.is_denied():
                        raise
                    response = await attempt.call(TXN, b"", self._fence())
            except Failure as failure:
                if failure.kind is not Kind.FENCED:
                    raise
                return None
            return response if response.integer(2) else None

        own = [Compare(self._key, "create_revision", "==", self.token),
               Compare(self._key, "lease", "==", self.lease)]
        return await self._upkeep(ask, math.inf)


class Lock(Hold):
    """A held lock. Its put, delete and txn are fenced: the cluster applies them only while the
    lock is held. A with statement releases it."""

    _noun = "lock"

    def __init__(self, services: Services, name: str | bytes, session: Optional[Lease] = None,
                 hold: str = "python") -> None:
        super().__init__(services, name, session)
        self._hold = hold  # unique within the lease
        self._calls: dict[asyncio.Future[bytes], Link] = {}  # the open Acquire calls
        self._asked = 0  # counts all of them
        self._in_doubt = False  # an Acquire call ended without an answer
        self._wake = asyncio.Event()

    async def release(self) -> None:
        """Releases the lock; further calls do nothing. Raises LockLost if the lock was lost
        before, and Unavailable if the release has not reached the cluster."""
        await self._give_up()

    async def _take(self, request: bytes, wait_until: float, ttl: int,
                    on_lost: Optional[Callable[[Any], object]]) -> "Lock":
        async def join(started: Callable[[], None]) -> None:
            with contextlib.closing(Position(self)) as position:
                granted = await self._wait(request + self._identity(), wait_until, started,
                                           position)
            self.token, self._key = granted.integer(3), granted.binary(4)
            self._guard(granted)

        await self._acquire(ttl, on_lost, join)
        return self

    def _identity(self) -> bytes:
        return encode((1, self.name), (2, self.lease), (3, self._hold))

    def _removal(self) -> tuple[str, bytes]:
        return "/kvd.v1.Lock/Release", self._identity()

    def _is_own(self, entry: Message) -> bool:
        return entry.integer(6) == self.lease and self._hold in entry.texts(9)

    def _is_own_key(self, kv: KeyValue) -> bool:
        with contextlib.suppress(ValueError):  # another program has written the value
            return kv.lease == self.lease and self._hold in Message(kv.value).texts(3)
        return False

    async def _wait(self, request: bytes, wait_until: float, started: Callable[[], None],
                    position: Position) -> Message:
        """Returns the grant. After a failover the request is repeated on the next member. The
        earlier call has no deadline and stays open until the release, because a member that is
        only slow would give up the queue position when it sees a cancellation. So that these
        calls do not accumulate, a waiter that has enough of them watches the queue instead, and
        repeats the request only when it will be answered.

        A slow answer looks like a wait, and waits need connections. So in a burst, each request
        first tries whether it has to wait at all."""
        deadline = max(wait_until, now()) + self._cluster.timeout
        trying = self._services.is_crowded() or now() >= wait_until
        watched = unanswered = False

        async def ask(attempt: Attempt) -> Optional[Message]:
            nonlocal watched, unanswered
            self.check()  # or else the request could follow its own withdrawal
            if len(self._calls) >= _OPEN_CALLS_MAX and not watched:
                return None
            if unanswered:
                await position.before_repeating(attempt)
                self.check()
            watched, unanswered = False, True
            call = self._ask(attempt, request, now() if trying else wait_until)
            if not trying:
                position.note_soon()
                later(now() + _STARTING_SECONDS, started)
            with self._cluster.on_failover(attempt.turn, self._wake.set):
                while not call.done():
                    if self._reason or now() >= deadline or self._cluster.turn != attempt.turn:
                        raise Failure(Code.UNAVAILABLE, not_responding().message, Kind.ELSEWHERE)
                    await until(self._wake, deadline)
            try:
                return Message(call.result())
            except Failure as failure:
                if failure.is_deadlock():
                    raise Deadlock(failure.message, failure.code) from None
                raise

        self._listen(self._wake.set)
        try:
            while True:
                response = await self._cluster.retry(ask, deadline, Lane.WAITS, check=self.check)
                if response is None:
                    with contextlib.suppress(Rejected):  # it may lack the read permission
                        await self._await_turn(wait_until)
                    watched = True
                elif response.integer(2) or now() >= wait_until:
                    break
                else:
                    unanswered = False
                trying = False
                started()
            if response.integer(2):
                await position.confirm(response.integer(3))
        except Unavailable:
            self.check()
            raise
        except Rejected as error:
            if error.code == Code.ABORTED and now() > wait_until:  # it expired on another member
                raise LockBusy(f"{self._label} is held by another client") from None
            if error.code not in (Code.ABORTED, Code.NOT_FOUND):
                raise
            if error.code == Code.NOT_FOUND:
                self._lease._lose("it has expired or was revoked")
            raise self._lost_error(str(error)) from None
        if not response.integer(2):
            who = response.message(7).message(7)
            raise LockBusy(f"{self._label} is held by " + (
                f"{who.text(1)!r} on {who.text(2)!r}" if who.text(1) else "another client"))
        return response

    def _ask(self, attempt: Attempt, request: bytes, wait_until: float) -> "asyncio.Future[bytes]":
        """Returns the Acquire call that is still open on the member, or a new one."""
        def ended(call: "asyncio.Future[bytes]") -> None:
            self._cluster.links.release(self._calls.pop(call))
            error = None if call.cancelled() else call.exception()
            self._in_doubt |= isinstance(error, Failure) and error.kind is Kind.INTERRUPTED
            self._wake.set()

        for call, link in self._calls.items():
            if link.member is attempt.member and not link.retired and not call.done():
                return call
        left = max(wait_until - now(), 0)
        call = attempt.link.channel().call(
            "/kvd.v1.Lock/Acquire",
            request + encode((7, -1 if left == math.inf else math.ceil(left * 1000))), None,
            attempt.metadata())
        attempt.keeps_link = True
        self._calls[call] = attempt.link
        call.add_done_callback(ended)
        self._asked += 1
        return call

    async def _clean_up(self, removed: bool) -> None:
        if not self._in_session:
            await super()._clean_up(removed)
        elif self._asked > (1 if removed else 0):  # or else no request can be outstanding
            task = self._cluster.spawn(self._withdraw())
            # A lost session is about to expire, unless it was lost by closing the client.
            with self._lease._listening(lambda: self._cluster.closed or task.cancel()):
                await first([task], math.inf)
        for call in self._calls:
            call.cancel()

    async def _withdraw(self) -> None:
        """A request can be applied after the release: as long as its call is open, and at any
        time if that call was interrupted. A call on a dropped connection would never end, so it
        is treated as interrupted after a while."""
        pause, limit = _GUARD_SECONDS, now() + _UNANSWERED_SECONDS
        try:
            while True:
                calls = list(self._calls)
                released = await self._release_again()
                if not calls or now() >= limit:
                    self._in_doubt |= bool(calls)
                    break
                await first(calls, min(now() + pause, limit))
                pause = min(pause * 2, self._lease.ttl)
        except Error as error:
            return await self._abandon_session(error)
        if self._in_doubt and not self._lease._reason:
            self._lease._listen(self._cluster.spawn(self._patrol(released)).cancel)

    async def _patrol(self, released: Message) -> None:
        """Releases the hold again whenever it may have reappeared in a key of the session."""
        try:
            while True:
                await next_event(self._services.watcher, key_range(self._stem(), True), released,
                                 self._lease, lambda event: self._is_own_key(event.kv))
                released = await self._release_again()
        except Error as error:
            await self._abandon_session(error)

    async def _release_again(self) -> Message:
        return await self._upkeep(lambda attempt: attempt.call(*self._removal()), math.inf)

    async def _abandon_session(self, error: Error) -> None:
        """A hold that cannot be released must end with its lease. If every request was rejected,
        as for an invalid name or a missing permission, there is no hold."""
        if self.token or self._in_doubt or self._calls:
            self._lease._lose(f"{self._label} could not be released: {error}")


class Session(Lease):
    """A lease for many locks, which are lost together. A with statement closes it.

    The session is the owner of its locks: it can acquire a lock again while it holds it, so it
    does not exclude threads or tasks that share it."""

    _survives_restore = False  # which can bring back holds that the session has released

    def __init__(self, services: Services) -> None:
        super().__init__(services.leases)
        self._services = services
        self._holds = 0

    async def close(self) -> None:
        """Releases all its locks by revoking the lease."""
        await self.revoke()

    @opening
    async def lock(self, name: str | bytes, *, shared: bool = False, slots: Optional[int] = None,
                   wait: Optional[Duration] = None, owner: Optional[str] = None,
                   timeout: Optional[Duration] = None,
                   on_lost: Optional[Callable[[Any], object]] = None) -> Lock:
        """Like Client.lock(), but reentrant: the lock is free when each call's result has been
        released. Raises Deadlock instead of completing a cycle of waiting sessions."""
        self._holds += 1
        return await Lock(self._services, name, self, f"python-{self._holds}")._take(
            lock_request(shared, slots, owner), wait_deadline(wait, timeout), self.ttl, on_lost)


class Leadership(Hold):
    """A won election. Its put, delete and txn are fenced: the cluster applies them only while
    this candidate leads. A with statement resigns."""

    _noun = "leadership of"
    _proclaimed = (0, b"")  # the revision of the newest value, and that value

    async def proclaim(self, value: str | bytes) -> None:
        """Publishes another value. Raises LockLost if this candidate no longer leads."""
        revision = await self.put(self._key, value, lease=self.lease)
        self._proclaimed = max(self._proclaimed, (revision, as_bytes(value)))

    async def resign(self) -> None:
        """Lets the next candidate lead. It raises the same errors as Lock.release()."""
        await self._give_up()

    def _removal(self) -> tuple[str, bytes]:
        return TXN, txn_request([Compare(self._key, "create_revision", "==", self.token)],
                                [Delete(self._key)])

    async def _verify(self) -> Optional[Message]:
        """Also publishes the newest value again if a restore has brought back an older one."""
        header, (revision, value) = await super()._verify(), self._proclaimed
        if header and revision:
            with contextlib.suppress(Error):
                await self.txn([Compare(self._key, "mod_revision", "<", revision)],
                               [Put(self._key, value, self.lease)])
        return header

    async def _campaign(self, value: bytes, wait_until: float, ttl: int,
                        on_lost: Optional[Callable[[Any], object]]) -> "Leadership":
        """The candidate writes its key itself. The Campaign RPC would give up its position in the
        queue when the connection breaks."""
        async def join(started: Callable[[], None]) -> None:
            # First, because etcd, which ignores fences, rejects it.
            await self._read(INSPECT, encode((1, self.name)))
            await self._enqueue(value)
            started()
            self._queued = True
            granted = await self._await_turn(wait_until)
            if not granted:
                raise LockBusy(f"{self._label} is held by another candidate")
            self._guard(granted)

        await self._acquire(ttl, on_lost, join)
        return self

    async def _enqueue(self, value: bytes) -> None:
        self._key = self._stem()
        try:
            response = await write(self._cluster, TXN, txn_request(
                [Compare(self._key, "create_revision", "==", 0)],
                [Put(self._key, value, self.lease)]), [], self._cluster.deadline(None))
        except UnknownOutcome as error:  # revoking the lease undoes it
            raise Unavailable(str(error)) from None
        except Rejected as error:
            if error.code != Code.NOT_FOUND:
                raise
            self._lease._lose("it has expired or was revoked")
            raise self._lost_error(str(error)) from None
        self.token = response.revision()

    def _is_own(self, entry: Message) -> bool:
        return (entry.binary(1), entry.integer(2)) == (self._key, self.token)

    def _is_own_key(self, kv: KeyValue) -> bool:
        return (kv.key, kv.create_revision) == (self._key, self.token)
