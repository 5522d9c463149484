#!/usr/bin/python3
"""The clients that use the Python package: holder.py [MODE [NAME]].

NAME defaults to $ROW. locks.py, followers.py and scripts.py describe the output.
"""

import asyncio
import contextlib
import os
import signal
import sys
import time
from typing import Any, Callable, Iterator

import kvd

HOST = os.environ["HOST"]
FINISHED, LOST, COMPACTED = 42, 122, 6
TTL = 10
OPTIONS: dict[str, Any] = {
    "endpoints": os.environ["KVCTL_ENDPOINTS"], "user": os.environ.get("KVCTL_USER"),
    "password": (lambda: os.environ["KVCTL_PASSWORD"]) if "KVCTL_USER" in os.environ else None,
    "ca_file": os.environ["KVCTL_CACERT"], "cert_file": os.environ["KVCTL_CERT"],
    "key_file": os.environ["KVCTL_KEY"]}


def say(*words: object) -> None:
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def work(held: kvd.Lock) -> None:
    """Makes fenced writes until SIGUSR1 or the loss of the lock."""
    say("start", HOST, held.token, os.getpid())
    try:
        held.put("/fenced/" + HOST, "first")
        while not held.lost.is_set():
            if signal.sigtimedwait([signal.SIGUSR1], 0.2):
                held.put("/fenced/" + HOST, "last")
                return
        time.sleep(0.5)  # stopping takes a while
        held.check()
    finally:
        say("end", HOST)


@contextlib.contextmanager
def turn() -> Iterator[None]:
    try:
        yield
        say("result", HOST, FINISHED)
    except kvd.Error as error:
        say("result", HOST, LOST if isinstance(error, kvd.LockLost) else 1, repr(error))


def lock(name: str) -> None:
    client = kvd.Client(**OPTIONS)
    while True:
        with turn(), client.lock(name, ttl=TTL) as held:
            work(held)
        signal.sigwait([signal.SIGUSR1])


def is_usable(current: kvd.Session, name: str) -> bool:
    """Also provokes a deadlock."""
    own = "%s-%s" % (name, HOST)
    try:
        with current.lock(own, shared=True), contextlib.suppress(kvd.Deadlock):
            current.lock(own)
            sys.exit("an upgrade was not reported as a deadlock")
    except kvd.LockLost:
        return False
    return True


def session(name: str) -> None:
    """Keeps a session as long as possible, so that a leaked hold blocks the queue."""
    client = kvd.Client(**OPTIONS)
    current = client.session(TTL)
    while True:
        with turn():
            while not is_usable(current, name):
                current.close()
                current = client.session(TTL)
            with current.lock(name, owner=HOST) as held:
                with current.lock(name) as again:
                    assert again.token == held.token
                work(held)
        if current.lost.is_set():
            current.close()
        signal.sigwait([signal.SIGUSR1])


async def lead(leader: kvd.aio.Leadership) -> None:
    """Like work()."""
    say("start", HOST, leader.token, os.getpid())
    try:
        await leader.proclaim(HOST + " leads")
        while not leader.lost.is_set():
            if signal.sigtimedwait([signal.SIGUSR1], 0):
                await leader.put("/fenced/" + HOST, "last")
                return
            await asyncio.sleep(0.2)
        await asyncio.sleep(0.5)
        leader.check()
    finally:
        say("end", HOST)


async def campaign(name: str) -> None:
    async with kvd.aio.Client(**OPTIONS) as client:
        while True:
            with turn():
                async with client.campaign(name, HOST, ttl=TTL) as leader:
                    await lead(leader)
            await asyncio.to_thread(signal.sigwait, [signal.SIGUSR1])


def observe(name: str) -> None:
    for leader in kvd.Client(**OPTIONS).observe(name):
        if leader:
            say(leader.key.decode())


def watch(key: str) -> None:
    try:
        for event in kvd.Client(**OPTIONS).watch(key):
            say(event.kv.value.decode())
    except kvd.Compacted as error:
        print(error, file=sys.stderr)
        sys.exit(COMPACTED)


async def view(prefix: str) -> None:
    async with kvd.aio.Client(**OPTIONS) as client, client.view(prefix) as copy:
        async for values in copy:
            for value in values.values():
                say(value.decode())


def register(prefix: str) -> None:
    client = kvd.Client(**OPTIONS)
    while True:
        with contextlib.suppress(kvd.Unavailable, kvd.UnknownOutcome), client.lease(TTL) as lease:
            client.put(prefix + HOST, HOST, lease=lease.id)
            lease.lost.wait()


MODES: dict[str, Callable[[str], object]] = {
    "lock": lock, "session": session, "observe": observe, "watch": watch, "register": register,
    "aio-campaign": lambda name: asyncio.run(campaign(name)),
    "aio-view": lambda prefix: asyncio.run(view(prefix))}

if __name__ == "__main__":
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    mode, subject = sys.argv[1:] + ["lock", os.environ["ROW"]][len(sys.argv) - 1:]
    MODES[mode](subject)
