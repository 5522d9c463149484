#!/usr/bin/python3
"""The operating procedures of the manual, run as written in the setup of external-ca.md, with
10,000 keys. See runbook.py for how to add one. The table of disasters runs on a cluster from
kvd init; see support/managed_runbook.py."""

import glob
import gzip
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import time
import unittest

import report
import runbook
from cluster import eventually, is_kvd
from runbook import KEYS, covers
from support.managed import SECONDS, User
from support.managed_runbook import ManagedSite, console_commands
from support.member_each import MemberEach

# Every section of these pages that has commands needs a test.
PAGES = ("membership.md", "backup.md")


def start_as_printed(site, machine, output):
    """Starts a member with the YAML settings that kvctl printed."""
    settings = "".join(re.findall(r"^([\w-]+: '.*'\n)", output, re.MULTILINE))
    # All machines share one host, so the new one cannot use the others' client port.
    machine.configure(re.sub(r"(-client-urls): .*", r"\1: " + machine.client_url, settings))
    site.start(machine)


def remove_rejoin(member):
    """As in a configuration that does not come from the installation guide."""
    subprocess.run(["sed", "-i", "/^rejoin:/d", member.config], check=True)


def rejoin(steps, member):
    steps.run("grep", on=member)
    steps.run("systemctl restart", on=member)


def copy_data(member):
    subprocess.run(["cp", "-a", member.data_dir, member.data_dir + ".copy"], check=True)


def roll_back(member):
    shutil.rmtree(member.data_dir)
    os.rename(member.data_dir + ".copy", member.data_dir)


def lose_all(site):
    for member in site.members:
        member.kill()


def restart(site, member, settings):
    member.configure(settings)
    site.systemctl("systemctl restart kvd", member)
    site.wait_ready()


def wait_archived(site, revision, directory):
    eventually("the archive reaches revision %d" % revision, lambda: re.search(
        r" %d$" % revision, site.kvctl("snapshot", "list", directory, on=site.members[0]),
        re.MULTILINE))


class Manual(unittest.TestCase):
    def test_every_section_with_commands_is_covered(self):
        found = {(page, heading) for page in PAGES
                 for heading, commands in runbook.sections(page).items() if commands}
        self.assertEqual(found - runbook.covered, set())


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
    @covers("membership.md", "Start and stop a member", populate=False)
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

    @covers("membership.md", "Rejoin after a disk failure")
    def test_rejoin(self, site, steps):
        lost = site.members[2]
        lost.kill()
        shutil.rmtree(lost.data_dir)
        rejoin(steps, lost)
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
        remove_rejoin(stale)
        site.start(stale)
        self.assertEqual(stale.process.wait(60), 1)
        rejoin(steps, stale)
        site.check(*site.members)

    @covers("membership.md", "A member is ahead after all VMs were rolled back")
    def test_snapshots_taken_apart(self, site, steps):
        site.check(*site.members)
        ahead = site.followers()[0]
        m1, m2 = (member for member in site.members if member is not ahead)
        for member in (m1, m2):  # a pause does not stop the backup process
            eventually("its first backup", lambda m=member: "backup-made" in m.log_text(), 90)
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

        remove_rejoin(ahead)
        site.start(ahead)
        self.assertEqual(ahead.process.wait(60), 1)
        self.assertIn("holds another history than the cluster", ahead.log_tail())
        rejoin(steps, ahead)
        site.check(*site.members)
        steps.execute(steps.pop("scp").replace("10.0.0.3", "10.0.0." + ahead.name[1:]))
        self.assertIn("create    /app/later\nwould recover 1 of", steps.run("kvctl recover"))

    @covers("membership.md", "Quorum loss with an external CA")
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

    @covers("membership.md", "Change a member's address")
    def test_change_address(self, site, steps):
        moved = site.members[2]
        self.assertEqual(moved.terminate(), 0)
        steps.run("kvctl member update")
        moved.peer_port = site.spare.peer_port
        moved.configure("listen-peer-urls: %s\ninitial-advertise-peer-urls: %s\n"
                        % (moved.peer_url, moved.peer_url))
        site.start(moved)
        site.check(*site.members)

    @covers("membership.md", "Clone a cluster for testing")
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
    @covers("backup.md", "Automatic backups")
    def test_automatic_backups(self, site, steps):
        member = site.members[0]
        self.assertEqual(member.terminate(), 0)
        steps.serve("kvd --backup-dir", on=member)
        wait_archived(site, site.wait_writable(member), site.path("mnt/backup"))

    @covers("backup.md", "Verify and monitor backups")
    def test_list_backups(self, site, steps):
        restart(site, site.members[0], "backup-dir: %s\n" % site.path("mnt/backup"))
        wait_archived(site, site.client().put(b"/last", b"x"), site.path("mnt/backup"))
        self.assertIn("/m1-", steps.run("kvctl snapshot list", on=site.members[0]))

    @covers("backup.md", "Off-site backups (S3, rsync)")
    def test_off_site_backups_survive_a_replacement(self, site, steps):
        member, remote = site.members[0], site.path("var/tmp/remote")
        member.variables = {"RCLONE_CONFIG": os.devnull, "RCLONE_CONFIG_S3_TYPE": "alias",
                            "RCLONE_CONFIG_S3_REMOTE": remote}
        option, command = shlex.split(steps.take("--backup-sync"))

        def copied():
            return set(glob.glob(remote + "/kvd/*/*.db"))

        restart(site, member, "%s: '%s'\n" % (option[2:], command))
        before = eventually("an off-site backup", copied, 90)
        member.kill()
        shutil.rmtree(member.data_dir)
        os.rename(member.backup_dir, member.backup_dir + ".lost")
        runbook.make_directory(member.backup_dir, runbook.SERVICE_USER, 0o700)
        restart(site, member, "")
        eventually("a backup of the new member", lambda: copied() - before, 90)
        self.assertLess(before, copied())
        self.assertNotIn("backup-sync-deletes", member.log_text())
        site.kvctl("snapshot", "status", before.pop(), on=member)

    @covers("backup.md", "Manual backups (snapshots)")
    def test_manual_backups(self, site, steps):
        steps.run("kvctl snapshot save")
        self.assertIn(str(KEYS), steps.run("kvctl snapshot status"))
        steps.run("kvctl snapshot save -")
        with gzip.open(site.path("backup/kvd.db.gz")) as packed, \
                open(site.path("unpacked.db"), "wb") as unpacked:
            shutil.copyfileobj(packed, unpacked)
        self.assertIn(str(KEYS), site.kvctl("snapshot", "status", site.path("unpacked.db"),
                                            on=site.members[0]))

    @covers("backup.md", "Encrypt backups")
    def test_encrypted_backups(self, site, steps):
        member = site.members[0]
        key = site.localize("/etc/kvd/backup.key", member)
        site.replacements["age1..."] = site.must(
            "age-keygen -o %s && age-keygen -y %s" % (key, key), member).strip()
        runbook.give(key, runbook.SERVICE_USER)
        self.assertEqual(member.terminate(), 0)
        steps.serve("kvd --backup-dir", on=member)
        wait_archived(site, site.wait_writable(member), site.path("mnt/backup"))
        lose_all(site)
        site.must("find %s -mindepth 1 -delete" % member.data_dir, member)
        self.assertIn("Restored revision", steps.run("runuser", on=member))
        self.assertIn("%d of %d" % (KEYS, KEYS), self.keys_in(member.data_dir))

    @staticmethod
    def keys_in(data_dir):
        with runbook.Site("encrypted-other") as other:
            other.keys = {}
            other.populate()
            runbook.give(shutil.copytree(data_dir, other.path("workstation/restored")),
                         runbook.WORKSTATION_USER)
            return other.kvctl("recover", "/app/", "--from", "restored")

    @covers("backup.md", "Restore with an external CA")
    def test_restore_a_cluster(self, site, steps):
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

    @covers("backup.md", "Revisions of 16 digits")
    def test_advance_past_a_microsecond_revision(self, site, steps):
        issued = time.time_ns() // 1000
        steps.run("kvctl revision advance")
        self.assertGreater(site.client().put(b"/later", b""), issued)

    @covers("standby-cluster.md", "Failover after losing the primary site")
    def test_failover(self, site, steps):
        with runbook.Site("failover-standby") as standby:
            standby.keys = {}
            standby.populate()
            source = "{0} --from-cacert {1}/ca.crt --from-cert {1}/root.crt --from-key " \
                "{1}/root.key".format(site.members[0].client_url, site.path("workstation/certs"))
            standby.kvctl("mirror", "--once", "--from", *source.split())
            issued = site.client().put(b"/never mirrored", b"")
            lose_all(site)
            standby.replacements = {"https://site-a:2379": source,
                                    "https://site-b:2379": standby.members[0].client_url}
            steps.site, standby.keys = standby, site.keys
            steps.run("kvctl mirror cutover")
            self.assertGreater(standby.client().put(b"/later", b""), issued + 10 ** 11)
            standby.check(*standby.members)


@unittest.skipUnless(is_kvd(), "the manual is kvd's")
class Authentication(unittest.TestCase):
    @covers("authentication.md", "Reset a lost root password")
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


@unittest.skipUnless(is_kvd(), "the manual is kvd's")
class Disasters(unittest.TestCase):
    """The rows of the table in backup.md."""

    def test_bad_writes_and_a_mass_delete(self):
        with ManagedSite("bad-writes") as site:
            m1 = site.members[0]
            site.replacements["/app/"] = "/site/"  # with the lock and the host's releases
            m1.client.put(b"/site/deleted", b"good")
            site.wait_archived(m1.client.put(b"/site/changed", b"good"))
            target = int(time.time()) + 1
            eventually("the target has passed", lambda: time.time() > target + 1)
            site.replacements["2026-12-18 14:05"] = time.strftime("%F %T", time.localtime(target))
            site.host.wait_line(site.publish(), SECONDS)
            m1.client.delete(b"/site/deleted")
            m1.client.put(b"/site/changed", b"bad")
            revision = m1.client.put(b"/site/newer", b"bad")
            site.wait_archived(revision)
            m1.client.compact(revision)
            self.assertEqual(site.app.kvctl("recover", "/site/", "--exact", "--rev",
                                            str(revision - 1), check=False).returncode, 6)

            plain, dry_run, exact = site.follow("backup.md",
                                                "Recover deleted keys or a deleted prefix")
            self.assertIn("recovered 1 of", plain.stdout)
            self.assertIn("delete    /site/newer\n", dry_run.stdout)
            self.assertIn("1 skipped: lock", exact.stdout)
            for key in (b"/site/changed", b"/site/deleted"):
                self.assertEqual(m1.client.get(key).value, b"good")
            self.assertIsNone(m1.client.get(b"/site/newer"))
            eventually("the host has the earlier release", lambda: pathlib.Path(
                site.app.dir, "conf", "file").read_text(encoding="ascii") == "release 1\n", SECONDS)
            site.check(*site.members)

    def test_a_dead_host(self):
        with ManagedSite("dead-host") as site:
            m1, m2, m3 = site.members
            m3.kill()
            site.new_member()
            self.assertIn("would invite the successor",
                          m1.kvctl("invite", "--replace", "m3", "--dry-run").stdout)
            self.assertNotIn("unused", m1.kvctl("invite", "--list").stdout)
            site.follow("membership.md", "Replace a member")
            site.check(m1, m2, site.members[3])

    def test_quorum_lost(self):
        with ManagedSite("quorum-lost") as site:
            m1, m2, m3 = site.members
            revision = m1.client.put(b"/last", b"acknowledged")
            m2.kill()
            m3.kill()
            output = site.follow("membership.md", "Recover from quorum loss")[0].stdout
            self.assertGreaterEqual(int(re.search(r"has revision (\d+) of ", output)[1]), revision)
            self.assertRegex(output, r"Dropped members: m[23], m[23]\.")
            site.check(m1, m2, m3, advanced=True)
            self.assertEqual(m3.client.get(b"/last").value, b"acknowledged")

    def test_everything_lost(self):
        """The members have restarted on empty disks, and wait for each other."""
        with ManagedSite("everything-lost") as site:
            site.wait_archived(site.members[0].client.put(b"/last", b"archived"))
            for member in site.members:
                member.kill()
            for member in site.members:
                shutil.rmtree(member.data_dir)
            starts = [len(member.log_text()) for member in site.members]
            site.start()
            eventually("they wait", lambda: all("join-waits" in member.log_text()[start:]
                                                for member, start in zip(site.members, starts)))
            site.follow("backup.md", "Restore a cluster")
            site.check(*site.members, advanced=True)
            self.assertEqual(site.members[2].client.get(b"/last").value, b"archived")

    def test_an_old_majority_resumes(self):
        with ManagedSite("resumed") as site:
            m1, m2, m3 = site.members
            m2.kill()
            m3.kill()
            self.assertEqual(site.type("m1", "kvd init --from-survivor").returncode, 0)
            site.start(m2, m3)
            site.wait_ready(m2, m3)
            for user in (m1, site.app):
                output = user.kvctl("doctor", check=False).stdout
                self.assertRegex(output, r"m2 .* old cluster .* with a quorum.*\nm3 .* old cluster")
                self.assertEqual(re.findall(r"Recovered at .* from a (\w+)", output), ["survivor"])

    def test_upgrade(self):
        with ManagedSite("upgrade") as site:  # a restart stands in for ssh and apt-get
            (_, command), = console_commands("upgrading.md", "Perform a rolling upgrade")
            words = shlex.split(command)
            ssh = words.index("ssh")
            with MemberEach(words[:ssh - 1], site.members[0].environment, words[ssh:]) as each:
                def restart_member(_):
                    name = re.findall(r"(\w+): running", each.output())[-1]
                    member = next(one for one in site.members if one.name == name)
                    self.assertEqual(each.arguments[3], member.endpoint.rpartition(":")[0])
                    site.stop(member)
                    site.start(member)

                self.assertEqual(len(each.finish(restart_member)), 3)
                self.assertEqual(each.output().count("it has restarted"), 3)
            site.check(*site.members)

    def test_point_in_time(self):
        with ManagedSite("point-in-time") as site:
            client = site.members[0].client
            site.wait_archived(client.put(b"/value", b"good"))
            target = int(time.time()) + 1
            eventually("the target has passed", lambda: time.time() > target + 1)
            site.wait_archived(client.put(b"/value", b"bad"))
            site.replacements["2026-12-18 14:05"] = time.strftime("%F %T", time.localtime(target))
            dry_run = site.follow("backup.md", "Point-in-time recovery", failing="--dry-run")[0]
            self.assertRegex(dry_run.stderr, "backups are verified .* a quorum of the old cluster")
            site.check(*site.members, advanced=True)
            self.assertEqual(site.members[2].client.get(b"/value").value, b"good")


if __name__ == "__main__":
    User.timeout = "30s"
    report.main()
