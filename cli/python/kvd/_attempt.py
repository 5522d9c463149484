"""One try of an operation on one connection. It works on the loop of either thread."""

import asyncio
import contextlib
import math
from typing import AsyncIterator, Optional

from ._channel import Metadata
from ._failure import Code, Failure, Kind
from ._links import Lane, Link
from ._members import Members
from ._tasks import Gate, later, now, settle
from ._traffic import Traffic
from ._wire import Message, decode, encode

PATIENCE = 2.0  # seconds for the first attempt; doubles after each attempt that times out
PROBE_SECONDS = 2.0
LIST_TIMELINES = "/kvd.v1.History/ListTimelines"
REPLACED = ("a recovery has replaced the endpoint's cluster; to return to it deliberately, "
            "delete the context's file in contexts.json-recoveries or the login directory's "
            "recovery.json, if any, and restart the client with only its endpoints")

_SAMPLE_SECONDS = 1.0
_MEMBER_LIST = "/etcdserverpb.Cluster/MemberList"
_LINEARIZABLE = encode((1, 1))
_UNRELATED = "the endpoint belongs to another cluster than the one that this client has used"


def not_responding() -> Failure:
    return Failure(Code.DEADLINE_EXCEEDED, "the member is not responding", Kind.ELSEWHERE)


class Attempt:
    """Its calls raise Failure. An independent attempt never waits for the login or greeting of
    another, which may be on a dead connection or another thread."""

    def __init__(self, members: Members, link: Link, patience: float, deadline: float = math.inf,
                 turn: int = 0, independent: bool = False) -> None:
        self.members = members
        self.link = link
        self.member = link.member
        self.turn = turn
        self.independent = independent
        self.keeps_link = False  # the operation will release it
        self.progressed = False  # a stream has worked, so earlier failures no longer count
        self.token = ""
        self.began = now()
        self.deadline = deadline  # of the whole operation
        self.patience = patience
        self.limit = min(deadline, self.began + patience)

    def metadata(self) -> list[tuple[str, str]]:
        return [("hasleader", "true")] + ([("token", self.token)] if self.token else [])

    def extend(self) -> None:
        """Gives the next calls of a long operation their own time."""
        self.limit = min(self.deadline, now() + self.patience)

    @contextlib.asynccontextmanager
    async def holding(self, mutex: Gate) -> AsyncIterator[None]:
        """For a mutex that another attempt may hold during its calls to the same member."""
        if self.independent:
            mutex = Gate(1)
        if not await mutex.enter(lambda: self.limit):
            raise not_responding()
        try:
            yield
        finally:
            mutex.leave()

    def start(self, method: str, request: bytes, more: Metadata = ()) -> "asyncio.Future[bytes]":
        """Renewals and releases have connections without large messages, and a fixed limit."""
        extensible = self.link.lane in (Lane.CALLS, Lane.WAITS) and \
            now() + _SAMPLE_SECONDS < self.limit < self.deadline
        limit = self.deadline if extensible else self.limit
        timeout = None if limit == math.inf else max(limit - now(), 0)
        call = self.link.channel().call(method, request, timeout, [*self.metadata(), *more])
        if extensible:
            self._end_when_silent(call)
        return call

    def _end_when_silent(self, call: "asyncio.Future[bytes]") -> None:
        """Fails the call at the limit, which moves while the connection transfers data."""
        timer: asyncio.TimerHandle

        def sample(before: Optional[Traffic], is_last: bool) -> None:
            nonlocal timer
            traffic = self.link.meter.read()
            if traffic and before and traffic.moved_since(before):
                self.extend()
            elif is_last:
                return settle(call, Failure(Code.DEADLINE_EXCEEDED, "Deadline Exceeded"))
            # After a blocked event loop, a response that has arrived still gets its turn.
            due = min(max(self.limit, now() + _SAMPLE_SECONDS / 10), now() + _SAMPLE_SECONDS)
            timer = later(due, lambda: sample(traffic, due >= self.limit))

        timer = later(now() + _SAMPLE_SECONDS, lambda: sample(None, False))
        call.add_done_callback(lambda _: timer.cancel())

    async def call(self, method: str, request: bytes, more: Metadata = ()) -> Message:
        return await self.checked(await decode(await self.start(method, request, more)))

    async def optional_call(self, method: str, request: bytes = b"") -> Message:
        try:
            return Message(await self.start(method, request))
        except Failure as failure:
            if not failure.is_unsupported():
                raise
        return Message(b"")

    async def checked(self, response: Message) -> Message:
        """Never returns the response of an unrelated cluster."""
        self.link.has_worked = True
        if self.members.cluster_id and response.cluster_id() not in (0, self.members.cluster_id):
            try:
                await self.greet(now())
                if response.cluster_id() != self.members.cluster_id:
                    raise Failure(Code.UNAVAILABLE, _UNRELATED)
            except Failure as failure:  # the call itself was served
                raise Failure(failure.code, failure.message, Kind.INTERRUPTED) from None
        return response

    async def probe(self) -> None:
        """A linearizable read fails where a stream would hang: on a member that is paused,
        isolated or not applying entries, and on a connection that is dead."""
        listed = await self.checked(await self.optional_call(_MEMBER_LIST, _LINEARIZABLE))
        self.members.learn(self.member, listed)

    async def greet(self, since: float) -> None:
        """Greets the member, unless a greeting that began at that time or later has succeeded."""
        if self.member.greeted < since:
            async with self.holding(self.member.greeting):
                if self.member.greeted < since:
                    await self._greet()

    async def _greet(self) -> None:
        """A rate limit admits the other two calls beyond the limit, so the member list comes
        first: rejected greetings would otherwise keep the limit exceeded. The timelines come last,
        and identify the cluster that issued the request ID. No other cluster applies it."""
        began, member = now(), self.member
        listed = await self.optional_call(_MEMBER_LIST, _LINEARIZABLE)
        member.diagnosis = ""
        request_id = (await self.optional_call("/kvd.v1.History/NewRequestID")).text(1)
        history = await self.optional_call(LIST_TIMELINES)
        member.replaced = self.members.is_replaced(history)
        if member.replaced:
            raise Failure(Code.UNAVAILABLE, REPLACED, Kind.ELSEWHERE)
        if not self.members.recognize(member, listed.cluster_id(), history.message(2).integer(1)):
            raise Failure(Code.UNAVAILABLE, _UNRELATED, Kind.ELSEWHERE)
        self.members.follow(history)
        self.members.learn(member, listed)
        member.request_id, member.greeted = request_id, began
