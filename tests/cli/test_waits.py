#!/usr/bin/python3
"""Long-running clients through compactions, broken connections, forced releases and restores.

Each test has its own member. BUILD names the directory of kvctl and libkvd.so, and SERVER the
server; the class AnyServer also passes against etcd and released versions of kvd.
"""

import ctypes
import json
import os
import re
import select
import shutil
import signal
import socket
import subprocess
import sys
import threading
import unittest
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))),
                                "cluster"))

import report  # noqa: E402
from cluster import ROOT, Cluster, Member, environment, eventually  # noqa: E402

BUILD = os.environ.get("BUILD", os.path.join(ROOT, "build"))
COMPACTED, LOST = 6, 122
# Runs until the file NAME.stop exists.
JOB = ("--", "sh", "-c", 'touch $0.runs; until [ -e $0.stop ]; do sleep 0.05; done; rm $0.runs')
HOLDERS = (("lock", "svc"), ("elect", "svc", "me"))


class Relay:
    """Forwards connections to a member, and can drop traffic or refuse connections."""

    def __init__(self, member: Member) -> None:
        self.target = ("127.0.0.1", member.client_port)
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.endpoint = "127.0.0.1:%d" % self.listener.getsockname()[1]
        self.drops_replies = False
        self.last_request = b""  # replies are dropped once a request has contained this
        self.refuses = False
        self.generation = 0
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        try:
            while True:
                near = self.listener.accept()[0]
                threading.Thread(target=self.pump, args=(near,), daemon=True).start()
        except OSError:
            self.listener.close()

    def pump(self, near: socket.socket) -> None:
        generation = self.generation
        try:
            with near, socket.create_connection(self.target) as far:
                while generation == self.generation and not self.refuses:
                    for ready in select.select([near, far], [], [], 0.02)[0]:
                        data = ready.recv(65536)
                        if not data or generation != self.generation:
                            return
                        if ready is near:
                            if self.last_request and self.last_request in data:
                                self.drops_replies = True
                            far.sendall(data)
                        elif not self.drops_replies:
                            near.sendall(data)
        except OSError:
            pass

    def reset(self, refuses: bool = False, last_request: bytes = b"") -> None:
        """Closes the open connections."""
        self.refuses = refuses
        self.generation += 1
        self.last_request = last_request
        self.drops_replies = False

    def close(self) -> None:
        self.reset(refuses=True)
        self.listener.shutdown(socket.SHUT_RDWR)


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = self.start_cluster(self.id().split(".")[-1])
        self.member = self.cluster.members[0]
        self.relay = Relay(self.member)
        self.addCleanup(self.relay.close)
        self.env = dict(environment(), KVCTL_ENDPOINTS=self.member.endpoint,
                        PATH=BUILD + os.pathsep + os.environ["PATH"])

    def start_cluster(self, name: str) -> Cluster:
        cluster = Cluster(name, size=1)
        self.addCleanup(cluster.close)
        cluster.start_and_wait()
        return cluster

    def path(self, name: str) -> str:
        return os.path.join(self.cluster.folder, name)

    def read(self, name: str) -> str:
        with open(self.path(name), encoding="utf-8") as file:
            return file.read()

    def write(self, name: str, text: str = "") -> None:
        os.makedirs(os.path.dirname(self.path(name)), exist_ok=True)
        with open(self.path(name), "w", encoding="utf-8") as file:
            file.write(text)

    def kvctl(self, *args: str) -> str:
        done = subprocess.run(["kvctl", *args], env=self.env, cwd=self.cluster.folder, text=True,
                              capture_output=True, timeout=60, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def spawn(self, name: str, *command: str) -> subprocess.Popen[bytes]:
        """Its output goes to the file NAME.out."""
        with open(self.path(name + ".out"), "wb") as out:
            process = subprocess.Popen(command, env=self.env, cwd=self.cluster.folder, stdout=out,
                                       stderr=out, start_new_session=True)
        self.addCleanup(self.stop, process)
        return process

    @staticmethod
    def stop(process: subprocess.Popen[bytes]) -> None:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def start(self, name: str, *args: str) -> subprocess.Popen[bytes]:
        """A kvctl that connects through the relay."""
        return self.spawn(name, "kvctl", "--endpoints", self.relay.endpoint, *args)

    def await_output(self, name: str, text: str) -> None:
        eventually("%s prints %r" % (name, text), lambda: text in self.read(name + ".out"))

    def expect_exit(self, name: str, process: subprocess.Popen[bytes], code: int) -> None:
        self.assertEqual(process.wait(30), code, self.read(name + ".out"))

    def tokens(self) -> list[int]:
        return sorted(kv.create_revision for kv in self.member.client.prefix(b"svc/").kvs)

    def enqueue(self, name: str, *args: str) -> subprocess.Popen[bytes]:
        before = len(self.tokens())
        process = self.start(name, *args, "--ttl", "60s", *JOB, name)
        eventually(name + " queues", lambda: len(self.tokens()) > before)
        return process

    def await_job(self, name: str) -> None:
        eventually(name + " runs", lambda: os.path.exists(self.path(name + ".runs")))

    def finish(self, name: str, process: subprocess.Popen[bytes]) -> None:
        self.await_job(name)
        self.write(name + ".stop")
        self.expect_exit(name, process, 0)

    def compact(self) -> int:
        self.member.client.put(b"other", b"1")
        self.member.client.put(b"other", b"2")
        revision = int(self.member.client.put(b"other", b"3"))
        self.member.client.compact(revision)
        return revision

    def force_release(self, token: int) -> None:
        self.kvctl("lock", "release", "svc", "--token", str(token), "--reason", "test", "--yes")

    def save(self, cluster: Cluster) -> None:
        self.kvctl("--endpoints", cluster.members[0].endpoint, "snapshot", "save", "backup")

    def restore(self, cluster: Cluster, *options: str) -> None:
        member = cluster.members[0]
        member.kill()
        shutil.rmtree(member.data_dir)
        self.kvctl("snapshot", "restore", "backup", "--data-dir", member.data_dir, "--name",
                   member.name, "--initial-cluster", cluster.initial_cluster(),
                   "--initial-advertise-peer-urls", member.peer_url, *options)
        cluster.start_and_wait()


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
        _fields_ = [("endpoints", ctypes.c_char_p), ("rest", ctypes.c_char * 88)]

    def __init__(self, endpoint: str) -> None:
        self.lib = ctypes.CDLL(os.path.join(BUILD, "libkvd.so"))
        self.client = self.open("kvd_open", ctypes.byref(self.Options(endpoint.encode())))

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
    def test_a_release_whose_reply_is_dropped_is_no_loss(self) -> None:
        process = self.enqueue("job", "--debug", "lock", "svc")
        self.await_output("job", "Watch")
        self.await_job("job")
        self.relay.last_request = b"svc"
        self.write("job.stop")
        eventually("the release is applied", lambda: not self.tokens())
        self.relay.reset()
        self.expect_exit("job", process, 0)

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
        library = Library(self.member.endpoint)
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

    def test_a_holder_that_may_not_read_holds_and_notices_a_forced_release(self) -> None:
        for command in ("user add root:secret", "user grant-role root root", "role add w",
                        "role grant-permission w write --prefix svc", "user add w:secret",
                        "user grant-role w w", "auth enable"):
            self.kvctl(*command.split())
        self.env.update(KVCTL_USER="w", KVCTL_PASSWORD="secret")
        self.member.client.sign_in("root", "secret")
        process = self.enqueue("job", "--debug", "lock", "svc")
        eventually("it checks twice", lambda: self.read("job.out").count(": Txn\n") >= 2)
        self.assertIsNone(process.poll())
        self.env.update(KVCTL_USER="root")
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
        library = Library(self.member.endpoint)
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
        standby = self.start_cluster("restored-target")
        target = standby.members[0]
        self.member.client.put(b"key", b"old")
        self.spawn("mirror", "kvctl", "--endpoints", target.endpoint, "mirror", "--from",
                   self.member.endpoint)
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
        eventually("it registers", lambda: self.member.client.prefix(b"/services/web/").kvs)
        self.restore(self.cluster)
        eventually("it is back", lambda: self.member.client.prefix(b"/services/web/").kvs)


if __name__ == "__main__":
    report.main()
