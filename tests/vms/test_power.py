#!/usr/bin/env tests/tools/python
"""Three virtual machines with ext4, XFS and btrfs: the installation guide's setup, power-offs under
writes, and a reboot. A fourth has the guide's encrypted volume. Needs root. POWER_OFFS counts
machines, and SEED repeats the choices."""

import contextlib
import hashlib
import itertools
import os
import random
import shutil
import subprocess
import sys
import threading
import time
import unittest

from tests.harness import report
from tests.harness.client import Failed
from tests.harness.cluster import eventually
from tests.harness.managed import User, tokens_in
from tests.harness.managed_runbook import section
from tests.vms.machine import IMAGE, SECONDS, Machine, create_bridge, power_off

STAGE = 3
NEEDS = ["servers"]

POWER_OFFS = int(os.environ.get("POWER_OFFS", "20"))
SEED = int(os.environ.get("SEED", random.randrange(10 ** 6)))
FOLDER = os.path.join(IMAGE, "run")
KVCTL = "kvctl --dial-timeout 60s --command-timeout 60s "


def value_of(key):
    return hashlib.sha256(key).digest() * 16


class Writer(threading.Thread):
    """Writes through each member in turn, and records the revision of each acknowledged write."""

    def __init__(self, user, machines):
        super().__init__(daemon=True)
        self.clients = [user.connect(machine.endpoint) for machine in machines]
        self.acknowledged = {}
        self.stopped = threading.Event()

    def run(self):
        for number, client in enumerate(itertools.cycle(self.clients)):
            if self.stopped.wait(0.1):
                return
            key = b"ledger/%d" % number
            with contextlib.suppress(Failed):
                self.acknowledged[key] = client.put(key, value_of(key))

    def await_writes(self, count):
        wanted = len(self.acknowledged) + count
        eventually("writes succeed", lambda: len(self.acknowledged) >= wanted, SECONDS)


def setUpModule():
    shutil.rmtree(FOLDER, ignore_errors=True)
    os.makedirs(FOLDER)
    create_bridge()


class EncryptedVolume(unittest.TestCase):
    def test_the_member_runs_only_on_the_volume(self):
        machine = Machine(4, "ext4", FOLDER)
        self.addCleanup(power_off, machine)
        machine.power_on()
        machine.boot_id()
        # The machine has no udev, so systemd would wait forever for a device below /dev.
        unlock = "modprobe -a loop dm-crypt && DM_DISABLE_UDEV=1 cryptsetup open -d /key " \
            "/volume volume && cp -aL /dev/mapper/volume /var/unlocked"
        machine.run("echo secret >/key && truncate -s 1G /volume && cryptsetup luksFormat -q "
                    "--pbkdf pbkdf2 --pbkdf-force-iterations 1000 /volume /key && " + unlock)
        machine.run("mkfs.ext4 -q /var/unlocked && mkdir -p /srv/encrypted && echo /var/unlocked "
                    "/srv/encrypted ext4 nofail >>/etc/fstab && mount /srv/encrypted")
        steps = section("guide/install.md", "Optional: use an encrypted volume")
        machine.run("set -e\n" + steps.split("```sh\n")[1].split("```")[0])
        machine.run("kvd init --timeout 5m --address " + machine.address)
        machine.run(KVCTL + "put a b")
        eventually("a backup is on the volume", lambda: machine.run(
            "ls /srv/encrypted/var/backups/kvd/*/*.db"), SECONDS, 1)
        machine.run("rm /var/unlocked && sync")

        power_off(machine)
        machine.power_on()
        machine.boot_id()
        self.assertIn("dependency", machine.run("! systemctl start kvd"))
        self.assertEqual(machine.run("find /var/lib/kvd* /var/backups /srv -type f"), "")
        machine.run(unlock + " && systemctl start kvd")
        machine.run("mountpoint /var/backups/kvd")
        self.assertEqual(machine.run(KVCTL + "get a --print-value-only"), "b\n")
        machine.run("systemctl stop kvd && kvd init --from-survivor --timeout 5m")
        self.assertEqual(machine.run(KVCTL + "get a --print-value-only"), "b\n")


class Machines(unittest.TestCase):
    def setUp(self):
        print("SEED=%d" % SEED, flush=True)
        self.random = random.Random(SEED)
        file_systems = self.random.sample(["ext4", "xfs", "btrfs"], 3)
        self.machines = [Machine(number, name, FOLDER)
                         for number, name in enumerate(file_systems, 1)]
        self.addCleanup(power_off, *self.machines)
        self.user = User(FOLDER)
        self.user.timeout = "60s"

    def power_cycle(self, *machines):
        print("power off:", *(one.name + "/" + one.file_system for one in machines), flush=True)
        power_off(*machines)
        for machine in machines:
            machine.power_on()
        for machine in machines:
            machine.boot_id()

    def set_up_cluster(self):
        """Each machine loses power as soon as its command has succeeded."""
        first, *others = self.machines
        for machine in self.machines:
            machine.power_on()
        for machine in self.machines:
            machine.boot_id()
        tokens = tokens_in(first.run("kvd init --timeout 5m --address " + first.address))
        for machine in self.machines:
            if machine in others:
                machine.run("kvd join --timeout 5m " + tokens.pop())
            self.power_cycle(machine)
            machine.run("systemctl is-enabled kvd")
            eventually(machine.name + " serves", lambda: machine.run(KVCTL + "put a b"), SECONDS, 1)
        self.user.kvctl("login", "-", stdin=first.run(KVCTL + "invite --user root 2>/dev/null"))

    def check_members(self, writer):
        """A serializable read shows the member's own data."""
        writer.await_writes(3)
        expected = {key: (value_of(key), revision)
                    for key, revision in writer.acknowledged.copy().items()}
        for machine in self.machines:
            def read():
                with self.user.connect(machine.endpoint, 60) as client:
                    client.get(b"a")
                    return client.prefix(b"ledger/", serializable=True)

            stored = {kv.key: (kv.value, kv.mod_revision)
                      for kv in eventually(machine.name + " serves", read, SECONDS, 1).kvs}
            lost = [key for key in expected if stored.get(key) != expected[key]]
            self.assertEqual(lost, [], machine.name)
        print("%d acknowledged writes on every member" % len(expected), flush=True)

    def test_no_acknowledged_write_is_lost(self):
        self.set_up_cluster()
        members = self.user.kvctl("member", "list").stdout
        writer = Writer(self.user, self.machines)
        writer.start()
        self.addCleanup(writer.stopped.set)
        left = POWER_OFFS
        while left > 0:
            victims = self.random.sample(self.machines, min(left, self.random.choice([1, 2, 3, 3])))
            writer.await_writes(15)
            time.sleep(self.random.uniform(0, 0.3))
            self.power_cycle(*victims)
            self.check_members(writer)
            left -= len(victims)

        for machine, before in [(machine, machine.boot_id()) for machine in self.machines]:
            machine.run("systemd-run --on-active=1 systemctl reboot")
            eventually(machine.name + " reboots", lambda: machine.boot_id() != before, SECONDS, 1)
        self.check_members(writer)
        writer.stopped.set()
        self.assertEqual(self.user.kvctl("member", "list").stdout, members,
                         "a member found its data damaged, and rejoined")
        for machine in self.machines:
            machine.run("systemctl stop kvd")
            machine.run("runuser -u kvd -- kvd verify --data-dir /var/lib/kvd")
        for machine in self.machines:
            machine.run("kvd init --from /var/backups/kvd --dry-run --timeout 1m")


if __name__ == "__main__":
    if "IN_NAMESPACE" not in os.environ:
        subprocess.run([os.path.join(os.path.dirname(os.path.abspath(__file__)), "image")],
                       check=True)
        os.execvpe("unshare", ["unshare", "--net", sys.executable, *sys.argv],
                   dict(os.environ, IN_NAMESPACE="1"))
    report.main()
