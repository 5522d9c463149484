"""Tests these examples against a real member. With the package and kvd installed, run: pytest"""

import os
import pathlib
import signal
import subprocess
import sys

import pytest

SECONDS = 60


@pytest.fixture
def start(kvd_member):
    """Starts an example, whose Client.from_context() finds the test's member."""
    processes = []

    def start(name, *arguments):
        processes.append(subprocess.Popen(
            [sys.executable, pathlib.Path(__file__).with_name(name), *arguments]))
        return processes[-1]

    yield start
    for process in processes:
        process.kill()
        process.wait()


def test_the_worker_takes_over_from_a_leader_that_resigns(kvd_client, start):
    runs = kvd_client.watch("/app/last-run")
    with kvd_client.campaign("/locks/app/scheduler", "first"):
        candidates = kvd_client.watch("/locks/app/scheduler/", prefix=True)
        start("worker.py", "second")
        assert candidates.next(SECONDS).kv.value == b"second"
        assert kvd_client.get("/app/last-run") is None
    assert runs.next(SECONDS).kv.value.startswith(b"second ")


def test_the_registrar_holds_its_key_until_it_is_stopped(kvd_client, start):
    changes = kvd_client.watch("/app/services/a")
    registrar = start("registrar.py", str(os.getpid()), "/app/services/a", "ready")
    assert changes.next(SECONDS).kv.value == b"ready"
    registrar.send_signal(signal.SIGTERM)
    assert registrar.wait(SECONDS) == 0
    assert kvd_client.get("/app/services/a") is None
