"""A Celery worker with a prefork pool that is registered while it runs, and whose tasks use locks.

    python3 -m celery -A celery_app --broker URL worker

The main process forks replacements at any time, so it must make no call. registrar.py holds its
registration.
"""

import os
import pathlib
import subprocess
import sys
from typing import Any

from celery import Celery, signals

import kvd

app = Celery("celery_app")
client = kvd.Client.from_context()  # each process of the pool connects on its first call
registrar: subprocess.Popen[bytes] | None = None


@app.task
def count() -> None:
    with client.lock("/locks/app/count", wait=60) as lock:
        old = lock.get("/app/counter")
        lock.put("/app/counter", str(int(old.value) + 1 if old else 1))  # fenced


@signals.worker_ready.connect
def register(sender: Any, **_: object) -> None:
    global registrar
    registrar = subprocess.Popen(
        [sys.executable, pathlib.Path(__file__).with_name("registrar.py"), str(os.getpid()),
         "/app/services/workers/" + sender.hostname, "ready"], start_new_session=True)


@signals.worker_shutdown.connect
def unregister(**_: object) -> None:
    if registrar:
        registrar.terminate()
        registrar.wait()
