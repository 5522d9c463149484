"""Measures what a piece of work costs one member: CPU time and bytes, not wall-clock time."""

import contextlib
import glob
import time
from pathlib import Path
from typing import Iterator

from tests.bench import measure
from tests.harness.cluster import Member

IDLE_MS = 8  # of CPU time in half a second
LIMIT_SECONDS = 1800


def process_tree(pid: int) -> list[int]:
    found = [pid]
    for path in glob.glob("/proc/%d/task/*/children" % pid):
        with contextlib.suppress(OSError):  # the thread has exited
            for child in Path(path).read_text("ascii").split():
                found += process_tree(int(child))
    return found


def process_usage(pid: int) -> tuple[float, int]:
    """Milliseconds of CPU time and bytes written, including children that have exited."""
    own = time.clock_gettime(~pid << 3 | 2)  # as clock_getcpuclockid(3)
    stat = Path("/proc/%d/stat" % pid).read_text("ascii").rpartition(")")[2].split()
    io = Path("/proc/%d/io" % pid).read_text("ascii").split()
    return ((own + (int(stat[13]) + int(stat[14])) / measure.TICKS) * 1e3,
            int(io[io.index("write_bytes:") + 1]))


class Meter:
    """Collects named costs of a member and its backup processes."""

    def __init__(self, member: Member) -> None:
        self.member = member
        self.costs: dict[str, float] = {}

    def usage(self) -> tuple[float, int]:
        while True:
            self.member.require_running()
            # If a child exits meanwhile, its usage has moved to its parent.
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                used = [process_usage(pid) for pid in process_tree(self.member.process.pid)]
                return sum(ms for ms, _ in used), sum(written for _, written in used)

    def settle(self) -> None:
        """Waits until background work has ended."""
        for _ in range(2 * LIMIT_SECONDS):
            before = self.usage()[0]
            time.sleep(0.5)
            if self.usage()[0] - before < IDLE_MS:
                return
        raise measure.LoadFailed("the member is still busy after %d s" % LIMIT_SECONDS)

    @contextlib.contextmanager
    def cost(self, name: str, writes: bool = False) -> Iterator[None]:
        """The cost of writes includes the background work that follows them."""
        before = self.usage()
        yield
        if writes:
            self.settle()
        after = self.usage()
        self.costs[name + ", CPU ms"] = after[0] - before[0]
        if writes:
            self.costs[name + ", MB written"] = (after[1] - before[1]) / 1e6
