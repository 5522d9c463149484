#!/usr/bin/env tests/tools/python
"""Random disaster recovery drills (drill.py): DRILLS seeds from SEED on, LANES at a time.

If RELEASED names a built tree of 0.3.0 (tests/compat/build 643fac5d), every third seed begins with
a cluster that this version restored.
"""

import concurrent.futures
import os
import traceback
import unittest

from tests.harness import report
from tests.harness.cluster import is_kvd
from tests.harness.drill import Drill

STAGE = 3
NEEDS = ["servers", "released-643fac5d"]

SEED = int(os.environ.get("SEED", "1"))
DRILLS = int(os.environ.get("DRILLS", "4"))
LANES = int(os.environ.get("LANES", "4"))
RELEASED = os.environ.get("RELEASED")
STEPS = 8


def failure_of(seed):
    try:
        Drill(seed, RELEASED if seed % 3 == 0 else None).run(STEPS)
        return None
    except AssertionError:
        traceback.print_exc()
        return seed


@unittest.skipUnless(is_kvd(), "uses kvd's backups")
class Drills(unittest.TestCase):
    def test_recovery_keeps_states_real_and_tokens_increasing(self):
        with concurrent.futures.ThreadPoolExecutor(LANES) as lanes:
            results = lanes.map(failure_of, range(SEED, SEED + DRILLS))
            self.assertEqual([seed for seed in results if seed is not None], [], "failed seeds")


if __name__ == "__main__":
    report.main()
