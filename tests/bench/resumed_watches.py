"""Watchers that resume on one member behind many unrelated writes, as after its restart, while
another client's lock is handed over there."""

import os
import statistics
import threading
import time
from argparse import Namespace
from concurrent.futures import ThreadPoolExecutor
from typing import Iterator

from etcd3 import etcdrpc

from tests.bench import measure
from tests.bench.measure import Load
from tests.bench.targets import LIMIT_SECONDS, Result, Run
from tests.harness.client import Client, op_put
from tests.harness.cluster import Member

TXN_OPS = 100
BUSY_KEYS = 10000
VALUE = os.urandom(32)
WRITERS = 8
START, LOCK = b"resume/start", b"resume/lock"
PAUSE_SECONDS = 0.005  # between handovers
CASES = ((1000, 1), (1000, 1000), (10, 100000))  # watchers, and the changed keys of their prefix


def prefix_of(changed: int) -> str:
    return "resume/%d/" % changed


def transactions(prefix: str, keys: int) -> list[bytes]:
    return [etcdrpc.TxnRequest(success=[
        op_put(b"%s%06d" % (prefix.encode(), number), VALUE)
        for number in range(first, min(first + TXN_OPS, keys))]).SerializeToString()
        for first in range(0, keys, TXN_OPS)]


def write_history(client: Client, writes: int) -> int:
    """Writes it once per cluster, and returns its first revision. The changes of each watched
    prefix are spread evenly among the unrelated writes, and the last one follows them all."""
    marker = client.range(START).kvs
    if marker:
        return int(marker[0].value)
    first = client.range(START).header.revision + 1
    busy = transactions("resume/busy/", BUSY_KEYS)
    series = [[busy[number % len(busy)] for number in range(writes // TXN_OPS)]]
    series += [transactions(prefix_of(changed), changed) for _, changed in CASES]
    ordered = sorted((((number + 1) / len(one), txn) for one in series
                      for number, txn in enumerate(one)), key=lambda pair: pair[0])
    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(lambda pair: client.raw("KV/Txn", pair[1], LIMIT_SECONDS), ordered))
    client.put(START, b"%d" % first)
    return int(first)


def hand_over(client: Client) -> float:
    """As in etcd's Mutex, a waiter watches the holder's key from a revision at which it exists.
    Returns the milliseconds from the request that deletes the key to the waiter's event."""
    client.put(LOCK, b"")
    create = etcdrpc.WatchCreateRequest(
        key=LOCK, start_revision=client.range(LOCK).header.revision)
    ended = threading.Event()

    def requests() -> Iterator[object]:
        yield etcdrpc.WatchRequest(create_request=create)
        ended.wait()

    responses = etcdrpc.WatchStub(client.channel).Watch(requests(), timeout=LIMIT_SECONDS)
    try:
        next(responses)
        began = time.monotonic()
        client.delete(LOCK)
        while not any(event.type == event.DELETE for event in next(responses).events):
            pass
        return (time.monotonic() - began) * 1e3
    finally:
        responses.cancel()
        ended.set()


def resume(watchers: int, changed: int) -> Run:
    def run(_: str, members: list[Member], arguments: Namespace) -> Result:
        member = members[0]
        began, ended = threading.Event(), threading.Event()

        def hand_over_repeatedly(client: Client) -> list[float]:
            began.wait()
            times = [hand_over(client)]
            while not ended.wait(PAUSE_SECONDS):
                times.append(hand_over(client))
            return times

        with Client(member.endpoint, LIMIT_SECONDS) as client, ThreadPoolExecutor(1) as pool:
            revision = write_history(client, arguments.reseed_keys)
            time.sleep(2)  # for the members to store it
            before = statistics.median(hand_over(client) for _ in range(5))
            handovers = pool.submit(hand_over_repeatedly, client)
            try:
                result: Result = Load([member], "resume", [
                    "--connections", "10", "--streams", str(watchers // 10), "--keys", str(changed),
                    "--prefix", prefix_of(changed), "--revision", str(revision), "--warm-up", "0.2",
                    "--seconds", str(arguments.limit)], measuring=began.set).result()
            finally:
                began.set()
                ended.set()
            if handovers.exception():
                raise measure.LoadFailed("a lock handover failed: %s" % handovers.exception())
        times = handovers.result()
        result["figures"] = {
            "all caught up, s": result["seconds"],
            "CPU of the member, s": result["server_cpu_us"] * result["done"] / 1e6,
            "lock handover before, ms": before,
            "lock handover, median ms": statistics.median(times),
            "lock handover, longest ms": max(times),
            "lock handovers": len(times),
        }
        return result
    return run


RESUMED_WATCHES = tuple((f"{watchers:,} watchers, {changed:,} changed", resume(watchers, changed))
                        for watchers, changed in CASES)
