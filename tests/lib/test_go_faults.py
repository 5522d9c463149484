#!/usr/bin/env tests/tools/python
"""Failover of the Go package when a member is reachable but cannot serve."""

import unittest

from tests.harness import report
from tests.lib import drivers, package_faults

STAGE = 3
NEEDS = ["servers"]


def setUpModule() -> None:
    drivers.build_go()


class GoFaults(package_faults.Faults, unittest.TestCase):
    command = drivers.GO


if __name__ == "__main__":
    report.main()
