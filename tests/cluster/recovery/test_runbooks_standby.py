#!/usr/bin/env tests/tools/python
"""The failover and failback of standby-cluster.md with a stopped mirror, a held lock and a lost
write; see harness/managed_runbook.py. manual/test_manual_standby_cluster.py runs the whole page."""

import shlex
import unittest

from tests.harness import report
from tests.harness.cluster import eventually, is_kvd
from tests.harness.managed import SECONDS, ManagedCluster, User
from tests.harness.managed_runbook import console_commands, covers
from tests.harness.process import Running
from tests.harness.secure import KVCTL

STAGE = 2
NEEDS = ["servers"]


def first_command(heading):
    return console_commands("standby-cluster.md", heading)[0][1]


def keys_of(member):
    return {kv.key: kv.value for kv in member.client.prefix(b"/app/").kvs}


@unittest.skipUnless(is_kvd(), "the manual is kvd's")
class Standby(unittest.TestCase):
    def open_standby(self, site):
        """Its member has a context for each site."""
        cluster = site.processes.enter_context(ManagedCluster("runbook-standby", size=1))
        standby = cluster.start_and_wait().members[0]
        for context, member in (("site-a", site.members[0]), ("site-b", standby)):
            token = member.kvctl("invite", "--user", "root").stdout.strip()
            standby.kvctl("login", token, "--name", context)
        return standby

    def start(self, site, command, member):
        return site.processes.enter_context(
            Running([KVCTL, *shlex.split(command)[1:]], member.environment))

    @covers("standby-cluster.md", "Failover after losing the primary site", size=1)
    def test_failover(self, site, steps):
        primary, standby = site.members[0], self.open_standby(site)
        standby.kvctl("mirror", "--once", "--from-context", "site-a", "--context", "site-b")
        issued = primary.client.put(b"/never mirrored", b"")
        primary.kill()
        site.must(first_command("Failover after losing the primary site"), standby)
        self.assertGreater(standby.client.put(b"/later", b""), issued + 10 ** 11)
        self.assertEqual(keys_of(standby), site.keys)

    @covers("standby-cluster.md", "Failback", size=1)
    def test_failback(self, site, steps):
        primary, standby = site.members[0], self.open_standby(site)
        forward = "--from-context", "site-a", "--context", "site-b"
        standby.kvctl("mirror", "--once", *forward)
        primary.client.put(b"/app/never-mirrored", b"")
        site.stop(primary)
        standby.kvctl("mirror", "cutover", "--source-lost", *forward)
        standby.client.put(b"/app/later", b"yes")
        site.start(primary)
        site.wait_voter(primary)

        command = first_command("Failback").removesuffix(" --once")
        refused = standby.kvctl(*shlex.split(command)[1:], check=False)
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn("/app/never-mirrored", refused.stderr)
        self.start(site, command + " --replace", standby)
        eventually("the old primary follows",
                   lambda: keys_of(primary) == {**site.keys, b"/app/later": b"yes"}, SECONDS)


if __name__ == "__main__":
    User.timeout = "30s"
    report.main()
