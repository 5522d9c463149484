"""Writes etcd databases in bbolt's format, for content and damage that no running etcd produces."""

import hashlib
import struct

from etcd3.etcdrpc import kv_pb2

MAGIC = 0xED0CDAED
BRANCH, LEAF, META = 1, 2, 4


def fnv1a(content):
    value = 0xCBF29CE484222325
    for byte in content:
        value = (value ^ byte) * 0x100000001B3 % 2 ** 64
    return value


def revision(main, deletes=False):
    return struct.pack(">QcQ", main, b"_", 0) + b"t" * deletes


def put(key, main, created=None, version=1, value=b"v", lease=0):
    """A record of the bucket "key", as a dict to merge with others."""
    return {revision(main): kv_pb2.KeyValue(
        key=key, create_revision=created or main, mod_revision=main, version=version,
        value=value, lease=lease).SerializeToString()}


def delete(key, main):
    return {revision(main, True): kv_pb2.KeyValue(key=key).SerializeToString()}


def leaf(records, flags=0):
    """A node without its page header."""
    table, content = b"", b""
    for i, (key, value) in enumerate(records):
        distance = 16 * (len(records) - i) + len(content)
        table += struct.pack("<IIII", flags, distance, len(key), len(value))
        content += key + value
    return table + content


class File:
    """A bucket with one record is inline. Others have a branch page above leaves of two records.
    branches maps the names of those buckets to the number of that page."""

    def __init__(self, buckets, page_size=4096):
        self.page_size = page_size
        self.content = bytearray(2 * page_size)
        self.branches = {}
        tops = [(name, self.bucket(name, sorted(buckets[name].items())))
                for name in sorted(buckets)]
        self.root = self.page(LEAF, len(tops), leaf(tops, flags=1))
        self.meta(0, 2, self.root)
        self.meta(1, 1, self.root)

    def page(self, kind, count, body):
        number = len(self.content) // self.page_size
        overflow = (16 + len(body) - 1) // self.page_size
        self.content += (struct.pack("<QHHI", number, kind, count, overflow) + body).ljust(
            (1 + overflow) * self.page_size, b"\0")
        return number

    def bucket(self, name, records):
        if len(records) < 2:
            return struct.pack("<QQQHHI", 0, 0, 0, LEAF, len(records), 0) + leaf(records)
        parts = [records[i:i + 2] for i in range(0, len(records), 2)]
        table, keys = b"", b""
        for i, part in enumerate(parts):
            table += struct.pack("<IIQ", 16 * (len(parts) - i) + len(keys), len(part[0][0]),
                                 self.page(LEAF, len(part), leaf(part)))
            keys += part[0][0]
        self.branches[name] = self.page(BRANCH, len(parts), table + keys)
        return struct.pack("<QQ", self.branches[name], 0)

    def meta(self, number, transaction, root):
        fields = struct.pack("<IIIIQQQQQ", MAGIC, 2, self.page_size, 0, root, 0, 2 ** 64 - 1,
                             len(self.content) // self.page_size, transaction)
        self.patch(number, 0, "QHHI56sQ", number, META, 0, 0, fields, fnv1a(fields))

    def patch(self, page, offset, form, *values):
        struct.pack_into("<" + form, self.content, page * self.page_size + offset, *values)
        return self

    def snapshot(self):
        return bytes(self.content) + hashlib.sha256(self.content).digest()
