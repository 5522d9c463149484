#!/usr/bin/env tests/tools/python
"""Failover of the Java library when a member is reachable but cannot serve."""

import unittest

from tests.harness import java, report
from tests.lib import package_faults

STAGE = 3
NEEDS = ["servers"]


def setUpModule() -> None:
    java.build()


class JavaFaults(package_faults.Faults, unittest.TestCase):
    command = java.command("Driver")
    # The library supports neither passwords nor etcd servers.
    test_clients_leave_a_paused_member_for_a_discovered_one_with_expired_tokens = None
    test_without_timelines_only_the_last_endpoint_may_change_its_cluster = None


if __name__ == "__main__":
    report.main()
