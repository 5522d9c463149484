#!/usr/bin/env tests/tools/python
"""The Java library works on JDK 17 and 21, and on the virtual threads of the latter.

The other suites use the default JDK. One that is not installed comes from conda-forge.
"""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from tests.harness import ROOT, fetch, java, report
from tests.harness.app_cluster import api_of, await_request_ids
from tests.harness.cluster import Cluster

STAGE = 2
NEEDS = ["servers"]

VERSIONS = (17, 21)
SECONDS = 300


def setUpModule() -> None:
    java.build()


def version_of(home: pathlib.Path) -> int:
    release = home / "release"
    found = release.exists() and re.search(r'^JAVA_VERSION="(\d+)', release.read_text(), re.M)
    return int(found[1]) if found else 0


def default_home() -> pathlib.Path:
    return pathlib.Path(shutil.which("java") or "java").resolve().parent.parent


def program_of(version: int) -> pathlib.Path:
    """JAVA17_HOME and JAVA21_HOME can name the JDKs."""
    named = pathlib.Path(os.environ.get("JAVA%d_HOME" % version, default_home()))
    for home in (named, *sorted(pathlib.Path("/usr/lib/jvm").glob("*"))):
        if version_of(home) == version:
            return home / "bin" / "java"
    programs = fetch.conda("openjdk", str(version))
    if programs is None:
        raise unittest.SkipTest("install JDK %d or micromamba" % version)
    return pathlib.Path(programs, "java").resolve()


def other_programs() -> list[pathlib.Path]:
    return [program_of(version) for version in VERSIONS if version != version_of(default_home())]


class Jdks(unittest.TestCase):
    def test_a_lock_per_request_pins_no_virtual_thread(self) -> None:
        """The JVM prints the stack of each thread that waits while it occupies its carrier."""
        command = [str(program_of(21)), "-Djdk.tracePinnedThreads=short",
                   "-Djdk.virtualThreadScheduler.parallelism=2", *java.command("Requests")[1:]]
        members = self.enterContext(Cluster("java-requests", size=1)).start_and_wait().members
        await_request_ids(members)
        output = subprocess.check_output([*command, members[0].endpoint], text=True,
                                         timeout=SECONDS)
        self.assertNotRegex(output, r"kvd\..*<== monitors")
        with api_of(members[0]) as api:
            counts = api.call("etcdserverpb.KV/Range", key=b"/counts/", range_end=b"/counts0").kvs
            self.assertEqual(sum(int(count.value) for count in counts), 100)
            self.assertEqual(len(api.call("kvd.v1.Lock/List").locks), 0)

    def test_the_unit_tests_pass_on_the_other_jdk(self) -> None:
        directory = self.enterContext(tempfile.TemporaryDirectory())
        java.copy_project(java.SOURCE, directory)
        for program in other_programs():
            self.assertRegex(java.maven(directory, "-Djvm=%s" % program, "test"),
                             r"Tests run: [1-9]\d*, Failures: 0, Errors: 0, Skipped: 0\n")

    @unittest.skipUnless(os.environ.get("LONG"), "for make soak: it repeats two suites")
    def test_the_shared_suites_pass_on_the_other_jdk(self) -> None:
        for program in other_programs():
            path = "%s:%s" % (program.parent, os.environ["PATH"])
            for suite in ("java", "conformance_connections_java"):
                subprocess.run(["tests/lib/test_%s.py" % suite], cwd=ROOT, check=True,
                               env=dict(os.environ, PATH=path), timeout=4 * SECONDS)


if __name__ == "__main__":
    report.main()
