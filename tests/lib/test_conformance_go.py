#!/usr/bin/env tests/tools/python
"""The Go package under the conformance suite's long faults."""

import unittest

from tests.lib import conformance_faults, drivers

STAGE = 3
NEEDS = ["servers"]


class GoFaults(conformance_faults.Faults, unittest.TestCase):
    command = drivers.GO


if __name__ == "__main__":
    conformance_faults.main(drivers.build_go)
