#!/usr/bin/env tests/tools/python
"""An interrupted cutover or failover leaves every key on its lease. The slower cases are in
test_cutover_faults.py."""

import functools
import json
import re
import shlex
import signal
import time

from tests.harness import kvctl, report
from tests.harness.cluster import eventually
from tests.harness.cutover import CHOSEN, KV, LEASE, SECONDS, CutoverCase, Gate, Step

STAGE = 2
NEEDS = ["servers"]

STANDBY_ALARM = bytes.fromhex("f9c4d19be78599bb6b")  # ALARM_MEMBER_STANDBY as a varint


class Failover(CutoverCase):
    def test_a_delayed_revocation_frees_no_lock(self):
        self.start_mirror()
        command, gate = self.interrupt(Step.REVOKE, self.fail_over)
        self.lose_mirror(signal.SIGSTOP)
        self.assert_promoted(command, warns=True)
        gate.release()
        time.sleep(0.5)
        self.assertEqual(self.target.keys(), self.copied)
        self.assertEqual(kvctl.run([self.target.member], "lock", "--try", "/lock%d" % CHOSEN,
                                   "--", "true").returncode, 121)

    def test_a_lease_that_expires_while_its_keys_are_parked_is_granted_again(self):
        self.start_mirror()
        command, gate = self.interrupt(Step.ATTACH, self.fail_over)
        self.target.call(LEASE + "LeaseRevoke", ID=CHOSEN)
        gate.release()
        self.assert_promoted(command)

    def test_a_mirror_that_claims_again_just_before_the_opening_is_awaited(self):
        self.start_mirror()
        self.mirror.signal(signal.SIGSTOP)
        eventually("the claim expires", lambda: not self.target.record(b"running"), SECONDS, 0.2)
        opening = Gate(self.new_relay(), 1, b'"done"')
        command = self.fail_over(via=opening.relay)
        opening.wait()
        _, gate = self.interrupt(Step.GRANT, lambda: self.mirror.signal(signal.SIGCONT))
        opening.release()
        command.wait_error("Waiting for the mirror")
        gate.release()
        self.assert_promoted(command)

    def test_it_warns_if_a_new_mirror_has_not_read_the_ttls(self):
        self.start_mirror()
        self.lose_mirror()
        gate = Gate(self.relay, 1, b", process ")  # its claim
        self.mirror = self.start(via=self.relay)
        gate.wait()
        self.source.member.kill()
        gate.release()
        self.mirror.wait_error("retrying")
        self.assert_promoted(self.fail_over(), warns=True)

    def test_a_key_that_arrives_after_its_lease_has_ended_ends_with_the_mirror(self):
        self.source.add_client(CHOSEN)
        gate = Gate(self.relay, 1, b'"copying"')
        mirror = self.start("--once", via=self.relay)
        gate.wait()
        self.source.call(LEASE + "LeaseRevoke", ID=CHOSEN)
        gate.release()
        self.assertEqual(mirror.wait(), 0, mirror.errors)
        self.assertEqual(self.target.keys().keys(), self.source.keys().keys())
        status = self.start("status")
        self.assertEqual(status.wait(), 0, status.out)
        self.target.call(KV + "DeleteRange", key=b"/services/1")  # its lease is alive
        status = self.start("status")
        self.assertEqual(status.wait(), 4)
        self.assertEqual(status.out, b'only at the source: "/services/1"\n')


class Planned(CutoverCase):
    def test_the_next_mirror_returns_the_keys(self):
        self.check_successor_finishes(Step.GRANT)

    def test_a_lease_that_expires_before_its_keys_are_parked_is_copied_again(self):
        self.start_mirror()
        command, gate = self.interrupt(Step.PARK, self.cut_over)
        self.target.call(LEASE + "LeaseRevoke", ID=CHOSEN)
        gate.release()
        self.assertEqual(command.wait(SECONDS), 0, command.errors + self.mirror.errors)
        self.assertEqual(self.target.keys()[b"/services/%d" % CHOSEN][0], CHOSEN)

    def test_the_leases_that_expire_first_are_renewed_first(self):
        short = range(100, 120)
        for lease in range(self.leases, short.stop):
            self.source.add_client(lease, ttl=60 if lease in short else 300)
        self.start_mirror()
        sent = bytearray()
        self.relay.on_request = sent.extend
        self.assert_promoted(self.cut_over())

        def renewed():
            """The gRPC messages that hold only a one-byte lease ID."""
            return re.findall(b"(?s)\0\0\0\0\x02\x08(.)", sent.partition(b'"own_ttl":true')[2])

        eventually("all are renewed", lambda: len(renewed()) >= short.stop - 1)
        # Each of the seven other threads can lag with one request.
        self.assertGreaterEqual(sum(ord(lease) in short for lease in renewed()[:20]), 13)

    def test_a_canceled_cutover_leaves_the_record_of_a_failover(self):
        self.start_mirror()
        self.mirror.signal(signal.SIGSTOP)
        relay = self.new_relay()
        planned = self.start("cutover", via=relay)
        eventually("it begins", lambda: self.target.record(b"cutover"))
        gate = Gate(relay, 1, b"\x1a\x16\x0a\x14_kvd/mirror/cutover/")  # request_delete_range
        planned.signal(signal.SIGTERM)
        gate.wait()
        self.lose_mirror()
        self.assert_promoted(self.start("cutover", "--source-lost", "--force"), warns=True)
        gate.release()
        self.assertNotEqual(planned.wait(), 0)
        self.assertEqual(json.loads(self.target.record(b"cutover").value)["stage"], "done")

    def test_an_undo_ends_a_waiting_failover(self):
        self.start_mirror()
        command, gate = self.interrupt(
            Step.GRANT, lambda: self.start("cutover", "--source-lost", "--force"))
        self.assertEqual(self.start("cutover", "--undo").wait(), 0)
        self.assertEqual(command.wait(), 4)
        self.assertIn(b"has undone the cutover", command.err)
        gate.release()
        eventually("the lease is extended again", lambda: self.target.granted(CHOSEN) == 600 and
                   self.target.keys() == self.copied)

    def test_it_fails_if_the_mirror_is_gone_after_the_comparison(self):
        self.start_mirror()
        gate = Gate(self.new_relay(), 1, b'"frozen"')
        command = self.start("cutover", via=gate.relay)
        gate.wait()
        self.lose_mirror()
        gate.release()
        self.assertEqual(command.wait(), 4)
        self.assertIn(b"no mirror is running", command.err)
        self.mirror = self.start()
        self.assert_promoted(self.cut_over())

    def test_a_failover_warns_of_leases_that_were_copied_after_an_undo(self):
        self.start_mirror()
        self.assert_promoted(self.cut_over())
        self.lose_mirror()
        self.assertEqual(self.start("cutover", "--undo").wait(), 0)
        self.source.add_client(999)
        self.assertEqual(self.start("--once").wait(), 0)
        self.copied = self.target.keys()
        self.assert_promoted(self.start("cutover", "--source-lost", "--force"), warns=True)


class Prefixes(CutoverCase):
    def follow(self, prefix, *words):
        """Returns when the mirror has settled the leases and follows the source."""
        mirror = self.start("--prefix", prefix, *words)
        mirror.wait_error("source revision")
        value = b"%d" % time.monotonic_ns()
        self.source.call(KV + "Put", key=prefix.encode() + b"probe", value=value)
        copies = 2 if self.target is self.source else 1
        eventually("it follows", lambda: copies == sum(
            kv[2] == value for kv in self.target.keys().values()), SECONDS)
        return mirror

    def lock_version(self):
        return self.target.call(KV + "Range", key=b"/lock1/1").kvs[0].version

    def test_a_mirror_parks_no_lock_of_a_prefix_that_was_cut_over(self):
        self.follow("/lock1/")
        self.assertEqual(
            self.start("cutover", "--prefix", "/lock1/", "--source-lost", "--force").wait(), 0)
        version = self.lock_version()
        other = self.follow("/services/")
        self.assertEqual(self.lock_version(), version)

        other.stop()
        self.target.call(LEASE + "LeaseRevoke", ID=2)  # its TTL is not extended
        self.follow("/services/")
        self.assertIn(b"/services/2", self.target.keys())

        self.assertEqual(self.start("cutover", "--prefix", "/lock1/", "--undo").wait(), 0)
        eventually("the lease is extended again", lambda: self.target.granted(1) == 600, SECONDS)

    def test_a_mirror_within_one_cluster_parks_no_lock(self):
        self.target = self.source
        self.follow("/services/", "--to-prefix", "/copy/")
        self.assertEqual(self.lock_version(), 1)


class Authenticated(CutoverCase):
    def setUp(self):
        super().setUp()
        for words in ("user add root:secret", "user grant-role root root", "user add app:secret",
                      "role add app", "user grant-role app app",
                      "role grant-permission app readwrite '' --prefix", "auth enable"):
            kvctl.must([self.target.member], *shlex.split(words))
        token = self.target.call("etcdserverpb.Auth/Authenticate", name="root",
                                 password="secret").token
        self.target.call = functools.partial(self.target.call, metadata=[("token", token)])

    def test_a_user_without_the_root_role_returns_the_keys(self):
        self.login, self.failover_options = ("--user", "app:secret"), ("--allow-lower-revision",)
        self.check_failover_survives_death(Step.GRANT)

    def test_a_delayed_mirror_does_not_close_the_target_again(self):
        self.login = "--user", "root:secret"
        self.start_mirror("--standby")
        self.mirror.stop()
        gate = Gate(self.relay, 1, STANDBY_ALARM)
        self.mirror = self.start("--standby", via=self.relay)
        gate.wait()
        self.lose_mirror(signal.SIGSTOP)
        self.assert_promoted(self.start("cutover", "--source-lost", "--force"), warns=True)
        gate.release()
        self.mirror.signal(signal.SIGCONT)
        self.mirror.wait_error("The target is independent")
        self.assertNotIn(b"is now a standby", self.mirror.err)


if __name__ == "__main__":
    report.main()
