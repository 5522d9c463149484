"""Which member to call, and which cluster it must belong to. This module does no I/O.

The renewal thread shares these objects without a mutex, so lists are replaced and never changed.
"""

import ipaddress
import math
import os
import re
from typing import Callable, Optional, Sequence

from ._tasks import Gate, now
from ._wire import Message

_ENDPOINT = re.compile(r"(?:(https?)://)?((?:[\w.-]+|\[[\w:.%]+\]):(\d{1,5}))/?")
_SOCKET = re.compile(r"(unixs?)://([^\0]+)")
_PATH_MAX = 107
_AVOID_SECONDS = 10.0
_RENEWED_SECONDS = 1.0  # for which a renewal shows that a member works


class Member:
    def __init__(self, address: str, secure: bool, path: str = "") -> None:
        self.address = address
        self.path = path  # of a Unix socket
        self.host = os.path.basename(path).partition(":")[0] if path else \
            address.rpartition(":")[0].strip("[]")  # the name in its certificate
        self.secure = secure
        self.id = 0  # of the member that last answered here; 0: not recognized yet
        self.greeted = -math.inf  # when it last showed that it belongs to the cluster
        self.request_id = ""  # from that time; empty: not supported
        self.renewed = -math.inf  # when it last renewed a lease
        self.login = Gate(1)  # concurrent calls share one login, and one greeting
        self.greeting = Gate(1)
        self.failed = -math.inf  # when it last could not serve
        self.removed = False  # the member that last answered here has left the cluster
        self.unlisted = False  # no member advertises it, although advertised addresses work
        self.replaced = False  # at its last greeting, a recovery had replaced its cluster
        self.refused = -math.inf  # when its address last refused a connection
        self.diagnosed = -math.inf  # when its TLS setup was last examined
        self.diagnosis = ""
        self.balanced = False  # it may be a load balancer, which picks a member per connection
        self.is_named = _ip(self) is None  # so it may have several addresses


def parse(endpoint: str, has_tls_files: bool) -> Member:
    if match := _SOCKET.fullmatch(endpoint.strip()):
        path = os.path.abspath(match[2])
        if len(os.fsencode(path)) > _PATH_MAX:
            raise ValueError(f"the socket path {path!r} is longer than {_PATH_MAX} bytes")
        return Member("unix://" + path, match[1] == "unixs" or has_tls_files, path)
    match = _ENDPOINT.fullmatch(endpoint.strip())
    if match is None or not 0 < int(match[3]) < 65536:
        raise ValueError(f"invalid endpoint {endpoint!r}: use HOST:PORT, https://HOST:PORT or "
                         "unix://PATH")
    if match[1] == "http" and has_tls_files:
        raise ValueError(f"the endpoint {endpoint!r} is unencrypted, but TLS files are given")
    return Member(match[2], match[1] == "https" or has_tls_files)


def _ip(member: Member) -> Optional[ipaddress.IPv4Address | ipaddress.IPv6Address]:
    host = "localhost" if member.path else member.host
    try:
        ip = ipaddress.ip_address("127.0.0.1" if host.lower() == "localhost" else host)
    except ValueError:
        return None
    return getattr(ip, "ipv4_mapped", None) or ip


def _discover(url: str, source: Member) -> Optional[Member]:
    """Skips a URL that would lead to another host from here, or differs in its use of TLS."""
    try:
        member = parse(url, False)
    except ValueError:
        return None
    ip, source_ip = _ip(member), _ip(source)
    if member.path or member.secure != source.secure or ip and (
            ip.is_unspecified or ip.is_loopback and not (source_ip and source_ip.is_loopback)):
        return None
    return member


class Members:
    def __init__(self, configured: Sequence[Member]) -> None:
        self._configured = list({member.address: member for member in configured}.values())
        self.current = self._configured[0]  # of the calls; renewals may use another
        self.current.balanced = len(self._configured) == 1
        self.cluster_id = 0  # 0: not known yet, like the origin
        self._origin = 0
        self._succession = (0, False)  # at the latest greeting: the rank, and if it is a test copy
        self.refresh: Callable[[], None] = lambda: None  # applies the changes of a context
        self._fixed = False  # it discovers no members
        self._rank = 0  # of the newest recovery that the client has followed
        self._recovered_origin = self._recovered_id = 0  # of its cluster
        self._recovered_revision = 0  # when the client first saw that
        self._discovered: list[Member] = []
        self._recognized: Optional[Member] = None  # the latest
        self._recognized_at = -math.inf

    def configure(self, configured: Sequence[Member], fixed: bool) -> None:
        """The current member stays until it fails."""
        known = {(member.address, member.secure): member for member in self.ranked()}
        self._configured = list(dict.fromkeys(
            known.setdefault((member.address, member.secure), member) for member in configured))
        self._fixed = fixed
        self._discovered = [] if fixed else self._discovered

    def ranked(self) -> list[Member]:
        """In the order in which to dial them. Configured endpoints precede discovered ones, unless
        they may be stale. Removed members and those that have just failed come last."""
        moment, current, configured = now(), self.current, self._configured
        return sorted(dict.fromkeys([current, *configured, *self._discovered]), key=lambda member: (
            member.removed, max(member.failed, moment - _AVOID_SECONDS), member is not current,
            member.renewed < moment - _RENEWED_SECONDS, member.unlisted, member not in configured,
            member.failed))

    def learn(self, source: Member, listed: Message) -> None:
        """Replaces the discovered members with the voters of a MemberListResponse."""
        source.id = listed.message(1).integer(2)
        entries = listed.messages(2)
        if not entries:  # a proxy does not offer the list
            return
        known = {member.address: member for member in self.ranked()}
        # An endpoint that has failed may be a load balancer that no longer leads to that member.
        reached = {member.id for member in self._configured if member.failed == -math.inf}
        found = [(entry.integer(1), known.setdefault(member.address, member))
                 for entry in entries if not entry.integer(5)
                 for url in entry.texts(4) if (member := _discover(url, source))]
        self._discovered = [member for id, member in found
                            if id not in reached and member not in self._configured
                            and not self._fixed]
        ids, listed_members = {entry.integer(1) for entry in entries}, {one for _, one in found}
        for member in known.values():
            member.removed = member not in listed_members and member.id not in (0, *ids)
            member.unlisted = member not in listed_members and source in listed_members
            owners = sum(one is member for _, one in found)
            member.balanced = owners > 1 or not owners and len(self._configured) < len(entries)

    def is_replaced(self, history: Message) -> bool:
        """Whether a ListTimelinesResponse is from a cluster that a recovery has replaced. Up to
        kvd 0.5.0 it has no rank, and the revision decides: a recovery advances it."""
        if not self._rank or history.message(2).integer(1) % 2**64 != self._recovered_origin:
            return False
        if history.binaries(3):
            return history.message(3).integer(1) < self._rank
        return history.cluster_id() != self._recovered_id and \
            history.revision() < self._recovered_revision

    def follow(self, history: Message) -> None:
        """Records a newer recovery, which makes the earlier greetings worthless."""
        rank, is_test_copy = history.message(3).integer(1), history.message(3).integer(2)
        origin, self._succession = history.message(2).integer(1), (rank, bool(is_test_copy))
        if rank > (self._rank if origin == self._recovered_origin else 0) and not is_test_copy:
            self.note_recovery(origin, rank, history.cluster_id(), history.revision())

    def identity(self) -> tuple[int, int, int, bool]:
        """The cluster's ID, origin and rank, and whether it is a test copy."""
        return self.cluster_id, self._origin, *self._succession

    def recovered_rank(self, origin: int) -> int:
        return self._rank if origin == self._recovered_origin else 0

    def note_recovery(self, origin: int, rank: int, cluster_id: int, revision: int) -> None:
        self._recovered_origin, self._recovered_id = origin, cluster_id
        self._recovered_revision, self._rank = revision, rank
        for member in self.ranked():
            member.greeted = -math.inf

    def recognize(self, member: Member, cluster_id: int, origin: int) -> bool:
        """Whether this is the first cluster, the same one or its successor. A restore changes
        the ID and keeps the origin; a cluster that is created again can have the same ID. Without
        an origin, a restore is assumed if no other endpoint has the old cluster."""
        if self._origin and cluster_id:
            related = origin == self._origin
        else:
            all_tried = all(one.failed > self._recognized_at for one in self.ranked())
            related = not cluster_id or self.cluster_id in (0, cluster_id) or (
                all_tried and member is self._recognized and member in self._configured)
        if related:
            self.cluster_id, self._origin = cluster_id or self.cluster_id, origin or self._origin
            self._recognized, self._recognized_at = member, now()
        return related
