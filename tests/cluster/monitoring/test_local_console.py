#!/usr/bin/env tests/tools/python
"""kvctl console without a browser: who gets in, what is forwarded, and how it fails over."""

import gzip
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import unittest

from tests.harness import ports, report
from tests.harness.app_cluster import AppCluster
from tests.harness.cluster import ROOT, eventually, is_kvd
from tests.harness.kvctl import KVCTL
from tests.harness.local_console import SECRET_HEADER, LocalConsole, limited_user
from tests.harness.relay import RelayedAppCluster
from tests.harness.rest import b64

STAGE = 2
NEEDS = ["servers", "released-93147cc2"]  # 0.6.0 does not tell the console who is calling

KEY = {"key": b64("/app/mode")}
FOREIGN = {"key": b64("/secret/b")}
READS = {"auth/status": {}, "auth/user/get": {"name": "alice"}, "auth/role/get": {"role": "alice"},
         "kv/range": KEY, "lease/timetolive": {"ID": 1}, "cluster/member/list": {},
         "maintenance/status": {}, "kvd/history/changes": KEY,
         "kvd/lock/list": {"prefix": b64("/app/")}, "kvd/lock/inspect": {"name": b64("/app/job")},
         "kvd/diagnosis/notes": {}, "kvd/diagnosis/report": {}, "kvctl/info": {}}
ROOT_READS = ("auth/user/list", "auth/role/list")


def watch(console, *keys):
    return console.request("POST", "/v3/watch", "\n".join(
        json.dumps({"create_request": {"key": b64(key)}}) for key in keys))


def result(stream):
    return json.loads(stream.readline())["result"]


@unittest.skipUnless(is_kvd(), "the console is kvd's")
class OneMember(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(
            AppCluster("local-console", size=1, options={"--bcrypt-cost": "4"}))
        cls.member = cls.cluster.start_and_wait().members[0]
        cls.member.client.put(b"/app/mode", b"fast")
        cls.member.client.put(b"/secret/b", b"hidden")
        cls.alice = limited_user(cls.cluster, "alice")

    def setUp(self):
        self.console = self.enterContext(LocalConsole(self.alice.environment))

    def test_the_page_is_served_without_the_secret_and_does_not_contain_it(self):
        with self.console.request("GET", "/ui/", headers={SECRET_HEADER: None}) as reply:
            self.assertEqual(gzip.decompress(reply.read()),
                             pathlib.Path(ROOT, "node/pages/ui/index.html").read_bytes())
            self.assertIn("frame-ancestors 'none'", reply.headers["Content-Security-Policy"])
            self.assertNotIn(self.console.secret, str(reply.headers))
        for method, path in (("GET", "/metrics"), ("OPTIONS", "/v3/kv/range")):
            with self.console.request(method, path) as reply:
                self.assertEqual(reply.status, 404)

    def test_every_call_of_the_page_is_forwarded(self):
        source = "".join(path.read_text() for path in pathlib.Path(ROOT, "node/pages/ui").iterdir())
        self.assertEqual(set(re.findall(r'\b(?:call|ask)\(\s*"(\w+/[\w/]+)"', source)),
                         {*READS, *ROOT_READS, "auth/authenticate", "kvctl/edit"})
        for path, body in READS.items():
            status, reply = self.console.call(path, body)
            self.assertEqual(status, 200, (path, reply))

    def test_it_reads_as_the_user_of_the_context(self):
        self.assertEqual(self.console.call("kvd/diagnosis/report")[1]["user"], "alice")
        self.assertEqual(self.console.call("kv/range", KEY)[1]["kvs"][0]["value"], b64("fast"))
        for path in ("kv/range", "kvd/history/changes"):
            status, reply = self.console.call(path, FOREIGN)
            self.assertEqual((status, reply["code"]), (403, 7))
        with watch(self.console, "/secret/b") as stream:
            self.assertIn("permission denied", result(stream)["cancel_reason"])

    def test_a_password_takes_precedence_over_the_certificate(self):
        self.cluster.kvctl("user", "add", "bob:word")
        with LocalConsole(self.alice.environment, "--user", "bob:word") as console:
            self.assertEqual(console.call("kvd/diagnosis/report")[1]["user"], "bob")
            self.assertEqual(console.call("kv/range", KEY)[0], 403)

    def test_even_root_can_only_read(self):
        tables = "".join(pathlib.Path(ROOT, name).read_text() for name in (
            "node/gateway/paths.def", "build/gen/node/gateway/own_paths.def"))
        others = set(re.findall(r'PATH\("([^"]+)"', tables)) - {*READS, *ROOT_READS, "watch"}
        self.assertLess({"kv/put", "kv/txn", "kvd/lock/acquire", "auth/authenticate"}, others)
        with LocalConsole(self.member.environment) as console:
            for path in ROOT_READS:
                self.assertEqual((console.call(path)[0], self.console.call(path)[0]), (200, 403))
            for path in (*others, "kvctl/edit"):
                status, text = console.call(path, KEY)
                self.assertEqual(status, 403, path)
                self.assertIn("read-only", str(text))
            self.assertEqual(console.call("kv/range", KEY)[1]["kvs"][0]["version"], "1")

    def test_every_call_needs_the_secret(self):
        secret = self.console.secret
        with LocalConsole(self.alice.environment) as other:
            wrong = (None, "", secret[:-1], secret[:-1] + "x", secret + "0", other.secret)
        for path in (*READS, "watch"):
            for origin in (None, self.console.client_url):
                for given in wrong:
                    with self.console.request("POST", "/v3/" + path, "{}",
                                              {SECRET_HEADER: given, "Origin": origin}) as reply:
                        self.assertEqual(reply.status, 401, (path, origin, given))

    def test_the_secret_does_not_carry_over_to_the_next_request(self):
        self.assertEqual(self.console.call("kv/range", KEY, {"Connection": None})[0], 200)
        connection = self.console.connections[-1]
        self.assertIsNotNone(connection.sock)
        connection.request("POST", "/v3/kv/range", json.dumps(KEY))
        with connection.getresponse() as reply:
            self.assertEqual(reply.status, 401)

    def test_the_host_must_be_loopback_on_any_port(self):
        for host in ("localhost", "localhost:9", "127.0.0.1:9", "127.0.0.2:9", "[::1]:9", "[::1]"):
            headers = {"Host": host, "Origin": "http://" + host}
            self.assertEqual(self.console.call("kv/range", KEY, headers)[0], 200, host)
        for host in (None, "", "site.test", "localhost.site.test:9", "127.0.0.1.site.test",
                     "localhost:site.test", "192.0.2.1:9", "x" * 300):
            self.assertEqual(self.console.call("kv/range", KEY, {"Host": host})[0], 403, host)
            with self.console.request("GET", "/ui/", headers={"Host": host}) as reply:
                self.assertEqual(reply.status, 403, host)

    def test_other_origins_are_refused(self):
        for origin in ("null", "http://site.test", "http://127.0.0.1:9", "http://127.0.0.1"):
            self.assertEqual(self.console.call("kv/range", KEY, {"Origin": origin})[0], 403)

    def test_it_listens_on_loopback_only(self):
        listeners = re.findall(r"(\w+):%04X 0+:0000 0A" % self.console.port,
                               pathlib.Path("/proc/net/tcp").read_text())
        self.assertEqual(listeners, ["%08X" % socket.htonl(socket.INADDR_LOOPBACK)])

    def test_idle_connections_displace_neither_a_watch_nor_a_new_call(self):
        with watch(self.console, "/app/idle") as stream:
            result(stream)
            for _ in range(100):
                self.enterContext(socket.create_connection(("127.0.0.1", self.console.port)))
            self.assertEqual(self.console.call("kv/range", KEY)[0], 200)
            self.member.client.put(b"/app/idle", b"")
            self.assertIn("events", result(stream))

    def test_a_late_reader_gets_every_event_and_a_closed_watch_ends(self):
        keys = ["/app/large/%03d" % n for n in range(300)]
        value = os.urandom(1 << 20)
        with watch(self.console, *keys) as stream:
            self.assertTrue(all(result(stream)["created"] for _ in keys))
            for key in keys[:20]:
                self.member.client.put(key.encode(), value)
            status, reply = self.console.call("kv/range", {"key": b64(keys[0])})
            self.assertEqual(status, 200, reply)
            events = [result(stream)["events"][0]["kv"] for _ in range(20)]
            self.assertCountEqual([kv["key"] for kv in events], map(b64, keys[:20]))
            self.assertTrue({kv["value"] for kv in events + reply["kvs"]} == {b64(value)})
        eventually("the member has no watcher",
                   lambda: self.member.metric("etcd_debugging_mvcc_watcher_total") == 0)

    def test_malformed_requests_get_an_error(self):
        for path, body in (("kv/range", "{"), ("kv/range", "{}"), ("watch", "{} [")):
            with self.console.request("POST", "/v3/" + path, body) as reply:
                self.assertEqual(reply.status, 400, body)

    def test_a_revoked_key_ends_the_access(self):
        user = limited_user(self.cluster, "leaver")
        with LocalConsole(user.environment) as console:
            self.cluster.kvctl("cert", "revoke", "leaver")
            status, reply = console.call("kv/range", KEY)
            self.assertEqual((status, reply["code"]), (401, 16), reply)
        done = user.kvctl("console", "--no-browser", check=False)
        self.assertEqual((done.returncode, done.stdout), (1, ""), done.stderr)

    def test_a_failed_start_prints_no_url(self):
        for options, code, text in (
                (("--port", str(self.console.port)), 1, "choose another --port"),
                (("--port", "65536"), 128, "--port"),
                (("--endpoints", "127.0.0.1:%d" % ports.take()), 2, "refused")):
            done = self.alice.kvctl("console", "--no-browser", *options, check=False)
            self.assertEqual((done.returncode, done.stdout), (code, ""), done.stderr)
            self.assertIn(text, done.stderr)

    def test_a_signal_ends_the_wait_for_a_silent_member(self):
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        silent.settimeout(30)
        with subprocess.Popen(
                [KVCTL, "console", "--endpoints", "127.0.0.1:%d" % silent.getsockname()[1],
                 "--dial-timeout", "60s", "--command-timeout", "60s"],
                env=self.cluster.new_user().environment) as process, silent.accept()[0]:
            process.terminate()
            self.assertEqual(process.wait(30), -signal.SIGTERM)

    def test_the_browser_gets_the_secret_in_a_private_file(self):
        opener = pathlib.Path(self.alice.dir, "xdg-open")
        record = pathlib.Path(self.alice.dir, "xdg-open.seen")
        opener.write_text('#!/bin/sh\n{ echo "$@"; env; } >"$0.new" && mv "$0.new" "$0.seen"\n')
        opener.chmod(0o700)
        environment = dict(self.alice.environment, HOME=self.alice.dir,
                           PATH=self.alice.dir + os.pathsep + os.environ["PATH"])
        for variables in ({"BROWSER": str(opener)}, {"DISPLAY": ":99"}):
            with LocalConsole(environment, **variables) as console:
                eventually("the browser has started", record.exists)
                seen = record.read_text()
                self.assertNotIn(console.secret, seen)
                self.assertNotIn("KVCTL_", seen)
                page = pathlib.Path(seen.splitlines()[0])
                self.assertEqual(page.stat().st_mode & 0o777, 0o600)
                self.assertIn(console.url, page.read_text())
            self.assertFalse(page.exists())
            record.unlink()
        with LocalConsole(environment, "--no-browser", DISPLAY=":99") as console:
            self.assertEqual(console.call("kv/range", KEY)[0], 200)
            self.assertEqual(list(opener.parent.glob("*.html")), [])

    def test_it_serves_although_the_browser_fails(self):
        for program in ("false", "/no/browser"):
            with LocalConsole(self.alice.environment, BROWSER=program,
                              HOME=self.alice.dir) as console:
                self.assertTrue(any("cannot open a browser" in line
                                    for line in console.process.stderr))
                self.assertEqual(console.call("kv/range", KEY)[0], 200)


@unittest.skipUnless(is_kvd(), "the console is kvd's")
class Failures(unittest.TestCase):
    def test_it_follows_the_quorum_and_reports_health_without_one(self):
        cluster = self.enterContext(RelayedAppCluster("local-console-failures")).start_and_wait()
        first, second = cluster.followers()
        members = {one.name: one for one in (first, second, cluster.leader())}
        endpoints = ",".join(one.client_url for one in members.values())
        console = self.enterContext(
            LocalConsole(cluster.app.environment, "--context", "app", "--endpoints", endpoints))

        def serving():
            eventually("a read succeeds", lambda: console.call("kv/range", KEY)[0] == 200)
            return members[console.call("kvd/diagnosis/report")[1]["name"]]

        def shows_no_leader(one):
            replies = [one.call(path) for path in ("maintenance/status", "cluster/member/list",
                                                   "kvd/diagnosis/report", "kvd/diagnosis/notes")]
            return all(status == 200 for status, _ in replies) and "leader" not in replies[0][1]

        first.isolate()
        self.assertIsNot(serving(), first)
        first.relay.cut = False
        cluster.wait_ready()

        killed = [serving()]
        with watch(console, "/app/mode") as stream:
            result(stream)
            killed[0].kill()
            self.assertEqual(json.loads(stream.read())["error"]["code"], 14)
        killed.append(serving())
        killed[1].kill()
        eventually("it shows the loss of the quorum", lambda: shows_no_leader(console))
        with LocalConsole(cluster.app.environment, "--command-timeout", "3s") as late:
            self.assertEqual(late.call("kv/range", KEY)[0], 503)
            self.assertTrue(shows_no_leader(late))

        cluster.running()[0].kill()
        self.assertEqual(console.call("maintenance/status")[0], 503)
        cluster.start(*killed)
        self.assertIn(serving(), killed)


@unittest.skipUnless(os.environ.get("RELEASED"), "needs a build of the last release")
class LastRelease(unittest.TestCase):
    def test_the_user_is_known(self):
        server = os.path.join(os.environ["RELEASED"], "build", "kvd")
        with AppCluster("local-console-released", size=1, server=server) as cluster, \
                LocalConsole(cluster.start_and_wait().app.environment) as console:
            self.assertEqual(console.call("kvd/diagnosis/report")[1]["user"], "app")


if __name__ == "__main__":
    report.main()
