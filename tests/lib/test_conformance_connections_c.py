#!/usr/bin/env tests/tools/python
"""libkvd under the conformance suite's rules for connections."""

import unittest

from tests.harness import report
from tests.lib import conformance_connections as rules
from tests.lib import drivers

STAGE = 2
NEEDS = ["servers"]


def setUpModule() -> None:
    drivers.build_c()


class CanceledWaits(rules.CanceledWaits, unittest.TestCase):
    command = drivers.C
    waits = [*rules.CanceledWaits.waits, "campaign in a session",
             "lock in a session with a named hold"]


class SlowTransfers(rules.SlowTransfers, unittest.TestCase):
    command = drivers.C


class RateLimit(rules.RateLimit, unittest.TestCase):
    command = drivers.C


class RateLimitWithPassword(rules.RateLimitWithPassword, unittest.TestCase):
    command = drivers.C


class ServerErrors(rules.ServerErrors, unittest.TestCase):
    command = drivers.C


if __name__ == "__main__":
    report.main()
