"""The variable IO_THREADS=N starts every member of a test with N I/O threads.

The threads then serve even a lone client, unless IO_INLINE=true. The settings are passed as
deployment defaults: a test's own options take precedence, and etcd and older versions of kvd
ignore them.
"""

import os

SWITCHES = ("IO_THREADS", "IO_INLINE")


def variables() -> dict[str, str]:
    """For the environment of a member."""
    if not os.environ.get("IO_THREADS"):
        return {}
    return {"KVD_DEFAULT_IO_THREADS": os.environ["IO_THREADS"],
            "KVD_DEFAULT_IO_INLINE": os.environ.get("IO_INLINE", "false")}
