"""Classifies a failed attempt. No other module looks at the text of an error."""

import enum
import re
from typing import Optional

import grpc

Code = grpc.StatusCode


class Kind(enum.Enum):
    REJECTED = enum.auto()  # not applied, and any member would answer the same
    RESULT = enum.auto()  # a rejection that the cluster stores, so also that of earlier attempts
    FENCED = enum.auto()  # a result: the lock is not held
    AUTH_OFF = enum.auto()  # a login is not needed
    CREDENTIALS = enum.auto()  # rejected, but possibly by another cluster
    KEY = enum.auto()  # not applied; the TLS files may have another key
    LOGIN = enum.auto()  # not applied; log in again
    AGAIN = enum.auto()  # not applied; the same member may serve it soon
    ELSEWHERE = enum.auto()  # not applied; another member may serve it
    OLD_CLUSTER = enum.auto()  # the same, or the cluster does not support request IDs
    ID_EXPIRED = enum.auto()  # not applied, and the outcome of earlier attempts is unknown
    INTERRUPTED = enum.auto()  # possibly applied
    APPLIED = enum.auto()  # if it was a write, but the response is not available


# The beginnings of the server's messages, which never change (proto/api/status.def).
_KINDS = {
    "etcdserver: key not found": Kind.RESULT,
    "kvd: the lock is not held with this token": Kind.FENCED,
    "etcdserver: authentication is not enabled": Kind.AUTH_OFF,
    "etcdserver: authentication failed": Kind.CREDENTIALS,
    "auth: authentication failed": Kind.CREDENTIALS,
    "kvd: the client certificate's key is revoked": Kind.KEY,
    "etcdserver: invalid auth token": Kind.LOGIN,
    "etcdserver: user name is empty": Kind.LOGIN,
    "kvd: the token has expired": Kind.LOGIN,
    "etcdserver: revision of auth store is old": Kind.AGAIN,
    "etcdserver: too many requests": Kind.AGAIN,
    "etcdserver: no leader": Kind.ELSEWHERE,
    "etcdserver: not leader": Kind.ELSEWHERE,
    "etcdserver: rpc not supported for learner": Kind.ELSEWHERE,
    "etcdserver: corrupt cluster": Kind.ELSEWHERE,
    "kvd: this member is fetching the state": Kind.ELSEWHERE,
    "kvd: this member has stopped applying": Kind.ELSEWHERE,
    "kvd: the disk is full": Kind.ELSEWHERE,
    "kvd: this member cannot load the keys": Kind.ELSEWHERE,
    "kvd: this member does not have the cluster's keys": Kind.ELSEWHERE,
    "kvd: the token is signed with a key": Kind.ELSEWHERE,
    "kvd: the token is not valid yet": Kind.ELSEWHERE,
    "etcdserver: unhealthy cluster": Kind.ELSEWHERE,
    "kvd: too many wrong passwords": Kind.ELSEWHERE,
    "auth: token signing attempted": Kind.ELSEWHERE,
    "kvd: this operation requires cluster version 6": Kind.OLD_CLUSTER,
    "kvd: the request ID has expired": Kind.ID_EXPIRED,
    "kvd: the write was applied": Kind.APPLIED,
    "kvd: an earlier attempt with this request ID was applied": Kind.APPLIED,
    "kvd: the reply is larger": Kind.APPLIED,  # what earlier kvd versions send for a write
}
_OLD_TOKEN = "etcdserver: revision of auth store is old"
_FROM_SERVER = ("etcdserver:", "kvd:", "auth:", "grpc:", "election:", "mutex:", '"leader" field')
_NOT_SENT = ("failed to connect to all addresses", "DNS resolution failed", "errors resolving")


def _classify(code: grpc.StatusCode, message: str) -> Kind:
    for beginning, kind in _KINDS.items():
        if message.startswith(beginning):
            return kind
    if message.startswith(_NOT_SENT):
        return Kind.ELSEWHERE
    if code in (Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED, Code.CANCELLED) or (
            code in (Code.UNKNOWN, Code.INTERNAL) and not message.startswith(_FROM_SERVER)):
        return Kind.INTERRUPTED
    if code in (Code.NOT_FOUND, Code.OUT_OF_RANGE, Code.FAILED_PRECONDITION):
        return Kind.RESULT
    return Kind.REJECTED


class Failure(Exception):
    """A failed attempt. The package gives the kind of the failures that it detects itself."""

    def __init__(self, code: grpc.StatusCode, message: Optional[str],
                 kind: Optional[Kind] = None) -> None:
        self.code = code
        self.message = message or code.name
        super().__init__(self.message)
        self.kind = kind or _classify(code, self.message)
        self.ends_token = self.kind is Kind.LOGIN or self.message == _OLD_TOKEN
        self.of_connection = kind is None and self.of_member() and \
            not self.message.startswith(_FROM_SERVER)

    def of_member(self) -> bool:
        """Whether the client should leave the member."""
        return self.kind in (Kind.ELSEWHERE, Kind.OLD_CLUSTER, Kind.INTERRUPTED)

    def is_deadlock(self) -> bool:
        return self.code == Code.FAILED_PRECONDITION and (
            "this would be a deadlock" in self.message or "would wait for itself" in self.message)

    def is_compacted(self) -> bool:
        """Whether the revision of a read is not available."""
        return self.code is Code.OUT_OF_RANGE

    def is_denied(self) -> bool:
        return self.code == Code.PERMISSION_DENIED and self.kind is Kind.REJECTED

    def is_too_large(self) -> bool:
        return self.code == Code.RESOURCE_EXHAUSTED and self.kind in (Kind.APPLIED, Kind.REJECTED)

    def is_refused_connection(self) -> bool:
        return "Connection refused" in self.message or "No such file or directory" in self.message

    def is_unsupported(self) -> bool:
        """Whether the server, or a proxy before it, does not offer the method."""
        return self.kind is Kind.OLD_CLUSTER or self.kind is not Kind.KEY and \
            self.code in (Code.UNIMPLEMENTED, Code.PERMISSION_DENIED)


def of_canceled_watch(reason: str) -> Failure:
    """The reason is plain text, or a gRPC status as Go prints it."""
    status = re.fullmatch(r"rpc error: code = (\w+) desc = (.*)", reason, re.S)
    if status is None:
        return Failure(Code.FAILED_PRECONDITION if reason else Code.CANCELLED, reason)
    name = re.sub(r"(?<=.)(?=[A-Z])", "_", status[1]).upper()
    return Failure(Code.__members__.get(name, Code.UNKNOWN), status[2])
