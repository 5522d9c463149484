#!/usr/bin/env tests/tools/python
"""Measures kvctl watch --batch on three members: change_feed.py [EVENTS].

The feed delivers a backlog of puts, and then a copy of their keys, to a command that appends each
batch to a file and syncs it. The exit code is 1 if a rate is below the target.
"""

import os
import subprocess
import sys
import time

from tests.harness import kvctl
from tests.harness.client import op_put
from tests.harness.cluster import WRAPPER, Cluster, environment, eventually

TARGET = 20000  # records per second
PUTS_PER_REVISION = 10
VALUE = b"v" * 100


def measure(store: Cluster, name: str, last_revision: int, *options: str) -> tuple[int, float]:
    """Records delivered, and seconds from the start of kvctl until it saves the last position."""
    state, records = (os.path.join(store.folder, name + end) for end in (".state", ".jsonl"))

    def has_finished() -> bool:
        with open(state, encoding="ascii") as file:
            return "\nrevision %d events 0\n" % last_revision in file.read()

    began = time.monotonic()
    with subprocess.Popen(WRAPPER + kvctl.command(
            store.members, "watch", "--prefix", "key/", "--state", state, "--batch", "5000",
            *options, "--", "sh", "-c", 'cat >>"$0" && sync "$0"', records),
            env=environment()) as feed:
        try:
            eventually("the feed catches up", has_finished, 600, 0.01)
            seconds = time.monotonic() - began
        finally:
            feed.kill()
    with open(records, "rb") as file:
        count = sum(b'"key"' in line for line in file)
    os.remove(records)
    return count, seconds


def main() -> int:
    events = int(sys.argv[1]) if len(sys.argv) > 1 else 200000
    missed = False
    with Cluster("bench-feed") as store:
        client = store.start_and_wait().leader().client
        revision = 0
        for start in range(0, events, PUTS_PER_REVISION):
            revision = client.txn(timeout=60, success=[
                op_put(b"key/%09d" % i, VALUE)
                for i in range(start, min(events, start + PUTS_PER_REVISION))]).header.revision
        for name, options in (("events", ("--rev", "1")), ("copy", ("--initial",))):
            count, seconds = measure(store, name, revision, *options)
            assert count == events, "%d of %d records arrived" % (count, events)
            missed |= count / seconds < TARGET
            print("change feed, %s: %d records in %.2f s, %.0f per second (target %d)" % (
                name, count, seconds, count / seconds, TARGET), flush=True)
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
