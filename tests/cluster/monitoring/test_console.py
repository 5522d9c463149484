#!/usr/bin/env tests/tools/python
"""How the console is served, and which calls a web page may make."""

import gzip
import unittest
import urllib.error
import urllib.request

from tests.harness import ports, report
from tests.harness.cluster import Cluster, is_kvd
from tests.harness.rest import Rest, b64

STAGE = 2
NEEDS = ["servers"]

KEY = {"key": b64("k"), "value": b64("v")}


def get(url, headers=()):
    with urllib.request.urlopen(urllib.request.Request(url, headers=dict(headers)),
                                timeout=5) as reply:
        return reply, reply.read()


def status_of(url, **options):
    try:
        return get(url, **options)[0].status
    except urllib.error.HTTPError as error:
        error.close()
        return error.code


@unittest.skipUnless(is_kvd(), "kvd's own")
class Console(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.pages = "http://127.0.0.1:%d" % ports.take()
        cls.cluster = Cluster("console", size=1, options={"--listen-metrics-urls": cls.pages})
        cls.addClassCleanup(cls.cluster.close)
        cls.member = cls.cluster.start_and_wait().members[0]
        cls.url = cls.member.client_url

    def test_it_is_served_completely_and_cached(self):
        for short in ("/", "/ui"):
            reply, body = get(self.url + short)
            self.assertEqual(reply.url, self.url + "/ui/")
        self.assertIn(b"main.mjs", gzip.decompress(body))
        for header, part in (("Content-Security-Policy", "default-src 'none'; script-src 'self'"),
                             ("X-Frame-Options", "DENY"), ("X-Content-Type-Options", "nosniff")):
            self.assertIn(part, reply.headers[header])
        known = {"If-None-Match": reply.headers["ETag"]}
        self.assertEqual(status_of(self.url + "/ui/", headers=known), 304)

    def test_a_page_of_the_same_origin_reads_and_no_other_does(self):
        host = self.url.replace("http://", "")
        with Rest(self.member) as rest:
            self.assertEqual(rest.call("kv/put", KEY)[0], 200)
            rest.headers["Origin"] = self.url
            self.assertEqual(rest.call("kv/range", {"key": KEY["key"]})[1]["count"], "1")
            changes = rest.call("kvd/history/changes", {"key": KEY["key"]})[1]["changes"]
            self.assertEqual(changes[0]["address"], "127.0.0.1")
        for origin, to, path in ((self.url, host, "kv/put"),
                                 ("http://example.com", host, "kv/range"),
                                 ("http://example.com", "example.com", "kv/range")):
            with self.subTest(origin=origin, path=path), Rest(self.member) as rest:
                rest.headers.update({"Origin": origin, "Host": to})
                self.assertEqual(rest.open(path, KEY).status, 403)

    def test_the_metrics_address_exposes_no_keys(self):
        self.assertEqual(status_of(self.pages + "/ui/"), 200)
        call = urllib.request.Request(self.pages + "/v3/kv/range", b"{}")
        call.add_header("Origin", self.pages)
        with self.assertRaises(urllib.error.HTTPError) as refused:
            urllib.request.urlopen(call, timeout=5)
        self.assertEqual(refused.exception.code, 404)
        refused.exception.close()

    def test_it_can_be_switched_off(self):
        with Cluster("console-off", size=1, options={"--console=false": None}) as cluster:
            member = cluster.start_and_wait().members[0]
            self.assertEqual(status_of(member.client_url + "/ui/"), 404)
            with Rest(member) as rest:
                rest.headers["Origin"] = member.client_url
                self.assertEqual(rest.open("kv/range", KEY).status, 403)


if __name__ == "__main__":
    report.main()
