#!/usr/bin/env tests/tools/python
"""Go and Python clients with gRPC's default windows read 1, 8 and 64 RangeStreams in step, slowly
or with pauses. Each stream delivers all keys, no connection is closed, and no list waits for them.

With LONG=1, all combinations run, and for longer than the member tolerates a stalled reader when
memory is short. test_rpc_range_stream.c checks that in simulated time.
"""

import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import shutil
import subprocess
import tempfile
import time
import unittest
from typing import Callable, Iterator, NamedTuple

from tests.harness import report
from tests.harness.api import Api, methods
from tests.harness.client import op_put
from tests.harness.cluster import Cluster, eventually, is_kvd

STAGE = 3
NEEDS = ["servers"]

HERE = pathlib.Path(__file__).resolve().parent
LONG = bool(os.environ.get("LONG"))
MIB = 1 << 20
SHORT_POOL = 32 * MIB  # above this, the member closes stalled readers
PATIENCE_SECONDS = 300
PACED_SECONDS = 25 if LONG else 1
KEYS = 40000 if LONG else 15000
VALUE = b"v" * 800
TABLE = {"key": b"table/", "range_end": b"table0"}
STREAM = "etcdserverpb.KV/RangeStream"


class Pace(NamedTuple):
    """For PACED_SECONDS, each reader pauses after every burst of keys. With a burst of 0, a single
    reader always takes from the stream that is furthest behind, as a merge does."""
    burst: int
    pause_seconds: float


IN_STEP, SLOWLY, WITH_PAUSES = Pace(0, 0), Pace(40, 0.1), Pace(3000, 12 if LONG else 0.5)

# Streams, connections and pace.
CASES = [(*shape, pace) for shape in ((1, 1), (8, 1), (8, 8), (64, 1), (64, 64))
         for pace in (IN_STEP, SLOWLY, WITH_PAUSES)] if LONG else [
             (1, 1, WITH_PAUSES), (8, 1, IN_STEP), (8, 8, SLOWLY), (64, 1, IN_STEP)]


def read_in_step(streams: list[Iterator[int]]) -> list[int]:
    keys, unfinished = [0] * len(streams), set(range(len(streams)))
    while unfinished:
        behind = min(unfinished, key=keys.__getitem__)
        try:
            keys[behind] += next(streams[behind])
        except StopIteration:
            unfinished.remove(behind)
    return keys


def read_paced(stream: Iterator[int], pace: Pace, end: float) -> int:
    keys = 0
    for more in stream:
        bursts = (keys + more) // pace.burst - keys // pace.burst
        time.sleep(max(0, min(bursts * pace.pause_seconds, end - time.monotonic())))
        keys += more
    return keys


def read_all_paced(streams: list[Iterator[int]], pace: Pace) -> list[int]:
    end = time.monotonic() + PACED_SECONDS
    with concurrent.futures.ThreadPoolExecutor(len(streams)) as threads:
        return list(threads.map(lambda stream: read_paced(stream, pace, end), streams))


@unittest.skipUnless(is_kvd(), "kvd's own promises")
class SlowStreams(unittest.TestCase):
    def setUp(self) -> None:
        cluster = self.enterContext(Cluster("slow-streams", 1, {"--read-cache-bytes": "4MiB"}))
        self.member = cluster.start_and_wait().members[0]
        self.api = self.enterContext(Api(self.member.endpoint, PATIENCE_SECONDS))
        for first in range(0, KEYS, 100):
            self.member.client.txn(timeout=PATIENCE_SECONDS, success=[
                op_put(b"table/%07d" % number, VALUE) for number in range(first, first + 100)])

    def unsent(self) -> float:
        return self.member.metric("kvd_client_memory_unsent_bytes")

    def check(self, read: Callable[[int, int, Pace], list[int]]) -> None:
        for streams, connections, pace in CASES:
            with self.subTest(streams=streams, connections=connections, pace=pace), \
                    concurrent.futures.ThreadPoolExecutor(1) as thread:
                reading = thread.submit(read, streams, connections, pace)
                while concurrent.futures.wait([reading], 0.5).not_done:
                    self.assertLess(self.unsent(), SHORT_POOL)
                    self.assertEqual(self.member.metric("kvd_client_memory_oversized_bytes"), 0)
                    listed = self.api.call("etcdserverpb.KV/Range", limit=12000, **TABLE)
                    self.assertEqual(len(listed.kvs), 12000)
                self.assertEqual(reading.result(), [KEYS] * streams)
                self.assertNotIn("client-refused", self.member.log_text())
                eventually("all memory is released", lambda: self.unsent() == 0)

    def read_with_python(self, n_streams: int, n_connections: int, pace: Pace) -> list[int]:
        with contextlib.ExitStack() as stack:
            calls = [stack.enter_context(Api(self.member.endpoint)).channel.unary_stream(
                methods[STREAM].path, methods[STREAM].request.SerializeToString,
                lambda chunk: chunk.count(b"table/"))
                for _ in range(n_connections)]
            streams = [call(methods[STREAM].request(**TABLE), timeout=PATIENCE_SECONDS)
                       for call in itertools.islice(itertools.cycle(calls), n_streams)]
            keys = read_in_step(streams) if pace == IN_STEP else read_all_paced(streams, pace)
        return keys

    def test_python_clients(self) -> None:
        self.check(self.read_with_python)

    @unittest.skipUnless(shutil.which("go"), "Go is not installed")
    def test_go_clients(self) -> None:
        program = self.enterContext(tempfile.TemporaryDirectory()) + "/readers"
        subprocess.run(["go", "build", "-ldflags=-s -w", "-o", program, HERE / "stream_readers.go"],
                       cwd=HERE.parents[2] / "cli" / "go", check=True)

        def read(streams: int, connections: int, pace: Pace) -> list[int]:
            return list(map(int, subprocess.check_output(
                [program, "-endpoint=" + self.member.endpoint, "-streams=%d" % streams,
                 "-connections=%d" % connections, "-burst=%d" % pace.burst,
                 "-pause=%gs" % pace.pause_seconds, "-paced=%ds" % PACED_SECONDS],
                timeout=PATIENCE_SECONDS).split()))

        self.check(read)


if __name__ == "__main__":
    report.main()
