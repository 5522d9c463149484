#!/usr/bin/env tests/tools/python
"""libkvd under the conformance suite's long faults."""

import unittest

from tests.lib import conformance_faults, drivers

STAGE = 3
NEEDS = ["servers"]


class CFaults(conformance_faults.Faults, unittest.TestCase):
    command = drivers.C
    # libkvd's cancellation does not wait for a failover, and leaves the rest to the lease.
    canceled_ttl = conformance_faults.TTL


if __name__ == "__main__":
    conformance_faults.main(drivers.build_c)
