#!/usr/bin/env tests/tools/python
"""Long-running clients through compactions, broken connections, forced releases and restores.

Each test has its own member. BUILD names the directory of kvctl and libkvd.so, and SERVER the
server; the class AnyServer also passes against etcd and released versions of kvd.
"""

import ctypes
import json
import os
import re
from typing import Any

from tests.harness import report
from tests.harness.cli_relay import BUILD, JOB, Case
from tests.harness.cli_servers import Fixture, manual, needs_managed
from tests.harness.cluster import ROOT, eventually

STAGE = 3
NEEDS = ["servers"]

COMPACTED, LOST = 6, 122
HOLDERS = (("lock", "svc"), ("elect", "svc", "me"))


class AnyServer(Case):
    def test_a_standby_takes_over_after_a_compaction(self) -> None:
        for holder in HOLDERS:
            first, second = holder[0] + "1", holder[0] + "2"
            active, standby = self.enqueue(first, *holder), self.enqueue(second, *holder)
            self.compact()
            self.finish(first, active)
            self.finish(second, standby)

    def test_a_waiter_keeps_its_place_when_its_connection_closes(self) -> None:
        for holder in HOLDERS:
            first, second = holder[0] + "1", holder[0] + "2"
            active, standby = self.enqueue(first, *holder), self.enqueue(second, *holder)
            queue = self.tokens()
            self.relay.reset()
            self.finish(first, active)
            self.await_job(second)
            self.assertEqual(self.tokens(), queue[1:])
            self.finish(second, standby)

    def test_a_waiter_whose_key_is_deleted_exits_and_never_runs(self) -> None:
        for holder in HOLDERS:
            first, second = holder[0] + "1", holder[0] + "2"
            active, standby = self.enqueue(first, *holder), self.enqueue(second, *holder)
            keys = self.member.client.prefix(b"svc/").kvs
            self.member.client.delete(max(keys, key=lambda kv: kv.create_revision).key)
            self.expect_exit(second, standby, LOST)
            self.finish(first, active)
            self.assertFalse(os.path.exists(self.path(second + ".runs")))

    def test_a_compacted_deletion_is_a_loss(self) -> None:
        for holder in HOLDERS:
            process = self.enqueue(holder[0], *holder)
            self.await_job(holder[0])
            self.relay.reset(refuses=True)
            self.member.client.delete(b"svc/", b"svc0")
            self.compact()
            self.relay.reset()
            self.expect_exit(holder[0], process, LOST)

    def test_a_holder_outlives_a_compaction_that_it_missed(self) -> None:
        for holder in HOLDERS:
            process = self.enqueue(holder[0], "--debug", *holder)
            self.await_output(holder[0], "Watch")
            self.relay.reset(refuses=True)
            self.compact()
            log = holder[0] + ".out"
            checks = self.read(log).count(": Txn\n")
            self.relay.reset()
            eventually("it checks", lambda: self.read(log).count(": Txn\n") > checks)
            self.finish(holder[0], process)

    def test_a_listener_reports_lost_and_restored_contact(self) -> None:
        self.spawn("leader", "kvctl", "elect", "svc", "first", "--ttl", "60s")
        self.start("listener", "elect", "--listen", "svc")
        self.await_output("listener", "first")
        self.relay.reset(refuses=True)
        self.await_output("listener", "Contact lost")
        self.relay.reset()
        self.await_output("listener", "Reconnected")


class Library:
    """The few functions of libkvd that the tests call, with default options."""

    class Bytes(ctypes.Structure):
        _fields_ = [("ptr", ctypes.c_char_p), ("len", ctypes.c_size_t)]

    class Options(ctypes.Structure):
        _fields_ = [("endpoints", ctypes.c_char_p), ("defaults", ctypes.c_int64 * 8),
                    ("cacert", ctypes.c_char_p), ("cert", ctypes.c_char_p),
                    ("key", ctypes.c_char_p)]

    def __init__(self, cluster: Fixture) -> None:
        self.lib = ctypes.CDLL(os.path.join(BUILD, "libkvd.so"))
        files = {name: path.encode() for name, path in cluster.tls_files().items()}
        options = self.Options(cluster.endpoint.encode(), **files)
        self.client = self.open("kvd_open", ctypes.byref(options))

    def call(self, name: str, *args: Any) -> int:
        function = getattr(self.lib, name)
        function.restype = ctypes.c_int64 if name.endswith("_ms") else ctypes.c_int
        return int(function(*(self.Bytes(arg, len(arg)) if isinstance(arg, bytes) else arg
                              for arg in args)))

    def open(self, name: str, *args: Any) -> ctypes.c_void_p:
        out = ctypes.c_void_p()
        code = self.call(name, *args, ctypes.byref(out), None)
        assert code == 0, "%s returned %d" % (name, code)
        return out

    def close(self) -> None:
        self.call("kvd_close", self.client)


class Losses(Case):
    @manual("the relay reads the requests")
    def test_a_release_whose_reply_is_dropped_is_no_loss(self) -> None:
        process = self.enqueue("job", "--debug", "lock", "svc")
        self.await_output("job", "Watch")
        self.await_job("job")
        self.relay.last_request = b"svc"
        self.write("job.stop")
        eventually("the release is applied", lambda: not self.tokens())
        self.relay.reset()
        self.expect_exit("job", process, 0)

    @manual("the relay reads the requests")
    def test_a_loss_is_reported_although_the_release_is_retried(self) -> None:
        for holder in HOLDERS:
            process = self.enqueue(holder[0], "--debug", *holder)
            self.await_job(holder[0])
            self.relay.drops_replies = True
            self.member.client.delete(b"svc/", b"svc0")
            self.write(holder[0] + ".stop")
            eventually("the job exits", lambda: not os.path.exists(self.path(holder[0] + ".runs")))
            self.relay.reset(last_request=b"svc")
            eventually("a reply is dropped", lambda: self.relay.drops_replies)
            self.relay.reset()
            self.expect_exit(holder[0], process, LOST)

    def test_default_options_notice_a_forced_release(self) -> None:
        library = Library(self.cluster)
        self.addCleanup(library.close)
        lock = library.open("kvd_lock_acquire", library.client, b"svc", None)
        self.assertGreater(library.call("kvd_lock_left_ms", lock), 0)
        self.force_release(self.tokens()[0])
        eventually("the lock is lost", lambda: library.call("kvd_lock_left_ms", lock) == 0)
        library.call("kvd_lock_release", lock, None)

        leader = library.open("kvd_campaign", library.client, b"svc", b"me", None)
        self.assertGreater(library.call("kvd_candidate_left_ms", leader), 0)
        self.force_release(self.tokens()[0])
        eventually("it is deposed", lambda: library.call("kvd_candidate_left_ms", leader) == 0)
        library.call("kvd_candidate_resign", leader, None)

    @needs_managed
    def test_a_holder_that_may_not_read_holds_and_notices_a_forced_release(self) -> None:
        administrator = dict(self.env)
        self.act_as("w", "write svc --prefix")
        process = self.spawn("job", "kvctl", "--debug", "lock", "svc", "--ttl", "60s", *JOB, "job")
        self.await_job("job")
        eventually("it checks twice", lambda: self.read("job.out").count(": Txn\n") >= 2)
        self.assertIsNone(process.poll())
        self.env = administrator
        self.force_release(self.tokens()[0])
        self.expect_exit("job", process, LOST)


class Watches(Case):
    def test_an_idle_watch_and_its_state_file_outlive_a_compaction(self) -> None:
        command = ("watch", "key", "--filter", "delete", "--state", "state")
        process = self.start("watch", *command)
        eventually("it starts", lambda: self.read("state"))
        for restart in (False, True):
            revision = self.compact()
            eventually("it saves", lambda: "revision %d " % revision in self.read("state"))
            if restart:
                self.stop(process)
                self.start("watch", *command)
            self.relay.reset()
            self.member.client.put(b"key", b"after %d" % revision)
            self.await_output("watch", "after %d" % revision)
            self.member.client.delete(b"key")

    def test_a_watch_that_missed_events_does_not_claim_otherwise(self) -> None:
        process = self.start("watch", "watch", "key", "--state", "state")
        eventually("it starts", lambda: self.read("state"))
        self.relay.reset(refuses=True)
        self.await_output("watch", "Connection lost")
        self.member.client.put(b"key", b"missed")
        self.compact()
        self.relay.reset()
        self.expect_exit("watch", process, COMPACTED)
        self.assertNotIn("no event was missed", self.read("watch.out"))


class Restores(Case):
    @manual("only snapshot restore has --bump-revision")
    def test_a_watch_ends_although_its_position_is_not_compacted(self) -> None:
        self.save(self.cluster)
        process = self.start("watch", "watch", "key", "--rev", "1")
        for i in range(10):
            self.member.client.put(b"key", b"value %d" % i)
        self.await_output("watch", "value 9")
        self.restore(self.cluster, "--bump-revision", "1")
        self.expect_exit("watch", process, COMPACTED)

    def test_a_holder_that_is_back_in_the_queue_stops(self) -> None:
        active, standby = self.enqueue("a", "lock", "svc"), self.enqueue("b", "lock", "svc")
        self.save(self.cluster)
        self.finish("a", active)
        self.await_job("b")
        self.restore(self.cluster)
        self.expect_exit("b", standby, LOST)

    def test_a_standby_whose_lease_is_not_restored_queues_again(self) -> None:
        active = self.enqueue("a", "lock", "svc")
        self.save(self.cluster)
        standby = self.enqueue("b", "lock", "svc")
        self.restore(self.cluster)
        eventually("b queues again", lambda: len(self.tokens()) == 2)
        self.finish("a", active)
        self.finish("b", standby)

    def test_a_leader_proclaims_its_value_again(self) -> None:
        library = Library(self.cluster)
        self.addCleanup(library.close)
        leader = library.open("kvd_campaign", library.client, b"svc", b"old", None)
        self.addCleanup(library.call, "kvd_candidate_resign", leader, None)
        self.save(self.cluster)
        self.assertEqual(library.call("kvd_candidate_proclaim", leader, b"new", None), 0)
        self.restore(self.cluster)
        eventually("it proclaims",
                   lambda: self.member.client.prefix(b"svc/").kvs[0].value == b"new")
        self.assertGreater(library.call("kvd_candidate_left_ms", leader), 0)

    def test_a_host_reports_again(self) -> None:
        def reported() -> Any:
            return json.loads(self.member.client.get(b"/app.hosts/h").value)

        self.write("files/a", "1")
        self.kvctl("import", "files", "--prefix", "/app", "--release-id", "v1")
        self.start("host", "reload", "--prefix", "/app", "--into", "conf", "--name", "h",
                   "--settle", "100ms", "--", "sleep", "100")
        eventually("it runs", lambda: reported()["release"] == "v1" and "trying" not in reported())
        true = reported()
        self.relay.reset(refuses=True)
        self.kvctl("put", "/app.hosts/h", '{"release":"v0"}', "--ignore-lease")
        self.save(self.cluster)
        self.restore(self.cluster)
        self.relay.reset()
        eventually("it reports again", lambda: reported() == true)

    def test_an_idle_mirror_fills_its_restored_target(self) -> None:
        standby = self.start_cluster()
        target = standby.member
        self.cluster.add_context("standby", standby)
        self.member.client.put(b"key", b"old")
        self.spawn("mirror", "kvctl", "--context", "standby", "mirror", "--from-context", "kvd")
        eventually("it copies", lambda: target.client.get(b"key").value == b"old")
        self.member.client.put(b"follows", b"yes")
        eventually("it follows", lambda: target.client.get(b"follows"))
        self.save(standby)
        self.member.client.put(b"key", b"new")
        eventually("it follows", lambda: target.client.get(b"key").value == b"new")
        self.restore(standby)
        eventually("it copies again", lambda: target.client.get(b"key").value == b"new")

    def test_the_service_recipe_registers_again(self) -> None:
        with open(os.path.join(ROOT, "docs", "recipes.md"), encoding="utf-8") as page:
            recipe = re.findall(r"(?:^    .*\n)+", page.read(), re.MULTILINE)[0]
        self.save(self.cluster)
        self.spawn("service", "sh", "-c", recipe + "wait")
        eventually("it registers", lambda: self.member.client.prefix(b"/app/services/web/").kvs)
        self.restore(self.cluster)
        eventually("it is back", lambda: self.member.client.prefix(b"/app/services/web/").kvs)


if __name__ == "__main__":
    report.main()
