#!/usr/bin/env tests/tools/python
"""Runs go_micro_test.go: go-micro's service registry through leader kills. Part of make interop."""

import os
import unittest
from typing import Optional

from tests.harness import fetch
from tests.interop.systems import harness

VERSION = "v2.9.1"


def build() -> Optional[str]:
    return fetch.go(
        "micro", ["github.com/micro/go-micro/v2@" + VERSION], ["test -c -vet=off -ldflags=-s"],
        [os.path.join(harness.HERE, name) for name in ("harness_test.go", "go_micro_test.go")])


class GoMicro(unittest.TestCase):
    def test_the_registry_through_leader_kills(self) -> None:
        store = harness.Store("registry").open(self, "micro", "/micro/registry/")
        harness.run_go_test("interop.test", "TestLeaderKills", store)


if __name__ == "__main__":
    harness.main(build, "Go")
