#!/usr/bin/env tests/tools/python
"""The manual's procedures for a cluster with an external CA and its own kvd.yaml, run as written in
the setup of external-ca.md, with 10,000 keys. See runbook.py for how to add one."""

import os
import re
import shutil
import subprocess
import unittest

from tests.harness import report, runbook
from tests.harness.cluster import eventually, is_kvd
from tests.harness.runbook import KEYS, copy_data, covers, roll_back

STAGE = 2
NEEDS = ["servers"]


def start_as_printed(site, machine, output):
    """Starts a member with the YAML settings that kvctl printed."""
    settings = "".join(re.findall(r"^([\w-]+: '.*'\n)", output, re.MULTILINE))
    # All machines share one host, so the new one cannot use the others' client port.
    machine.configure(re.sub(r"(-client-urls): .*", r"\1: " + machine.client_url, settings))
    site.start(machine)


def lose_all(site):
    for member in site.members:
        member.kill()


def wait_archived(site, revision, directory):
    eventually("the archive reaches revision %d" % revision, lambda: re.search(
        r" %d$" % revision, site.kvctl("snapshot", "list", directory, on=site.members[0]),
        re.MULTILINE))


@unittest.skipUnless(is_kvd(), "the manual is kvd's")
class Installation(unittest.TestCase):
    def test_a_majority_without_its_volumes_waits(self):
        with runbook.Site("unmounted") as site:
            site.populate()
            site.check(*site.members)
            lose_all(site)
            intact, *empty = site.members
            for member in empty:
                os.rename(member.data_dir, member.data_dir + ".copy")
            site.start(*empty)
            for member in empty:
                eventually("it waits to join", lambda one=member: "join-waits" in one.log_text())
            for member in empty:
                self.assertFalse(os.path.exists(member.data_dir + "/IDENTITY"))

            empty[0].kill()
            roll_back(empty[0])
            site.start(intact, empty[0])
            site.check(*site.members)


@unittest.skipUnless(is_kvd(), "the manual is kvd's")
class Membership(unittest.TestCase):
    @covers("external-ca.md", "Start a member without a configuration file", populate=False)
    def test_start_and_stop(self, site, steps):
        first = site.members[0]
        for name in ("ca.crt", "m1.crt", "m1.key"):
            runbook.give(shutil.copy(os.path.join(site.pki, name), first.root),
                         runbook.SERVICE_USER)
        site.bootstrap()
        steps.serve("kvd --name m1", on=first)
        site.populate()
        site.check(*site.members)
        self.assertEqual(first.terminate(), 0)

    @covers("external-ca.md", "Add or remove a member")
    def test_add_and_remove(self, site, steps):
        m1, m2, m3 = site.members
        start_as_printed(site, site.spare, steps.run("kvctl member add"))
        site.check(m1, m2, m3, site.spare)
        steps.run("kvctl member remove")
        self.assertEqual(m2.process.wait(60), 0)
        site.check(m1, m3, site.spare)

    @covers("external-ca.md", "Replace a member")
    def test_replace(self, site, steps):
        m1, m2, m3 = site.members
        m3.kill()
        with site.spawn(steps.take("kvctl member replace"), stdout=subprocess.PIPE) as command:
            try:
                output = ""
                for line in command.stdout:
                    output += line
                    if "initial-cluster: " in line:
                        break
                start_as_printed(site, site.spare, output)
                self.assertEqual(command.wait(runbook.COMMAND_SECONDS), 0)
            finally:
                command.kill()
        m1.kill()  # the new member must vote
        site.wait_ready(m2, site.spare)
        site.start(m1)
        site.check(m1, m2, site.spare)

    @covers("external-ca.md", "Rejoin a member")
    def test_stale_directory(self, site, steps):
        stale = site.members[2]
        stale.terminate()
        copy_data(stale)
        site.start(stale)
        site.check(*site.members)
        stale.terminate()
        roll_back(stale)
        subprocess.run(["sed", "-i", "/^rejoin:/d", stale.config], check=True)
        site.start(stale)
        self.assertEqual(stale.process.wait(60), 1)
        steps.run("grep", on=stale)
        steps.run("systemctl restart", on=stale)
        site.check(*site.members)

    @covers("external-ca.md", "Quorum loss with an external CA")
    def test_quorum_loss(self, site, steps):
        survivor, m2, m3 = site.members
        site.check(*site.members)
        m2.kill()
        m3.kill()
        eventually("the quorum is missed", lambda: survivor.client.status().leader == 0)
        advice = steps.run("kvctl member survivors")
        for text in ("recover from is m1", "snapshot save", "copy the data directory", "empty the"):
            self.assertIn(text, advice)
        if runbook.SEPARATES_USERS:
            refused = site.shell("KVCTL_COMMAND_TIMEOUT=5s kvctl snapshot save remote.db")
            self.assertNotEqual(refused.returncode, 0)
            self.assertIn("on the surviving member's machine", refused.stderr)
        site.scp("scp certs/root.crt certs/root.key root@10.0.0.1:/run")
        site.must(site.localize(
            "kvctl snapshot save /var/backups/survivor.db --endpoints https://10.0.0.1:2379 "
            "--cacert /etc/kvd/ca.crt --cert /run/root.crt --key /run/root.key", survivor),
            survivor)
        self.assertIn(str(KEYS + 1), site.kvctl(
            "snapshot", "status", survivor.root + "/var/backups/survivor.db", on=survivor))
        for step in ("systemctl stop", "cp", "runuser", "systemctl start"):
            steps.run(step, on=survivor)
        site.check(survivor)
        steps.run_for_each("systemctl stop", (m2, m3))
        steps.run_for_each("find", (m2, m3))
        start_as_printed(site, m2, steps.run("kvctl member add m2"))
        site.check(survivor, m2)
        start_as_printed(site, m3, site.kvctl("member", "add", "m3", "--peer-urls", m3.peer_url))
        site.check(*site.members)

    @covers("external-ca.md", "Clone a cluster with an external CA")
    def test_clone(self, site, steps):
        original, clone = site.members[0], site.spare
        site.check(*site.members)
        self.assertEqual(original.terminate(), 0)
        subprocess.run(["cp", "-aT", original.data_dir, clone.data_dir], check=True)
        site.start(original)
        clone.name = original.name
        clone.configure("name: m1\ninitial-cluster: m1=%s\n" % clone.peer_url)
        refused = site.shell("kvd --force-new-cluster --config-file " + clone.config, clone,
                             service=True)
        self.assertIn("the quorum is not lost", refused.stderr)
        steps.run("runuser", on=clone)
        site.start(clone)
        site.check(clone)
        clone.client.put(b"/app/clone", b"x")
        site.check(*site.members)


@unittest.skipUnless(is_kvd(), "the manual is kvd's")
class Backups(unittest.TestCase):
    @covers("external-ca.md", "Restore with an external CA", populate=False)
    def test_restore_a_cluster(self, site, steps):
        site.members[1].configure("backup-interval: 20s\n")  # for an early first backup
        site.populate()
        site.keys[b"/app/last"] = b"archived"
        revision = site.client().put(b"/app/last", b"archived")
        wait_archived(site, revision, site.members[1].backup_dir)
        lose_all(site)
        for step in ("systemctl stop", "mv", "install"):
            steps.run_for_each(step, site.members)
        steps.run("mkdir")
        steps.run_for_each("scp", site.members, on_workstation=True)
        steps.run_for_each("scp", site.members, on_workstation=True)
        for step in ("chown", "runuser", "systemctl start"):
            steps.run_for_each(step, site.members)
        site.check(*site.members)
        self.assertGreater(site.client().put(b"/later", b""), revision + 10 ** 11)


@unittest.skipUnless(is_kvd(), "the manual is kvd's")
class Authentication(unittest.TestCase):
    @covers("external-ca.md", "Reset a lost root password")
    def test_reset_root_password(self, site, steps):
        member = site.members[0]
        site.must("kvctl auth disable && kvctl user delete root && kvctl user add root:lost &&"
                  " kvctl user grant-role root root && kvctl auth enable")
        self.assertEqual(member.terminate(), 0)
        steps.run("kvctl cert init", on=member, service=True)
        starts = member.log_text().count('"event":"ready"')
        steps.serve("kvd", on=member)
        eventually("it is ready", lambda: member.log_text().count('"event":"ready"') > starts)
        steps.run("kvctl --endpoints", on=member, typed="new password\nnew password\n")
        self.assertEqual(member.terminate(), 0)
        site.start(member)
        site.check(*site.members)
        self.assertIn("root", site.kvctl("--user", "root:new password", "user", "list"))


if __name__ == "__main__":
    report.main()
