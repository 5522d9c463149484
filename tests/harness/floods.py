#!/usr/bin/env tests/tools/python
"""Floods: a table of them, and the program that makes them.

A program of its own, so that it shares nothing with the client whose latency is measured meanwhile.
Arguments: port for clients, the same with TLS, token. It reads lines "SECONDS NAME", makes that
flood and answers with a line of JSON; at the next line it lets go of what it holds.
"""

import json
import os
import select
import socket
import ssl
import struct
import subprocess
import sys
import time

from tests.harness import hostile, transports
from tests.harness.hostile import (END_HEADERS, HEADERS, begin, field, frame, literal, opening,
                                   request, say)
from tests.harness.wire import message

WATCH, RANGE, PUT, TXN = (b"/etcdserverpb." + name for name in (
    b"Watch/Watch", b"KV/Range", b"KV/Put", b"KV/Txn"))
AUTHENTICATE = b"/etcdserverpb.Auth/Authenticate"
CHUNK = 2000         # frames that are made at once and then repeated
STREAMS = 1000       # of one connection
PATIENCE = 0.2       # seconds without a byte taken or given
HOSTILE_SECONDS = 2  # until the member has ended a connection, at most
LEASE = 7


class Target:
    """Whom the flood is for, until when, and what became of it."""

    def __init__(self, port, tls_port, token):
        self.port = port
        self.tls_port = tls_port
        self.token = token
        self.held = []

    def begin(self, seconds, is_hostile):
        self.until = time.monotonic() + seconds
        self.hostile_until = time.monotonic() + HOSTILE_SECONDS if is_hostile else 0
        self.connections = 0
        self.ended = 0    # by the member
        self.borne = 0.0  # the longest of those, in seconds

    def going_on(self):
        now = time.monotonic()
        return now < self.until or (self.ended == 0 and now < self.hostile_until)

    def note_end(self, began):
        self.ended += 1
        self.borne = max(self.borne, time.monotonic() - began)

    def connect(self, tls=False):
        port = self.tls_port if tls else self.port
        peer = socket.create_connection(("127.0.0.1", port), timeout=5)
        self.connections += 1
        return peer

    def release(self):
        for peer in self.held:
            peer.close()
        self.held.clear()


def push(target, peer, payload, listen=True):
    """Sends until all is taken, nothing is taken any more, or the member ends the connection;
    False when it did."""
    peer.setblocking(False)
    payload = memoryview(payload)
    try:
        while payload and target.going_on():
            readable, writable, _ = select.select([peer] if listen else [], [peer], [], PATIENCE)
            if readable and not peer.recv(1 << 20):
                return False
            if writable:
                payload = payload[peer.send(payload):]
            elif not readable:
                return True
    except OSError:
        return False
    return True


# ---- ways to flood: each returns a function of the target ----

def pour(first, again):
    """The same bytes again and again, on a new connection when the member ends one."""
    def flood(target):
        while target.going_on():
            began = time.monotonic()
            with target.connect() as peer:
                alive = push(target, peer, opening() + first)
                while alive and target.going_on():
                    alive = push(target, peer, again)
                if not alive:
                    target.note_end(began)
    return flood


def hold(connections, payload, tls=False):
    """Many connections that say something, and then neither listen nor leave: payload(token)
    gives the bytes, in parts."""
    def flood(target):
        while target.going_on():
            if len(target.held) < connections:
                peer = target.connect(tls)
                target.held.append(peer)
                all(push(target, peer, part, listen=False) for part in payload(target.token))
            else:
                time.sleep(0.01)
    return flood


def rush(payload, tls=False):
    """Connections that are closed as soon as something was said."""
    def flood(target):
        while target.going_on():
            with target.connect(tls) as peer:
                peer.sendall(payload)
    return flood


def talk(make):
    """Calls as fast as they are answered: make(stream, token) gives the bytes of one."""
    def flood(target):
        while target.going_on():
            with target.connect() as peer:
                alive = push(target, peer, opening() + frame(
                    hostile.WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
                for stream in range(1, 200001, 200):
                    if not alive or not target.going_on():
                        break
                    alive = push(target, peer, b"".join(
                        make(stream + more, target.token) for more in range(0, 200, 2)))
    return flood


# ---- what is said ----

def tls_hello():
    """The first flight of a handshake."""
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    try:
        context.wrap_bio(incoming, outgoing).do_handshake()
    except ssl.SSLWantReadError:
        pass
    return outgoing.read()


def handshakes(target):
    """Whole ones, one after the other."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    while target.going_on():
        try:
            with context.wrap_socket(target.connect(tls=True)):
                pass
        except OSError:
            pass


def key_updates(target):
    """openssl s_client asks for a new key at each line with a K."""
    while target.going_on():
        began = time.monotonic()
        with subprocess.Popen(["openssl", "s_client", "-connect", "127.0.0.1:%d" % target.tls_port],
                              bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL,
                              stderr=subprocess.DEVNULL) as client:
            target.connections += 1
            try:
                while target.going_on() and client.poll() is None:
                    client.stdin.write(b"K\n")
                    time.sleep(0.0001)  # it looks at the first letter of what it reads
            except OSError:
                pass
            if client.poll() is not None:
                target.note_end(began)
            client.kill()


def many(make, count=STREAMS):
    """The same on each of many streams of a connection."""
    def parts(token):
        yield opening()
        for number in range(count):
            yield make(2 * number + 1, token)
    return parts


def resets():
    headers = hostile.request_headers()
    return b"".join(frame(HEADERS, END_HEADERS, 2 * i + 1, headers) +
                    frame(hostile.RST_STREAM, 0, 2 * i + 1, struct.pack(">I", 8))
                    for i in range(10 * CHUNK))


def hpack_bomb():
    """One long field into the table, and then a byte for each time it is meant."""
    value = b"v" * 3900
    into_table = b"\x40\x01x\x7f" + hostile.varint(len(value) - 127) + value
    return frame(HEADERS, END_HEADERS, 1, hostile.request_headers() + into_table +
                 b"\xbe" * 12000)


def calls(transport, method, count=1, repeat=1, missing=0, **fields):
    """The payload of a connection with count calls, whose message is repeated."""
    return lambda token: transport.requests(
        method, transport.encode(method, **fields) * repeat, token.decode(), count, missing)


ALL_KEYS = {"key": b"\0", "range_end": b"\0"}
WATCH_ALL = {"create_request": dict(ALL_KEYS, prev_kv=True)}
EXPLODING = hostile.empty_ops(120000)  # just below the limit of what one message may hold


def watch_and_cancel(number):
    return say(message((1, message((1, b"k"), (7, number)))), 1) + \
        say(message((2, message((1, number)))), 1)


def watches_made_and_canceled(target):
    while target.going_on():
        with target.connect() as peer:
            alive = push(target, peer, opening() + begin(WATCH, 1, target.token))
            number = 1
            while alive and target.going_on():
                alive = push(target, peer, b"".join(
                    watch_and_cancel(number + i) for i in range(CHUNK)))
                number += CHUNK


def watched_writes(transport):
    """Watchers of everything who take nothing, and a writer who gives them much."""
    def flood(target):
        value = message((1, b"flood"), (2, b"v" * (200 * 1024)))
        writer = target.connect()
        target.held.append(writer)
        push(target, writer, opening())
        hold_all = b"".join(calls(transport, transports.WATCH, repeat=50, **WATCH_ALL)(
            target.token))
        for _ in range(20):
            target.held.append(target.connect())
            push(target, target.held[-1], hold_all, listen=False)
        for stream in range(1, 1000000, 2):
            if not target.going_on() or not push(target, writer, request(
                    PUT, value, stream, target.token)):
                break
            time.sleep(0.02)
    return flood


def on_transport(transport):
    """The rows of FLOODS that every transport has."""
    few = 20 if transport.streams > 1 else 200  # connections, for about as many calls
    watches = 100000 if transport is transports.GRPC else 30000  # what one JSON body holds
    rows = (
        ("large replies not taken", transports.RANGE,
         hold(20, calls(transport, transports.RANGE, 20, **ALL_KEYS))),
        ("watches whose events are not taken", transports.WATCH, watched_writes(transport)),
        ("keep-alives whose answers are not taken", transports.KEEP_ALIVE,
         hold(10, calls(transport, transports.KEEP_ALIVE, repeat=100000, ID=LEASE))),
        ("watches whose answers are not taken", transports.WATCH,
         hold(10, calls(transport, transports.WATCH, repeat=watches, **WATCH_ALL))),
        ("large requests half sent", transports.RANGE,
         hold(few, calls(transport, transports.RANGE, STREAMS, missing=1450000, key=bytes(50000)))),
        ("small requests half sent", transports.RANGE,
         hold(few, calls(transport, transports.RANGE, STREAMS, missing=1, key=bytes(60000)))),
    )
    return tuple(("%s, %s" % (name, transport.name), False, flood)
                 for name, method, flood in rows if transport.supports(method))


# ---- the table ----

# Name, whether it is plainly hostile, so that the member ends each connection; and the flood.
FLOODS = (
    ("rapid reset", True, pour(b"", resets())),
    ("pings", True, pour(b"", frame(hostile.PING, 0, 0, b"12345678") * CHUNK)),
    ("settings", True, pour(b"", frame(hostile.SETTINGS) * CHUNK)),
    ("window updates", True, pour(b"", frame(
        hostile.WINDOW_UPDATE, 0, 0, struct.pack(">I", 1)) * CHUNK)),
    ("frames of no known type", True, pour(b"", frame(200) * CHUNK)),
    ("empty frames", True, pour(begin(RANGE, 1), frame(hostile.DATA, 0, 1) * CHUNK)),
    ("continuation", True, pour(frame(HEADERS, 0, 1, hostile.request_headers()), frame(
        hostile.CONTINUATION, 0, 1, literal(b"x", b"y" * 100)) * CHUNK)),
    ("zero-length headers", True, pour(frame(HEADERS, 0, 1, hostile.request_headers()), frame(
        hostile.CONTINUATION, 0, 1, literal(b"", b"") * 5000) * 20)),
    ("HPACK bomb", True, pour(b"", hpack_bomb())),
    ("half-open connections", False, hold(1000, lambda token: ())),
    ("slow openings", False, hold(1000, lambda token: [opening()[:20]])),
    ("connections in a rush", False, rush(b"")),
    ("openings in a rush", False, rush(opening() + begin(RANGE, 1))),
    ("pages in a rush", False, rush(b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n" * 20)),
    ("TLS handshakes left", False, rush(tls_hello(), tls=True)),
    ("TLS handshakes held", False, hold(1000, lambda token: [tls_hello()], tls=True)),
    ("TLS handshakes", False, handshakes),
    ("TLS key updates", True, key_updates),
    ("wrong passwords", False, talk(lambda stream, token: request(
        AUTHENTICATE, message((1, "root"), (2, "wrong%d" % stream)), stream))),
    ("watches made and canceled", False, watches_made_and_canceled),
    ("requests that explode and never end", False, hold(20, many(lambda stream, token: begin(
        TXN, stream, token) + say(EXPLODING, stream), 50))),
    ("messages that explode on streams", False, hold(20, many(lambda stream, token: begin(
        WATCH, stream, token) + say(field(1, b"") * 30000, stream) * 20, 50))),
) + sum(map(on_transport, transports.TRANSPORTS), ())


def main():
    os.setpriority(os.PRIO_PROCESS, 0, 0)  # its parent may have more
    target = Target(int(sys.argv[1]), int(sys.argv[2]), sys.argv[3].encode())
    for line in sys.stdin:
        seconds, name = line.rstrip("\n").split(" ", 1)
        is_hostile, flood = next((row[1], row[2]) for row in FLOODS if row[0] == name)
        target.begin(float(seconds), is_hostile)
        flood(target)
        print(json.dumps({"connections": target.connections, "ended": target.ended,
                          "borne": target.borne}), flush=True)
        sys.stdin.readline()
        target.release()


if __name__ == "__main__":
    main()
