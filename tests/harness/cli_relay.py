"""The base of the kvctl tests that have their own cluster (see cli_servers.py), and may reach
it through a relay.

BUILD names the directory of kvctl and libkvd.so."""

import os
import select
import shutil
import signal
import socket
import subprocess
import threading
import time
import unittest
from typing import Callable

from tests.harness.cli_servers import Fixture, ManagedServer, manual_reason, start_server
from tests.harness.cluster import ROOT, Member, eventually

BUILD = os.environ.get("BUILD", os.path.join(ROOT, "build"))
# Runs until the file NAME.stop exists.
JOB = ("--", "sh", "-c", 'touch $0.runs; until [ -e $0.stop ]; do sleep 0.05; done; rm $0.runs')


class Relay:
    """Forwards connections to a member, and can drop traffic or refuse connections. Matching the
    content of requests needs a member without TLS."""

    def __init__(self, member: Member) -> None:
        self.target = ("127.0.0.1", member.client_port)
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.endpoint = "127.0.0.1:%d" % self.listener.getsockname()[1]
        self.drops_replies = False
        self.last_request = b""  # replies are dropped once a request has contained this
        self.held_request = b""  # a request that contains this waits until it is cleared
        self.holds = threading.Event()
        self.on_request: Callable[[bytes], object] = len  # called before data is forwarded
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
                            while self.held_request and self.held_request in data:
                                self.holds.set()
                                time.sleep(0.02)
                            self.on_request(data)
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
    size = 1

    def setUp(self) -> None:
        self.cluster = self.start_cluster(self.size)
        self.member = self.cluster.member
        self.relay = Relay(self.member)
        self.addCleanup(self.relay.close)
        relayed = self.cluster.endpoint.replace(self.member.endpoint, self.relay.endpoint)
        self.cluster.add_context("relay", self.cluster, "--endpoints", relayed)
        self.env = dict(self.cluster.environment(), PATH=BUILD + os.pathsep + os.environ["PATH"])

    def start_cluster(self, size: int = 1) -> Fixture:
        cluster = start_server(size=size, manual_because=manual_reason(self))
        self.addCleanup(cluster.close)
        return cluster

    def act_as(self, name: str, *permissions: str) -> None:
        """From now on, kvctl uses the login of a new user with these permissions."""
        assert isinstance(self.cluster, ManagedServer)
        self.env["KVCTL_CONTEXTS_FILE"] = self.cluster.user_with(name, *permissions).contexts_file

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
        return self.spawn(name, "kvctl", "--context", "relay", *args)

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

    def save(self, cluster: Fixture) -> None:
        self.kvctl("--endpoints", cluster.endpoint, *cluster.credentials(), "snapshot", "save",
                   "backup")

    def restore(self, cluster: Fixture, *options: str) -> None:
        """Replaces the cluster with what save() wrote, as the manual says for its kind."""
        member = cluster.member
        member.kill()
        if isinstance(cluster, ManagedServer):
            member.set_up("init", "--from", self.path("backup"), *options)
        else:
            shutil.rmtree(member.data_dir)
            self.kvctl("snapshot", "restore", "backup", "--data-dir", member.data_dir, "--name",
                       member.name, "--initial-cluster", cluster.initial_cluster(),
                       "--initial-advertise-peer-urls", member.peer_url, *options)
        cluster.start_and_wait()
