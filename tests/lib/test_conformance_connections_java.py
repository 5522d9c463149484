#!/usr/bin/env tests/tools/python
"""The Java library under the conformance suite's rules for connections."""

import unittest

from tests.harness import java, report
from tests.lib import conformance_connections as rules

STAGE = 2
NEEDS = ["servers"]


def setUpModule() -> None:
    java.build()


class CanceledWaits(rules.CanceledWaits, unittest.TestCase):
    command = java.command("Driver")
    waits = ["lock"]


class SlowTransfers(rules.SlowTransfers, unittest.TestCase):
    command = java.command("Driver")


class RateLimit(rules.RateLimit, unittest.TestCase):
    command = java.command("Driver")


class ServerErrors(rules.ServerErrors, unittest.TestCase):
    command = java.command("Driver")


if __name__ == "__main__":
    report.main()
