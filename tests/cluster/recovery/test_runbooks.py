#!/usr/bin/env tests/tools/python
"""The table of disasters in the guide, run as written on a cluster from kvd init; see
harness/managed_runbook.py. The other test_runbooks_*.py have the remaining procedures."""

import pathlib
import re
import shlex
import shutil
import time
import unittest

from tests.harness import report, runbook
from tests.harness.cluster import eventually, is_kvd
from tests.harness.managed import SECONDS, User
from tests.harness.managed_runbook import ManagedSite, console_commands
from tests.harness.member_each import MemberEach

STAGE = 2
NEEDS = ["servers"]

# Every section of these pages that has commands needs a test.
PAGES = ("membership.md", "membership-reference.md", "backup.md", "backup-reference.md",
         "guide/disasters.md", "authentication.md", "console.md", "migrating-from-etcd.md",
         "standby-cluster.md", "upgrading.md")
# The tests that read a section's commands in their own way.
OTHER_TESTS = {
    ("guide/disasters.md", "Look at a point in time"): "cluster/setup/test_guide.py",
    ("console.md", "Open the console"): "interop/test_console.py",
    ("upgrading.md", "Upgrade the static archive"): "deb/archives",
    ("guide/disasters.md", "Restore before a failed command"): "cluster/setup/test_guide.py",
    ("migrating-from-etcd.md", "Migrating through a snapshot"): "interop/test_etcd_snapshot.py",
    ("migrating-from-etcd.md", "Migrating with a mirror"): "interop/test_migration.py",
    ("migrating-from-etcd.md", "Migrating back to etcd"): "interop/test_migration.py",
}


class Manual(unittest.TestCase):
    def test_every_section_with_commands_is_covered(self):
        here = pathlib.Path(__file__).parent
        tests = "".join(path.read_text(encoding="utf-8")
                        for path in [*here.glob("test_runbooks*.py"),
                                     *here.parent.glob("manual/test_*.py"),
                                     here.parent / "setup/test_guide.py"])
        covered = re.findall(r'(?:@covers|\.follow|console_commands)\("([^"]+)",\s+"([^"]+)"',
                             tests)
        covered += [(page, heading) for (page, heading), test in OTHER_TESTS.items()
                    if page in (here.parents[1] / test).read_text(encoding="utf-8")]
        found = {(page, heading) for page in PAGES
                 for heading, commands in runbook.sections(page).items()
                 if commands or console_commands(page, heading)}
        self.assertEqual(found - set(covered), set())


@unittest.skipUnless(is_kvd(), "the manual is kvd's")
class Disasters(unittest.TestCase):
    """The rows of the table in guide/disasters.md."""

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

            plain, dry_run, exact = site.follow("guide/disasters.md", "Recover keys")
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
            site.follow("guide/disasters.md", "Replace a member")
            site.check(m1, m2, site.members[3])

    def test_quorum_lost(self):
        with ManagedSite("quorum-lost") as site:
            m1, m2, m3 = site.members
            revision = m1.client.put(b"/last", b"acknowledged")
            m2.kill()
            m3.kill()
            output = site.follow("guide/disasters.md", "Recover from quorum loss")[0].stdout
            self.assertGreaterEqual(int(re.search(r"has revision (\d+) of ", output)[1]), revision)
            self.assertRegex(output, r"Dropped members: m[23], m[23]\.")
            site.check(m1, m2, m3, advanced=True)
            self.assertEqual(m3.client.get(b"/last").value, b"acknowledged")
            site.follow("guide/disasters.md", "Check")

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
            site.follow("guide/disasters.md", "Restore a cluster")
            site.check(*site.members, advanced=True)
            self.assertEqual(site.members[2].client.get(b"/last").value, b"archived")

    def test_an_old_majority_resumes(self):
        with ManagedSite("resumed") as site:
            m1, m2, m3 = site.members
            m2.kill()
            m3.kill()
            self.assertEqual(site.type("m1", "kvd init --from-survivor").returncode, 0)
            site.wait_ready(m1)
            self.assertIn(m3.client_url, site.app.credentials()["endpoints"])
            site.app.kvctl("doctor")  # those endpoints are no problem
            site.host.wait_line(site.publish(), SECONDS)  # it has used the recovered cluster
            site.stop(m1)  # or they would yield
            site.start(m2, m3)
            site.wait_ready(m2, m3)
            site.start(m1)
            site.wait_ready(m1)
            for user in (m1, site.app):
                output = user.kvctl("doctor", check=False).stdout
                self.assertRegex(output, r"m2 .* old cluster .* with a quorum.*\nm3 .* old cluster")
                self.assertEqual(re.findall(r"Recovered at .* from a (\w+)", output), ["survivor"])
            self.assertEqual(m2.kvctl("endpoint", "health", check=False).returncode, 1)
            output = m2.kvctl("doctor", check=False).stdout
            self.assertIn(m1.client_url + " belongs to a second cluster", output)
            self.assertNotIn("kvctl login", output)

            site.host.wait_line(site.publish(), SECONDS)
            self.assertIn(m3.client_url, site.app.credentials()["endpoints"])
            site.stop(m1)
            refused = site.app.kvctl("put", "/site/key", "x", "--command-timeout", "2s",
                                     check=False)
            remedy = re.search(r"replaced this cluster.* delete (\S+)", refused.stderr)
            self.assertTrue(remedy, refused.stderr)
            self.assertIn(remedy[1], site.app.kvctl("doctor", check=False).stdout)
            site.app.kvctl("get", "/site/key", "--context", "app", "--endpoints", m2.client_url)
            eventually("the host refuses it too", lambda: "replaced this" in str(site.host.errors))
            self.assertIsNone(m2.client.get(b"/site/key"))
            pathlib.Path(remedy[1]).unlink()
            site.app.kvctl("put", "/site/key", "x")

    def test_a_test_copy_replaces_nothing(self):
        with ManagedSite("test-copy", size=1, backups=False) as site:
            original, copy = site.members[0], site.new_member()
            copy.name = "m4"
            site.replacements["production.db"] = site.path("production.db")
            _, created, counted = site.follow("backup-reference.md", "Test copies with --force")
            self.assertEqual(int(counted.stdout), len(site.keys))
            self.assertIn("This is a test copy", created.stdout)
            self.assertNotIn("Dropped members", created.stdout)
            self.assertRegex(copy.kvctl("doctor").stdout, "Warning: m1 .* original cluster")

            # Without --force, kvd cannot tell a copy from a recovery.
            site.stop(original)
            undeclared = site.new_member()
            site.set_up(undeclared, ["init", "--from", site.path("production.db"), "--ca-key",
                                     original.trust_dir + "/ca.key"])
            site.start(original)
            site.wait_ready(original)
            site.app.kvctl("put", "/site/key", "x", "--context", "app", "--endpoints",
                           undeclared.client_url)
            site.app.kvctl("put", "/site/key", "y")
            self.assertEqual(original.client.get(b"/site/key").value, b"y")

    def test_restores_on_two_machines_are_reported_to_each_administrator(self):
        with ManagedSite("two-restores", size=2, backups=False) as site:
            site.kvctl("snapshot", "save", site.path("backup.db"))
            for member in site.members:
                site.stop(member)
            for member in site.members:  # --force without a quorum is no test copy
                result = member.set_up("init", "--from", site.path("backup.db"), "--force")
                self.assertIn("Dropped members", result.stdout)
            site.start()
            site.wait_ready()
            for member, other in (site.members, site.members[::-1]):
                done = member.kvctl("doctor", check=False)
                self.assertEqual(done.returncode, 1, done.stdout)
                self.assertRegex(done.stdout, other.name + " .* a second cluster is running")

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
            site.follow("guide/disasters.md", "Point-in-time recovery")
            site.check(*site.members, advanced=True, keeps_lock=False)
            self.assertEqual(site.members[2].client.get(b"/value").value, b"good")


if __name__ == "__main__":
    User.timeout = "30s"
    report.main()
