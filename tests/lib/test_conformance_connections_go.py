#!/usr/bin/env tests/tools/python
"""The Go package under the conformance suite's rules for connections."""

import unittest

from tests.harness import report
from tests.lib import conformance_connections as rules
from tests.lib import drivers

STAGE = 2
NEEDS = ["servers"]


def setUpModule() -> None:
    drivers.build_go()


class CanceledWaits(rules.CanceledWaits, unittest.TestCase):
    command = drivers.GO


class SlowTransfers(rules.SlowTransfers, unittest.TestCase):
    command = drivers.GO


class RateLimit(rules.RateLimit, unittest.TestCase):
    command = drivers.GO


class RateLimitWithPassword(rules.RateLimitWithPassword, unittest.TestCase):
    command = drivers.GO


class ServerErrors(rules.ServerErrors, unittest.TestCase):
    command = drivers.GO


if __name__ == "__main__":
    report.main()
