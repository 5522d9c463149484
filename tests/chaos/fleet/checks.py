"""Time limits and the failure that every check raises."""

import asyncio
from typing import Callable, Optional

from tests.harness.pace import PACE

ACT_SECONDS = 10  # for a client to act on a change, while a quorum is reachable
TTL_SECONDS = 10  # of every lock and lease: the default of kvctl
SETUP_SECONDS = 30  # for steps of the test itself
POLL_SECONDS = 0.1


class Violation(Exception):
    """A broken guarantee. subject is the name of a row or client, or "cluster"."""

    def __init__(self, subject: str, text: str) -> None:
        super().__init__(text)
        self.subject = subject


def require(condition: object, subject: str, text: str) -> None:
    if not condition:
        raise Violation(subject, text)


async def until(subject: str, what: str, condition: Callable[[], object],
                seconds: float = ACT_SECONDS, pause: float = POLL_SECONDS,
                deadline: float = 0, detail: Optional[Callable[[], str]] = None) -> None:
    """Waits for a condition, which may be a coroutine function. Time in which the machine
    stalled does not count. deadline is for a period that has already begun."""
    deadline = deadline or PACE.clock() + seconds
    while True:
        late = PACE.clock() > deadline
        result = condition()
        if await result if asyncio.iscoroutine(result) else result:
            return
        if late:
            raise Violation(subject, "not within %.0f s: %s%s" % (
                seconds, what, "; " + detail() if detail else ""))
        await asyncio.sleep(pause)
