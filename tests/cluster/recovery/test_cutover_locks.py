#!/usr/bin/env tests/tools/python
"""mirror cutover --no-locks carries no lock, and a mirror within one cluster keeps none alive."""

from tests.harness import report
from tests.harness.cluster import eventually
from tests.harness.cutover import CHOSEN, KV, LEASE, SECONDS, CutoverCase, Gate, Step
from tests.harness.process import Running

STAGE = 2
NEEDS = ["servers"]

CONDITION = 4
DEPENDS = "depend on the running mirror"


class Case(CutoverCase):
    leases = 0

    def add(self, key: bytes, lease: int, ttl: int = 300) -> None:
        if not self.source.granted(lease):
            self.source.call(LEASE + "LeaseGrant", ID=lease, TTL=ttl)
        self.source.call(KV + "Put", key=key, lease=lease)

    def follow(self, *options: str) -> None:
        self.mirror = self.start(*options, via=self.relay)
        self.mirror.wait_error("The target has all", SECONDS)

    def exits(self, code: int, command: Running) -> str:
        self.assertEqual(command.wait(SECONDS), code, command.errors)
        return str(command.err.decode())

    def without_locks(self, *options: str) -> Running:
        return self.start("cutover", "--no-locks", *options)


class NoLocks(Case):
    def test_a_refusal_names_the_locks_and_changes_nothing(self) -> None:
        for key, lease in (b"/a/1", 1), (b"/a/-2", -2), (b"/b\x1b/-2.shared", -2), (b"/web", 3):
            self.add(key, lease)
        for number in range(30):
            self.add(b"/many%d/1.slots-2.x" % number, 1)
        self.follow()
        errors = self.exits(CONDITION, self.without_locks())
        for text in '"/a"', r'"/b\x1b"', "... and more", "33 lock holders or waiters":
            self.assertEqual(errors.count(text), 1, errors)
        self.assertIsNone(self.target.record(b"cutover"))
        self.assertIn("cannot be combined", self.exits(128, self.without_locks("--source-lost")))
        for lease in 1, -2:
            self.source.call(LEASE + "LeaseRevoke", ID=lease)
        self.source.call(KV + "Put", key=b"/unleased/0")
        self.assertNotIn(DEPENDS, self.exits(0, self.without_locks()))
        self.assertEqual(self.target.keys().keys(), {b"/web", b"/unleased/0"})
        self.assertIn("already complete", self.exits(0, self.without_locks()))

    def test_a_lock_taken_just_before_the_freeze_is_refused(self) -> None:
        self.add(b"/web", CHOSEN)
        self.follow()
        eventually("the mirror follows", lambda: self.target.record(b"intact"), SECONDS)
        gate = Gate(self.relay, Step.READ)
        command = self.without_locks()
        gate.wait()
        self.add(b"/late/1", 1)
        gate.release()
        self.assertRegex(self.exits(CONDITION, command), '(?s)"/late".*source refuses puts.*--undo')
        self.assertNotIn("already complete", self.exits(CONDITION, self.without_locks()))
        self.exits(0, self.without_locks("--undo"))
        self.source.call(KV + "DeleteRange", key=b"/late/1")
        self.exits(0, self.without_locks())

    def test_without_the_option_locks_keep_their_order_and_cause_a_warning(self) -> None:
        for lease in -9, -1:
            self.add(b"/job/%x" % lease, lease)
        self.follow()
        self.assertRegex(self.exits(0, self.cut_over()), '(?s)"/job".*' + DEPENDS)
        keys = self.target.keys()
        self.assertLess(keys[b"/job/-9"][1], keys[b"/job/-1"][1])
        self.assertIn("already complete", self.exits(CONDITION, self.without_locks()))


class OneCluster(Case):
    def setUp(self) -> None:
        self.source = self.target = self.start_site("both", 1, self.target_server())
        self.relay = self.new_relay()

    def test_leased_keys_are_copied_and_expire(self) -> None:
        self.add(b"/old/alive", 1)
        self.follow("--prefix", "/old/", "--to-prefix", "/new/")
        self.add(b"/old/dead", 2, ttl=4)
        self.add(b"/elsewhere/3", 3, ttl=4)
        self.add(b"/old/later", 4)
        left = {b"/old/alive": 1, b"/new/alive": 1, b"/old/later": 4, b"/new/later": 4}
        eventually("the short leases expire", lambda: left == {
            key: lease for key, (lease, _, _) in self.source.keys().items()}, 30, 0.2)
        self.assertEqual([self.source.granted(lease) for lease in (1, 2, 3, 4)], [300, 0, 0, 300])


if __name__ == "__main__":
    report.main()
