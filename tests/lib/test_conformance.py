#!/usr/bin/env tests/tools/python
"""The core of the conformance suite, for C, Go, Python and kvctl lock --stdio."""

import unittest

from tests.harness import report
from tests.lib import conformance, drivers

STAGE = 2
NEEDS = ["servers"]


class C(conformance.Core, unittest.TestCase):
    command = drivers.C

    @classmethod
    def setUpClass(cls) -> None:
        drivers.build_c()
        super().setUpClass()


class Go(conformance.Core, unittest.TestCase):
    command = drivers.GO

    @classmethod
    def setUpClass(cls) -> None:
        drivers.build_go()
        super().setUpClass()


class Python(conformance.Core, unittest.TestCase):
    command = drivers.PYTHON


class Stdio(conformance.Core, unittest.TestCase):
    command = drivers.STDIO


if __name__ == "__main__":
    report.main()
