"""The base of the tests of features that only the Go package's driver has."""

import re
import unittest
from typing import Any

from tests.harness import kvctl
from tests.harness.cluster import eventually
from tests.lib import drivers, packages

SECONDS = 90


class Case(packages.Fixture, unittest.TestCase):
    command = drivers.GO

    def connect(self, contexts_file: str) -> Any:
        """Returns a driver that uses the file's current context."""
        driver = drivers.Driver(["env", "-i", "KVCTL_CONTEXTS_FILE=" + contexts_file,
                                 *self.command], [])
        self.addCleanup(driver.close)
        return driver

    def count(self, prefix: str) -> int:
        return int(self.cluster.leader().client.prefix(prefix.encode()).count)

    def kvctl(self, *words: str) -> str:
        return str(kvctl.must(self.members, "--command-timeout=60s", *words))

    def await_log(self, driver: Any, pattern: str) -> None:
        eventually(pattern, lambda: re.search(pattern, driver("logs")), SECONDS, 0.1)
