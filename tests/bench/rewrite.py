"""Put latency while the leader rewrites its database (--rewrite-mb of rows).

The first rewrite shows how long one takes under this load. The load is then measured for that
long during a second rewrite, including the switch and the removal of the old file, and finally
without one."""

import argparse
import concurrent.futures
import time

from tests.bench import measure
from tests.bench.measure import Load
from tests.harness.cluster import Member

VALUE_BYTES = 400
ROW_BYTES = 480
LIMIT_SECONDS = 600
P99_RATIO_MAX = 3


def defragment(member: Member) -> float:
    """Returns the seconds that it took."""
    began = time.monotonic()
    member.client.raw("Maintenance/Defragment", b"", timeout=LIMIT_SECONDS)
    return time.monotonic() - began


def rewrite(_: str, members: list[Member], arguments: argparse.Namespace) -> dict:
    keys = ["--keys", str(arguments.rewrite_mb * 10 ** 6 // ROW_BYTES),
            "--value-size", str(VALUE_BYTES)]
    put = keys + ["--connections", "4", "--warm-up", "0.2", "--seconds"]
    Load(members, "fill", keys + ["--connections", "16", "--streams", "64"]).prepare()
    statuses = [member.client.status() for member in members]
    leader, = [member for member, status in zip(members, statuses)
               if status.leader == status.header.member_id]
    idle_seconds = defragment(leader)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        rewrites = [pool.submit(defragment, leader)]
        while not rewrites[0].done():
            Load(members, "put", put + ["2"]).prepare()
        seconds = "%.1f" % (rewrites[0].result() * 1.1)
        turns = measure.turns([leader])
        result = Load(members, "put", put + [seconds],
                      measuring=lambda: rewrites.append(pool.submit(defragment, leader))).result()
        busy_seconds = rewrites[1].result()
    turn_ms = measure.longest_turn(turns, measure.turns([leader]))
    baseline = Load(members, "put", put + [seconds]).result()

    ratio = result["p99_us"] / baseline["p99_us"]
    result["errors"] += baseline["errors"]
    if ratio > P99_RATIO_MAX:
        print("a rewrite raised put p99 %.1f times; the limit is %d" % (ratio, P99_RATIO_MAX))
        result["errors"] += 1
    result["figures"] = {
        "MB of database": leader.client.status().dbSize / 1e6,
        "rewrite when idle, s": idle_seconds,
        "rewrite beside puts, s": busy_seconds,
        "put p99 without, us": baseline["p99_us"],
        "put p99 meanwhile, us": result["p99_us"],
        "put p99 meanwhile / without": ratio,
        "longest turn, ms": turn_ms,
    }
    return result
