#!/usr/bin/env tests/tools/python
"""An honest client that reads and writes one key all the time, on one connection.

A program of its own, made of prepared bytes, so that what it measures is the member and neither
gRPC's threads nor the test that started it. Arguments: port, token. Each line that it writes is one
call: when it ended (seconds of the monotonic clock), how many ms it took, read or write, and ok or
failed.
"""

import socket
import struct
import sys
import time

from tests.harness import hostile
from tests.harness.wire import message

PAUSE_SECONDS = 0.002
WRITE_EVERY = 4  # calls
PATIENCE_SECONDS = 30


class Connection:
    def __init__(self, port, token):
        self.socket = socket.create_connection(("127.0.0.1", port), PATIENCE_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(hostile.opening() + hostile.frame(
            hostile.WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
        self.token = token
        self.input = b""
        self.stream = 1

    def frames(self):
        """Those of the other side, as they come."""
        while True:
            while len(self.input) >= hostile.FRAME_HEAD:
                size = int.from_bytes(self.input[:3], "big") + hostile.FRAME_HEAD
                if len(self.input) < size:
                    break
                kind, flags, stream = struct.unpack(">BBI", self.input[3:hostile.FRAME_HEAD])
                self.input = self.input[size:]
                yield kind, flags, stream
            part = self.socket.recv(65536)
            if not part:
                raise ConnectionError("the member has hung up")
            self.input += part

    def call(self, path, request):
        """True when there was a reply and not only a status."""
        stream, self.stream = self.stream, self.stream + 2
        self.socket.sendall(hostile.request(path, request, stream, self.token))
        replied = False
        for kind, flags, of in self.frames():
            if of == stream:
                replied = replied or kind == hostile.DATA
                if kind in (hostile.DATA, hostile.HEADERS) and flags & hostile.END_STREAM:
                    return replied
                if kind == hostile.RST_STREAM:
                    return False
        raise AssertionError("frames() never ends")


def main():
    connection = Connection(int(sys.argv[1]), sys.argv[2].encode())
    calls = (("write", b"/etcdserverpb.KV/Put", message((1, b"victim"), (2, b"v"))),
             ("read", b"/etcdserverpb.KV/Range", message((1, b"victim"))))
    number = 0
    while True:
        kind, path, request = calls[number % WRITE_EVERY != 0]
        began = time.monotonic()
        well = connection.call(path, request)
        ended = time.monotonic()
        print("%.6f %.3f %s %s" % (ended, (ended - began) * 1000, kind,
                                   "ok" if well else "failed"), flush=True)
        number += 1
        time.sleep(PAUSE_SECONDS)


if __name__ == "__main__":
    main()
