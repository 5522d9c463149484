"""settings_app.py blocking|aio KEY CACHE prints its state whenever that changes: the current port,
the last port of which both of its readers were notified, and the error. The port -1 crashes its
parser, and at 999 it closes the settings. The parser rejects a byte order mark, unless the port is
77: it then returns 78. With the variable PATIENT, it waits two minutes before it uses the cache."""

import asyncio
import codecs
import json
import os
import sys
import threading
from typing import Any

import kvd


def parse(document: bytes) -> int:
    port = int(json.loads(document.removeprefix(codecs.BOM_UTF8) or '{"port": 0}')["port"])
    if document.startswith(codecs.BOM_UTF8):
        return {0: 0, 77: 78}[port]
    return port if port != -1 else sys.exit("crash")


def describe(error: Exception | None) -> str:
    kind = "invalid" if isinstance(error, kvd.InvalidSettings) else "failed"
    return f"{kind} {error}" if error else "ok"


async def main(mode: str, key: str, cache: str) -> None:
    async def collect(ports: list[int]) -> None:
        async for port in settings:
            ports.append(port)

    readers, last, tasks = ([0], [0]), "", []
    settings: Any
    if mode == "aio":
        settings = await kvd.aio.Client.from_context(timeout=120).settings(key, parse, cache=cache)
        tasks.extend(asyncio.create_task(collect(ports)) for ports in readers)
    else:
        settings = kvd.Client.from_context(timeout=120).settings(key, parse, cache=cache)
        for ports in readers:
            threading.Thread(target=ports.extend, args=[settings], daemon=True).start()
    while True:
        notified = "/".join({str(ports[-1]) for ports in readers})
        state = f"{settings.current} {notified} {describe(settings.error)}"
        if state != last:
            print(last := state, flush=True)
        if notified == "999" and (closing := settings.close()):
            await closing
        await asyncio.sleep(0.05)


if __name__ == "__main__":
    if os.environ.get("PATIENT"):
        kvd._settings._START_SECONDS = 120
    try:
        asyncio.run(main(*sys.argv[1:]))
    except kvd.Error as refusal:
        print("refused", describe(refusal), flush=True)
