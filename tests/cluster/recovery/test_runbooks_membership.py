#!/usr/bin/env tests/tools/python
"""The procedures of membership.md, run as written on a cluster from kvd init; see
harness/managed_runbook.py. test_runbooks.py has the disasters."""

import pathlib
import shutil
import unittest

from tests.harness import ports, report
from tests.harness.cluster import eventually, is_kvd
from tests.harness.managed import SECONDS, User
from tests.harness.managed_runbook import ManagedSite, console_steps, covers, missing_lines
from tests.harness.runbook import copy_data, roll_back

STAGE = 2
NEEDS = ["servers"]


def member_id(member):
    return member.client.status().header.member_id


@unittest.skipUnless(is_kvd(), "the manual is kvd's")
class Membership(unittest.TestCase):
    def rejoin(self, site, member, former_id):
        """The member rejoins automatically, but may exit once first, which systemd repairs."""
        exit_codes = []

        def has_rejoined():
            if not member.running():
                exit_codes.append(member.wait_exit())
                site.start(member)
            return member_id(member) != former_id

        member.may_fail = True
        site.start(member)
        eventually("it has a new ID", has_rejoined, SECONDS, 0.1)
        member.may_fail = False
        self.assertIn(exit_codes, ([], [1]))
        site.wait_voter(member)
        site.check(*site.members)

    def test_add_and_remove(self):
        with ManagedSite("add-and-remove") as site:
            m1, m2, m3 = site.members
            m4 = site.new_member()
            site.follow("membership.md", "Move a member to a new machine")
            self.assertEqual(m2.wait_exit(SECONDS), 0)
            site.check(m1, m3, m4)

    @covers("membership.md", "Rejoin after a disk failure")
    def test_rejoin(self, site, steps):
        lost = site.members[2]
        former_id = member_id(lost)
        lost.kill()
        shutil.rmtree(lost.data_dir)
        self.rejoin(site, lost, former_id)

    @covers("membership.md", "Stale data directory or VM rollback")
    def test_stale_directory(self, site, steps):
        stale = site.members[2]
        former_id = member_id(stale)
        site.stop(stale)
        copy_data(stale)
        site.start(stale)
        site.check(*site.members)
        site.stop(stale)
        roll_back(stale)
        self.rejoin(site, stale, former_id)

    @covers("membership-reference.md", "A member is ahead after all VMs were rolled back",
            backups=False)  # a pause would not stop the backup process
    def test_snapshots_taken_apart(self, site, steps):
        m1, m2, ahead = site.members
        former_id = member_id(ahead)
        if site.leader() is ahead:
            site.kvctl("move-leader", m1.name)
        for member in (m1, m2):
            member.pause()
        for member in (m1, m2):
            copy_data(member)
        for member in (m1, m2):
            member.resume()
        site.wait_ready()
        ahead.client.put(b"/app/later", b"only in the last snapshot")
        for member in (m1, m2):
            member.pause()  # so that the last member records nothing more about them
        site.stop(ahead)
        for member in (m1, m2):
            member.kill()
            roll_back(member)
        site.start(m1, m2)
        site.wait_ready(m1, m2)
        for i in range(50):
            m1.client.put(b"/new/%d" % i, b"x")

        ahead.start({**site.options_of(ahead), "--rejoin=false": None})
        self.assertEqual(ahead.wait_exit(SECONDS), 1)
        self.rejoin(site, ahead, former_id)
        self.assertIn("holds another history than the cluster", ahead.log_text())
        (_, scp, _), (_, recover, documented) = console_steps(
            "membership-reference.md", "A member is ahead after all VMs were rolled back")
        site.scp(scp)
        printed = site.must(recover)
        self.assertEqual(missing_lines(documented, printed), [])
        self.assertIn("create    /app/later\nwould recover 1 of", printed)

    @covers("membership.md", "Announce a new IP address manually")
    def test_change_address(self, site, steps):
        moved = site.members[2]
        site.stop(moved)
        config, old_url = pathlib.Path(moved.config_file), moved.peer_url
        moved.peer_port = ports.take()
        site.replacements["https://10.0.0.13:2380"] = moved.peer_url
        site.follow("membership.md", "Announce a new IP address manually")
        config.write_text(config.read_text().replace("-urls: " + old_url,
                                                     "-urls: " + moved.peer_url))
        site.start(moved)
        site.check(*site.members)
        self.assertIn([moved.peer_url], [list(one.peerURLs) for one in moved.client.members()])


if __name__ == "__main__":
    User.timeout = "30s"
    report.main()
