"""What all scenarios share: the manual's commands, the record of writes, and the test machine.

The invariant: after every procedure, the cluster has the expected healthy members and every
acknowledged write. With KEEP set, the machine keeps running, and the next run reuses it.
"""

import os
import re
import signal
import unittest

from tests.engines import images, machine
from tests.harness import ROOT, report
from tests.harness.cluster import poll

THREE = ("kvd-0", "kvd-1", "kvd-2")
MANAGED, MANUAL = "containers.md", "containers-external-ca.md"
REFERENCE = "containers-reference.md"  # counts as a part of MANAGED
IMAGES = {"registry.example.com/kvd:1": "kvd:current", "registry.example.com/kvd:2": "kvd:next"}


def blocks(page, heading, language="sh"):
    """The code blocks between this heading and the next one of any level."""
    text = ""
    for name in (page, REFERENCE) if page == MANAGED else (page,):
        with open(os.path.join(ROOT, "docs", name), encoding="utf-8") as file:
            text += file.read()
    (section,) = re.findall(r"^#+ %s\n(.*?)(?=^#+ |\Z)" % heading, text, re.MULTILINE | re.DOTALL)
    for example, image in IMAGES.items():
        section = section.replace(example, image)
    return re.findall(r"^```%s\n(.*?)^```$" % language, section, re.MULTILINE | re.DOTALL)


class Scenario(unittest.TestCase):
    """A subclass supplies the engine: its directory, other_engine (a pattern that matches the
    other one's commands), containers(), log(), lose(), and client() for an application's shell."""

    page = MANAGED
    directory = other_engine = None

    def setUp(self):
        self.keys = []

    def script(self, commands):
        (function,) = self.steps("Run commands in a member", MANAGED)
        return "cd %s\n%s%s" % (self.directory, function, commands)

    def must(self, commands):
        return machine.must(self.script(commands))

    def refused(self, commands, text):
        ended = machine.run(self.script(commands))
        self.assertEqual(ended.returncode, 1, ended)
        self.assertIn(text, ended.stderr)

    def wait(self, what, condition):
        try:
            return poll(what, condition, machine.SECONDS, 2)
        except AssertionError as error:
            logs = ["%s:\n%s" % (name, self.log(name)[-2000:]) for name in self.containers()]
            raise AssertionError("\n".join([str(error), *logs])) from None

    def steps(self, heading, page=None):
        found = [block for block in blocks(page or self.page, heading)
                 if not re.search(self.other_engine, block)]
        self.assertTrue(found, heading)
        return found

    def perform(self, *steps):
        """Like an operator, waits after each step until the containers run."""
        for step in steps:
            self.must(step)
            self.await_running()

    def follow(self, heading, page=None):
        self.perform(*self.steps(heading, page))

    def await_running(self):
        self.wait("the containers run",
                  lambda: all(one.is_running for one in self.containers().values()))

    def await_ready(self, *names):
        self.wait("these are ready: %s" % (names,), lambda: set(names) == {
            name for name, one in self.containers().items() if one.is_ready})

    def await_log(self, text, *names):
        for name in names:
            self.wait("%s logs %s" % (name, text), lambda name=name: text in self.log(name))

    def await_waiting(self, text, *names):
        """They name the remedy, and are live but not ready."""
        self.await_log(text, *names)
        for name in names:
            self.assertEqual(self.must(
                "on %s curl -s -o /dev/null -o /dev/null -w '%%{http_code} ' "
                "127.0.0.1:2381/livez 127.0.0.1:2381/readyz" % name), "200 503 ", name)

    def read_keys(self):
        return self.client("kvctl get /app/k --prefix --keys-only").split()

    def members(self):
        return self.client("kvctl member list")

    def await_members(self, *names):
        self.await_ready(*names)
        self.wait("the members are %s" % (names,), lambda: sorted(names) == sorted(
            line.split(", ")[2] for line in self.members().splitlines()))

    def check(self, *names):
        self.await_members(*(names or THREE))
        self.keys.append("/app/k%03d" % len(self.keys))
        self.wait("a write is accepted", lambda: self.client("kvctl put %s v" % self.keys[-1]))
        self.assertEqual(self.wait("a read is answered", self.read_keys), self.keys)


def main(start_engine=None):
    obstacle = machine.obstacle()
    if obstacle:
        print("skipped: %s\n0 passed, 0 failed, 1 skipped" % obstacle)
        return
    keep = os.environ.get("KEEP")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # the machine would outlive us
    try:
        if not (keep and machine.is_running()):
            machine.start()
        images.install()
        if start_engine:
            start_engine()
        report.main()
    finally:
        if not keep:
            machine.stop()
