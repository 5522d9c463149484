#!/usr/bin/env tests/tools/python
"""The build rejects another libraft, and the Python package does not depend on fork."""

import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

from tests.harness import ROOT, report

STAGE = 2
NEEDS = []


def run(*command):
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=120,
                          check=False)


class Libraft(unittest.TestCase):
    def setUp(self):
        self.header = pathlib.Path("/usr/include/raft.h").read_text("utf-8")

    def compile(self, header):
        with tempfile.TemporaryDirectory() as directory:
            pathlib.Path(directory, "raft.h").write_text(header, "utf-8")
            return run("cc", "-fsyntax-only", "-I.", "-isystem", directory, "raftlog/version.c")

    def assert_rejected(self, header):
        result = self.compile(header)
        self.assertNotEqual(result.returncode, 0)
        self.assertIn("the tag v0.22.1", result.stderr)

    def test_only_the_pinned_version_compiles(self):
        self.assertEqual(self.compile(self.header).returncode, 0)
        for release in "02":
            self.assert_rejected(re.sub(r"(?<=RAFT_VERSION_RELEASE )1", release, self.header))

    def test_the_default_branch_is_rejected(self):
        self.assert_rejected(self.header + "typedef struct { int a; } old_fields_RAFT__RESERVED;\n")


class Python(unittest.TestCase):
    def test_the_import_needs_no_fork(self):
        result = run(sys.executable, "-c",
                     "import os; del os.fork, os.register_at_fork; import kvd, kvd.aio")
        self.assertEqual(result.returncode, 0, result.stderr)


if __name__ == "__main__":
    report.main()
