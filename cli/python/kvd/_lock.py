"""Locks through kvd.v1.Lock.

Each lock has a lease of its own, so revoking that lease undoes whatever an interrupted call left
behind. One thread renews the lease, and another watches the lock's key for a forced release.
"""

import contextlib
import getpass
import math
import os
import socket
import threading
import urllib.parse
from typing import Any, Callable, Iterator, Optional, TypeVar

import grpc

from ._cluster import Attempt, Cluster, now
from ._errors import Error, LockBusy, LockLost, Rejected, Unavailable
from ._failure import Code, Failure, Kind
from ._keys import Keys
from ._links import Lane, Link
from ._wire import Message, encode
from ._write import write

T = TypeVar("T")

_LEASE = "/etcdserverpb.Lease/"
_HOLD = "python"  # unique within the lock's lease
_MARGIN_MAX = 2.0  # seconds by which a loss is reported before the lease can expire
_CLEANUP_SECONDS = 2.0  # for which a caller waits for the revocation of a lease


def _owner(name: Optional[str]) -> bytes:
    if name is None:
        try:
            name = getpass.getuser()
        except (KeyError, OSError):  # a user ID without a name, as in many containers
            name = "?"
    return encode((1, name), (2, socket.gethostname()), (3, os.getpid()))


class Lock(Keys):
    """A held lock, from Client.lock(). Its put, delete and txn are fenced: the cluster applies
    them only while the lock is held. A with statement releases it."""

    token: int
    """The fencing token. Send it to external resources, which must reject smaller ones."""

    lost: threading.Event
    """Set when the lock can no longer be relied on, and on release. Stop the protected work."""

    def __init__(self, cluster: Cluster, name: bytes) -> None:
        super().__init__(cluster)
        self.name = name
        self.token = 0
        self.lease = 0
        self.lost = threading.Event()
        self._label = "the lock " + repr(name.decode(errors="replace"))
        self._mutex = threading.Lock()
        self._reason = ""  # of the loss
        self._released = False
        self._valid_until = math.inf
        self._interrupt: Callable[[], object] = lambda: None  # ends the wait or the watch
        self._acquires: list[tuple[Link, Any]] = []  # the Acquire calls that are open
        self._ttl = 0

    def __enter__(self) -> "Lock":
        return self

    def __exit__(self, kind: object, error: Optional[BaseException], trace: object) -> None:
        with contextlib.suppress(Error) if error else contextlib.nullcontext():
            self.release()

    def check(self) -> None:
        """Raises LockLost if the lock can no longer be relied on."""
        if now() >= self._valid_until:
            self._lose("its lease was not renewed in time")
        if self.lost.is_set():
            raise LockLost(f"{self._label} was lost: {self._reason}")

    def release(self) -> None:
        """Releases the lock; further calls do nothing. Raises LockLost if the lock was lost
        before, and Unavailable if it remains held until its lease expires."""
        with self._mutex:
            if self._released:
                return
            self._released = True
        try:
            self.check()
            self._lose("it was released")
            if not self._release_hold():
                raise LockLost(f"{self._label} was lost: it was no longer held at its release")
        finally:
            self._revoke()

    def _write(self, method: str, request: bytes, timeout: Optional[float]) -> Message:
        fence = f"{urllib.parse.quote(self.name)}:{self.token}"
        try:
            return write(self._cluster, method, request, [("kvd-fence", fence)],
                         self._cluster.deadline(timeout))
        except LockLost:
            self._lose("the cluster rejected its fencing token")
        raise LockLost(f"{self._label} was lost, and nothing was written: {self._reason}")

    def _lose(self, reason: str) -> None:
        with self._mutex:
            self._reason = self._reason or reason
            self.lost.set()
        self._interrupt()

    @contextlib.contextmanager
    def _interruptible(self, turn: int, interrupt: Callable[[], object]) -> Iterator[None]:
        """For a gRPC call without a timeout: calls interrupt on a loss or a failover."""
        self._interrupt = interrupt
        if self.lost.is_set():
            interrupt()
        try:
            with self._cluster.on_failover(turn, interrupt):
                yield
        except grpc.FutureCancelledError:
            raise Failure(Code.CANCELLED, None) from None
        except grpc.RpcError as error:
            raise Failure(error.code(), error.details()) from None

    # Acquiring and releasing

    def _acquire(self, mode: int, slots: int, wait: float, ttl: int, owner: Optional[str]) -> None:
        wait_until = now() + wait
        request = encode((1, self.name), (3, _HOLD), (4, mode), (5, slots), (6, _owner(owner)))
        sent, lease = self._cluster.retry(
            lambda attempt: (attempt.began, attempt.call(_LEASE + "LeaseGrant", encode((1, ttl)))),
            self._cluster.deadline(None))
        self.lease, self._ttl = lease.integer(2), lease.integer(3)
        try:
            self._renewed(sent, self._ttl)
            threading.Thread(target=self._keep_alive, args=(sent, self._ttl),
                             name="kvd-lease", daemon=True).start()
            granted = self._wait(request + encode((2, self.lease)), wait_until)
            self.token = granted.integer(3)
            self.check()
            threading.Thread(target=self._watch, args=(granted.binary(4), granted.revision()),
                             name="kvd-watch", daemon=True).start()
        except BaseException:
            self._lose("it was not acquired")
            self._revoke()
            raise

    def _wait(self, request: bytes, wait_until: float) -> Message:
        """Returns the grant. After a failover the request is repeated on the next member. The
        earlier call stays open until the release, because a kvd 0.3.0 member that is only
        slow would release the hold when it sees a cancellation or an expired deadline."""
        deadline = max(wait_until, now()) + self._cluster.timeout

        def ask(attempt: Attempt) -> Message:
            link, call = self._ask(attempt, request, wait_until)
            woken = threading.Event()
            call.add_done_callback(lambda _: woken.set())
            with self._interruptible(attempt.turn, woken.set):
                woken.wait(None if deadline == math.inf else deadline - now())
                if not call.done():
                    raise Failure(Code.UNAVAILABLE, "the member is not responding", Kind.ELSEWHERE)
                self._acquires.remove((link, call))
                self._cluster.links.release(link)
                return Message(call.result())

        try:
            response = self._cluster.retry(ask, deadline, Lane.WAITS, stop=self.lost)
        except Unavailable:
            self.check()
            raise
        except Rejected as error:
            if error.code == Code.ABORTED and now() > wait_until:  # it expired on another member
                raise LockBusy(f"{self._label} is held by another client") from None
            if error.code not in (Code.ABORTED, Code.NOT_FOUND):
                raise
            raise LockLost(f"the position in the queue of {self._label} was lost: {error}") \
                from None
        if not response.integer(2):
            who = response.message(7).message(7)
            raise LockBusy(f"{self._label} is held by " + (
                f"{who.text(1)!r} on {who.text(2)!r}" if who.text(1) else "another client"))
        return response

    def _ask(self, attempt: Attempt, request: bytes, wait_until: float) -> tuple[Link, Any]:
        """Returns the Acquire call that is still open on the member, or a new one."""
        for link, call in list(self._acquires):
            if call.done():  # a new call gets the current answer
                self._acquires.remove((link, call))
                self._cluster.links.release(link)
            elif link.member is attempt.member and not link.retired:
                return link, call
        left = max(wait_until - now(), 0)
        call = attempt.link.channel.unary_unary("/kvd.v1.Lock/Acquire").future(
            request + encode((7, -1 if left == math.inf else math.ceil(left * 1000))),
            metadata=attempt.metadata())
        attempt.keeps_link = True
        self._acquires.append((attempt.link, call))
        return attempt.link, call

    def _upkeep(self, operation: Callable[[Attempt], T], deadline: float,
                stop: Optional[threading.Event] = None) -> T:
        """Retries a call often enough to reach several members within the TTL."""
        return self._cluster.retry(operation, deadline, Lane.UPKEEP, self._ttl / 6, stop)

    def _release_hold(self) -> bool:
        attempts = 0

        def ask(attempt: Attempt) -> Message:
            nonlocal attempts
            attempts += 1
            return attempt.call("/kvd.v1.Lock/Release",
                                encode((1, self.name), (2, self.lease), (3, _HOLD)))

        released = self._upkeep(ask, self._cluster.deadline(None)).integer(2)
        return bool(released) or attempts > 1  # an earlier attempt may have released it

    def _revoke(self) -> None:
        """Continues in the background if no member answers soon: until the lease ends, a waiter
        that gave up would block the queue."""
        def revoke() -> None:
            with contextlib.suppress(Error):
                self._cluster.retry(
                    lambda attempt: attempt.call(_LEASE + "LeaseRevoke", encode((1, self.lease))),
                    now() + self._ttl, Lane.UPKEEP, _CLEANUP_SECONDS / 2)
            for link, call in self._acquires:
                call.cancel()
                self._cluster.links.release(link)

        thread = threading.Thread(target=revoke, name="kvd-revoke", daemon=True)
        try:
            thread.start()
        except RuntimeError:  # the interpreter is exiting
            revoke()
        else:
            thread.join(_CLEANUP_SECONDS)

    # Background threads

    def _renewed(self, sent: float, ttl: int) -> None:
        """A lease lasts for its TTL from when the acknowledged request was sent."""
        self._valid_until = sent + ttl - min(ttl / 5, _MARGIN_MAX)

    def _keep_alive(self, sent: float, ttl: int) -> None:
        def renew(attempt: Attempt) -> tuple[float, int]:
            # A stream with one request and one response is a unary call on the wire.
            response = attempt.call(_LEASE + "LeaseKeepAlive", encode((1, self.lease)))
            attempt.member.renewed = now()
            return attempt.began, response.integer(3)

        reason = "its lease has expired or was revoked"
        try:
            while ttl > 0 and not self.lost.wait(max(sent + ttl / 3 - now(), 0)):
                sent, ttl = self._upkeep(renew, self._valid_until, self.lost)
                self._renewed(sent, ttl)
        except Exception as error:
            reason = f"its lease could not be renewed: {error}"
        self._lose(reason)

    def _watch(self, key: bytes, revision: int) -> None:
        """Reads the key whenever the watch ends or reports anything, even a compaction."""
        def await_change(attempt: Attempt) -> None:
            create = encode((1, encode((1, key), (3, revision + 1))))
            stream = attempt.link.channel.stream_stream("/etcdserverpb.Watch/Watch")(
                iter([create]), metadata=attempt.metadata())
            # The read that follows reports or overcomes any error.
            with contextlib.suppress(Failure), self._interruptible(attempt.turn, stream.cancel):
                for encoded in stream:
                    response = Message(encoded)
                    if response.integer(4) or response.messages(11):
                        stream.cancel()

        def read(attempt: Attempt) -> Message:
            return attempt.call("/etcdserverpb.KV/Range", encode((1, key)))

        reason = "it was released by another client, or its lease ended"
        try:
            while True:
                self._cluster.retry(await_change, math.inf, Lane.WAITS, stop=self.lost)
                found = self._upkeep(read, math.inf, self.lost)
                revision, held = found.revision(), found.message(2)
                if (held.integer(2), held.integer(6)) != (self.token, self.lease) or \
                        self.lost.wait(0.1):
                    break
        except Exception as error:
            reason = f"its key could not be watched: {error}"
        self._lose(reason)
