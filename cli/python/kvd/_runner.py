"""The thread whose event loop runs all blocking clients of a process."""

import asyncio
import concurrent.futures
import contextlib
import os
import threading
from typing import Awaitable, Callable, Optional, TypeVar

from ._errors import Error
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
        if threading.current_thread() is self._thread:
            raise RuntimeError("a finalizer must not call a blocking client")
        return self._loop


_RUNNER = _Runner()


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

    loop = _RUNNER.loop()
    try:
        loop.call_soon_threadsafe(begin)
        outcome.exception()
    except BaseException:
        concurrent.futures.wait([asyncio.run_coroutine_threadsafe(undo(), loop)],
                                2 * CLEANUP_SECONDS)
        raise
    return outcome.result()
