"""Notices that this process is a forked child.

A fork in C, such as uWSGI's, runs none of Python's hooks. So the process ID decides: code that
uses process-wide state calls notice_fork() first.
"""

import os
import threading
from typing import Callable

resets: list[Callable[[], object]] = []  # each is called once in a child
_pid = os.getpid()
_mutexes: dict[int, threading.RLock] = {}  # by process, because an inherited one may be held


def notice_fork() -> None:
    global _pid
    if _pid != (pid := os.getpid()):
        with _mutexes.setdefault(pid, threading.RLock()):
            if _pid != pid:
                for reset in resets:
                    reset()
                _pid = pid


if hasattr(os, "register_at_fork"):  # only on systems that can fork
    os.register_at_fork(after_in_child=notice_fork)
