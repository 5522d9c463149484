#!/usr/bin/env tests/tools/python
"""RangeStream sends the same messages as the newest etcd, for every combination of range size,
limit and option. Debian's etcd lacks the call, so only make interop runs this (ETCD=newest).

Values are small: how large parts are cut differs on purpose (docs/etcd-compatibility.md).
"""

import itertools

from tests.harness import report
from tests.interop import pair

SIZES = (0, 1, 9, 10, 11, 29, 30, 31, 70, 71, 150, 310, 311)  # parts have 10, 20, 40 ... keys


def note_frames(side, **fields):
    stream = side.api.stream("etcdserverpb.KV/RangeStream", eager=False, **fields)
    side.note(str(fields), list(stream.replies()))


class RangeFrames(pair.PairTest):
    def test_sizes_limits_and_options(self):
        def scenario(side):
            for number in range(max(SIZES)):
                revision = side.put(b"k%03d" % number, b"v")
            side.put(b"k009-deleted")
            side.delete(b"k009-deleted")
            for size, limit, options in itertools.product(
                    SIZES, SIZES + (312,),
                    ({}, {"count_only": True}, {"keys_only": True, "revision": revision - 1})):
                note_frames(side, key=b"k", range_end=b"k%03d" % size, limit=limit, **options)
        self.same(scenario)

    def test_single_keys_and_open_ranges(self):
        def scenario(side):
            for number in range(12):
                side.put(b"k%03d" % number, b"v")
            for (key, end), limit, count_only in itertools.product(
                    ((b"k001", b""), (b"absent", b""), (b"k001", b"\0"), (b"\0", b"\0"),
                     (b"z", b"a")), (0, 1, 10, 11, 12), (False, True)):
                note_frames(side, key=key, range_end=end, limit=limit, count_only=count_only)
        self.same(scenario)


if __name__ == "__main__":
    report.main()
