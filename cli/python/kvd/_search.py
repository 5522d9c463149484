"""Looks for a member that works, as libkvd does: a slow one is not waited for, the next is dialed
beside it, and the first that is ready wins. An address has one dial at a time. Only a silent
address that may be a load balancer is dialed again, because it can pick another member."""

import asyncio
import math
import random
from typing import Any, Callable, Coroutine, Optional

from ._members import Member, Members
from ._tasks import now, until

DIAL_SECONDS = 8.0  # for one member; long, because it delays no other
_STAGGER_SECONDS = 0.25
_YIELD_SECONDS = 0.05  # between two checks
_REDIAL_SECONDS = 1.0
_BALANCED_DIALS_MAX = 3
_PAUSE_FIRST, _PAUSE_MAX = 0.02, 1.0  # before a member that has failed is dialed again


class Search:
    """The winner calls stop(), and a dial that returns before that has failed. The search also
    ends when it is no longer wanted, and begins no dial while it yields to a more urgent one."""

    def __init__(self, members: Members, dial: Callable[[Member], Coroutine[Any, Any, None]],
                 spawn: Callable[[Coroutine[Any, Any, None]], "asyncio.Task[None]"],
                 wanted: Callable[[], bool] = lambda: True,
                 yields: Callable[[float], bool] = lambda began: False) -> None:
        self._members, self._dial, self._spawn, self._wanted = members, dial, spawn, wanted
        self._yields = yields
        self._dials: dict[asyncio.Task[None], Member] = {}
        self._earliest: dict[Member, float] = {}
        self._pauses: dict[Member, float] = {}
        self._wake = asyncio.Event()
        self.task = spawn(self._run())

    def stop(self) -> None:
        """Cancels all dials but the caller's."""
        dials, self._dials = self._dials, {}
        for task in (self.task, *dials):
            if task is not asyncio.current_task():
                task.cancel()

    def _running(self, member: Member) -> int:
        return list(self._dials.values()).count(member)

    def _due(self, member: Member) -> float:
        """Even a refused dial costs CPU time, which would delay the handshakes in progress."""
        return max(self._earliest.get(member, -math.inf),
                   member.refused + _REDIAL_SECONDS if self._dials else -math.inf)

    def _next(self) -> Optional[Member]:
        """Members that were not dialed yet come first."""
        free = [one for one in self._members.ranked()
                if self._running(one) < (_BALANCED_DIALS_MAX if one.balanced else 1)]
        return min(free, key=self._due) if free else None

    async def _run(self) -> None:
        began = now()
        while self._wanted() or self._dials:
            self._members.refresh()
            deadline = now() + _STAGGER_SECONDS
            if self._yields(began):
                deadline = now() + _YIELD_SECONDS
            elif self._wanted() and (member := self._next()):
                earliest = self._due(member)
                if earliest > now():
                    deadline = min(deadline, earliest)
                else:
                    task = self._spawn(self._dial(member))
                    task.add_done_callback(self._failed)
                    self._dials[task] = member
                    self._earliest[member] = now() + _REDIAL_SECONDS * self._running(member)
            await until(self._wake, deadline)

    def _failed(self, task: "asyncio.Task[None]") -> None:
        if member := self._dials.pop(task, None):
            pause = self._pauses.get(member, _PAUSE_FIRST)
            self._pauses[member] = min(pause * 2, _PAUSE_MAX)
            member.failed = now()
            self._earliest[member] = now() + random.uniform(pause / 2, pause)
            self._wake.set()
