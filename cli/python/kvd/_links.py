"""The connections to members.

A server limits the open calls of a connection, so calls that must not wait for each other use
separate connections. A connection is closed only when it has no users, because closing it cancels
its calls, and a member may release the hold of a canceled Acquire.
"""

import contextlib
import enum
import os
import pathlib
import threading
from typing import Optional, Sequence

import grpc

from ._errors import Unavailable
from ._members import Member

Path = str | os.PathLike[str]

_WAITS_MAX = 16  # users of one connection; far below the server's default limit of open calls

# No pings: when one times out, gRPC cancels the open calls.
_CHANNEL_OPTIONS = [
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.max_receive_message_length", -1),
    ("grpc.use_local_subchannel_pool", 1),
]


class Lane(enum.Enum):
    CALLS = enum.auto()  # the application's reads and writes
    UPKEEP = enum.auto()  # renewals, releases and checks of held locks
    WAITS = enum.auto()  # calls without a timeout, on as many connections as they need


class Tls:
    """Reads the files again for each connection, so that renewed certificates are used."""

    def __init__(self, ca: Optional[Path], key: Optional[Path], cert: Optional[Path]) -> None:
        self._paths = [None if path is None else pathlib.Path(path).absolute()
                       for path in (ca, key, cert)]
        self._contents = self._read()

    def _read(self) -> list[Optional[bytes]]:
        return [path.read_bytes() if path else None for path in self._paths]

    def contents(self) -> list[Optional[bytes]]:
        with contextlib.suppress(OSError):  # a file is being replaced, or was a temporary one
            self._contents = self._read()
        return self._contents


class Link:
    def __init__(self, member: Member, lane: Lane, tls: Tls) -> None:
        self.member = member
        self.lane = lane
        self._tls, self._files = tls, tls.contents()
        self.channel = grpc.secure_channel(
            member.address, grpc.ssl_channel_credentials(*self._files), _CHANNEL_OPTIONS) \
            if member.secure else grpc.insecure_channel(member.address, _CHANNEL_OPTIONS)
        self.users = 1 if lane is Lane.WAITS else 0  # the first is the probe
        self.retired = False  # it gets no new users

    def is_outdated(self) -> bool:
        """gRPC reconnects with the certificate that the channel was created with."""
        return self.member.secure and self._files != self._tls.contents()


class Links:
    def __init__(self, tls: Tls) -> None:
        self._tls = tls
        self._mutex = threading.Lock()
        self._open: list[Link] = []
        self._closed = False

    def use(self, member: Member, lane: Lane) -> tuple[Link, bool]:
        """Returns a connection to release later, and whether it is new."""
        with self._mutex:
            if self._closed:
                raise Unavailable("the client is closed")
            link = next((link for link in self._open
                         if link.member is member and link.lane is lane and not link.retired
                         and (lane is not Lane.WAITS or link.users < _WAITS_MAX)), None)
            new = link is None
            if link is None:
                link = Link(member, lane, self._tls)
                self._open.append(link)
            link.users += 1
            return link, new

    def release(self, link: Link) -> None:
        with self._mutex:
            link.users -= 1
            if link.users or not link.retired or self._closed:
                return
            self._open.remove(link)
        link.channel.close()

    def retire(self, link: Link, users_max: Optional[int] = None) -> bool:
        """For a user of the connection. Returns whether this call retired it."""
        with self._mutex:
            if link.retired or users_max is not None and link.users > users_max:
                return False
            link.retired = True
            return True

    def keep_only(self, members: Sequence[Member]) -> None:
        with self._mutex:
            others = [link for link in self._open if link.member not in members]
            for link in others:
                link.users += 1
                link.retired = True
        for link in others:
            self.release(link)

    def close(self) -> None:
        with self._mutex:
            self._closed = True
            links, self._open = self._open, []
        for link in links:
            link.channel.close()
