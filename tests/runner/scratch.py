"""Gives each suite a directory for its members and temporary files.

On one shared disk, the syncs of one suite stall the members of another. The directory is therefore
on a tmpfs, unless the suite tests the disk or the machine has no suitable tmpfs.
"""

import contextlib
import glob
import os
import shutil
import subprocess
import tempfile

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
KEPT = os.path.join(ROOT, "build", "cluster-tests")
MEMORY = "/dev/shm"
MEMORY_NEEDED = 4 << 30
PREFIX = "kvd-%x-" % os.stat(ROOT).st_ino  # short, for the paths of Unix sockets


def has_memory():
    """Tests run scripts from their directory. A container's /dev/shm is usually too small."""
    if not os.access(MEMORY, os.W_OK):
        return False
    space = os.statvfs(MEMORY)
    return space.f_bavail * space.f_frsize >= MEMORY_NEEDED and not space.f_flag & os.ST_NOEXEC


def remove_abandoned():
    """Frees the memory that a killed run of this checkout has left."""
    for path in glob.glob(os.path.join(MEMORY, PREFIX + "*-*")):
        if not os.path.exists("/proc/" + os.path.basename(path)[len(PREFIX):].partition("-")[0]):
            shutil.rmtree(path, ignore_errors=True)


class Scratch:
    """A context manager. Afterwards, the files of a failed suite are in `kept`."""

    def __init__(self, name, on_disk):
        self.kept = os.path.join(KEPT, name)
        self.in_memory = not on_disk and has_memory()
        self.path = self.kept
        self.failed = True
        self.variables = {}

    def __enter__(self):
        shutil.rmtree(self.kept, ignore_errors=True)
        os.makedirs(KEPT, exist_ok=True)
        if self.in_memory:
            self.path = tempfile.mkdtemp(prefix="%s%d-" % (PREFIX, os.getpid()), dir=MEMORY)
            os.chmod(self.path, 0o755)  # some tests switch to other users
            temporary = os.path.join(self.path, "tmp")
            os.mkdir(temporary)
            os.chmod(temporary, 0o1777)
            self.variables["TMPDIR"] = temporary
        else:
            os.makedirs(self.path, exist_ok=True)
        self.variables["SUITE_DIR"] = self.path
        return self

    def as_checkout(self):
        """A working directory for unit tests, which read the sources and write below build/."""
        os.mkdir(os.path.join(self.path, "build"))
        for name in set(os.listdir(ROOT)) - set(os.listdir(self.path)):
            os.symlink(os.path.join(ROOT, name), os.path.join(self.path, name))
        return self.path

    def __exit__(self, *_):
        if self.in_memory:
            if self.failed:  # unlike shutil, cp copies sockets and named pipes
                subprocess.run(["cp", "-a", self.path, self.kept], check=False)
            shutil.rmtree(self.path, ignore_errors=True)
        with contextlib.suppress(OSError):
            os.rmdir(self.kept)  # if it is empty
