#!/usr/bin/python3
"""The Go package. With LONG it is also installed from a git URL."""

import os
import subprocess
import tempfile
import unittest

import drivers
import packages  # makes the cluster library importable
import package_errors
import package_faults
import report

PROGRAM = """package main

import (
    "context"
    "os"

    clientv3 "go.etcd.io/etcd/client/v3"
    "kvd.invalid/kvd.git/cli/go/kvd"
)

%s
func main() {
    etcd, err := clientv3.NewFromURL(os.Args[1])
    if err == nil {
        err = deploy(context.Background(), kvd.New(etcd))
    }
    if err != nil {
        panic(err)
    }
}
"""


def setUpModule():
    drivers.build_go()


class Go(packages.Behavior, unittest.TestCase):
    command = drivers.GO

    def test_a_blocking_dial_does_not_prevent_failover(self):
        driver = drivers.Driver(["env", "BLOCKING_DIAL=1", *self.command],
                                [packages.DEAD, self.members[0].endpoint])
        self.addCleanup(driver.close)
        driver("lock", "blocking", lock="a")
        driver("unlock", lock="a")

    @unittest.skipUnless(os.environ.get("LONG"), "for make soak")
    def test_the_example_of_the_manual_is_installed_from_a_git_url(self):
        example = packages.manual_example("go")
        self.assertLess(len(example.splitlines()), 10)
        with tempfile.TemporaryDirectory() as folder:
            url = packages.git_repository(folder + "/kvd", "cli/go")
            environment = dict(os.environ, GOPRIVATE="kvd.invalid", GIT_CONFIG_COUNT="1",
                               GIT_CONFIG_KEY_0="url.%s.insteadOf" % url,
                               GIT_CONFIG_VALUE_0="https://kvd.invalid/kvd",
                               GOMODCACHE=folder + "/cache", GOFLAGS="-modcacherw")
            os.mkdir(folder + "/app")
            with open(folder + "/app/main.go", "w", encoding="utf-8") as file:
                file.write(PROGRAM % example)
            for words in (["mod", "init", "app"], ["get", "kvd.invalid/kvd.git/cli/go/kvd"],
                          ["run", ".", self.members[0].endpoint]):
                subprocess.run(["go", *words], cwd=folder + "/app", env=environment, check=True)
        self.assertEqual(self.members[0].client.get(b"app/version").value, b"42")


class GoFaults(package_faults.Faults, unittest.TestCase):
    command = drivers.GO


class GoErrors(package_errors.Errors, unittest.TestCase):
    command = drivers.GO
    table = "cli/go/kvd/failure.go"


if __name__ == "__main__":
    report.main()
