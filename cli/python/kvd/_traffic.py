"""Tells a slow transfer from a silent member.

gRPC shows nothing of a message until it is complete, and does not expose its sockets. So channelz
supplies the addresses of a channel's connection, and Linux the counters of that connection.
"""

import contextlib
import json
import socket
import struct
import sys
from base64 import b64decode
from typing import Any, NamedTuple, Optional

from grpc._cython import cygrpc

_BULK_BYTES = 4096  # between two samples; more than probes and progress reports bring
_UNAVAILABLE = (OSError, ValueError, LookupError, AttributeError, struct.error)

# From sock_diag(7) and struct tcp_info.
_NETLINK_SOCK_DIAG, _BY_FAMILY, _REQUEST, _INFO = 4, 20, 1, 2
_QUEUED_AT, _ATTRIBUTES_AT, _ACKNOWLEDGED_AT = 76, 88, 120


class Traffic(NamedTuple):
    """The counters of a TCP connection, in bytes."""

    acknowledged: int
    received: int
    queued: int

    def moved_since(self, before: "Traffic") -> bool:
        """Acknowledgments alone prove nothing, because the host of a paused member sends them."""
        return self.received >= before.received + _BULK_BYTES or (
            self.acknowledged >= before.acknowledged + _BULK_BYTES and
            (self.received > before.received or before.queued >= _BULK_BYTES))


class Meter:
    """For the channel whose target ends with the mark."""

    def __init__(self, mark: str) -> None:
        self._mark = mark
        self._channel = 0  # its ID in channelz

    def read(self) -> Optional[Traffic]:
        """Returns None without a TCP connection, and where the counters are not available."""
        if sys.platform == "linux":
            with contextlib.suppress(*_UNAVAILABLE):
                self._channel = self._channel or self._find_channel()
                channel = _describe("channel", self._channel)
                for reference in channel["subchannelRef"]:
                    subchannel = _describe("subchannel", reference["subchannelId"])
                    for connection in subchannel.get("socketRef", ()):
                        return _counters(_describe("socket", connection["socketId"]))
        return None

    def _find_channel(self) -> int:
        start = 0
        while page := json.loads(cygrpc.channelz_get_top_channels(start)).get("channel"):
            for channel in page:
                if channel["data"].get("target", "").endswith(self._mark):
                    return int(channel["ref"]["channelId"])
            start = max(start, int(page[-1]["ref"]["channelId"])) + 1
        raise LookupError(self._mark)


def _describe(kind: str, number: int | str) -> Any:
    return json.loads(getattr(cygrpc, "channelz_get_" + kind)(int(number)))[kind]


def _address(described: Any) -> tuple[bytes, int]:
    """Old versions of gRPC use the field names of the .proto file."""
    found = described.get("tcpipAddress") or described["tcpip_address"]
    ip = b64decode(found.get("ipAddress") or found["ip_address"])
    return ip, int(found["port"])


def _counters(connection: Any) -> Optional[Traffic]:
    (local, local_port), (remote, port) = map(_address, (connection["local"], connection["remote"]))
    family = socket.AF_INET if len(remote) == 4 else socket.AF_INET6
    request = struct.pack("=BBBxI", family, socket.IPPROTO_TCP, 1 << _INFO - 1, 0) + \
        struct.pack("!HH16s16sIq", local_port, port, local, remote, 0, -1)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel:
        kernel.setblocking(False)
        kernel.send(struct.pack("=IHH8x", 16 + len(request), _BY_FAMILY, _REQUEST) + request)
        response = kernel.recv(4096)
    at = _ATTRIBUTES_AT if struct.unpack_from("=H", response, 4)[0] == _BY_FAMILY else len(response)
    while at < len(response):
        size, kind = struct.unpack_from("=HH", response, at)
        if kind == _INFO:
            return Traffic(*struct.unpack_from("=QQ", response[at + 4:at + size], _ACKNOWLEDGED_AT),
                           *struct.unpack_from("=I", response, _QUEUED_AT))
        at += max(4, size + 3 & ~3)
    return None
