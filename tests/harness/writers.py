"""Writers that measure write gaps and latency, and check that each write is applied once."""

import threading
import time

from tests.harness.client import Client, Failed
from tests.harness.cluster import eventually
from tests.harness.pace import PACE

PATIENCE_SECONDS = 10.0
PAUSE_SECONDS = 0.002


class Writer(threading.Thread):
    """Writes its own key through one member, and fails over to the next."""

    def __init__(self, members, number):
        super().__init__(daemon=True)
        self.key = b"writer/%d" % number
        self.clients = [Client(member.endpoint, PATIENCE_SECONDS) for member in members]
        self.at = number % len(members)
        self.stopping = threading.Event()
        self.made = 0
        self.failed = 0
        self.answered = []  # when each write was acknowledged
        self.took = []  # end time and duration of each write, including failover

    def run(self):
        while not self.stopping.is_set():
            sent = PACE.clock()
            try:
                self.clients[self.at].put(self.key, b"x")
                self.made += 1
                self.answered.append(time.monotonic())
            except Failed:
                self.failed += 1
                self.settle()
            self.took.append((time.monotonic(), PACE.clock() - sent))
            time.sleep(PAUSE_SECONDS)
        for client in self.clients:
            client.close()

    def settle(self):
        """Asks the next member whether the failed write was applied."""
        def version():
            self.at = (self.at + 1) % len(self.clients)
            return (version_of(self.clients[self.at], self.key),)

        self.made += eventually("a member answers", version)[0] > self.made


def version_of(client, key):
    """How often the key was written."""
    pair = client.get(key)
    return pair.version if pair else 0


class Writers:
    def __init__(self, members, count, first=0):
        """`first` is the number of the first key, to keep several groups of writers apart."""
        self.all = [Writer(members, first + number) for number in range(count)]
        for writer in self.all:
            writer.start()

    def longest_gap(self, since):
        """The longest time without an acknowledged write, from then to now."""
        times = [since, time.monotonic()]
        for writer in self.all:
            times += [at for at in writer.answered if at > since]
        times.sort()
        return max(later - earlier for earlier, later in zip(times, times[1:]))

    def longest(self, since=0):
        """The longest duration of a write, including failover and excluding stalls of the machine
        (pace.py)."""
        return max(took for writer in self.all for at, took in list(writer.took) if at > since)

    def failed(self):
        return sum(writer.failed for writer in self.all)

    def finish(self):
        for writer in self.all:
            writer.stopping.set()
        for writer in self.all:
            writer.join()

    def miscounted(self, client):
        """The keys that were written too often or too rarely."""
        versions = [(writer, version_of(client, writer.key)) for writer in self.all]
        return ["%s: written %d times instead of %d" % (writer.key.decode(), version, writer.made)
                for writer, version in versions if version != writer.made]
