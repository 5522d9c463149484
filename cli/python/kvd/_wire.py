"""The protobuf encoding of the few messages that the package uses, by field number.

Generated classes would tie the package to a range of protobuf versions, and existing etcd
packages require old ones. The numbers are those of kvd's .proto files and never change.
"""

import asyncio
import math
from typing import Callable, Sequence, TypeVar

T = TypeVar("T")

_VARINT, _FIXED64, _BYTES, _FIXED32 = 0, 1, 2, 5
_SLICE = 500  # fields or items that are decoded before the event loop gets a turn


def _varint(number: int) -> bytes:
    if not -2**63 <= number < 2**63:
        raise ValueError(f"{number} is not a 64-bit integer")
    number %= 2**64
    out = bytearray()
    while number >= 0x80:
        out.append(number & 0x7f | 0x80)
        number >>= 7
    out.append(number)
    return bytes(out)


def as_bytes(text: str | bytes) -> bytes:
    if not isinstance(text, (str, bytes)):
        raise TypeError(f"expected str or bytes, not {type(text).__name__}")
    return text.encode() if isinstance(text, str) else text


def encode(*fields: tuple[int, int | str | bytes]) -> bytes:
    """Encodes (field number, value) pairs. A nested message is passed as its encoding."""
    parts = []
    for number, value in fields:
        if isinstance(value, int):
            parts += [_varint(number << 3 | _VARINT), _varint(value)]
        else:
            value = as_bytes(value)
            parts += [_varint(number << 3 | _BYTES), _varint(len(value)), value]
    return b"".join(parts)


def _read_varint(encoded: bytes, at: int) -> tuple[int, int]:
    """Returns the number and the position after it."""
    if at < len(encoded) and encoded[at] < 0x80:
        return encoded[at], at + 1
    number = 0
    for shift, byte in enumerate(encoded[at:at + 10]):
        number |= (byte & 0x7f) << 7 * shift
        if byte < 0x80:
            return number, at + shift + 1
    raise ValueError("malformed protobuf message")


class Message:
    """A decoded message. Absent fields read as zero or empty, and unknown ones are ignored."""

    def __init__(self, encoded: bytes) -> None:
        self._integers: dict[int, int] = {}
        self._strings: dict[int, list[bytes]] = {}
        self._read(encoded, 0, math.inf)

    def _read(self, encoded: bytes, at: int, fields: float) -> int:
        """Returns the position after at most that many fields."""
        while at < len(encoded) and fields > 0:
            fields -= 1
            tag, at = _read_varint(encoded, at)
            number, kind = tag >> 3, tag & 7
            if kind == _VARINT:
                value, at = _read_varint(encoded, at)
                self._integers[number] = (value + 2**63) % 2**64 - 2**63
            elif kind == _BYTES:
                size, at = _read_varint(encoded, at)
                self._strings.setdefault(number, []).append(encoded[at:at + size])
                at += size
            elif kind in (_FIXED64, _FIXED32):
                size = 8 if kind == _FIXED64 else 4
                self._integers[number] = int.from_bytes(encoded[at:at + size], "little")
                at += size
            else:
                raise ValueError("malformed protobuf message")
        if at > len(encoded):
            raise ValueError("truncated protobuf message")
        return at

    def integer(self, number: int) -> int:
        return self._integers.get(number, 0)

    def binary(self, number: int) -> bytes:
        return self._strings.get(number, [b""])[-1]

    def binaries(self, number: int) -> list[bytes]:
        return self._strings.get(number, [])

    def text(self, number: int) -> str:
        return self.binary(number).decode(errors="replace")

    def texts(self, number: int) -> list[str]:
        return [encoded.decode(errors="replace") for encoded in self._strings.get(number, [])]

    def message(self, number: int) -> "Message":
        return Message(self.binary(number))

    def messages(self, number: int) -> list["Message"]:
        return [Message(encoded) for encoded in self._strings.get(number, [])]

    def cluster_id(self) -> int:
        """The cluster ID in the header of a response."""
        return self.message(1).integer(1)

    def revision(self) -> int:
        """The revision in the header of a response."""
        return self.message(1).integer(3)


async def decode(encoded: bytes) -> Message:
    """For a message that may have very many fields."""
    message, at = Message(b""), 0
    while (at := message._read(encoded, at, _SLICE)) < len(encoded):
        await asyncio.sleep(0)
    return message


async def decode_each(items: Sequence[bytes], convert: Callable[[Message], T]) -> list[T]:
    converted: list[T] = []
    for start in range(0, len(items), _SLICE):
        if start:
            await asyncio.sleep(0)
        converted += (convert(Message(item)) for item in items[start:start + _SLICE])
    return converted
