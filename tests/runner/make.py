"""The make command that builds what suites need."""

import os

from tests.runner import suites

PROCESSORS = len(os.sched_getaffinity(0))


def avoid_lto():
    """Compiling the daemon a second time for LTO takes a minute, so the first two stages do not.
    They keep using an LTO daemon that make has put in place."""
    placed, optimized = suites.path("build/kvd"), suites.path("build/lto/kvd")
    if not (all(map(os.path.exists, (placed, optimized))) and os.path.samefile(placed, optimized)):
        os.environ.setdefault("LTO", "0")


def command(targets):
    """Continues after an error, so that only the suites of a missing program fail."""
    return ["make", "-C", suites.ROOT, "--no-print-directory", "-k", "-j%d" % PROCESSORS, *targets]
