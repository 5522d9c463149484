"""The two threads that all clients of a process share, each with an event loop.

One runs the calls of blocking clients. The other only renews leases and reports their loss.
"""

import asyncio
import selectors
import sys
import threading
from typing import Any, Callable, Optional

from grpc._cython import cygrpc

from . import _process
from ._errors import Error


class _SparingSelector(selectors.DefaultSelector):
    """Does not poll while the loop has work. A poll releases the GIL, which a busy application
    may be slow to return. The loop's only socket just wakes it."""

    def select(self, timeout: Optional[float] = None) -> list[Any]:
        return [] if timeout == 0 else super().select(timeout)


class LoopThread:
    """Starts on first use."""

    def __init__(self, name: str, new_loop: Callable[[], asyncio.AbstractEventLoop]) -> None:
        self._name, self._new_loop = name, new_loop
        self._reset()
        _process.resets.append(self._reset)

    def _reset(self) -> None:
        self._mutex = threading.RLock()  # a signal handler may call a client
        self._loop: Optional[asyncio.AbstractEventLoop] = None
        self._thread: Optional[threading.Thread] = None

    def loop(self) -> asyncio.AbstractEventLoop:
        _process.notice_fork()
        if self._loop is None:
            with self._mutex:
                if self._loop is None:
                    loop = self._new_loop()
                    self._thread = threading.Thread(target=loop.run_forever, name=self._name,
                                                    daemon=True)
                    self._thread.start()
                    self._loop = loop
        return self._loop

    def is_current(self) -> bool:
        _process.notice_fork()
        return self._thread is not None and self._thread.ident == threading.get_ident()


CALLS = LoopThread("kvd", asyncio.new_event_loop)
RENEWALS = LoopThread("kvd.renewals", lambda: asyncio.SelectorEventLoop(_SparingSelector()))


def under_gevent() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and monkey.is_module_patched("threading")


def check_gevent() -> None:
    """The package cannot initialize gRPC itself: that must precede the application's own use."""
    if under_gevent() and not getattr(cygrpc, "g_gevent_activated", True):
        raise Error("gRPC would freeze this process, which uses gevent; call "
                    "grpc.experimental.gevent.init_gevent() right after monkey.patch_all()")


def renewal_loop() -> asyncio.AbstractEventLoop:
    """All greenlets share one thread, and a thread can run only one loop."""
    return asyncio.get_running_loop() if under_gevent() else RENEWALS.loop()
