"""Runs coroutines for the threads of an application, including its finalizers and exit handlers."""

import asyncio
import atexit
import collections
import concurrent.futures
import contextlib
import functools
import gc
import sys
import threading
import types
from typing import Any, Awaitable, Callable, Coroutine, TypeVar

from . import _log, _process
from ._cluster import CLEANUP_SECONDS
from ._errors import Error, Unavailable
from ._loops import CALLS, RENEWALS, under_gevent

T = TypeVar("T")

_unfinished: set["concurrent.futures.Future[None]"] = set()  # releases that no caller waits for
_process.resets.append(_unfinished.clear)
atexit.register(lambda: concurrent.futures.wait(list(_unfinished), 2 * CLEANUP_SECONDS))
atexit.register(_process.notice_fork)  # runs first, also in a child that has made no call

# The garbage collector calls these with "start" or "stop" and a new dict. They are built-in
# functions, because a Python function would swallow a KeyboardInterrupt that arrives meanwhile.
_phases: Any = collections.OrderedDict.fromkeys(("start", "stop"))
_of_process, _of_thread = types.SimpleNamespace(start=None), threading.local()
_note_thread = functools.partial(setattr, _of_thread)
gc.callbacks.extend([functools.partial(setattr, _of_process), _note_thread, _phases.move_to_end])
if under_gevent():  # its threading.local raises while the interpreter exits
    atexit.register(gc.callbacks.remove, _note_thread)


def _is_collecting() -> bool:
    """Whether the garbage collector has interrupted this thread."""
    return list(_phases)[-1] == "start" and getattr(_of_thread, "start", 0) is _of_process.start


def _must_not_wait() -> bool:
    """A finalizer can run on any thread, including one of gRPC's that the call would need."""
    return CALLS.is_current() or RENEWALS.is_current() or (
        _is_collecting() and threading.get_ident() != threading.main_thread().ident)


def is_exiting() -> bool:
    """Whether the loops have stopped, or gRPC cannot start the threads that they need. Python
    3.12.0 to 3.12.2 refuse new threads as soon as the main thread has returned."""
    if sys.is_finalizing():
        return True
    if not _must_not_wait() and not threading.main_thread().is_alive():
        try:
            threading.Thread(daemon=True).start()
        except RuntimeError:
            return True
    return False


def give_up(start: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """Like run(), but for a finalizer it continues in the background, and logs its error."""
    async def work() -> None:
        try:
            await start()
        except Error as error:
            _log.warning(f"a release in a finalizer failed: {error}")

    if not _must_not_wait() and not _is_collecting():
        return run(start)
    future = asyncio.run_coroutine_threadsafe(work(), CALLS.loop())
    _unfinished.add(future)
    future.add_done_callback(_unfinished.discard)
    if not _must_not_wait():  # the main thread may hold a mutex that the loop needs
        concurrent.futures.wait([future], CLEANUP_SECONDS)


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

    if is_exiting():
        raise Unavailable("the interpreter is exiting")
    if _must_not_wait():
        raise RuntimeError("a finalizer may only release, resign, revoke or close")
    loop = CALLS.loop()
    try:
        loop.call_soon_threadsafe(begin)
        outcome.exception()
    except BaseException:
        concurrent.futures.wait([asyncio.run_coroutine_threadsafe(undo(), loop)],
                                2 * CLEANUP_SECONDS)
        raise
    return outcome.result()
