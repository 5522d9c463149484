#!/usr/bin/env tests/tools/python
"""Builds HEAD's static archive for arm64 with the manual's Docker command, and runs its programs
under qemu-user. With KEEP=1, it tests the archive of the last run instead."""

import os
import shutil
import subprocess
import tempfile
import unittest

from tests.engines import machine
from tests.harness import ROOT, report, static
from tests.harness.managed_runbook import section

STAGE = 3
NEEDS = []

# Like debian:trixie-slim, this image has no package lists and installs no documentation.
BASE_IMAGE = """
    mkdir /work/base && cd /work/base
    tar -xf ../trixie.tar --exclude='./var/lib/apt/lists/*'
    printf '%s\\n' force-unsafe-io 'path-exclude /usr/share/doc/*' \\
        'path-include /usr/share/doc/*/copyright' >etc/dpkg/dpkg.cfg.d/docker
    tar -c . | docker import - debian:trixie-slim"""


@unittest.skipIf(machine.obstacle(), machine.obstacle())
class Arm64(unittest.TestCase):
    def build(self):
        command = section("install.md", "Build the static archive").split("```sh\n")[1]
        self.addCleanup(machine.stop)
        machine.start(online=True)
        shutil.copy(ROOT + "/build/bare/trixie.tar", machine.path("/work"))
        subprocess.run(["git", "archive", "--prefix=kvd/", "-o", machine.path("/work/kvd.tar"),
                        "HEAD"], cwd=ROOT, check=True)
        machine.must(BASE_IMAGE)
        machine.must("cd /work; tar -xf kvd.tar; cd kvd; %s --network host --platform linux/arm64"
                     % command.splitlines()[0], 3600)
        shutil.copytree(machine.path("/work/kvd/build/archives"), ROOT + "/build/archives",
                        dirs_exist_ok=True)

    def test_the_four_uses_and_a_restore(self):
        qemu = subprocess.check_output(["tests/tools/unpacked", "qemu-user", "qemu-aarch64"],
                                       cwd=ROOT, text=True).strip()
        if not os.environ.get("KEEP"):
            self.build()
        directory = self.enterContext(tempfile.TemporaryDirectory())
        static.unpack("aarch64", directory)
        header = subprocess.check_output(["readelf", "-h", directory + "/bin/kvd"])
        self.assertIn(b"AArch64", header)
        static.run_test(directory + "/bin", static.FOUR_USES, "tests/deb/with-arm64", qemu)


if __name__ == "__main__":
    report.main()
