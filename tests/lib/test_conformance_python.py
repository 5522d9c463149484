#!/usr/bin/env tests/tools/python
"""The Python package under the conformance suite's long faults."""

import unittest

from tests.lib import conformance_faults, drivers

STAGE = 3
NEEDS = ["servers"]


class PythonFaults(conformance_faults.Faults, unittest.TestCase):
    command = drivers.PYTHON


if __name__ == "__main__":
    conformance_faults.main()
