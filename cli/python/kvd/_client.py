"""The blocking client. Each class waits for the methods of its counterpart in kvd.aio."""

import functools
import os
import threading
from typing import (Any, Awaitable, Callable, Concatenate, Generic, Iterator, Optional, ParamSpec,
                    Sequence, TypeVar)

from . import _feeds, _fork, _keys, _lock, aio
from ._channel import ThreadChannel
from ._feeds import Leader
from ._keys import KeyValue, Pages
from ._runner import Callbacks, give_up, run
from ._tls import Path
from ._watch import Event

T = TypeVar("T")
P = ParamSpec("P")
Self = TypeVar("Self", bound="_Blocking")


class _Blocking:
    def __init__(self, core: Any, callbacks: Callbacks) -> None:
        self._core = core
        self._callbacks = callbacks

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, kind: object, error: Optional[BaseException], trace: object) -> None:
        if self._core._cluster.pid in (None, os.getpid()):  # a child gives up nothing
            give_up(functools.partial(self._core.__aexit__, kind, error, trace))

    def _run(self, start: Callable[[], Awaitable[T]]) -> T:
        _fork.check(self._core._cluster.pid)
        return run(start)


def _blocking(method: Callable[Concatenate[Any, P], Awaitable[T]]
              ) -> Callable[Concatenate[Any, P], T]:
    @functools.wraps(method)
    def wrapper(self: _Blocking, /, *values: P.args, **options: P.kwargs) -> T:
        return self._run(lambda: method(self._core, *values, **options))

    return wrapper


def _opening(method: Callable[Concatenate[Any, P], Awaitable[Any]],
             kind: type[Self]) -> Callable[Concatenate[Any, P], Self]:
    """For a method whose result needs a blocking counterpart."""
    @functools.wraps(method)
    def wrapper(self: _Blocking, /, *values: P.args, **options: P.kwargs) -> Self:
        async def start() -> Self:
            on_lost: Any = options.pop("on_lost", None)
            core = await method(self._core, *values, **options)
            result = kind(core, self._callbacks)
            if on_lost:
                core._report_to(lambda _: self._callbacks.submit(lambda: on_lost(result)))
            return result

        return self._run(start)

    return wrapper


class Keys(_Blocking):
    __doc__ = _keys.Keys.__doc__

    get = _blocking(_keys.Keys.get)
    get_prefix = _blocking(_keys.Keys.get_prefix)
    put = _blocking(_keys.Keys.put)
    delete = _blocking(_keys.Keys.delete)
    txn = _blocking(_keys.Keys.txn)

    def scan(self, prefix: str | bytes, *, timeout: Optional[float] = None) -> Iterator[KeyValue]:
        """Iterates over what get_prefix returns, with one page in memory. Raises Compacted if a
        compaction overtakes its revision."""
        pages = Pages(self._core._cluster, prefix, timeout)
        while pages.more:
            yield from self._run(pages.next)


class _Losable(_Blocking):
    lost: threading.Event
    """Set when it can no longer be relied on, also after giving it up. Stop the work."""

    def __init__(self, core: Any, callbacks: Callbacks) -> None:
        super().__init__(core, callbacks)
        self.lost = threading.Event()
        core._listen(self.lost.set)

    def check(self) -> None:
        """Raises LockLost, or for a lease LeaseLost, if it can no longer be relied on."""
        try:
            self._core.check()
        except Exception:
            self.lost.set()
            raise


class _Hold(Keys, _Losable):
    token: int
    """The fencing token. Send it to external resources, which must reject smaller ones."""

    def __init__(self, core: _lock.Hold, callbacks: Callbacks) -> None:
        super().__init__(core, callbacks)
        self.name, self.token, self.lease = core.name, core.token, core.lease


class Lock(_Hold):
    __doc__ = aio.Lock.__doc__

    release = _blocking(aio.Lock.release)


class Leadership(_Hold):
    __doc__ = aio.Leadership.__doc__

    proclaim = _blocking(aio.Leadership.proclaim)
    resign = _blocking(aio.Leadership.resign)


class Lease(_Losable):
    __doc__ = aio.Lease.__doc__

    def __init__(self, core: aio.Lease, callbacks: Callbacks) -> None:
        super().__init__(core, callbacks)
        self.id, self.ttl = core.id, core.ttl

    revoke = _blocking(aio.Lease.revoke)


class Session(Lease):
    __doc__ = aio.Session.__doc__

    lock = _opening(aio.Session.lock, Lock)
    close = _blocking(aio.Session.close)


class _Feed(_Blocking, Generic[T]):
    _core: _feeds.Feed[T]

    def __iter__(self: Self) -> Self:
        return self

    def __next__(self) -> T:
        try:
            return self._run(self._core.__anext__)
        except StopAsyncIteration:
            raise StopIteration from None

    def next(self, timeout: Optional[float] = None) -> T:
        """Returns the next item, or raises TimeoutError after timeout seconds."""
        return self._run(lambda: self._core.next(timeout))

    def close(self) -> None:
        """Ends the iteration, also for a thread that is waiting."""
        self._run(self._core.close)

    @property
    def connected(self) -> bool:
        """False if no member with a quorum has responded for 5 seconds."""
        return self._core.connected


class Watch(_Feed[Event]):
    __doc__ = aio.Watch.__doc__


class Observer(_Feed[Optional[Leader]]):
    __doc__ = aio.Observer.__doc__


class View(_Feed[dict[bytes, bytes]]):
    __doc__ = aio.View.__doc__

    _core: aio.View

    def get(self, key: str | bytes) -> Optional[KeyValue]:
        """Looks up a whole key, including the prefix, without a call to the cluster."""
        return self._core.get(key)

    def snapshot(self) -> dict[bytes, bytes]:
        """Returns the keys and their values, in no particular order."""
        return self._core.snapshot()

    @property
    def revision(self) -> int:
        """The revision of the last load or change."""
        return self._core.revision


class _Core(aio.Client):
    _transport = ThreadChannel


class Client(Keys):
    """A client of a cluster, safe to share between threads. It connects on the first call.

    endpoints lists all members, as a sequence or separated by commas. TLS is used for https://
    and unixs:// endpoints and if a file is given; key_file defaults to cert_file. The files are
    read again for each new connection. password may be a function, which is called for each
    login. timeout is the time in seconds for which a call is retried.
    """

    def __init__(self, endpoints: str | Sequence[str] = "127.0.0.1:2379", *,
                 user: Optional[str] = None, password: str | Callable[[], str] | None = None,
                 ca_file: Optional[Path] = None, cert_file: Optional[Path] = None,
                 key_file: Optional[Path] = None, timeout: float = 30.0) -> None:
        super().__init__(_Core(endpoints, user=user, password=password, ca_file=ca_file,
                               cert_file=cert_file, key_file=key_file, timeout=timeout),
                         Callbacks())

    def close(self) -> None:
        """Ends all calls. Locks and leases that were not given up are lost, and then expire."""
        self.__exit__(None, None, None)

    lock = _opening(aio.Client.lock, Lock)
    lease = _opening(aio.Client.lease, Lease)
    session = _opening(aio.Client.session, Session)
    campaign = _opening(aio.Client.campaign, Leadership)
    leader = _blocking(aio.Client.leader)
    observe = _opening(aio.Client.observe, Observer)
    view = _opening(aio.Client.view, View)
    watch = _opening(aio.Client.watch, Watch)
