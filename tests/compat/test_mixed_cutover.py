#!/usr/bin/env tests/tools/python
"""Cutovers in which the mirror or the command is from 0.7.0, which does not park keys.

RELEASED is the tree of that version.
"""

import os

from tests.harness import report
from tests.harness.cutover import SECONDS, CutoverCase, Step

STAGE = 2
NEEDS = ["servers", "released-c11b3cf7"]


class Mixed(CutoverCase):
    def setUp(self):
        self.old = os.path.join(os.environ["RELEASED"], "build", "kvctl")
        super().setUp()

    def test_a_failover_with_an_old_mirror(self):
        self.start_mirror(program=self.old)
        self.assert_promoted(self.fail_over())

    def test_a_cutover_with_an_old_mirror(self):
        self.start_mirror(program=self.old)
        self.assert_promoted(self.cut_over())

    def test_an_old_failover(self):
        self.start_mirror()
        self.assert_promoted(self.fail_over(self.old))

    def test_an_old_cutover(self):
        self.start_mirror()
        self.assert_promoted(self.start("cutover", program=self.old))

    def test_an_old_mirror_repairs_an_abandoned_batch(self):
        self.check_successor_finishes(Step.GRANT, self.old)

    def test_an_old_mirror_without_its_source_leaves_an_abandoned_batch_to_the_failover(self):
        self.start_mirror()
        spare = self.start(program=self.old)
        spare.wait_error("another mirror is writing")
        command, gate = self.interrupt(Step.GRANT, self.fail_over)
        self.lose_mirror()
        gate.release(deliver=False)
        self.assert_promoted(command, warns=True)
        self.assertEqual(spare.wait(SECONDS), 0)

    def test_an_old_failover_makes_no_key_of_an_abandoned_batch_permanent(self):
        self.start_mirror()
        command, gate = self.interrupt(Step.GRANT, lambda: self.fail_over(self.old))
        self.lose_mirror()
        gate.release(deliver=False)
        self.assertEqual(command.wait(SECONDS), 0)
        keys = self.target.keys()
        self.assertEqual(keys.keys(), self.copied.keys())
        for lease, _, _ in keys.values():
            self.assertIn(self.target.granted(lease), (300, 600))


if __name__ == "__main__":
    report.main()
