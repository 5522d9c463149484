#!/usr/bin/env tests/tools/python
"""kvctl lock --stdio with its Node.js wrapper under the conformance suite's long faults."""

import unittest

from tests.lib import conformance_faults, drivers

STAGE = 3
NEEDS = ["servers"]


class StdioFaults(conformance_faults.Faults, unittest.TestCase):
    command = drivers.STDIO


if __name__ == "__main__":
    conformance_faults.main()
