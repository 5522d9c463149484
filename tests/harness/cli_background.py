"""The base of the tests of kvctl commands that run in the background."""

import os
import unittest

from tests.harness import cli as kvctl
from tests.harness.cli import OK, run
from tests.harness.cluster import eventually
from tests.harness.process import Running

BASE = "/test-watch"
LIMIT = 30  # seconds for anything that is waited for


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = kvctl.prepare(self, BASE)
        self.client = kvctl.server.member.client
        self.running = []

    def tearDown(self):
        for running in self.running:
            running.stop()

    def start(self, *args, program=kvctl.KVCTL):
        cluster = [] if program == kvctl.KVCTL else ["--endpoints", kvctl.ENDPOINTS]
        running = Running([program, *cluster, *args], drain_seconds=2,
                          env={**kvctl.clean_environment(), "ETCDCTL_API": "3"})
        self.running.append(running)
        return running

    def path(self, name):
        return os.path.join(self.folder, name)

    def read(self, name):
        with open(self.path(name)) as f:
            return f.read()

    def write(self, name, text=""):
        os.makedirs(os.path.dirname(self.path(name)), exist_ok=True)
        with open(self.path(name), "w") as f:
            f.write(text)

    def expect(self, code, *args, **kwargs):
        result = run(args, **kwargs)
        self.assertEqual(result.returncode, code, (args, result.stdout[:500], result.stderr))
        return result

    def out(self, *args, **kwargs):
        return self.expect(OK, *args, **kwargs).stdout.decode()

    def fails(self, code, text, *args, **kwargs):
        self.assertIn(text, self.expect(code, *args, **kwargs).stderr.decode())

    def put(self, key, value="v"):
        """The revision of the put."""
        return self.client.put((BASE + key).encode(), value.encode())

    def await_keys(self, prefix, count):
        """The holders and waiters of a lock or an election have one key each."""
        eventually("%s has %d keys" % (prefix, count),
                   lambda: self.client.prefix(prefix.encode()).count == count)

    def pid(self):
        """Of the program that script() made."""
        with open(self.path("pid")) as f:
            return int(f.read())

    def alive(self, pid=None):
        """Whether that program, or the given process, still runs."""
        try:
            with open("/proc/%d/stat" % (pid or self.pid())) as f:
                return f.read().split(")")[-1].split()[0] != "Z"
        except (FileNotFoundError, ProcessLookupError):
            return False

    def script(self, text):
        """A shell that notes its id in the file pid."""
        return ["sh", "-c", "echo $$ > %s; %s" % (self.path("pid"), text)]
