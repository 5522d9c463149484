"""The connections to members.

A server limits the open calls of a connection, so calls that must not wait for each other use
separate connections. A connection is closed only when it has no users, because closing it cancels
its calls, and a member may release the hold of a canceled Acquire.
"""

import enum
import math
import os
import urllib.parse
from typing import Any, Callable, Coroutine, Optional, Sequence

import grpc

from ._channel import Channel, Options
from ._members import Member
from ._tls import Tls

_WAITS_MAX = 16  # users of one connection; far below the server's default limit of open calls

# No pings: when one times out, gRPC cancels the open calls.
_CHANNEL_OPTIONS: Options = [
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.max_receive_message_length", -1),
    ("grpc.use_local_subchannel_pool", 1),
]


class Lane(enum.Enum):
    CALLS = enum.auto()  # the application's reads and writes
    UPKEEP = enum.auto()  # releases and checks of held locks
    RENEWALS = enum.auto()  # one stream, on the connection of UPKEEP
    WAITS = enum.auto()  # calls without a timeout, on as many connections as they need


class Link:
    def __init__(self, member: Member, lane: Lane, tls: Tls, transport: type[Channel]) -> None:
        self.member = member
        self.lane = lane
        self._tls, self._files = tls, tls.contents()
        target, options = member.address, _CHANNEL_OPTIONS
        if member.path:
            target = "unix://" + urllib.parse.quote(os.fsencode(member.path))
            options = [*options, ("grpc.default_authority", member.host if member.secure else
                                  "localhost")]
        self.channel = transport(
            target, grpc.ssl_channel_credentials(*self._files) if member.secure else None, options)
        self.users = 1 if lane is Lane.WAITS else 0  # the first is the probe
        self.retired = False  # it gets no new users
        self.probed = -math.inf  # when a probe last succeeded

    def is_outdated(self) -> bool:
        """gRPC reconnects with the certificate that the channel was created with."""
        return self.member.secure and self._files != self._tls.contents()


class Links:
    def __init__(self, tls: Tls, transport: type[Channel],
                 spawn: Callable[[Coroutine[Any, Any, None]], object]) -> None:
        self._tls = tls
        self._transport = transport
        self._spawn = spawn
        self._open: list[Link] = []

    def use(self, member: Member, lane: Lane) -> tuple[Link, bool]:
        """Returns a connection to release later, and whether it is new."""
        lane = Lane.UPKEEP if lane is Lane.RENEWALS else lane
        link = next((link for link in self._open
                     if link.member is member and link.lane is lane and not link.retired
                     and (lane is not Lane.WAITS or link.users < _WAITS_MAX)), None)
        new = link is None
        if link is None:
            link = Link(member, lane, self._tls, self._transport)
            self._open.append(link)
        link.users += 1
        return link, new

    def release(self, link: Link) -> None:
        link.users -= 1
        if not link.users and link.retired and link in self._open:
            self._open.remove(link)
            self._spawn(link.channel.close())

    def retire(self, link: Link, users_max: Optional[int] = None) -> bool:
        """For a user of the connection. Returns whether this call retired it."""
        if link.retired or users_max is not None and link.users > users_max:
            return False
        link.retired = True
        return True

    def keep_only(self, members: Sequence[Member]) -> None:
        for link in [link for link in self._open if link.member not in members]:
            link.users += 1
            link.retired = True
            self.release(link)

    async def close(self) -> None:
        while self._open:
            await self._open.pop().channel.close()
