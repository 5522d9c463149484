#!/usr/bin/env tests/tools/python
"""Interrupted cutovers and failovers to three members of kvd or etcd, and with many leases.

LEASES sets how many the class ManyLeases uses.
"""

import os
import signal
import time

from tests.harness import report
from tests.harness.cluster import eventually, reference_etcd
from tests.harness.cutover import CHOSEN, SECONDS, CutoverCase, Gate, Step

STAGE = 3
NEEDS = ["servers"]


class ToKvd(CutoverCase):
    members = 3
    leases = 300  # three batches

    def test_the_mirror_dies_before_parking(self):
        self.check_failover_survives_death(Step.PARK)

    def test_the_mirror_dies_before_revoking(self):
        self.check_failover_survives_death(Step.REVOKE)

    def test_the_mirror_dies_before_granting(self):
        self.check_failover_survives_death(Step.GRANT)

    def test_the_mirror_dies_before_attaching(self):
        self.check_failover_survives_death(Step.ATTACH)

    def test_the_mirror_dies_while_attaching(self):
        self.check_failover_survives_death(Step.ATTACH, deliver=True)

    def test_the_next_mirror_returns_the_keys_while_a_member_is_paused(self):
        next(member for member in self.target.cluster.followers()
             if member is not self.target.member).pause()
        self.check_successor_finishes(Step.ATTACH)

    def test_a_mirror_that_resumes_after_the_opening_revokes_nothing(self):
        self.start_mirror()
        command, gate = self.interrupt(Step.PARK, self.fail_over)
        self.mirror.signal(signal.SIGSTOP)
        gate.release()
        self.assert_promoted(command, warns=True)
        self.mirror.signal(signal.SIGCONT)
        self.assertEqual(self.mirror.wait(SECONDS), 0, self.mirror.errors)
        self.assertEqual(self.target.keys(), self.copied)

    def test_the_source_is_lost_during_a_cutover_and_the_failover_dies_too(self):
        self.start_mirror()
        command, gate = self.interrupt(Step.GRANT, self.cut_over)
        command.stop()
        self.lose_mirror()
        gate.release(deliver=False)
        returning = Gate(self.new_relay(), 2)  # its grant, and then the keys
        command = self.fail_over(via=returning.relay)
        returning.wait()
        command.stop()
        returning.release(deliver=False)
        self.assertIn("parked", self.target.mark())
        self.assert_promoted(self.fail_over(), warns=True)

    def test_the_target_restarts_and_the_failover_is_repeated(self):
        self.start_mirror()
        command, gate = self.interrupt(Step.GRANT, self.fail_over)
        command.stop()
        for member in self.target.cluster.members:
            member.kill()
        gate.release(deliver=False)
        self.target.cluster.start_and_wait()
        self.assert_promoted(self.fail_over())


class ToEtcd(ToKvd):
    failover_options = ("--allow-lower-revision",)

    def target_server(self):
        return reference_etcd()


class LostClaim(CutoverCase):
    def test_a_spare_mirror_does_not_report_restored_ttls(self):
        self.start_mirror()
        spare = self.start()
        spare.wait_error("another mirror is writing")
        self.source.member.kill()
        spare.wait_error("retrying")
        self.lose_mirror()
        self.assert_promoted(self.fail_over(), warns=True)

    def test_a_revocation_that_the_mirror_has_given_up_frees_no_lock(self):
        self.start_mirror()
        command, gate = self.interrupt(Step.REVOKE, self.fail_over)
        command.signal(signal.SIGSTOP)
        eventually("the claim expires", lambda: not self.target.record(b"running"), SECONDS, 0.2)
        gate.bypass()
        eventually("the mirror finishes", lambda: self.target.mark()["own_ttl"], SECONDS, 0.2)
        command.signal(signal.SIGCONT)
        self.assert_promoted(command)
        gate.release()
        time.sleep(0.5)
        self.assertEqual(self.target.keys(), self.copied)


class ManyLeases(CutoverCase):
    leases = int(os.environ.get("LEASES", "2500"))

    def test_a_failover_restores_every_ttl(self):
        self.start_mirror()
        self.assert_promoted(self.fail_over())

    def test_a_cutover_over_a_slow_link_keeps_short_live_locks(self):
        for lease in range(CHOSEN + 1, CHOSEN + 6):
            self.source.add_client(lease, ttl=2)
            self.keep_alive(lease)
        self.start_mirror()
        self.relay.on_request = lambda _: time.sleep(0.008)
        self.assert_promoted(self.cut_over())
        time.sleep(5)
        self.assertEqual(self.target.keys().items() ^ self.copied.items(), set())


if __name__ == "__main__":
    report.main()
