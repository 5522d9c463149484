#!/usr/bin/env tests/tools/python
"""CA rotation as the members carry it out: under load, concurrently, and with kills."""

import concurrent.futures
import glob
import itertools
import os
import shutil
import threading
import unittest
import urllib.request
from typing import Any

from tests.harness import report
from tests.harness.cluster import eventually
from tests.harness.managed import BREAKABLE, ManagedCluster
from tests.harness.trust_dirs import (FILE_STEPS, SECONDS, arm, ca_keys, files_with_key,
                                      member_context, presented, stored, trusted_cas, with_kills)

STAGE = 2
NEEDS = ["servers"]

START = ("cert", "rotate-ca")
FINISH = ("cert", "rotate-ca", "--finish")


def renew_contexts(cluster: ManagedCluster) -> None:
    for member in cluster.members:
        eventually("the context is renewed", lambda m=member: m.kvctl("cert", "renew"), SECONDS)


def complete(member: Any, *command: str) -> None:
    """Repeats the command, as an operator does after a member has failed."""
    eventually("the command succeeds", lambda: member.kvctl(*command), SECONDS)


def has_only(member: Any, old_key: bytes) -> bool:
    keys = ca_keys(member)
    return len(trusted_cas(member)) == 1 and old_key not in keys.values() and "ca.key" in keys


def request_as(caller: Any, member: Any) -> None:
    """Fails only if the caller's files were still current after the failure."""
    files = (trusted_cas(caller), stored(caller))
    try:
        with urllib.request.urlopen(member.client_url + "/livez", timeout=SECONDS,
                                    context=member_context(caller)):
            pass
    except OSError:
        if files == (trusted_cas(caller), stored(caller)):
            raise


class Rotation(unittest.TestCase):
    def assert_rotated(self, cluster: ManagedCluster, old_key: bytes) -> None:
        for member in cluster.running():
            eventually("%s drops the old CA" % member.name, lambda m=member: has_only(m, old_key))
        for member in cluster.running():
            self.assertEqual(ca_keys(member)["ca.key"], ca_keys(cluster.running()[0])["ca.key"])
            self.assertEqual(presented(member, member.client_port), stored(member))
            eventually("its context works", lambda m=member: m.kvctl("get", "key"), SECONDS)
            member.reconnect()
            cluster.wait_writable(member)

    def test_no_handshake_fails_while_one_member_lags_and_no_key_leaks(self) -> None:
        with ManagedCluster("rotation-load", server=BREAKABLE,
                            options={"--io-threads": "2", "--log-level": "debug"}) as cluster:
            first = cluster.start_and_wait().members[0]
            old_key = ca_keys(first)["ca.key"]
            connected = first.connect(first.endpoint, SECONDS)
            connected.put(b"key", b"before")
            slow = cluster.members[2]
            arm(slow, "trust-rename=delay:100")
            stop = threading.Event()

            def shake_hands() -> int:
                pairs = itertools.cycle(itertools.product(cluster.members, repeat=2))
                for count, (caller, member) in enumerate(pairs):
                    request_as(caller, member)
                    if stop.wait(0.01):
                        return count
                return 0

            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                shaking = pool.submit(shake_hands)
                try:
                    complete(first, *START)
                    renew_contexts(cluster)
                    arm(slow, "trust-write=error:EIO")
                    self.assertIn("member m3",
                                  first.kvctl(*FINISH, "--force", "--wait", "1s",
                                              check=False).stderr)
                    self.assertIn("m3", first.kvctl("cert", "list").stdout)  # it was not named
                    arm(slow, "trust-rename=delay:100")
                    complete(first, *FINISH)
                    self.assert_rotated(cluster, old_key)
                finally:
                    stop.set()
                self.assertGreater(shaking.result(), 0)
            connected.put(b"key", b"an open connection outlives its CA")
            connected.close()

            first.kvctl("snapshot", "save", os.path.join(cluster.folder, "backup.db"))
            eventually("a backup exists", lambda: glob.glob(first.backup_dir + "/*/*"))
            self.assertEqual(files_with_key(cluster.folder, old_key), [])
            self.assertEqual(files_with_key(cluster.folder, ca_keys(first)["ca.key"]),
                             ["m1/trust/ca.key", "m2/trust/ca.key", "m3/trust/ca.key"])

    def test_a_member_that_is_killed_at_each_step_completes_the_rotation(self) -> None:
        with ManagedCluster("rotation-kills", server=BREAKABLE) as cluster:
            first, _, victim = cluster.start_and_wait().members
            for points in (itertools.cycle(FILE_STEPS), ("trust-switch", "trust-confirm")):
                old_key = ca_keys(first)["ca.key"]

                def rotate() -> None:
                    complete(first, *START)
                    renew_contexts(cluster)
                    complete(first, *FINISH)

                hit = with_kills(cluster, victim, points, rotate,
                                 lambda key=old_key: has_only(victim, key))
                self.assertGreaterEqual(len(hit), 2)
                cluster.wait_ready()
                self.assert_rotated(cluster, old_key)

    def test_the_only_member_is_killed_at_each_step(self) -> None:
        with ManagedCluster("rotation-single", 1, server=BREAKABLE) as cluster:
            member = cluster.start_and_wait().members[0]
            old_key = ca_keys(member)["ca.key"]
            points = FILE_STEPS + ("trust-propose", "trust-confirm")
            hit = with_kills(cluster, member, points, lambda: complete(member, *START))
            self.assertEqual(hit, list(points))
            with_kills(cluster, member, itertools.cycle(FILE_STEPS),
                       lambda: complete(member, *FINISH), lambda: has_only(member, old_key))
            cluster.wait_ready()
            self.assert_rotated(cluster, old_key)

    def test_concurrent_rotations_agree_and_members_join_and_rejoin_meanwhile(self) -> None:
        with ManagedCluster("rotation-members") as cluster:
            first, second, third = cluster.start_and_wait().members
            old_key = ca_keys(first)["ca.key"]
            third.kill()
            with concurrent.futures.ThreadPoolExecutor(2) as pool:
                for waiting in pool.map(lambda m: m.kvctl(*START, "--wait", "1s", check=False),
                                        (first, second)):
                    self.assertNotEqual(waiting.returncode, 0)
            shutil.rmtree(third.data_dir)
            cluster.start(third)
            complete(first, *START)
            cluster.wait_voter(third)
            cluster.add()
            renew_contexts(cluster)
            second.kill()
            waiting = first.kvctl(*FINISH, "--wait", "1s", check=False)
            self.assertIn("member m2", waiting.stderr)
            self.assertEqual(len(trusted_cas(first)), 2)
            cluster.start(second)
            complete(first, *FINISH)
            self.assert_rotated(cluster, old_key)

            # A member that replays the whole log does not return to an earlier phase.
            third.kill()
            for path in glob.glob(third.data_dir + "/state-*"):
                os.unlink(path)
            n_switches = third.log_text().count("certificate-installed")
            cluster.start(third)
            cluster.wait_ready(third)
            self.assert_rotated(cluster, old_key)
            self.assertEqual(third.log_text().count("certificate-installed"), n_switches)

    def test_a_member_that_cannot_store_the_key_holds_the_rotation_until_it_is_skipped(
            self) -> None:
        with ManagedCluster("rotation-skip", server=BREAKABLE) as cluster:
            first, second, third = cluster.start_and_wait().members
            old_key = ca_keys(first)["ca.key"]
            for member in (second, third):
                arm(member, "trust-write=error:EIO")
            self.assertIn("member m3", first.kvctl(*START, "--wait", "1s", check=False).stderr)
            self.assertIn("too few voters",
                          first.kvctl(*FINISH, "--force", "--wait", "1s", check=False).stderr)
            arm(second, "seed=1")
            eventually("only m3 lags", lambda: "member m2" not in first.kvctl(
                *FINISH, "--wait", "200ms", check=False).stderr)
            eventually("the old CA is gone", lambda: first.kvctl(
                *FINISH, "--force", "--wait", "500ms", check=False) and has_only(first, old_key),
                SECONDS)
            third.kill()
            complete(first, "put", "key", "value")


if __name__ == "__main__":
    report.main()
