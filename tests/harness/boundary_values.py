"""Draws requests for any RPC from its schema.

Most fields get a value that refers to the cluster's state, and a few get a boundary value. Values
that a member has accepted or returned are used again. A message is a list of (field, value), so
that it can break the schema's rules with a repeated scalar or invalid UTF-8.

No request can cost the quorum or the administrator's access. Members dial the URLs that they are
given, so every URL names a loopback port that this process has reserved.
"""

import base64
import collections
import functools
import hashlib
import random
import re
import time
from typing import Any

from google.protobuf.descriptor import FieldDescriptor as Field

from tests.harness import api, ports, wire

Message = list[tuple[Any, Any]]

LENGTHS = [0, 1, 2, 3] * 3 + [2 ** n + d for n in range(4, 13) for d in (-1, 0, 1)] + [71, 72, 73]
# Around the limits of frames, requests and replies.
LARGE_LENGTHS = [16383, 33_000, 65535, 65537, 500_000, 786_400, 1_572_700, 1_572_900, 3_400_000]
UNITS = [b"a", b"a", b"/", b"a/", b"a.", b"\0", b"\xff", b"\x01", b"\n", b'"', b"\\", b"%s%n", b" ",
         b":", b"9", b"\x1b[", "é".encode(), "\u2028".encode(), "\U0001f600".encode()]
NUMBERS = [sign * (2 ** n + d) for n in (0, 7, 16, 31, 32, 44, 53, 62, 63) for d in (-1, 0, 1)
           for sign in (1, -1)] + [10 ** 6, 9 * 10 ** 9, 2 ** 53 - 10 ** 11 - 1, 2 ** 63 // 1000,
                                   253402300800000]
LEASES = [1, 2, 3, -4, 2 ** 63 - 1, -2 ** 63]
HEADERS = ["token", "authorization", "kvd-request-id", "kvd-fence", "traceparent", "hasleader",
           "kvd-background", "client-api-version", "origin", "cookie"]
LOCK_RECORD_MARK = b"\x35colk"

# The first pattern that matches "Message.field" names the kind of value.
KINDS = [
    (r"(?i)\..*url", "url"), (r"\.hashedPassword$", "hash"), (r"\.password$", "password"),
    (r"Role\w+\.name$|\.role$", "role"), (r"(Auth\w+|JoinRequest|AskRequest)\.name$", "user"),
    (r"\.user$", "user"), (r"\.hold$", "hold"), (r"^Member\w*\.ID$|\.replace$", "learner"),
    (r"[a-z]ID$", "member"), (r"\.(ID|lease)$", "lease"), (r"\.(TTL|ttl_s)$", "ttl"),
    (r"\.(wait|duration)_ms$", "wait"), (r"_ms$", "time"),
    (r"(revision|\.rev|\.token|\.before|\.next_row)$", "revision"),
    (r"Invit\w+\.id$|\.invitations$", "invitation"), (r"\.secret$", "secret"),
    (r"\.user_key$", "public_key"), (r"TrustRequest\.keys$|\.skip$", "key_id"),
    (r"ca_id$", "ca_id"), (r"\.range_end$", "end"), (r"\.value$", "value"), (r"\.name$", "name"),
    (r"\.(key|prefix|after|next_key)$", "key")]


@functools.cache
def kind_of(field: Any) -> str:
    name = field.containing_type.name + "." + field.name
    return next((kind for pattern, kind in KINDS if re.search(pattern, name)), "")


def is_repeated(field: Any) -> bool:
    return bool(field.label == Field.LABEL_REPEATED)


def from_protobuf(message: Any) -> Message:
    def convert(field: Any, value: Any) -> Any:
        if field.message_type:
            return from_protobuf(value)
        return value.encode() if isinstance(value, str) else value

    return [(field, convert(field, item)) for field, value in message.ListFields()
            for item in (value if is_repeated(field) else [value])]


def to_protobuf(message: Message) -> bytes:
    def encode(field: Any, value: Any) -> bytes:
        if field.type == Field.TYPE_FIXED32:
            return wire.varint(field.number << 3 | 5) + (value % 2 ** 32).to_bytes(4, "little")
        return wire.message((field.number, to_protobuf(value) if field.message_type else value))

    return b"".join(encode(field, value) for field, value in message)


def to_json(message: Message) -> dict[str, Any]:
    fields: dict[str, Any] = {}
    for field, value in message:
        if field.message_type:
            value = to_json(value)
        elif field.type == Field.TYPE_BYTES:
            value = base64.b64encode(value).decode()
        elif field.type == Field.TYPE_STRING:
            value = value.decode(errors="surrogateescape")
        elif field.type == Field.TYPE_BOOL:
            value = bool(value)
        fields[field.name] = fields.get(field.name, []) + [value] if is_repeated(field) else value
    return fields


def boundary_bytes(rng: random.Random, large: float = 0.04) -> bytes:
    size = rng.choice(LARGE_LENGTHS if rng.random() < large else LENGTHS)
    start, unit = rng.choice([b"", b"", b"x", b"/app/", b"/l"])[:size], rng.choice(UNITS)
    return (start + unit * ((size - len(start)) // len(unit))).ljust(size, b"a")


@functools.cache
def unused_urls() -> list[bytes]:
    return [b"%s://127.0.0.1:%d" % (scheme, port) for port in [ports.take() for _ in range(8)]
            for scheme in (b"http", b"https")]


class Values:
    """`voters` are the IDs of the real members, and `public_keys` those that may enroll."""

    def __init__(self, rng: random.Random, voters: list[int], public_keys: list[bytes]) -> None:
        secrets = [bytes([n]) * 32 for n in range(12)]
        self.rng = rng
        self.usual: dict[str, list[Any]] = {
            "key": [b"/app/a", b"/app/b", b"/app/c/d", b"/app/", b"/l", b"\0"],
            "name": [b"/l", b"/l/m", b"e"], "user": [b"u", b"v"], "role": [b"r", b"s", b"root"],
            "password": [b"pw"], "hash": [b""], "hold": [b"h", b"i"], "lease": LEASES,
            "ttl": [2, 600, 600], "wait": [0, -1, 30], "member": voters, "learner": [0],
            "revision": [0], "public_key": public_keys, "ca_id": [b""], "secret": secrets,
            "key_id": [hashlib.sha256(key).digest() for key in public_keys],
            "invitation": [hashlib.sha256(secret).digest() for secret in secrets]}
        self.learned: dict[str, collections.deque[Any]] = collections.defaultdict(
            lambda: collections.deque(maxlen=12))
        self.holds: collections.deque[dict[str, Any]] = collections.deque(maxlen=12)
        self.examples: dict[str, list[Message]] = collections.defaultdict(list)  # by method
        self.theme: dict[str, Any] = {}  # values that the fields of one request tend to share
        self.oddness = 0.0  # the share of its fields that get a boundary value

    def known(self, kind: str) -> Any:
        learned = self.learned[kind]
        return self.rng.choice(learned if learned and self.rng.random() < 0.5 else self.usual[kind])

    def learn(self, message: Message) -> None:
        named = {field.name: value for field, value in message}
        token = named.get("token", named.get("rev"))
        if isinstance(token, int) and "key" in named:
            self.holds.append({"name": named["key"].rpartition(b"/")[0], "key": named["key"],
                               "revision": token})
        for field, value in message:
            kind = kind_of(field)
            if field.message_type:
                self.learn(value)
            elif (kind in self.usual and isinstance(value, type(self.usual[kind][0])) and
                  value != b"root" and value not in self.usual["member"]):
                self.learned[kind].append(value)

    def request(self, name: str) -> Message:
        rng, descriptor = self.rng, api.methods[name].request.DESCRIPTOR
        self.oddness = rng.choice([0, 0.05, 0.15, 0.4])
        self.theme = {kind: self.known(kind) for kind in ("key", "name", "lease", "revision")}
        self.theme["mode"] = rng.randrange(3)
        needs_hold = name.endswith(("ForceRelease", "Proclaim"))
        if self.holds and rng.random() < (0.8 if needs_hold else 0.2):
            self.theme.update(rng.choice(self.holds))
        if self.examples[name] and rng.random() < (0.9 if name.endswith(("Adopt", "Ask")) else 0.2):
            message = self.vary(descriptor, rng.choice(self.examples[name]))
        else:
            message = self.message(descriptor, 0)
        if name.endswith("MemberAdd"):  # a voter that never starts would cost the quorum
            message.append((descriptor.fields_by_name["isLearner"], 1))
        return message

    def metadata(self, request_id: str) -> list[tuple[str, str]]:
        rng, pairs = self.rng, []
        if rng.random() < 0.1:
            pairs.append(("kvd-request-id", request_id + "%x" % rng.randrange(16)))
        if rng.random() < 0.08:
            text = bytes(c for c in boundary_bytes(rng, 0.1)[:15000] if 32 < c < 127).decode()
            pairs.append((rng.choice(HEADERS),
                          text + rng.choice(["", ":%d" % rng.choice(NUMBERS), ".1"])))
        return pairs

    def vary(self, descriptor: Any, example: Message) -> Message:
        """A valid request in which one field has a boundary value."""
        if not descriptor.fields:
            return []
        changed = self.rng.choice(descriptor.fields)
        old = [value for field, value in example if field is changed]
        if changed.message_type and old:
            new = self.vary(changed.message_type, old[0])
        else:
            new = self.value(changed, 0, True)
        return [pair for pair in example if pair[0] is not changed] + [(changed, new)]

    def message(self, descriptor: Any, depth: int) -> Message:
        rng, fields = self.rng, []
        chosen = [rng.choice(oneof.fields) for oneof in descriptor.oneofs]
        for field in descriptor.fields:
            odd, count = rng.random() < self.oddness, 1
            if is_repeated(field):
                count = rng.choice([0, 9, 128, 129, 1025] if odd and depth == 0 else
                                   [0, 1, 1, 2, 3][:max(1, 5 - depth)])
            elif field.containing_oneof:
                count = int(field in chosen or (odd and rng.random() < 0.1))
            elif field.name in ("fence", "join"):
                count = int(rng.random() < (0.05 if field.name == "fence" else 0.4))
            elif odd:
                count = rng.choice([0, 1, 1, 1, 1, 2])
            if count > 9 or (field.name == "request_txn" and count and odd):
                fields += self.many(field, count, depth)
            else:
                fields += [(field, self.value(field, depth, odd)) for _ in range(count)]
        return fields

    def many(self, field: Any, count: int, depth: int) -> Message:
        """A long list of small items, or one deeply nested transaction."""
        oddness, self.oddness = self.oddness, 0
        items = [(field, self.value(field, depth + 3, False)) for _ in range(count)]
        items = [item for item in items if len(to_protobuf([item])) < 2000]
        self.oddness = oddness
        if field.name == "request_txn":
            for _ in range(self.rng.choice([20, 62, 63, 64, 65])):
                items = [(field, [(field.message_type.fields_by_name["success"], items)])]
        return items

    def value(self, field: Any, depth: int, odd: bool) -> Any:
        rng, kind = self.rng, kind_of(field)
        if field.message_type:
            return self.message(field.message_type, depth + 1)
        if field.type == Field.TYPE_BOOL:
            return int(rng.random() < (0.5 if odd else 0.1))
        if field.enum_type:
            usual = [self.theme["mode"]] if field.name == "mode" else \
                [0, *field.enum_type.values_by_number]
            return rng.choice([-1, 3, 5, 99, 2 ** 31 - 1] if odd else usual)
        if field.type not in (Field.TYPE_BYTES, Field.TYPE_STRING):
            return rng.choice(NUMBERS) if odd else self.number(field, kind)
        if kind == "url":
            return rng.choice(unused_urls()) + b"/" * (len(boundary_bytes(rng)) if odd else 0)
        if kind == "hash" and odd:
            start = rng.choice([b"$2a$04$", b"$2y$99$", b"$2b$00$", b"$1$"])
            return base64.b64encode(start.ljust(60, b"."))
        return boundary_bytes(rng) if odd else self.text(field, kind)

    def number(self, field: Any, kind: str) -> int:
        rng = self.rng
        if kind == "time":
            return int(time.time() * 1000) - rng.choice([0, 2000, 10 ** 6])
        if field.name == "slots":
            return 2 if self.theme["mode"] == 2 else 0
        is_optional = field.name.startswith(("min_", "max_", "replace"))
        if rng.random() < (0.9 if is_optional else 0.3 if kind == "lease" else 0):
            return 0
        if kind in self.theme and rng.random() < 0.8:
            return int(self.theme[kind])
        return int(self.known(kind) if kind in self.usual else rng.choice([0, 0, 0, 1, 2]))

    def text(self, field: Any, kind: str) -> Any:
        rng, theme = self.rng, self.theme
        if kind == "key" and rng.random() < 0.6:
            mode = rng.choice([b"", b"", b".shared", b".slots-2.h", b".slots-1000000.i"])
            return rng.choices([b"%s/%x%s" % (theme["name"], theme["lease"], mode), theme["key"],
                                b"/app/%d" % rng.randrange(999),
                                b"_kvd/lock-released/" + theme["name"]], [4, 2, 4, 1])[0]
        if field.name == "probe" or (kind in ("user", "secret") and rng.random() < 0.2):
            return b""
        if kind == "end":
            return rng.choice([b""] * 12 + [b"\0", b"/app0", self.known("key")])
        if kind == "value" and rng.random() < 0.2:  # what the lock service stores
            record = api.message(rng.choice(["kvd.v1.LockRecord", "kvd.v1.ForcedRelease"]))
            return to_protobuf(self.message(record.DESCRIPTOR, 2)) + LOCK_RECORD_MARK
        if kind == "name":
            return theme["name"]
        return self.known(kind) if kind in self.usual else b"text"
