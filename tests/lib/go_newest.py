#!/usr/bin/env tests/tools/python
"""Vets and tests the Go package with the newest etcd client. The other suites use the oldest
supported one, which cli/go/go.mod names."""

import os
import shutil
import subprocess
import unittest

from tests.harness import report
from tests.lib import drivers, packages

MODULE = os.path.join(drivers.ROOT, "cli", "go")
DRIVER = os.path.join(drivers.BUILT, "driver-go-newest")


def go(command: str, *words: str) -> None:
    subprocess.run(["go", command, "-modfile", os.path.join(drivers.BUILT, "go.mod"), *words],
                   cwd=MODULE, check=True)


def setUpModule() -> None:
    if shutil.which("go") is None:
        raise unittest.SkipTest("Go is not installed")
    os.makedirs(drivers.BUILT, exist_ok=True)
    for name in ("go.mod", "go.sum"):
        shutil.copy(os.path.join(MODULE, name), drivers.BUILT)
    go("get", "go.etcd.io/etcd/client/v3@latest", "google.golang.org/grpc@latest")
    go("build", "-mod=mod", "-ldflags=-s -w", "-o", DRIVER, os.path.join(drivers.HERE, "driver.go"))


class Newest(packages.Behavior, unittest.TestCase):
    command = [DRIVER]

    def test_go_vet_and_the_unit_tests_pass(self) -> None:
        go("vet", "./...")
        go("test", "-vet=off", "-ldflags=-s -w", "./kvd")


class NewestLostReplies(packages.LostReplies, unittest.TestCase):
    command = [DRIVER]


if __name__ == "__main__":
    report.main()
