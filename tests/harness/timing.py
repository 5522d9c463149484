"""Wall-clock limits, which only make bench enforces.

A loaded machine can miss any tight limit, so the test stages do not fail on one. make bench runs
every test file that imports this module again, one at a time, with TIME_LIMITS=1. A limit that
is part of a safety property, such as a lease's TTL, is an ordinary assertion instead.
"""

import contextlib
import os
import time

ENFORCED = bool(os.environ.get("TIME_LIMITS"))


def limit(what, seconds, limit_seconds):
    """Fails if limits are enforced and the measured time is not below the limit."""
    if ENFORCED and seconds >= limit_seconds:
        raise AssertionError("%s took %.3f s; the limit is %g s" % (what, seconds, limit_seconds))


@contextlib.contextmanager
def within(what, limit_seconds):
    """Applies a limit to the body of a with statement."""
    began = time.monotonic()
    yield
    limit(what, time.monotonic() - began, limit_seconds)
