#!/usr/bin/env tests/tools/python
"""Builds and runs the programs of docs/go.md with a login, and the guide's role.
With LONG the package comes from a git URL."""

import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import unittest
from typing import Callable

from tests.harness import kvctl, report
from tests.harness.cluster import Member, eventually
from tests.harness.relay import RelayedAppCluster
from tests.lib import packages
from tests.lib.drivers import ROOT

STAGE = 2
NEEDS = ["servers"]

SECONDS = 90
MAIN = """package main

import (
    "context"
    "log"
    "os"
    "testing"
    "time"

    clientv3 "go.etcd.io/etcd/client/v3"
    "google.golang.org/grpc"
    "kvd.invalid/kvd.git/cli/go/kvd"
    "kvd.invalid/kvd.git/cli/go/kvdtest"
)

%s
func main() {
    client, err := kvd.Connect(os.Args[1])
    var etcd *clientv3.Client
    if err == nil {
        etcd, err = connectEtcd(os.Args[1])
    }
    if err == nil {
        _, err = etcd.Put(context.Background(), "/app/etcd", "1")
    }
    if err == nil {
        err = readAndWrite(context.Background(), client)
    }
    if err == nil {
        err = deploy(context.Background(), client)
    }
    if err == nil {
        err = transfer(context.Background(), client, "alice", "bob")
    }
    if err == nil {
        _, err = report(context.Background(), client)
    }
    if err != nil {
        panic(err)
    }
    testing.Main(nil, []testing.InternalTest{{Name: "TestDeploy", F: TestDeploy}}, nil, nil)
}
"""


def examples(heading: str) -> list[str]:
    with open(os.path.join(ROOT, "docs", "go.md"), encoding="utf-8") as file:
        section = file.read().split("\n## %s\n" % heading)[1].split("\n## ")[0]
    return re.findall(r"^```go\n(.*?)^```", section, re.M | re.S)


PROGRAMS = {"worker": examples("Leader-elected worker")[0],
            "view": examples("Live views")[0],
            "registry": examples("Service registry")[0]}


def build(folder: str) -> None:
    module, environment = os.path.join(ROOT, "cli", "go"), dict(os.environ)
    if os.environ.get("LONG"):
        module, url = folder + "/app", packages.git_repository(folder + "/kvd", "cli/go")
        environment.update(GOPRIVATE="kvd.invalid", GIT_CONFIG_COUNT="1",
                           GIT_CONFIG_KEY_0="url.%s.insteadOf" % url,
                           GIT_CONFIG_VALUE_0="https://kvd.invalid/kvd",
                           GOMODCACHE=folder + "/cache", GOFLAGS="-modcacherw")
        os.mkdir(module)
        for words in (["mod", "init", "app"], ["get", "kvd.invalid/kvd.git/cli/go/kvd"]):
            subprocess.run(["go", *words], cwd=module, env=environment, check=True)
    functions = "".join(text for heading in ("Connect", "Read and write keys", "Locks and sessions",
                                             "Watches", "Scheduled jobs", "Test an application")
                        for text in examples(heading))
    for name, text in dict(PROGRAMS, locks=MAIN % functions).items():
        source = pathlib.Path(folder, name + ".go")
        source.write_text(text, encoding="utf-8")
        subprocess.run(["go", "build", "-ldflags=-s -w", "-o", source.with_suffix(""), source],
                       cwd=module, env=environment, check=True)


@unittest.skipUnless(shutil.which("go"), "Go is not installed")
class Manual(unittest.TestCase):
    folder: str

    @classmethod
    def setUpClass(cls) -> None:
        folder = tempfile.TemporaryDirectory()
        cls.addClassCleanup(folder.cleanup)
        cls.folder = folder.name
        build(cls.folder)

    def start(self, name: str, argument: str) -> "subprocess.Popen[bytes]":
        program = os.path.join(self.folder, name)
        with open(program + ".log", "wb") as log:
            process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", program, argument],
                                       stderr=log,
                                       env={"PATH": ROOT + "/build:" + os.environ["PATH"],
                                            "KVCTL_CONTEXTS_FILE": self.contexts_file})
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def has_printed(self, name: str, text: str) -> bool:
        with open(os.path.join(self.folder, name + ".log"), encoding="utf-8") as log:
            return text in log.read()

    def survive(self, impair: Callable[[Member], None]) -> None:
        cluster = RelayedAppCluster("go-manual")
        self.addCleanup(cluster.close)
        leader, victim = cluster.start_and_wait().leader(), cluster.followers()[0]
        members = sorted(cluster.members, key=lambda one: one is not victim)
        store = leader.client
        cluster.kvctl("role", "revoke-permission", "app", "", "--prefix")
        for prefix in ("/app/", "/locks/app/"):
            cluster.kvctl("role", "grant-permission", "app", "readwrite", prefix, "--prefix")
        assert cluster.app is not None
        login = dict(cluster.app.credentials(),
                     endpoints=",".join(one.client_url for one in members))
        self.contexts_file = os.path.join(cluster.folder, "contexts.json")
        with open(self.contexts_file, "w", encoding="utf-8") as file:
            json.dump({"current": "app", "contexts": {"app": login}}, file)

        def wait(what: str, condition: Callable[[], object]) -> None:
            eventually(what, condition, SECONDS, 0.1)

        def works(name: bytes) -> bool:
            found = store.get(b"/app/done-by")
            return bool(found and found.value == name)

        self.assertEqual(self.start("locks", os.path.dirname(login["cert"])).wait(SECONDS), 0)
        self.assertTrue(store.get(b"/app/etcd"))
        self.assertEqual(store.get(b"/app/version").value, b"42")
        self.assertTrue(self.has_printed("locks", "/app/db/host = db1"))
        self.assertTrue(store.get(b"/app/report"))
        first = self.start("worker", "first")
        wait("the first worker leads", lambda: works(b"first"))
        self.start("worker", "second")
        registry = self.start("registry", "web-1")
        self.start("view", "/app/services/")
        wait("the service is found", lambda: self.has_printed("view", "web-1"))
        wait("the second worker waits", lambda: store.prefix(b"/locks/app/worker/").count == 2)
        registered = store.get(b"/app/services/web-1")

        impair(victim)
        self.addCleanup(victim.resume)
        store.put(b"/app/services/web-2", b"up")
        store.delete(b"/app/done-by")
        wait("the first worker continues", lambda: works(b"first"))
        wait("the change is printed", lambda: self.has_printed("view", "web-2"))
        self.assertEqual(store.get(b"/app/services/web-1"), registered)
        first.kill()
        workers = store.prefix(b"/locks/app/worker/").kvs
        leases = [min(workers, key=lambda kv: kv.create_revision).lease, registered.lease]
        for lease in leases:  # instead of waiting for the expiry
            kvctl.must([leader], "--command-timeout=60s", "lease", "revoke", "%x" % lease)
        wait("the second worker takes over", lambda: works(b"second"))
        wait("the service registers again", lambda: store.get(b"/app/services/web-1"))
        registry.send_signal(signal.SIGTERM)
        self.assertEqual((registry.wait(SECONDS), store.get(b"/app/services/web-1")), (0, None))

    def test_each_program_has_fewer_than_30_lines(self) -> None:
        for name, text in PROGRAMS.items():
            self.assertLess(len(text.splitlines()), 30, name)

    def test_the_programs_survive_a_paused_member(self) -> None:
        self.survive(lambda member: member.pause())

    @unittest.skipUnless(os.environ.get("LONG"), "for make soak")
    def test_the_programs_survive_an_isolated_member(self) -> None:
        self.survive(lambda member: getattr(member, "isolate")())


if __name__ == "__main__":
    report.main()
