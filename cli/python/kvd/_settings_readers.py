"""Which version of the settings each reader has seen.

Loops that overlap each have their own position. A lone reader in effect has one, however it mixes
next() and loops: a loop that is alone continues after the last item, next() continues a loop that
its own thread or task has open, and a loop that ends leaves its position to next().
"""

import contextlib
import contextvars
import weakref
from typing import Iterator, Optional


class Position:
    def __init__(self, seen: int, iterator: object = None) -> None:
        self.seen = seen
        self.is_new = iterator is not None
        self.calls = 0  # in progress
        self._iterator = None if iterator is None else weakref.ref(iterator)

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
        if position.is_new and (len(self._loops) > 1 or self._outside.calls):
            position.seen = 0
        position.is_new = False
        position.calls += 1
        try:
            yield position
        finally:
            position.calls -= 1

    def advance(self, position: Position, version: int) -> None:
        position.seen = self._delivered = version
