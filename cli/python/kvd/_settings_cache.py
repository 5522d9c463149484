"""The cache of settings, which the Go and Java libraries share.

The first file has a line that names the key, and then the document. kvd 0.9.0 uses only that file,
so the second one, which names the cluster, counts only if it has the hash of that document.
"""

import contextlib
import hashlib
import os
import re
import tempfile
from typing import Optional

from ._settings_source import Source

_MAGIC = b"kvd settings "
_SOURCE_SUFFIX = ".cluster"
_SOURCE_MAGIC = _MAGIC + b"cluster="
_SOURCE = re.compile(_SOURCE_MAGIC + rb"([0-9a-f]{16}) origin=([0-9a-f]{16}) rank=(-1|\d{1,18}) "
                     rb"login=([0-9a-f]{64}) document=([0-9a-f]{64})\n")


def _header(key: bytes) -> bytes:
    return _MAGIC + key.hex().encode() + b"\n"


def _check_regular(path: str) -> None:
    """A pipe would block, and a device such as /dev/null must not be replaced."""
    if os.path.exists(path) and not os.path.isfile(path):
        raise OSError("it is not a regular file")


def read(path: str, key: bytes) -> bytes:
    _check_regular(path)
    with open(path, "rb") as file:
        if file.read(len(_header(key))) != _header(key):
            raise OSError("it was not written for this key; give each key its own file")
        return file.read()


def read_source(path: str, document: bytes) -> Optional[Source]:
    with contextlib.suppress(OSError):
        _check_regular(path + _SOURCE_SUFFIX)
        with open(path + _SOURCE_SUFFIX, "rb") as file:
            found = _SOURCE.fullmatch(file.read())
        if found and found[5].decode() == hashlib.sha256(document).hexdigest():
            return Source(int(found[1], 16), int(found[2], 16), int(found[3]), found[4].decode())
    return None


def files(path: str, key: bytes, document: bytes, source: Source) -> list[tuple[str, bytes]]:
    """The paths and contents, in the order in which to write them."""
    line = (f"cluster={source.cluster:016x} origin={source.origin:016x} rank={source.rank} "
            f"login={source.login} document={hashlib.sha256(document).hexdigest()}\n")
    return [(path, _header(key) + document), (path + _SOURCE_SUFFIX, _MAGIC + line.encode())]


def replace(path: str, content: bytes) -> None:
    """Replaces the file atomically, so processes can share it. Its mode is 0600."""
    magic = _SOURCE_MAGIC if content.startswith(_SOURCE_MAGIC) else _MAGIC
    _check_regular(path)
    with contextlib.suppress(FileNotFoundError), open(path, "rb") as old:
        if not magic.startswith(old.read(len(magic))):
            raise OSError("it has other content; delete it, or choose another file")
    fd, part = tempfile.mkstemp(dir=os.path.dirname(path), prefix=".kvd-")
    try:
        with open(fd, "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(fd)
        os.replace(part, path)
    except OSError:
        os.unlink(part)
        raise
