"""Reads, writes and transactions. Keys and values are bytes; a str is encoded as UTF-8."""

from dataclasses import dataclass
from typing import Literal, Optional, Sequence

from ._cluster import Cluster
from ._wire import Message, as_bytes, encode
from ._write import write

_KV = "/etcdserverpb.KV/"
# Compare.CompareTarget and the number of the field that holds the operand.
_TARGETS = {"version": (0, 4), "create_revision": (1, 5), "mod_revision": (2, 6),
            "value": (3, 7), "lease": (4, 8)}
_OPERATORS = {"==": 0, ">": 1, "<": 2, "!=": 3}


@dataclass(frozen=True)
class KeyValue:
    key: bytes
    value: bytes
    create_revision: int
    mod_revision: int
    version: int
    lease: int


@dataclass(frozen=True)
class Result:
    """The result of one operation of a transaction."""

    kvs: Sequence[KeyValue] = ()  # of a Get
    deleted: int = 0  # by a Delete


@dataclass(frozen=True)
class TxnResult:
    succeeded: bool  # all comparisons were true
    revision: int
    results: Sequence[Result]  # one for each operation of the executed branch


def _range(key: str | bytes, prefix: bool) -> bytes:
    start = as_bytes(key)
    if not prefix:
        return encode((1, start))
    stem = start.rstrip(b"\xff")
    return encode((1, start or b"\0"), (2, stem[:-1] + bytes([stem[-1] + 1]) if stem else b"\0"))


def _kvs(response: Message) -> list[KeyValue]:
    return [KeyValue(key=kv.binary(1), value=kv.binary(5), create_revision=kv.integer(2),
                     mod_revision=kv.integer(3), version=kv.integer(4), lease=kv.integer(6))
            for kv in response.messages(2)]


@dataclass(frozen=True)
class Get:
    key: str | bytes
    prefix: bool = False

    def _field(self) -> tuple[int, bytes]:
        """Its field number in RequestOp, and its request."""
        return 1, _range(self.key, self.prefix)


@dataclass(frozen=True)
class Put:
    key: str | bytes
    value: str | bytes
    lease: int = 0

    def _field(self) -> tuple[int, bytes]:
        return 2, encode((1, as_bytes(self.key)), (2, as_bytes(self.value)), (3, self.lease))


@dataclass(frozen=True)
class Delete:
    key: str | bytes
    prefix: bool = False

    def _field(self) -> tuple[int, bytes]:
        return 3, _range(self.key, self.prefix)


@dataclass(frozen=True)
class Compare:
    """A condition, such as Compare("key", "version", "==", 0) for a key that does not exist."""

    key: str | bytes
    target: Literal["version", "create_revision", "mod_revision", "value", "lease"]
    operator: Literal["==", "!=", "<", ">"]
    operand: int | str | bytes

    def _encode(self) -> bytes:
        if self.target not in _TARGETS or self.operator not in _OPERATORS:
            raise ValueError(f"{self}: the target must be one of {', '.join(_TARGETS)}, "
                             f"and the operator one of {' '.join(_OPERATORS)}")
        if isinstance(self.operand, int) == (self.target == "value"):
            raise TypeError(f"{self}: a value is compared with str or bytes, the rest with int")
        target, field = _TARGETS[self.target]
        return encode((1, _OPERATORS[self.operator]), (2, target), (3, as_bytes(self.key)),
                      (field, self.operand))


class Keys:
    """The operations of a Client and a Lock. Reads are linearizable. Each method retries for
    timeout seconds, by default the client's, and a write is applied at most once."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def get(self, key: str | bytes, *, timeout: Optional[float] = None) -> Optional[KeyValue]:
        found = self._read(_range(key, False), timeout)
        return found[0] if found else None

    def get_prefix(self, prefix: str | bytes, *, timeout: Optional[float] = None) -> list[KeyValue]:
        """Returns all keys that begin with the prefix, in order and at one revision."""
        return self._read(_range(prefix, True), timeout)

    def put(self, key: str | bytes, value: str | bytes, *, lease: int = 0,
            timeout: Optional[float] = None) -> int:
        """Returns the revision of the write."""
        return self._write(_KV + "Put", Put(key, value, lease)._field()[1], timeout).revision()

    def delete(self, key: str | bytes, *, prefix: bool = False,
               timeout: Optional[float] = None) -> int:
        """Returns the number of deleted keys."""
        return self._write(_KV + "DeleteRange", _range(key, prefix), timeout).integer(2)

    def txn(self, compare: Sequence[Compare] = (), success: Sequence[Get | Put | Delete] = (),
            failure: Sequence[Get | Put | Delete] = (), *,
            timeout: Optional[float] = None) -> TxnResult:
        """Atomically runs success if all comparisons are true, and failure otherwise."""
        response = self._write(_KV + "Txn", encode(
            *((1, condition._encode()) for condition in compare),
            *((2, encode(operation._field())) for operation in success),
            *((3, encode(operation._field())) for operation in failure)), timeout)
        return TxnResult(bool(response.integer(2)), response.revision(), [
            Result(_kvs(result.message(1)), result.message(3).integer(2))
            for result in response.messages(3)])

    def _read(self, request: bytes, timeout: Optional[float]) -> list[KeyValue]:
        return _kvs(self._cluster.retry(lambda attempt: attempt.call(_KV + "Range", request),
                                        self._cluster.deadline(timeout)))

    def _write(self, method: str, request: bytes, timeout: Optional[float]) -> Message:
        return write(self._cluster, method, request, [], self._cluster.deadline(timeout))
