#!/usr/bin/env tests/tools/python
"""Floods of all kinds (floods.py) on a member with an honest client (victim.py): the client is
hardly slower, memory stays bounded and comes back, and who is plainly hostile is shown the door.

FLOOD_SECONDS is the length of each; FLOOD names some of them, by a part of their names.
"""

import json
import os
import subprocess
import sys
import time
import unittest

from tests.harness import floods, ports, report, secure, timing
from tests.harness.api import Api
from tests.harness.cluster import WRAPPER, Cluster, eventually, is_kvd

STAGE = 3
NEEDS = ["servers"]

HARNESS = os.path.dirname(floods.__file__)
SECONDS = float(os.environ.get("FLOOD_SECONDS", "0.2"))
CHOSEN = os.environ.get("FLOOD", "")
CALM_SECONDS = 0.1 + SECONDS / 10  # before each
SLOWER = 3        # times the slowest percent of calls may take ...
# ... or so long: that much a busy machine does by itself, the more so to few calls.
HARMLESS_MS = {"read": 25, "write": 100} if SECONDS >= 1 else {"read": 100, "write": 500}
OUTLIERS = 2      # calls that do not count where a percent would be fewer
BORNE_SECONDS = 1  # until a hostile connection is ended
GROWTH_KIB = 80 * 1024  # 60 to 67 MiB for large replies that nobody takes
SETTLED_KIB = 24 * 1024  # what the allocator may keep of it
SETTLING_SECONDS = 60


def come_first():
    """What is measured is the member, not how busy the machine is: this test, the member and its
    client go before all others, where that is allowed. Sessions have a priority, too."""
    try:
        os.setpriority(os.PRIO_PROCESS, 0, -15)
        with open("/proc/self/autogroup", "w", encoding="ascii") as group:
            group.write("-15")
    except OSError:
        pass


def slowest(calls):
    """How long the slowest percent takes at least."""
    times = sorted(calls)
    outliers = min(OUTLIERS, len(times) // 10)
    return times[min(int(len(times) * 0.99), len(times) - 1 - outliers)] if times else 0


class Outcome:
    """Of one flood."""

    def __init__(self, name, hostile):
        self.name = name
        self.hostile = hostile
        self.began = self.ended = 0.0
        self.growth_kib = 0
        self.settling = 0.0  # seconds
        self.said = None     # by the attacker

    def felt_by(self, call):
        began, took_ms = call[:2]
        return began <= self.ended and began + took_ms / 1000 >= self.began


class Victim:
    def __init__(self, folder, member, token):
        self.path = os.path.join(folder, "victim")
        with open(self.path, "w", encoding="ascii") as calls:
            self.process = helper("victim.py", member.client_port, token, stdout=calls)

    def calls(self):
        """When each began, how many ms it took, its kind and its end."""
        with open(self.path, encoding="ascii") as calls:
            for line in calls:
                if line.endswith("\n"):
                    ended, took, kind, end = line.split()
                    yield float(ended) - float(took) / 1000, float(took), kind, end


def helper(script, *arguments, **options):
    return subprocess.Popen(
        WRAPPER + [sys.executable, os.path.join(HARNESS, script), *map(str, arguments)],
        text=True, **options)


@unittest.skipUnless(is_kvd(), "the bounds are kvd's")
class Floods(unittest.TestCase):
    def setUp(self):
        come_first()
        self.cluster = Cluster("floods", size=1)
        self.addCleanup(self.cluster.close)
        self.member = self.cluster.members[0]
        self.tls_port = ports.take()
        self.cluster.extra = self.with_tls(os.path.join(self.cluster.folder, "pki"))
        self.cluster.start_and_wait()
        self.token = self.furnish()
        self.victim = Victim(self.cluster.folder, self.member, self.token)
        self.addCleanup(self.victim.process.kill)
        self.attacker = helper("floods.py", self.member.client_port, self.tls_port, self.token,
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                               start_new_session=True)
        self.addCleanup(self.attacker.kill)
        eventually("the honest client is served", lambda: len(list(self.victim.calls())) > 100)

    def with_tls(self, pki):
        secure.cert("init", pki, "--members", self.member.name)
        own = os.path.join(pki, self.member.name)
        urls = "%s,https://127.0.0.1:%d" % (self.member.client_url, self.tls_port)
        return {"--listen-client-urls": urls, "--cert-file": own + ".crt",
                "--key-file": own + ".key"}

    def furnish(self):
        """What the floods are about, and users; returns a token of root."""
        with Api(self.member.endpoint) as api:
            for number in range(12):
                api.call("etcdserverpb.KV/Put", key=b"large/%d" % number, value=b"v" * (1 << 20))
            api.call("etcdserverpb.Lease/LeaseGrant", ID=floods.LEASE, TTL=3600)
            api.call("etcdserverpb.Auth/UserAdd", name="root", password="right")
            api.call("etcdserverpb.Auth/UserGrantRole", user="root", role="root")
            api.call("etcdserverpb.Auth/AuthEnable")
            return api.call("etcdserverpb.Auth/Authenticate", name="root", password="right").token

    def test_who_floods_a_member_harms_nobody_else(self):
        outcomes = [self.flood(Outcome(name, hostile)) for name, hostile, _ in floods.FLOODS
                    if CHOSEN in name]
        time.sleep(CALM_SECONDS)
        calls = list(self.victim.calls())
        calm = [call for call in calls if not any(one.felt_by(call) for one in outcomes)]
        self.assertEqual([call for call in calls if call[3] != "ok"], [])
        for outcome in outcomes:
            with self.subTest(outcome.name):
                self.judge(outcome, calm, [call for call in calls if outcome.felt_by(call)])

    def flood(self, outcome):
        before = self.memory_kib()
        time.sleep(CALM_SECONDS)
        outcome.began = time.monotonic()
        self.tell("%g %s" % (SECONDS, outcome.name))
        while time.monotonic() < outcome.began + SECONDS:
            outcome.growth_kib = max(outcome.growth_kib, self.memory_kib() - before)
            time.sleep(0.01)
        outcome.said = json.loads(self.attacker.stdout.readline())
        outcome.growth_kib = max(outcome.growth_kib, self.memory_kib() - before)
        outcome.ended = time.monotonic()
        self.tell("enough")
        eventually("the memory of %s is given back" % outcome.name,
                   lambda: self.memory_kib() < before + SETTLED_KIB, SETTLING_SECONDS)
        outcome.settling = time.monotonic() - outcome.ended
        self.assertTrue(self.member.running(), self.member.log_tail())
        self.assertIsNone(self.victim.process.poll(), "the honest client has lost its connection")
        return outcome

    def tell(self, line):
        self.attacker.stdin.write(line + "\n")
        self.attacker.stdin.flush()

    def memory_kib(self):
        """Its own, without pages of files."""
        with open("/proc/%d/status" % self.member.process.pid, encoding="ascii") as status:
            return next(int(line.split()[1]) for line in status if line.startswith("RssAnon:"))

    def judge(self, outcome, calm, flooded):
        line = "%-58s" % outcome.name
        late = []
        for kind, harmless_ms in HARMLESS_MS.items():
            usual = slowest(call[1] for call in calm if call[2] == kind)
            now = slowest(call[1] for call in flooded if call[2] == kind)
            line += " %s %5.1f -> %5.1f ms," % (kind, usual, now)
            if now > max(SLOWER * usual, harmless_ms):
                late.append(kind)
        print("%s %+4d MiB, settled after %4.1f s; %5d connections, borne %.2f s" % (
            line, outcome.growth_kib / 1024, outcome.settling, outcome.said["connections"],
            outcome.said["borne"]), flush=True)
        if timing.ENFORCED:
            self.assertEqual(late, [], line)
        self.assertLess(outcome.growth_kib, GROWTH_KIB)
        if outcome.hostile:
            self.assertGreater(outcome.said["ended"], 0, "it is plainly hostile")
            timing.limit("closing a hostile connection", outcome.said["borne"], BORNE_SECONDS)


if __name__ == "__main__":
    report.main()
