#!/usr/bin/python3
"""Holds the lock $ROW again and again with the Python package (see locks.py)."""

import os
import signal
import time

import kvd

HOST = os.environ["HOST"]
FINISHED, LOST = 42, 122


def say(*words: object) -> None:
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def work(lock: kvd.Lock) -> None:
    """Makes fenced writes until SIGUSR1 or the loss of the lock."""
    say("start", HOST, lock.token, os.getpid())
    try:
        lock.put("/fenced/" + HOST, "first")
        while not lock.lost.is_set():
            if signal.sigtimedwait([signal.SIGUSR1], 0.2):
                lock.put("/fenced/" + HOST, "last")
                return
        time.sleep(0.5)  # stopping takes a while
        lock.check()
    finally:
        say("end", HOST)


def main() -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    client = kvd.Client(os.environ["KVCTL_ENDPOINTS"], user=os.environ.get("KVCTL_USER"),
                        password=os.environ.get("KVCTL_PASSWORD"),
                        ca_file=os.environ["KVCTL_CACERT"], cert_file=os.environ["KVCTL_CERT"],
                        key_file=os.environ["KVCTL_KEY"])
    while True:
        try:
            with client.lock(os.environ["ROW"], ttl=10) as lock:
                work(lock)
            say("result", HOST, FINISHED)
        except kvd.Error as error:
            say("result", HOST, LOST if isinstance(error, kvd.LockLost) else 1, repr(error))
        signal.sigwait([signal.SIGUSR1])


if __name__ == "__main__":
    main()
