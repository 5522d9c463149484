"""A WSGI application with its gunicorn settings: live configuration in every forked worker, a job
that runs in one worker of all hosts, and a fenced write.

    gunicorn -c python:gunicorn_app
"""

import contextlib
import json
import logging
import os
import threading
from typing import Any, Callable

import kvd

wsgi_app = "gunicorn_app:app"
workers = 3
threads = 4

# The master process may create the client, but only the workers may make calls.
client = kvd.Client.from_context(timeout=15)
settings: kvd.Settings[str] | None = None
scheduler: threading.Thread | None = None
stopping = threading.Event()


def parse(document: bytes) -> str:
    greeting = json.loads(document)["greeting"]
    if not isinstance(greeting, str):
        raise ValueError("the greeting must be a string")
    return greeting


def app(request: dict[str, Any], start_response: Callable[..., object]) -> list[bytes]:
    if request["REQUEST_METHOD"] == "PUT":
        status, body = "409 Conflict", b"nothing was written"
        with (contextlib.suppress(kvd.LockBusy, kvd.LockLost),
              client.lock("/locks/app/jobs", wait=10, ttl=10) as lock):
            value = request["wsgi.input"].read()  # the work, which may take long
            lock.put("/app/result", value)  # fenced
            status, body = "200 OK", b"written"
    else:
        assert settings  # post_worker_init has opened them
        status, body = "200 OK", settings.current.encode()  # from memory
    start_response(status, [("Content-Type", "text/plain"), ("X-Worker", str(os.getpid()))])
    return [body]


def work(leader: kvd.Leadership) -> None:
    while not leader.lost.wait(1):
        leader.put("/app/last-run", str(os.getpid()))  # fenced


def schedule() -> None:
    while not stopping.is_set():
        try:
            client.lead("/locks/app/scheduler", str(os.getpid()), work, ttl=10, stop=stopping)
        except Exception:  # or else this worker would never run the job again
            if not stopping.wait(1):
                logging.exception("the job failed")


def post_worker_init(worker: Any) -> None:
    global settings, scheduler
    while settings is None and worker.alive:
        worker.notify()
        try:
            settings = client.settings("/app/settings.json", parse, cache="settings.cache")
        except kvd.Error as error:  # or else gunicorn would stop with all its workers
            logging.warning("waiting for the settings: %s", error)
            stopping.wait(1)
    scheduler = threading.Thread(target=schedule, daemon=True)
    scheduler.start()


def worker_exit(server: Any, worker: Any) -> None:
    if scheduler:  # gunicorn may also call this in the master process
        stopping.set()
        scheduler.join(2)  # a leader resigns, so that its successor need not wait for the TTL
        client.close()
