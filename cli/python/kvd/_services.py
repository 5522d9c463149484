"""What the leases, locks and registrations of one client share."""

import contextlib
import math
from typing import AsyncIterator, Callable, Iterator

from ._cluster import Cluster
from ._errors import Unavailable
from ._lease import Leases
from ._tasks import Gate, now
from ._watch import Watcher

_STARTING_MAX = 14  # acquisitions; with the probe and the watch stream they fit one connection


class Services:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.leases = Leases(cluster)
        self.watcher = Watcher(cluster)
        # Each starts the cleanup of its waiter, candidate or registration.
        self.withdrawals: dict[Callable[[], object], object] = {}
        self._starting = Gate(_STARTING_MAX)
        self._progress = -math.inf  # when an acquisition last reached a member

    async def close(self) -> None:
        """Waiters, candidates and registrations leave. Holders may still be working, so their
        leases only expire."""
        self.cluster.closed = True
        for lease in list(self.leases.live):
            lease._lose("the client was closed")
        for withdraw in list(self.withdrawals):
            withdraw()
        self.watcher.close()
        await self.cluster.close()

    @contextlib.contextmanager
    def on_close(self, owner: object, withdraw: Callable[[], object]) -> Iterator[None]:
        self.withdrawals[withdraw] = owner
        try:
            yield
        finally:
            del self.withdrawals[withdraw]

    def is_crowded(self) -> bool:
        return self._starting.is_full()

    @contextlib.asynccontextmanager
    async def admission(self) -> AsyncIterator[tuple[float, Callable[[], None]]]:
        """Lets acquisitions begin a few at a time, so that a burst opens no further connections.
        Yields a deadline, and a function that ends the turn early. The time behind other
        acquisitions counts only while the cluster serves none."""
        began, inside = now(), False

        def deadline() -> float:
            return max(began, self._progress) + self.cluster.timeout

        def leave(progressed: bool = True) -> None:
            nonlocal inside
            if inside:
                inside, self._progress = False, now() if progressed else self._progress
                self._starting.leave()

        self.cluster.bind()
        inside = await self._starting.enter(deadline)
        if not inside:
            raise Unavailable("no member served this client's earlier requests in time")
        try:
            yield deadline(), leave
            leave()
        finally:
            leave(False)
