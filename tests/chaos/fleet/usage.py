"""The sockets, threads and goroutines of a long-running client must not grow with its failovers."""

import contextlib
import os

from .checks import until
from .row import Host

# Above the count before the first fault. A client has up to four connections in use, two for its
# interrupted lock requests, and those of a search for a member; Python serves each with threads.
# A leak of one per failover passes these limits within a long run.
SLACK = {"sockets": 12, "threads": 20, "goroutines": 60}
# grpcio keeps dialing a silent address for 20 s, even if its channel has been closed.
CLOSE_SECONDS = 30


def measure(host: Host) -> dict[str, int]:
    """Returns nothing for a process that has exited."""
    counts = {}
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        if host.process is not None:
            folder = "/proc/%d/" % host.process.pid
            counts["threads"] = len(os.listdir(folder + "task"))
            counts["sockets"] = sum(os.path.realpath(entry.path).count("/socket:")
                                    for entry in os.scandir(folder + "fd"))
            with open(os.path.join(host.folder, "goroutines"), encoding="ascii") as file:
                counts["goroutines"] = int(file.read())
    return counts


class Usage:
    def __init__(self, hosts: list[Host]) -> None:
        self.first = {host: measure(host) for host in hosts}
        self.growth = dict.fromkeys(SLACK, 0)  # the largest that lasted

    async def check(self) -> None:
        for host, first in self.first.items():
            grown: dict[str, int] = {}

            def is_flat() -> bool:
                grown.clear()
                grown.update((name, count - first[name])
                             for name, count in measure(host).items() if name in first)
                return all(count <= SLACK[name] for name, count in grown.items())

            await until(host.name, "is back near its first counts of %s" % first, is_flat,
                        CLOSE_SECONDS, detail=lambda: "it has grown by %s" % grown)
            for name, count in grown.items():
                self.growth[name] = max(self.growth[name], count)
