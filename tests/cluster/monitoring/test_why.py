#!/usr/bin/env tests/tools/python
"""kvctl why explains a lost lock from the diagnostic journals of all members."""

import json
import os
import re
import signal
import subprocess
import unittest

from tests.harness import kvctl, report
from tests.harness.cluster import Cluster, eventually, reference_etcd

STAGE = 2
NEEDS = ["servers"]

TTL_SECONDS = 2


class Holder:
    """A command under a lock, as cron runs it."""

    def __init__(self, members, name):
        self.members, self.name = members, name
        self.process = subprocess.Popen(
            kvctl.command(members, "lock", name, "--ttl", "%ds" % TTL_SECONDS, "--",
                          "sleep", "60"), stderr=subprocess.DEVNULL)
        eventually("%s is held" % name, self.holds)

    def holds(self):
        return " 1 holding" in kvctl.must(self.members, "lock", "show", self.name)

    def pause(self):
        os.kill(self.process.pid, signal.SIGSTOP)

    def close(self):
        self.process.kill()
        self.process.wait(10)


class Why(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("why").__enter__().start_and_wait()
        cls.members = cls.cluster.members

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def ask(self, name, code=0):
        done = kvctl.run(self.members[:1], "why", name)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout

    def lose(self, name):
        """Suspends the holder until its lock expires."""
        holder = Holder(self.members[:2], name)
        self.addCleanup(holder.close)
        holder.pause()
        eventually("%s is lost" % name, lambda: not holder.holds())

    def test_a_holder_that_was_stopped(self):
        self.lose("cron/report")
        told = self.ask("cron/report")
        self.assertRegex(told, r"^cron/report was lost at \d\d:\d\d:\d\d: .* on .* "
                               r"\(127\.0\.0\.1\) had not renewed its lease of 2 s for 2")
        self.assertIn("free now", told)

    def test_the_leader_was_killed_and_all_restarted(self):
        holder = Holder(self.members, "killed")
        self.addCleanup(holder.close)
        leader = self.cluster.leader()
        holder.pause()
        leader.kill()
        others = [member for member in self.members if member is not leader]
        eventually("the lock is lost", lambda: "free" in kvctl.must(
            others, "lock", "show", "killed"))
        for member in others:
            member.terminate()
        self.cluster.start()
        self.cluster.wait_ready()
        told = self.ask("killed")
        self.assertRegex(told, "leadership moved from %s to m" % leader.name)
        self.assertRegex(told, "could not reach %s" % leader.name)

    def test_a_paused_member_is_reported(self):
        follower = self.cluster.followers()[0]
        holder = Holder([member for member in self.members if member is not follower], "slept")
        self.addCleanup(holder.close)
        follower.pause()
        holder.pause()
        eventually("it is lost", lambda: "free" in kvctl.must(
            self.cluster.running(), "lock", "show", "slept"))
        follower.resume()
        eventually("the cause is reported", lambda: re.search(
            "%s or its host was paused for" % follower.name, self.ask("slept")))

    def test_forced_and_voluntary_releases(self):
        holder = Holder(self.members, "forced")
        self.addCleanup(holder.close)
        held = json.loads(kvctl.must(self.members, "why", "forced", "-w", "json"))["held"]
        self.assertGreater(held["since_ms"], 0)
        kvctl.must(self.members, "lock", "release", "forced", "--token", str(held["token"]),
                   "--reason", "burnt\x1b[31m down", "--yes")
        told = self.ask("forced")
        self.assertIn(r'; reason: "burnt\x1b[31m down"', told)
        self.assertIn("force-released the lock", told)
        kvctl.must(self.members, "lock", "calm", "--", "true")
        self.assertRegex(self.ask("calm", code=4), "is free: .* released it at")

    def test_a_key_whose_lease_expired(self):
        lease = kvctl.must(self.members, "lease", "grant", "2").split()[1]
        kvctl.must(self.members, "put", "/services/a", "there", "--lease", lease)
        self.assertIn("/services/a exists", self.ask("/services/a"))
        eventually("it is gone", lambda: not kvctl.must(self.members, "get", "/services/a"))
        self.assertRegex(self.ask("/services/a"), r"was lost at .* had not renewed its lease")

    def test_nothing_is_known(self):
        self.assertIn("the diagnostic journal goes back to", self.ask("never/heard/of", code=4))


class WhyOfEtcd(unittest.TestCase):
    """Debian's etcd has no diagnostic journal, but the holder is still reported."""

    def test_the_holder(self):
        with Cluster("why-etcd", size=1, server=reference_etcd()) as cluster:
            cluster.start_and_wait()
            member = cluster.members[0]
            with subprocess.Popen(["etcdctl", "--endpoints", member.endpoint, "lock", "theirs",
                                   "sleep", "60"], env=dict(os.environ, ETCDCTL_API="3")) as lock:
                eventually("it is held", lambda: kvctl.must([member], "get", "theirs/",
                                                            "--prefix"))
                done = kvctl.run([member], "why", "theirs")
                lock.kill()
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertIn("theirs is held by", done.stdout)
            self.assertIn("no diagnostic journal: the server does not keep one", done.stderr)


if __name__ == "__main__":
    report.main()
