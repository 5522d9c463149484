#!/usr/bin/env tests/tools/python
"""Every client keeps its locks while all disks stall. test_stall_table.py has the other faults."""

from tests.harness import report
from tests.lib import stalls

STAGE = 2
NEEDS = ["servers", "build/libkvd.so.0"]


def setUpModule() -> None:
    stalls.build()


class Stalls(stalls.Case):
    writes = True

    def test_short_and_long_leases_outlast_a_stall(self) -> None:
        self.start()
        self.hold_at_every_phase(phases=3)
        self.assert_kept_through(20)


if __name__ == "__main__":
    report.main()
