#!/usr/bin/env tests/tools/python
"""The records of stopped hosts are bounded, and cost a wait nothing.

Environment: as for test_hosts.py. The last line is "N passed, N failed".
"""

import concurrent.futures
import json
import threading

from etcd3 import etcdrpc

from tests.harness import cli as kvctl
from tests.harness.cli import OK
from tests.harness.cli_hosts import RolloutCase
from tests.harness.cli_servers import needs_managed
from tests.harness.client import Failed
from tests.harness.cluster import eventually
from tests.harness.process import Running

STAGE = 2
NEEDS = ["servers"]

KEPT = 16
RECORD = json.dumps({"state": "stopped",
                     "last": {"release": "v1", "wanted": "v1", "state": "runs"}}).encode()


class StopRecords(RolloutCase):
    def setUp(self):
        super().setUp()
        self.leases = {}
        self.release("v1", "port=1\n")

    def key(self, name):
        return (self.prefix + ".hosts/" + name).encode()

    def put_leased(self, key, name):
        self.client.call("KV/Put", etcdrpc.PutRequest(key=key, lease=self.leases[name]))

    def add_stops(self, count):
        """Returns the names, oldest first, which is the reverse of their order as keys."""
        names = ["old-%03d" % number for number in range(count, 0, -1)]
        for name in names:
            self.leases[name] = self.client.call("Lease/LeaseGrant",
                                                 etcdrpc.LeaseGrantRequest(TTL=3600)).ID
            self.put_leased(self.key(".lease/" + name), name)
            self.client.put(self.key(name), RECORD)
        return names

    def missing(self, names):
        keys = {kv.key for kv in self.client.prefix(self.key("")).kvs}
        return [name for name in names if self.key(name) not in keys]

    def has_lease(self, name):
        request = etcdrpc.LeaseTimeToLiveRequest(ID=self.leases[name])
        return self.client.call("Lease/LeaseTimeToLive", request).TTL > 0

    def run_and_stop(self, *names):
        """A host has finished pruning when it records its stop."""
        for name in names:
            self.host(name)
        for name in names:
            self.runs(name, "v1")
        for name in names:
            self.stop_host(name)
            self.reports(name, state="stopped")

    def test_the_newest_records_stay(self):
        names = self.add_stops(KEPT)
        self.run_and_stop("pod-1")
        self.assertEqual(self.missing(names), [])
        self.run_and_stop("pod-2")
        self.assertEqual(self.missing(names), names[:1])
        self.assertEqual(self.client.prefix(self.key("")).count, 2 * (KEPT + 1))
        self.assertFalse(self.has_lease(names[0]))

    def test_deletions_do_not_spread_through_a_rebooting_fleet(self):
        names = self.add_stops(KEPT + 10)
        self.run_and_stop(names[5])
        self.assertEqual(self.missing(names), [], "a listed host deletes nothing")
        self.run_and_stop("new")
        self.assertEqual(self.missing(names), [names[0]])
        self.run_and_stop(names[0])
        self.assertEqual(self.missing(names), [names[1]])

    def test_a_host_that_loses_a_record_takes_another(self):
        names = self.add_stops(KEPT + 6)
        done = threading.Event()

        def change_the_oldest():
            request = etcdrpc.PutRequest(key=self.key(".lease/" + names[0]), ignore_lease=True)
            try:
                while not done.is_set():
                    self.client.call("KV/Put", request)
            except Failed as error:
                self.assertIn("key not found", str(error))

        with concurrent.futures.ThreadPoolExecutor() as pool:
            writers = [pool.submit(change_the_oldest) for _ in range(2)]
            try:
                for number in range(5):
                    self.host("pod-%d" % number)
                eventually("each host deletes a record", lambda: len(self.missing(names)) >= 5)
            finally:
                done.set()
        for writer in writers:
            writer.result()
        for name in self.hosts:
            self.stop_host(name)
        self.assertEqual(len(self.missing(names)), 5)
        self.assertEqual(self.missing(names[-KEPT:]), [])

    def test_the_record_in_another_layer_keeps_its_lease(self):
        names = self.add_stops(KEPT + 1)
        self.put_leased(b"/base.hosts/.lease/old/app", names[0])
        self.run_and_stop("new")
        self.assertEqual(self.missing(names), names[:1])
        self.assertTrue(self.has_lease(names[0]))

    @needs_managed
    def test_a_restricted_host_makes_room_in_a_full_quota(self):
        names = self.add_stops(KEPT + 3)
        self.out("quota", "set", self.prefix + ".hosts/", "--keys", str(2 * len(names)))
        user = kvctl.server.user_with("pod", "read %s/ --prefix" % self.prefix,
                                      "readwrite %s.hosts/ --prefix" % self.prefix)
        self.hosts["new"] = self.enterContext(Running(
            [kvctl.KVCTL, "reload", "--prefix", self.prefix, "--name", "new", "--into",
             self.path("new"), "--each", "--", "true"],
            env={**kvctl.clean_environment(), **user.environment}))
        self.runs("new", "v1")
        self.stop_host("new")
        self.reports("new", state="stopped")
        self.assertEqual(self.missing(names), names[:1])

    def test_a_wait_makes_no_call_for_a_stopped_host(self):
        self.host("web-1")
        self.runs("web-1", "v1")
        names = self.add_stops(10 * KEPT)
        before = kvctl.server.member.metric("grpc_server_started_total")
        self.assertEqual(self.release("v2", "port=2\n", "--wait", "30s").returncode, OK)
        calls = kvctl.server.member.metric("grpc_server_started_total") - before
        self.assertLess(calls, len(names))


if __name__ == "__main__":
    kvctl.main(own_server=True)
