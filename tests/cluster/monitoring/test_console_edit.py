#!/usr/bin/env tests/tools/python
"""The write route of kvctl console --edit: what it refuses, and that its outcomes are true."""

import base64
import pathlib
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from tests.harness import report
from tests.harness.app_cluster import AppCluster, await_request_ids
from tests.harness.cli_relay import Relay
from tests.harness.cluster import Cluster, environment, eventually, is_kvd
from tests.harness.local_console import SECRET_HEADER, LocalConsole, limited_user, publish
from tests.harness.rest import Rest, b64

STAGE = 2
NEEDS = ["servers"]

OUTCOMES = {200: "saved", 409: "conflict", 500: "unknown"}


def read(console, key):
    """The value and its revision."""
    status, reply = console.call("kv/range", {"key": b64(key)})
    assert status == 200, reply
    for kv in reply.get("kvs", []):
        return base64.b64decode(kv.get("value", "")), int(kv["mod_revision"])
    return None, 0


def edit(console, key, value, revision=None, headers=None, **fields):
    """The value None deletes the key. Returns the outcome and the response."""
    change = {"action": "DELETE"} if value is None else {"action": "PUT", "value": b64(value)}
    revision = read(console, key)[1] if revision is None else revision
    status, reply = console.call(
        "kvctl/edit", {"key": b64(key), "mod_revision": revision, **change, **fields}, headers)
    return OUTCOMES.get(status, "refused"), reply


@unittest.skipUnless(is_kvd(), "the console is kvd's")
class Rules(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(AppCluster("console-edit", size=1)).start_and_wait()
        cls.client = cls.cluster.members[0].client
        cls.alice = limited_user(cls.cluster, "alice")
        cls.console = cls.enterClassContext(LocalConsole(cls.alice.environment, "--edit"))

    def refused(self, key, value, text, *args, console=None, **fields):
        before = self.client.status().header.revision
        outcome, reply = edit(console or self.console, key, value, *args, **fields)
        self.assertEqual((outcome, self.client.status().header.revision), ("refused", before), key)
        self.assertIn(text, str(reply))

    def protected(self, key, text):
        self.refused(key, b"{}", text)
        self.refused(key, None, text, read(self.console, key)[1] or 1)
        self.assertIn(text, self.console.call("kvctl/edit", {"key": b64(key)})[1]["protection"])

    def test_exactly_the_given_bytes_are_stored_as_the_user(self):
        for key in (b"/app/bytes", b"/app/\xff<b>", b"/app/current", b"/app/releases/a/b"):
            for value in (b"x\n", b"a\r\nb\nc\r", b"\xff\0", b"", None, b"x" * 1000000):
                outcome, reply = edit(self.console, key, value)
                self.assertEqual(outcome, "saved", reply)
                revision = 0 if value is None else int(reply["revision"])
                self.assertEqual(read(self.console, key), (value, revision))
        self.assertIn("alice", self.alice.kvctl("log", "/app/bytes").stdout)

    def test_only_the_current_revision_is_replaced(self):
        old, now = (self.client.put(b"/app/cas", value) for value in (b"old", b"theirs"))
        self.assertEqual(edit(self.console, "/app/cas", b"mine", 0)[0], "conflict")
        for value in (b"mine", None):
            self.assertEqual(edit(self.console, "/app/cas", value, old)[0], "conflict")
            self.refused("/app/cas", value, "revision", -1)
            self.assertEqual(edit(self.console, "/app/cas", value, dry_run=True), ("saved", {}))
        self.assertEqual(read(self.console, "/app/cas"), (b"theirs", now))

    def test_one_of_racing_saves_wins(self):
        with ThreadPoolExecutor(8) as pool:
            for _ in range(10):
                revision = read(self.console, "/app/race")[1]
                outcomes = list(pool.map(
                    lambda n: edit(self.console, "/app/race", b"%d" % n, revision)[0], range(8)))
                self.assertEqual(sorted(outcomes), ["conflict"] * 7 + ["saved"])
                self.assertEqual(int(read(self.console, "/app/race")[0]), outcomes.index("saved"))

    def test_a_resent_save_is_not_called_a_conflict(self):
        outcomes = [edit(self.console, "/app/resent", b"v", 0, attempt=n)[0] for n in (7, 7, 8)]
        self.assertEqual(outcomes, ["saved", "unknown", "conflict"])

    def test_a_write_needs_the_option_the_secret_and_permission(self):
        with LocalConsole(self.alice.environment, KVCTL_EDIT="true") as console:
            self.refused("/app/new", b"v", "--edit", console=console)
        self.refused("/app/new", b"v", "secret", headers={SECRET_HEADER: None})
        self.refused("/app/new", b"v", "websites", headers={"Origin": "http://site.test"})
        self.cluster.kvctl("role", "grant-permission", "alice", "read", "/motd")
        self.refused("/motd", b"v", "you need permission")
        for path in ("kv/put", "kv/txn", "kv/deleterange"):
            self.assertEqual(self.console.call(path, {"key": b64("/app/new")})[0], 403)

    def test_endpoints_are_reported_only_if_they_override_the_context(self):
        info, url = {"editable": True, "context": "alice"}, self.cluster.members[0].client_url
        self.assertEqual(self.console.call("kvctl/info")[1], info)
        with LocalConsole(self.alice.environment, "--edit", KVCTL_CONTEXT="alice",
                          KVCTL_ENDPOINTS=url) as console:
            self.assertEqual(console.call("kvctl/info")[1], {**info, "endpoints": url})

    def test_invalid_input_is_refused(self):
        self.refused("/app/a.json", b"{", "line 1: invalid JSON")
        self.refused("/app/a.yaml", b"a: 1\na: 2\n", "line 2: invalid YAML")
        self.refused("/app/a\0.json", b"{", "zero byte")
        self.refused("/app/large", b"x" * 3000000, "--max-request-bytes")

    def test_leased_keys_are_protected(self):
        lease = self.alice.kvctl("lease", "grant", "3600").stdout.split()[1]
        self.alice.kvctl("put", "/app/job/" + lease, "", "--lease", lease)
        self.protected("/app/job/" + lease, "has a lease")

    def test_releases_are_protected_even_from_harmless_writes(self):
        publish(self.alice, "/app/web", "r1", {"a": "1", "zero": "\0"})
        publish(self.alice, "/app/web", "r2", {"a": "2"}, "--to", "web-1")
        for name in ("current", "current@web-1", "current@new", "current.log/new", "releases/r1/a",
                     "releases/r1/zero", "releases/r1.json", "releases/new/a"):
            self.protected("/app/web/" + name, "use kvctl release")
        self.refused("/app/web/current", b"/app/web/releases/r2/", "release switch")
        self.assertIn("outside the releases", edit(self.console, "/app/web/x", b"")[1]["warning"])

    def test_a_release_that_was_never_live_is_protected(self):
        publish(self.alice, "/app/a b", "r1", {"a": "{}"}, "--to", "none")
        self.protected("/app/a b/releases/r1/a", "kvctl release edit '/app/a b' PATH")
        self.refused("/app/a b/current", b"/app/a b/releases/r1/", "release switch")

    def test_a_pointer_is_protected_from_a_user_who_can_read_nothing_else(self):
        publish(self.cluster.app, "/other", "r1", {"a": "1"})
        self.cluster.kvctl("role", "grant-permission", "alice", "readwrite", "/other/current")
        self.protected("/other/current", "release switch")


@unittest.skipUnless(is_kvd(), "the console is kvd's")
class Failures(unittest.TestCase):
    """Without TLS, so that the relay can recognize the write."""

    def start(self, size, timeout):
        self.cluster = self.enterContext(Cluster("console-edit-faults", size=size)).start_and_wait()
        await_request_ids(self.cluster.members)
        self.member = (self.cluster.followers() or self.cluster.members)[0]
        self.relay = Relay(self.member)
        self.addCleanup(self.relay.close)
        self.console = self.enterContext(LocalConsole(
            environment(), "--edit", "--endpoints", self.relay.endpoint, "--fixed-endpoints",
            "--command-timeout", timeout,
            KVCTL_CONTEXTS_FILE=str(pathlib.Path(self.cluster.folder, "none"))))

    def save_after(self, fault):
        """Injects the fault between kvctl's checks and its write."""
        done = threading.Event()

        def on_request(data):
            if b"the draft" in data and not done.is_set():
                done.set()
                fault()

        self.relay.on_request = on_request
        outcome = edit(self.console, "/key", b"the draft", 0)[0]
        self.assertTrue(done.is_set())
        return outcome

    def test_a_write_after_the_checks_is_a_conflict(self):
        self.start(1, "25s")
        outcome = self.save_after(lambda: self.member.client.put(b"/key", b"theirs"))
        self.assertEqual((outcome, read(self.console, "/key")[0]), ("conflict", b"theirs"))

    def test_a_member_has_no_such_route(self):
        self.start(1, "25s")
        with Rest(self.member) as rest:
            self.assertEqual(rest.open("kvctl/edit", {"key": b64("/key")}).status, 404)

    def test_a_lost_reply_is_unknown(self):
        self.start(1, "5s")
        self.relay.last_request = b"the draft"
        self.assertEqual(edit(self.console, "/key", b"the draft", 0)[0], "unknown")
        self.assertEqual(self.member.client.range(b"/key").kvs[0].value, b"the draft")

    def test_a_reply_that_a_retry_recovers_is_no_conflict(self):
        self.start(1, "25s")
        self.relay.last_request = b"the draft"
        with ThreadPoolExecutor(1) as pool:
            save = pool.submit(edit, self.console, "/key", b"the draft", 0)
            eventually("it is stored", lambda: self.member.client.range(b"/key").kvs)
            self.relay.reset()
            self.assertEqual(save.result()[0], "saved")

    def test_a_save_outlasts_the_leader(self):
        self.start(3, "25s")
        self.assertEqual(self.save_after(self.cluster.leader().kill), "saved")
        [kv] = self.member.client.range(b"/key").kvs
        self.assertEqual((kv.value, kv.version), (b"the draft", 1))

    def test_without_a_quorum_only_an_unsent_write_is_called_not_saved(self):
        self.start(3, "5s")
        others = [one for one in self.cluster.members if one is not self.member]
        self.assertEqual(self.save_after(lambda: [one.pause() for one in others]), "unknown")
        outcome, reply = edit(self.console, "/later", b"v", 0)
        self.assertEqual(outcome, "refused")
        self.assertIn("the cluster is unavailable", reply["message"])
        for one in others:
            one.resume()
        self.cluster.wait_ready()
        self.assertFalse(self.member.client.range(b"/later").kvs)


if __name__ == "__main__":
    report.main()
