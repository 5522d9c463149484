#!/usr/bin/env tests/tools/python
"""The Java library under the conformance suite's long faults."""

import unittest

from tests.harness import java
from tests.lib import conformance_faults

STAGE = 3
NEEDS = ["servers"]


class JavaFaults(conformance_faults.Faults, unittest.TestCase):
    command = java.command("Driver")


if __name__ == "__main__":
    conformance_faults.main(java.build)
