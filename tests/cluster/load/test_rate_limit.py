#!/usr/bin/env tests/tools/python
"""A client or a user that asks too much is refused, with a hint when to come back; what takes load
off the cluster passes longer, and who keeps to the hint is served."""

import time
import unittest

import grpc

from tests.harness import report
from tests.harness.api import Api
from tests.harness.client import Refused
from tests.harness.cluster import Cluster, is_kvd

STAGE = 2
NEEDS = ["servers"]

LIMIT = 20  # sequential puts must exceed it, even on a slow disk
PUTS = 400


@unittest.skipUnless(is_kvd(), "limits of rates are kvd's")
class RateLimit(unittest.TestCase):
    def test_who_asks_too_much_is_told_when_to_come_back(self):
        with Cluster("rate-limit", size=1, options={"--rate-limit": str(LIMIT)}) as cluster:
            cluster.start_and_wait()
            client = cluster.members[0].client
            time.sleep(1)  # all of a second's requests may be made again
            began = time.monotonic()
            refusals, revision = self.put_many(client)
            passed = PUTS - len(refusals)
            self.assertGreaterEqual(passed, LIMIT)
            self.assertLessEqual(passed, LIMIT * (1.5 + time.monotonic() - began))
            client.delete(b"key")  # urgent
            time.sleep(max(refusals) + 0.1)
            found = client.range(b"key")
            self.assertEqual(found.header.revision, revision + 1, "a refused put was carried out")
            self.refused_by_metrics(cluster, len(refusals))

    def put_many(self, client):
        """Seconds until another try makes sense, of each put that was refused; and the revision
        of the last one that was not."""
        refusals, revision = [], 0
        for number in range(PUTS):
            try:
                revision = client.put(b"key", b"%d" % number)
            except Refused as refused:
                self.assertEqual(refused.code, grpc.StatusCode.RESOURCE_EXHAUSTED)
                self.assertEqual(refused.text, "etcdserver: too many requests")
                refusals.append(int(refused.trailers["grpc-retry-pushback-ms"]) / 1000)
        return refusals, revision

    def test_a_user_is_limited_wherever_it_calls_from_and_others_are_not(self):
        with Cluster("user-rate-limit", size=1,
                     options={"--user-rate-limit": str(LIMIT)}) as cluster:
            cluster.start_and_wait()
            with Api(cluster.members[0].endpoint) as api, \
                    Api(cluster.members[0].endpoint) as elsewhere:
                busy, quiet = self.sign_in(api)
                began = time.monotonic()
                refused = sum(self.is_refused(calls, busy) for calls in (api, elsewhere) * PUTS)
                passed = 2 * PUTS - refused
                self.assertGreaterEqual(passed, LIMIT - 1)  # one was made to get ready
                self.assertLessEqual(passed, LIMIT * (1.5 + time.monotonic() - began))
                self.assertFalse(self.is_refused(api, quiet))
                self.refused_by_metrics(cluster, refused)
                self.keep_alive_too_often(api, busy)

    def sign_in(self, api):
        """Two users who may do anything, by the metadata that names them."""
        found = []
        for name in ("root", "quiet"):
            api.call("etcdserverpb.Auth/UserAdd", name=name, password="p")
            api.call("etcdserverpb.Auth/UserGrantRole", user=name, role="root")
        api.call("etcdserverpb.Auth/AuthEnable")
        for name in ("root", "quiet"):
            token = api.call("etcdserverpb.Auth/Authenticate", name=name, password="p").token
            found.append((("token", token),))
        api.call("etcdserverpb.Lease/LeaseGrant", metadata=found[0], ID=7, TTL=60)
        return found

    def is_refused(self, api, user):
        try:
            api.call("etcdserverpb.KV/Range", metadata=user, key=b"key", serializable=True)
        except Refused as refused:
            self.assertEqual(refused.text, "etcdserver: too many requests")
            self.assertGreater(int(refused.trailers["grpc-retry-pushback-ms"]), 0)
            return True
        return False

    def keep_alive_too_often(self, api, user):
        """Messages of a stream count, too; renewals may go into debt first."""
        stream = api.stream("etcdserverpb.Lease/LeaseKeepAlive", metadata=user)
        for _ in range(PUTS):
            stream.send(ID=7)
        ended = stream.wait_end()
        self.assertEqual(ended.code, grpc.StatusCode.RESOURCE_EXHAUSTED)
        self.assertGreater(int(ended.trailers["grpc-retry-pushback-ms"]), 0)

    def refused_by_metrics(self, cluster, refused):
        page = cluster.members[0].page("/metrics")
        self.assertIn("\nkvd_rate_limited_total %d\n" % refused, page)


if __name__ == "__main__":
    report.main()
