"""Holds locks and leases through the Python package (see stalls.py)."""

import contextlib
import functools
import os
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import kvd

PARALLEL = 16
WRITE_PAUSE = 0.5


def report(client: str, ttl: int, held: Any) -> None:
    os.write(1, b"lost %s %d %a\n" % (client.encode(), ttl, held))


def write(client: kvd.Client) -> None:
    while True:
        time.sleep(WRITE_PAUSE)
        with contextlib.suppress(kvd.Error):  # the fault may fail it
            client.put("/own", "")


def main() -> None:
    clients: dict[str, kvd.Client] = {}
    held: list[object] = []
    for line in sys.stdin:
        endpoints, name, *numbers = line.split()
        ttl, count = map(int, numbers)
        if name not in clients:
            clients[name] = kvd.Client(
                endpoints, ca_file=os.environ["ca_file"], cert_file=os.environ["cert_file"],
                key_file=os.environ["key_file"], timeout=60)
        client, on_lost = clients[name], functools.partial(report, name, ttl)
        if count == 0:
            threading.Thread(target=write, args=(client,), daemon=True).start()
        elif count == 1:
            held.append(client.lock(f"{name}/{ttl}", ttl=ttl, on_lost=on_lost))
        else:
            with ThreadPoolExecutor(PARALLEL) as pool:
                held += pool.map(functools.partial(client.lease, on_lost=on_lost), [ttl] * count)
        os.write(1, b"held\n")


if __name__ == "__main__":
    main()
