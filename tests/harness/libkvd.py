"""A libkvd client inside the test's process, for tests that act between its calls."""

import ctypes
import functools
import os
from typing import Any, List, Sequence

from tests.harness.cluster import ROOT

TRACE = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_char_p)


@functools.cache
def library() -> ctypes.CDLL:
    loaded = ctypes.CDLL(os.environ.get("LIBKVD", os.path.join(ROOT, "build", "libkvd.so")))
    loaded.kvd_lock_left_ms.restype = ctypes.c_int64
    return loaded


class Options(ctypes.Structure):
    _fields_ = [("endpoints", ctypes.c_char_p), ("user", ctypes.c_char_p),
                ("password", ctypes.c_char_p), ("timeout_ms", ctypes.c_int64),
                ("dial_timeout_ms", ctypes.c_int64), ("ping_ms", ctypes.c_int64),
                ("trace", TRACE), ("trace_owner", ctypes.c_void_p), ("flags", ctypes.c_bool * 3),
                ("ca_file", ctypes.c_char_p), ("cert_file", ctypes.c_char_p),
                ("key_file", ctypes.c_char_p)]


class Error(ctypes.Structure):
    _fields_ = [("code", ctypes.c_int), ("status", ctypes.c_int), ("text", ctypes.c_char * 512)]


class Bytes(ctypes.Structure):
    _fields_ = [("ptr", ctypes.c_char_p), ("len", ctypes.c_size_t)]


class Keys(ctypes.Structure):
    _fields_ = [("span", ctypes.c_int), ("key", Bytes), ("end", Bytes)]


class GetOptions(ctypes.Structure):
    _fields_ = [("numbers", ctypes.c_int64 * 3), ("order", ctypes.c_int),
                ("descending", ctypes.c_bool), ("serializable", ctypes.c_bool),
                ("flags", ctypes.c_bool * 2)]


class LockOptions(ctypes.Structure):
    _fields_ = [("mode", ctypes.c_int), ("slots", ctypes.c_uint32), ("wait_ms", ctypes.c_int64),
                ("ttl_s", ctypes.c_int64), ("pointers", ctypes.c_void_p * 5)]


class Failed(Exception):
    pass


def call(name: str, *arguments: Any) -> None:
    error = Error()
    if getattr(library(), name)(*arguments, ctypes.byref(error)) != 0:
        raise Failed(error.text.decode())


def text(value: str) -> Bytes:
    return Bytes(value.encode(), len(value))


class Lock:
    def __init__(self) -> None:
        self.pointer = ctypes.c_void_p()

    def is_held(self) -> bool:
        return bool(library().kvd_lock_left_ms(self.pointer) > 0)

    def release(self) -> None:
        call("kvd_lock_release", self.pointer)


class Client:
    def __init__(self, endpoints: Sequence[str], timeout_ms: int = 30000, **more: str) -> None:
        self.lines: List[str] = []
        self.trace = TRACE(lambda _, line: self.lines.append(line.decode()))
        self.pointer = ctypes.c_void_p()
        options = Options(endpoints=",".join(endpoints).encode(), timeout_ms=timeout_ms,
                          trace=self.trace, **{name: more[name].encode() for name in more})
        call("kvd_open", ctypes.byref(options), ctypes.byref(self.pointer))

    def traced(self, part: str) -> int:
        return sum(part in line for line in self.lines)

    def put(self, key: str, value: str = "v") -> None:
        call("kvd_put", self.pointer, text(key), text(value), None, None)

    def get(self, key: str, serializable: bool = False) -> None:
        result = ctypes.c_void_p()
        call("kvd_get", self.pointer, Keys(key=text(key)),
             ctypes.byref(GetOptions(serializable=serializable)), ctypes.byref(result))
        library().kvd_result_free(result)

    def lock(self, name: str, ttl_s: int) -> Lock:
        lock = Lock()
        call("kvd_lock_acquire", self.pointer, text(name), ctypes.byref(LockOptions(ttl_s=ttl_s)),
             ctypes.byref(lock.pointer))
        return lock

    def cancel(self) -> None:
        library().kvd_cancel(self.pointer)

    def close(self) -> None:
        library().kvd_close(self.pointer)
