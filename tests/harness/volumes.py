"""Small file systems that a test can fill and freeze, in a private mount namespace."""

import contextlib
import os
import subprocess
import sys
import unittest

from tests.harness import report

IMAGE_BYTES = 400 << 20
LEFT_BYTES = 4 << 20      # less than the reserve, as if something big had been copied there
INSIDE = "KVD_TEST_NAMESPACE"


def may_mount():
    """Whether main has restarted this program in a mount namespace."""
    return INSIDE in os.environ


def may_unshare():
    return subprocess.run(
        ["unshare", "--mount", "true"], capture_output=True, check=False).returncode == 0


class Disk:
    """A small file system in an image file."""

    def __init__(self, folder):
        self.image = folder + ".img"
        self.folder = folder
        self.filler = os.path.join(folder, "something-big")
        os.makedirs(folder)
        with open(self.image, "wb") as image:
            image.truncate(IMAGE_BYTES)
        subprocess.run(["mkfs.ext4", "-q", "-m", "0", "-F", self.image], check=True)
        mounted = subprocess.run(["mount", "-o", "loop", self.image, folder],
                                 capture_output=True, text=True, check=False)
        if mounted.returncode != 0:
            raise unittest.SkipTest("no loop device: " + mounted.stderr.strip())

    def fill(self):
        """From one moment to the next."""
        room = os.statvfs(self.folder)
        with open(self.filler, "wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, room.f_bavail * room.f_frsize - LEFT_BYTES)

    def fill_up(self):
        """To the last block."""
        self.fill()
        with open(self.filler, "ab", buffering=0) as filler, contextlib.suppress(OSError):
            while True:
                filler.write(bytes(4096))

    def free(self):
        os.unlink(self.filler)

    def hang(self, hangs):
        """Who writes to it waits."""
        subprocess.run(["fsfreeze", "--freeze" if hangs else "--unfreeze", self.folder], check=True)

    def close(self):
        subprocess.run(["umount", "--lazy", self.folder], check=False)
        os.unlink(self.image)


def main():
    if INSIDE not in os.environ and may_unshare():
        os.environ[INSIDE] = "1"
        os.execvp("unshare", ["unshare", "--mount", sys.executable, *sys.argv])
    report.main()
