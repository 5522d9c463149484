"""Helpers for the tracing tests: a mock OTLP collector, members that export to it, and the
faults whose stage a trace and the slow-request line must name."""

import collections
import concurrent.futures
import json
import os
import queue
import socket
import struct
import threading
import time
import unittest
from typing import Any, Callable, Dict, List, NamedTuple, Optional, Tuple

import grpc

from tests.harness import ports, wire
from tests.harness.client import Failed
from tests.harness.cluster import Member, eventually
from tests.harness.failpoints import Breakable
from tests.harness.relay import Relay, RelayedMember

DELAY_MS = 400
PARENT = "00f067aa0ba902b7"
ALL = {"--distributed-tracing-sampling-rate": "1000000"}


class Span(NamedTuple):
    trace: str
    id: str
    parent: str
    name: str
    kind: int
    start_ns: int
    end_ns: int
    failed: bool
    attributes: Dict[str, Any]
    resource: Dict[str, Any]

    @property
    def ms(self) -> float:
        return (self.end_ns - self.start_ns) / 1e6


def fields(encoded: bytes) -> Dict[int, List[Any]]:
    found: Dict[int, List[Any]] = collections.defaultdict(list)
    at = 0
    while at < len(encoded):
        key, at = wire.take_varint(encoded, at)
        if key & 7 == 1:
            value, at = struct.unpack_from("<Q", encoded, at)[0], at + 8
        else:
            value, at = wire.take_varint(encoded, at)
        if key & 7 == 2:
            value, at = encoded[at:at + value], at + value
        found[key >> 3].append(value)
    return found


def attributes(encoded: List[bytes]) -> Dict[str, Any]:
    pairs = [(one[1][0].decode(), fields(one[2][0])) for one in map(fields, encoded)]
    return {key: value[1][0].decode() if value[1] else value[3][0] for key, value in pairs}


class MockCollector:
    """Answers Export with self.reply, as soon as self.awake is set. Before that, it returns each
    of self.failures once: a status code, and a retry delay in milliseconds or None."""

    def __init__(self, credentials: Optional[grpc.ServerCredentials] = None) -> None:
        self.address = "127.0.0.1:%d" % ports.take()
        self.credentials = credentials
        self.spans: List[Span] = []
        self.received = b""
        self.metadata: Dict[str, str] = {}
        self.reply = b""
        self.failures: List[Tuple[grpc.StatusCode, Optional[int]]] = []
        self.attempts: List[float] = []  # the time of each export
        self.awake = threading.Event()
        self.awake.set()
        self.start()

    def start(self) -> None:
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(4), handlers=[
            grpc.method_handlers_generic_handler(
                "opentelemetry.proto.collector.trace.v1.TraceService",
                {"Export": grpc.unary_unary_rpc_method_handler(self.export)})])
        if self.credentials:
            self.server.add_secure_port(self.address, self.credentials)
        else:
            self.server.add_insecure_port(self.address)
        self.server.start()

    def export(self, request: bytes, context: grpc.ServicerContext) -> bytes:
        self.attempts.append(time.monotonic())
        self.awake.wait()
        if self.failures:
            code, delay_ms = self.failures.pop(0)
            if delay_ms is not None:
                delay = wire.message((1, delay_ms // 1000), (2, delay_ms % 1000 * 1000000))
                context.set_trailing_metadata([("grpc-status-details-bin", wire.message(
                    (1, code.value[0]), (2, "injected"),
                    (3, wire.message((1, "type.googleapis.com/google.rpc.RetryInfo"),
                                     (2, wire.message((1, delay)))))))])
            context.abort(code, "injected")
        reply = self.reply
        self.metadata = dict(context.invocation_metadata())
        self.received += request
        batch = fields(fields(request)[1][0])
        resource = attributes(fields(batch[1][0])[1])
        self.spans += [
            Span(one[1][0].hex(), one[2][0].hex(), b"".join(one[4]).hex(), one[5][0].decode(),
                 one[6][0], one[7][0], one[8][0], bool(one[15]), attributes(one[9]), resource)
            for one in map(fields, fields(batch[2][0])[2])]
        return reply

    def stop(self) -> None:
        self.awake.set()
        self.server.stop(0).wait()


def export_to(member: Member, address: str, **variables: str) -> None:
    """Overrides whatever collector the environment of the test names."""
    member.variables.update({name: "" for name in os.environ if name.startswith("OTEL_")})
    member.variables.update({"KVD_ENABLE_DISTRIBUTED_TRACING": "true",
                             "OTEL_EXPORTER_OTLP_ENDPOINT": address,
                             "OTEL_BSP_SCHEDULE_DELAY": "20", **variables})


def traced(member: Member, call: Callable[[], Any], flags: str = "01") -> str:
    """Makes the member's client call within a new trace, and returns the trace ID."""
    trace, before = os.urandom(16).hex(), member.client.metadata
    member.client.metadata = (*(before or ()), ("traceparent", f"00-{trace}-{PARENT}-{flags}"))
    try:
        call()
    except Failed:
        pass  # the span has the outcome
    finally:
        member.client.metadata = before
    return trace


def await_trace(collector: Any, trace: str) -> Tuple[Span, Dict[str, Span]]:
    """The span of the request, and those of its stages by name."""
    spans = eventually("the trace arrives",
                       lambda: [span for span in collector.spans if span.trace == trace])
    request, = [span for span in spans if span.parent == PARENT]
    return request, {span.name: span for span in spans if span.parent == request.id}


def events(member: Member, name: str) -> List[Dict[str, Any]]:
    return [json.loads(line) for line in member.log_text().splitlines()
            if '"event":"%s"' % name in line]


class SlowRelay(Relay):
    """Delays both directions without limiting the throughput."""

    delay_s = 0.0

    def pump(self, near: socket.socket) -> None:
        try:
            far = socket.create_connection(("127.0.0.1", self.target_port))
        except OSError:
            near.close()
            return
        for source, target in ((near, far), (far, near)):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            chunks: queue.Queue = queue.Queue()
            threading.Thread(target=self.take, args=(source, chunks), daemon=True).start()
            threading.Thread(target=self.give, args=(target, chunks), daemon=True).start()

    def take(self, source: socket.socket, chunks: queue.Queue) -> None:
        try:
            while data := source.recv(65536):
                chunks.put((time.monotonic() + self.delay_s, data))
        except OSError:
            pass  # a member was killed
        chunks.put(None)

    @staticmethod
    def give(target: socket.socket, chunks: queue.Queue) -> None:
        try:
            with target:
                for due, data in iter(chunks.get, None):
                    time.sleep(max(0, due - time.monotonic()))
                    target.sendall(data)
                target.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass  # a member was killed


class DistantMember(RelayedMember):
    def __init__(self, name: str, folder: str, server: str) -> None:
        Member.__init__(self, name, folder, server)
        self.relay = SlowRelay(self.peer_port)
        self.client.timeout = 60


class FaultyCluster(Breakable):
    member_type = DistantMember

    def __init__(self, name: str, url: str, **variables: str) -> None:
        super().__init__(name)
        self.extra = {"--election-timeout": "5000"}
        for member in self.members:
            export_to(member, url, **variables)

    def slow_disk(self, member: Member, ms: int) -> None:
        self.arm(member, "disk-sync=delay:%d@1+" % ms if ms else "")
        member.client.status()  # the member reads the file after this iteration


class StageTest(unittest.TestCase):
    collector: Any

    def expect(self, member: Member, stage: str, peer: Optional[Member] = None,
               call: Optional[Callable[[], Any]] = None) -> None:
        """Waits until a request is slow in that stage and logged: a fault takes effect
        asynchronously, a loaded machine may add a longer stage, and the log is rate-limited."""
        found = {}

        def slow_there() -> List[Dict[str, Any]]:
            request, stages = await_trace(
                self.collector, traced(member, call or (lambda: member.client.put(b"k", b"v"))))
            if request.attributes["kvd.stage"] == stage and stages[stage].ms > 0.8 * DELAY_MS:
                found[request.trace] = request, stages
            return [one for one in events(member, "slow-request") if one["trace_id"] in found]

        line = eventually("a trace and the log name " + stage, slow_there, 120)[0]
        request, stages = found[line["trace_id"]]
        self.assertEqual(max(stages.values(), key=lambda span: span.ms).name, stage)
        self.assertAlmostEqual(sum(span.ms for span in stages.values()), request.ms, places=3)
        self.assertEqual(stages[stage].attributes.get("kvd.peer"),
                         peer and "%016x" % peer.client.status().header.member_id)
        self.assertEqual((line["stage"], line["peer"]), (stage, peer.name if peer else ""))
        self.assertIn("%s=%d " % (stage, stages[stage].ms), line["stages_ms"])
        self.assertLessEqual({"took_ms", "waited_ms", "log_ms", "disk_ms", "send_ms"}, set(line))

    def check_faults(self, cluster: FaultyCluster) -> Tuple[Member, Member]:
        """Returns the leader and the only follower left, whose link stays delayed."""
        leader = cluster.start_and_wait().leader()
        follower, spare = cluster.followers()
        for member in (leader, follower):
            cluster.slow_disk(member, DELAY_MS)
            self.expect(member, "log_sync")
            cluster.slow_disk(member, 0)

        follower.relay.delay_s = DELAY_MS / 1000
        self.expect(follower, "forward", leader)
        self.expect(follower, "read_index", call=lambda: follower.client.get(b"k"))
        follower.relay.delay_s = 0

        spare.kill()  # from here on, each commit needs both others
        for member, slow in ((follower, leader), (leader, follower)):
            cluster.slow_disk(slow, DELAY_MS)
            self.expect(member, "peer_sync", slow)
            cluster.slow_disk(slow, 0)
        cluster.slow_disk(follower, 4 * DELAY_MS)
        self.expect(leader, "peer_sync", follower, lambda: leader.client.put(
            b"k", b"abandoned before the sync ends", timeout=2 * DELAY_MS / 1000))
        cluster.slow_disk(follower, 0)
        leader.client.put(b"k", b"the disk has caught up")

        follower.relay.delay_s = DELAY_MS / 1000
        self.expect(leader, "quorum", follower)
        return leader, follower
