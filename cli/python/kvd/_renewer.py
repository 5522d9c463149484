"""Renews the leases of a client and reports their loss, on a thread that does nothing else.

All renewals share one standing line, the most urgent first. If it stalls or breaks, a search
opens lines on other connections beside it, and the first line that delivers a renewal stays.

While all disks stall, a renewal waits for about the age of its lease, and a repeated one waits from
the start. So renewals go out on schedule, answered or not, and a line that was replaced stays open
while its answers can extend a lease. A member answers a stream in order, so a line has one stream
for each class of TTL.

Nothing here waits for the client's event loop, its connections or its logins.
"""

import asyncio
import collections
import heapq
import itertools
import math
import threading
from typing import Any, Callable, Coroutine, Optional

from . import _fork, _log
from ._attempt import PATIENCE, PROBE_SECONDS, Attempt, not_responding
from ._channel import Metadata, ThreadChannel
from ._cluster import Cluster
from ._failure import Code, Failure, Kind
from ._links import Lane, Link, Spares
from ._loops import RENEWALS, renewal_loop
from ._members import Member
from ._search import DIAL_SECONDS, Search
from ._tasks import later, now, post, until
from ._validity import Validity
from ._wire import Message, encode

_KEEP_ALIVE = "/etcdserverpb.Lease/LeaseKeepAlive"
_BACKGROUND = ("kvd-background", "true")  # the member may delay renewals to share a sync
_MARGIN_MAX = 2.0  # seconds by which a loss is reported before the lease can expire
_OFFERS_MAX = 128  # leases that each line of a search renews
_CLASS_BITS = 4  # the highest of a TTL, which leases on one stream have in common
_GROUP_MAX = 64  # renewals that become due together
_REJECTIONS_MAX = 2  # in a row: the stream's token, and one that another call has fetched
_OPEN_SECONDS = 5.0  # a lease that ends sooner, and before its first renewal, needs no stream
_UNPROBED_SECONDS = 1.0  # of a line that is not the standing one
_SEARCH_PAUSE = 0.1  # between two searches, for a member that ends each stream
_HEAD_START_SECONDS = 2.0  # of a search, over that of the client's calls
_NOTICE_SECONDS = 0.25  # for this thread to notice a broken connection
_FORK_POLL_SECONDS = 0.005


class Tenure:
    """What the threads know about one lease. Once lost, it stays lost."""

    def __init__(self, renewer: "Renewer", sent: float, granted: Message,
                 on_lost: Callable[[], object]) -> None:
        self.id = granted.integer(2)
        self.cluster_id = 0  # if set, it does not survive a restore
        self.waiting = False  # it only keeps a queue position, so holders take precedence
        self.signals: dict[threading.Event, None] = {}  # set on the renewal thread at its loss
        self.timers: list[asyncio.TimerHandle] = []
        self.asked = -math.inf  # when it last became due
        self.reason = ""
        self.on_lost = on_lost  # called on the client's loop
        self._renewer = renewer
        self.validity = Validity()
        self.extend(sent, granted.integer(3))

    def extend(self, sent: float, ttl: int) -> None:
        """A lease lasts for its TTL from when the acknowledged request was sent."""
        self.sent, self.ttl = sent, ttl
        self.valid_until = sent + ttl - min(ttl / 5, _MARGIN_MAX)
        self.validity.extend(self.valid_until)

    def is_due(self) -> bool:
        return self.sent < self.asked and not self.reason

    def why_lost(self) -> str:
        """Any thread may ask. The clock decides, because the process may have been paused."""
        if self.validity.is_inherited():
            return "the parent process no longer renews it" if self.validity.is_over() else ""
        if now() >= self.valid_until:
            self.expire()
        return self.reason

    def expire(self) -> None:
        self.end("it was not renewed in time" + self._renewer.trouble)

    def end(self, reason: str) -> None:
        """For any thread."""
        if not self.reason:
            self.validity.end()
            self.reason = reason
            self._renewer.remove(self)


def _urgency(tenure: Tenure) -> tuple[bool, float]:
    return tenure.waiting, tenure.valid_until


def _class_of(tenure: Tenure) -> tuple[bool, int]:
    """Waiters have their own streams, so that thousands of them do not delay a holder."""
    shift = max(tenure.ttl.bit_length() - _CLASS_BITS, 0)
    return tenure.waiting, tenure.ttl >> shift << shift


class _Stream:
    def __init__(self, line: "_Line", metadata: Metadata) -> None:
        def receive(response: bytes | Failure) -> None:
            self.inbox.append(response)
            line.wake.set()

        self.inbox: collections.deque[bytes | Failure] = collections.deque()
        self.sent: collections.deque[tuple[float, Tenure]] = collections.deque()
        self.needed_until = math.inf
        self.call = line.link.channel().stream(_KEEP_ALIVE, metadata, receive)


class _Line:
    """The streams of one connection."""

    def __init__(self, link: Link) -> None:
        self.link = link
        self.task = asyncio.current_task()
        self.streams: dict[tuple[bool, int], _Stream] = {}
        self.sent: dict[Tenure, float] = {}  # the latest request of each lease, until its answer
        self.failed: Optional[_Stream] = None
        self.heard = self.probed = -math.inf
        self.wake = asyncio.Event()

    def send(self, tenure: Tenure, attempt: Attempt) -> None:
        if not self.sent:
            attempt.extend()
        if (key := _class_of(tenure)) not in self.streams:
            self.streams[key] = _Stream(self, [*attempt.metadata(), _BACKGROUND])
        stream = self.streams[key]
        self.sent[tenure] = sent = now()
        stream.sent.append((sent, tenure))
        stream.needed_until = sent + tenure.ttl
        stream.call.send(encode((1, tenure.id)))

    def take_answered(self, stream: _Stream) -> tuple[float, Tenure]:
        """Responses are in the order of the requests."""
        sent, tenure = stream.sent.popleft()
        if self.sent.get(tenure) == sent:
            del self.sent[tenure]
        return sent, tenure

    def lacks(self, tenure: Tenure) -> bool:
        return tenure.is_due() and self.sent.get(tenure, -math.inf) < tenure.asked

    def is_useful(self) -> bool:
        return any(sent > tenure.sent and not tenure.reason for tenure, sent in self.sent.items())

    def overdue(self) -> float:
        """When to look for another member; early enough to reach several within the TTL."""
        oldest = (stream.sent[0] for stream in self.streams.values() if stream.sent)
        return min((max(sent, self.heard) + min(tenure.ttl / 10, PATIENCE)
                    for sent, tenure in oldest), default=math.inf)

    def close_idle_streams(self) -> None:
        for key, stream in list(self.streams.items()):
            if not stream.sent and now() > stream.needed_until:
                self.streams.pop(key).call.cancel()

    def close_streams(self) -> None:
        while self.streams:
            self.streams.popitem()[1].call.cancel()


class Renewer:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.trouble = ""  # the last error, as the end of a sentence
        self._tenures: set[Tenure] = set()
        self._resting: dict[Tenure, None] = {}  # not due yet, in the order of their renewals
        self._due: list[tuple[bool, float, int, Tenure]] = []  # a heap
        self._line: Optional[_Line] = None  # the standing line
        self._late: set[_Line] = set()  # earlier standing lines, whose answers still count
        self._offers: set[Callable[[Tenure], None]] = set()  # one for each open line
        self._member: Optional[Member] = None  # that it last used
        self._search: Optional[Search] = None
        self._searched = -math.inf
        self._timer: Optional[asyncio.TimerHandle] = None  # starts a search
        self._tasks: set[asyncio.Task[None]] = set()
        self._spares = Spares(self._discard)
        self._pauses: set[_fork.Pause] = set()  # while there are any, it avoids connections

    def goes_first(self, began: float) -> bool:
        """For a search of the client's loop, which may notice a dead member sooner."""
        line = self._line
        if self._search:
            return now() < self._searched + _HEAD_START_SECONDS
        return line is not None and not line.link.is_ready() and now() < began + _NOTICE_SECONDS

    def add(self, tenure: Tenure) -> None:
        """For the client's loop."""
        self._client_loop, self._loop = asyncio.get_running_loop(), renewal_loop()
        post(self._loop, self._add, tenure)

    def remove(self, tenure: Tenure) -> None:
        """For any thread."""
        if self._tasks and len(self._tenures) == 1:
            _fork.note_closing()
        post(self._loop, self._remove, tenure)

    def update_pause(self, pause: _fork.Pause) -> None:
        """For a thread that forks, before and after it."""
        post(self._loop, self._update_pause, pause)

    # Everything below runs on the renewal thread.

    def _spawn(self, coroutine: Coroutine[Any, Any, None]) -> "asyncio.Task[None]":
        task = asyncio.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def _update_pause(self, pause: _fork.Pause) -> None:
        """Due renewals come first, so that many forks in a row cannot starve them. For the same
        reason the stream does not return at once."""
        if pause.over:
            self._pauses.discard(pause)
            if not self._line:
                self._seek_at(now() + (0 if self._due else _OPEN_SECONDS))
        elif self._search or self._due or self._line and self._line.sent:
            later(now() + _FORK_POLL_SECONDS, lambda: self._update_pause(pause))
        else:
            self._pauses.add(pause)
            self._disconnect()
            pause.began = True

    def _disconnect(self) -> None:
        self._stand(None)
        while self._late:
            if task := self._late.pop().task:
                task.cancel()
        for link in self._spares.take_all():
            self._discard(link)

    def _discard(self, link: Link) -> None:
        self._spawn(link.discard()).add_done_callback(lambda _: _fork.end(link))

    def _add(self, tenure: Tenure) -> None:
        if not self._tenures:  # the stream also keeps the member list up to date
            self._member, self.trouble = None, ""
            if RENEWALS.is_current():  # not under gevent
                _fork.renewers.add(self.update_pause)
            self._timer = later(now() + _OPEN_SECONDS, self._open)
        self._tenures.add(tenure)
        self._schedule(tenure)

    def _remove(self, tenure: Tenure) -> None:
        for signal in list(tenure.signals):
            signal.set()
        post(self._client_loop, tenure.on_lost)
        for timer in tenure.timers:
            timer.cancel()
        self._tenures.discard(tenure)
        self._resting.pop(tenure, None)
        if not self._tenures:
            self._due.clear()
            self._disconnect()
            _fork.renewers.discard(self.update_pause)

    def _schedule(self, tenure: Tenure) -> None:
        for timer in tenure.timers:
            timer.cancel()
        due = max(tenure.sent, tenure.asked) + tenure.ttl / 3
        tenure.timers = [later(due, lambda: self._renew_group(tenure)),
                         later(tenure.valid_until, tenure.expire)]
        self._resting.pop(tenure, None)
        if not tenure.is_due():
            self._resting[tenure] = None

    def _renew_group(self, due: Tenure) -> None:
        """Renewals that arrive together share one write to the Raft log. So the leases that are
        past half of their interval are renewed early, and from then on are due together.
        That adds renewals, so it is skipped while others wait to be sent."""
        moment, room = now(), 0 if self._due else _GROUP_MAX - 1
        early = (tenure for tenure in self._resting
                 if tenure is not due and tenure.sent + tenure.ttl / 6 <= moment)
        for tenure in [due, *itertools.islice(early, room)]:
            self._make_due(tenure)

    def _make_due(self, tenure: Tenure) -> None:
        tenure.asked = now()
        tenure.timers[0].cancel()
        tenure.timers[0] = later(tenure.asked + tenure.ttl / 3, lambda: self._renew_group(tenure))
        self._resting.pop(tenure, None)
        self._renew(tenure)

    def _enqueue(self, tenure: Tenure) -> None:
        heapq.heappush(self._due, (tenure.waiting, tenure.valid_until, id(tenure), tenure))

    def _renew(self, tenure: Tenure) -> None:
        if self._client_loop.is_closed():
            tenure.end("the event loop of its client was closed")
        self._enqueue(tenure)
        for offer in self._offers:
            offer(tenure)
        if self._line:
            self._line.wake.set()
        self._open()

    def _most_urgent(self) -> Tenure:
        return min(self._tenures, key=_urgency)

    def _open(self) -> None:
        if not self._line:
            self._seek()

    def _seek(self) -> None:
        """A fork may postpone a renewal until half of the TTL has passed. After that the lease
        matters more than the child's use of gRPC."""
        if self._search or not self._tenures or self._pauses and not self._due:
            return
        earliest = self._searched + _SEARCH_PAUSE
        if self._pauses:
            tenure = self._due[0][3]
            earliest = max(earliest, tenure.sent + tenure.ttl / 2)
        if now() < earliest:
            self._seek_at(earliest)
        else:
            self._searched = now()
            self._search = Search(self.cluster.members, self._serve, self._spawn)

    def _seek_at(self, deadline: float) -> None:
        if self._timer:
            self._timer.cancel()
        self._timer = later(deadline, self._seek)

    def _stand(self, line: Optional[_Line]) -> None:
        """Makes this the only line that gets further renewals."""
        if self._timer:
            self._timer.cancel()
        if self._search:
            self._search.stop()
        old, self._line, self._search, self._timer = self._line, line, None, None
        if old and old is not line:
            old.link.suspect = True
            for tenure in old.sent if self._tenures else ():
                self._enqueue(tenure)
            self._late.add(old)
            old.wake.set()

    def _attempt(self, line: _Line, patience: float = DIAL_SECONDS) -> Attempt:
        return Attempt(self.cluster.members, line.link, patience, independent=True)

    def _note(self, line: _Line, failure: Failure) -> None:
        member = line.link.member
        member.failed = now()
        self.trouble = f"; last error: {member.address}: {member.diagnosis or failure}"

    async def _serve(self, member: Member) -> None:
        line = _Line(self._spares.take(member) or
                     Link(member, Lane.RENEWALS, self.cluster.tls, ThreadChannel))
        probe = self._spawn(self._probe(line))
        _fork.begin(line.link)
        try:
            await self._log_in_and_exchange(line)
        except Failure as failure:
            line.link.note(failure)
            if failure.of_connection and failure.code != Code.DEADLINE_EXCEEDED and \
                    self._line is not line:
                self.cluster.diagnose(line.link, failure)
            self._note(line, failure)
            revoked = failure.kind is Kind.KEY and not line.link.may_get_new_key(True)
            if (revoked or failure.is_denied()) and line.failed and line.failed.sent:
                line.failed.sent[0][1].end(f"it could not be renewed: {failure}")
        finally:
            probe.cancel()
            self._late.discard(line)
            self._abandon(line)
            if self._tenures and not self._pauses:
                self._spares.keep(line.link)
            else:
                self._discard(line.link)

    async def _log_in_and_exchange(self, line: _Line) -> None:
        """A token that has ended costs a new stream, but no new connection. A search begins only
        if the login is slow."""
        login, rejections = self.cluster.login, 0
        attempt = self._attempt(line, line.link.patience(PATIENCE))
        while True:
            heard = line.heard
            await login.ensure(attempt)
            try:
                return await self._exchange(line, attempt)
            except Failure as failure:
                rejections = rejections + 1 if line.heard == heard else 1
                if not login.discard(attempt, failure) or rejections > _REJECTIONS_MAX or \
                        line in self._late:
                    raise
            attempt.extend()
            if self._line is line:
                self._seek_at(now() + min(self._most_urgent().ttl / 10, PATIENCE))

    def _abandon(self, line: _Line) -> None:
        """Its unanswered renewals are due again. A search that is under way continues."""
        if self._line is line:
            self._line = None
            for tenure in filter(Tenure.is_due, line.sent):
                self._renew(tenure)
            self._open()
        line.sent.clear()

    async def _exchange(self, line: _Line, attempt: Attempt) -> None:
        def offer(tenure: Tenure) -> None:
            """Each line of a search carries the same renewals, because the winner cancels the
            others. On slow disks, no time would be left to send theirs again."""
            if self._line is not line and line not in self._late and line.lacks(tenure) and \
                    (tenure in line.sent or len(line.sent) < _OFFERS_MAX) and not tenure.why_lost():
                line.send(tenure, attempt)

        unanswered, line.sent, line.failed = line.sent, {}, None  # by the previous streams
        try:
            for tenure in unanswered or ([self._most_urgent()] if self._tenures else []):
                line.send(tenure, attempt)
            for tenure in heapq.nsmallest(_OFFERS_MAX, self._tenures - self._resting.keys(),
                                          key=_urgency):
                offer(tenure)
            self._offers.add(offer)
            while self._tenures and (line not in self._late or line.is_useful()):
                for stream in list(line.streams.values()):
                    while stream.inbox and not self._drop_timed_out(line, stream):
                        await self._answered(line, stream, attempt)
                while self._line is line and self._due:
                    if line.lacks(due := heapq.heappop(self._due)[3]):
                        line.send(due, attempt)
                line.close_idle_streams()
                await until(line.wake, self._watch(line, attempt))
        finally:
            self._offers.discard(offer)
            line.close_streams()

    def _drop_timed_out(self, line: _Line, stream: _Stream) -> bool:
        """In a stall, a member ends the stream of a long lease after a timeout. The renewals on
        the line's other streams must not start over, and a search has begun already."""
        failure = stream.inbox[0]
        others = {key: other for key, other in line.streams.items() if other is not stream}
        if not (isinstance(failure, Failure) and failure.code == Code.UNAVAILABLE and
                stream.sent and now() > stream.sent[0][0] + PATIENCE and
                any(other.sent for other in others.values())):
            return False
        line.streams = others
        stream.call.cancel()
        while stream.sent:
            if (tenure := line.take_answered(stream)[1]).is_due():
                self._renew(tenure)
        return True

    def _watch(self, line: _Line, attempt: Attempt) -> float:
        """Reacts to late answers, and returns when to check again. A member that passes probes
        ends a stream itself if it cannot answer, so its line stays beside the search."""
        limit = max(attempt.limit, line.probed + DIAL_SECONDS) if line.sent else math.inf
        if now() >= limit:
            raise not_responding()
        if line in self._late:
            return now() + _SEARCH_PAUSE
        if self._line is not line:
            return limit
        if now() < line.overdue():
            return min(limit, line.overdue())
        self._note(line, not_responding())
        self._seek()
        return limit

    async def _answered(self, line: _Line, stream: _Stream, attempt: Attempt) -> None:
        line.failed = stream  # if this raises
        if isinstance(encoded := stream.inbox.popleft(), Failure):
            raise encoded
        attempt.patience = DIAL_SECONDS
        attempt.extend()
        response, line.failed = await attempt.checked(Message(encoded)), None
        if not stream.sent:
            return
        sent, tenure = line.take_answered(stream)
        if line not in self._late:
            self._note_success(line)
            self._stand(line)
        if response.integer(3) <= 0:
            tenure.end("it has expired or was revoked")
        elif tenure.cluster_id not in (0, response.cluster_id()):
            tenure.end("the cluster was restored")
        elif not tenure.why_lost() and sent > tenure.sent:
            tenure.extend(sent, response.integer(3))
            self._schedule(tenure)

    def _note_success(self, line: _Line) -> None:
        member = line.link.member
        if self._line is not line and self._member and self.trouble:
            verb = "reconnected" if member is self._member else "failed over"
            _log.info(f"lease renewals {verb} to {member.address}{self.trouble}")
        line.heard = member.renewed = now()
        member.diagnosis = ""
        self._member, self.trouble = member, ""

    async def _probe(self, line: _Line) -> None:
        """Keeps the token and the member list fresh. Under overload a member refuses the probe
        and still renews, so only a renewal decides whether to leave it."""
        login, due = self.cluster.login, now() + _UNPROBED_SECONDS
        while self._line is not line and not (line.sent and now() >= due):
            await asyncio.sleep(_SEARCH_PAUSE)
        while True:
            attempt = self._attempt(line)
            if self._line is line:
                await login.refresh(attempt)
            attempt.patience = PATIENCE
            attempt.extend()
            try:
                await login.run(attempt, attempt.probe)
                line.probed = now()
            except Failure as failure:
                if failure.of_member() and self._line is line and self._tenures and not line.sent:
                    self._make_due(self._most_urgent())
            await asyncio.sleep(PROBE_SECONDS)
