"""pytest fixtures that give a test its own empty kvd member, on a private Unix socket.

pytest loads this plugin wherever the package is installed. It is separate from kvd so that other
tests do not import gRPC, which must not precede gevent's patching, for example.
"""

import contextlib
import dataclasses
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile
import time
from typing import TYPE_CHECKING, Iterator

import pytest

if TYPE_CHECKING:
    import kvd

_START_SECONDS = 60
_POLL_SECONDS = 0.005
# Its input ends without a line only if pytest has died.
_WATCHDOG = 'read -r line || { kill -KILL "$1"; command -p rm -rf "$2"; }'


@dataclasses.dataclass(frozen=True)
class Member:
    endpoint: str
    """For kvd.Client, kvctl and etcd clients: unix://PATH."""

    pid: int
    """Send it SIGSTOP and SIGCONT to test an outage."""


def _is_ready(path: pathlib.Path) -> bool:
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(_START_SECONDS)
        connection.connect(str(path))
        connection.sendall(b"GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n")
        return connection.recv(4096).startswith(b"HTTP/1.1 200")
    return False


def _start(directory: pathlib.Path, cleanup: contextlib.ExitStack) -> Member:
    program = shutil.which("kvd")
    if program is None:
        pytest.fail("the server kvd is not in PATH; install it, or add its directory to PATH",
                    pytrace=False)
    path, log = directory / "client.sock", directory / "log"
    with log.open("wb") as output:
        process = cleanup.enter_context(subprocess.Popen(
            [program, "--data-dir", directory / "data", "--listen-client-urls", f"unix://{path}",
             "--listen-peer-urls", f"unix://{directory}/peer.sock", "--log-format", "console"],
            env={name: value for name, value in os.environ.items()
                 if not name.startswith(("KVD_", "ETCD_", "NOTIFY_SOCKET"))},
            stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True))
        cleanup.callback(process.kill)
        watchdog = subprocess.Popen(
            ["/bin/sh", "-c", _WATCHDOG, "sh", str(process.pid), directory],
            stdin=subprocess.PIPE, stdout=output, stderr=output, start_new_session=True)
        cleanup.callback(watchdog.communicate, b"\n")
    deadline = time.monotonic() + _START_SECONDS
    while not _is_ready(path):
        if process.poll() is not None or time.monotonic() > deadline:
            pytest.fail(f"{program} did not start:\n{log.read_text(errors='replace')}",
                        pytrace=False)
        time.sleep(_POLL_SECONDS)
    return Member(f"unix://{path}", process.pid)


@pytest.fixture
def kvd_member() -> Iterator[Member]:
    """An empty kvd member without TLS or authentication. During the test it is the only stored
    context, so Client.from_context() and kvctl use it, also in subprocesses."""
    # A socket's path must be short, and valid in a URL.
    parent = None if re.fullmatch(r"[\w/.-]{1,64}", tempfile.gettempdir(), re.ASCII) else "/tmp"
    with tempfile.TemporaryDirectory(prefix="kvd-", dir=parent) as directory, \
            contextlib.ExitStack() as cleanup:
        member = _start(pathlib.Path(directory), cleanup)
        contexts = pathlib.Path(directory, "contexts.json")
        contexts.touch(0o600)
        contexts.write_text(json.dumps(
            {"current": "test", "contexts": {"test": {"endpoints": member.endpoint}}}))
        monkeypatch = cleanup.enter_context(pytest.MonkeyPatch.context())  # a test may undo its own
        for name in list(os.environ):
            if name.startswith(("KVCTL_", "ETCDCTL_")):
                monkeypatch.delenv(name)
        monkeypatch.setenv("KVCTL_CONTEXTS_FILE", str(contexts))
        yield member


@pytest.fixture
def kvd_client(kvd_member: Member) -> Iterator["kvd.Client"]:
    """A blocking client of kvd_member."""
    import kvd
    with kvd.Client(kvd_member.endpoint) as client:
        yield client
