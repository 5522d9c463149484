#!/usr/bin/env tests/tools/python
"""RangeStream returns a range in parts, which together equal the response of Range at one
revision."""

import itertools
import unittest

import grpc

from tests.harness import report
from tests.harness.api import Api, Failed
from tests.harness.client import CHANNEL_OPTIONS, op_put
from tests.harness.cluster import Cluster, is_kvd

STAGE = 2
NEEDS = ["servers"]

STREAM = "etcdserverpb.KV/RangeStream"
KEYS = 3000
VALUE = b"v" * 10000  # in total far more than socket buffers and windows hold
ALL = {"key": b"k", "range_end": b"l"}


def fill(client):
    for first in range(0, KEYS, 100):
        client.txn(success=[op_put(b"k%05d" % number, VALUE)
                            for number in range(first, first + 100)])


def fix_window(api):
    """Otherwise gRPC's window grows, and the member can finish while the test does not read."""
    api.close()
    api.channel = grpc.insecure_channel(
        api.endpoint, options=CHANNEL_OPTIONS + (("grpc.http2.bdp_probe", 0),))


@unittest.skipUnless(is_kvd(), "Debian's etcd does not have it")
class RangeStream(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("range-stream", size=1)
        cls.cluster.start_and_wait()
        cls.member = cls.cluster.members[0]
        fill(cls.member.client)
        cls.api = Api(cls.member.endpoint)

    @classmethod
    def tearDownClass(cls):
        cls.api.close()
        cls.cluster.close()

    def parts(self, **fields):
        """Yields the parts as the client reads them."""
        stream = self.api.stream(STREAM, eager=False, **fields)
        return (reply.range_response for reply in stream.replies())

    def paced_parts(self, **fields):
        """The member stays in the middle of the range while the test does not read."""
        api = self.enterContext(Api(self.member.endpoint))
        fix_window(api)
        return (reply.range_response
                for reply in api.stream(STREAM, eager=False, **fields).replies())

    def same_as_range(self, **fields):
        """Returns the parts. Only the last one has the fields that describe the whole range."""
        expected = self.api.call("etcdserverpb.KV/Range", **fields)
        found = list(self.parts(**fields))
        for part in found[:-1]:
            self.assertTrue(part.kvs)
            self.assertFalse(part.HasField("header") or part.more or part.count)
        last = found[-1]
        self.assertEqual(bool(last.kvs), bool(expected.kvs), "the last keys end the stream")
        self.assertEqual([pair for part in found for pair in part.kvs], list(expected.kvs))
        self.assertEqual((last.header, last.count, last.more),
                         (expected.header, expected.count, expected.more))
        return found

    def test_parts_add_up_to_the_range_response(self):
        parts = self.same_as_range(**ALL)
        self.assertEqual(len(parts[0].kvs), 10)
        self.assertLess(max(part.ByteSize() for part in parts), (1 << 20) + 2 * len(VALUE))
        self.same_as_range(keys_only=True, serializable=True, **ALL)
        self.same_as_range(sort_order=1, **ALL)
        for key, value in ((b"s1", b"2"), (b"s2", b"1"), (b"s3", b"3")):
            self.member.client.put(key, value)
        self.same_as_range(key=b"s", range_end=b"t", sort_target=4, limit=2)
        for limit in (1, 10, 11, 2000, KEYS, KEYS + 1):
            self.same_as_range(limit=limit, keys_only=True, **ALL)
        self.same_as_range(key=b"k00007")
        self.same_as_range(key=b"nothing")
        self.assertEqual(len(self.same_as_range(count_only=True, **ALL)), 1)
        old = self.member.client.put(b"old", b"1")
        self.member.client.put(b"old", b"2")
        last = self.same_as_range(key=b"old", range_end=b"p", revision=old)[-1]
        self.assertEqual((last.kvs[0].value, last.header.revision), (b"1", old + 1))

    def test_frames_for_every_limit_and_part_boundary(self):
        """Parts of 10, 20, 40 ... keys, as etcd sends them while they are small."""
        sizes = (0, 1, 9, 10, 11, 29, 30, 31, 70, 71, 150)
        for number in range(max(sizes)):
            self.member.client.put(b"f%03d" % number, b"v")
            self.member.client.put(b"f%03d-deleted" % number, b"v")
            self.member.client.delete(b"f%03d-deleted" % number)
        for size, limit, option in itertools.product(
                sizes, sizes + (151,), ("serializable", "keys_only", "count_only")):
            with self.subTest(size=size, limit=limit, option=option):
                left = 0 if option == "count_only" else min(size, limit or size)
                expected = []
                while left or not expected:
                    expected.append(min(left, 10 << len(expected)))
                    left -= expected[-1]
                found = self.same_as_range(key=b"f", range_end=b"f%03d" % size, limit=limit,
                                           **{option: True})
                self.assertEqual([len(part.kvs) for part in found], expected)

    def test_a_limit_ends_the_stream_where_parts_are_cut_by_their_size(self):
        for limit in (89, 90, 91, 194, 195, 196, 500, 729, 730, 731):
            self.assertTrue(self.same_as_range(limit=limit, **ALL)[-1].more)

    def test_chunks_of_small_uncached_values_stay_within_1_mib(self):
        """The member reads such values in longer windows."""
        with Cluster("range-stream-small", size=1,
                     options={"--read-cache-bytes": "1MiB"}) as cluster:
            member = cluster.start_and_wait().members[0]
            keys = [b"k%05d" % number for number in range(12000)]
            for first in range(0, len(keys), 100):
                member.client.txn(success=[op_put(key, key * 100)
                                           for key in keys[first:first + 100]])
            with Api(member.endpoint) as api:
                parts = [reply.range_response
                         for reply in api.stream(STREAM, eager=False, **ALL).replies()]
        self.assertEqual([(pair.key, pair.value) for part in parts for pair in part.kvs],
                         [(key, key * 100) for key in keys])
        self.assertLess(max(part.ByteSize() for part in parts), (1 << 20) + 1000)

    def test_it_reads_at_one_revision_for_a_slow_client(self):
        before = self.member.resident_kib()
        parts = self.paced_parts(**ALL)
        pairs = list(next(parts).kvs)
        changed = self.member.client.put(b"k%05d" % (KEYS - 1), b"changed")
        self.member.client.put(b"k99999", b"new")
        self.assertLess(self.member.resident_kib() - before, len(VALUE) * KEYS / 1024 / 2)
        for part in parts:
            pairs += part.kvs
        self.member.client.delete(b"k99999")
        self.member.client.put(b"k%05d" % (KEYS - 1), VALUE)
        self.assertEqual((len(pairs), pairs[-1].value), (KEYS, VALUE))
        self.assertEqual(part.header.revision, changed - 1)
        self.assertEqual(part.count, KEYS)

    def test_a_compaction_midway_does_not_disturb_a_read_of_the_current_state(self):
        last = b"k%05d" % (KEYS - 1)
        parts = self.paced_parts(**ALL)
        pairs = list(next(parts).kvs)
        self.member.client.compact(self.member.client.put(last, b"newer"))
        self.member.client.put(last, VALUE)
        for part in parts:
            pairs += part.kvs
        self.assertEqual((len(pairs), pairs[-1].value), (KEYS, VALUE))
        self.assertLess(pairs[-1].mod_revision, self.member.client.get(last).mod_revision - 1)

    def test_a_compaction_midway_ends_a_read_of_a_named_revision(self):
        parts = self.paced_parts(revision=self.member.client.status().header.revision, **ALL)
        next(parts)
        revision = self.member.client.put(b"other", b"")
        self.member.client.compact(revision)
        with self.assertRaises(Failed) as caught:
            list(parts)
        self.assertEqual(caught.exception.code, grpc.StatusCode.OUT_OF_RANGE)
        self.assertIn("required revision has been compacted", caught.exception.text)

    def test_requests_that_need_the_whole_range_are_unsupported(self):
        for fields, what in (({"sort_order": 2}, "custom sort orders"),
                             ({"sort_order": 1, "sort_target": 1}, "custom sort orders"),
                             ({"min_mod_revision": 1}, "revision filters"),
                             ({"max_create_revision": 9}, "revision filters")):
            with self.assertRaises(Failed) as caught:
                list(self.parts(**fields, **ALL))
            self.assertEqual(caught.exception.code, grpc.StatusCode.UNIMPLEMENTED)
            self.assertEqual(caught.exception.text, "RangeStream does not support " + what)

    def test_revoking_the_permission_cancels_the_stream(self):
        auth = "etcdserverpb.Auth/"
        with Cluster("range-stream-auth", size=1, options={"--bcrypt-cost": "4"}) as cluster:
            cluster.start_and_wait()
            fill(cluster.members[0].client)
            with Api(cluster.members[0].endpoint) as api:
                api.call(auth + "RoleAdd", name="reader")
                api.call(auth + "RoleGrantPermission", name="reader",
                         perm={"permType": "READ", "key": b"k", "range_end": b"l"})
                for user, role in (("root", "root"), ("alice", "reader")):
                    api.call(auth + "UserAdd", name=user, password="p")
                    api.call(auth + "UserGrantRole", user=user, role=role)
                api.call(auth + "AuthEnable")
                root, alice = ((("token", api.call(
                    auth + "Authenticate", name=user, password="p").token),)
                    for user in ("root", "alice"))
                fix_window(api)
                # The member lists 10, 80 and 640 keys, and then the last 1,820 at once.
                for wanted in (10, 731):
                    parts = api.stream(STREAM, eager=False, metadata=alice, key=b"k",
                                       range_end=b"k02550").replies()
                    while wanted > 0:
                        wanted -= len(next(parts).range_response.kvs)
                    api.call(auth + "UserRevokeRole", metadata=root, name="alice", role="reader")
                    with self.assertRaises(Failed) as caught:
                        list(parts)
                    self.assertEqual(caught.exception.code, grpc.StatusCode.PERMISSION_DENIED)
                    api.call(auth + "UserGrantRole", metadata=root, user="alice", role="reader")


if __name__ == "__main__":
    report.main()
