#!/usr/bin/env tests/tools/python
"""The span exporter against a mock collector, and the presence of the USDT probes."""

import os
import re
import subprocess
import time
import unittest
from typing import Dict, Optional

import grpc
from etcd3 import etcdrpc

from tests.harness import report, wire
from tests.harness.cluster import SERVER, Cluster, Member, eventually
from tests.harness.secure import cert, read
from tests.harness.traces import ALL, PARENT, MockCollector, await_trace, events, export_to, traced

STAGE = 2
NEEDS = ["servers"]

DROPPED = "kvd_trace_spans_dropped_total"
EXPORTED = "kvd_trace_spans_exported_total"


class Tracing(unittest.TestCase):
    def setUp(self) -> None:
        self.collector = MockCollector()
        self.addCleanup(self.collector.stop)
        self.cluster = Cluster(self.id().rsplit(".", 1)[1], 1)
        self.addCleanup(self.cluster.close)
        self.member = self.cluster.members[0]
        self.member.client.timeout = 60

    def start(self, options: Optional[Dict[str, str]] = None, **variables: str) -> Member:
        if self.member.running():
            self.member.kill()
        self.member.variables = {}
        export_to(self.member, "http://" + self.collector.address, **variables)
        self.cluster.extra = options or {}
        self.cluster.start_and_wait()
        return self.member

    def put(self, flags: str = "01") -> str:
        return traced(self.member, lambda: self.member.client.put(b"the-key", b"the-value"), flags)

    def test_a_trace_continues_the_callers_and_follows_the_conventions(self) -> None:
        member = self.start({"--distributed-tracing-instance-id": "one"}, OTEL_SERVICE_NAME="store",
                            OTEL_RESOURCE_ATTRIBUTES="zone=a%2Cb, service.name=ignored",
                            OTEL_EXPORTER_OTLP_HEADERS="Api-Key=open%20sesame")
        began_ns = time.time_ns()
        unsampled = self.put("00")
        request, stages = await_trace(self.collector, self.put())

        self.assertEqual({span.trace for span in self.collector.spans}, {request.trace}, unsampled)
        self.assertEqual((request.name, request.kind, request.failed),
                         ("etcdserverpb.KV/Put", 2, False))
        self.assertLessEqual({"rpc.system.name": "grpc", "rpc.method": request.name,
                              "rpc.response.status_code": "OK",
                              "network.peer.address": "127.0.0.1"}.items(),
                             request.attributes.items())
        self.assertLessEqual({"service.name": "store", "service.instance.id": "one",
                              "zone": "a,b"}.items(), request.resource.items())
        self.assertEqual(self.collector.metadata["api-key"], "open sesame")
        self.assertLess(abs(request.start_ns - began_ns), 60e9)
        self.assertEqual(list(stages), ["admission", "log_sync", "quorum", "apply", "send"])
        self.assertNotIn(b"the-", self.collector.received)
        self.assertNotIn("sesame", member.log_text())
        _, stages = await_trace(self.collector, traced(member, lambda: member.client.get(b"k")))
        self.assertEqual(list(stages), ["admission", "read_index", "storage_read", "send"])
        eventually("spans are counted", lambda: member.metric(EXPORTED) == 11)
        self.assertEqual(
            member.metric('kvd_request_stage_duration_seconds_count{stage="log_sync"}'), 2)

    def test_keys_appear_on_request_and_secrets_never(self) -> None:
        member = self.start(dict(ALL, **{"--distributed-tracing-keys=true": None,
                                         "--bcrypt-cost": "4"}))
        client = member.client
        client.call("Auth/UserAdd", etcdrpc.AuthUserAddRequest(name="root", password="the-word"))
        client.raw("Auth/UserGrantRole", wire.message((1, "root"), (2, "root")))
        client.raw("Auth/AuthEnable", b"")
        refused, _ = await_trace(self.collector, self.put())
        client.sign_in("root", "the-word")
        for method in ("Auth/UserGet", "Auth/RoleGet"):
            await_trace(self.collector,
                        traced(member, lambda: client.raw(method, wire.message((1, "root")))))
        odd = traced(member, lambda: client.put("é".encode() * 400 + b"\xff", b"the-value"))
        request, _ = await_trace(self.collector, self.put())

        self.assertEqual(request.attributes["kvd.keys"], "key=the-key")
        self.assertIn("é", await_trace(self.collector, odd)[0].attributes["kvd.keys"])
        self.assertEqual(refused.attributes["rpc.response.status_code"], "INVALID_ARGUMENT")
        self.assertIn(b"Auth/Authenticate", self.collector.received)
        for secret in ("the-value", "the-word", "root", client.metadata[0][1]):
            self.assertNotIn(secret.encode(), self.collector.received)

    def test_a_password_hash_counts_as_admission(self) -> None:
        member = self.start({"--bcrypt-cost": "12"})
        client = member.client
        client.call("Auth/UserAdd", etcdrpc.AuthUserAddRequest(name="root", password="the-word"))
        client.raw("Auth/UserGrantRole", wire.message((1, "root"), (2, "root")))
        client.raw("Auth/AuthEnable", b"")
        client.sign_in("root", "the-word")
        add = etcdrpc.AuthUserAddRequest(name="other", password="another-word")
        _, stages = await_trace(self.collector,
                                traced(member, lambda: client.call("Auth/UserAdd", add)))
        self.assertGreater(stages["admission"].ms, 20)

    def test_the_wait_for_a_lock_is_a_stage(self) -> None:
        member = self.start()
        lock = member.client.channel.unary_unary("/v3lockpb.Lock/Lock")
        first, second = [wire.message((1, "lock"), (2, member.client.call(
            "Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(TTL=3600)).ID)) for _ in range(2)]
        lock(first, timeout=60)

        def waits() -> bool:
            request, stages = await_trace(
                self.collector, traced(member, lambda: member.client.outcome(lock, second, 0.5)))
            return request.attributes["kvd.stage"] == "lock_wait" and stages["lock_wait"].ms > 250

        eventually("a trace shows the wait", waits, 120)

    def flood(self, n: int, parent: bool) -> None:
        call = self.member.client.channel.unary_unary("/etcdserverpb.KV/Range")
        request = wire.message((1, "k"), (7, 1))
        for _ in range(n // 100):
            for pending in [call.future(request, timeout=60, metadata=[
                    ("traceparent", "00-%s-%s-01" % (os.urandom(16).hex(), "1" * 16))] * parent)
                    for _ in range(100)]:
                pending.result()

    def test_the_ratio_selects_a_share(self) -> None:
        member = self.start(OTEL_TRACES_SAMPLER="traceidratio", OTEL_TRACES_SAMPLER_ARG="0.25")
        for parent in (False, True):
            self.flood(400, parent)
        last = "%016x%016x" % (1, 0)  # sampled at any ratio above 0
        member.client.metadata = [("traceparent", "00-%s-%s-00" % (last, PARENT))]
        member.client.put(b"k", b"v")
        await_trace(self.collector, last)

        requests = [span for span in self.collector.spans if span.kind == 2]
        for parent in (False, True):
            self.assertIn(sum(bool(span.parent) == parent for span in requests), range(40, 170))

    def test_a_hung_or_absent_collector_costs_only_spans(self) -> None:
        member = self.start(OTEL_BSP_MAX_QUEUE_SIZE="10", OTEL_EXPORTER_OTLP_TIMEOUT="3600000")
        self.collector.awake.clear()
        self.flood(200, True)
        eventually("the queue overflows", lambda: member.metric(DROPPED) >= 4 * 180)
        self.collector.awake.set()
        eventually("each span is counted once",
                   lambda: member.metric(DROPPED) + member.metric(EXPORTED) == 4 * 200)

        self.collector.stop()
        self.collector.start()
        await_trace(self.collector, self.put())  # not lost with the idle connection
        dropped = member.metric(DROPPED)
        self.collector.reply = wire.message((1, wire.message((1, 2), (2, "too old"))))
        self.put()
        eventually("rejected spans are counted", lambda: member.metric(DROPPED) == dropped + 2)

        self.collector.reply = b""
        self.collector.stop()
        trace = self.put()
        eventually("both are logged", lambda: len(events(member, "trace-export-failed")) == 2)
        self.collector.start()
        await_trace(self.collector, trace)
        self.assertEqual(member.metric(DROPPED), dropped + 2)

        self.collector.awake.clear()
        self.put()
        self.assertEqual(member.terminate(), 0)

    def test_only_the_failures_that_otlp_calls_retryable_are_retried(self) -> None:
        member = self.start()
        code = grpc.StatusCode
        retryable = (code.CANCELLED, code.DEADLINE_EXCEEDED, code.ABORTED, code.OUT_OF_RANGE,
                     code.UNAVAILABLE, code.DATA_LOSS)
        for status in (*retryable, code.RESOURCE_EXHAUSTED, code.INVALID_ARGUMENT, code.INTERNAL,
                       code.UNAUTHENTICATED):
            with self.subTest(status.name):
                self.collector.failures = [(status, None)]
                trace = self.put()
                eventually("the export fails", lambda: not self.collector.failures)
                await_trace(self.collector, self.put())
                self.assertEqual(sum(span.trace == trace for span in self.collector.spans),
                                 6 * (status in retryable))
        eventually("the others are counted", lambda: member.metric(DROPPED) == 4 * 6)

    def test_retries_back_off_and_wait_as_long_as_the_collector_asks(self) -> None:
        member = self.start()
        await_trace(self.collector, self.put())
        code = grpc.StatusCode
        self.collector.failures = [(code.UNAVAILABLE, 900), (code.RESOURCE_EXHAUSTED, 0)]

        await_trace(self.collector, self.put())

        _, first, second, third = self.collector.attempts
        self.assertGreaterEqual(second - first, 0.9)
        self.assertGreaterEqual(third - second, 1)
        self.collector.failures = [(code.UNAVAILABLE, 50000)]
        self.put()
        eventually("it is logged", lambda: len(events(member, "trace-export-failed")) == 2)
        self.assertEqual(member.terminate(), 0)
        self.assertEqual(len(self.collector.attempts), 5)

    def test_a_batch_is_dropped_when_the_collector_stays_away(self) -> None:
        self.collector.stop()
        member = self.start(OTEL_EXPORTER_OTLP_TIMEOUT="200")
        self.put()
        eventually("the batch is dropped", lambda: member.metric(DROPPED) == 6)

    def test_tls_verifies_the_collector_and_presents_a_certificate(self) -> None:
        ours, others = (os.path.join(self.cluster.folder, name) for name in ("pki", "other"))
        for folder in (ours, others):
            cert("init", folder, "--members", "m1")
        self.collector = MockCollector(grpc.ssl_server_credentials(
            [(read(ours + "/m1.key"), read(ours + "/m1.crt"))], read(ours + "/ca.crt"), True))
        self.addCleanup(self.collector.stop)
        files = {"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "https://" + self.collector.address + "/",
                 "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE": ours + "/root.crt",
                 "OTEL_EXPORTER_OTLP_CLIENT_KEY": ours + "/root.key"}

        member = self.start(OTEL_EXPORTER_OTLP_CERTIFICATE=others + "/ca.crt", **files)
        self.put()
        failure, = eventually("it fails", lambda: events(member, "trace-export-failed"))
        self.assertIn("certificate verify failed", failure["error"])
        self.assertEqual(self.collector.spans, [])

        self.start(OTEL_EXPORTER_OTLP_CERTIFICATE=ours + "/ca.crt", **files)
        await_trace(self.collector, self.put())

    def test_an_invalid_setting_disables_tracing_but_not_the_member(self) -> None:
        member = self.start({"--experimental-distributed-tracing-sampling-rate": "-1",
                             "--distributed-tracing-service-name": ""})
        self.put()
        line, = eventually("it is logged", lambda: events(member, "tracing-disabled"))
        self.assertIn("--distributed-tracing-sampling-rate=-1", line["error"])
        self.assertEqual(member.terminate(), 0)
        self.assertEqual(self.collector.spans, [])


class Probes(unittest.TestCase):
    def test_the_server_has_its_probes(self) -> None:
        notes = subprocess.check_output(["readelf", "--notes", SERVER], text=True)
        self.assertEqual(set(re.findall(r"Provider: kvd\s+Name: (\w+)", notes)), {
            "request_start", "request_stage", "request_done", "leader_change", "lease_expire"})


if __name__ == "__main__":
    report.main()
