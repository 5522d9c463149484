"""TLS files, and the cause of a failed handshake, which gRPC does not report."""

import codecs
import contextlib
import os
import pathlib
import socket
import ssl
from typing import Optional

from . import _log
from ._members import Member
from ._tasks import now

Path = str | os.PathLike[str]

_SECONDS = 2.0
_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + b"\0\0\0\4\0\0\0\0\0"  # and empty settings


class Tls:
    """Reads the files again for each connection, so that renewed certificates are used."""

    def __init__(self, ca: Optional[Path], key: Optional[Path], cert: Optional[Path]) -> None:
        self.locate(ca, key, cert)
        self._contents = self._read()
        self._trouble: Optional[str] = None  # of the last check; None before the first
        self._refused: tuple[list[Optional[bytes]], float] = ([], 0.0)

    def locate(self, ca: Optional[Path], key: Optional[Path], cert: Optional[Path]) -> None:
        self._paths = [None if path is None else pathlib.Path(path).absolute()
                       for path in (ca, key, cert)]

    def certificate_path(self) -> Optional[pathlib.Path]:
        return self._paths[2]

    def _read(self) -> list[Optional[bytes]]:
        """Outside a login directory, programs may rely on what newer versions of gRPC do: empty
        CAs select the default ones, and an empty key and certificate together mean none."""
        ca, key, cert = (path.read_bytes().removeprefix(codecs.BOM_UTF8) if path else None
                         for path in self._paths)
        if self._paths[0] and os.path.lexists(self._paths[0].parent / "renewal.json"):
            ca = _never_empty(ca)
        elif not key and not cert:
            return [ca, None, None]
        return [ca, _never_empty(key), _never_empty(cert)]

    def contents(self) -> list[Optional[bytes]]:
        """Keeps the previous contents while a file is missing or incomplete, or the certificate and
        the key do not match."""
        contents, trouble = None, ""
        try:
            contents = self._read()
            # Parsing a bundle of CAs would block the event loop of every new client.
            if contents != self._contents or self._trouble is None and self._has_empty_file():
                trouble = self._check()
                if not trouble and self._read() == contents:
                    self._contents = contents
        except OSError as error:
            trouble = f"cannot read a TLS file: {error}"
        previous, self._trouble = self._trouble, trouble
        if trouble and trouble != previous:
            _log.warning(trouble if contents == self._contents else
                         f"{trouble}; using the previously loaded TLS files")
        return self._contents

    def refused_for(self, contents: list[Optional[bytes]]) -> float:
        """Notes that a member has refused this key, and returns the seconds since one first did."""
        if self._refused[0] != contents:
            self._refused = (contents, now())
        return now() - self._refused[1]

    def _has_empty_file(self) -> bool:
        return any(path and not (pem or b"").strip()
                   for path, pem in zip(self._paths, self._contents))

    def _check(self) -> str:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.set_ciphers("DEFAULT:@SECLEVEL=0")  # gRPC decides which keys are strong enough
        return self._load(context)

    def _load(self, context: ssl.SSLContext) -> str:
        """Returns which file is invalid, or "". Raises OSError if one cannot be read."""
        ca, key, cert = self._paths
        try:
            files = f"ca_file {ca} is not a PEM certificate"
            if ca:
                context.load_verify_locations(ca)
            files = f"cert_file {cert} and key_file {key} are not a PEM certificate and its " \
                    "unencrypted key"
            if cert:
                context.load_cert_chain(cert, key, lambda: b"")
        except ssl.SSLError as error:
            return f"{files} ({error.reason or 'cannot be parsed'})"
        return ""

    def diagnose(self, member: Member) -> str:
        """Repeats the handshake, and blocks meanwhile. Returns "" if TLS is not the problem."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.set_alpn_protocols(["h2"])
        try:
            if trouble := self._load(context):
                return trouble
            if not self._paths[0]:
                context.load_default_certs()
            with _connect(member) as raw, \
                    context.wrap_socket(raw, server_hostname=member.host) as connection:
                connection.sendall(_PREFACE)
                connection.recv(1)  # TLS 1.3 rejects a client's certificate after the handshake
        except ssl.SSLError as error:
            return self._explain(error) if member.secure else _needs_tls(error)
        except OSError:
            return ""
        return "" if member.secure else _NEEDS_TLS

    def _explain(self, error: ssl.SSLError) -> str:
        if isinstance(error, ssl.SSLCertVerificationError):
            return f"the member's certificate is not trusted: {error.verify_message.rstrip('.')}" \
                "; check ca_file and the host name of the endpoint"
        reason = (error.reason or "").lower().replace("_", " ")
        if "alert" in reason:
            return f"the member rejected the certificate in cert_file: {reason}" if self._paths[2] \
                else f"the member requires a client certificate ({reason}); pass cert_file"
        if isinstance(error, ssl.SSLEOFError) or "wrong version" in reason or "record" in reason:
            return "the member did not answer the TLS handshake; it may not use TLS"
        return f"the TLS handshake failed: {reason or error}"


def _never_empty(pem: Optional[bytes]) -> Optional[bytes]:
    """For empty contents, gRPC may abort the process or use its default CAs. A blank line only
    fails to parse."""
    return b"\n" if pem == b"" else pem


_NEEDS_TLS = "the member uses TLS; use https:// and pass ca_file"


def _needs_tls(error: ssl.SSLError) -> str:
    answered = isinstance(error, ssl.SSLCertVerificationError) or "ALERT" in (error.reason or "")
    return _NEEDS_TLS if answered else ""


def _connect(member: Member) -> socket.socket:
    if not member.path:
        port = int(member.address.rpartition(":")[2])
        return socket.create_connection((member.host, port), _SECONDS)
    with contextlib.ExitStack() as cleanup:
        connection = cleanup.enter_context(socket.socket(socket.AF_UNIX))
        connection.settimeout(_SECONDS)
        connection.connect(member.path)
        cleanup.pop_all()
    return connection
