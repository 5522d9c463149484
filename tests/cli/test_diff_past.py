#!/usr/bin/env tests/tools/python
"""kvctl diff --rev and --at date the first side only."""

import json
import time

from tests.harness import cli as kvctl
from tests.harness.cli import ARGUMENTS, BASE, CONDITION, ERROR
from tests.harness.cli_keys import Case

STAGE = 2
NEEDS = ["servers"]


class Past(Case):
    def changes(self, *args):
        done = kvctl.run(["diff", *args, "-w", "json"])
        self.assertEqual(done.returncode, CONDITION, done.stderr)
        return {one["path"]: one["diff"].splitlines()[3:]
                for one in json.loads(done.stdout)["differences"]}

    def test_the_second_side_is_current(self):
        self.store({b"a/port": b"80\n", b"a/gone": b"1\n"})
        past = ("--rev", str(self.revision()))
        self.store({b"a/port": b"81\n", b"a/new": b"2\n", b"b/port": b"82\n"})
        self.out("del", BASE + "/a/gone")
        self.assertEqual(self.changes(BASE + "/a", *past),
                         {"port": ["-80", "+81"], "gone": ["-1"], "new": ["+2"]})
        self.assertEqual(self.changes(BASE + "/a", BASE + "/b", *past)["port"], ["-80", "+82"])
        self.write("a.json", b'{"port": "83\\n"}')
        self.assertEqual(self.changes(BASE + "/a", "--file", self.path("a.json"), *past)["port"],
                         ["-80", "+83"])
        self.assertEqual(self.out("diff", BASE, "--rev", str(self.revision())), b"")

    def test_the_source_cluster_resolves_the_time(self):
        source = self.start_server()
        kvctl.server.add_context("source", source)
        for number in range(50):
            source.member.client.put(BASE.encode() + b"/k", b"%d\n" % number)
        time.sleep(0.1)
        moment = "@%d" % (time.time() * 1000)
        time.sleep(0.1)
        source.member.client.put(BASE.encode() + b"/k", b"later\n")
        self.store({b"k": b"here\n"})
        self.assertEqual(self.changes(BASE, "--from-context", "source", "--at", moment),
                         {"k": ["-49", "+here"]})

    def test_a_prefix_with_releases_gets_one_warning(self):
        self.write("conf/f", b"1\n")
        before = self.revision()
        self.out("import", self.path("conf"), "--prefix", BASE, "--release")
        for revision in (before, self.revision()):
            done = kvctl.run(["diff", BASE, "--rev", str(revision)])
            self.assertEqual(done.stderr.count(b"has releases"), 1, done.stderr)

    def test_unavailable_history_is_an_error(self):
        self.store({b"k": b"1"})
        self.store({b"k": b"2"})
        now = self.revision()
        self.out("compaction", str(now))
        self.fails(ERROR, "compacted", "diff", BASE, "--rev", str(now - 1))
        self.fails(ERROR, "future", "diff", BASE, "--rev", str(now + 100))
        self.fails(ERROR, "does not reach back", "diff", BASE, "--at", "2h")
        self.fails(ARGUMENTS, "at least 1", "diff", BASE, "--rev", "-1")
        self.fails(ARGUMENTS, "mutually exclusive", "diff", BASE, "--rev", "1", "--at", "2h")


if __name__ == "__main__":
    kvctl.main(own_server=True)
