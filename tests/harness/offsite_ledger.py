"""Records an application's writes, and compares restores from the off-site copy with that record.

The restores run `kvd init --from` on a spare machine without a network.
"""

import contextlib
import json
import pathlib
import random
import re
import threading
import time
from collections.abc import Iterator
from typing import NamedTuple

from tests.harness.bucket import Upload
from tests.harness.guided import AGE_KEY, HOME, IMPATIENT, GuidedCluster

PREFIX = "/app/ledger/"
SECRET = "plain-text-"
COPY = HOME + "/offsite"
RESTORE_OPTIONS = '%s --pipe "age -d -i %s"' % (COPY, AGE_KEY)
PAUSE_SECONDS = 1


class Write(NamedTuple):
    key: str
    revision: int
    time: float


def is_running(pid: str) -> bool:
    try:
        return b"--user-agent" in pathlib.Path("/proc", pid, "cmdline").read_bytes()
    except OSError:
        return False


def is_promised(uploads: list[Upload], n: int) -> bool:
    """Whether the first n uploads must be restorable: they do not end within a run that copies a
    full backup or a backlog."""
    for run in {one.client for one in uploads[:n]} & {one.client for one in uploads[n:]}:
        names = [one.name for one in uploads if one.client == run]
        if any(".db" in name for name in names) or sum(".log" in name for name in names) > 1:
            return False
    return True


class OffsiteLedger:
    def __init__(self, cluster: GuidedCluster) -> None:
        self.cluster = cluster
        self.attempted: dict[str, str] = {}
        self.acknowledged: list[Write] = []
        self.writing = threading.Lock()
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.write, daemon=True)
        self.thread.start()

    def close(self) -> None:
        self.stopping.set()
        self.thread.join()

    def write(self) -> None:
        while not self.stopping.wait(PAUSE_SECONDS):
            with self.writing:
                key, value = PREFIX + str(len(self.attempted)), SECRET + str(time.time_ns())
                self.attempted[key] = value
                result = self.cluster.run(self.cluster.app, "kvctl %s put %s %s -w json 2>/dev/null"
                                          % (IMPATIENT, key, value))
                if result.returncode == 0:
                    revision = json.loads(result.stdout)["header"]["revision"]
                    self.acknowledged.append(Write(key, revision, time.time()))

    def wait_write(self) -> None:
        """For one that begins after this call."""
        goal = len(self.acknowledged) + 2
        self.cluster.wait("a write succeeds", lambda: len(self.acknowledged) >= goal)

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        with self.writing:
            yield

    def compare(self, machine, revision: int) -> list[Write]:
        """Checks the machine's cluster up to a revision, and returns the later writes."""
        acknowledged = list(self.acknowledged)
        lines = self.cluster.must(machine, "kvctl get %s --prefix 2>/dev/null" % PREFIX).split()
        found = dict(zip(lines[::2], lines[1::2]))
        invented = {key for key in found if found[key] != self.attempted.get(key)}
        assert not invented, "never written: %s" % invented
        wrong = [one for one in acknowledged if (one.key in found) != (one.revision <= revision)]
        assert not wrong, "lost, or later than revision %d: %s" % (revision, wrong)
        return [one for one in acknowledged if one.revision > revision]

    def download(self, machine, n_uploads: int) -> None:
        self.cluster.bucket.download(n_uploads, machine.path(COPY))
        self.cluster.write_age_key(machine)

    def restore(self, n_uploads: int) -> list[Write]:
        """Restores and checks the copy as it was after so many uploads. Returns what it lacks."""
        spare = self.cluster.spare
        self.download(spare, n_uploads)
        try:
            printed = self.cluster.must(spare, "ip -4 address flush dev eth0; kvd init --address "
                                               "127.0.0.1 --from " + RESTORE_OPTIONS)
            return self.compare(spare, int(re.findall(r"restore revision (\d+)", printed)[0]))
        finally:
            spare.stop()
            spare.install()

    def wait_complete(self) -> None:
        """Until the copy has every acknowledged write."""
        tried = set()

        def is_complete() -> bool:
            n = len(self.cluster.bucket.uploads)
            if n in tried:
                return False
            tried.add(n)
            return not self.restore(n)

        self.cluster.wait("the off-site copy is complete", is_complete)

    def restore_at_random(self, first: int, chooser: random.Random) -> float:
        """Chooses a moment since `first` uploads. Returns by how many seconds the copy lagged."""
        uploads = self.cluster.bucket.uploads

        def promised_moments() -> list[int]:
            last = len(uploads)
            runs = {one.client for one in uploads[:last]}
            self.cluster.wait("these runs of rclone end", lambda: not any(map(is_running, runs)))
            return [n for n in range(first, last + 1) if is_promised(uploads, n)]

        n = chooser.choice(self.cluster.wait("a moment between runs", promised_moments))
        now = time.time()
        lacking = self.restore(n)
        until = uploads[n].time if n < len(uploads) else now
        return max(until - lacking[0].time, 0) if lacking else 0

    def check_objects(self) -> None:
        uploads = self.cluster.bucket.uploads
        plain = [one.name for one in uploads if SECRET.encode() in one.content]
        assert not plain, "not encrypted: %s" % plain
        changed = [one.name for one in uploads if not one.name.endswith("/history")
                   and one.content != self.cluster.bucket.objects[one.name].content]
        assert not changed, "overwritten: %s" % changed
