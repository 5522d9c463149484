"""Calls kvd.v1.Trust.Enroll or kvd.v1.Discovery.Ask with any key and request.

Python's gRPC cannot offer another ALPN protocol, so each call goes through a relay that adds TLS.
"""

import hashlib
import os
import select
import socket
import ssl
import subprocess
import threading
import uuid
from typing import Any

from tests.harness import api

SECONDS = 60


def openssl(*args: str, data: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *args], input=data, capture_output=True, timeout=SECONDS,
                          check=True).stdout


class Key:
    """A private key, new unless a file is given, with a self-signed certificate that carries it."""

    def __init__(self, folder: str, path: str = "") -> None:
        base = os.path.join(folder, uuid.uuid4().hex)
        self.path = path or base + ".key"
        self.certificate = base + ".crt"
        source = ["-key", path] if path else [
            "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", self.path]
        openssl("req", "-x509", *source, "-subj", "/CN=root", "-out", self.certificate)
        self.public = openssl("pkey", "-in", self.path, "-pubout", "-outform", "DER")
        self.id = hashlib.sha256(self.public).digest()


def relay(listener: socket.socket, port: int, key: Key, source: str = "127.0.0.1",
          host: str = "127.0.0.1") -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE  # the port is that of the test's own member
    context.load_cert_chain(key.certificate, key.path)
    context.set_alpn_protocols(["kvd-enroll"])
    try:
        with listener, listener.accept()[0] as plain, context.wrap_socket(
                socket.create_connection((host, port), SECONDS, (source, 0))) as secure:
            secure.setblocking(False)  # a readable socket may hold no application data
            while True:
                if plain in select.select([plain, secure], [], [])[0]:
                    data = plain.recv(65536)
                    if not data:
                        return
                    secure.settimeout(SECONDS)
                    secure.sendall(data)
                    secure.setblocking(False)
                try:
                    while data := secure.recv(65536):
                        plain.sendall(data)
                    return
                except ssl.SSLWantReadError:
                    pass
    except OSError:
        pass  # the call reports the lost connection


def enroll(port: int, key: Key, **fields: Any) -> Any:
    return call("kvd.v1.Trust/Enroll", "127.0.0.1", port, key, fields)


def call(method: str, host: str, port: int, key: Key, fields: dict[str, Any]) -> Any:
    """Makes one call to the member on this port. Raises client.Failed."""
    listener = socket.create_server(("127.0.0.1", 0))
    listener.settimeout(SECONDS)
    endpoint = "127.0.0.1:%d" % listener.getsockname()[1]
    threading.Thread(target=relay, args=(listener, port, key, "127.0.0.1", host),
                     daemon=True).start()
    with api.Api(endpoint, SECONDS) as caller:
        return caller.call(method, **fields)
