#!/usr/bin/env tests/tools/python
"""Which targets use LTO, how libraft is linked, and which libraries make static upgrades. Uses dry
runs and a fake apt."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from tests.harness import ROOT, report

STAGE = 2
NEEDS = []

# A system with one library. Its versions are in the files installed, listed and mirror.
FAKES = {
    "id": 'echo "${FAKE_UID:-0}"',
    "sudo": "exit 1",
    "dpkg-query": 'echo "installed $(cat installed)"',
    "apt-cache": 'echo "  Candidate: $(cat listed)"',
    "apt-get": """echo "$*" >>calls
        case "$*" in
        *" update") cp mirror listed ;;
        *" install "*) [ -z "$BROKEN" ] && cp listed installed ;;
        esac""",
}


class DryRuns(unittest.TestCase):
    def setUp(self) -> None:
        self.build = self.enterContext(tempfile.TemporaryDirectory())

    def make(self, *words: str) -> str:
        return subprocess.run(["make", "B=" + self.build, "CC=gcc", *words], cwd=ROOT, check=True,
                              env={"PATH": os.environ["PATH"]}, stdout=subprocess.PIPE,
                              text=True).stdout

    def pretend(self, goal: str) -> str:
        """Creates the goal's files empty, and returns the commands that would have built them."""
        commands = self.make("--dry-run", goal)
        for directory in re.findall(r"mkdir -p (\S+)", commands):
            os.makedirs(directory, exist_ok=True)
        self.make("--touch", goal)
        return commands


class Lto(DryRuns):
    def test_only_the_local_cluster_is_built_without_it(self) -> None:
        self.assertNotIn("-flto", self.pretend("up"))
        for goals in ("", "install", "up install", "bench", "tarball"):
            self.assertIn(f"ln -f {self.build}/lto/kvd", self.make("--dry-run", *goals.split()))
        self.assertRegex(self.make("--dry-run", self.build + "/static/kvd"), "-flto.*-static-pie")
        self.pretend("all")
        self.assertNotIn("/rel/kvd ", self.make("--dry-run", "up"))

    def test_a_make_that_only_starts_the_tests_causes_no_link(self) -> None:
        self.pretend("up")
        self.make("--dry-run", "check")
        self.assertNotRegex(self.make("--dry-run", "LTO=0", self.build + "/kvctl",
                                      self.build + "/rel/kvd"), "LINK|rcs")

    def test_the_daemon_follows_the_choice_even_if_it_is_newer(self) -> None:
        daemon = self.build + "/kvd"
        for flavor in ("lto", "rel"):
            self.pretend(f"{self.build}/{flavor}/kvd")
        for lto, flavor in (("0", "rel"), ("1", "lto"), ("0", "rel")):
            self.make("LTO=" + lto, daemon)
            self.assertTrue(os.path.samefile(daemon, f"{self.build}/{flavor}/kvd"))
            self.assertNotIn("ln -f", self.make("--dry-run", "LTO=" + lto, daemon))


class Libraft(DryRuns):
    def option(self, *words: str) -> str:
        commands = self.make("--dry-run", "LTO=0", *words, self.build + "/kvd")
        return re.findall(r"(\S+) -luv ", commands)[0]

    def test_the_archive_is_linked_unless_overridden(self) -> None:
        self.assertEqual(self.option(), "-l:libraft.a")
        self.assertEqual(self.option("RAFT=-lraft"), "-lraft")

    def test_an_archive_must_be_usable_and_beside_the_shared_library(self) -> None:
        def build(command: str) -> None:
            subprocess.run(command, shell=True, cwd=self.build, check=True)

        pathlib.Path(self.build, "raft.c").write_text(
            "int n; int *raft_init(void) { return &n; } void raft_step(void) {}")
        local = "LDFLAGS=-L" + self.build
        build("gcc -shared -fPIC -o libraft.so raft.c")
        self.assertEqual(self.option(local), "-lraft")
        build("gcc -c -fno-pic -mcmodel=large raft.c && ar rcs libraft.a raft.o")
        if os.uname().machine == "x86_64":  # where such code cannot be position-independent
            self.assertEqual(self.option(local), "-lraft")
        build("gcc -c -fPIC raft.c && ar rcs libraft.a raft.o")
        self.assertEqual(self.option(local), "-l:libraft.a")


class PatchedLibraries(unittest.TestCase):
    def setUp(self) -> None:
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copy(ROOT + "/deploy/deps", self.dir)
        for name, script in FAKES.items():
            (self.dir / name).write_text("#!/bin/sh\n" + script)
            (self.dir / name).chmod(0o755)
        for name, text in (("packages", "patched libx1 1.10\n"), ("installed", "1.9"),
                           ("listed", "1.9"), ("mirror", "1.10"), ("calls", "")):
            (self.dir / name).write_text(text)

    def deps(self, line: str, installed: str, code: int = 0, **variables: str) -> str:
        done = subprocess.run(["./deps", *line.split()], cwd=self.dir, text=True, check=False,
                              env=dict(variables, PATH=f"{self.dir}:/usr/bin:/bin"), input="",
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual((done.returncode, (self.dir / "installed").read_text()),
                         (code, installed), done.stdout)
        return done.stdout

    def test_they_are_upgraded_once_despite_old_package_lists(self) -> None:
        self.assertNotIn("vulnerability", self.deps("build static", "1.10"))
        self.assertEqual(self.deps("build static", "1.10"), "")

    def test_a_cross_build_upgrades_those_of_its_target(self) -> None:
        other = "arm64" if os.uname().machine == "x86_64" else "amd64"
        self.deps(f"--arch {other} build static", "1.10")
        self.assertIn(" libx1:" + other, (self.dir / "calls").read_text())

    def test_other_groups_and_a_listing_upgrade_nothing(self) -> None:
        self.assertIn("vulnerability", self.deps("build test", "1.9"))
        self.deps("--list build static", "1.9")

    def test_an_impossible_upgrade_is_a_warning(self) -> None:
        self.assertIn("warning: the static programs", self.deps("static", "1.9", FAKE_UID="1000"))
        for version in ("1.9.1", "(none)"):
            (self.dir / "mirror").write_text(version)
            self.assertIn("warning: the static programs", self.deps("static", "1.9"))

    def test_a_failed_upgrade_stops_the_build(self) -> None:
        self.deps("static", "1.9", code=1, BROKEN="1")


if __name__ == "__main__":
    report.main()
