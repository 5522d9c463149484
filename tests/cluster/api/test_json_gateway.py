#!/usr/bin/env tests/tools/python
"""The JSON gateway over real connections: request framing, authorization, and clients that are slow
or disconnect. tests/interop compares its responses with etcd's."""

import json
import re
import socket
import unittest

from tests.harness import report
from tests.harness.cluster import Cluster, eventually, is_kvd
from tests.harness.rest import Rest, b64

STAGE = 1
NEEDS = ["servers"]

MIB = 1 << 20
LARGE = 1536 * 1024  # --max-request-bytes
KEY = {"key": b64("k")}
REQUEST = "POST /v3/kv/range HTTP/%s\r\n%s\r\n%s"
FENCE_HEADERS = ("kvd-fence", "KVD-Fence", "Grpc-Metadata-Kvd-Fence")
SLOW_BYTES = 24 * MIB  # more than the socket buffers hold


def raw(member, text):
    """Sends the text and returns the whole response."""
    with socket.create_connection(("127.0.0.1", member.client_port), timeout=10) as client:
        client.sendall(text.encode())
        return b"".join(iter(lambda: client.recv(65536), b"")).decode()


@unittest.skipUnless(is_kvd(), "kvd's own promises")
class JsonGateway(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("json-gateway", size=1, options={"--max-response-bytes": "16MiB"})
        cls.addClassCleanup(cls.cluster.close)
        cls.member = cls.cluster.start_and_wait().members[0]

    def setUp(self):
        self.rest = Rest(self.member)
        self.addCleanup(self.rest.connection.close)

    def put(self, size, key="large"):
        return self.rest.call("kv/put", {"key": b64(key), "value": b64(bytes(size))})

    def test_a_body_may_be_chunked_or_follow_expect_continue(self):
        body = json.dumps(KEY)
        half = "%x\r\n%s\r\n" % (5, body[:5])
        rest = "%x\r\n%s\r\n0\r\n\r\n" % (len(body) - 5, body[5:])
        close = "Connection: close\r\n"
        length = "Content-Length: %d\r\n" % len(body)
        for answer in (
                raw(self.member, REQUEST % ("1.1", close + "Transfer-Encoding: chunked\r\n",
                                            half + rest)),
                raw(self.member, REQUEST % ("1.0", length, body)),
                raw(self.member, REQUEST % ("1.1", close + length + "Expect: 100-continue\r\n",
                                            body))):
            self.assertIn(" 200 OK\r\n", answer)
            self.assertTrue(json.loads(answer.split("\r\n\r\n")[-1])["header"])
        self.assertIn("100 Continue", answer)

    def test_values_are_as_large_as_those_of_grpc(self):
        self.assertEqual(self.put(LARGE - 100)[0], 200)
        status, reply = self.rest.call("kv/range", {"key": b64("large")})
        self.assertEqual((status, reply["kvs"][0]["value"]), (200, b64(bytes(LARGE - 100))))
        status, reply = self.put(LARGE + 100)
        self.assertEqual((status, reply["error"]), (400, "etcdserver: request is too large"))
        self.assertEqual(self.rest.open("kv/put", "x" * 4 * MIB).status, 413)

    def test_requests_past_a_limit_get_the_documented_status(self):
        def transactions(levels):
            return '{"success":[{"request_txn":' * (levels - 1) + "{}" + "}]}" * (levels - 1)

        for levels, status in ((65, 200), (66, 500), (130, 500), (131, 400)):
            self.assertEqual(self.rest.call("kv/txn", transactions(levels))[0], status, levels)
        self.assertEqual(self.rest.call("kv/txn", {"compare": [{}] * 65536})[0], 400)
        self.assertEqual(self.put(LARGE + 512 * 1024 + 100)[0], 429)
        self.assertIn(" 431 ", raw(self.member, REQUEST % ("1.1", "X: " + "x" * 17000, "\r\n")))
        self.assertIn(" 414 ", raw(self.member, "POST /%s HTTP/1.1\r\n\r\n" % ("x" * 2048)))

    def test_a_reply_that_is_too_large_is_not_built(self):
        def peak_bytes():
            with open("/proc/%d/status" % self.member.process.pid, encoding="ascii") as status:
                return int(re.search(r"VmHWM:\s*(\d+)", status.read()).group(1)) * 1024

        self.assertEqual(self.put(MIB, "often")[0], 200)
        before = peak_bytes()
        status, reply = self.rest.call(
            "kv/txn", {"success": [{"request_range": {"key": b64("often")}}] * 128})
        self.assertEqual((status, reply["code"]), (429, 8))
        self.assertIn("with limit", reply["message"])
        self.assertLess(peak_bytes() - before, 16 * MIB)

    def test_waiting_calls_are_cancelled_on_disconnect(self):
        with Rest(self.member) as first, Rest(self.member) as gone:
            held = first.call("lock/lock", {"name": b64("l")})[1]["key"]
            gone.connection.request("POST", "/v3/lock/lock", json.dumps({"name": b64("l")}))
            gone.connection.sock.sendall(b"GET /health HTTP/1.1\r\n\r\n")  # not read yet
            places = {"key": b64("l/"), "range_end": b64("l0"), "count_only": True}
            eventually("the other one waits",
                       lambda: self.rest.call("kv/range", places)[1]["count"] == "2")
            gone.connection.close()
            eventually("it has gone",
                       lambda: self.rest.call("kv/range", places)[1]["count"] == "1")
            self.assertEqual(first.call("lock/unlock", {"key": held})[0], 200)
        with Rest(self.member) as watcher:
            watcher.open("watch", {"create_request": KEY}).readline()
            self.assertEqual(self.member.metric("etcd_debugging_mvcc_watcher_total"), 1)
        eventually("no watcher is left",
                   lambda: self.member.metric("etcd_debugging_mvcc_watcher_total") == 0)

    def test_a_slow_reader_gets_everything_with_bounded_memory(self):
        with Rest(self.member) as watcher:
            reply = watcher.open("watch", {"create_request": {"key": b64("slow")}})
            reply.readline()
            before = self.member.resident_kib()
            for _ in range(SLOW_BYTES // MIB):
                self.put(MIB, "slow")
            self.assertLess(self.member.resident_kib() - before, 64 * 1024)
            told = 0
            while told < SLOW_BYTES // MIB:
                told += len(json.loads(reply.readline())["result"].get("events", ()))

    def test_a_large_watch_response_is_one_chunk(self):
        for number in range(4):
            self.put(MIB, "wide/%d" % number)
        keys = {"key": b64("wide/"), "range_end": b64("wide0")}
        with Rest(self.member) as watcher:
            chunks = watcher.open("watch", {"create_request": dict(keys, prev_kv=True)}).fp

            def read_chunk():
                message = json.loads(chunks.read(int(chunks.readline(), 16)))
                self.assertEqual(chunks.readline(), b"\r\n")
                return message["result"]

            self.assertTrue(read_chunk()["created"])
            self.rest.call("kv/deleterange", keys)
            values = [event["prev_kv"]["value"] for event in read_chunk()["events"]]
            self.assertTrue(values == [b64(bytes(MIB))] * 4)

    def post(self, path, body, *headers):
        """Status and reply of a request with exactly these header lines."""
        body = json.dumps(body)
        lines = ["POST /v3/%s HTTP/1.0" % path, "Content-Length: %d" % len(body), *headers]
        head, _, reply = raw(self.member, "\r\n".join(lines + ["", body])).partition("\r\n\r\n")
        return int(head.split()[1]), json.loads(reply)

    def acquire(self, name):
        """The lock's key and its fencing token."""
        key = self.rest.call("lock/lock", {"name": b64(name)})[1]["key"]
        return key, int(self.rest.call("kv/range", {"key": key})[1]["kvs"][0]["create_revision"])

    def test_a_fence_header_guards_every_write(self):
        put = {"key": b64("fenced"), "value": b64("v")}
        writes = (("kv/deleterange", {"key": put["key"]}), ("kv/put", put),
                  ("kv/txn", {"success": [{"request_put": put}]}))
        for name in FENCE_HEADERS:
            key, token = self.acquire("guard")
            header = "%s: guard:%d " % (name, token)
            for path, body in writes:
                self.assertEqual(self.post(path, body, header)[0], 200, (name, path))
            revision = self.rest.call("lock/unlock", {"key": key})[1]["header"]["revision"]
            for path, body in writes:
                status, reply = self.post(path, body, header)
                self.assertEqual((status, reply.get("code")), (400, 9), (name, path))
            self.assertEqual(self.rest.call("kv/range", KEY)[1]["header"]["revision"], revision)

    def test_an_empty_malformed_or_repeated_fence_header_is_rejected(self):
        good = "twice:%d" % self.acquire("twice")[1]
        cases = [["%s:%s" % (name, value)] for name in FENCE_HEADERS for value in ("", " ", " x")]
        cases += [["%s: %s" % (first, value), "%s: %s" % (second, good)]
                  for first in FENCE_HEADERS for second in FENCE_HEADERS for value in (good, "")]
        for headers in cases:
            status, reply = self.post("kv/put", {"key": b64("unwritten")}, *headers)
            self.assertEqual(status, 400, headers)
            self.assertIn("kvd-fence must be given once", reply["message"], headers)

    def test_a_fence_on_a_call_that_cannot_be_fenced_is_rejected(self):
        lease = {"ID": self.rest.call("lease/grant", {"TTL": 600})[1]["ID"]}
        fence = {"name": b64("lost"), "token": 1}
        nested = {"success": [{"request_put": {"key": b64("unwritten")}, "fence": fence}]}
        cases = [("lease/revoke", lease, name + ": lost:1") for name in FENCE_HEADERS]
        cases += [("lease/revoke", dict(lease, fence=fence)), ("kv/txn", nested)]
        for case in cases:
            status, reply = self.post(*case)
            self.assertEqual(status, 400, case)
            self.assertIn("can be fenced", reply["message"])
        self.assertEqual(self.rest.call("lease/revoke", lease)[0], 200)

    def test_other_metadata_is_honoured_with_and_without_the_prefix(self):
        with Cluster("json-gateway-no-leader", size=3) as cluster:
            self.member = cluster.start_and_wait().members[0]
            for other in cluster.members[1:]:
                other.kill()
            read = dict(KEY, serializable=True)
            for prefix in ("", "Grpc-Metadata-"):
                eventually("it requires a leader", lambda prefix=prefix: self.post(
                    "kv/range", read, prefix + "hasleader: true")[0] == 503)
                self.assertIn("malformed grpc-timeout", self.post(
                    "kv/range", read, prefix + "grpc-timeout: soon")[1]["message"])
            self.assertEqual(self.post("kv/range", read)[0], 200)

    def test_a_web_page_makes_no_calls(self):
        self.rest.headers["Origin"] = "http://example.com"
        self.assertEqual(self.rest.open("kv/put", KEY).status, 403)


@unittest.skipUnless(is_kvd(), "kvd's own promises")
class Settings(unittest.TestCase):
    def test_the_auth_token_identifies_the_caller(self):
        with Cluster("json-gateway-auth", size=1, options={"--bcrypt-cost": "4"}) as cluster, \
                Rest(cluster.start_and_wait().members[0]) as rest:
            root = {"name": "root", "password": "secret"}
            for path, body in (("auth/user/add", root), ("auth/role/add", root),
                               ("auth/user/grant", {"user": "root", "role": "root"}),
                               ("auth/enable", {})):
                self.assertEqual(rest.call(path, body)[0], 200)
            status, reply = rest.call("kv/range", KEY)
            self.assertEqual((status, reply["error"]), (400, "etcdserver: user name is empty"))
            token = rest.call("auth/authenticate", root)[1]["token"]
            for value in (token, "Bearer " + token):
                rest.headers["Authorization"] = value
                self.assertEqual(rest.call("kv/range", KEY)[0], 200)
            rest.headers["Authorization"] = "wrong"
            self.assertEqual(rest.call("kv/range", KEY)[0], 401)

    def test_it_can_be_switched_off(self):
        with Cluster("json-gateway-off", size=1,
                     options={"--enable-grpc-gateway=false": None}) as cluster, \
                Rest(cluster.start_and_wait().members[0]) as rest:
            self.assertEqual(rest.open("kv/range", KEY).status, 404)


if __name__ == "__main__":
    report.main()
