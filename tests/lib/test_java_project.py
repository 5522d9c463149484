#!/usr/bin/env tests/tools/python
"""The Java library's linters, unit tests and public API, and its use from another project."""

import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

from tests.harness import ROOT, java, report
from tests.harness.app_cluster import AppCluster
from tests.harness.process import Running
from tests.lib.packages import manual_example
from tests.lib.readers import Reader

STAGE = 2
NEEDS = ["servers"]

SECONDS = 120
ALL_PASSED = r"Tests run: [1-9]\d*, Failures: 0, Errors: 0, Skipped: 0\n"


def setUpModule() -> None:
    java.build()


def read(path: str | pathlib.Path) -> str:
    return pathlib.Path(ROOT, path).read_text(encoding="utf-8")


def public_api() -> str:
    listing = subprocess.check_output(
        ["javap", "-protected", *sorted(java.CLASSES.glob("**/*.class"))], text=True)
    classes = re.findall(r"^public .*?^}\n", listing, re.M | re.S)
    return "".join(classes).replace(" synchronized", "")


class Library(unittest.TestCase):
    maxDiff = None

    def test_the_compiler_checkstyle_and_the_unit_tests_find_nothing(self) -> None:
        directory = self.enterContext(tempfile.TemporaryDirectory())
        java.copy_project(java.SOURCE, directory)
        output = java.maven(directory, "-Plint", "verify")
        self.assertRegex(output, ALL_PASSED)
        self.assertIn("You have 0 Checkstyle violations", output)

    def test_the_public_api_is_the_recorded_one(self) -> None:
        self.assertEqual(read("cli/java/api.txt"), public_api(),
                         "record an addition in cli/java/api.txt; a released line must stay")

    def test_the_field_numbers_are_those_of_the_protocol(self) -> None:
        protos = "".join(read("proto/api/%s.proto" % name) for name in ("rpc", "lock", "history"))
        declared = {((message + field).replace("_", "").upper(), number)
                    for message, body in re.findall(r"^message (\w+) {(.*?)}", protos, re.M | re.S)
                    for field, number in re.findall(r"(\w+) = (\d+)", body)}
        used = re.findall(r"(\w+)\((\d+)\)", read("cli/java/src/main/java/kvd/Field.java"))
        self.assertTrue(used)
        self.assertEqual([name for name, number in used
                          if (name.replace("_", ""), number) not in declared], [])

    def test_it_writes_the_keys_of_the_shared_vectors(self) -> None:
        exclusive = [vector for vector in json.loads(read("tests/vectors/lock_keys.json"))
                     if vector["server"] and "." not in vector["key"].rpartition("/")[2]]
        self.assertTrue(exclusive)
        keys = subprocess.check_output(java.command("kvd.LockKeys"), text=True,
                                       input=json.dumps(exclusive), timeout=SECONDS)
        self.assertEqual(json.loads(keys), [vector["key"] for vector in exclusive])

    def test_the_manual_and_the_examples_name_its_version(self) -> None:
        versions = {re.findall(r"<artifactId>kvd</artifactId>\s*<version>(.*)<", read(path))[0]
                    for path in ("cli/java/pom.xml", "docs/java.md", "examples/java/pom.xml",
                                 "examples/spring-boot/pom.xml")}
        self.assertEqual(len(versions), 1, versions)


class OutsideProject(unittest.TestCase):
    """A copy of examples/java, with the manual's program, uses the installed artifact."""

    @classmethod
    def setUpClass(cls) -> None:
        cls.project = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        java.copy_project(os.path.join(ROOT, "examples", "java"), cls.project)
        (cls.project / "src/main/java/Job.java").write_text(manual_example("java"))
        cls.build_output = java.maven(cls.project, "package")

    def start_member(self, host: str) -> None:
        self.cluster = self.enterContext(AppCluster("java-project", 1))
        self.member = self.cluster.members[0]
        self.member.host = host
        self.login = pathlib.Path(self.cluster.start_and_wait().app.credentials()["cert"]).parent
        self.assertIn(host, json.loads(read(self.login / "renewal.json"))["endpoints"])

    def start(self, name: str, *arguments: str) -> Running:
        command = java.command(name, "{0}/target/classes:{0}/target/lib/*".format(self.project))
        running = Running([*command, str(self.login), *arguments], stderr=subprocess.STDOUT)
        self.addCleanup(running.stop)
        return running

    def assert_ends(self, running: Running, code: int, text: str) -> None:
        self.assertEqual(running.wait(SECONDS), code, running.lines)
        self.assertIn(text.encode(), running.out)

    def test_its_junit_test_starts_a_member(self) -> None:
        self.assertRegex(self.build_output, ALL_PASSED)

    def test_a_lock_and_jetcd_over_ipv6(self) -> None:
        self.start_member("::1")
        self.assert_ends(self.start("Put", "/app/runs", "41"), 0, "")
        self.assert_ends(self.start("Job"), 0, "run 42")
        self.cluster.kvctl("user", "revoke-role", "app", "app")
        self.assert_ends(self.start("Put", "/app/runs", "0"), 1, "permission denied")

    def test_a_fenced_write_with_a_host_name(self) -> None:
        self.start_member("localhost")
        stale = self.start("Fenced", "/app/jobs", "/app/result")
        token = stale.wait_line("token ", SECONDS).split()[1]
        successor = self.start("Fenced", "/app/jobs", "/app/result")
        self.cluster.kvctl("lock", "release", "/app/jobs", "--token", token, "--reason", "test",
                           "--yes")
        for running, code, text in (successor, 0, "written"), (stale, 1, "nothing was written"):
            running.say(text + "\n")
            running.close_input()
            self.assert_ends(running, code, text)
        self.assertEqual(self.member.client.get(b"/app/result").value, b"written")

    def test_a_name_that_the_certificate_lacks_is_refused(self) -> None:
        self.start_member("127.0.0.1")
        hosts = self.project / "hosts"
        hosts.write_text("127.0.0.1 other.test\n")
        (self.login / "renewal.json").write_text(json.dumps(
            {"endpoints": "missing.test:1,other.test:%d" % self.member.client_port}))
        reader = Reader(java.command("Reader"), self.cluster.folder,
                        dict(os.environ, JDK_JAVA_OPTIONS="-Djdk.net.hosts.file=%s" % hosts))
        self.addCleanup(reader.close)
        self.assertEqual(reader.open(self.login), "ok")
        answer = reader.get("matching other.test")
        self.assertRegex(answer, "^error .*matching other.test")
        self.assertIn("missing.test:1: unknown host", answer)


if __name__ == "__main__":
    report.main()
