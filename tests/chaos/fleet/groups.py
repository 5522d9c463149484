"""Runs the rows in groups at once, each against its own cluster and with its own order of faults.

Some faults make every client of a cluster fail over together. With all rows in one cluster, their
handshakes take two cores longer than a lease has left, and clients lose locks for lack of CPU.
The groups therefore also take turns to start a fault.
"""

import asyncio
import concurrent.futures
import contextlib
import fcntl
import os
import re
import subprocess
import sys
import tempfile
from typing import AsyncIterator

# Of about equal cost. The first also has kvctl's rows.
LIBRARIES = (("go",), ("py",), ("c", "aio"))
TURN_FILE = "FLEET_TURN_FILE"
TURN_SECONDS = 7  # after the start of a fault, by when its clients have failed over


@contextlib.asynccontextmanager
async def turn() -> AsyncIterator[None]:
    """Keeps other groups from starting a fault, until the block ends or for TURN_SECONDS."""
    if TURN_FILE not in os.environ:
        yield
        return
    with open(os.environ[TURN_FILE], "rb") as file:
        await asyncio.to_thread(fcntl.flock, file, fcntl.LOCK_EX)
        timer = asyncio.get_running_loop().call_later(TURN_SECONDS, file.close)
        try:
            yield
        finally:
            timer.cancel()


def split(names: list[str]) -> list[list[str]]:
    groups: list[list[str]] = [[] for _ in LIBRARIES]
    for name in names:
        groups[next((number for number, libraries in enumerate(LIBRARIES)
                     if name.split("-")[0] in libraries), 0)].append(name)
    return groups


def run(script: str, names: list[str], seed: int) -> int:
    """Prints each group's output with its number, then the totals. Returns the exit code."""
    def run_one(number: int, group: list[str]) -> list[int]:
        variables = {**os.environ, "SEED": str(seed + number), "CLIENTS": ",".join(group),
                     TURN_FILE: lock.name}
        passed, failed, skipped = 0, 1, 0
        with subprocess.Popen(["setpriv", "--pdeathsig", "KILL", sys.executable, script],
                              env=variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, errors="replace") as process:
            for line in process.stdout or ():
                if found := re.fullmatch(r"(\d+) passed, (\d+) failed, (\d+) skipped\n", line):
                    passed, failed, skipped = map(int, found.groups())
                elif line.startswith("skipped: "):
                    print(line, end="", flush=True)
                else:
                    print("group %d: %s" % (number + 1, line), end="", flush=True)
        return [passed, failed or int(process.returncode != 0), skipped]

    groups = split(names)
    with tempfile.NamedTemporaryFile() as lock, \
            concurrent.futures.ThreadPoolExecutor(len(groups)) as pool:
        passed, failed, skipped = map(sum, zip(*pool.map(run_one, range(len(groups)), groups)))
    print("%d passed, %d failed, %d skipped" % (passed, failed, skipped))
    return 1 if failed else 0
