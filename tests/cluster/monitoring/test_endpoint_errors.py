#!/usr/bin/env tests/tools/python
"""kvctl endpoint status, endpoint health and doctor say why a member cannot serve."""

import json
import os
import unittest

from tests.harness import kvctl, volumes
from tests.harness.cluster import Cluster, Member, eventually, is_kvd

STAGE = 2
NEEDS = ["servers"]

LOGIN = ("--user", "root:secret")


def enable_auth(members: list[Member]) -> None:
    for words in ("user add root:secret", "user grant-role root root", "auth enable"):
        kvctl.must(members, *words.split())


@unittest.skipUnless(is_kvd(), "the reasons are kvd's")
class CannotServe(unittest.TestCase):
    def check(self, member: Member, reason: str, kind: str, *options: str) -> None:
        def ask(*words: str) -> tuple[int, str]:
            done = kvctl.run([member], "--fixed-endpoints", *options, *words)
            return done.returncode, done.stdout + done.stderr

        eventually("the status has the reason", lambda: reason in ask("endpoint", "status")[1])
        code, text = ask("endpoint", "health")
        self.assertIn(reason, text)
        self.assertEqual(code, 1)
        code, text = ask("doctor", "-w", "json")
        findings = json.JSONDecoder().raw_decode(text)[0]["findings"]
        self.assertEqual({kind}, {one["kind"] for one in findings} &
                         {kind, "login-refused", "endpoint-unusable"}, text)
        self.assertNotEqual(code, 0)

    def test_a_member_without_a_quorum(self) -> None:
        cluster = self.enterContext(Cluster("errors-quorum", options={"--bcrypt-cost": "4"}))
        alone, *others = cluster.start_and_wait().members
        for options in ((), LOGIN):
            if options:
                enable_auth(cluster.members)
            for member in others:
                member.pause()
            self.check(alone, "no leader", "no-leader", *options)
            for member in others:
                member.resume()
            eventually("all are healthy", lambda given=options: kvctl.run(
                cluster.members, *given, "endpoint", "health").returncode == 0)

    @unittest.skipUnless(volumes.may_mount(), "mounting a small disk is not allowed here")
    def test_a_member_with_a_full_disk(self) -> None:
        cluster = self.enterContext(Cluster("errors-disk", options={"--bcrypt-cost": "4"}))
        full, *others = cluster.members
        disk = volumes.Disk(os.path.join(cluster.folder, "disk"))
        self.addCleanup(disk.close)
        full.data_dir = os.path.join(disk.folder, "data")
        cluster.start_and_wait()
        for options in ((), LOGIN):
            if options:
                enable_auth(cluster.members)
            disk.fill()
            self.check(full, "the disk is full", "disk-full", *options)
            kvctl.must(others, *options, "put", "k", "v")
            if options:  # a member that lags rejects the login, and so hides its status
                eventually("it lags", lambda: kvctl.run(
                    [full], *LOGIN, "endpoint", "status").returncode != 0)
                self.check(full, "the disk is full", "disk-full", *options)
            else:
                self.check(full, "stopped applying", "member-lagging")
            kvctl.must(others, *options, "endpoint", "health")
            disk.free()
            eventually("all are healthy", lambda given=options: kvctl.run(
                cluster.members, *given, "endpoint", "health").returncode == 0)


if __name__ == "__main__":
    volumes.main()
