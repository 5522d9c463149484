"""A running kvctl console, and HTTP requests to it."""

import http.client
import json
import pathlib
import re
import signal
import subprocess
import tempfile
from typing import Any, Optional

from tests.harness.cluster import WRAPPER
from tests.harness.kvctl import KVCTL
from tests.harness.managed import ManagedCluster, User

SECONDS = 30
SECRET_HEADER = "Kvd-Console-Secret"
Headers = dict[str, Optional[str]]


def limited_user(cluster: ManagedCluster, name: str) -> User:
    """Logs in a new user who may read and write /app/."""
    user = cluster.login(name)
    cluster.kvctl("role", "add", name)
    cluster.kvctl("role", "grant-permission", name, "readwrite", "/app/", "--prefix")
    cluster.kvctl("user", "grant-role", name, name)
    cluster.wait_ready()
    return user


def publish(user: User, prefix: str, release: str, files: dict[str, str], *options: str) -> None:
    """Imports a release. A file with the name "secret" is private."""
    with tempfile.TemporaryDirectory(dir=user.dir) as directory:
        for name, content in files.items():
            path = pathlib.Path(directory, name)
            path.write_text(content, encoding="utf-8")
            path.chmod(0o600 if name == "secret" else 0o644)
        user.kvctl("import", directory, "--prefix", prefix, "--release-id", release, *options)


class LocalConsole:
    def __init__(self, environment: dict[str, str], *options: str, **variables: str) -> None:
        self.process = subprocess.Popen(
            [*WRAPPER, KVCTL, "console", *options], text=True, stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env={**environment, "BROWSER": "", "DISPLAY": "", "WAYLAND_DISPLAY": "", **variables})
        assert self.process.stdout
        self.url = self.process.stdout.readline().strip()
        found = re.fullmatch(r"http://127\.0\.0\.1:(\d+)/ui/#secret=([0-9a-f]{32})", self.url)
        assert found, (self.url, self.process.communicate(timeout=SECONDS))
        self.port, self.secret = int(found[1]), found[2]
        self.client_url = "http://127.0.0.1:%d" % self.port
        self.connections: list[http.client.HTTPConnection] = []

    def __enter__(self) -> "LocalConsole":
        return self

    def __exit__(self, *_: Any) -> None:
        """Ctrl-C must end it although connections are open."""
        self.process.send_signal(signal.SIGINT)
        errors = self.process.communicate(timeout=SECONDS)[1]
        for connection in self.connections:
            connection.close()
        assert self.process.returncode == 0, (self.process.returncode, errors)

    def request(self, method: str, path: str, body: str = "",
                headers: Optional[Headers] = None) -> http.client.HTTPResponse:
        """A header whose value is None is omitted."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=SECONDS)
        self.connections.append(connection)
        connection.putrequest(method, path, skip_host=True)
        usual: Headers = {"Host": "127.0.0.1:%d" % self.port, SECRET_HEADER: self.secret,
                          "Content-Length": str(len(body)), "Connection": "close"}
        for name, value in {**usual, **(headers or {})}.items():
            if value is not None:
                connection.putheader(name, value)
        connection.endheaders(body.encode())
        return connection.getresponse()

    def call(self, path: str, body: Any = None,
             headers: Optional[Headers] = None) -> tuple[int, Any]:
        """The status, and the JSON or text."""
        with self.request("POST", "/v3/" + path, json.dumps(body or {}), headers) as reply:
            text = reply.read().decode()
            is_json = reply.headers["Content-Type"] == "application/json"
            return reply.status, json.loads(text) if is_json else text
