"""The base of the suites that run kvctl against one shared cluster; see cli_servers.py.

Environment:
  KVCTL           the binary; default build/kvctl
  SERVER          the server binary to start on loopback (kvd or etcd); default build/kvd
  KVD_ENDPOINTS   a running cluster to use instead; the tests overwrite keys under /test-kvctl/
"""

import contextlib
import filecmp
import functools
import json
import os
import shutil
import subprocess
import tempfile
import unittest
from typing import Iterator, Optional

from tests.harness import report
from tests.harness.cli_servers import (Fixture, ManualServer, manual_reason, start_server,
                                       write_context)
from tests.harness.client import prefix_end
from tests.harness.cluster import ROOT

KVCTL = os.environ.get("KVCTL", os.path.join(ROOT, "build", "kvctl"))
ENDPOINTS = os.environ.get("KVD_ENDPOINTS", "")
ETCDCTL = shutil.which("etcdctl")
BASE = "/test-kvctl"
TIMEOUT = 60

OK, ERROR, CONNECTION, INPUT, CONDITION, OUTCOME, ARGUMENTS = 0, 1, 2, 3, 4, 5, 128


server: Optional[Fixture] = None  # of the running test; None with KVD_ENDPOINTS
contexts_file = ""
cleanup = contextlib.ExitStack()  # runs after the last test


@contextlib.contextmanager
def using(other: Fixture) -> Iterator[Fixture]:
    """Makes it the cluster of run() and of the other helpers."""
    global server, ENDPOINTS, contexts_file
    before = server, ENDPOINTS, contexts_file
    server, ENDPOINTS, contexts_file = other, other.endpoint, other.contexts_file
    try:
        yield other
    finally:
        server, ENDPOINTS, contexts_file = before


@functools.cache
def manual_server() -> Fixture:
    """The one that the tests with @manual share."""
    return cleanup.enter_context(ManualServer())


def prepare(test: unittest.TestCase, prefix: str) -> str:
    """Selects the test's cluster and empties the prefix. Returns a scratch directory."""
    if server is None:
        run(["del", "--prefix", prefix])
    else:
        if manual_reason(test):
            test.enterContext(using(manual_server()))
        server.member.client.delete(prefix.encode(), prefix_end(prefix.encode()))
    return test.enterContext(tempfile.TemporaryDirectory(prefix="kvctl-files-"))


def clean_environment():
    """The current context is the only setting for kvctl."""
    kept = {k: v for k, v in os.environ.items() if not k.startswith(("KVCTL_", "ETCDCTL_"))}
    return dict(kept, KVCTL_CONTEXTS_FILE=contexts_file)


def credentials():
    """The options that a client without the context needs, besides --endpoints."""
    return server.credentials() if server else []


def author():
    """Of the changes that run() makes."""
    return (server or ManualServer).author


def run(args, stdin=b"", endpoints=None, env=None):
    """Runs kvctl; bytes in and out. With `endpoints`, even if empty, it has no context."""
    if isinstance(stdin, str):
        stdin = stdin.encode()
    environment = clean_environment()
    if endpoints is not None:
        environment["KVCTL_CONTEXTS_FILE"] = os.path.join(ROOT, "build", "no-contexts.json")
    command = [KVCTL] + (["--endpoints", endpoints] if endpoints else []) + list(args)
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          timeout=TIMEOUT, env={**environment, **(env or {})})


def revision():
    if server is None:
        return int(json.loads(run(["get", BASE, "-w", "json"]).stdout)["header"]["revision"])
    return int(server.member.client.range(BASE.encode()).header.revision)


def etcdctl(args, stdin=b""):
    return subprocess.run([ETCDCTL, "--endpoints", ENDPOINTS, *credentials(), *args], input=stdin,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=TIMEOUT,
                          env={**clean_environment(), "ETCDCTL_API": "3"})


def compare_folders(left, right):
    """Differences between two trees; empty folders do not count."""
    def files(top):
        return sorted(os.path.relpath(os.path.join(d, f), top)
                      for d, _, names in os.walk(top) for f in names)
    if files(left) != files(right):
        return sorted(set(files(left)) ^ set(files(right)))
    return [f for f in files(left) if not filecmp.cmp(os.path.join(left, f),
                                                      os.path.join(right, f), shallow=False)]


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = prepare(self, BASE)

    def start_server(self, options=None, manual_because=""):
        """Another cluster, for this test only."""
        other = start_server(options, manual_because=manual_because)
        self.addCleanup(other.close)
        return other

    def expect(self, code, *args, **kwargs):
        """The result of a run that must end with this code; stdout as bytes."""
        result = run(args, **kwargs)
        self.assertEqual(result.returncode, code, (args, result.stdout[:500], result.stderr))
        if code != OK:
            self.assertIn(b"Error: ", result.stderr)
        return result

    def out(self, *args, **kwargs):
        return self.expect(OK, *args, **kwargs).stdout

    def fails(self, code, text, *args, **kwargs):
        self.assertIn(text, self.expect(code, *args, **kwargs).stderr.decode())

    def write(self, path, content=b""):
        full = os.path.join(self.folder, path)
        os.makedirs(os.path.dirname(full), exist_ok=True)
        with open(full, "wb") as f:
            f.write(content)

    def path(self, name):
        return os.path.join(self.folder, name)


def main(own_server: bool = False) -> None:
    """Runs the tests of the calling program. `own_server` ignores KVD_ENDPOINTS."""
    global contexts_file
    if not os.access(KVCTL, os.X_OK):
        raise SystemExit("no kvctl at %s; build it, or set KVCTL" % KVCTL)
    try:
        if own_server or not ENDPOINTS:
            cleanup.enter_context(using(cleanup.enter_context(start_server())))
        else:
            contexts_file = cleanup.enter_context(tempfile.TemporaryDirectory()) + "/contexts.json"
            write_context(contexts_file, ENDPOINTS)
            cleanup.callback(run, ["del", "--prefix", BASE])
        report.main()
    finally:
        cleanup.close()
