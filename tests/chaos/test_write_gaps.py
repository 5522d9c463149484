#!/usr/bin/env tests/tools/python
"""The chaos harness does not prolong an outage, and reports how much of it followed the healing.

The clock and the members are simulated.
"""

import contextlib
import io
import random
import tempfile
import unittest
from unittest import mock

from tests.chaos import campaign, delay_faults
from tests.chaos.crew import Crew
from tests.chaos.group import READY_SECONDS, Group
from tests.harness import report

STAGE = 1
NEEDS = []


class WriteGaps(unittest.TestCase):
    def setUp(self):
        self.now = 1000.0
        self.enterContext(mock.patch("time.sleep", self.sleep))
        self.enterContext(mock.patch("tests.harness.pace.PACE.clock", lambda: self.now))

    def sleep(self, seconds):
        self.now += seconds

    def transfers(self, name, possible):
        """Returns how many the fault requests if the leader is lost after `possible` of them."""
        setting = mock.Mock()
        group, moves = setting.group, setting.move_leader
        group.members = group.machines = [mock.Mock(number=number) for number in range(3)]
        for member in group.members:
            member.name = "m%d" % member.number
        group.leader = lambda: group.members[1] if moves.call_count < possible else None
        group.wait_leader = lambda: Group.wait_leader(group)
        fault = campaign.KINDS[name](setting, random.Random(1))
        fault.at_leader = True
        fault.inject()
        return moves.call_count

    def test_transfers_stop_when_there_is_no_leader(self):
        for name, planned in (("move-leader", 3), ("delay-transfer", 2 * delay_faults.TRANSFERS)):
            for possible in (0, 2, 100):
                with self.subTest(name, possible=possible):
                    began = self.now
                    self.assertEqual(self.transfers(name, possible), min(possible, planned))
                    self.assertLess(self.now - began, 2.5 * READY_SECONDS)

    def summary(self, run, outages):
        """`outages` has each fault's seconds without a write before and after its healing."""
        folder = self.enterContext(tempfile.TemporaryDirectory())
        crew = Crew(mock.Mock(workload="true"), [], 1, folder + "/history", 1, 1, False)
        with crew.process:
            crew.listener.join()
        crew.stop()

        def advance(seconds, writes):
            self.sleep(seconds)
            crew.note(0, crew.revision + writes)

        one = mock.Mock(crew=crew, tally=campaign.Tally(), **{"choice.uniform.return_value": 0})
        advance(0, 1)
        for name, (before, after) in outages.items():
            fault = mock.MagicMock(words=name, inject=lambda: advance(before, 0))
            crew.wait_writes = lambda *_: advance(after, 1)
            with mock.patch.dict(campaign.KINDS, {name: lambda *_: fault}):
                run(one, name)
        with contextlib.redirect_stdout(io.StringIO()) as output:
            one.tally.tell(crew, always=True)
        return output.getvalue()

    def test_the_gap_after_healing_excludes_the_fault_itself(self):
        for run in (campaign.Round.strike, lambda one, name: campaign.Round.harm(one, [name])):
            self.assertIn("longest write gap 92.0 s (long), after healing 3.0 s (slow);",
                          self.summary(run, {"long": (90, 2), "slow": (1, 3), "last": (50, 1)}))


if __name__ == "__main__":
    report.main()
