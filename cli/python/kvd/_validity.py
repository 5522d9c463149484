"""A deadline and a flag in shared memory, from which forked children learn of a loss.

Only the process that created them writes them. If it dies, the deadline passes. Slots are never
reused, because a child may still read one; a process unmaps a page when it has dropped its slots.
"""

import math
import mmap
import os

from . import _process
from ._tasks import now

POLL_SECONDS = 0.02  # of a child that waits for a loss
_DEADLINE, _ENDED, _FIELDS = range(3)

_unused: list[memoryview] = []
_process.resets.append(_unused.clear)


def _new_slot() -> memoryview:
    """For any thread."""
    _process.notice_fork()
    while True:
        try:
            return _unused.pop()
        except IndexError:
            page = memoryview(mmap.mmap(-1, mmap.PAGESIZE)).cast("q")
            _unused.extend([page[at:at + _FIELDS] for at in range(0, len(page), _FIELDS)])


class Validity:
    def __init__(self) -> None:
        self._pid = os.getpid()
        self._slot = _new_slot()
        self._slot[_DEADLINE] = 2**63 - 1  # in milliseconds
        self._seen_over = False

    def is_inherited(self) -> bool:
        return self._pid != os.getpid()

    def extend(self, deadline: float) -> None:
        self._slot[_DEADLINE] = math.floor(deadline * 1000)

    def end(self) -> None:
        if not self.is_inherited():
            self._slot[_ENDED] = 1

    def is_over(self) -> bool:
        """Once true, it stays true."""
        if self._slot[_ENDED] or now() * 1000 >= self._slot[_DEADLINE]:
            self._seen_over = True
        return self._seen_over
