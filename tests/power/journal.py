"""The journal that recorder.c writes: every change to a directory tree, in order.

The test adds a promise to it whenever kvd has acknowledged something. A power cut at any later
position must keep that promise.
"""

import contextlib
import enum
import fcntl
import json
import os
import struct
import subprocess
from typing import Any, Iterator, NamedTuple

HEADER = struct.Struct("=IIQQ")
Kind = enum.IntEnum("Kind", "WRITE RESIZE SYNC CREATE MKDIR LINK UNLINK RENAME PROMISE")


class Record(NamedTuple):
    position: int
    kind: Kind
    inode: int
    number: int
    data: bytes


def compile_recorder(library: str) -> None:
    source = os.path.join(os.path.dirname(os.path.abspath(__file__)), "recorder.c")
    os.makedirs(os.path.dirname(library), exist_ok=True)
    draft = "%s.%d" % (library, os.getpid())  # another run may be using the library
    subprocess.run(["cc", "-std=c11", "-D_GNU_SOURCE", "-U_FORTIFY_SOURCE", "-O1", "-Wall", "-fPIC",
                    "-shared", "-o", draft, source], check=True)
    os.replace(draft, library)


class Journal:
    def __init__(self, path: str) -> None:
        self.path = path
        self.read_position = 0
        with open(path, "wb"):
            pass

    @contextlib.contextmanager
    def locked(self) -> Iterator[Any]:
        """No recorded process changes a file meanwhile."""
        with open(self.path, "ab") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield file

    def promise(self, table: str, key: str, value: Any) -> None:
        data = json.dumps([table, key, value]).encode()
        with self.locked() as file:
            file.write(HEADER.pack(Kind.PROMISE, len(data), 0, 0) + data)

    def read_new(self) -> Iterator[Record]:
        """The records since the last call. The caller holds the lock."""
        with open(self.path, "rb") as file:
            file.seek(self.read_position)
            while header := file.read(HEADER.size):
                kind, length, inode, number = HEADER.unpack(header)
                yield Record(self.read_position, Kind(kind), inode, number, file.read(length))
                self.read_position += HEADER.size + length
