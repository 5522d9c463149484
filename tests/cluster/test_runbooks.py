#!/usr/bin/python3
"""The operating procedures of the manual, run as written with TLS, authentication and 10,000 keys.
See runbook.py for how to add one."""

import glob
import gzip
import os
import re
import shlex
import shutil
import subprocess
import unittest

import report
import runbook
from client import prefix_end
from cluster import eventually, is_kvd
from drill import wait_for_backup_processes
from runbook import KEYS, covers

# Every section of these pages that has commands needs a test.
PAGES = ("membership.md", "backup.md")


def start_as_printed(site, machine, output):
    """Runs the kvd command that kvctl printed, with the TLS options that it asks for."""
    command = re.search(r"^ +(kvd .*)", output.replace("\\\n", ""), re.MULTILINE)[1]
    # All machines share one host, so the new one cannot use the others' client port.
    command = re.sub(r"(-client-urls) \S+", r"\1 " + machine.client_url, command)
    site.serve(site.localize(command, machine) + " --cert-file own.crt --key-file own.key"
               " --peer-cert-file own.crt --peer-key-file own.key --peer-trusted-ca-file ca.crt",
               machine)


def copy_data(member):
    shutil.copytree(member.data_dir, member.data_dir + ".copy")


def roll_back(member):
    shutil.rmtree(member.data_dir)
    os.rename(member.data_dir + ".copy", member.data_dir)


def lose_all(site):
    for member in site.members:
        member.kill()
        shutil.rmtree(member.data_dir)
    wait_for_backup_processes(site.path("mnt/backup"))


def restart(site, members):
    for member in members:
        member.terminate()
    site.start(*members)
    site.wait_ready()


def wait_archived(site, revision):
    eventually("the archive reaches revision %d" % revision, lambda: re.search(
        r" %d$" % revision, site.kvctl("snapshot", "list", site.path("mnt/backup")), re.MULTILINE))


class Manual(unittest.TestCase):
    def test_every_section_with_commands_is_covered(self):
        found = {(page, heading) for page in PAGES
                 for heading, commands in runbook.sections(page).items() if commands}
        self.assertEqual(found - runbook.covered, set())


@unittest.skipUnless(is_kvd(), "the manual is kvd's")
class Membership(unittest.TestCase):
    @covers("membership.md", "Start and stop a member", populate=False)
    def test_start_and_stop(self, site, steps):
        first = site.members[0]
        steps.serve("kvd --name m1", on=first)
        site.populate()
        site.check(*site.members)
        self.assertEqual(first.terminate(), 0)

    @covers("membership.md", "Add or remove a member")
    def test_add_and_remove(self, site, steps):
        m1, m2, m3 = site.members
        start_as_printed(site, site.spare, steps.run("kvctl member add"))
        site.check(m1, m2, m3, site.spare)
        steps.run("kvctl member remove")
        self.assertEqual(m2.process.wait(60), 0)
        site.check(m1, m3, site.spare)

    @covers("membership.md", "Replace a member")
    def test_replace(self, site, steps):
        m1, m2, m3 = site.members
        m3.kill()
        with site.spawn(steps.take("kvctl member replace"), m1, stdout=subprocess.PIPE) as command:
            try:
                output = ""
                for line in command.stdout:
                    output += line
                    if "--initial-cluster " in line:
                        break
                start_as_printed(site, site.spare, output)
                self.assertEqual(command.wait(runbook.COMMAND_SECONDS), 0)
            finally:
                command.kill()
        m1.kill()  # the new member must vote
        site.wait_ready(m2, site.spare)
        site.start(m1)
        site.check(m1, m2, site.spare)

    @covers("membership.md", "Rejoin after a disk failure")
    def test_rejoin(self, site, steps):
        lost = site.members[2]
        lost.kill()
        shutil.rmtree(lost.data_dir)
        steps.serve("kvd", on=lost)
        site.check(*site.members)

    @covers("membership.md", "Stale data directory or VM rollback")
    def test_stale_directory(self, site, steps):
        stale = site.members[2]
        stale.terminate()
        copy_data(stale)
        site.start(stale)
        site.check(*site.members)
        stale.terminate()
        roll_back(stale)
        site.start(stale)
        self.assertEqual(stale.process.wait(60), 1)
        steps.serve("kvd", on=stale)
        site.check(*site.members)

    @covers("membership.md", "A member is ahead after all VMs were rolled back")
    def test_snapshots_taken_apart(self, site, steps):
        site.check(*site.members)
        ahead = site.followers()[0]
        m1, m2 = (member for member in site.members if member is not ahead)
        for member in (m1, m2):
            member.pause()
        for member in (m1, m2):
            copy_data(member)
        for member in (m1, m2):
            member.resume()
        site.client(ahead).put(b"/app/later", b"only in the last snapshot")
        for member in (m1, m2):
            member.pause()  # so that the last member records nothing more about them
        self.assertEqual(ahead.terminate(), 0)
        for member in (m1, m2):
            member.kill()
            roll_back(member)
        site.start(m1, m2)
        site.wait_ready(m1, m2)
        for i in range(50):
            m1.client.put(b"/new/%d" % i, b"x")

        site.start(ahead)
        self.assertEqual(ahead.process.wait(60), 1)
        self.assertIn("holds another history than the cluster", ahead.log_tail())
        steps.serve("kvd", on=ahead)
        site.check(*site.members)
        self.assertIn("create    /app/later\nwould recover 1 of",
                      steps.run("kvctl recover", on=ahead))

    @covers("membership.md", "Recover from quorum loss")
    def test_quorum_loss(self, site, steps):
        survivor, m2, m3 = site.members
        site.check(*site.members)
        m2.kill()
        m3.kill()
        eventually("the quorum is missed", lambda: survivor.client.status().leader == 0)
        self.assertIn("recover from is m1", steps.run("kvctl member survivors"))
        steps.run("kvctl snapshot save")
        self.assertIn(str(KEYS + 1), site.kvctl("snapshot", "status",
                                                site.path("backup/survivor.db")))
        self.assertEqual(survivor.terminate(), 0)
        steps.run("kvd", on=survivor)
        site.start(survivor)
        site.check(survivor)
        for count, member in enumerate((m2, m3), 2):
            shutil.rmtree(member.data_dir)
            start_as_printed(site, member, site.kvctl("member", "add", member.name,
                                                      "--peer-urls", member.peer_url))
            site.check(*site.members[:count])

    @covers("membership.md", "Change a member's address")
    def test_change_address(self, site, steps):
        moved = site.members[2]
        self.assertEqual(moved.terminate(), 0)
        steps.run("kvctl member update")
        moved.peer_port = site.spare.peer_port
        site.start(moved)
        site.check(*site.members)

    @covers("membership.md", "Clone a cluster for testing")
    def test_clone(self, site, steps):
        original, clone = site.members[0], site.spare
        site.check(*site.members)
        self.assertEqual(original.terminate(), 0)
        shutil.copytree(original.data_dir, clone.data_dir)
        site.start(original)
        clone.name = original.name
        options = clone.options("%s=%s" % (clone.name, clone.peer_url), None)
        clone.configure(options)
        refused = site.shell("kvd --config-file kvd.yaml --force-new-cluster", clone)
        self.assertIn("the quorum is not lost", refused.stderr)
        steps.run("kvd", on=clone)
        clone.start(options)
        site.check(clone)
        clone.client.put(b"/app/clone", b"x")
        site.check(*site.members)


@unittest.skipUnless(is_kvd(), "the manual is kvd's")
class Backups(unittest.TestCase):
    @covers("backup.md", "Automatic backups")
    def test_automatic_backups(self, site, steps):
        member = site.members[0]
        self.assertEqual(member.terminate(), 0)
        steps.serve("kvd --backup-dir", on=member)
        wait_archived(site, site.client(member).put(b"/last", b"x"))

    @covers("backup.md", "Verify and monitor backups")
    def test_list_backups(self, site, steps):
        site.extra["--backup-dir"] = site.path("mnt/backup")
        restart(site, site.members[:1])
        wait_archived(site, site.client().put(b"/last", b"x"))
        self.assertIn("/m1-", steps.run("kvctl snapshot list"))

    @covers("backup.md", "Off-site backups (S3, rsync)")
    def test_off_site_backups_survive_a_replacement(self, site, steps):
        member, remote = site.members[0], site.path("remote")
        member.variables = {"RCLONE_CONFIG": os.devnull, "RCLONE_CONFIG_S3_TYPE": "alias",
                            "RCLONE_CONFIG_S3_REMOTE": remote}
        option, command = shlex.split(steps.take("--backup-sync"))
        site.extra.update({"--backup-dir": site.path("mnt/backup"), option: command})

        def copied():
            return set(glob.glob(remote + "/kvd/*/*.db"))

        restart(site, [member])
        before = eventually("an off-site backup", copied, 90)
        member.kill()
        shutil.rmtree(member.data_dir)
        os.rename(site.path("mnt/backup"), site.path("mnt/lost"))
        os.mkdir(site.path("mnt/backup"))
        site.serve("env %s kvd --config-file kvd.yaml --rejoin" % shlex.join(
            "%s=%s" % pair for pair in member.variables.items()), member)
        eventually("a backup of the new member", lambda: copied() - before, 90)
        self.assertLess(before, copied())
        self.assertNotIn("backup-sync-deletes", member.log_text())
        site.kvctl("snapshot", "status", before.pop())

    @covers("backup.md", "Manual backups (snapshots)")
    def test_manual_backups(self, site, steps):
        steps.run("kvctl snapshot save")
        self.assertIn(str(KEYS), steps.run("kvctl snapshot status"))
        steps.run("kvctl snapshot save -")
        with gzip.open(site.path("backup/kvd.db.gz")) as packed, \
                open(site.path("unpacked.db"), "wb") as unpacked:
            shutil.copyfileobj(packed, unpacked)
        self.assertIn(str(KEYS), site.kvctl("snapshot", "status", site.path("unpacked.db")))

    @covers("backup.md", "Encrypt backups")
    def test_encrypted_backups(self, site, steps):
        member = site.members[0]
        site.replacements["age1..."] = site.shell(
            "age-keygen -o key && age-keygen -y key", member).stdout.strip()
        self.assertEqual(member.terminate(), 0)
        steps.serve("kvd --backup-dir", on=member)
        wait_archived(site, site.client(member).put(b"/last", b"x"))
        lose_all(site)
        self.assertIn("Restored revision", steps.run("kvctl snapshot restore", on=member))
        self.assertIn("%d of %d" % (KEYS, KEYS), self.keys_in(site, member.data_dir))

    @staticmethod
    def keys_in(site, data_dir):
        with runbook.Site("encrypted-other") as other:
            other.keys = {}
            other.populate()
            return other.kvctl("recover", "/app/", "--from", data_dir)

    @covers("backup.md", "Disaster recovery: restore a cluster")
    def test_restore_a_cluster(self, site, steps):
        site.extra["--backup-dir"] = site.path("mnt/backup")
        restart(site, site.members)
        site.keys[b"/app/last"] = b"archived"
        revision = site.client().put(b"/app/last", b"archived")
        wait_archived(site, revision)
        lose_all(site)
        command = steps.left[0]
        for number, member in enumerate(site.members, 1):
            steps.left = [command.replace("--name m1", "--name " + member.name).replace(
                "urls https://10.0.0.1", "urls https://10.0.0.%d" % number)]
            steps.run("kvctl snapshot restore", on=member)
            site.start(member)
        site.check(*site.members)
        self.assertGreater(site.client().put(b"/later", b""), revision + 10 ** 11)

    @covers("backup.md", "Fencing tokens after a disaster")
    def test_advance_after_a_rollback(self, site, steps):
        for member in site.members:
            member.terminate()
        for member in site.members:
            copy_data(member)
        site.start()
        site.check(*site.members)
        for _ in range(20):
            issued = site.client().put(b"/abandoned", b"")
        for member in site.members:
            member.kill()
        for member in site.members:
            roll_back(member)
        site.start_and_wait()
        steps.run("kvctl revision advance")
        self.assertGreater(site.client().put(b"/later", b""), issued)
        site.check(*site.members)

    @covers("standby-cluster.md", "Failover after losing the primary site")
    def test_failover(self, site, steps):
        with runbook.Site("failover-standby") as standby:
            standby.keys = {}
            standby.populate()
            source = "%s --from-cacert %s/ca.crt --from-user root" % (
                site.members[0].client_url, site.pki)
            standby.variables["KVCTL_FROM_PASSWORD"] = site.password
            standby.kvctl("mirror", "--once", "--from", *source.split())
            issued = site.client().put(b"/never mirrored", b"")
            lose_all(site)
            standby.replacements = {"https://site-a:2379": source,
                                    "https://site-b:2379": standby.members[0].client_url}
            steps.site, standby.keys = standby, site.keys
            steps.run("kvctl mirror cutover")
            self.assertGreater(standby.client().put(b"/later", b""), issued + 10 ** 11)
            standby.check(*standby.members)

    @covers("backup.md", "Recover deleted keys or a deleted prefix")
    def test_recover_a_prefix(self, site, steps):
        site.extra["--backup-dir"] = site.path("mnt/backup")
        restart(site, site.members[:1])
        client = site.client()
        site.kvctl("snapshot", "save", site.path("backup/kvd.db"))
        wait_archived(site, client.put(b"/other", b"x"))
        revision = client.put(b"/other", b"y")
        site.replacements["8212"] = str(revision)

        def delete(compact):
            client.delete(b"/app/", prefix_end(b"/app/"))
            if compact:
                client.compact(client.status().header.revision)

        delete(compact=False)
        self.assertRegex(steps.run("kvctl log"), r"^%d .* root.* DELETE" % (revision + 1))
        self.assertEqual(steps.run("kvctl recover").count("create    /app/"), KEYS)
        self.assertEqual(client.prefix(b"/app/").count, 0)
        steps.run("kvctl recover")
        site.check(*site.members)

        delete(compact=True)
        steps.run("kvctl recover /app/ --from")
        site.check(*site.members)

        delete(compact=True)
        wait_archived(site, client.put(b"/other", b"z"))
        steps.run("kvctl snapshot restore")
        steps.run("kvctl recover /app/ --from")
        steps.run("rm")
        site.check(*site.members)
        self.assertEqual(os.listdir(site.path("var/tmp")), [])


@unittest.skipUnless(is_kvd(), "the manual is kvd's")
class Authentication(unittest.TestCase):
    @covers("authentication.md", "Reset a lost root password")
    def test_reset_root_password(self, site, steps):
        member = site.members[0]
        site.password = None
        self.assertEqual(member.terminate(), 0)
        steps.run("kvctl cert init", on=member)
        starts = member.log_text().count('"event":"ready"')
        steps.serve("kvd", on=member)
        eventually("it is ready", lambda: member.log_text().count('"event":"ready"') > starts)
        steps.run("kvctl --endpoints", on=member, typed="new password\nnew password\n")
        self.assertEqual(member.terminate(), 0)
        site.start(member)
        site.password = "new password"
        site.check(*site.members)


if __name__ == "__main__":
    report.main()
