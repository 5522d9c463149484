"""settings_app.py blocking|aio KEY CACHE prints its state whenever that changes: the current port,
the last port of which it was notified, and the error. The port -1 crashes its parser, and
at 999 it closes the settings."""

import asyncio
import json
import sys
import threading
from typing import Any

import kvd


def parse(document: bytes) -> int:
    port = int(json.loads(document or '{"port": 0}')["port"])
    return port if port != -1 else sys.exit("crash")


def describe(error: Exception | None) -> str:
    kind = "invalid" if isinstance(error, kvd.InvalidSettings) else "failed"
    return f"{kind} {error}" if error else "ok"


async def main(mode: str, key: str, cache: str) -> None:
    async def collect() -> None:
        async for port in settings:
            notified.append(port)

    notified, last, tasks = [0], "", []
    settings: Any
    if mode == "aio":
        settings = await kvd.aio.Client.from_context().settings(key, parse, cache=cache)
        tasks.append(asyncio.create_task(collect()))
    else:
        settings = kvd.Client.from_context().settings(key, parse, cache=cache)
        threading.Thread(target=lambda: notified.extend(settings), daemon=True).start()
    while True:
        state = f"{settings.current} {notified[-1]} {describe(settings.error)}"
        if state != last:
            print(last := state, flush=True)
        if notified[-1] == 999 and (closing := settings.close()):
            await closing
        await asyncio.sleep(0.05)


if __name__ == "__main__":
    try:
        asyncio.run(main(*sys.argv[1:]))
    except kvd.Error as refusal:
        print("refused", describe(refusal), flush=True)
