#!/usr/bin/env tests/tools/python
"""The Java library passes the tests that all clients share.

A test that is set to None needs shared locks, passwords, grouped renewals or an etcd server, which
the library does not support.
"""

import unittest

from tests.harness import java, report
from tests.harness.cluster import eventually
from tests.lib import conformance, package_errors, packages

STAGE = 2
NEEDS = ["servers"]

DRIVER = java.command("Driver")


def setUpModule() -> None:
    java.build()


class Java(packages.Behavior, unittest.TestCase):
    command = DRIVER
    test_shared_locks_and_semaphores_admit_several_holders = None
    test_tls_and_a_login_that_outlives_a_restart = None
    test_a_lease_past_half_of_its_interval_is_renewed_with_another = None

    def test_no_thread_is_left_after_close(self) -> None:
        driver = self.driver()
        driver("lock", "closed", lock="a")
        driver("watch", "closed-key", revision=driver("create", "closed-key", lock="a"))
        driver("events", count=1)
        self.assertEqual(driver("renew"), 60)
        driver("close")
        eventually("only the main thread is left", lambda: driver("threads") == ["main"], 30, 0.2)


class JavaConformance(conformance.Core, unittest.TestCase):
    command = DRIVER


class JavaLostReplies(packages.LostReplies, unittest.TestCase):
    command = DRIVER
    test_a_write_is_not_repeated_without_request_ids = None


class JavaErrors(package_errors.Errors, unittest.TestCase):
    command = DRIVER
    table = "cli/java/src/main/java/kvd/Failure.java"
    test_a_client_with_a_password_logs_in_again = None


if __name__ == "__main__":
    report.main()
