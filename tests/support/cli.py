"""The base of the suites that run kvctl against one shared server.

Environment:
  KVCTL           the binary; default build/kvctl
  SERVER          the server binary to start on loopback (kvd or etcd); default build/kvd
  KVD_ENDPOINTS   a running cluster to use instead; the tests overwrite keys under /test-kvctl/
"""

import filecmp
import itertools
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from typing import Optional

import report
from cluster import ROOT, Cluster

KVCTL = os.environ.get("KVCTL", os.path.join(ROOT, "build", "kvctl"))
ENDPOINTS = os.environ.get("KVD_ENDPOINTS", "")
ETCDCTL = shutil.which("etcdctl")
BASE = "/test-kvctl"
TIMEOUT = 60

OK, ERROR, CONNECTION, INPUT, CONDITION, OUTCOME, ARGUMENTS = 0, 1, 2, 3, 4, 5, 128


class Server(Cluster):
    """A started cluster of one member."""

    numbers = itertools.count(1)

    def __init__(self, options: Optional[dict[str, str]] = None) -> None:
        program = os.path.splitext(os.path.basename(sys.argv[0]))[0]
        super().__init__("%s-%d" % (program, next(self.numbers)), size=1, options=options)
        self.member = self.start_and_wait().members[0]
        self.endpoint = self.member.endpoint


server: Optional[Server] = None  # None with KVD_ENDPOINTS


def clean_environment():
    kept = {k: v for k, v in os.environ.items() if not k.startswith(("KVCTL_", "ETCDCTL_"))}
    return dict(kept, KVCTL_CONTEXTS_FILE=os.path.join(ROOT, "build", "no-contexts.json"))


def run(args, stdin=b"", endpoints=None, env=None):
    """Runs kvctl; bytes in and out."""
    if isinstance(stdin, str):
        stdin = stdin.encode()
    endpoints = ENDPOINTS if endpoints is None else endpoints
    command = [KVCTL] + (["--endpoints", endpoints] if endpoints else []) + list(args)
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          timeout=TIMEOUT, env={**clean_environment(), **(env or {})})


def etcdctl(args, stdin=b""):
    return subprocess.run([ETCDCTL, "--endpoints", ENDPOINTS] + list(args), input=stdin,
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
        self.folder = tempfile.mkdtemp(prefix="kvctl-files-", dir=os.path.join(ROOT, "build"))
        run(["del", "--prefix", BASE])

    def tearDown(self):
        shutil.rmtree(self.folder)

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
    global server, ENDPOINTS
    if not os.access(KVCTL, os.X_OK):
        raise SystemExit("no kvctl at %s; build it, or set KVCTL" % KVCTL)
    if own_server or not ENDPOINTS:
        server = Server()
        ENDPOINTS = server.endpoint
    try:
        report.main()
    finally:
        if server is None:
            run(["del", "--prefix", BASE])
        else:
            server.close()
