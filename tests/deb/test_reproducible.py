#!/usr/bin/env tests/tools/python
"""Two builds of HEAD's static archive, in different directories, give identical files.

The builds also differ in their umask and time zone, and use no compiler cache. After
a failure, they remain in build/reproducible for comparison.
"""

import concurrent.futures
import hashlib
import os
import pathlib
import shutil
import subprocess
import unittest

from tests.harness import ROOT, report

STAGE = 3
NEEDS = []  # type: list[str]

WORK = pathlib.Path(ROOT, "build/reproducible")
JOBS = max(1, len(os.sched_getaffinity(0)) // 2)


def build(directory: str, umask: int, **variables: str) -> dict[str, str]:
    """Returns the checksum of each file that make static leaves in build/archives."""
    clone = WORK / directory
    environment = {name: value for name, value in os.environ.items()
                   if name in ("PATH", "HOME") or name.lower().endswith("_proxy")}
    subprocess.run(["git", "clone", "--quiet", ROOT, clone], check=True, umask=umask)
    subprocess.run(["make", "-s", f"-j{JOBS}", "static"], cwd=clone, check=True, umask=umask,
                   env=dict(environment, CCACHE_DISABLE="1", **variables))
    return {file.name: hashlib.sha256(file.read_bytes()).hexdigest()
            for file in (clone / "build/archives").iterdir()}


@unittest.skipUnless(pathlib.Path(ROOT, ".git").exists(), "needs the git history")
class Reproducible(unittest.TestCase):
    maxDiff = None

    def test_two_builds_are_identical(self) -> None:
        shutil.rmtree(WORK, ignore_errors=True)
        subprocess.run(["deploy/deps", "build", "static"], cwd=ROOT, check=True)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            first = pool.submit(build, "a", 0o022, TZ="UTC0")
            second = pool.submit(build, "another/directory", 0o077, TZ="JST-9")
        self.assertEqual(len(first.result()), 4, "two archives, each with a checksum")
        self.assertEqual(first.result(), second.result())
        shutil.rmtree(WORK)


if __name__ == "__main__":
    report.main()
