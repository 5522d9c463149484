"""What a process may do after a fork. A child must never touch its parent's connections."""

import os
from typing import Optional

import grpc

from ._errors import Error

# Older versions of grpcio cannot make calls in the child of a process that has made any.
_FORKS_SAFELY = tuple(map(int, grpc.__version__.split(".")[:2])) >= (1, 86)
_ADVICE = 'fork before the first call, or use the "spawn" or "forkserver" start method of ' \
          "multiprocessing"

_first_user: dict[bool, int] = {}  # the process that first used gRPC, by whether it was grpc.aio


def claim(aio: bool) -> int:
    """Returns the ID of this process, if it can use gRPC."""
    pid = os.getpid()
    for used_aio, user in _first_user.items():
        if user != pid and (used_aio or not _FORKS_SAFELY):
            library = "grpc.aio" if used_aio else f"grpcio {grpc.__version__}"
            raise Error(f"{library} does not work in a process that was forked after its parent "
                        f"had used it; {_ADVICE}")
    _first_user.setdefault(aio, pid)
    return pid


def check(owner: Optional[int]) -> None:
    if owner not in (None, os.getpid()):
        raise Error("this client, and its locks, leases and watches, belong to the parent process; "
                    "create a new client after a fork")
