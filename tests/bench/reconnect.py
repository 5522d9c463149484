#!/usr/bin/env tests/tools/python
"""Many clients that reconnect together with mutual TLS: reconnect.py PORT PKI CLIENTS.

Prints "ready", then repeats waves until standard input ends. In a wave every client drops its
connection, makes a full handshake and reads a key. A client that fails, usually at the member's
time limit for handshakes, tries again. The last line is JSON: the duration of each wave, and the
numbers of retries and of clients that gave up. This is a separate process, so that it does not
delay the client whose latency is measured.
"""

import contextlib
import json
import os
import resource
import select
import selectors
import socket
import ssl
import sys
import time
from typing import Iterator

from tests.harness import hostile
from tests.harness.wire import message

KEY = b"reconnect"  # its value is its name
READ = hostile.opening() + hostile.request(b"/etcdserverpb.KV/Range", message((1, KEY)), 1)
SILENCE_SECONDS = 30
RETRIES = 2
# This process needs as much CPU for a handshake as the member. With all of them in flight, it
# would itself delay each beyond the member's time limit.
IN_FLIGHT = 400


def converse(stream: ssl.SSLSocket) -> Iterator[None]:
    """Yields whenever it needs input. What it writes always fits into the socket's buffer."""
    while True:
        try:
            stream.do_handshake()
            break
        except ssl.SSLWantReadError:
            yield
    stream.sendall(READ)
    received = b""
    while KEY not in received:
        try:
            part = stream.recv(65536)
        except ssl.SSLWantReadError:
            yield
            continue
        if not part:
            raise ConnectionError("the member closed the connection")
        received += part


def connect(port: int, context: ssl.SSLContext) -> ssl.SSLSocket:
    plain = socket.create_connection(("127.0.0.1", port), SILENCE_SECONDS)
    plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    plain.setblocking(False)
    return context.wrap_socket(plain, server_hostname="localhost", do_handshake_on_connect=False)


def connect_all(port: int, context: ssl.SSLContext, clients: int) -> int:
    """Returns the number of clients that got their reply. All stay connected until the end."""
    served = 0
    with contextlib.ExitStack() as stack, selectors.DefaultSelector() as selector:
        while clients or selector.get_map():
            ready = []
            while clients and len(selector.get_map()) < IN_FLIGHT:
                stream = stack.enter_context(connect(port, context))
                ready.append(selector.register(stream, selectors.EVENT_READ, converse(stream)))
                clients -= 1
            ready = ready or [client for client, _ in selector.select(SILENCE_SECONDS)]
            if not ready:
                break
            for client in ready:
                try:
                    next(client.data)
                except (StopIteration, OSError) as end:
                    served += isinstance(end, StopIteration)
                    selector.unregister(client.fileobj)
    return served


def main() -> None:
    port, pki, clients = int(sys.argv[1]), sys.argv[2], int(sys.argv[3])
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    context = ssl.create_default_context(cafile=os.path.join(pki, "ca.crt"))
    context.load_cert_chain(os.path.join(pki, "root.crt"), os.path.join(pki, "root.key"))
    context.set_alpn_protocols(["h2"])
    seconds: list[float] = []
    retries = failed = 0
    print("ready", flush=True)
    while not seconds or not select.select([sys.stdin], [], [], 0)[0]:
        began = time.monotonic()
        left = clients - connect_all(port, context, clients)
        for _ in range(RETRIES):
            retries += left
            left -= connect_all(port, context, left)
        failed += left
        seconds.append(time.monotonic() - began)
    print(json.dumps({"seconds": seconds, "retries": retries, "failed": failed}))


if __name__ == "__main__":
    main()
