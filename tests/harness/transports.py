"""The ways to reach a member, as one table, so that each overload test runs on all of them.

A request is a method and its fields, as for api.py. call() makes one and reads the reply;
requests() returns the bytes of a connection, for clients that misbehave.
"""

import http.client
import json
import socket
import struct

from google.protobuf import json_format

from tests.harness import hostile
from tests.harness.api import Api, methods
from tests.harness.client import Failed

RANGE, PUT, DELETE, TXN = ("etcdserverpb.KV/" + name
                           for name in ("Range", "Put", "DeleteRange", "Txn"))
WATCH = "etcdserverpb.Watch/Watch"
KEEP_ALIVE = "etcdserverpb.Lease/LeaseKeepAlive"
AUTHENTICATE = "etcdserverpb.Auth/Authenticate"
PATHS = {RANGE: "kv/range", PUT: "kv/put", DELETE: "kv/deleterange", TXN: "kv/txn",
         WATCH: "watch", KEEP_ALIVE: "lease/keepalive", AUTHENTICATE: "auth/authenticate"}
HOST = "127.0.0.1"
PATIENCE_SECONDS = 60
WINDOW = 1 << 30
OPEN_WINDOW = hostile.frame(hostile.WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW))
INITIAL_WINDOW_SIZE = 4  # identifier of the HTTP/2 setting


class Rejected(Exception):
    """An error of the member, with its numeric gRPC code."""

    def __init__(self, code, text):
        super().__init__(code, text)
        self.code, self.text = code, text


class Transport:
    streams = 1  # calls that one connection can have open

    def supports(self, method):
        return True

    def opening(self):
        return hostile.opening()

    def requests(self, method, body, token, count=1, missing=0):
        """The bytes of a connection with count calls, in parts. body comes from encode(); a
        stream's may be repeated. Each call announces missing bytes more than it sends."""
        yield self.opening()
        for number in range(min(count, self.streams)):
            yield self.request(method, body, token, 2 * number + 1, missing)


def data_frames(body, stream, end):
    parts = [body[at:at + hostile.FRAME_BYTES] for at in range(0, len(body), hostile.FRAME_BYTES)]
    return b"".join(
        hostile.frame(hostile.DATA, hostile.END_STREAM * (end and number == len(parts)), stream,
                      part) for number, part in enumerate(parts, 1))


def frames(peer):
    """Yields the type, flags, stream and payload of each HTTP/2 frame that arrives."""
    with peer.makefile("rb") as received:
        while True:
            size, kind, flags, stream = struct.unpack(">3sBBI", received.read(hostile.FRAME_HEAD))
            yield kind, flags, stream, received.read(int.from_bytes(size, "big"))


class Grpc(Transport):
    name = "gRPC"
    streams = 1000

    def encode(self, method, **fields):
        packed = methods[method].request(**fields).SerializeToString()
        return struct.pack(">BI", 0, len(packed)) + packed

    def request(self, method, body, token, stream, missing=0):
        if missing:
            body = struct.pack(">BI", 0, len(body) - 5 + missing) + body[5:]
        return hostile.begin(methods[method].path.encode(), stream, token.encode()) + \
            data_frames(body, stream, not missing and not methods[method].streams[0])

    def call(self, port, method, token, **fields):
        with Api("%s:%d" % (HOST, port), PATIENCE_SECONDS) as api:
            try:
                return api.call(method, metadata=(("token", token),) if token else None, **fields)
            except Failed as error:
                raise Rejected(error.code.value[0], error.text) from None


class Json(Transport):
    def encode(self, method, **fields):
        return json.dumps(json_format.MessageToDict(
            methods[method].request(**fields), preserving_proto_field_name=True)).encode()

    def call(self, port, method, token, **fields):
        with socket.create_connection((HOST, port), PATIENCE_SECONDS) as peer:
            peer.sendall(b"".join(self.requests(method, self.encode(method, **fields), token)))
            reply = json.loads(self.read(peer))
        if "error" in reply:
            raise Rejected(reply["code"], reply["message"])
        return json_format.ParseDict(reply, methods[method].reply())


class Http1(Json):
    name = "JSON on HTTP/1.1"
    headers = ""

    def opening(self):
        return b""

    def request(self, method, body, token, stream, missing=0):
        return ("POST /v3/%s HTTP/1.1\r\nHost: %s\r\nAuthorization: %s\r\n%s"
                "Content-Length: %d\r\n\r\n" % (PATHS[method], HOST, token, self.headers,
                                                len(body) + missing)).encode() + body

    def read(self, peer):
        with http.client.HTTPResponse(peer) as response:
            response.begin()
            return response.read()


class Console(Http1):
    name = "console"
    headers = "Origin: http://%s\r\n" % HOST

    def supports(self, method):
        return method in (RANGE, WATCH, AUTHENTICATE)


class Http2(Json):
    name = "JSON on HTTP/2"
    streams = 100

    def opening(self):
        return hostile.PREFACE + hostile.frame(
            hostile.SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, WINDOW)) + OPEN_WINDOW

    def request(self, method, body, token, stream, missing=0):
        fields = ((":method", "POST"), (":scheme", "http"), (":path", "/v3/" + PATHS[method]),
                  (":authority", HOST), ("authorization", token),
                  ("content-length", str(len(body) + missing)))
        block = b"".join(hostile.literal(name.encode(), value.encode()) for name, value in fields)
        return hostile.frame(hostile.HEADERS, hostile.END_HEADERS, stream, block) + \
            data_frames(body, stream, not missing)

    def read(self, peer):
        """The body of the only stream."""
        parts = []
        for kind, flags, _, payload in frames(peer):
            if kind == hostile.DATA:
                parts.append(payload)
            if kind in (hostile.DATA, hostile.HEADERS) and flags & hostile.END_STREAM:
                break
        return b"".join(parts)


GRPC = Grpc()
TRANSPORTS = (GRPC, Http1(), Http2(), Console())
