#!/usr/bin/env tests/tools/python
"""Two clusters from kvd init with kvctl mirror --standby: at most one of them accepts writes and
grants locks to applications, and the lag is true whichever mirror runs."""

import math
import pathlib
import re
import shlex
import signal
import socket
import unittest
from typing import Callable

from tests.harness import kvctl, report
from tests.harness.cluster import Cluster, environment, eventually, is_kvd
from tests.harness.managed import SECONDS, ManagedCluster, ManagedMember, User
from tests.harness.process import Running
from tests.harness.secure import KVCTL

STAGE = 2
NEEDS = ["servers"]

FORTH = "--from-context", "a", "--context", "b"
BACK = "--from-context", "b", "--context", "a"
CUTOVER = b"_kvd/mirror/cutover/"
INTACT = b"_kvd/mirror/intact/"
STANDBY = "read-only because it is a standby"


def metric(text: str, name: str) -> float:
    found = re.search(r"^%s (\S+)$" % name, text, re.MULTILINE)
    assert found, "no metric " + name
    return float(found[1])


def lag_of(member: ManagedMember) -> float:
    return metric(member.page("/metrics"), "kvd_standby_seconds_behind")


@unittest.skipUnless(is_kvd(), "etcd has no standby state")
class TwoSites(unittest.TestCase):
    """The operator has the root contexts a and b, and the application's app-a and app-b."""

    def setUp(self) -> None:
        sizes = {"a": 1, "b": 3 if "failover" in self.id() else 1}
        self.sites = {name: self.enterContext(ManagedCluster("standby-" + name, size=size))
                      for name, size in sizes.items()}
        self.operator = self.sites["a"].new_user()
        for name, site in self.sites.items():
            site.backups = False
            self.must("login", site.start_and_wait().invite("--user", "root"), "--name", name)
        self.a, self.b = (site.members[0] for site in self.sites.values())
        for words in ("role add app", "role grant-permission app readwrite /app/ --prefix",
                      "user add app --no-password", "user grant-role app app"):
            self.a.kvctl(*words.split())
        self.must("mirror", "users", *FORTH)
        for name, site in self.sites.items():
            self.must("login", site.invite("--user", "app"), "--name", "app-" + name)
        self.a.client.put(b"/app/key", b"one")

    def must(self, *words: str) -> str:
        return self.operator.kvctl(*words).stdout

    def refused(self, *words: str) -> str:
        result = self.operator.kvctl(*words, check=False)
        self.assertNotEqual(result.returncode, 0, words)
        return result.stderr

    def start(self, *words: str) -> Running:
        return self.enterContext(Running([KVCTL, *words], self.operator.environment))

    def wait_key(self, member: ManagedMember, key: bytes, value: bytes) -> None:
        eventually("%r is mirrored" % key, lambda: member.client.get(key).value == value, SECONDS)

    def writable(self) -> str:
        """The sites at which the application can write."""
        return "".join(name for name, site in self.sites.items() if site.running() and
                       self.operator.kvctl("--context", "app-" + name, "del", "/app/none",
                                           check=False).returncode == 0)

    def test_the_standby_is_closed_until_each_cutover(self) -> None:
        self.must("mirror", *FORTH, "--once")
        self.must("--context", "app-b", "del", "/app/key")
        lease = self.must("--context", "app-a", "lease", "grant", "600").split()[1]
        self.b.kvctl("role", "grant-permission", "app", "readwrite", "_kvd/", "--prefix")
        self.assertIn("root role", self.refused("mirror", "--standby", "--from-context", "a",
                                                "--context", "app-b"))
        mirror = self.start("mirror", *FORTH, "--standby")
        mirror.wait_error("The target has all")
        self.wait_key(self.b, b"/app/key", b"one")

        for words in ("put /app/key stray", "del /app/key", "lease grant 60",
                      "lease revoke " + lease, "lock /app/lock -- true", "elect /app/e me"):
            self.assertIn(STANDBY, self.refused("--context", "app-b", *words.split()), words)
        self.refused("--context", "app-b", "lease", "keep-alive", "--once", lease)
        self.assertIn(STANDBY, self.refused("--context", "b", "auth", "disable"))
        self.must("login", self.sites["b"].invite("--user", "app"), "--name", "another")
        for words in ("cert renew", "get /app/key", "endpoint health"):
            self.must("--context", "another", *words.split())
        for words in ("endpoint health", "doctor", "alarm disarm",
                      "compaction %d" % self.b.client.status().header.revision):
            self.must("--context", "b", *words.split())
        self.assertEqual(self.must("--context", "b", "alarm", "list"), "")
        self.assertEqual(self.writable(), "a")

        self.must("mirror", "cutover", *FORTH)
        self.assertEqual(self.writable(), "b")
        mirror.stop()
        # What a mirror sees if it read the record just before the cutover opened the target.
        done = self.b.client.get(CUTOVER).value
        self.assertIn(b'"done"', done)
        self.b.client.put(CUTOVER, done.replace(b'"done"', b'"frozen"'))
        self.must("mirror", *FORTH, "--standby", "--once")
        self.assertEqual(self.writable(), "b")
        self.b.client.put(CUTOVER, done)
        self.must("mirror", "cutover", *FORTH, "--undo")
        self.assertEqual(self.writable(), "a")
        mirror = self.start("mirror", *FORTH)
        mirror.wait_error("The target has all")
        printed = self.must("mirror", "cutover", *FORTH)
        self.must("--context", "app-b", "lease", "keep-alive", "--once", lease)
        self.must("--context", "app-b", "put", "/app/key", "two")
        self.assertEqual((self.writable(), lag_of(self.b)), ("b", 0))

        back = self.start(*shlex.split(printed.split("back later: kvctl ")[1]))
        self.wait_key(self.a, b"/app/key", b"two")
        self.assertEqual((mirror.wait(SECONDS), self.writable()), (0, "b"))
        self.must("mirror", "cutover", *BACK)
        self.assertEqual(self.writable(), "a")
        self.must("--context", "b", "lease", "revoke", lease)
        back.wait_error("the migration is complete", SECONDS)

    def test_failover_and_failback_with_an_unreplicated_delete(self) -> None:
        self.must("mirror", *FORTH, "--standby", "--once")
        standby = self.sites["b"]
        for victim in standby.members[:2]:
            standby.start_and_wait()
            victim.kill()
            standby.wait_ready(*standby.running())
            for member in standby.running():
                self.assertIn(STANDBY, self.refused(
                    "--context", "app-b", "--endpoints", member.client_url, "--fixed-endpoints",
                    "put", "/app/key", "stray"))
        self.assertEqual(self.writable(), "a")
        self.a.client.delete(b"/app/key")
        self.must("mirror", "cutover", "--source-lost", "--force", *FORTH)
        for member in standby.running():
            self.must("--context", "app-b", "--endpoints", member.client_url, "--fixed-endpoints",
                      "put", "/app/new", "yes")

        refusal = self.refused("mirror", *BACK, "--standby", "--once")
        self.assertIn('deleted the key "/app/key"', refusal)
        self.assertNotIn("/app/new", refusal)
        self.assertIsNone(self.a.client.get(b"/app/key"))
        self.assertIn("/app/key", self.operator.kvctl("mirror", *BACK, "--once").stderr)
        self.must("mirror", *BACK, "--standby", "--once")
        self.assertEqual(self.writable(), "b")
        self.assertIn("no longer read-only", self.must("--context", "a", "reopen", "--yes"))
        self.assertEqual(self.writable(), "ab")

    def test_a_mirror_changes_no_key_once_the_standby_has_opened(self) -> None:
        path = pathlib.Path(self.operator.dir, "mirror.prom")
        lease = self.must("--context", "app-a", "lease", "grant", "300").split()[1]
        self.a.kvctl("put", "/app/lock/" + lease.lstrip("0"), "", "--lease", lease)
        mirror = self.start("mirror", *FORTH, "--standby", "--metrics-file", str(path))
        intact = eventually("it follows", lambda: self.b.client.get(INTACT).lease, SECONDS)
        self.a.kill()
        self.sites["a"].start_and_wait()
        eventually("a reconnection leaves no lease behind", lambda: "%x" % intact not in
                   self.must("--context", "b", "lease", "list"), SECONDS)
        for up in 1, 0:
            eventually("the metric is %d" % up, lambda: metric(
                path.read_text(encoding="ascii"), "kvd_mirror_up") == up, SECONDS)
            self.a.kill()
        mirror.process.send_signal(signal.SIGSTOP)
        first = self.start("mirror", "cutover", "--source-lost", *FORTH)
        record = eventually("it waits", lambda: self.b.client.get(CUTOVER), SECONDS)
        self.assertNotEqual(first.interrupt(), 0)
        mirror.process.send_signal(signal.SIGCONT)
        self.assertEqual((self.b.client.get(CUTOVER), self.writable()), (record, ""))

        self.must("mirror", "cutover", "--source-lost", *FORTH)

        self.assertEqual(self.operator.kvctl("--context", "app-b", "lock", "--try", "/app/lock",
                                             "--", "true", check=False).returncode, 121)
        self.assertEqual(mirror.wait(SECONDS), 0)
        (hold,) = self.b.client.prefix(b"/app/lock/").kvs
        self.assertLess(hold.mod_revision, self.b.client.get(CUTOVER).mod_revision)
        self.assertIn("TTL(300s)", self.must("--context", "b", "lease", "timetolive", lease))

    def test_no_undo_beside_a_mirror_in_the_opposite_direction(self) -> None:
        mirror = self.start("mirror", *FORTH, "--standby")
        mirror.wait_error("The target has all")
        self.must("mirror", "cutover", *FORTH)
        self.assertEqual(mirror.wait(SECONDS), 0)
        back = self.start("mirror", *BACK)
        eventually("it follows", lambda: self.a.client.get(INTACT), SECONDS)
        self.assertIn("cut that mirror over", self.refused("mirror", "cutover", *FORTH, "--undo"))
        self.assertEqual(back.interrupt(), 0)
        self.must("mirror", *BACK, "--standby", "--once")
        self.assertIn("cut that mirror over", self.refused("mirror", "cutover", *FORTH, "--undo"))
        self.assertEqual(self.writable(), "b")
        self.start("mirror", *BACK, "--standby").wait_error("source revision")
        self.must("mirror", "cutover", *BACK)
        self.assertEqual(self.writable(), "a")

    def test_the_lag_is_that_of_the_standby(self) -> None:
        path = pathlib.Path(self.operator.dir, "mirror.prom")
        command = "mirror", *FORTH, "--standby", "--metrics-file", str(path)

        def in_file(name: str = "seconds_behind") -> float:
            return metric(path.read_text(encoding="ascii"), "kvd_mirror_" + name)

        self.must("mirror", *FORTH, "--standby", "--once")
        self.b.client.put(b"_kvd/mirror/running/", b"another host")
        eventually("the lag grows", lambda: lag_of(self.b) > 4, SECONDS)
        waiting = self.start(*command)
        self.assertTrue(3 < eventually("the file is written", in_file, SECONDS) < math.inf)

        # The record looks newer, as after an outage of the standby, which keeps the mirror's claim.
        own_claim = "%s, process %d" % (socket.gethostname()[:63], waiting.process.pid)
        self.b.client.put(b"_kvd/mirror/running/", own_claim.encode())
        waiting.wait_error(own_claim, SECONDS)
        record = "%x" % self.b.client.get(b"_kvd/mirror/synced/").lease
        before, attempts = in_file(), in_file("errors_total")

        def renewed_until(condition: Callable[[], bool]) -> None:
            eventually("the file is rewritten", lambda: self.b.kvctl(
                "lease", "keep-alive", "--once", record) and condition(), SECONDS, pause=1)

        renewed_until(lambda: in_file("errors_total") > attempts + 2)
        self.assertGreater(in_file(), before)
        self.b.client.put(b"_kvd/mirror/running/", b"another host")
        renewed_until(lambda: in_file() < before)
        self.assertEqual(waiting.interrupt(), 0)
        eventually("the lag grows", lambda: lag_of(self.b) > 4, SECONDS)

        self.b.client.delete(b"_kvd/mirror/running/")
        active = self.start("mirror", *FORTH)
        eventually("any mirror records a catch-up", lambda: lag_of(self.b) < 3, SECONDS)
        active.stop()
        eventually("the lag grows again", lambda: lag_of(self.b) > 4, SECONDS)
        for site in "ab":
            self.sites[site].members[0].kill()
            self.refused(*command, "--dial-timeout", "1s")
            self.assertGreater(in_file(), 3)
            self.assertEqual(math.isinf(in_file()), site == "b")

    def test_users_and_grants_that_only_the_target_has_are_named(self) -> None:
        for words in ("role add old", "role grant-permission app read /secret/ --prefix",
                      "user add leaver --no-password", "user grant-role app root"):
            self.assertNotIn("warning", self.operator.kvctl("mirror", "users", *FORTH).stderr)
            self.a.kvctl(*words.split())
        self.must("mirror", "users", *FORTH)
        for words in ("role delete old", "role revoke-permission app /secret/ --prefix",
                      "user delete leaver", "user revoke-role app root"):
            self.a.kvctl(*words.split())
        warnings = self.operator.kvctl("mirror", "users", *FORTH).stderr
        self.assertCountEqual(re.findall("only the target has the (.*)", warnings), [
            'role "old"', 'user "leaver"', 'grant of the role "root" to the user "app"',
            'permission of the role "app" for [/secret/, /secret0) (prefix /secret/)'])


@unittest.skipUnless(is_kvd(), "etcd has no standby state")
class WithoutAuthentication(unittest.TestCase):
    def test_standby_is_refused_and_a_prefix_is_mirrored_back(self) -> None:
        source = self.enterContext(Cluster("standby-open-a", 1)).start_and_wait().members
        target = self.enterContext(Cluster("standby-open-b", 1)).start_and_wait().members
        origin = "--from", source[0].client_url
        scope = "--prefix", "/it's/", "--to-prefix", "/new one/"
        source[0].client.put(b"/it's/key", b"one")
        for options, reason in (((), "auth enable"), (scope, "whole target cluster")):
            refused = kvctl.run(target, "mirror", "--standby", *origin, *options)
            self.assertNotEqual(refused.returncode, 0)
            self.assertIn(reason, refused.stderr)
        self.assertEqual(target[0].client.status().header.revision, 1)

        # Mirrors with --metrics-file have left these records at the source.
        for prefix in "/it's/part/", "/other/":
            lease = kvctl.must(source, "lease", "grant", "604800").split()[1]
            kvctl.must(source, "put", "_kvd/mirror/synced/" + prefix, "", "--lease", lease)
        with Running(kvctl.command(target, "mirror", *origin, *scope), environment()) as mirror:
            mirror.wait_error("The target has all")
            printed = kvctl.must(target, "mirror", "cutover", *origin, *scope)
            mirror.wait_error("No lease is left at the source", SECONDS)
        self.assertNotIn(lease, kvctl.must(target, "lease", "list"))
        target[0].client.put(b"/new one/key", b"two")
        with Running([KVCTL, *shlex.split(printed.split("back later: kvctl ")[1])], environment()):
            eventually("the key is mirrored back",
                       lambda: source[0].client.get(b"/it's/key").value == b"two", SECONDS)


if __name__ == "__main__":
    User.timeout = "30s"
    report.main()
