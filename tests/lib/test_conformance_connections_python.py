#!/usr/bin/env tests/tools/python
"""The Python package under the conformance suite's rules for connections."""

import unittest

from tests.harness import report
from tests.lib import conformance_connections as rules
from tests.lib import drivers

STAGE = 2
NEEDS = ["servers"]


class CanceledWaits(rules.CanceledWaits, unittest.TestCase):
    command = drivers.PYTHON


class SlowTransfers(rules.SlowTransfers, unittest.TestCase):
    command = drivers.PYTHON


class RateLimit(rules.RateLimit, unittest.TestCase):
    command = drivers.PYTHON


class RateLimitWithPassword(rules.RateLimitWithPassword, unittest.TestCase):
    command = drivers.PYTHON


class ServerErrors(rules.ServerErrors, unittest.TestCase):
    command = drivers.PYTHON


if __name__ == "__main__":
    report.main()
