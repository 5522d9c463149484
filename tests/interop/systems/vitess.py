#!/usr/bin/env tests/tools/python
"""The unchanged tests of Vitess' package etcd2topo with kvd in place of etcd, and vitess_test.go on
three members. Part of make interop."""

import os
import subprocess
import tempfile
import unittest
from typing import Optional

from tests.harness import fetch
from tests.harness.cluster import SERVER
from tests.interop.systems import harness
from tests.interop.systems.harness import Store, run_go_test

VERSION = "v0.24.4"
NEEDS_VTCTLDCLIENT = "TestEtcd2TopoGetTabletsPartialResults"


def build() -> Optional[str]:
    return fetch.go(
        "vitess", ["vitess.io/vitess@" + VERSION],
        ["test -c -vet=off -ldflags=-s . vitess.io/vitess/go/vt/topo/etcd2topo"],
        [os.path.join(harness.HERE, name) for name in ("harness_test.go", "vitess_test.go")])


class Vitess(unittest.TestCase):
    @unittest.skip(NEEDS_VTCTLDCLIENT + " needs a build of vtctldclient")
    def test_etcd2topo_partial_results(self) -> None:
        """Reports the one test that test_etcd2topo omits."""

    def test_etcd2topo(self) -> None:
        names = subprocess.check_output([harness.program("etcd2topo.test"), "-test.list=^Test"],
                                        text=True).split()
        self.assertIn("TestEtcd2Topo", names)
        names.remove(NEEDS_VTCTLDCLIENT)
        with tempfile.TemporaryDirectory() as directory:  # the tests start the program named etcd
            os.symlink(os.path.abspath(SERVER), os.path.join(directory, "etcd"))
            for name in names:
                with self.subTest(name):
                    run_go_test("etcd2topo.test", name, PATH=directory + ":" + os.defpath)

    def test_the_topology_suite_after_a_leader_kill(self) -> None:
        store = Store("suite").open(self, "vitess", "/vitess/")
        store.kill_leader()
        store.wait_writable(store.leader())
        run_go_test("interop.test", "TestTopologySuite", store)

    def test_a_lock_an_election_and_a_watch_through_leader_kills(self) -> None:
        store = Store("kills").open(self, "vitess", "/vitess/")
        run_go_test("interop.test", "TestLeaderKills", store)


if __name__ == "__main__":
    harness.main(build, "Go")
