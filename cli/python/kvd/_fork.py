"""What a process may do after a fork. A child must never touch its parent's connections.

gRPC prepares for a fork only if no thread is inside it. Otherwise the child shares the parent's
poller, and crashes or hangs at random. So a fork pauses the renewals, if nothing else is active.
A fork in C cannot be prepared in this way, so its parent must be idle.
"""

import contextlib
import ctypes
import math
import os
import threading
import time
import weakref
from typing import Callable, Iterator, Optional

import grpc

from . import _process
from ._errors import Error
from ._loops import RENEWALS, under_gevent

_SETTLE_SECONDS = 0.2  # for gRPC's own threads to finish the work of a call
_CLOSING_SECONDS = 2.0  # for which a fork waits for the streams that are being closed


class Pause:
    """Of one client's renewals, for one fork."""

    began = over = False


renewers: set[Callable[[Pause], None]] = set()  # each is called before and after a fork
_pauses: dict[int, dict[Callable[[Pause], None], Pause]] = {}  # by the thread that forks
_clusters: weakref.WeakSet[object] = weakref.WeakSet()
_activities: dict[object, bool] = {}  # for which a thread may be inside gRPC; true for renewals
_last_activity = -math.inf
_settled = -math.inf  # the last activity that a fork has waited for
_closing = -math.inf
_used_aio = False
_obstacle = ""
_idle_channels: dict[int, grpc.Channel] = {}  # by process


def begin(activity: object) -> None:
    _activities[activity] = RENEWALS.is_current()


def end(activity: object) -> None:
    global _last_activity
    _last_activity = time.monotonic()
    del _activities[activity]


@contextlib.contextmanager
def active() -> Iterator[None]:
    begin(activity := object())
    try:
        yield
    finally:
        end(activity)


def note_closing() -> None:
    """Other threads are about to end streams, which may be the last activities."""
    global _closing
    _closing = time.monotonic()


def _await(condition: Callable[[], bool], since: float) -> bool:
    while not (met := condition()) and time.monotonic() < since + _CLOSING_SECONDS:
        time.sleep(0.005)
    return met


def _before_fork() -> None:
    global _settled
    _process.notice_fork()
    _pauses[threading.get_ident()] = {}
    if _used_aio or _obstacle or not _await(lambda: all(_activities.copy().values()), _closing):
        return
    pauses = _pauses[threading.get_ident()] = {update: Pause() for update in renewers.copy()}
    for update, pause in pauses.items():
        update(pause)
    if _await(lambda: all(pause.began for pause in pauses.values()) and not _activities,
              time.monotonic()):
        _settled = _last_activity
        time.sleep(max(_settled + _SETTLE_SECONDS - time.monotonic(), 0))


def _in_parent() -> None:
    for update, pause in _pauses.pop(threading.get_ident(), {}).items():
        pause.over = True
        update(pause)


def _in_child() -> None:
    """The inherited objects are never freed, not even at exit: their finalizers would cancel the
    parent's calls."""
    global _obstacle, _settled
    if _clusters or _activities:
        ctypes.pythonapi.Py_IncRef(ctypes.py_object([*_clusters, *_activities, *renewers]))
    forked_in_c = threading.get_ident() not in _pauses
    if forked_in_c:
        _settled = _last_activity
    renewers.clear()
    _pauses.clear()
    if _used_aio:
        _obstacle = "after its parent had used kvd.aio"
    elif _activities or _settled != _last_activity:
        _obstacle = "while its parent had a call, lock, registration or watch in progress"
    elif not forked_in_c:  # the child has its own poller, whose descriptors a daemon would close
        while _idle_channels:
            _idle_channels.popitem()[1].close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=_in_parent)
_process.resets.append(_in_child)


def _keep_grpc_initialized() -> None:
    """When its last channel closes, gRPC shuts down and no longer handles forks. Before 1.56 it
    leaves its poller open, so all children would share it. This channel never connects."""
    version = tuple(map(int, grpc.__version__.split(".")[:2]))
    if os.environ.get("GRPC_ENABLE_FORK_SUPPORT", "").lower() in ("0", "f", "false", "n", "no"):
        return  # gRPC handles no fork anyway, so a child could not close the channel
    if version < (1, 56) and os.getpid() not in _idle_channels and not under_gevent():
        _idle_channels[os.getpid()] = grpc.insecure_channel("unix:" + os.devnull)


def claim(cluster: object, aio: bool) -> int:
    """Returns the ID of this process, if it can use gRPC."""
    global _used_aio
    _process.notice_fork()
    if _obstacle:
        raise Error(f"gRPC does not work in a process that was forked {_obstacle}; fork before the "
                    "first call, move the parent's calls to a helper process, or use the "
                    '"spawn" start method of multiprocessing')
    _keep_grpc_initialized()
    _clusters.add(cluster)
    _used_aio |= aio
    return os.getpid()


def check(owner: Optional[int]) -> None:
    if owner not in (None, os.getpid()):
        raise Error("this client, and its locks, leases and watches, belong to the parent process; "
                    "create a new client after a fork")
