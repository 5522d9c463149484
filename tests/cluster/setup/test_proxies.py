#!/usr/bin/env tests/tools/python
"""The nginx configuration of docs/proxies.md, with a real nginx in front of three members."""

import http.client
import json
import os
import re
import socket
import ssl
import subprocess
import time
import unittest

from tests.harness import api, ports, report, secure
from tests.harness.cluster import ROOT, WRAPPER, Cluster, eventually
from tests.harness.rest import b64

STAGE = 2
NEEDS = ["servers"]

SECONDS = 60
# The default timeouts of 60 seconds are shortened, to show that the page overrides all of them.
SHORT_TIMEOUT = 1
MAIN = """daemon off;
master_process off;
pid nginx.pid;
events {}
http {
    access_log off;
    client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp;
    uwsgi_temp_path tmp; scgi_temp_path tmp;
    proxy_read_timeout %(short)d; grpc_read_timeout %(short)d; grpc_send_timeout %(short)d;
    client_body_timeout %(short)d;
%(page)s
}
"""


def documented_configuration(replacements):
    with open(os.path.join(ROOT, "docs", "proxies.md"), encoding="utf-8") as file:
        text = re.search(r"```nginx\n(.*?)```", file.read(), re.DOTALL).group(1)
    for old, new in replacements.items():
        assert old in text, old
        text = text.replace(old, new)
    assert "192.0.2." not in text, "the page has an address that the test does not replace"
    return MAIN % {"short": SHORT_TIMEOUT, "page": text}


class Nginx(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster("proxies")).start_and_wait()
        folder = cls.cluster.folder
        cls.pki = os.path.join(folder, "pki")
        cls.port = ports.take()
        secure.cert("init", cls.pki, "--members", "proxy")
        replacements = {"192.0.2.%d:2379" % number: member.endpoint
                        for number, member in enumerate(cls.cluster.members, 1)}
        replacements["192.0.2.10:2379"] = "127.0.0.1:%d" % cls.port
        replacements["/etc/nginx/kvd"] = os.path.join(cls.pki, "proxy")
        with open(os.path.join(folder, "nginx.conf"), "w", encoding="utf-8") as file:
            file.write(documented_configuration(replacements))
        program = subprocess.run([os.path.join(ROOT, "tests/tools/unpacked"), "nginx", "nginx"],
                                 check=True, text=True, stdout=subprocess.PIPE).stdout.strip()
        nginx = cls.enterClassContext(subprocess.Popen(
            WRAPPER + [program, "-e", "stderr", "-p", folder, "-c", "nginx.conf"]))
        cls.addClassCleanup(nginx.kill)
        eventually("nginx listens",
                   lambda: socket.create_connection(("127.0.0.1", cls.port)).close() is None)

    def request(self, method, path, body=None, **headers):
        trust = ssl.create_default_context(cafile=os.path.join(self.pki, "ca.crt"))
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=SECONDS,
                                                 context=trust)
        self.addCleanup(connection.close)
        connection.request(method, path, body and json.dumps(body), headers)
        return connection.getresponse()

    def grpc_client(self):
        return self.enterContext(
            secure.SecureClient("127.0.0.1:%d" % self.port, self.pki, None, SECONDS))

    def grpc_watch(self, key):
        method = api.methods["etcdserverpb.Watch/Watch"]
        stream = api.Stream(self.grpc_client().channel, method)
        self.addCleanup(stream.cancel)
        stream.send(create_request={"key": key})
        self.assertTrue(stream.read(SECONDS).created)
        return stream

    def test_idle_watches_stay_open_and_deliver_each_event(self):
        over_grpc = self.grpc_watch(b"watched")
        over_json = self.request("POST", "/v3/watch", {"create_request": {"key": b64("watched")}})
        self.assertTrue(json.loads(over_json.readline())["result"]["created"])
        time.sleep(2 * SHORT_TIMEOUT)
        self.cluster.wait_writable(self.cluster.members[0], b"watched")
        self.assertEqual(over_grpc.read(SECONDS).events[0].kv.value, b"yes")
        event = json.loads(over_json.readline())["result"]["events"][0]
        self.assertEqual(event["kv"]["value"], b64("yes"))

    def test_requests_close_to_the_size_limit_pass(self):
        value = b"x" * 1500000
        client = self.grpc_client()
        eventually("a write in gRPC succeeds", lambda: client.put(b"grpc", value))
        eventually("a write in JSON succeeds", lambda: self.request(
            "POST", "/v3/kv/put", {"key": b64("json"), "value": b64(value)}).status == 200)

    def test_the_console_may_read_and_other_sites_may_not(self):
        host = "kvd.example.com:8443"

        def status(path, origin):
            return self.request("POST", "/v3/" + path, {"key": b64("a"), "serializable": True},
                                Host=host, Origin=origin).status

        self.assertEqual(self.request("GET", "/ui").getheader("Location"), "ui/")
        self.assertEqual(self.request("GET", "/ui/main.mjs").status, 200)
        self.assertEqual(status("kv/range", "https://" + host), 200)
        self.assertEqual(status("kv/put", "https://" + host), 403)
        self.assertEqual(status("kv/range", "https://other.example.com"), 403)


if __name__ == "__main__":
    report.main()
