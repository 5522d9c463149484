#!/usr/bin/python3
"""The clients of holder.py, with kvd.aio: holder_aio.py MODE [NAME]."""

import asyncio
import contextlib
import os
import random
import signal
import sys
from typing import Any, Callable, Coroutine

import kvd
from holder import (CLOSE_LIMITS, CLOSE_TTL, COMPACTED, HOST, OPTIONS, TTL, Request, say, start,
                    turn)


async def work(held: kvd.aio.Lock) -> None:
    say("start", HOST, held.token, os.getpid())
    try:
        await held.put("/fenced/" + HOST, "first")
        while not held.lost.is_set():
            if signal.sigtimedwait([signal.SIGUSR1], 0):
                await held.put("/fenced/" + HOST, "last")
                return
            await asyncio.sleep(0.2)
        await asyncio.sleep(0.5)
        held.check()
    finally:
        say("end", HOST)


async def next_turn() -> None:
    await asyncio.to_thread(signal.sigwait, [signal.SIGUSR1])


async def lock(name: str) -> None:
    async with kvd.aio.Client(**OPTIONS) as client:
        while True:
            with turn():
                async with client.lock(name, ttl=TTL) as held:
                    await work(held)
            await next_turn()


async def is_usable(current: kvd.aio.Session, name: str) -> bool:
    """Asks the cluster, because a session notices a revocation only at its next renewal."""
    try:
        async with current.lock("%s-%s" % (name, HOST)):
            return True
    except kvd.LockLost:
        return False


async def session(name: str) -> None:
    async with kvd.aio.Client(**OPTIONS) as client:
        current = await client.session(TTL)
        while True:
            with turn():
                while not await is_usable(current, name):
                    await current.close()
                    current = await client.session(TTL)
                async with current.lock(name, owner=HOST) as held:
                    await work(held)
            if current.lost.is_set():
                await current.close()
            await next_turn()


async def campaign(name: str) -> None:
    async with kvd.aio.Client(**OPTIONS) as client:
        while True:
            with turn():
                async with client.campaign(name, HOST, ttl=TTL) as leader:
                    await leader.proclaim(HOST + " leads")
                    await work(leader)
            await next_turn()


async def observe(name: str) -> None:
    async with kvd.aio.Client(**OPTIONS) as client, client.observe(name) as observer:
        async for leader in observer:
            if leader:
                say(leader.key.decode())


async def watch(key: str) -> None:
    try:
        async with kvd.aio.Client(**OPTIONS) as client, client.watch(key) as events:
            async for event in events:
                say(event.kv.value.decode())
    except kvd.Compacted as error:
        print(error, file=sys.stderr)
        sys.exit(COMPACTED)


async def view(prefix: str) -> None:
    async with kvd.aio.Client(**OPTIONS) as client, client.view(prefix) as copy:
        async for values in copy:
            for value in values.values():
                say(value.decode())


async def lease(prefix: str) -> None:
    async with kvd.aio.Client(**OPTIONS) as client:
        while True:
            with contextlib.suppress(kvd.Unavailable, kvd.UnknownOutcome):
                async with client.lease(TTL) as held:
                    await client.put(prefix + HOST, HOST, lease=held.id)
                    await held.lost.wait()


async def register(prefix: str) -> None:
    async with kvd.aio.Client(**OPTIONS) as client, client.register(prefix + HOST, HOST, ttl=TTL):
        await asyncio.Event().wait()


async def request(client: kvd.aio.Client, kind: Request, name: str) -> None:
    with contextlib.suppress(kvd.Error):
        if kind is Request.LOCK:
            await client.lock(name, ttl=CLOSE_TTL)
        elif kind is Request.SESSION:
            await (await client.session(CLOSE_TTL)).lock(name)
        else:
            await client.campaign(name, HOST, ttl=CLOSE_TTL)
        raise AssertionError("acquired a lock that is taken")


async def close(name: str) -> None:
    for limit in CLOSE_LIMITS:
        for kind in Request:
            client = kvd.aio.Client(**OPTIONS)
            waiter = asyncio.create_task(request(client, kind, name))
            await asyncio.sleep(random.uniform(0, limit))
            await client.close()
            await waiter


MODES: dict[str, Callable[[str], Coroutine[Any, Any, None]]] = {
    one.__name__: one
    for one in (lock, session, campaign, observe, watch, view, lease, register, close)}

if __name__ == "__main__":
    mode, subject = start()
    asyncio.run(MODES[mode](subject))
