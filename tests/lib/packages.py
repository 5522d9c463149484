"""The behavior that the Go and Python packages share, as tests against real members.

A test class inherits from Behavior or LostReplies, and sets `command` to its driver (drivers.py).
"""

import contextlib
import os
import re
import shutil
import signal
import socket
import subprocess
import threading
import time
import unittest

from tests.harness import kvctl, ports
from tests.harness.app_cluster import AppCluster, api_of, await_request_ids, login_files
from tests.harness.cluster import Cluster, eventually, reference_etcd
from tests.harness.secure import SecureCluster
from tests.lib.drivers import ROOT, Driver, Failed
from tests.lib.package_troubles import Troubles

DEAD = "127.0.0.1:%d" % ports.take()
# A client skips a wildcard URL, so it cannot discover a way around a test's proxy.
UNDISCOVERABLE = {"--advertise-client-urls": "https://0.0.0.0:1"}


def manual_example(language):
    """The first program on the page about the package for that language."""
    with open(os.path.join(ROOT, "docs", language + ".md"), encoding="utf-8") as file:
        return re.search(r"^```%s\n(.*?)^```" % language, file.read(), re.M | re.S).group(1)


def git_repository(folder, package):
    """Creates a repository that has the package at its usual path."""
    shutil.copytree(os.path.join(ROOT, package), os.path.join(folder, package))
    for words in (["init", "-q"], ["add", "."], ["commit", "-q", "-m", "Add the package"]):
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@kvd.invalid", *words],
                       cwd=folder, check=True)
    return "file://" + folder


def root_files(pki):
    """The TLS files of root in a directory from kvctl cert init."""
    return {"ca_file": pki + "/ca.crt", "cert_file": pki + "/root.crt",
            "key_file": pki + "/root.key"}


class ReplyDropper:
    """A proxy to one member. Once a request contains the marker, it forwards no more replies."""

    def __init__(self, member, marker):
        self.member = member
        self.marker = marker.encode()
        self.seen = threading.Event()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.endpoint = "127.0.0.1:%d" % self.listener.getsockname()[1]
        self.sockets = [self.listener]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client = self.listener.accept()[0]
                server = socket.create_connection(("127.0.0.1", self.member.client_port))
                self.sockets += [client, server]
                for arguments in ((client, server, True), (server, client, False)):
                    threading.Thread(target=self.forward, args=arguments, daemon=True).start()

    def forward(self, source, target, requests):
        received = b""
        with contextlib.suppress(OSError):
            while chunk := source.recv(65536):
                received += chunk
                if requests and self.marker in received:
                    self.seen.set()
                if requests or not self.seen.is_set():
                    target.sendall(chunk)

    def close(self):
        for one in self.sockets:
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
            one.close()


class Fixture:
    """The tests of a class share three members, and connect with an application's login."""

    command = None
    kind = AppCluster
    options = {"--max-response-bytes": str(8 << 20)}

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.kind("packages-" + cls.__name__, options=dict(cls.options))
        cls.addClassCleanup(cls.cluster.close)
        cls.members = cls.cluster.start_and_wait().members
        await_request_ids(cls.members)

    def driver(self, endpoints=None, cluster=None, **options):
        endpoints = endpoints or [DEAD] + [member.endpoint for member in self.members]
        driver = Driver(self.command, endpoints,
                        **{**login_files(cluster or self.cluster), **options})
        self.addCleanup(driver.close)
        return driver

    def follower_first(self):
        follower = self.cluster.followers()[0]
        others = [member for member in self.members if member is not follower]
        return follower, others, self.driver([one.endpoint for one in [follower] + others])

    def fails(self, pattern):
        return self.assertRaisesRegex(Failed, "^" + pattern)

    def await_queue(self, name, length):
        """Returns the holders and waiters."""
        def inspect():
            with api_of(self.cluster.running()[0]) as api:
                reply = api.call("kvd.v1.Lock/Inspect", name=name.encode())
            return len(reply.line) == length and reply

        return eventually("%d in the queue of %s" % (length, name), inspect).line

    def force_release(self, name, token):
        kvctl.must(self.members, "lock", "release", name, "--token", str(token), "--reason", "test",
                   "--yes", "--command-timeout", "60s")


class Behavior(Fixture, Troubles):
    def test_an_exclusive_lock_is_tried_awaited_and_passed_on(self):
        first, second = self.driver(), self.driver()
        token = first("lock", "one", lock="a", owner="alice")
        for wait in (0, 0.2):
            with self.fails("busy: .*alice"):
                second("lock", "one", lock="a", wait=wait)
            self.await_queue("one", 1)
        tried = kvctl.run(self.members, "--command-timeout=60s", "lock", "one", "--try", "--",
                          "true")
        self.assertEqual(tried.returncode, 121, tried.stderr)

        second.send("lock", "one", lock="a")
        waiter = self.await_queue("one", 2)[1]
        first("unlock", lock="a")
        first("unlock", lock="a")
        self.assertEqual(second.receive(), waiter.token)
        self.assertGreater(waiter.token, token)
        with self.fails("lost"):
            first("put", "one-result", value="late", lock="a")

    def test_shared_locks_and_semaphores_admit_several_holders(self):
        driver = self.driver()
        for name, mode in (("shared", {"shared": True}), ("slots", {"slots": 2})):
            for lock in "ab":
                driver("lock", name, lock=lock, wait=0, **mode)
                driver("put", name + "-result", value=lock, lock=lock)
            third = {} if name == "shared" else mode
            with self.fails("busy"):
                driver("lock", name, lock="c", wait=0, **third)
            for lock in "ab":
                driver("unlock", lock=lock)
            driver("lock", name, lock="c", wait=0, **third)
        with self.fails("rejected: .*another number of slots"):
            driver("lock", "slots", lock="d", slots=3)
        with self.fails("rejected: .*at least 1"):
            driver("lock", "n", slots=0)
        with self.fails("rejected: .*cannot be combined"):
            driver("lock", "n", slots=2, shared=True)

    def test_a_forced_release_is_reported_and_fences_every_write(self):
        name = "Größe 100%:+a/b/"
        driver = self.driver()
        token = driver("lock", name, lock="a", ttl=600)
        driver("put", "fenced", value="held", lock="a")
        self.assertFalse(driver("lost", lock="a", timeout=0.01))
        self.force_release(name, token)

        self.assertTrue(driver("lost", lock="a"))
        for op, key in (("put", "fenced"), ("delete", "fenced"), ("create", "fenced-new")):
            with self.fails("lost: .*nothing was written"):
                driver(op, key, value="late", lock="a")
        self.assertEqual((driver("get", "fenced"), driver("get", "fenced-new")), ("held", None))
        with self.fails("lost"):
            driver("unlock", lock="a")

    def test_the_lease_of_a_lost_lock_expires_without_a_release(self):
        driver = self.driver()
        token = driver("lock", "abandoned", lock="a", ttl=8)
        lease = self.await_queue("abandoned", 1)[0].lease
        kvctl.must(self.members, "--command-timeout=60s", "put", "abandoned-data", "v", "--lease",
                   "%x" % lease)
        self.force_release("abandoned", token)
        eventually("the lease expires", lambda: driver("get", "abandoned-data") is None, 60, 0.5)

    def test_a_waiter_that_is_removed_fails(self):
        holder, waiter = self.driver(), self.driver()
        holder("lock", "removed", lock="a")
        waiter.send("lock", "removed", lock="a")
        self.force_release("removed", self.await_queue("removed", 2)[1].token)
        with self.fails("lost"):
            waiter.receive()

    @unittest.skipUnless(os.environ.get("LONG"), "for make soak")
    def test_a_lease_past_half_of_its_interval_is_renewed_with_another(self):
        """The long lease is due after 12 s. The short one is renewed after 4 and 8."""
        driver, began = self.driver(), time.monotonic()
        driver("lock", "long", lock="a", ttl=36)
        driver("lock", "short", lock="b", ttl=12)
        lowest_ms = 36000
        while (left_ms := self.await_queue("long", 1)[0].ttl_ms) < lowest_ms + 2000:
            lowest_ms = min(lowest_ms, left_ms)
            time.sleep(0.2)
        self.assertGreater(time.monotonic() - began, 6, "it was renewed in the first half")
        self.assertGreater(lowest_ms, 25000, "it was renewed on its own")

    def test_a_waiter_keeps_its_position_when_its_member_is_killed(self):
        follower, others, waiter = self.follower_first()
        holder = self.driver([one.endpoint for one in others])
        holder("lock", "killed", lock="a")
        waiter.send("lock", "killed", lock="a")
        token = self.await_queue("killed", 2)[1].token
        follower.kill()
        self.addCleanup(self.cluster.wait_ready)
        self.addCleanup(self.cluster.start, follower)
        holder("unlock", lock="a")
        self.assertEqual(waiter.receive(), token)

    def test_a_waiter_leaves_a_suspended_member_and_keeps_the_lock_when_it_resumes(self):
        follower, others, waiter = self.follower_first()
        holder = self.driver([one.endpoint for one in others])
        holder("lock", "suspended", lock="a")
        waiter.send("lock", "suspended", lock="a", ttl=18)
        token = self.await_queue("suspended", 2)[1].token
        follower.pause()
        self.addCleanup(follower.resume)
        holder("unlock", lock="a")
        self.assertEqual(waiter.receive(), token)

        follower.resume()
        for _ in range(2):  # after whatever the member proposes for the abandoned call
            self.cluster.wait_writable(follower)
        waiter("put", "suspended-result", value="held", lock="a")
        waiter("unlock", lock="a")

    def test_a_write_whose_response_is_dropped_is_reported_as_applied(self):
        driver = self.driver()
        driver("put", "large", value="v" * 1_200_000)
        with self.fails("applied"):
            driver("rewrite", "large", value="small")
        stored = self.members[0].client.get(b"large")
        self.assertEqual((stored.version, stored.value), (2, b"small"))

    def test_invalid_requests_are_rejected_with_the_reason(self):
        driver = self.driver()
        for reason, command in (
                ("key is not provided", {"op": "put"}),
                ("needs a name", {"op": "lock", "key": ""}),
                ("positive", {"op": "lock", "key": "n", "ttl": 0})):
            with self.fails("rejected: .*" + reason):
                driver(**command)

    def test_tls_and_a_login_that_outlives_a_restart(self):
        """Manual setup: an external CA and a password are the subject."""
        with SecureCluster("packages-tls", size=1, options={"--bcrypt-cost": "4"}) as cluster:
            member = cluster.start_and_wait().members[0]
            for words in ("user add root:root", "user grant-role root root", "user add app:app",
                          "role add app", "role grant-permission app readwrite app --prefix",
                          "user grant-role app app", "auth enable"):
                cluster.etcdctl(*words.split())
            driver = self.driver([member.endpoint], cluster, user="app", **root_files(cluster.pki))
            driver("lock", "app-lock", lock="a", ttl=600)
            with self.fails("rejected: .*permission denied"):
                driver("put", "other", lock="a")
            member.kill()
            cluster.start(member)
            driver("put", "app-result", value="v", lock="a")
            driver("unlock", lock="a")


class LostReplies(Fixture):
    """Manual setup without TLS: a proxy reads the requests."""

    kind = Cluster
    options = {"--advertise-client-urls": "http://0.0.0.0:1"}  # see UNDISCOVERABLE

    def lose_reply(self, member, applied, *command, others=(), **fields):
        """Sends a write whose first reply is lost after it was applied; returns the driver."""
        proxy = ReplyDropper(member, command[1])
        self.addCleanup(proxy.close)
        driver = self.driver([proxy.endpoint, *others])
        driver.send(*command, **fields)
        eventually("the write is applied", applied, 60)
        proxy.close()
        return driver

    def test_only_a_lock_that_is_renewed_outlives_its_ttl(self):
        proxy = ReplyDropper(self.members[0], "never sent")
        self.addCleanup(proxy.close)
        healthy, cut_off, paused = self.driver(), self.driver([proxy.endpoint]), self.driver()
        for driver, name in ((healthy, "healthy"), (cut_off, "cut-off"), (paused, "paused")):
            driver("lock", name, lock="a", ttl=12)
        proxy.seen.set()
        paused.process.send_signal(signal.SIGSTOP)

        self.assertTrue(cut_off("lost", lock="a"))
        healthy("lock", "paused", lock="b")
        paused.process.send_signal(signal.SIGCONT)
        with self.fails("lost"):
            paused("put", "paused-result", value="late", lock="a")
        self.assertTrue(paused("lost", lock="a"))
        healthy("unlock", lock="a")

    def test_a_release_whose_reply_is_lost_is_not_a_loss(self):
        proxy = ReplyDropper(self.members[0], "never sent")
        self.addCleanup(proxy.close)
        driver = self.driver([proxy.endpoint, self.members[1].endpoint])
        driver("lock", "released", lock="a", ttl=6)
        self.assertFalse(driver("lost", lock="a", timeout=2.5))  # a renewal has connected
        proxy.seen.set()
        driver("unlock", lock="a")
        self.await_queue("released", 0)

    def test_a_write_whose_reply_is_lost_is_applied_once(self):
        member, reader = self.members[0], self.members[1].client
        others = [self.members[1].endpoint]
        for op in ("put", "create"):
            key = "retried-" + op
            driver = self.lose_reply(member, lambda: reader.get(key.encode()), op, key, value="v",
                                     others=others)
            revision, stored = driver.receive(), reader.get(key.encode())
            self.assertEqual((stored.version, stored.mod_revision), (1, revision))
        driver = self.lose_reply(member, lambda: not reader.get(b"retried-put"), "delete",
                                 "retried-put", others=others)
        self.assertEqual(driver.receive(), 1)

    def test_a_timeout_is_an_unknown_outcome_only_if_the_write_was_sent(self):
        with self.fails("timeout"):
            self.driver([DEAD])("put", "unsent", timeout=0.2)
        member = self.members[0]
        driver = self.lose_reply(member, lambda: member.client.get(b"in-doubt"), "put", "in-doubt",
                                 timeout=8)
        with self.fails("unknown"):
            driver.receive()

    def test_a_write_is_not_repeated_without_request_ids(self):
        with Cluster("packages-etcd", size=1, server=reference_etcd()) as etcd:
            member = etcd.start_and_wait().members[0]
            self.driver([DEAD, member.endpoint])("put", "fails-over")
            driver = self.lose_reply(member, lambda: member.client.get(b"only-once"), "put",
                                     "only-once", others=[member.endpoint])
            with self.fails("unknown: .*request IDs"):
                driver.receive()
            self.assertEqual(member.client.get(b"only-once").version, 1)
