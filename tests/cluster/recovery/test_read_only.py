#!/usr/bin/env tests/tools/python
"""The source of a cutover is read-only until an explicit command reopens it."""

import functools
import subprocess
import unittest

from tests.harness import kvctl, report
from tests.harness.api import Api
from tests.harness.client import Failed
from tests.harness.cluster import Cluster, environment, eventually, is_kvd

STAGE = 2
NEEDS = ["servers"]

ALARM = "etcdserverpb.Maintenance/Alarm"
READ_ONLY = "read-only after a cutover"


@unittest.skipUnless(is_kvd(), "etcd has no read-only state")
class ReadOnly(unittest.TestCase):
    def setUp(self) -> None:
        self.source = self.enterContext(Cluster("read-only-source", 1)).start_and_wait().members
        self.target = self.enterContext(Cluster("read-only-target", 1)).start_and_wait().members
        self.origin = ("--from", self.source[0].client_url)
        self.source[0].client.put(b"k", b"v")
        mirror = self.enterContext(subprocess.Popen(
            kvctl.command(self.target, "mirror", *self.origin), stderr=subprocess.DEVNULL,
            env=environment()))
        self.addCleanup(mirror.terminate)
        eventually("the key is mirrored", lambda: self.target[0].client.get(b"k"))
        kvctl.must(self.target, "mirror", "cutover", *self.origin)

    def assert_read_only(self) -> None:
        with self.assertRaisesRegex(Failed, READ_ONLY):
            self.source[0].client.put(b"k", b"late")

    def test_only_reopen_ends_the_state(self) -> None:
        status = kvctl.must(self.source, "endpoint", "status")
        self.assertIn(READ_ONLY, status)
        self.assertNotIn("NOSPACE", status)
        doctor = kvctl.run(self.source, "doctor").stdout
        self.assertIn(READ_ONLY, doctor)
        self.assertNotIn("NOSPACE", doctor)
        self.assertIn("\nkvd_read_only 1\n", self.source[0].page("/metrics"))
        health = kvctl.run(self.source, "endpoint", "health")
        self.assertEqual(health.returncode, 1)
        self.assertIn(READ_ONLY, health.stdout + health.stderr)

        kvctl.must(self.source, "alarm", "activate", "NOSPACE")
        disarm = kvctl.run(self.source, "alarm", "disarm")
        self.assertEqual((disarm.returncode, disarm.stdout), (0, "memberID:0 alarm:NOSPACE \n"))
        self.assertIn(READ_ONLY, disarm.stderr)
        with Api(self.source[0].endpoint) as api:  # etcdctl disarms what this lists
            self.assertEqual(list(api.call(ALARM).alarms), [])
        self.assert_read_only()

        unconfirmed = subprocess.run(kvctl.command(self.source, "reopen"), capture_output=True,
                                     stdin=subprocess.DEVNULL, env=environment(), check=False)
        self.assertIn(b"--yes", unconfirmed.stderr)
        self.assert_read_only()
        self.assertIn("no longer read-only", kvctl.must(self.source, "reopen", "--yes"))
        self.source[0].client.put(b"k", b"reopened")
        kvctl.must(self.source, "endpoint", "health")
        self.assertIn("\nkvd_read_only 0\n", self.source[0].page("/metrics"))
        self.assertIn("is not read-only", kvctl.must(self.source, "reopen", "--yes"))

    def test_undoing_the_cutover_ends_the_state(self) -> None:
        self.assert_read_only()
        kvctl.must(self.target, "mirror", "cutover", "--undo", *self.origin)
        self.source[0].client.put(b"k", b"again")


@unittest.skipUnless(is_kvd(), "etcd has no read-only state")
class TwoPrefixes(unittest.TestCase):
    def test_the_source_is_read_only_until_every_cutover_is_undone(self) -> None:
        source = self.enterContext(Cluster("prefixes-source", 1)).start_and_wait().members
        target = self.enterContext(Cluster("prefixes-target", 1)).start_and_wait().members
        first, second = (("--from", source[0].client_url, "--prefix", name) for name in "ab")
        for options in (first, second):
            key = options[-1].encode()
            source[0].client.put(key, b"v")
            mirror = self.enterContext(subprocess.Popen(
                kvctl.command(target, "mirror", *options), stderr=subprocess.DEVNULL,
                env=environment()))
            self.addCleanup(mirror.terminate)
            eventually("the key is mirrored", functools.partial(target[0].client.get, key))
        for options in (first, second):
            kvctl.must(target, "mirror", "cutover", *options)

        early = kvctl.run(target, "mirror", "cutover", "--undo", *first)
        self.assertNotEqual(early.returncode, 0)
        self.assertIn("undo that cutover first", early.stderr)
        self.assertIn("still rejects", kvctl.must(target, "mirror", "cutover", "--undo", *second))
        with self.assertRaisesRegex(Failed, READ_ONLY):
            source[0].client.put(b"b", b"late")
        kvctl.must(target, "mirror", "cutover", "--undo", *first)
        source[0].client.put(b"b", b"again")


if __name__ == "__main__":
    report.main()
