#!/usr/bin/env tests/tools/python
"""An unattended store compacts before it rejects writes, and reports in time what uses its
quota."""

import time
import unittest

from tests.harness import report
from tests.harness.api import Api
from tests.harness.client import Failed, op_put
from tests.harness.cluster import Cluster, eventually, is_kvd
from tests.harness.observe import events

STAGE = 3
NEEDS = ["servers"]

QUOTA = 16 << 20
OPTIONS = {"--quota-backend-bytes": str(QUOTA)}
VALUE = b"v" * 10000


@unittest.skipUnless(is_kvd(), "etcd compacts nothing by default")
class Space(unittest.TestCase):
    def test_one_busy_key_does_not_fill_the_store(self):
        with Cluster("space-busy", options=OPTIONS) as cluster:
            cluster.start_and_wait()
            client = cluster.members[0].client
            for _ in range(3 * QUOTA // len(VALUE)):
                client.put(b"status", VALUE)
            self.assertEqual(client.get(b"status").value, VALUE)
            for member in cluster.members:
                self.assertIn("\nkvd_quota_exceeded 0\n", member.page("/metrics"))
            self.assertTrue(any(events(member, "history-shortened")
                                for member in cluster.members))
            cluster.wait_equal()

    def test_a_large_busy_key_beside_small_keys_and_a_stalled_reader_does_not_either(self):
        with Cluster("space-mixed", size=1, options={"--quota-backend-bytes": "32MiB"}) as cluster:
            member = cluster.start_and_wait().members[0]
            for first in range(0, 8000, 100):
                member.client.txn(timeout=60, success=[
                    op_put(b"small/%d" % number, b"v" * 1000)
                    for number in range(first, first + 100)])
            with Api(member.endpoint, timeout=120) as api:
                unread = api.stream("etcdserverpb.KV/RangeStream", eager=False, key=b"small/",
                                    range_end=b"small0")
                for _ in range(600):
                    member.client.put(b"status", 5 * VALUE)
                    time.sleep(0.01)  # at most 5 MB a second
                self.assertEqual(events(member, "nospace"), [])
                with self.assertRaisesRegex(Failed, "request timed out"):
                    list(unread.replies())

    def test_compaction_keeps_up_after_a_cutover_advanced_the_revision(self):
        with Cluster("space-advanced", size=1, options=OPTIONS) as cluster:
            client = cluster.start_and_wait().members[0].client
            advance = client.channel.unary_unary("/kvd.v1.History/AdvanceRevision")
            advance(b"\x08" + b"\x80" * 7 + b"\x02", timeout=30)  # revision: 2 ** 50
            self.assertGreater(client.put(b"status", VALUE), 2 ** 50)
            for _ in range(2 * QUOTA // len(VALUE)):
                client.put(b"status", VALUE)
            self.assertGreater(events(cluster.members[0], "history-shortened")[0]["revision"],
                               2 ** 50)

    def test_the_largest_consumers_are_logged_before_the_quota_is_reached(self):
        with Cluster("space-near", size=1, options=OPTIONS) as cluster:
            cluster.start_and_wait()
            member = cluster.members[0]
            for number in range(QUOTA // len(VALUE)):
                member.client.put(b"images/thumbs/%d" % number, VALUE)
                if number % 50 == 0 and events(member, "quota-near"):
                    break
            eventually("a warning", lambda: events(member, "quota-near"), 10)
            self.assertIn("images/thumbs/", events(member, "quota-near")[0]["largest"])


if __name__ == "__main__":
    report.main()
