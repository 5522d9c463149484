"""Which version of the settings each reader has seen.

Loops that overlap each have their own position. A lone reader, which is one thread or task, in
effect has one, however it mixes next() and loops: a loop that is alone continues after the last
item, a new loop or next() continues a loop that its reader has open, and a loop that ends leaves
its position to next() and to its reader's other loops.
"""

import asyncio
import contextlib
import contextvars
import threading
import weakref
from typing import Iterator, Optional


def _caller() -> object:
    """A weak reference, because a task can keep its iterators alive."""
    try:
        task = asyncio.current_task()
    except RuntimeError:  # this thread runs no event loop
        task = None
    return weakref.ref(task or threading.current_thread())


class Position:
    def __init__(self, seen: int, iterator: object = None) -> None:
        self.seen = seen
        self.is_new = iterator is not None
        self.calls = 0  # in progress
        self.reader = _caller()  # that has opened or last read it
        self.passed: tuple[object, int] = (None, 0)  # a reader, and what its ended loops have seen
        self._iterator = None if iterator is None else weakref.ref(iterator)

    def claim(self) -> "Position":
        """Runs in the reader's thread or task, because an iterator can be handed to another."""
        self.reader = _caller()
        return self

    def seen_by_reader(self) -> int:
        """Leaves out the start of a new loop, which another reader may have determined."""
        reader, passed = self.passed
        return max(0 if self.is_new else self.seen, passed if reader == self.reader else 0)

    def is_open(self) -> bool:
        """Python does not report a break to the iterator, but drops it."""
        return self._iterator is not None and self._iterator() is not None


# A context, unlike a task, also covers a call through asyncio.wait_for or the blocking client.
_OPENED: contextvars.ContextVar[tuple[Position, ...]] = contextvars.ContextVar(
    "kvd_settings_loops", default=())


class Readers:
    """Any thread may call open(). The other methods run on the client's event loop."""

    def __init__(self) -> None:
        self._delivered = 0  # the newest version that any reader has got
        self._outside = Position(0)  # of next() outside a loop
        self._loops: list[Position] = []

    def open(self, iterator: object) -> Position:
        position = Position(self._delivered, iterator)
        self._loops.append(position)
        _OPENED.set((position, *filter(Position.is_open, _OPENED.get())))
        return position

    def _idle_beside(self, position: Position) -> list[Position]:
        """The other loops of the same reader that are not waiting."""
        return [one for one in self._loops
                if one is not position and one.reader == position.reader and not one.calls]

    def _start_of(self, position: Position) -> int:
        own = self._idle_beside(position)
        is_alone = len(self._loops) == 1 + len(own) and not self._outside.calls and \
            all(one.is_new for one in own)
        return max([position.seen if is_alone else 0, *(one.seen_by_reader() for one in own)])

    def _choose(self, position: Optional[Position]) -> Position:
        for ended in [one for one in self._loops if not one.is_open() and not one.calls]:
            self._loops.remove(ended)
            self._outside.seen = max(self._outside.seen, ended.seen)
            for loop in self._idle_beside(ended):
                if not ended.is_new:
                    loop.passed = ended.reader, max(ended.seen, loop.seen_by_reader())
        candidates = [position] if position else _OPENED.get()
        return next((one for one in candidates if one in self._loops), self._outside)

    @contextlib.contextmanager
    def reading(self, position: Optional[Position]) -> Iterator[Position]:
        """Yields the position for a call of that loop, or for one of next()."""
        position = self._choose(position)
        if position.is_new:
            position.seen, position.is_new = self._start_of(position), False
        position.seen = position.seen_by_reader()
        position.calls += 1
        try:
            yield position
        finally:
            position.calls -= 1

    def advance(self, position: Position, version: int) -> None:
        position.seen = self._delivered = version
