#!/usr/bin/env tests/tools/python
"""Disks that fill up: members stop taking part before they break, and come back by themselves.

Each member has a small ext4 of its own, in an image file, which another process fills and frees.
They are mounted in a namespace of this test's own and are gone when it ends.
"""

import json
import os
import threading
import time
import unittest

from tests.harness import kvctl, timing
from tests.harness.client import Failed
from tests.harness.cluster import Cluster, eventually, is_kvd
from tests.harness.secure import SecureCluster
from tests.harness.volumes import Disk, main, may_mount
from tests.harness.wire import message

STAGE = 2
NEEDS = ["servers"]

VALUE = os.urandom(2000)


class Writer(threading.Thread):
    """Writes through one member all the time, and knows what was acknowledged."""

    def __init__(self, member, name):
        super().__init__(daemon=True)
        self.client = type(member.client)(member.endpoint, timeout=2)
        self.name = name
        self.acked = {}
        self.errors = []
        self.stopping = threading.Event()

    def run(self):
        number = 0
        while not self.stopping.is_set():
            number += 1
            key = b"%s/%05d" % (self.name.encode(), number)
            try:
                self.acked[key] = self.client.put(key, VALUE)
            except Failed as error:
                self.errors.append(str(error))
                time.sleep(0.02)

    def finish(self):
        self.stopping.set()
        self.join()
        self.client.close()


def is_full(member):
    return "\nkvd_disk_full 1\n" in member.page("/metrics")


@unittest.skipUnless(may_mount(), "mounting a small disk is not allowed here")
@unittest.skipUnless(is_kvd(), "how a full disk is told is kvd's")
class DiskFull(unittest.TestCase):
    def setUp(self):
        self.disks = {}
        self.writers = []

    def tearDown(self):
        for disk in self.disks.values():
            disk.close()

    def start(self, cluster):
        for member in cluster.members:
            disk = Disk(os.path.join(cluster.folder, "disk-" + member.name))
            self.disks[member] = disk
            member.data_dir = os.path.join(disk.folder, member.name)
        return cluster.start_and_wait()

    def write_through(self, *members):
        self.writers = [Writer(member, member.name) for member in members]
        for writer in self.writers:
            writer.start()
        time.sleep(0.3)

    def fill(self, *members):
        for member in members:
            self.disks[member].fill()
        for member in members:
            eventually("%s is full" % member.name, lambda m=member: is_full(m))

    def free(self, *members):
        for member in members:
            self.disks[member].free()
        for member in members:
            eventually("%s has room" % member.name, lambda m=member: not is_full(m))

    def check(self, cluster):
        """Nobody was restarted, nothing that was acknowledged is lost, all are equal."""
        for writer in self.writers:
            writer.finish()
        self.assertTrue(all(member.running() for member in cluster.members))
        for member in cluster.members:
            cluster.wait_writable(member)
        found = {pair.key: pair.mod_revision for pair in cluster.wait_equal().kvs}
        for writer in self.writers:
            self.assertGreater(len(writer.acked), 0, writer.errors[:3])
            for key, revision in writer.acked.items():
                self.assertEqual(found.get(key), revision)
        print("%d writes kept, " % sum(len(w.acked) for w in self.writers), end="", flush=True)

    def test_a_full_follower_then_a_full_leader_costs_the_others_nothing(self):
        with Cluster("disk-full-one") as cluster:
            self.start(cluster)
            for full in (cluster.followers()[0], cluster.leader()):
                others = [member for member in cluster.members if member is not full]
                self.write_through(*others)
                self.fill(full)
                self.assertIn("[-]disk failed: the disk is full", full.page("/readyz"))
                with self.assertRaisesRegex(Failed, "the disk is full"):
                    full.client.put(b"refused", b"x")
                eventually("another one leads", lambda: cluster.leader() is not full)
                for member in others:
                    cluster.wait_writable(member)
                self.free(full)
                cluster.wait_writable(full)
                self.check(cluster)

    def test_a_full_member_of_five_is_unready_while_the_others_can_commit(self):
        probe = "/readyz?exclude=disk&include=disk_minority"
        with Cluster("disk-full-five", size=5) as cluster:
            self.start(cluster)
            full, *others = cluster.followers()
            self.fill(full)
            for n_down in (1, 2):
                eventually("it is unready", lambda: "[-]disk_minority" in full.page(probe))
                others[n_down].kill()
                eventually("it notices", lambda n=n_down:
                           "\nkvd_voters_disconnected %d\n" % n in full.page("/metrics"))
            self.assertEqual(full.page("/readyz/disk_minority"), "ok\n")

    def test_all_are_full_and_reads_go_on(self):
        with Cluster("disk-full-all") as cluster:
            self.start(cluster)
            self.write_through(cluster.leader(), cluster.followers()[0])
            cluster.leader().client.put(b"kept", b"x")
            self.fill(*cluster.members)
            for member in cluster.members:
                with self.assertRaisesRegex(Failed, "the disk is full"):
                    member.client.put(b"refused", b"x")
            eventually("reads go on", lambda: cluster.leader().client.get(b"kept", timeout=1))
            self.free(*cluster.members)
            self.check(cluster)

    def test_reads_and_logins_continue_when_a_follower_and_then_the_leader_are_full(self):
        with SecureCluster("disk-full-two") as cluster:
            self.start(cluster)
            leader = cluster.leader()
            follower = cluster.followers()[0]
            leader.client.put(b"kept", b"x")
            tls = ["--cacert", cluster.pki + "/ca.crt", "--cert", cluster.pki + "/m1.crt",
                   "--key", cluster.pki + "/m1.key"]
            for step in ("user add root:secret", "user grant-role root root", "auth enable"):
                kvctl.must([leader], *tls, *step.split())
            for member in cluster.members:
                kvctl.must([member], *tls, "--user", "root:secret", "get", "kept")
            self.fill(follower)
            self.fill(leader)
            time.sleep(1)  # longer than a full leader waits before it transfers leadership
            read = kvctl.must([leader], *tls, "--user", "root:secret", "get", "kept")
            self.assertEqual(read, "kept\nx\n")
            wrong = kvctl.run([leader], *tls, "--user", "root:wrong", "get", "kept")
            self.assertIn("authentication failed", wrong.stderr)

    def test_one_full_voter_of_two_fails_both_health_checks_but_not_its_repair(self):
        with Cluster("disk-full-pair", size=2) as cluster:
            self.start(cluster)
            leader, full = cluster.leader(), cluster.followers()[0]
            self.fill(full)
            eventually("the leader is unhealthy", lambda: "too few connected voters" in
                       kvctl.run([leader], "endpoint", "health").stdout)
            self.assertIn("[!]writes fail", leader.page("/readyz?verbose"))
            self.assertEqual(leader.page("/readyz"), "ok\n")
            plan = kvctl.must([leader], "member", "each", "--allow-downtime", "--dry-run", "--",
                              "true")
            self.assertEqual(plan.count("would run"), 2)

    def test_a_lower_backup_keep_frees_a_full_backup_disk(self):
        with Cluster("disk-full-backups", size=1) as cluster:
            member = cluster.members[0]
            disk = self.disks[member] = Disk(os.path.join(cluster.folder, "backups"))
            cluster.extra.update({"--backup-dir": disk.folder, "--backup-interval": "1s"})
            cluster.start_and_wait()
            member.client.put(b"large", os.urandom(1000000))
            eventually("five backups", lambda: member.log_text().count("backup-made") >= 5)
            self.assertEqual(member.terminate(), 0)
            disk.fill_up()
            made = member.log_text().count("backup-made")
            cluster.extra["--backup-keep"] = "1"
            cluster.start_and_wait()
            eventually("a new backup", lambda: member.log_text().count("backup-made") > made)

    def test_a_lone_member_refuses_writes_until_there_is_room(self):
        with Cluster("disk-full-lone", size=1) as cluster:
            member = self.start(cluster).members[0]
            self.write_through(member)
            self.fill(member)
            with self.assertRaisesRegex(Failed, "the disk is full"):
                member.client.put(b"refused", b"x")
            self.assertGreater(member.client.prefix(b"m1/", count_only=True).count, 0)
            self.free(member)
            self.check(cluster)

    def test_the_disk_of_the_audit_log_holds_up_nobody(self):
        with Cluster("disk-audit", size=1) as cluster:
            disk = self.disks["audit"] = Disk(os.path.join(cluster.folder, "disk-audit"))
            path = os.path.join(disk.folder, "audit.log")
            cluster.extra = {"--audit-log": path}
            member = cluster.start_and_wait().members[0]

            def add_roles(name):
                """More lines than the last block of a file has room for."""
                with timing.within("adding 50 roles", 5):
                    for number in range(50):
                        member.client.raw("Auth/RoleAdd", message((1, "%s%d" % (name, number))))

            disk.fill_up()
            add_roles("full")
            eventually("it is told", lambda: "cannot write the audit log" in member.log_text())
            disk.free()
            eventually("it goes on", lambda: "audit log writes have resumed" in member.log_text())
            disk.hang(True)
            try:
                add_roles("hung")
            finally:
                disk.hang(False)
            self.assertEqual(member.terminate(), 0)
            with open(path, encoding="utf-8") as file:
                told = [json.loads(line)["about"] for line in file]
            self.assertEqual(told, ["name=%s%d" % (name, number) for name in ("full", "hung")
                                    for number in range(50)])


if __name__ == "__main__":
    main()
