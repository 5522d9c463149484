"""The sockets, threads and goroutines of a long-running client must not grow with its failovers,
and one failover must not cost it many connections."""

import contextlib
import os

from tests.chaos.fleet import network
from tests.chaos.fleet.checks import require, until
from tests.chaos.fleet.row import Host

# Above the count before the first fault. A client has up to four connections in use, two for its
# interrupted lock requests, and those of a search for a member; Python serves each with threads.
# A leak of one per failover passes these limits within a long run.
SLACK = {"sockets": 12, "threads": 20, "goroutines": 60}
# grpcio keeps dialing a silent address for 20 s, even if its channel has been closed.
CLOSE_SECONDS = 30
# Of one client in one fault. It may search the three members and the spare twice, and start anew
# after its lock has passed on.
HANDSHAKES_MAX = 20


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


class Handshakes:
    def __init__(self) -> None:
        network.count_handshakes()
        self.before: dict[int, int] = {}
        self.most = 0, "no client"

    def begin(self) -> None:
        self.before = network.handshakes()

    def check(self, hosts: list[Host]) -> int:
        """Returns the total since begin(). Rows that start a client for each call do not count."""
        now = network.handshakes()
        require(now, "cluster", "the firewall has counted no handshake")
        counts = [(now.get(host.group, 0) - self.before.get(host.group, 0), host.name)
                  for host in hosts if host.row.discovers]
        self.most = max([self.most, *counts])
        require(self.most[0] <= HANDSHAKES_MAX, self.most[1],
                "began %d TLS handshakes during one fault" % self.most[0])
        return sum(count for count, _ in counts)
