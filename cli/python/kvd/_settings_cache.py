"""The cache file of settings: a line that names the key, and then the document. The Go package
uses the same format."""

import contextlib
import os
import tempfile

_MAGIC = b"kvd settings "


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


def write(path: str, key: bytes, document: bytes) -> None:
    """Replaces the file atomically, so processes can share it. Its mode is 0600."""
    _check_regular(path)
    with contextlib.suppress(FileNotFoundError), open(path, "rb") as old:
        if not _MAGIC.startswith(old.read(len(_MAGIC))):
            raise OSError("it has other content; delete it, or choose another file")
    fd, part = tempfile.mkstemp(dir=os.path.dirname(path), prefix=".kvd-")
    try:
        with open(fd, "wb") as file:
            file.write(_header(key) + document)
            file.flush()
            os.fsync(fd)
        os.replace(part, path)
    except OSError:
        os.unlink(part)
        raise
