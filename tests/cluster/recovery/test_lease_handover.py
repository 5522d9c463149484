#!/usr/bin/env tests/tools/python
"""After a cutover, the mirror keeps the source's locks on the target, or reports their loss."""

import re
import signal
import time

from tests.harness import kvctl, manual, report
from tests.harness.cluster import environment, eventually
from tests.harness.cutover import CHOSEN, KV, LEASE, SECONDS, CutoverCase
from tests.harness.process import Running

STAGE = 2
NEEDS = ["servers"]

COMPLETE = b"No lease is left at the source"
LOST = "can have two holders"


class Handover(CutoverCase):
    leases = 0

    def hand_over(self, *options):
        self.mirror = self.start(*options)
        self.mirror.wait_error("The target has all", SECONDS)
        command = self.start("cutover", *options)
        self.assertEqual(command.wait(SECONDS), 0, command.errors)
        self.mirror.wait_error("The target is independent", SECONDS)

    def crash(self):
        self.mirror.signal(signal.SIGKILL)
        self.mirror.wait()

    def hold_lock(self, *options):
        job = self.enterContext(Running(
            kvctl.command([self.source.member], "lock", "/job", *options), environment()))
        eventually("the lock is held", self.source.keys, SECONDS)
        (lease, _, _), = self.source.keys().values()
        return job, lease

    def assert_completes(self, warnings):
        self.assertEqual(self.mirror.wait(SECONDS), 0, self.mirror.errors)
        self.assertIn(COMPLETE, self.mirror.err)
        self.assertEqual(self.mirror.err.count(LOST.encode()), warnings, self.mirror.errors)

    def assert_waits_for(self, job):
        self.mirror.wait_error('the lock "/job" ' + LOST)
        time.sleep(3)  # several scans
        self.assertNotIn(COMPLETE, self.mirror.err)
        job.signal(signal.SIGKILL)
        self.assert_completes(warnings=1)

    def test_the_manuals_unit_restarts_in_time_for_a_default_lock(self):
        unit = manual.block("standby-cluster.md", "Setting up replication", "ini")
        _, lease = self.hold_lock()
        self.hand_over()
        held, ttl = self.target.keys(), self.source.granted(lease)
        eventually("a renewal is almost due", lambda: self.target.call(
            LEASE + "LeaseTimeToLive", ID=lease).TTL <= ttl * 0.7, SECONDS, 0.1)
        self.crash()
        time.sleep(int(re.search(r"(?m)^RestartSec=(\d+)$", unit)[1]))
        self.start()
        time.sleep(ttl)
        self.assertEqual(len(held), 1)
        self.assertEqual(self.target.keys(), held)

    def test_a_restarted_mirror_waits_for_a_lock_that_expired(self):
        job, _ = self.hold_lock("--ttl", "5")
        self.hand_over()
        self.crash()
        eventually("the lock expires", lambda: not self.target.keys(), SECONDS, 0.2)
        self.mirror = self.start()
        self.assert_waits_for(job)

    def test_an_unreachable_source_does_not_complete_the_migration(self):
        self.source.add_client(CHOSEN, ttl=600)
        self.hand_over()
        self.source.member.kill()
        self.assertEqual(self.mirror.wait(60 + SECONDS), 0, self.mirror.errors)
        self.assertIn(b"If clients still use the source, start the mirror again", self.mirror.err)
        self.assertNotIn(b"migration is complete", self.mirror.err)

    def test_a_lease_that_its_moved_client_revoked_is_not_awaited(self):
        self.source.add_client(CHOSEN, ttl=30)
        self.hand_over()
        self.target.call(LEASE + "LeaseRevoke", ID=CHOSEN)
        self.assert_completes(warnings=0)

    def test_leases_without_a_mirrored_lock_are_not_awaited(self):
        keys = {1: b"/app/service", 2: b"/other/lock/2"}
        for lease, key in keys.items():
            self.source.call(LEASE + "LeaseGrant", ID=lease, TTL=600)
            self.source.call(KV + "Put", key=key, lease=lease)
        self.hand_over("--prefix", "/app/")
        self.crash()
        for lease in keys:
            self.target.call(LEASE + "LeaseRevoke", ID=lease)
        for words in ("reopen --yes", "lock /app/newer --detach --ttl 1h", "user add root:secret",
                      "user grant-role root root", "user add app:secret", "role add app",
                      *("role grant-permission app read %s --prefix" % prefix
                        for prefix in ("/app/", "/other/", "_kvd/mirror/")),
                      "user grant-role app app", "auth enable"):
            kvctl.must([self.source.member], *words.split())
        self.mirror = self.enterContext(Running(
            kvctl.command([self.target.member], "mirror", "--prefix", "/app/", "--from-user", "app",
                          "--from", self.source.member.client_url),
            {**environment(), "KVCTL_FROM_PASSWORD": "secret"}))
        self.assert_completes(warnings=0)

    def test_the_refusal_of_another_source_says_how_to_keep_the_data(self):
        self.source.call(KV + "Put", key=b"/key")
        self.assertEqual(self.start("--once").wait(SECONDS), 0)
        self.source = self.start_site("rebuilt", 1, self.target_server())
        refused = self.start()
        self.assertEqual(refused.wait(SECONDS), 4)
        remedy = re.search(r"only copy.* kvctl mirror (.*?)\.", refused.err.decode())
        self.assertTrue(remedy, refused.errors)
        self.assertEqual(self.start(*remedy[1].split()).wait(SECONDS), 0)
        self.assertIn(b"/key", self.target.keys())


if __name__ == "__main__":
    report.main()
