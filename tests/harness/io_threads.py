"""The variable IO_THREADS=N starts every member of a test with N I/O threads.

The threads then serve even a lone client, unless IO_INLINE=true. The settings are passed as
deployment defaults: a test's own options take precedence, and etcd and older versions of kvd
ignore them. With VERIFY_THREADS=1, closing a cluster fails unless two threads did the work.
"""

import contextlib
import os
import pathlib
from typing import Any

SWITCHES = ("IO_THREADS", "IO_INLINE")


def variables() -> dict[str, str]:
    """For the environment of a member."""
    if not os.environ.get("IO_THREADS"):
        return {}
    return {"KVD_DEFAULT_IO_THREADS": os.environ["IO_THREADS"],
            "KVD_DEFAULT_IO_INLINE": os.environ.get("IO_INLINE", "false")}


def read_by_threads(member: Any) -> list[int]:
    """The bytes that each I/O thread has read, by the kernel's count."""
    counts = []
    for task in pathlib.Path("/proc/%d/task" % member.process.pid).iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # workers come and go
            if (task / "comm").read_text().startswith("kvd-io-"):
                counts.append(int((task / "io").read_text().split()[1]))
    return counts


def check_threads_worked(member: Any) -> None:
    """Not necessarily all of it: after a stall, the event loop reads the sockets once itself."""
    received = member.metric("etcd_network_client_grpc_received_bytes_total")
    counts = read_by_threads(member)
    assert len(counts) == 2 and sum(counts) > received / 2 > 0, \
        "clients sent %d bytes, and I/O threads read %s" % (received, counts)
