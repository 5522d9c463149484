"""The thread whose event loop runs all blocking clients of a process, and those of callbacks."""

import asyncio
import collections
import concurrent.futures
import contextlib
import logging
import os
import sys
import threading
from typing import Any, Awaitable, Callable, Coroutine, Optional, TypeVar

from ._errors import Error, Unavailable
from ._lease import CLEANUP_SECONDS

T = TypeVar("T")


class _Runner:
    def __init__(self) -> None:
        self.reset()
        os.register_at_fork(after_in_child=self.reset)

    def reset(self) -> None:
        self._mutex = threading.RLock()  # a signal handler may call a client
        self._loop: Optional[asyncio.AbstractEventLoop] = None

    def loop(self) -> asyncio.AbstractEventLoop:
        with self._mutex:
            if self._loop is None:
                loop = asyncio.new_event_loop()
                self._thread = threading.Thread(target=loop.run_forever, name="kvd", daemon=True)
                self._thread.start()
                self._loop = loop
        return self._loop

    def is_current(self) -> bool:
        """The garbage collector can run an application's finalizer on this thread."""
        return self._loop is not None and threading.current_thread() is self._thread


_RUNNER = _Runner()


class Callbacks:
    """Calls functions one at a time, on a thread that lives while there are any. An executor
    would refuse them as soon as the main thread has returned."""

    def __init__(self) -> None:
        self._mutex = threading.Lock()
        self._calls: collections.deque[Callable[[], object]] = collections.deque()

    def submit(self, call: Callable[[], object]) -> None:
        with self._mutex:
            if not self._calls:
                threading.Thread(target=self._run, name="kvd-callback", daemon=False).start()
            self._calls.append(call)

    def _run(self) -> None:
        while True:
            with self._mutex:
                call = self._calls[0]
            try:
                if asyncio.iscoroutine(result := call()):
                    asyncio.run(result)
            except BaseException:
                logging.getLogger("kvd").exception("on_lost raised an exception")
            with self._mutex:
                self._calls.popleft()
                if not self._calls:
                    return


def give_up(start: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """Like run(), but also for a finalizer, which may be unable to wait for the loop."""
    if sys.is_finalizing():
        return
    if _RUNNER.is_current():
        asyncio.run_coroutine_threadsafe(start(), _RUNNER.loop())
    else:
        run(start)


def run(start: Callable[[], Awaitable[T]]) -> T:
    """If a signal handler raises meanwhile, the operation is canceled. A lock or other resource
    that it has already produced is given up."""
    outcome: concurrent.futures.Future[T] = concurrent.futures.Future()
    tasks: list[asyncio.Task[None]] = []

    async def work() -> None:
        try:
            outcome.set_result(await start())
        except Exception as error:
            outcome.set_exception(error)

    async def undo() -> None:
        for task in tasks:
            task.cancel()
            await asyncio.wait([task])
        if outcome.done() and not outcome.exception():
            resource = getattr(outcome.result(), "_core", None)
            if resource is not None:
                with contextlib.suppress(Error):
                    await resource.__aexit__(None, None, None)

    def begin() -> None:
        tasks.append(loop.create_task(work()))

    if sys.is_finalizing():  # the loop's thread has stopped
        raise Unavailable("the interpreter is exiting")
    if _RUNNER.is_current():
        raise RuntimeError("a finalizer must not call a blocking client")
    loop = _RUNNER.loop()
    try:
        loop.call_soon_threadsafe(begin)
        outcome.exception()
    except BaseException:
        concurrent.futures.wait([asyncio.run_coroutine_threadsafe(undo(), loop)],
                                2 * CLEANUP_SECONDS)
        raise
    return outcome.result()
