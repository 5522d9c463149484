#!/usr/bin/env tests/tools/python
"""OIDC key rotation as clients and operators see it: keys from a command that asks a mock
provider on loopback, sources that fail, and locks that outlive their key."""

import contextlib
import http.server
import json
import os
import subprocess
import threading
import time
import unittest

from tests.harness import kvctl, provider, report
from tests.harness.api import Api
from tests.harness.client import Failed
from tests.harness.cluster import SERVER, Cluster, environment, eventually, is_kvd
from tests.harness.rest import Rest, b64

STAGE = 2
NEEDS = ["servers"]

GAP_SECONDS = 2  # between two runs of a keys_command


class MockProvider(http.server.ThreadingHTTPServer):
    """Serves a key set on loopback, or status 503 while keys is None."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            keys = self.server.keys
            self.server.paths.append(self.path)
            self.server.responds.wait()
            with contextlib.suppress(ConnectionError):  # the member may have killed the command
                self.send_response(503 if keys is None else 200)
                self.end_headers()
                self.wfile.write(json.dumps({"keys": keys}).encode())

        def log_message(self, *_):
            pass

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.url = "http://127.0.0.1:%d" % self.server_port
        self.keys = None
        self.paths = []
        self.responds = threading.Event()
        self.responds.set()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def publish(self, *keys):
        self.keys = [key.jwk() for key in keys]

    def close(self):
        self.responds.set()
        self.shutdown()
        self.server_close()


def token(key, issuer, header=None, **claims):
    return provider.token(key, dict(claims, iss=issuer, aud="kvd", sub="app"), **(header or {}))


@unittest.skipUnless(is_kvd(), "etcd has no external token issuers")
class KeyRotation(unittest.TestCase):
    """Issuer "dex" has a command; "a" and "b" have files. All begin with the key self.old."""

    def setUp(self):
        self.mock = MockProvider()
        self.addCleanup(self.mock.close)
        self.cluster = Cluster("key-rotation", size=1)
        self.addCleanup(self.cluster.close)
        self.member = self.cluster.members[0]
        self.old, self.new = (provider.Key(self.cluster.folder, name, "EdDSA")
                              for name in ("old", "new"))
        self.mock.publish(self.old)
        for name in ("a.json", "b.json"):
            provider.publish(self.path(name), self.old)
        self.command = "curl -fsS --noproxy 127.0.0.1 %s/keys" % self.mock.url
        self.configure()
        self.cluster.extra = {"--bcrypt-cost": "4", "--token-issuers": self.path("issuers.yml")}
        self.cluster.start_and_wait()
        for words in ("user add root:root", "user grant-role root root", "role add app",
                      "role grant-permission app readwrite /app/ --prefix",
                      "user add app --no-password", "user grant-role app app", "auth enable"):
            kvctl.must([self.member], *words.split())
        self.assertEqual(self.status(self.old, "dex"), 200)

    def path(self, name):
        return os.path.join(self.cluster.folder, name)

    def write(self, name, text):
        with open(self.path("written"), "w", encoding="utf-8") as file:
            file.write(text)
        os.rename(self.path("written"), self.path(name))

    def configure(self, a_keys="a.json"):
        sources = {"dex": {"keys_command": self.command}, "a": {"keys": a_keys},
                   "b": {"keys": "b.json"}}
        self.write("issuers.yml", json.dumps([dict(source, issuer=name, audience="kvd", user="sub")
                                              for name, source in sources.items()]))

    def read_with(self, text):
        with Rest(self.member, timeout=60) as rest:
            rest.headers["Authorization"] = "bearer " + text
            return rest.call("kv/range", {"key": b64("/app/x")})[0]

    def status(self, key, issuer, header=None):
        return self.read_with(token(key, issuer, header))

    def wait_failing(self, count):
        eventually("%d failing" % count, lambda: "\nkvd_token_issuers_failing %d\n" % count
                   in self.member.page("/metrics"))

    def doctor(self, *login):
        return kvctl.run([self.member], "doctor", *(login or ("--user", "root:root"))).stdout

    def check_config(self):
        return subprocess.run(
            [SERVER, "--check-config", "--token-issuers", self.path("issuers.yml")], timeout=60,
            capture_output=True, text=True, env=environment(), check=False)

    def restart(self):
        self.member.terminate()
        self.cluster.start(self.member)
        eventually("it serves", lambda: self.status(self.old, "a") == 200)

    def test_the_first_token_of_a_new_key_is_accepted(self):
        cached = token(self.old, "dex")
        self.assertEqual(self.read_with(cached), 200)
        self.mock.publish(self.new)
        self.assertEqual(self.status(self.new, "dex"), 200)
        self.assertEqual(self.read_with(cached), 401)

        self.mock.publish(self.old)
        with Api(self.member.endpoint) as api:
            watch = api.stream("etcdserverpb.Watch/Watch", [("token", token(self.old, "dex"))])
            watch.send(create_request={"key": b"/app/x"})
            reply = watch.read(60)
            self.assertEqual((reply.created, reply.cancel_reason), (True, ""))

    def test_unknown_keys_share_one_request_to_the_configured_source(self):
        elsewhere = self.mock.url + "/named-by-the-token"
        tokens = [token(self.new, "dex", {"kid": "%s/%d" % (elsewhere, number), "jku": elsewhere,
                                          "x5u": elsewhere, "jwk": self.new.jwk()})
                  for number in range(5)]
        before, began = len(self.mock.paths), time.monotonic()
        with Api(self.member.endpoint, timeout=60) as api:
            calls = [api.begin("etcdserverpb.KV/Range", [("token", text)], key=b"/app/x")
                     for text in tokens * 20]
            for call in calls:
                with self.assertRaisesRegex(Failed, r"\(kid\)"):
                    call.wait(60)
        starts = 1 + (time.monotonic() - began) / GAP_SECONDS
        self.assertLessEqual(len(self.mock.paths) - before, starts + 1, "one may predate the calls")
        self.assertEqual(set(self.mock.paths), {"/keys"})

    def test_a_provider_that_hangs_delays_only_unknown_keys(self):
        before = len(self.mock.paths)
        self.mock.responds.clear()
        with Api(self.member.endpoint, timeout=60) as api:
            call = api.begin("etcdserverpb.KV/Range", [("token", token(self.new, "dex"))],
                             key=b"/app/x")
            eventually("the provider is asked", lambda: len(self.mock.paths) > before)
            self.assertEqual(self.status(self.old, "dex"), 200)
            provider.publish(self.path("a.json"), self.new)
            eventually("files are reloaded", lambda: self.status(self.new, "a") == 200)
            self.member.terminate()
            self.assertEqual(self.member.process.returncode, 0)
            with self.assertRaises(Failed):
                call.wait(60)

    def test_an_outage_of_the_provider_is_visible_and_retryable(self):
        self.mock.keys = None
        self.assertEqual(self.status(self.new, "dex"), 503)
        self.assertEqual(self.status(self.old, "dex"), 200)
        self.wait_failing(1)
        self.assertRegex(self.doctor(), "the keys of dex: keys_command failed .* 503")
        self.assertEqual(self.check_config().returncode, 2)

        self.restart()
        self.assertEqual(self.status(self.old, "dex"), 503)
        self.write("token", token(self.new, "dex"))
        put = kvctl.command([self.member], "--token-file", self.path("token"),
                            "--command-timeout", "60s", "put", "/app/x", "v")
        refused = self.refused()
        with subprocess.Popen(put, env=environment(), stdout=subprocess.PIPE) as writer:
            eventually("the put is refused", lambda: self.refused() > refused)
            self.mock.publish(self.new)
            self.assertEqual(writer.communicate(timeout=90)[0], b"OK\n")
        self.wait_failing(0)
        self.assertEqual(self.check_config().returncode, 0)

    def refused(self):
        return self.member.metric("kvd_auth_refused_total")

    def test_a_bad_key_file_affects_only_its_issuer(self):
        self.write("b.json", "<html>maintenance</html>")
        self.wait_failing(1)
        provider.publish(self.path("a.json"), self.new)
        eventually("the removed key is rejected", lambda: self.status(self.old, "a") == 401)
        self.assertEqual((self.status(self.new, "a"), self.status(self.old, "b")), (200, 200))
        eventually("it is logged", lambda: "token-issuers-failed" in self.member.log_text())
        self.assertRegex(self.doctor(), r"the keys of b: \S*b.json contains no signing key")
        self.write("token", token(self.new, "a"))
        self.assertRegex(self.doctor("--token-file", self.path("token")), r"the keys of b[^:]")
        self.assertEqual(self.member.log_text().count("token-issuers-failed"), 1)

        provider.publish(self.path("a.json"), self.old)
        self.restart()
        self.assertEqual(self.status(self.old, "b"), 503)
        provider.publish(self.path("b.json"), self.old)
        self.wait_failing(0)
        self.assertEqual(self.status(self.old, "b"), 200)

    def test_typos_in_the_issuers_file_lose_no_keys(self):
        self.command = "./missing"
        self.configure(a_keys="a.jsno")
        self.wait_failing(2)
        self.assertEqual((self.status(self.old, "dex"), self.status(self.old, "a")), (200, 200))

        self.write("issuers.yml", "- [")
        self.wait_failing(3)
        self.assertRegex(self.doctor(), "cannot load --token-issuers: .*invalid YAML")
        provider.publish(self.path("b.json"))
        eventually("an empty key set revokes", lambda: self.status(self.old, "b") == 401)

    def test_a_stream_ends_with_its_key_and_a_lock_continues_with_the_next(self):
        provider.publish(self.path("a.json"), self.old, self.new)
        groups = ["%036d" % number for number in range(240)]  # a token of 13 KB
        self.write("token", token(self.old, "a", groups=groups))
        lock = kvctl.command([self.member], "--token-file", self.path("token"), "lock",
                             "/app/lock", "--ttl", "15", "--", "sh", "-c", "echo held; cat")
        with Api(self.member.endpoint) as api, subprocess.Popen(
                lock, env=environment(), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            self.assertEqual(holder.stdout.readline(), b"held\n")
            old, new = ([("token", token(key, "a"))] for key in (self.old, self.new))
            held = api.call("etcdserverpb.KV/Range", old, key=b"/app/", range_end=b"/app0").kvs[0]
            stream = api.stream("etcdserverpb.Lease/LeaseKeepAlive", old)
            stream.send(ID=0)
            self.assertIsNotNone(stream.read(60))

            def wait_for_renewal():
                """Waits until the lease's remaining time has grown."""
                left = [0, 0]

                def has_grown():
                    left.append(api.call("etcdserverpb.Lease/LeaseTimeToLive", new,
                                         ID=held.lease).TTL)
                    return holder.poll() is not None or 0 < left[-2] < left[-1]
                eventually("the lease is renewed", has_grown, 60, 0.2)

            eventually("the new key is known", lambda: self.status(self.new, "a") == 200)
            wait_for_renewal()
            self.write("token", token(self.new, "a"))
            provider.publish(self.path("a.json"), self.new)
            eventually("the old key is rejected", lambda: self.status(self.old, "a") == 401)
            stream.send(ID=0)
            self.assertEqual(stream.wait_end(60).text, "etcdserver: invalid auth token")
            wait_for_renewal()
            holder.stdin.close()
            self.assertEqual(holder.wait(60), 0)


if __name__ == "__main__":
    report.main()
