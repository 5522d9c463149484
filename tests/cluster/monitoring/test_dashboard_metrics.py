#!/usr/bin/env tests/tools/python
"""The metrics that etcd's Grafana dashboard and alerts (its mixin) query have true values."""

import re
import unittest

from tests.harness import kvctl, report
from tests.harness.api import Api
from tests.harness.client import Failed
from tests.harness.cluster import Cluster, eventually
from tests.harness.rest import Rest

STAGE = 2
NEEDS = ["servers"]

MIXIN = """
    etcd_disk_backend_commit_duration_seconds_bucket etcd_disk_wal_fsync_duration_seconds_bucket
    etcd_mvcc_db_total_size_in_bytes etcd_mvcc_db_total_size_in_use_in_bytes
    etcd_network_client_grpc_received_bytes_total etcd_network_client_grpc_sent_bytes_total
    etcd_network_peer_received_bytes_total etcd_network_peer_round_trip_time_seconds_bucket
    etcd_network_peer_sent_bytes_total etcd_network_peer_sent_failures_total
    etcd_server_has_leader etcd_server_leader_changes_seen_total
    etcd_server_proposals_applied_total etcd_server_proposals_committed_total
    etcd_server_proposals_failed_total etcd_server_proposals_pending
    etcd_server_quota_backend_bytes grpc_server_handled_total grpc_server_handling_seconds_bucket
    grpc_server_started_total process_resident_memory_bytes""".split()


def total(page, name, label=""):
    """The sum of the samples that have this name and label."""
    samples = re.findall(r"^%s(\{.*\})? (\S+)$" % name, page, re.MULTILINE)
    return sum(float(value) for labels, value in samples if label in labels)


def open_calls(member, method):
    page, label = member.page("/metrics"), 'grpc_method="%s"' % method
    return total(page, "grpc_server_started_total", label) - \
        total(page, "grpc_server_handled_total", label)


def member_id(member):
    return eventually("the member reports its ID", member.client.status).header.member_id


class DashboardMetrics(unittest.TestCase):
    def test_started_minus_handled_is_the_number_of_open_calls(self):
        with Cluster("dashboard-calls", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            with Api(member.endpoint, 60) as api, Rest(member, 60) as rest:
                self.assertRaises(Failed, api.call, "etcdserverpb.KV/Put")
                self.assertEqual(rest.call("kv/put", "{")[0], 400)
                self.assertEqual(rest.call("kv/put", {"key": "YQ=="})[0], 200)
                stream = api.stream("etcdserverpb.Watch/Watch")
                stream.send(create_request={"key": b"a"})
                self.assertTrue(stream.read(60).created)
                rest.open("watch", {"create_request": {"key": "YQ=="}}).readline()
                self.assertEqual(open_calls(member, "Watch"), 2)
                stream.cancel()
            eventually("both watches are closed", lambda: open_calls(member, "Watch") == 0)
            self.assertEqual(open_calls(member, "Put"), 0)
            self.assertEqual(
                total(member.page("/metrics"), "grpc_server_started_total", '"Put"'), 3)

    def test_traffic_and_failures_are_counted_by_member(self):
        with Cluster("dashboard-peers", size=1,
                     options={"--strict-reconfig-check=false": None}) as cluster:
            leader = cluster.start_and_wait().members[0]
            learner = cluster.new_member()
            kvctl.must([leader], "member", "add", learner.name, "--learner",
                       "--peer-urls", learner.peer_url)
            cluster.join(learner)
            to, source = 'To="%x"' % member_id(learner), 'From="%x"' % member_id(leader)
            eventually("the learner has the state",
                       lambda: learner.client.range(b"a", serializable=True))
            self.assertIn("\netcd_server_is_learner 1\n", learner.page("/metrics"))
            self.assertIn("\netcd_server_is_learner 0\n", leader.page("/metrics"))

            def large_write_is_counted():
                leader.client.put(b"a", b"x" * 100000)
                return total(learner.page("/metrics"), "etcd_network_peer_received_bytes_total",
                             source) > 100000

            eventually("the learner counts a large write", large_write_is_counted, pause=0.2)
            page = leader.page("/metrics")
            self.assertEqual([name for name in MIXIN if "\n" + name not in page], [])
            self.assertGreater(total(page, "etcd_network_peer_sent_bytes_total", to), 100000)
            self.assertEqual(total(page, "etcd_network_peer_sent_bytes_total"),
                             total(page, "kvd_peer_sent_bytes_total"))

            failures = total(page, "etcd_network_peer_sent_failures_total", to)
            learner.kill()
            eventually("failures are counted for as long as the member is down", lambda: total(
                leader.page("/metrics"), "etcd_network_peer_sent_failures_total", to) >
                failures + 5, pause=0.2)


if __name__ == "__main__":
    report.main()
