#!/usr/bin/env tests/tools/python
"""Runs the programs under examples/ against one member, with kvctl as the competing client.

LANGUAGES selects the examples. Those in Go and Node.js first download etcd's clients, which
needs a network and about a minute: make interop. tests/lib/test_java_project.py runs Java's.
"""

import os
import shutil
import subprocess
import time
import unittest
import urllib.request

from tests.harness import kvctl, ports, report
from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import ROOT, Cluster, eventually
from tests.harness.process import Running

STAGE = 2
NEEDS = ["servers"]

LIMIT_SECONDS = 60
BUILD_SECONDS = 900
LANGUAGES = os.environ.get("LANGUAGES", "python").split()
BUILT = os.path.join(ROOT, "build", "examples")


def build(language, *commands):
    """Builds the programs in a copy of the sources."""
    if language not in LANGUAGES:
        raise unittest.SkipTest("only with make interop")
    folder = os.path.join(BUILT, language)
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(os.path.join(ROOT, "examples", language), folder)
    for command in commands:
        subprocess.run(command, cwd=folder, check=True, timeout=BUILD_SECONDS)
    return folder


def start(test, command):
    running = Running(command, stderr=subprocess.STDOUT)
    test.addCleanup(running.stop)
    return running


def await_token(running):
    return running.wait_line("token ", LIMIT_SECONDS).split()[1]


def finish(running, text):
    """Sends the text as the whole input, and returns the exit code."""
    running.say(text)
    running.close_input()
    return running.wait(LIMIT_SECONDS)


class Examples:
    """The tests; each subclass defines how to run a program."""

    def setUp(self):
        self.cluster = Cluster("examples", size=1)
        self.addCleanup(self.cluster.close)
        self.cluster.start_and_wait()
        self.member = self.cluster.members[0]

    def start(self, name, *arguments):
        return start(self, self.command(name) + [self.address()] + list(arguments))

    def address(self):
        return "http://127.0.0.1:%d" % self.member.client_port

    def test_a_fenced_write(self):
        members = [self.member]
        with subprocess.Popen(kvctl.command(members, "lock", "jobs"), stdout=subprocess.PIPE,
                              text=True) as holder:
            holder.stdout.readline()
            writer = self.start("fenced", "jobs", "/result")
            deadline = time.monotonic() + LIMIT_SECONDS
            while "1 waiting" not in kvctl.must(members, "lock", "show", "jobs"):
                assert time.monotonic() < deadline, "it does not stand in the line of kvctl lock"
                time.sleep(0.05)
            self.assertEqual(writer.lines, [], "another one has the lock")
            holder.terminate()
        await_token(writer)
        self.assertEqual(finish(writer, "done\n"), 0, writer.lines)
        self.assertEqual(kvctl.must(members, "get", "/result", "-w", "raw"), "done")

        late = self.start("fenced", "jobs", "/result")
        token = await_token(late)
        kvctl.must(members, "lock", "release", "jobs", "--token", token, "--reason", "x", "--yes")
        self.assertNotEqual(finish(late, "late\n"), 0)
        self.assertIn("nothing was written", " ".join(late.lines))
        self.assertEqual(kvctl.must(members, "get", "/result", "-w", "raw"), "done")


class LoginExample:
    def test_it_writes_with_a_login_while_a_member_is_down(self):
        with AppCluster("examples-login") as cluster:
            for number, member in enumerate(cluster.members):
                member.host = "127.0.0.%d" % (number + 2)  # each certificate names another host
            context = cluster.start_and_wait().app.credentials()
            first = context["endpoints"].split(",")[0]
            next(one for one in cluster.members if one.client_url == first).kill()
            cluster.wait_writable(cluster.running()[0])
            put = self.command("put") + [os.path.dirname(context["cert"]), "/app/mode"]
            writer = start(self, put + ["fast"])
            self.assertEqual(writer.wait(LIMIT_SECONDS), 0, writer.lines)
            self.assertEqual(cluster.leader().client.get(b"/app/mode").value, b"fast")
            cluster.kvctl("user", "revoke-role", "app", "app")
            denied = start(self, put + ["slow"])
            self.assertEqual(denied.wait(LIMIT_SECONDS), 1)
            self.assertIn(b"permission denied", denied.out)


class Sidecar(unittest.TestCase):
    def test_the_application_follows_releases(self):
        with Cluster("examples-sidecar", size=1) as cluster:
            members = cluster.start_and_wait().members
            source = os.path.join(cluster.folder, "source")
            shared = os.path.join(cluster.folder, "config")
            os.mkdir(source)
            os.mkdir(shared)
            port = str(ports.take())

            def release(name, text):
                with open(os.path.join(source, "app.json"), "w", encoding="ascii") as file:
                    file.write(text)
                kvctl.must(members, "import", source, "--prefix", "/app", "--release-id", name)

            def greeting():
                with urllib.request.urlopen("http://127.0.0.1:" + port, timeout=10) as reply:
                    return reply.read().decode().strip()

            def await_greeting(text):
                eventually("the greeting is " + text, lambda: greeting() == text, LIMIT_SECONDS)

            def await_message(text):
                eventually("the sidecar prints " + text,
                           lambda: text in "\n".join(sidecar.lines), LIMIT_SECONDS)

            release("v1", '{"greeting": "one"}')
            folder = os.path.join(ROOT, "examples", "sidecar")
            start(self, ["/usr/bin/python3", folder + "/app.py", shared + "/conf", port])
            sidecar = start(self, [
                "env", "PATH=%s/build:%s" % (ROOT, os.environ["PATH"]),
                "KVCTL_ENDPOINTS=" + members[0].endpoint, folder + "/sidecar.sh",
                shared + "/conf", port, "--name", "web1", "--debounce", "10ms"])
            await_greeting("one")

            kvctl.must(members, "put", "/app/current", "/app/releases/missing/")
            await_message("missing")
            release("invalid", '{"greting": "typo"}')
            await_message("422")
            self.assertEqual(greeting(), "one")

            members[0].kill()
            cluster.start_and_wait()
            release("v2", '{"greeting": "two"}')
            await_greeting("two")
            kvctl.must(members, "put", "/app/current@web1", "/app/releases/v1/")
            await_greeting("one")


class Python(Examples, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = build("python")

    def address(self):
        return "127.0.0.1:%d" % self.member.client_port

    def command(self, name):
        return ["/usr/bin/python3", os.path.join(self.folder, name + ".py")]


class Go(Examples, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = build(
            "go", ["go", "mod", "edit", "-replace", "kvd.invalid/kvd.git/cli/go=%s/cli/go" % ROOT],
            ["go", "vet", "./..."], ["go", "build", "-o", "bin/", "./..."])

    def test_its_own_tests_pass(self):
        subprocess.run(["go", "test", "-count=1", "./..."], cwd=self.folder, check=True,
                       env=dict(os.environ, PATH="%s/build:%s" % (ROOT, os.environ["PATH"])))

    def command(self, name):
        return [os.path.join(self.folder, "bin", name)]


class Node(LoginExample, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = build("node", ["npm", "install", "--ignore-scripts", "--no-audit",
                                    "--prefer-offline"])

    def command(self, name):
        return ["node", os.path.join(self.folder, name + ".js")]


if __name__ == "__main__":
    report.main()
