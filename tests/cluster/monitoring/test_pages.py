#!/usr/bin/env tests/tools/python
"""The pages on the client port, as probes, Prometheus and curl ask for them."""

import base64
import json
import socket
import subprocess
import time
import unittest
import urllib.error
import urllib.request

from tests.harness import ports, report
from tests.harness.client import Client, Failed
from tests.harness.cluster import Cluster, eventually, is_kvd
from tests.harness.observe import fetch

STAGE = 2
NEEDS = ["servers"]

METRICS = (
    "etcd_server_has_leader", "etcd_server_is_leader", "etcd_mvcc_db_total_size_in_bytes",
    "etcd_server_proposals_committed_total", "process_resident_memory_bytes",
    "grpc_server_handled_total",
)


def over_http2(url, *more, stdin=""):
    """Status and text, as clients get them that know HTTP/2."""
    told = subprocess.run(["curl", "-s", "-m", "10", "--http2-prior-knowledge", "-w",
                           " %{http_version} %{http_code}", url, *more],
                          input=stdin, capture_output=True, text=True, timeout=20,
                          check=False).stdout
    text, version, status = told.rsplit(" ", 2)
    assert version == "2", told
    return int(status), text


class Pages(unittest.TestCase):
    def test_health_and_readiness_follow_the_majority(self):
        with Cluster("pages-health") as cluster:
            cluster.start_and_wait()
            member = cluster.followers()[0]
            status, text = fetch(member, "/health")
            self.assertEqual((status, json.loads(text)["health"]), (200, "true"))
            if is_kvd():
                self.assertEqual(fetch(member, "/livez")[0], 200)
                self.assertEqual(fetch(member, "/readyz?verbose")[0], 200)
            others = [one for one in cluster.members if one is not member]
            for one in others:
                one.kill()
            eventually("the member says that it is not healthy",
                       lambda: fetch(member, "/health", 15)[0] == 503)
            if is_kvd():
                self.assertEqual(fetch(member, "/readyz", 15)[0], 503)
                self.assertEqual(fetch(member, "/livez")[0], 200)
            cluster.start(*others)
            cluster.wait_ready()
            eventually("the member is healthy again",
                       lambda: fetch(member, "/health")[0] == 200)

    @unittest.skipUnless(is_kvd(), "etcd has them over TLS alone")
    def test_pages_and_calls_in_json_come_over_http_2_too(self):
        with Cluster("pages-http2") as cluster:
            member = cluster.members[0]
            cluster.start(member)  # alone, it answers no calls yet
            url = member.client_url
            eventually("it says that it is not ready",
                       lambda: over_http2(url + "/readyz")[0] == 503)
            self.assertEqual(over_http2(url + "/livez")[0], 200)
            cluster.start(*cluster.members[1:])
            cluster.wait_ready()
            self.assertEqual(over_http2(url + "/readyz")[0], 200)
            status, text = over_http2(url + "/metrics")
            self.assertEqual(status, 200)
            self.assertIn("\netcd_server_has_leader 1\n", text)
            value = base64.b64encode(b"x" * 300000).decode()
            put = json.dumps({"key": "YQ==", "value": value})
            self.assertEqual(over_http2(url + "/v3/kv/put", "-d", "@-", stdin=put)[0], 200)
            status, text = over_http2(url + "/v3/kv/range", "-d", '{"key":"YQ=="}')
            self.assertEqual(json.loads(text)["kvs"][0]["value"], value)
            self.assertEqual(over_http2(url + "/nowhere")[0], 404)

    @unittest.skipUnless(is_kvd(), "etcd has no such limit")
    def test_an_address_for_pages_has_nothing_else(self):
        port = ports.take()
        url = "http://127.0.0.1:%d" % port
        with Cluster("pages-alone", size=1, options={"--listen-metrics-urls": url}) as cluster:
            cluster.start_and_wait()
            for path in ("/metrics", "/health", "/readyz"):
                with urllib.request.urlopen(url + path, timeout=5) as reply:
                    self.assertEqual(reply.status, 200)
            with self.assertRaises(urllib.error.HTTPError) as refused:
                urllib.request.urlopen(url + "/v3/kv/range", b'{"key":"YQ=="}', timeout=5)
            self.assertIn(refused.exception.code, (404, 405, 413))
            with Client("127.0.0.1:%d" % port) as client, self.assertRaises(Failed):
                client.get(b"key")

    def test_metrics_and_version(self):
        with Cluster("pages-metrics", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            member.client.put(b"key", b"value")
            status, text = fetch(member, "/metrics")
            self.assertEqual(status, 200)
            samples = dict(line.rsplit(" ", 1) for line in text.splitlines()
                           if line and not line.startswith("#"))
            for name in METRICS:
                found = [key for key in samples if key.split("{")[0] == name]
                self.assertTrue(found, name)
            self.assertEqual(float(samples["etcd_server_has_leader"]), 1)
            self.assertGreater(float(samples["process_resident_memory_bytes"]), 1 << 20)
            puts = [float(value) for key, value in samples.items()
                    if key.startswith("grpc_server_handled_total") and '"Put"' in key
                    and '"OK"' in key]
            self.assertEqual(sum(puts), 1)
            version = json.loads(fetch(member, "/version")[1])
            self.assertRegex(version["etcdserver"], r"^\d+\.\d+\.\d+")
            self.assertEqual(fetch(member, "/no-such-page")[0], 404)

    @unittest.skipUnless(is_kvd(), "what etcd sends is its own matter")
    def test_pages_for_a_client_that_has_left_are_not_made(self):
        with Cluster("pages-left", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            member.pause()  # until the client has left
            with socket.create_connection(("127.0.0.1", member.client_port), 5) as client:
                client.sendall(b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n" * 1000)
            member.resume()
            time.sleep(0.5)
            samples = dict(line.rsplit(" ", 1) for line in member.page("/metrics").splitlines()
                           if not line.startswith("#"))
            sent = float(samples["etcd_network_client_grpc_sent_bytes_total"])
            self.assertLess(sent, 1 << 20)


if __name__ == "__main__":
    report.main()
