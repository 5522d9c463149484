"""Mock receivers for the recipes of docs/feed.md: a Kafka broker and an InfluxDB server.

`mode` selects the response to a write: accept, hang, redirect, reject, partial (store only the
beginning), or close (disconnect without a response). InfluxDB also has login, a proxy's login page.
"""

import socket
import struct
import threading
from typing import BinaryIO

PRODUCE, FETCH, METADATA, API_VERSIONS, INIT_PRODUCER_ID = 0, 1, 3, 18, 22
NOT_LEADER, AUTHORIZATION_FAILED, UNSUPPORTED_VERSION = 6, 29, 35


class Receiver:
    def __init__(self) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.mode = "accept"
        self.stored = b""
        self.offered = threading.Event()
        self.connections: list[threading.Thread] = []
        threading.Thread(target=self.accept, daemon=True).start()

    def reset(self, mode: str) -> None:
        """The previous client has exited, but its last requests may not have been read yet."""
        while self.connections:
            self.connections.pop().join(30)
        self.mode, self.stored = mode, b""
        self.offered.clear()

    def accept(self) -> None:
        try:
            while True:
                thread = threading.Thread(target=self.run, args=(self.listener.accept()[0],),
                                          daemon=True)
                thread.start()
                self.connections.append(thread)
        except OSError:
            self.listener.close()

    def run(self, connection: socket.socket) -> None:
        try:
            with connection, connection.makefile("rb") as stream:
                while reply := self.respond(stream):
                    connection.sendall(reply)
                if self.mode == "hang":
                    stream.read()
        except OSError:
            pass

    def respond(self, stream: BinaryIO) -> bytes:
        """Reads one request. An empty result leaves it without a response."""
        raise NotImplementedError

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)


class InfluxDB(Receiver):
    def respond(self, stream: BinaryIO) -> bytes:
        request = stream.readline()
        length = 0
        while line := stream.readline().strip().lower():
            if line.startswith(b"content-length:"):
                length = int(line.split(b":")[1])
        body = stream.read(length)
        if not request:
            return b""
        mode = self.mode
        self.stored += {"accept": body, "partial": body.split(b"\n")[0]}.get(mode, b"")
        self.offered.set()
        if mode in ("hang", "close"):
            return b""
        status, text = {"accept": (204, b""), "redirect": (307, b""), "reject": (401, b"denied"),
                        "partial": (400, b"partial write"), "login": (200, b"<form>")}[mode]
        return b"HTTP/1.1 %d Mock\r\nLocation: /login\r\nContent-Length: %d\r\n\r\n%s" % (
            status, len(text), text)


def string(text: bytes) -> bytes:
    return struct.pack(">h", len(text)) + text


class Kafka(Receiver):
    """The oldest version of each request that an idempotent producer can use."""

    # Array of one topic, with an array of one partition.
    TOPIC, ONE = string(b"kvd"), struct.pack(">i", 1)

    def respond(self, stream: BinaryIO) -> bytes:
        request = stream.read(int.from_bytes(stream.read(4), "big"))
        if not request:
            return b""
        api, version, correlation = struct.unpack_from(">hhi", request)
        if api == API_VERSIONS:
            apis = {PRODUCE: 3, FETCH: 4, METADATA: 0, API_VERSIONS: 0, INIT_PRODUCER_ID: 0}
            body = struct.pack(">hi", UNSUPPORTED_VERSION if version else 0, len(apis))
            body += b"".join(struct.pack(">hhh", key, 0, last) for key, last in apis.items())
        elif api == METADATA:
            body = self.ONE + self.ONE + string(b"127.0.0.1") + struct.pack(">i", self.port)
            body += self.ONE + b"\0\0" + self.TOPIC + self.ONE
            body += struct.pack(">hi5i", 0, 0, 1, 1, 1, 1, 1)  # broker 1 is its only replica
        elif api == INIT_PRODUCER_ID:
            body = struct.pack(">ihqh", 0, 0, 1, 0)
        else:
            body = self.produce(request)
        return struct.pack(">ii", len(body) + 4, correlation) + body if body else b""

    def produce(self, request: bytes) -> bytes:
        mode = self.mode
        if mode == "partial":
            mode = "reject" if self.stored else "accept"
        if mode == "accept":
            self.stored += request
        self.offered.set()
        if mode in ("hang", "close"):
            return b""
        error = {"accept": 0, "redirect": NOT_LEADER, "reject": AUTHORIZATION_FAILED}[mode]
        return self.ONE + self.TOPIC + self.ONE + struct.pack(">ihqqi", 0, error, 1, -1, 0)
