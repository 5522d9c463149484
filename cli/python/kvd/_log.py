"""Messages for the logger "kvd", and the threads that run an application's callbacks.

Handlers are application code and may block, so they never run on a thread of the package's loops.
"""

import asyncio
import collections
import contextlib
import logging
import threading
from typing import Callable

from . import _process

_LOGGER = logging.getLogger("kvd")


class Callbacks:
    """Calls functions one at a time, on a thread that lives while there are any. An executor
    would refuse them as soon as the main thread has returned."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._running = threading.Lock()  # never waited for, so that a finalizer can submit
        self._calls: collections.deque[Callable[[], object]] = collections.deque()

    def submit(self, call: Callable[[], object]) -> None:
        self._calls.append(call)
        if self._running.acquire(blocking=False):
            try:
                threading.Thread(target=self._run, name="kvd-callback", daemon=False).start()
            except RuntimeError:
                self._running.release()
                raise

    def _run(self) -> None:
        while True:
            while self._calls:
                try:
                    if asyncio.iscoroutine(result := self._calls.popleft()()):
                        asyncio.run(result)
                except BaseException:
                    _LOGGER.exception("on_lost raised an exception")
            self._running.release()
            if not self._calls or not self._running.acquire(blocking=False):
                return


_MESSAGES = Callbacks()
_process.resets.append(_MESSAGES.reset)


def _log(level: int, message: str) -> None:
    _process.notice_fork()
    # Unlike isEnabledFor(), this takes no lock.
    if level >= _LOGGER.getEffectiveLevel():
        with contextlib.suppress(RuntimeError):  # no thread can start
            _MESSAGES.submit(lambda: _LOGGER.log(level, "%s", message))


def info(message: str) -> None:
    _log(logging.INFO, message)


def warning(message: str) -> None:
    _log(logging.WARNING, message)
