#!/usr/bin/python3
"""The clients that use the Python package: holder.py [MODE [NAME]].

NAME defaults to $ROW. locks.py, followers.py, scripts.py and closing.py describe the modes.
"""

import concurrent.futures
import contextlib
import enum
import logging
import os
import random
import signal
import sys
import time
from typing import Any, Callable, Iterator

import kvd

HOST = os.environ["HOST"]
FINISHED, LOST, COMPACTED = 42, 122, 6
TTL = 10
CLOSE_TTL = 120
CLOSE_LIMITS = (0.005, 0.01, 0.02, 0.04, 0.08, 0.3)  # seconds from a request to the close
Request = enum.Enum("Request", "LOCK SESSION CAMPAIGN")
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


def campaign(name: str) -> None:
    client = kvd.Client(**OPTIONS)
    while True:
        with turn(), client.campaign(name, HOST, ttl=TTL) as leader:
            leader.proclaim(HOST + " leads")
            work(leader)
        signal.sigwait([signal.SIGUSR1])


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


def view(prefix: str) -> None:
    for values in kvd.Client(**OPTIONS).view(prefix):
        for value in values.values():
            say(value.decode())


def lease(prefix: str) -> None:
    client = kvd.Client(**OPTIONS)
    while True:
        with contextlib.suppress(kvd.Unavailable, kvd.UnknownOutcome), client.lease(TTL) as held:
            client.put(prefix + HOST, HOST, lease=held.id)
            held.lost.wait()


def register(prefix: str) -> None:
    with kvd.Client(**OPTIONS).register(prefix + HOST, HOST, ttl=TTL):
        signal.sigwait([signal.SIGUSR1])


def request(client: kvd.Client, kind: Request, name: str) -> None:
    with contextlib.suppress(kvd.Error):
        if kind is Request.LOCK:
            client.lock(name, ttl=CLOSE_TTL)
        elif kind is Request.SESSION:
            client.session(CLOSE_TTL).lock(name)
        else:
            client.campaign(name, HOST, ttl=CLOSE_TTL)
        raise AssertionError("acquired a lock that is taken")


def close(name: str) -> None:
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        for limit in CLOSE_LIMITS:
            for kind in Request:
                client = kvd.Client(**OPTIONS)
                waiter = thread.submit(request, client, kind, name)
                time.sleep(random.uniform(0, limit))
                client.close()
                waiter.result()


def start() -> list[str]:
    """Returns the mode and the name."""
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    logging.basicConfig(level=logging.INFO, format="%(message)s")
    random.seed(os.environ.get("SEED"))
    return sys.argv[1:] + ["lock", os.environ["ROW"]][len(sys.argv) - 1:]


MODES: dict[str, Callable[[str], None]] = {
    one.__name__: one
    for one in (lock, session, campaign, observe, watch, view, lease, register, close)}

if __name__ == "__main__":
    mode, subject = start()
    MODES[mode](subject)
