#!/usr/bin/env tests/tools/python
"""Large replies equal etcd's, byte for byte, with a tiny cache and beside writes, compactions and
defragmentation.

Both servers get the same writes, etcd first. etcd is never compacted, so it can answer at whichever
revision kvd has read. READS sets the number of comparisons, and SEED repeats the requests.
"""

import concurrent.futures
import os
import random
import threading
import unittest
from typing import Any, Dict, List

from tests.harness import report
from tests.harness.api import Api
from tests.harness.client import Failed
from tests.harness.cluster import Cluster
from tests.interop import pair

STAGE = 2
NEEDS = ["servers"]

READS = int(os.environ.get("READS", "60"))
SEED = int(os.environ.get("SEED", random.SystemRandom().getrandbits(32)))
KEYS = 3000
LEASES = (0, 0, 1, 1 << 62)
KV = "etcdserverpb.KV/"
KEY, VALUE = 0, 4  # sort targets; etcd orders the ties of the others arbitrarily
DESCEND = 2

Fields = Dict[str, Any]


def key_of(number: int) -> bytes:
    return b"k%05d" % number


def draw_put(draw: random.Random, number: int) -> Fields:
    """Sizes on both sides of each threshold. Values are unique, for the sort."""
    size = draw.choices((100, 3000, 70000, 1200000), (850, 140, 9, 1))[0]
    return {"key": key_of(number), "value": draw.randbytes(8 + draw.randrange(size)),
            "lease": draw.choice(LEASES)}


def draw_range(draw: random.Random, in_key_order: bool) -> Fields:
    first = draw.choice((0, draw.randrange(KEYS)))
    fields: Fields = {"key": key_of(first), "range_end": draw.choice((b"l", key_of(first + 900))),
                      "limit": draw.choice((0, 0, draw.randrange(KEYS))),
                      "keys_only": draw.random() < 0.05}
    if not in_key_order and draw.random() < 0.3:
        fields.update(sort_order=DESCEND, sort_target=draw.choice((KEY, KEY, VALUE)))
    if not in_key_order and draw.random() < 0.2:
        fields.update(min_mod_revision=draw.randrange(40))
    return fields


def packed(kvs: Any) -> List[bytes]:
    return [one.SerializeToString() for one in kvs]


class LargeReads(unittest.TestCase):
    def setUp(self) -> None:
        print("SEED=%d" % SEED)
        self.ours = self.start(Cluster("large-reads-kvd", size=1, options={
            "--read-cache-bytes": "256KiB"}))
        self.theirs = self.start(Cluster("large-reads-etcd", size=1, server=pair.ETCD))
        self.stopped = threading.Event()
        self.revision = 0
        self.compacted = 1

    def start(self, cluster: Cluster) -> Api:
        self.addCleanup(cluster.close)
        api = Api(cluster.start_and_wait().members[0].endpoint, 120)
        self.addCleanup(api.close)
        for lease in filter(None, LEASES):
            api.call("etcdserverpb.Lease/LeaseGrant", TTL=100000, ID=lease)
        return api

    def write(self, method: str, **fields: Any) -> None:
        expected = self.theirs.call(KV + method, **fields).header.revision
        self.assertEqual(self.ours.call(KV + method, **fields).header.revision, expected)
        self.revision = expected

    def put_some(self, draw: random.Random, numbers: List[int], most: int) -> None:
        """Takes keys from the list, as many as surely fit into a request."""
        puts: List[Fields] = []
        while numbers and len(puts) < most and sum(len(put["value"]) for put in puts) < 300000:
            puts.append(draw_put(draw, numbers.pop()))
        self.write("Txn", success=[{"request_put": put} for put in puts])

    def disturb(self) -> int:
        """Until it is stopped. Returns the number of compactions."""
        draw = random.Random(SEED + 1)
        rounds = 0
        while not self.stopped.wait(0.01):
            rounds += 1
            self.put_some(draw, draw.sample(range(KEYS), 8), 8)
            self.write("DeleteRange", key=key_of(draw.randrange(KEYS)))
            if rounds % 4 == 0:
                self.compacted = max(self.compacted + 1, self.revision - draw.choice((0, 6)))
                self.ours.call(KV + "Compact", revision=self.compacted)
            if rounds % 32 == 0:
                self.ours.call("etcdserverpb.Maintenance/Defragment")
        return rounds // 4

    def expect(self, fields: Fields, kvs: Any, last: Any) -> None:
        """last is the message with the header."""
        revision = fields.get("revision") or last.header.revision
        expected = self.theirs.call(KV + "Range", **dict(fields, revision=revision))
        if fields["keys_only"]:  # versions of etcd differ in whether they report the lease
            for one in list(kvs) + list(expected.kvs):
                one.lease = 0
        self.assertTrue(packed(kvs) == packed(expected.kvs), (fields, revision))
        self.assertEqual((last.count, last.more), (expected.count, expected.more), fields)

    def compare(self, draw: random.Random) -> None:
        method = draw.choice(("Range", "Range", "RangeStream", "Txn"))
        fields = draw_range(draw, method == "RangeStream")
        if draw.random() < 0.3:
            fields["revision"] = max(self.compacted, self.revision - draw.randrange(6))
        try:
            if method == "Range":
                reply = self.ours.call(KV + method, **fields)
                self.expect(fields, reply.kvs, reply)
            elif method == "RangeStream":
                stream = self.ours.stream(KV + method, eager=False, **fields)
                chunks = [message.range_response for message in stream.replies()]
                self.expect(fields, [one for chunk in chunks for one in chunk.kvs], chunks[-1])
            else:
                ranges = [fields, {"key": key_of(7), "keys_only": False}, draw_range(draw, False)]
                reply = self.ours.call(KV + method,
                                       success=[{"request_range": one} for one in ranges])
                for one, op in zip(ranges, reply.responses, strict=True):
                    self.expect(one, op.response_range.kvs, op.response_range)
        except Failed as error:
            if "revision" not in fields or fields["revision"] >= self.compacted:
                raise
            self.assertIn("required revision has been compacted", error.text)

    def read(self, number: int) -> None:
        draw = random.Random(SEED + 2 + number)
        for _ in range(READS // 2):
            self.compare(draw)

    def test_replies_equal_those_of_etcd(self) -> None:
        draw = random.Random(SEED)
        numbers = draw.sample(range(KEYS), KEYS)
        while numbers:
            self.put_some(draw, numbers, 100)
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            compactions = pool.submit(self.disturb)
            try:
                list(pool.map(self.read, range(2)))
            finally:
                self.stopped.set()
            self.assertGreater(compactions.result(), 0)


if __name__ == "__main__":
    report.main()
