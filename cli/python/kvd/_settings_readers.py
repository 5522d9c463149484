"""Which version of the settings each reader has seen.

Loops that overlap each have their own position. A lone reader in effect has one, however it mixes
next() and loops: a loop that is alone continues after the last item, next() continues a loop that
its own thread or task has open, and a loop that ends leaves its position to next().

A loop also counts as alone beside one iterator that its own thread or task keeps, if that iterator
had yielded a value when the loop was created. The kept iterator still gets every change, because it
may serve another part of the program.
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
        self.may_be_loop = False  # a for statement never calls next(timeout)
        self.yielded = 0  # the last version that it, or a loop that continues it, has yielded
        self.kept: Optional[Position] = None  # the iterator that it continues, or may if it is new
        self.kept_yielded = 0  # when this position was created
        self._iterator = None if iterator is None else weakref.ref(iterator)

    def claim(self, may_be_loop: bool = False) -> "Position":
        """Runs in the reader's thread or task, because an iterator can be handed to another."""
        self.reader, self.may_be_loop = _caller(), may_be_loop
        return self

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
        opened = tuple(filter(Position.is_open, _OPENED.get()))
        if kept := next((one for one in opened if one.yielded and one in self._loops), None):
            position.kept, position.kept_yielded = kept, kept.yielded
        self._loops.append(position)
        _OPENED.set((position, *opened))
        return position

    def _start(self, position: Position) -> None:
        kept, position.kept, position.is_new = position.kept, None, False
        others = [one for one in self._loops if one is not position]
        if self._outside.calls:
            position.seen = 0
        elif kept and others == [kept] and position.may_be_loop and \
                kept.reader == position.reader and not kept.calls:
            position.seen, position.kept = position.kept_yielded, kept
            kept.kept = None  # it has ended, and a chain of ended loops would grow forever
        elif others:
            position.seen = 0

    def _choose(self, position: Optional[Position]) -> Position:
        for ended in [one for one in self._loops if not one.is_open() and not one.calls]:
            self._loops.remove(ended)
            self._outside.seen = max(self._outside.seen, ended.seen)
        candidates = [position] if position else _OPENED.get()
        return next((one for one in candidates if one in self._loops), self._outside)

    @contextlib.contextmanager
    def reading(self, position: Optional[Position]) -> Iterator[Position]:
        """Yields the position for a call of that loop, or for one of next()."""
        position = self._choose(position)
        if position.is_new:
            self._start(position)
        position.calls += 1
        try:
            yield position
        finally:
            position.calls -= 1

    def advance(self, position: Position, version: int) -> None:
        position.seen = position.yielded = self._delivered = version
        if position.kept:
            position.kept.yielded = version
