#!/usr/bin/env tests/tools/python
"""Checks make dist without git, as Docker runs it. install.md tells users to publish its result."""

import pathlib
import subprocess
import tarfile
import tempfile
import unittest

from tests.harness import ROOT, report

STAGE = 2
NEEDS = []


def files_of(path):
    with tarfile.open(path) as archive:
        return {entry.name.partition("/")[2] for entry in archive if entry.isfile()}


@unittest.skipUnless(pathlib.Path(ROOT, ".git").exists(), "needs git's list of the sources")
class SourceArchive(unittest.TestCase):
    def test_it_has_every_source_and_none_of_the_users_keys(self):
        tree = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        subprocess.run(["git", "archive", "--prefix=kvd/", "-o", tree / "head.tar", "HEAD"],
                       cwd=ROOT, check=True)
        subprocess.run(["tar", "-xf", "head.tar", "--strip-components=1"], cwd=tree, check=True)
        for name in ("demo/trust/ca.key", ".env", "deploy/compose/certs/ca.key",
                     "deploy/docker/.env"):
            (tree / name).parent.mkdir(parents=True, exist_ok=True)
            (tree / name).write_text("secret")

        subprocess.run(["make", "-sf", ROOT + "/Makefile", "dist"], cwd=tree, check=True)

        self.assertEqual(files_of(next(tree.glob("build/*.tar.gz"))), files_of(tree / "head.tar"))


if __name__ == "__main__":
    report.main()
