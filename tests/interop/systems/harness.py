"""Shared parts of the suites that run other projects' systems on kvd.

A suite fetches its programs, then restarts in a network namespace that has only a loopback device,
so that no system can reach another host. The store has three members with mutual TLS and
authentication, and the system's user may access only its own prefix.
"""

import http.client
import json
import os
import subprocess
import sys
import threading
import time
import unittest
from typing import Any, Callable, Optional

from tests.harness import ports, report
from tests.harness.cluster import WRAPPER, Member, eventually
from tests.harness.secure import SecureCluster, cert

HERE = os.path.dirname(os.path.abspath(__file__))
SECONDS = 120
PASSWORD = "secret"
PROGRAMS = "INTEROP_PROGRAMS"  # set in the namespace: the directory of the fetched programs


def program(name: str) -> str:
    return os.path.join(os.environ[PROGRAMS], name)


def main(fetch: Callable[[], Optional[str]], tool: str) -> None:
    """Runs the calling script's tests. fetch returns None if the tool is not installed."""
    if PROGRAMS in os.environ:
        assert not subprocess.check_output(["ip", "-o", "link", "show", "up"]), \
            "not in a new network namespace"
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        subprocess.run(["mount", "-t", "tmpfs", "none", "/run"], check=True)  # hides syslog
        report.main()
    directory = fetch()
    if not directory:
        count = unittest.defaultTestLoader.loadTestsFromName("__main__").countTestCases()
        print("skipped: %s is not installed\n" % tool * count + "0 passed, 0 failed, %d skipped"
              % count)
        return
    variables = {name: value for name, value in os.environ.items()
                 if not name.lower().endswith("_proxy")}
    unshare = ["unshare", "--net", "--mount"] + (["--map-root-user"] if os.geteuid() else [])
    os.execvpe("unshare", [*unshare, sys.executable, *sys.argv], {**variables, PROGRAMS: directory})


class Store(SecureCluster):
    def open(self, test: unittest.TestCase, user: str, prefix: str) -> "Store":
        """Starts the members for the duration of a test. Issues a client certificate for the user,
        and one named "anonymous" that matches no user, so that only a password or token counts."""
        test.addCleanup(self.close)
        self.extra["--client-cert-auth"] = None
        self.start_and_wait()
        self.etcdctl("user", "add", "root", "--no-password")
        self.etcdctl("user", "grant-role", "root", "root")
        self.add_user(user, prefix)
        self.etcdctl("auth", "enable")
        for name in (user, "anonymous"):
            cert("client", self.pki, name)
        return self

    def add_user(self, user: str, prefix: str) -> None:
        self.etcdctl("role", "add", user)
        self.etcdctl("role", "grant-permission", user, "readwrite", prefix, "--prefix=true")
        self.etcdctl("user", "add", user + ":" + PASSWORD)
        self.etcdctl("user", "grant-role", user, user)

    def file(self, name: str) -> str:
        return os.path.join(self.pki, name)

    def urls(self) -> list[str]:
        return [member.client_url for member in self.members]

    def restart_dead(self) -> None:
        for member in self.members:
            if not member.running():
                self.start(member)
        self.wait_ready()

    def kill_leader(self) -> Member:
        """Restarts the previous victim first. Does not wait for the election."""
        self.restart_dead()
        leader = self.leader()
        leader.kill()
        return leader


class HttpError(Exception):
    def __init__(self, status: int, text: str) -> None:
        super().__init__("%d: %s" % (status, text[:300]))
        self.status = status


class Server:
    """One process of a system with an HTTPS API. Its files are beside the members' logs."""

    def __init__(self, test: unittest.TestCase, store: Store, name: str) -> None:
        self.store = store
        self.path = os.path.join(store.folder, name)
        self.port = ports.take()
        self.address = "127.0.0.1:%d" % self.port
        self.url = "https://" + self.address
        self.tls = store.members[0].trust()
        self.tls.set_alpn_protocols(["http/1.1"])
        self.process: Optional[subprocess.Popen] = None
        test.addCleanup(self.kill)

    def spawn(self, command: list[str], configuration: dict) -> None:
        """Appends the path of the configuration to the command. Omits the user's environment,
        which may hold settings for a real installation."""
        with open(self.path + ".json", "w", encoding="ascii") as file:
            json.dump(configuration, file)
        with open(self.path + ".log", "ab") as log:
            self.process = subprocess.Popen(
                [*WRAPPER, *command, self.path + ".json"], stdin=subprocess.DEVNULL, stdout=log,
                stderr=log, env={"PATH": os.defpath, "HOME": self.store.folder})

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def request(self, method: str, path: str, body: Optional[str] = None,
                headers: Optional[dict] = None) -> Any:
        connection = http.client.HTTPSConnection(self.address, context=self.tls, timeout=60)
        try:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            text = response.read().decode()
        finally:
            connection.close()
        if response.status >= 300:
            raise HttpError(response.status, text)
        return json.loads(text or "null")


class Load(threading.Thread):
    """Calls step(0), step(1) and so on, and records the numbers whose call succeeded. A request may
    fail during a fault; the test decides how soon progress must resume."""

    def __init__(self, test: unittest.TestCase, step: Callable[[int], None]) -> None:
        super().__init__(daemon=True)
        self.step = step
        self.acknowledged: list[int] = []
        self.error: Optional[Exception] = None
        self.stopped = threading.Event()
        test.addCleanup(self.stop)
        self.start()

    def run(self) -> None:
        number = 0
        while not self.stopped.wait(0.05):
            try:
                self.step(number)
                self.acknowledged.append(number)
            except (HttpError, OSError, http.client.HTTPException) as error:
                self.error = error
            number += 1

    def wait_progress(self, seconds: float = 0) -> None:
        """Waits for ten more successes, repeatedly until that many seconds have passed."""
        until = time.monotonic() + seconds
        while True:
            goal = len(self.acknowledged) + 10
            try:
                eventually("requests succeed", lambda: len(self.acknowledged) >= goal, SECONDS)
            except AssertionError as failure:
                raise failure from self.error
            if time.monotonic() >= until:
                return

    def stop(self) -> None:
        self.stopped.set()
        self.join()


def run_go_test(binary: str, name: str, store: Optional[Store] = None, **variables: str) -> None:
    """Runs one Go test, which must pass without a skip. harness_test.go is the other side."""
    if store:
        variables.update(ENDPOINTS=",".join(member.endpoint for member in store.members),
                         PKI=store.pki)
    output = ""
    with subprocess.Popen([*WRAPPER, program(binary), "-test.v", "-test.timeout=10m",
                           "-test.run=^%s$" % name], env={"PATH": os.defpath, **variables},
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True) as process:
        for line in process.stdout:
            output += line
            if line == "kill the leader\n":
                store.kill_leader()
                print("killed", file=process.stdin, flush=True)
    assert process.returncode == 0 and "--- PASS: %s " % name in output and \
        "--- SKIP" not in output, output
