#!/usr/bin/env tests/tools/python
"""kvctl doctor reports each fault that is injected into real members."""

import concurrent.futures
import glob
import http.server
import json
import re
import subprocess
import threading
import time
import unittest

import grpc

from tests.harness import api, kvctl, ports, report, timing
from tests.harness import secure  # before grpc is loaded
from tests.harness.cluster import Cluster, environment, eventually, reference_etcd
from tests.harness.managed import BREAKABLE, ManagedCluster

STAGE = 2
NEEDS = ["servers"]

FAKETIME = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
PROBE_SECONDS = 8
NOTE_BACKUP = 15  # proto/api/diagnosis.proto


def faked(seconds):
    return {"LD_PRELOAD": FAKETIME[0], "FAKETIME": "%+ds" % seconds,
            "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


class DoctorTest(unittest.TestCase):
    credentials = ()  # options that select the administrator's certificate

    def start(self, name, **more):
        """A running cluster from kvd init."""
        cluster = self.enterContext(ManagedCluster("doctor-" + name, **more))
        files = cluster.start_and_wait().members[0].credentials()
        self.credentials = ["--%s=%s" % (name, files[name]) for name in ("cacert", "cert", "key")]
        return cluster

    def manual(self, name, **more):
        """A cluster without TLS or authentication, not yet started."""
        return self.enterContext(Cluster("doctor-" + name, **more))

    def ask(self, endpoints, *options, **variables):
        """Its exit code and what it printed."""
        began = time.monotonic()
        done = subprocess.run(
            [kvctl.KVCTL, "--endpoints", ",".join(endpoints), *self.credentials, *options,
             "doctor"],
            capture_output=True, text=True, timeout=60, check=False,
            env=dict(environment(), **variables))
        timing.limit("kvctl doctor", time.monotonic() - began, PROBE_SECONDS)
        return done.returncode, done.stdout

    def finds(self, code, pattern, endpoints, *options, **variables):
        got, told = self.ask(endpoints, *options, **variables)
        self.assertRegex(told, "(?m)^.*" + pattern)
        self.assertEqual(got, code, told)

    def eventually_finds(self, pattern, endpoints):
        eventually(pattern, lambda: re.search(pattern, self.ask(endpoints)[1]))
        self.finds(1, pattern, endpoints)

    def eventually_warns(self, pattern, endpoints):
        """Until it exits with code 0, because the fault has ended."""
        def warns():
            code, told = self.ask(endpoints)
            assert code == 0, told
            return re.search("Warning: " + pattern, told)

        eventually(pattern, warns, pause=0.2)

    def finds_no_fault(self, endpoints, *options):
        code, told = self.ask(endpoints, *options, "-w", "json")
        self.assertEqual((code, json.loads(told)["findings"]), (0, []), told)


class Doctor(DoctorTest):
    def test_endpoints_that_are_not_servers(self):
        cluster = self.manual("ports", size=1).start_and_wait()
        member = cluster.members[0]
        self.finds_no_fault([member.endpoint])
        self.finds(2, "peer port.* Correct --endpoints",
                   ["127.0.0.1:%d" % member.peer_port])
        self.finds(2, "does not use TLS: use http://", ["https://" + member.endpoint])
        self.finds(2, "Connection refused", ["127.0.0.1:%d" % ports.take()])
        server = http.server.HTTPServer(("127.0.0.1", 0), Quiet)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.finds(1, "another program is listening on this port: BaseHTTP",
                   [member.endpoint, "127.0.0.1:%d" % server.server_port])
        server.shutdown()
        server.server_close()

    def test_tls(self):
        with secure.SecureCluster("doctor-tls", size=1) as cluster:
            member = cluster.start_and_wait().members[0]
            files = ("--cacert", cluster.pki + "/ca.crt", "--cert", cluster.pki + "/root.crt",
                     "--key", cluster.pki + "/root.key")
            url = "https://127.0.0.1:%d" % member.client_port
            self.finds_no_fault([url], *files)
            self.finds(2, "uses TLS: use https://", ["http://" + member.endpoint])
            self.finds(2, "unknown CA .* Check --cacert", [url])
            self.finds(2, "certificate .* expired at", [url], *files, **faked(4000 * 86400))
            self.finds(1, "peer port", [url, "https://127.0.0.1:%d" % member.peer_port],
                       *files)

    def test_login(self):
        cluster = self.manual("login", size=1).start_and_wait()
        for words in (("user", "add", "root:secret"), ("user", "grant-role", "root", "root"),
                      ("auth", "enable")):
            kvctl.must(cluster.members, *words)
        endpoints = [cluster.members[0].endpoint]
        self.finds(2, "denied access: .*user name is empty", endpoints)
        self.finds(2, "denied access: .*authentication failed", endpoints, "--user", "root:x")
        self.finds_no_fault(endpoints, "--user", "root:secret")

    def test_members_that_are_missing(self):
        cluster = self.start("missing")
        first, second, third = cluster.members
        cluster.wait_ready(first)  # after this read, it knows the client URLs of all
        third.pause()
        self.finds(1, "m3 cannot be reached: .* does not respond: it is suspended",
                   [first.endpoint])
        third.resume()
        self.eventually_warns(r"m3 (or its host was paused|was overloaded) (once|\d+ times)",
                              [first.endpoint])
        second.kill()
        third.kill()
        eventually("m1 has no leader", lambda: "no leader" in self.ask([first.endpoint])[1])
        self.finds(1, "m2 cannot be reached: .*Connection refused", [first.endpoint])
        cluster.start(second, third)
        cluster.wait_ready()
        self.finds(1, "m2 was killed, or its host failed, once", [first.endpoint])

    def test_a_member_that_is_down_is_found_with_fixed_endpoints(self):
        first, _, third = self.start("fixed").members
        endpoints = [first.endpoint, first.client_url]
        eventually("the members are connected", lambda: "be reached" not in self.ask(
            endpoints, "--fixed-endpoints")[1])
        third.pause()
        eventually("m1 notices", lambda: "be reached" in self.ask(
            endpoints, "--fixed-endpoints")[1], pause=0.2)
        third.kill()
        self.finds(1, "m3 cannot be reached by m1", endpoints, "--fixed-endpoints")

    def test_two_voters_are_a_warning(self):
        cluster = self.start("pair", size=2)
        endpoints = [cluster.members[0].endpoint]
        eventually("both have announced themselves",
                   lambda: "never joined" not in self.ask(endpoints)[1])
        self.finds_no_fault(endpoints)
        told = self.ask(endpoints)[1]
        self.assertIn("Warning: the cluster has two voters and tolerates no failure", told)
        self.assertNotIn("No problems found", told)

    def test_two_clusters(self):
        one = self.manual("one", size=1).start_and_wait().members[0]
        two = self.manual("two", size=1).start_and_wait().members[0]
        self.finds(1, "%s belongs to another cluster" % two.endpoint,
                   [one.endpoint, two.endpoint])

    def test_a_url_that_leads_to_another_member(self):
        cluster = self.manual("url")
        first, second, third = cluster.members
        cluster.start(first, third)
        second.start(dict(cluster.options_of(second), **{
            "--advertise-client-urls": first.client_url}))
        cluster.wait_ready()
        self.finds(1, "m2 advertises .*, but m1 responds", [third.endpoint])

    @unittest.skipUnless(FAKETIME, "needs the package libfaketime")
    def test_clocks(self):
        cluster = self.start("clocks")
        cluster.members[1].terminate()
        cluster.members[1].variables = faked(330)  # the measured offset is rounded down to minutes
        cluster.start_and_wait()
        cluster.wait_ready(cluster.members[0])  # after this read, it knows the client URLs of all
        endpoints = [cluster.members[0].endpoint]
        self.finds(1, "the clock of m2 is 5 min ahead of the others. Synchronize the clock",
                   endpoints)
        self.finds(1, "the clock of this machine is .* ahead of", endpoints, **faked(3600))

    def test_the_quota(self):
        cluster = self.start("quota", size=1, options={"--quota-backend-bytes": "3000000"})
        member = cluster.members[0]
        self.finds_no_fault([member.endpoint])
        for number in range(13):
            member.client.put(b"k%d" % number, b"x" * 200000)
        self.eventually_finds(r"the database of m1 uses \d+% of its quota", [member.endpoint])
        with self.assertRaises(Exception):
            while True:
                number += 1
                member.client.put(b"k%d" % number, b"x" * 200000)
        self.eventually_finds("m1 has raised the NOSPACE alarm: puts are refused",
                              [member.endpoint])

    def test_a_backup_is_recorded(self):
        member = self.manual("backup", size=1).start_and_wait().members[0]  # no automatic ones
        caller = api.Api(member.endpoint)
        self.addCleanup(caller.close)

        def kinds():
            return [note.kind for note in caller.call("kvd.v1.Diagnosis/Notes").notes]

        self.assertNotIn(NOTE_BACKUP, kinds())
        kvctl.must([member], "snapshot", "save", member.folder + "/backup.db")
        self.assertIn(NOTE_BACKUP, kinds())

    def test_a_check_without_permission_is_not_reported_as_passed(self):
        cluster = self.start("denied", size=1)
        user = cluster.login("app")
        self.assertIn("permission denied",
                      json.loads(user.kvctl("doctor", "-w", "json").stdout)["skipped"])
        done = user.kvctl("doctor")
        self.assertNotIn("No problems found", done.stdout)
        self.assertRegex(done.stderr, "cannot check .*permission denied")
        for subject in ("the members' keys", "all configuration releases"):
            self.assertEqual(done.stderr.count(subject), 1, done.stderr)

    def test_each_failed_request_is_a_problem(self):
        proxy = FailingProxy(self.manual("requests", size=1).start_and_wait().members[0])
        self.addCleanup(proxy.server.stop, None)
        self.finds_no_fault([proxy.endpoint], "--fixed-endpoints")
        methods = proxy.seen - {"/etcdserverpb.Cluster/MemberList"}
        self.assertGreaterEqual(len(methods), 7)
        for proxy.failing in sorted(methods):
            with self.subTest(proxy.failing):
                self.finds(1, "a request to m1 for .* failed: .*injected", [proxy.endpoint],
                           "--fixed-endpoints")

    def test_json(self):
        _, told = self.ask(["127.0.0.1:%d" % ports.take()], "-w", "json")
        self.assertEqual(json.loads(told)["findings"][0]["kind"], "endpoint-unusable")


class FailingProxy(grpc.GenericRpcHandler):
    """Forwards unary calls to a member, except those of one method."""

    def __init__(self, member):
        self.member = member
        self.seen = set()
        self.failing = None
        self.endpoint = "127.0.0.1:%d" % ports.take()
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [self])
        self.server.add_insecure_port(self.endpoint)
        self.server.start()

    def service(self, details):
        def forward(request, context):
            self.seen.add(details.method)
            if details.method == self.failing:
                context.abort(grpc.StatusCode.INTERNAL, "injected")
            return self.member.client.channel.unary_unary(details.method)(request)

        return grpc.unary_unary_rpc_method_handler(forward)


class Quiet(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass


class SlowDisk(DoctorTest):
    """A failpoint stalls the disk."""

    def test_a_stall_and_its_slow_request_are_reported(self):
        member = self.start("disk", size=1, server=BREAKABLE).members[0]
        member.arm("disk-sync=delay:900@1+")
        eventually("it is armed", lambda: "loaded the failpoints file" in member.log_text())
        before = member.metric("kvd_slow_requests_total")  # a busy machine causes its own
        self.assertGreater(self.put(member), 0.8)
        member.arm("")
        line = eventually("it is logged", lambda: self.slow_line(member))
        self.assertEqual(line["method"], "etcdserverpb.KV/Put")
        self.assertEqual(line["about"], "key=slow")
        self.assertGreater(line["disk_ms"], 700)
        self.assertGreaterEqual(line["took_ms"], line["log_ms"])
        self.assertEqual(member.metric("kvd_slow_requests_total"), before + 1)
        self.eventually_warns("m1's disk stalled .* in the last day", [member.endpoint])

    @staticmethod
    def put(member):
        began = time.monotonic()
        member.client.put(b"slow", b"x", timeout=30)
        return time.monotonic() - began

    @staticmethod
    def slow_line(member):
        for line in member.log_text().splitlines():
            if '"slow-request"' in line and "key=slow" in line:  # the setup can be slow too
                return json.loads(line)
        return None


class DoctorOfEtcd(DoctorTest):
    def test_it_reports_the_available_checks(self):
        with Cluster("doctor-etcd", size=1, server=reference_etcd()) as cluster:
            member = cluster.start_and_wait().members[0]
            done = kvctl.run([member], "doctor")
            self.assertEqual(done.returncode, 0, done.stdout)
            self.assertIn("m1 provides no health report", done.stderr)


if __name__ == "__main__":
    report.main()
