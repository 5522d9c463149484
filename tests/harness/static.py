"""Unpacks the static archive, and runs other tests with its programs."""

import os
import pathlib
import re
import subprocess

from tests.harness import ROOT

FOUR_USES = "tests/cluster/setup/test_four_uses.py"


def archive(cpu, suffix=".tar.gz"):
    version = re.search(r"(?m)^VERSION := (.*)", pathlib.Path(ROOT, "Makefile").read_text())[1]
    return pathlib.Path(ROOT, "build/archives/kvd-%s-static-%s%s" % (version, cpu, suffix))


def unpack(cpu, directory):
    path = archive(cpu)
    subprocess.run(["sha256sum", "--quiet", "-c", "%s.sha256" % path], cwd=path.parent, check=True)
    subprocess.run(["tar", "-xf", path, "--strip-components=1", "-C", directory], check=True)


def run_test(programs, test, *launcher):
    result = subprocess.run(
        [*launcher, "tests/tools/python", test], cwd=ROOT, capture_output=True, text=True,
        env=dict(os.environ, SERVER="%s/kvd" % programs, KVCTL="%s/kvctl" % programs),
        timeout=1800, check=False)
    assert result.returncode == 0 and " 0 failed, 0 skipped" in result.stdout, \
        result.stdout + result.stderr
