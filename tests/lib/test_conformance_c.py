#!/usr/bin/env tests/tools/python
"""libkvd under the conformance suite's long faults."""

import unittest

from tests.lib import conformance_faults, drivers

STAGE = 3
NEEDS = ["servers"]


class CFaults(conformance_faults.Faults, unittest.TestCase):
    command = drivers.C


if __name__ == "__main__":
    conformance_faults.main(drivers.build_c)
