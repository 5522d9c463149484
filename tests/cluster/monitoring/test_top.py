#!/usr/bin/env tests/tools/python
"""Finding the cause of load on a shared cluster: kvctl top, kvctl du, trace IDs in the logs, and
diagnostics that keep the teams apart."""

import base64
import contextlib
import itertools
import json
import queue
import re
import subprocess
import threading
import time
import unittest

import grpc
from etcd3 import etcdrpc

from tests.harness import kvctl, report
from tests.harness.client import Client, Refused, op_put
from tests.harness.cluster import Cluster, eventually
from tests.harness.wire import message

STAGE = 2
NEEDS = ["servers"]

ROOT = ("--user", "root:pw")
TEAMS = ("a", "b")
TRACES = ("00-%032x-00f067aa0ba902b7-01" % number for number in itertools.count(1))


def add_users(members):
    for name in ("root",) + TEAMS:
        kvctl.must(members, "user", "add", name + ":pw")
        kvctl.must(members, "role", "add", name)
        kvctl.must(members, "user", "grant-role", name, name)
    for name in TEAMS:
        kvctl.must(members, "role", "grant-permission", name, "readwrite", "/%s/" % name,
                   "--prefix")
    kvctl.must(members, "auth", "enable")


def rows(table):
    return {row.get("name", "(other)" if row.get("other") else ""): row for row in table}


def events(member, name):
    lines = [json.loads(line) for line in member.log_text().splitlines() if line.endswith("}")]
    return [line for line in lines if line["event"] == name]


def post(member, path, body, *options):
    """Calls the JSON gateway."""
    return subprocess.run(
        ["curl", "--silent", "--data-binary", "@-", *options, member.client_url + "/v3/" + path],
        input=json.dumps(body), capture_output=True, text=True, timeout=60, check=True).stdout


def b64(key):
    return base64.b64encode(key).decode()


@contextlib.contextmanager
def repeating(action):
    stop = threading.Event()

    def run():
        while not stop.wait(0.005):
            action()

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


class Shared(unittest.TestCase):
    """Each test starts without keys, leases or watches."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster("top", options={"--bcrypt-cost": "4"}).__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.members = cls.cluster.start_and_wait().members
        add_users(cls.members)

    def client(self, user, number=0):
        client = Client(self.members[number].endpoint, timeout=60)
        self.addCleanup(client.close)
        client.sign_in(user, "pw")
        return client

    def tearDown(self):
        root = self.client("root")
        root.delete(b"\0", b"\0")
        root.compact(root.put(b"x", b""), physical=True)

    def top(self, *options, members=None):
        return json.loads(kvctl.must(members or self.members[:1], *ROOT, "top", "-w", "json",
                                     "--duration", "200ms", *options))

    def top_with(self, condition, *options):
        """A sample that satisfies the condition: a short one can miss a starved client."""
        def sample():
            top = self.top(*options)
            return top if condition(top) else None
        return eventually("the load is in a sample", sample, 60)

    def watch(self, client, keys):
        requests = queue.Queue()
        self.addCleanup(requests.put, None)
        for key in keys:
            requests.put(etcdrpc.WatchRequest(create_request=etcdrpc.WatchCreateRequest(key=key)))
        stream = etcdrpc.WatchStub(client.channel).Watch(iter(requests.get, None),
                                                         metadata=client.metadata)
        self.addCleanup(stream.cancel)
        for _ in keys:
            self.assertFalse(next(stream).canceled)

    def lease(self, client, *keys):
        lease = client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(TTL=3600)).ID
        for key in keys:
            client.call("KV/Put", etcdrpc.PutRequest(key=key, lease=lease))
        return lease

    def revoke(self, *leases):
        root = self.client("root")
        for lease in leases:
            root.call("Lease/LeaseRevoke", etcdrpc.LeaseRevokeRequest(ID=lease))

    def test_traffic_on_any_member_is_attributed_to_its_user_address_and_prefix(self):
        writer, reader = self.client("a", 1), self.client("b", 2)
        reader.txn(success=[op_put(b"/b/r/%d" % i, b"v" * 100) for i in range(10)])
        size = etcdrpc.PutRequest(key=b"/a/w/k", value=b"v" * 1000).ByteSize()

        with repeating(lambda: (writer.put(b"/a/w/k", b"v" * 1000), reader.prefix(b"/b/r/"))):
            top = self.top_with(lambda top: [row["requests"] > 2 for row in top["users"]
                                             if row.get("name") in TEAMS] == [True, True])
            below = self.top_with(lambda top: top["users"], "/b/")

        a, b = (rows(top["users"])[name] for name in TEAMS)
        self.assertEqual(a["received_bytes"], a["requests"] * size)
        self.assertGreater(min(a["busy_ns"], b["busy_ns"]), 0)
        self.assertGreater(b["sent_bytes"], 1000 * b["requests"])
        self.assertEqual(rows(top["prefixes"])["/a/"], dict(a, name="/a/"))
        self.assertEqual(rows(top["members"])["m2"], dict(a, name="m2"))
        self.assertEqual(rows(top["addresses"])["127.0.0.1"]["requests"],
                         sum(row["requests"] for row in top["users"]))
        self.assertEqual((top["missing"], top["lower_bounds"]), ([], False))
        self.assertEqual((list(rows(below["users"])), list(rows(below["prefixes"]))),
                         (["b"], ["/b/r/"]))

    def test_a_small_but_expensive_request_has_busy_time(self):
        a = self.client("a", 1)
        for first in range(0, 1000, 125):
            a.txn(success=[op_put(b"/a/%d" % i, b"") for i in range(first, first + 125)])
        scans = [etcdrpc.RequestOp(request_range=etcdrpc.RangeRequest(
            key=b"/a/", range_end=b"/a0", limit=1, keys_only=True, sort_target="MOD"))] * 50

        for operations in (scans, scans + [op_put(b"/a/done", b"")]):
            with repeating(lambda ops=operations: a.txn(success=ops)):
                top = self.top_with(lambda top: any(row["requests"] > 1 for row in top["users"]),
                                    "/a/")

            # No machine visits a key in less than a nanosecond.
            self.assertGreater(top["users"][0]["busy_ns"], top["users"][0]["requests"] * 25000)

    def test_idle_watches_and_leases_are_counted_once(self):
        a, b = self.client("a", 1), self.client("b", 2)
        self.watch(a, [b"/a/%d/k" % i for i in range(2500)])
        self.watch(b, [b"/b/heavy/k"] * 200)
        self.addCleanup(self.revoke, self.lease(a),
                        *(self.lease(b, b"/b/%d" % i) for i in range(20)))

        top = self.top(members=self.members + self.members[1:2])
        deep = self.top("--depth", "2", "--sort", "watches", "--limit", "1")
        text = kvctl.must(self.members, *ROOT, "top", "--duration", "1ms", "--sort", "leases")

        self.assertEqual([(row.get("name"), row["watches"], row["leases"]) for row in top["users"]],
                         [("a", 2500, 1), ("b", 200, 20)])
        self.assertEqual(rows(top["prefixes"])["/b/"]["leases"], 20)
        self.assertEqual([(name, row["watches"]) for name, row in rows(deep["prefixes"]).items()],
                         [("/b/heavy/", 200), ("(other)", 2500)])
        self.assertTrue(deep["lower_bounds"])
        self.assertRegex(text, r"\nUSER .* WATCHES +LEASES\nb .* 200 +20\n")

    def test_a_reader_that_stalls_has_unread_bytes(self):
        self.client("b").put(b"/b/large", b"v" * 1000000)
        channel = grpc.insecure_channel(self.members[0].endpoint, options=[
            ("grpc.http2.bdp_probe", 0), ("grpc.use_local_subchannel_pool", 1),
            ("grpc.enable_http_proxy", 0)])
        self.addCleanup(channel.close)
        stream = channel.unary_stream("/etcdserverpb.KV/RangeStream")(
            message((1, b"/b/large")), metadata=self.client("b").metadata)
        self.addCleanup(stream.cancel)

        top = self.top_with(lambda top: any(row["unread_bytes"] > 500000 for row in top["users"]))

        self.assertGreater(rows(top["prefixes"])["/b/"]["unread_bytes"], 500000)

    def test_samples_are_limited_and_end_with_their_call(self):
        root = self.client("root")
        method = root.channel.unary_unary("/kvd.v1.Diagnosis/Top")
        calls = [method.future(message((1, 60000)), metadata=root.metadata) for _ in range(5)]

        refused = eventually("one is refused", lambda: [call for call in calls if call.done()])
        self.assertEqual(["4 load samples" in call.details() for call in refused], [True])
        for call in calls:
            call.cancel()
        eventually("another sample is accepted", self.top)

    def test_wrong_options_and_users_are_refused(self):
        for arguments, code, text in (
                (("--user", "a:pw", "top"), 1, "permission denied"),
                (("--user", "a:pw", "du"), 1, "permission denied"),
                (ROOT + ("top", "--sort", "cpu"), 128, "--sort must be"),
                (ROOT + ("top", "--duration", "2m"), 128, "--duration must be"),
                (ROOT + ("du", "--depth", "0"), 128, "--depth must be"),
                (ROOT + ("du", "x" * 1025), 1, "longer than 1024 bytes")):
            done = kvctl.run(self.members, *arguments)
            self.assertEqual((done.returncode, done.stdout), (code, ""), arguments)
            self.assertIn(text, done.stderr)

    def test_du_separates_live_keys_from_history(self):
        a = self.client("a")
        for first in range(0, 5000, 125):
            a.txn(success=[op_put(b"/a/%04d" % i, b"v") for i in range(first, first + 125)])
        for _ in range(3):
            a.put(b"/a/z\x1b[2J/k", b"v" * 1000)

        du = json.loads(kvctl.must(self.members[:1], "--user", "a:pw", "du", "/a/", "--limit", "1",
                                   "-w", "json"))
        text = kvctl.must(self.members[:1], "--user", "a:pw", "du", "/a/")

        self.assertEqual(du["prefixes"], [{"prefix": "/a/z\x1b[2J/", "keys": 1, "live_bytes": 1010,
                                           "old_versions": 2, "old_bytes": 2020}])
        self.assertEqual((du["other"]["live_bytes"], du["total"]["keys"]), (40000, 5001))
        self.assertNotIn("\x1b", text)
        self.assertRegex(text, r"\n\(total\) +43 kB +5001 +41 kB +2 +2.0 kB\n$")

    def notes(self, user, key):
        header = "Authorization: " + self.client(user).metadata[0][1]
        return json.loads(post(self.members[0], "kvd/diagnosis/notes", {"name": b64(key)},
                               "--header", header))

    def test_notes_hide_the_keys_and_the_author_of_another_team(self):
        lease = self.lease(self.client("b"), b"/b/hidden")
        self.client("root").call("KV/Put", etcdrpc.PutRequest(key=b"/a/own", lease=lease))
        self.revoke(lease)

        def note(user):
            return [one for one in self.notes(user, b"/a/own")["notes"] if "keys" in one][0]

        whole = eventually("the note is written", lambda: note("root"))
        self.assertEqual((len(whole["keys"]), whole["holder"]["user"]), (2, "b"))
        self.assertEqual((note("a")["keys"], note("a").get("holder")), ([b64(b"/a/own")], None))

    def test_notes_of_a_truncated_name_require_its_whole_prefix(self):
        key = "/b/" + "k" * 1030
        kvctl.must(self.members[:1], *ROOT, "role", "grant-permission", "a", "read", key)

        self.assertIn("permission denied", self.notes("a", key.encode())["message"])
        self.assertIn("notes", self.notes("b", key.encode()))

    def test_audit_records_carry_the_trace_on_every_transport_and_are_still_summarized(self):
        member, a = self.members[0], self.client("a")
        token, traces = a.metadata[0], {}
        for key in (b"/b/grpc", b"/b/grpc", b"/b/invalid"):
            trace = "not-a-trace" if key == b"/b/invalid" else next(TRACES)
            traces.setdefault(key, trace if key == b"/b/grpc" else None)
            a.metadata = (token, ("traceparent", trace))
            self.assertRaises(Refused, a.put, key, b"")
        for version in ("--http1.1", "--http2-prior-knowledge"):
            key = b"/b/" + version.encode()
            traces[key] = next(TRACES)
            post(member, "kv/put", {"key": b64(key)}, version, "--header",
                 "Authorization: " + token[1], "--header", "Traceparent: " + traces[key])

        def records():
            return [(line["about"], line.get("traceparent")) for line in events(member, "audit")
                    if line.get("method") == "etcdserverpb.KV/Put" and "seconds" not in line]

        eventually("the records are written", lambda: len(records()) >= len(traces))
        self.assertEqual(records(), [("key=" + key.decode(), traces[key]) for key in traces])


class Alone(unittest.TestCase):
    def test_a_member_that_is_down_is_named_and_fails_the_command(self):
        with Cluster("top-down") as cluster:
            members = cluster.start_and_wait().members
            members[2].kill()

            def top(endpoints, *options):
                done = kvctl.run(endpoints, "top", "--duration", "1ms", *options)
                self.assertEqual(done.returncode, 1, done.stderr)
                self.assertIn("incomplete", done.stderr)
                return done.stdout

            self.assertRegex(top([members[2], members[0]]),
                             r"Sampled 2 members.*\nNot included: m3: .*%s.*\n\n" %
                             members[2].endpoint)
            missing = json.loads(top(members[:1], "--fixed-endpoints", "-w", "json"))["missing"]
            self.assertEqual(sorted(one["name"] for one in missing), ["m2", "m3"])

    def test_a_slow_request_carries_the_trace_and_a_lock_wait_is_not_slow(self):
        with Cluster("top-slow", 1, {"--warning-unary-request-duration": "1ms"}) as cluster:
            member = cluster.members[0]
            cluster.start()
            eventually("the member is healthy", lambda: '"true"' in member.page("/health"))
            trace = next(TRACES)
            member.client.metadata = (("traceparent", trace),)

            def slow():
                member.client.put(b"k", b"v" * 1000000, timeout=60)
                return events(member, "slow-request")

            self.assertEqual(eventually("a request is slow", slow)[0]["traceparent"], trace)
            for service, method in (("v3lockpb.Lock", "Lock"), ("kvd.v1.Lock", "Acquire"),
                                    ("v3electionpb.Election", "Campaign")):
                self.check_wait(member, service, method)

    def check_wait(self, member, service, method):
        """The latency of both calls must fit into the time outside the wait."""
        client, name = member.client, method.encode()
        client.timeout = 60
        leases = [client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(TTL=3600)).ID
                  for _ in range(2)]
        more = ((3, "hold"), (7, -1)) if method == "Acquire" else ()
        call = client.channel.unary_unary("/%s/%s" % (service, method))
        began = time.monotonic()
        call(message((1, name), (2, leases[0]), *more))
        waiter = call.future(message((1, name), (2, leases[1]), *more))
        eventually("the second client waits", lambda: client.prefix(name + b"/").count == 2)
        client.put(b"barrier", b"")
        queued = time.monotonic() - began
        time.sleep(queued + 0.05)
        client.call("Lease/LeaseRevoke", etcdrpc.LeaseRevokeRequest(ID=leases[0]))
        waiter.result(60)

        total = re.search(r'^grpc_server_handling_seconds_sum\{grpc_method="%s".* (\S+)$' % method,
                          member.page("/metrics"), re.MULTILINE)
        self.assertLess(float(total.group(1)), queued + 0.01, method)


if __name__ == "__main__":
    report.main()
