"""The connections to members.

A server limits the open calls of a connection, so calls that must not wait for each other use
separate connections. A connection is closed only when it has no users, because closing it cancels
its calls, and a member may release the hold of a canceled Acquire.
"""

import asyncio
import contextlib
import enum
import itertools
import os
import urllib.parse
from typing import Any, Callable, Coroutine, Optional

import grpc

from ._channel import Channel, Options
from ._failure import Code, Failure, Kind
from ._members import Member
from ._search import DIAL_SECONDS
from ._tasks import later, now
from ._tls import Tls
from ._traffic import Meter

_WAITS_MAX = 16  # users of one connection; far below the server's default limit of open calls
_FILES_SECONDS = 0.1  # between two checks of the TLS files of a connection that is often idle
_NEW_KEY_SECONDS = 2.0  # kvctl login on a member revokes a key before it stores the next
_ADDRESS_MS = 6000  # leaves time for a second address within DIAL_SECONDS
_HANDSHAKE_SECONDS = 1.0  # less than a fork waits for connections to close
_SERIALS = itertools.count()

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
    RENEWALS = enum.auto()  # one stream, which belongs to the renewal thread
    WAITS = enum.auto()  # calls without a timeout, on as many connections as they need


class Link:
    def __init__(self, member: Member, lane: Lane, tls: Tls, transport: type[Channel]) -> None:
        self.member = member
        self.lane = lane
        self._tls, self._files = tls, tls.contents()
        self.opened = self._checked = now()
        self.has_worked = False  # a member has served a call on it
        self.suspect = False  # a call has failed in a way that another connection may cure
        mark = f"#kvd-{next(_SERIALS)}"  # gRPC ignores the fragment of a target
        self.meter = Meter(mark)
        target, options = member.address + mark, _CHANNEL_OPTIONS
        if member.path:
            target = "unix://" + urllib.parse.quote(os.fsencode(member.path))
            options = [*options, ("grpc.default_authority", member.host if member.secure else
                                  "localhost")]
        elif member.is_named:  # old versions of gRPC try one address at a time, for 20 s each
            options = [*options, ("grpc.min_reconnect_backoff_ms", _ADDRESS_MS)]
        self._channel: Optional[Channel] = transport(
            target, grpc.ssl_channel_credentials(*self._files) if member.secure else None, options)
        self.users = 0
        self.retired = False  # it gets no new users

    def channel(self) -> Channel:
        if self._channel is None:
            raise Failure(Code.CANCELLED, "the connection is closed", Kind.ELSEWHERE)
        return self._channel

    async def close(self) -> None:
        channel, self._channel = self._channel, None
        if channel:
            await channel.close()

    async def discard(self) -> None:
        """Closes the connection, but lets an interrupted handshake finish first: grpcio 1.51 leaks
        a socket that is closed between the handshake and the server's first frame."""
        channel, self._channel = self._channel, None
        if channel:
            try:
                if channel.connecting:
                    await asyncio.sleep(_HANDSHAKE_SECONDS)
            finally:
                await channel.close()

    def _is_recent(self) -> bool:
        return not self.member.balanced and now() < self.opened + DIAL_SECONDS

    def is_handshaking(self) -> bool:
        """Whether its handshake deserves more time: a new one would only repeat the work."""
        return self._is_recent() and self._channel is not None and self._channel.is_handshaking()

    def is_ready(self) -> bool:
        """For any thread."""
        channel = self._channel
        with contextlib.suppress(ValueError):  # another thread has closed it
            return channel is not None and channel.is_ready()
        return False

    def is_reusable(self) -> bool:
        works = not self.suspect and self.is_ready()
        return (works and self._is_recent() or self.is_handshaking()) and not self.is_outdated()

    def note(self, failure: Failure) -> None:
        """A refusal such as "no leader" shows that the connection works."""
        if failure.of_connection or failure.kind is Kind.KEY or \
                failure.code == Code.DEADLINE_EXCEEDED:
            self.suspect = True

    def patience(self, usual: float) -> float:
        """For a dial. A spare connection that is established may have been dropped silently."""
        return usual if self.is_ready() else DIAL_SECONDS

    def is_outdated(self) -> bool:
        """gRPC reconnects with the certificate that the channel was created with."""
        return self.member.secure and self._files != self._tls.contents()

    def may_get_new_key(self, was_served: bool) -> bool:
        """After a member has refused the key: whether to try another connection."""
        return self.is_outdated() or \
            was_served and self._tls.refused_for(self._files) < _NEW_KEY_SECONDS

    def may_reconnect_outdated(self) -> bool:
        """Only an open call notices a lost connection. Otherwise gRPC reconnects in the next."""
        if self.users > (self.lane is Lane.WAITS) or now() < self._checked + _FILES_SECONDS:
            return False
        self._checked = now()
        return self.is_outdated()


class Spares:
    """Recent connections that nothing uses, one per member. The next dial continues with one, so
    that an election or a slow machine costs one handshake per member and not one per try."""

    def __init__(self, discard: Callable[[Link], object]) -> None:
        self._discard = discard
        self._links: dict[Member, tuple[Link, asyncio.TimerHandle]] = {}

    def keep(self, link: Link) -> None:
        """Discards a connection that is not worth keeping."""
        if link.member in self._links or not link.is_reusable():
            self._discard(link)
        else:
            self._links[link.member] = link, later(
                link.opened + DIAL_SECONDS, lambda: self._discard(self._pop(link.member)))

    def take(self, member: Member) -> Optional[Link]:
        if member in self._links:
            if (link := self._pop(member)).is_reusable():
                link.suspect = False
                return link
            self._discard(link)
        return None

    def take_all(self) -> list[Link]:
        return [self._pop(member) for member in list(self._links)]

    def _pop(self, member: Member) -> Link:
        link, timer = self._links.pop(member)
        timer.cancel()
        return link


class Links:
    def __init__(self, tls: Tls, transport: type[Channel],
                 spawn: Callable[[Coroutine[Any, Any, None]], object]) -> None:
        self._tls = tls
        self._transport = transport
        self._spawn = spawn
        self._spares = Spares(lambda link: spawn(link.discard()))
        self._open: list[Link] = []
        self.closed = False

    def use(self, member: Member, lane: Lane) -> tuple[Link, bool]:
        """Returns a connection to release later, and whether it is new."""
        while (link := self._find(member, lane)) and link.may_reconnect_outdated():
            self._discard(link)
        new = link is None
        link = link or self._add(member, lane)
        link.users += 1
        return link, new

    def _add(self, member: Member, lane: Lane) -> Link:
        link = self._spares.take(member) or Link(member, lane, self._tls, self._transport)
        link.lane, link.retired = lane, False
        link.users = 1 if lane is Lane.WAITS else 0  # the first is the probe
        self._open.append(link)
        return link

    def _find(self, member: Member, lane: Lane) -> Optional[Link]:
        return next((link for link in self._open
                     if link.member is member and link.lane is lane and not link.retired
                     and (lane is not Lane.WAITS or link.users < _WAITS_MAX)), None)

    def _discard(self, link: Link) -> None:
        """Retires the connection, and closes it if it has no users."""
        link.users += 1
        link.retired = True
        self.release(link)

    def open(self, member: Member, lane: Lane) -> Link:
        """Returns a connection to release later. It gets no other users before move_to()."""
        link = self._add(member, lane)
        link.users, link.retired = link.users + 1, True
        return link

    def for_short_calls(self) -> list[Link]:
        return [link for link in self._open if link.lane is not Lane.WAITS and not link.retired]

    def release(self, link: Link, dialed: bool = False) -> None:
        """An established connection becomes a spare only if a dial was its last user."""
        link.users -= 1
        if not link.users and link.retired and link in self._open:
            self._open.remove(link)
            if not self.closed and (dialed or link.is_handshaking()):
                self._spares.keep(link)
            else:
                self._spawn(link.discard())

    def retire(self, link: Link, users_max: Optional[int] = None) -> bool:
        """For a user of the connection. Returns whether this call retired it."""
        if link.retired or users_max is not None and link.users > users_max:
            return False
        link.retired = True
        return True

    def move_to(self, new: Link) -> None:
        """Retires all other connections, which may be dead, except those to the same member that
        are being probed."""
        new.retired = False
        for link in list(self._open):
            if link is not new and (link.member is not new.member or link.lane is not Lane.WAITS):
                self._discard(link)

    async def close(self) -> None:
        self.closed = True
        self._open += self._spares.take_all()
        while self._open:
            links, self._open = self._open, []
            # Unlike gather, a canceled wait lets its tasks continue.
            await asyncio.wait([asyncio.create_task(link.close()) for link in links])
