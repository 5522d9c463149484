"""Members in network namespaces, and faults that must cost no live holder its lock.

LOSS_TTL sets the TTL under packet loss, by default the one that docs/locks.md advises.
"""

import contextlib
import os
import pathlib
import re
import subprocess
import sys
import time
import unittest

from tests.chaos import world
from tests.harness import report
from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import eventually
from tests.harness.managed import KVCTL, ManagedMember
from tests.lib import drivers

TTL = 10
LOSS_TTL = int(os.environ.get("LOSS_TTL", "20"))
FAULT_SECONDS = 30
HANG = "delay_enter=300s"


class PlacedMember(ManagedMember):
    def __init__(self, name, folder, server):
        super().__init__(name, folder, server)
        self.host = "10.99.0." + name[1:]
        self.place = world.Place(name, self.host)
        self.place.make()
        self.wrapper = self.place.inside(self.wrapper)

    def setup_command(self, *arguments):
        return self.place.inside(super().setup_command(*arguments))

    def close(self, keep=False):
        try:
            super().close(keep)
        finally:
            self.place.remove()
            world.command("ip", "neighbor", "flush", "dev", "hub")


class PlacedCluster(AppCluster):
    member_type = PlacedMember


class Faults:
    """A test class sets `cluster`, `leader` and `holders`, which has a function for each holder's
    name that returns whether the lock was lost."""

    clients = world.Hub()

    def spawn(self, command, **options):
        process = self.enterContext(subprocess.Popen(command, **options))
        self.addCleanup(process.terminate)
        return process

    def assert_locks_are_kept(self, seconds=FAULT_SECONDS):
        time.sleep(seconds)
        self.assertEqual([name for name, is_lost in self.holders.items() if is_lost()], [])

    def forget_connection(self):
        follower = self.cluster.followers()[0]
        port, = re.findall(re.escape(follower.host) + r":(\d+)", world.command(
            *follower.place.inside(["ss", "-Htn", "state", "established", "dst",
                                    self.leader.address(self.leader.peer_port)])))
        self.leader.place.set_rules(self, ["ip saddr %s tcp sport %s drop" % (follower.host, port)])
        follower.place.set_rules(self, ["tcp dport %s drop" % port])
        for member in (self.leader, follower):
            self.addCleanup(member.place.set_rules, self)
        return follower

    def lose_packets(self):
        rule = "numgen random mod 100 < 20 drop"
        for place in (self.clients, *(member.place for member in self.cluster.members)):
            source = "" if place is self.leader.place else "ip saddr %s " % self.leader.host
            place.set_rules(self, [source + rule])
        self.addCleanup(self.heal)

    def cut_links(self, *members):
        """The leader keeps a quorum, and stays."""
        log_sizes = {member: len(member.log_text()) for member in members}
        self.leader.place.set_rules(self, ["ip saddr %s drop" % one.host for one in members])
        for member in members:
            member.place.set_rules(self, ["ip saddr %s drop" % self.leader.host])
        self.addCleanup(self.heal)
        for member in members:
            eventually("the link is closed", lambda: "peer-silent" in member.log_text()[
                log_sizes[member]:], FAULT_SECONDS)
        self.cluster.wait_writable(self.leader)

    def heal(self):
        for place in (self.clients, *(member.place for member in self.cluster.members)):
            place.set_rules(self)

    def delay_syncs(self, members=None, delay="delay_exit=1300ms", calls="fdatasync"):
        """Returns the processes that cause the delays. Terminating one ends its delay."""
        members = members or self.cluster.members
        tracers = []
        for member in members:
            log = pathlib.Path(member.log_path + ".trace")
            log.write_bytes(b"")
            tracers.append(self.spawn([
                "strace", "-f", "-qq", "-o", log, "-e", "trace=" + calls, "-e",
                "inject=%s:%s" % (calls, delay), "-p", str(member.process.pid)]))
        for member in members:
            eventually("a sync is delayed", lambda: os.path.getsize(member.log_path + ".trace"))
        return tracers


def connection_options(user, endpoints):
    files = user.tls_files()
    return ["--endpoints", ",".join("https://" + one for one in endpoints), "--cacert",
            files["ca_file"], "--cert", files["cert_file"], "--key", files["key_file"]]


class Jobs(Faults):
    """Each member of a cluster from kvd init has one holder under kvctl, Go and Python."""

    cluster_type = PlacedCluster

    def start_job(self, lock, endpoints, ttl, kvctl=KVCTL):
        app = self.cluster.app
        job = self.spawn([kvctl, *connection_options(app, endpoints), "lock", lock, "--ttl",
                          str(ttl), "--", "sh", "-c", "echo started; exec sleep 600"],
                         stdout=subprocess.PIPE,
                         env=dict(app.environment, KVCTL_DIAL_TIMEOUT="", KVCTL_COMMAND_TIMEOUT=""))
        self.assertEqual(job.stdout.readline(), b"started\n")
        return job

    def hold(self, name, endpoints, ttl):
        """Adds to `holders` a function for each client, which returns whether it lost its lock."""
        files = self.cluster.app.tls_files()
        job = self.start_job("/kvctl/" + name, endpoints, ttl)
        self.holders["kvctl on " + name] = lambda: job.poll() is not None
        for kind, command in (("Go", drivers.GO), ("Python", drivers.PYTHON)):
            driver = self.enterContext(contextlib.closing(
                drivers.Driver(command, endpoints, **files)))
            driver("lock", "/%s/%s" % (kind, name), lock="job", ttl=ttl)
            self.holders["%s on %s" % (kind, name)] = \
                lambda driver=driver: driver("lost", lock="job", timeout=0.1)

    def start(self, ttl=TTL, size=3, released=(), options=None):
        """`released` has the indexes of the members that run the last release. The first leads."""
        self.cluster = self.enterContext(self.cluster_type("holding", size, options))
        for index in released:
            self.cluster.members[index].server = os.environ["RELEASED"] + "/build/kvd"
        self.cluster.start_and_wait()
        self.holders = {}
        endpoints = [member.endpoint for member in self.cluster.members]
        for index, member in enumerate(self.cluster.members):
            self.hold(member.name, endpoints[index:] + endpoints[:index], ttl)
        self.leader = self.cluster.leader()


class LiveHolders(Faults):
    """A test class provides start(ttl), which sets those attributes."""

    def test_packet_loss_at_the_leader(self):
        self.start(LOSS_TTL)
        self.lose_packets()
        self.assert_locks_are_kept()

    def test_a_forgotten_peer_connection(self):
        self.start()
        follower = self.forget_connection()
        self.assert_locks_are_kept()
        self.cluster.wait_writable(follower)

    def test_slow_disks(self):
        self.start()
        self.delay_syncs()
        self.assert_locks_are_kept()


def main(build=lambda: None):
    """Calls build() while there is a network, and runs the script's tests in namespaces."""
    try:
        if world.INSIDE not in os.environ:
            build()
        world.enter()
    except (world.Impossible, unittest.SkipTest) as error:
        print("skipped: %s\n0 passed, 0 failed, 1 skipped" % error)
        sys.exit(0)
    world.make_hub()
    # Otherwise the bridge's address changes when a member leaves it.
    world.command("ip", "link", "set", "hub", "address", "02:00:00:00:00:01")
    report.main()
