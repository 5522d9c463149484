"""A key that exists as long as the client does: it is written again whenever it is missing."""

import asyncio
import collections
import math
from typing import Optional

from . import _log
from ._cluster import CLEANUP_SECONDS, CLOSED, outcome
from ._errors import Error, Rejected, Unavailable, UnknownOutcome
from ._failure import Code
from ._keys import RANGE, TXN, Compare, Put, key_range, kvs_of, txn_request
from ._lease import Lease, after_block
from ._services import Services
from ._tasks import Duration, Gate, deadline_after, first, now
from ._watch import next_event
from ._wire import Message, as_bytes
from ._write import write

_PAUSE_SECONDS = 0.1  # between repairs, in case another program keeps changing the key
_ERROR_SECONDS = 1.0
_FORMER_MAX = 64  # lost leases from which a registration takes its key back at once


class Registration:
    """A leased key that returns after its lease was lost, after it was deleted or changed, and
    after a restore. While another lease owns the key, it waits for the key to disappear. A with
    statement closes it."""

    key: bytes

    def __init__(self, services: Services, key: str | bytes, value: str | bytes, ttl: int) -> None:
        self.key, self._value, self._ttl = as_bytes(key), as_bytes(value), ttl
        self._services, self._cluster = services, services.cluster
        self._label = f"the key {self.key.decode(errors='replace')!r}"
        self._lease = Lease(services.leases)
        self._previous = self._lease  # a lost lease that may still own the key
        self._former = collections.deque[int](maxlen=_FORMER_MAX)  # a restore can bring them back
        self._present = False
        self._given_up = False  # at exit, without the event loop
        self._mutex = Gate(1)  # an older value must not overwrite a newer one
        self._task: Optional[asyncio.Task[None]] = None
        self._closing: Optional[asyncio.Task[Optional[Error]]] = None

    async def __aenter__(self) -> "Registration":
        return self

    async def __aexit__(self, kind: object, error: Optional[BaseException], trace: object) -> None:
        with after_block(self._label, error):
            await self.close()

    @property
    def registered(self) -> bool:
        """Whether the key is known to exist on a lease of this registration."""
        return self._present and not self._lease._why_lost()

    async def wait(self, timeout: Optional[Duration] = None) -> None:
        """Waits until `registered` is true. Raises TimeoutError after timeout seconds, and
        Unavailable if the registration is closed."""
        self._cluster.bind()
        deadline = deadline_after(timeout)
        while not self.registered:
            self._check_open()
            if now() >= deadline:
                raise TimeoutError(f"{self._label} was not registered in time")
            await asyncio.sleep(min(_PAUSE_SECONDS, deadline - now()))

    def __repr__(self) -> str:
        return f"<Registration of {self._label}, registered={self.registered}>"

    async def update(self, value: str | bytes) -> None:
        """Changes the value. After Rejected, the registration keeps the old value. After another
        error, or while another lease owns the key, it writes the new value as soon as it can."""
        self._cluster.bind()
        old, new = self._value, as_bytes(value)
        self._value = new
        try:
            await self._repair()
        except Rejected:
            if self._value is new:
                self._value = old
            raise
        except (Error, asyncio.CancelledError):
            if self._task and not self._closing:  # it would wait for a change of the key
                self._task.cancel()
                self._task = self._cluster.spawn(self._keep(None))
            raise

    async def close(self) -> None:
        """Deletes the key, unless another lease owns it; further calls do nothing. Raises
        Unavailable if the cluster cannot be reached; the key then expires."""
        self._cluster.bind()
        if self._closing is None:
            task = self._withdraw()
            await first([task], math.inf)
            if error := outcome(task):
                raise error

    def _last_call(self) -> Optional[tuple[str, bytes]]:
        return self._lease._last_call()

    def _withdraw(self) -> "asyncio.Task[Optional[Error]]":
        async def finish() -> Optional[Error]:
            await asyncio.gather(*revocations, return_exceptions=True)
            return next(filter(None, map(outcome, revocations)), None)

        if self._closing is None:
            self._services.withdrawals.pop(self._withdraw, None)
            if self._task:
                self._task.cancel()
            revocations = [lease._revoke() for lease in {self._lease, self._previous} if lease.id]
            self._closing = self._cluster.spawn_cleanup(finish())
        return self._closing

    async def _start(self) -> None:
        self._services.withdrawals[self._withdraw] = self
        try:
            self._task = self._cluster.spawn(self._keep(await self._repair()))
            self._check_open()
        except BaseException as error:
            if not isinstance(error, GeneratorExit):
                await first([self._withdraw()], now() + CLEANUP_SECONDS)
            if isinstance(error, UnknownOutcome):  # revoking the lease undoes it
                raise Unavailable(str(error)) from None
            raise

    def _check_open(self) -> None:
        if self._closing or self._given_up:
            raise Unavailable(CLOSED if self._cluster.closed else "the registration is closed")

    async def _keep(self, header: Optional[Message]) -> None:
        reported = ""
        while not self._closing and not self._given_up:
            try:
                if header:
                    await next_event(self._services.watcher, key_range(self.key, False), header,
                                     self._lease)
                header = await self._repair()
                reported = ""
                await asyncio.sleep(_PAUSE_SECONDS)
            except Error as error:
                header = None
                if reported != type(error).__name__ and not (self._closing or self._given_up):
                    reported = type(error).__name__
                    _log.warning(f"{self._label} cannot be registered; retrying: {error}")
                await asyncio.sleep(_ERROR_SECONDS)

    async def _repair(self) -> Message:
        """Returns a response from a revision at which nothing was left to do."""
        deadline = self._cluster.deadline(None)
        if not await self._mutex.enter(lambda: deadline):
            raise Unavailable("no member served the request in time")
        try:
            while now() < deadline:
                try:
                    if response := await self._try(deadline):
                        return response
                except Rejected as error:
                    if error.code != Code.NOT_FOUND:
                        raise
                    self._lease._lose("it has expired or was revoked")
            raise Unavailable(f"{self._label} could not be written in time")
        finally:
            self._mutex.leave()

    async def _try(self, deadline: float) -> Optional[Message]:
        """Returns None if the key changed between the read and the write."""
        self._check_open()
        if not self._lease.id or self._lease._notice_loss():
            await self._replace_lease(deadline)
        response = await self._cluster.call(RANGE, key_range(self.key, False), deadline - now())
        kv, value = next(iter(kvs_of(response)), None), self._value
        was_present, self._present = self._present, bool(kv and kv.lease == self._lease.id)
        if was_present and not self._present:
            _log.warning(f"{self._label} was deleted or overwritten")
        if kv and (kv.lease not in (0, self._lease.id, *self._former)
                   or self._present and kv.value == value):
            return response
        self._check_open()
        response = await write(self._cluster, TXN, txn_request(
            [Compare(self.key, "mod_revision", "==", kv.mod_revision if kv else 0)],
            [Put(self.key, value, self._lease.id)]), [], deadline)
        if not response.integer(2):
            return None
        self._present, self._previous = True, self._lease
        return response

    async def _replace_lease(self, deadline: float) -> None:
        self._present = False
        lease = Lease(self._services.leases)
        await lease._grant(self._ttl, deadline)
        if self._closing:
            lease._revoke()
        self._check_open()
        lease._label, lease._logs = f"the lease of {self._label}", True
        self._former.append(self._lease.id)
        self._lease = lease
