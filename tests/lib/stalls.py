"""Holders of every client on a cluster from kvd init, whose disks all stall or are slow.

A holder program finds its TLS files in ca_file, cert_file and key_file. For each input line
"ENDPOINTS CLIENT TTL COUNT" it acquires a lock, or several leases, and prints "held". With a COUNT
of 0, it starts to write again and again instead. Consecutive lines with the same CLIENT share one
client. For each loss it prints "lost CLIENT TTL REASON".
"""

import collections
import contextlib
import os
import pathlib
import queue
import random
import subprocess
import sys
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Callable, Iterator, Sequence

from tests.harness import java
from tests.harness.app_cluster import AppCluster, api_of, login_files
from tests.harness.client import Failed
from tests.harness.managed import KVCTL
from tests.lib import drivers

TTL = 10
MIXED_TTLS = (60, 30, TTL)
PHASES = 6  # clients of each kind, spread over one renewal period
AGE_SECONDS = 8  # of the long leases, when the fault begins
SECONDS = 120
FOREVER_MS = 3600000
WRITE_PAUSE, WRITE_BYTES, WRITE_SECONDS = 0.1, 8192, 5
SHIM = os.path.join(drivers.BUILT, "stalled_disk.so")
GO = os.path.join(drivers.ROOT, "build", "drivers", "holder-go")
PROGRAMS = {
    "libkvd": [os.path.join(drivers.BUILT, "holder-c")],
    "Go": [GO],
    "Python": [*drivers.PYTHON[:-1], os.path.join(drivers.HERE, "holder.py")],
    "Java": java.command("Holder"),
    "etcd": [GO, "etcd"],
}
KINDS = ("kvctl", *PROGRAMS)


def build() -> None:
    drivers.build_go("holder")
    java.build()
    for arguments in (
            [SHIM, "-shared", "-fPIC", "-D_GNU_SOURCE", "tests/lib/stalled_disk.c"],
            [*PROGRAMS["libkvd"], "-idirafter", "cli/lib", "tests/lib/holder.c", "-Lbuild", "-lkvd",
             "-Wl,-rpath," + os.path.join(drivers.ROOT, "build")]):
        subprocess.run(["cc", "-o", *arguments], cwd=drivers.ROOT, check=True)


class Case(unittest.TestCase):
    writes = False

    def spawn(self, command: Sequence[str], **variables: str) -> "subprocess.Popen[str]":
        assert self.cluster.app
        process = self.enterContext(subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *command], stdin=subprocess.PIPE, text=True,
            stdout=subprocess.PIPE, env=dict(self.cluster.app.environment, **variables)))
        self.addCleanup(process.terminate)
        return process

    def start(self, kinds: Sequence[str] = KINDS, servers: Sequence[str] = ()) -> None:
        self.cluster = AppCluster("stalls")
        self.enterContext(self.cluster)
        self.control = pathlib.Path(self.cluster.folder, "sync-ms")
        for member, server in zip(self.cluster.members, servers):
            member.server = server
        for member in self.cluster.members:
            member.variables.update(LD_PRELOAD=SHIM, STALLED_DISK=str(self.control),
                                    STALLED_DISK_SEEN=member.log_path + ".stalled")
        self.cluster.start_and_wait()
        self.kinds = kinds
        self.held: collections.Counter[str] = collections.Counter()
        self.losses: list[tuple[str, str]] = []  # the group of holders, and the reason
        self.jobs: list["subprocess.Popen[str]"] = []
        self.programs = {kind: self.start_program(kind) for kind in kinds if kind != "kvctl"}

    def start_program(self, kind: str) -> Callable[[str], None]:
        """Returns a function that has it carry out one line."""
        process = self.spawn(PROGRAMS[kind], **login_files(self.cluster))
        replies: queue.SimpleQueue[str] = queue.SimpleQueue()

        def read() -> None:
            for line in process.stdout or ():
                if line.startswith("lost "):
                    _, client, ttl, reason = line.strip().split(" ", 3)
                    self.losses.append(("%s %s s" % (client.rpartition("/")[0], ttl), reason))
                else:
                    replies.put(line)
            replies.put("it has exited")
            self.losses.append((kind, "it has exited"))

        def order(line: str) -> None:
            print(line, file=process.stdin, flush=True)
            self.assertEqual(replies.get(timeout=SECONDS), "held\n", kind)

        reader = threading.Thread(target=read)
        reader.start()
        self.addCleanup(reader.join)
        self.addCleanup(process.kill)
        return order

    def hold(self, kind: str, group: str, number: int, ttls: Sequence[int], count: int = 1) -> None:
        """Starts one client. Its number chooses its first member."""
        urls = [member.client_url for member in self.cluster.members]
        endpoints = ",".join(urls[number % len(urls):] + urls[:number % len(urls)])
        for ttl in ttls:
            client = "%s%s/%d" % (kind, group, number)
            if kind == "kvctl":
                job = self.spawn([KVCTL, "--context", "app", "--endpoints", endpoints, "lock",
                                  client, "--", "sh", "-c", "echo; exec sleep 600"],
                                 KVCTL_DIAL_TIMEOUT="", KVCTL_COMMAND_TIMEOUT="")
                self.assertEqual(job.stdout and job.stdout.readline(), "\n")
                self.jobs.append(job)
            else:
                self.programs[kind]("%s %s %d %d" % (endpoints, client, ttl, count))
            self.held["%s%s %d s" % (kind, group, ttl)] += count
        if self.writes and kind != "kvctl" and number % 2:  # a late write can move the client
            self.programs[kind]("%s %s 0 0" % (endpoints, client))

    def hold_at_every_phase(self, phases: int = PHASES, mixed: bool = True) -> None:
        """etcd's client has one stream for all TTLs, so its long leases get their own client."""
        def start_kind(kind: str) -> None:
            if mixed and kind != "kvctl":
                self.hold(kind, "-long", 0, [30])
                if kind != "etcd":
                    self.hold(kind, "-mixed", 1, MIXED_TTLS)
            began = time.monotonic()
            for number in range(phases):
                time.sleep(max(began + TTL / 3 * number / phases - time.monotonic(), 0))
                self.hold(kind, "", number, [TTL])
            time.sleep(max(began + AGE_SECONDS - time.monotonic(), 0))

        # A job is killed when the thread that started it ends.
        list(self.enterContext(ThreadPoolExecutor(len(self.kinds))).map(start_kind, self.kinds))

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        """Through every member, without waiting for earlier writes."""
        def put() -> None:
            with contextlib.suppress(Failed):
                random.choice(self.cluster.members).client.put(
                    b"/load", bytes(WRITE_BYTES), WRITE_SECONDS)

        def pace() -> None:
            while not over.wait(WRITE_PAUSE):
                pool.submit(put)

        over = threading.Event()
        with ThreadPoolExecutor(int(WRITE_SECONDS / WRITE_PAUSE) + 2) as pool:
            pool.submit(pace)
            try:
                yield
            finally:
                over.set()

    def newest_segment(self) -> pathlib.Path:
        return max(pathlib.Path(self.cluster.members[0].data_dir, "log").glob("*.log"))

    def term(self) -> int:
        return int(self.cluster.leader().client.status().raftTerm)

    def assert_kept_through(self, seconds: float, sync_ms: int = FOREVER_MS) -> None:
        """Without sync_ms, the fault is one stall. Prints the losses of each group of holders."""
        term, segment = self.term(), self.newest_segment()
        self.assertEqual(self.losses, [], "before the fault")
        with self.writing() if self.writes else contextlib.nullcontext():
            self.control.write_text(str(sync_ms), encoding="ascii")
            time.sleep(seconds)
            has_new_segment = self.newest_segment() > segment
            self.control.unlink()
            time.sleep(TTL)
        self.losses += [("kvctl %d s" % TTL, "exit code %d" % job.returncode)
                        for job in self.jobs if job.poll() is not None]
        lost = collections.Counter(group for group, _ in self.losses)
        print("%s: lost %s; load %.0f" % (self.id().rpartition(".")[2], ", ".join(
            "%s: %d/%d" % (group, lost[group], held) for group, held in sorted(self.held.items())),
            os.getloadavg()[0]), file=sys.stderr)
        self.assertEqual(self.term(), term, "the leader changed")
        self.assertEqual(dict(self.losses), {})
        with api_of(self.cluster.leader()) as api:
            self.assertGreaterEqual(len(api.call("etcdserverpb.Lease/LeaseLeases").leases),
                                    self.held.total(), "a holder has not noticed its loss")
        for member in self.cluster.members:
            self.assertTrue(os.path.exists(member.log_path + ".stalled"), "no sync was delayed")
        if self.writes and sync_ms != FOREVER_MS:
            self.assertTrue(has_new_segment, "no log segment began during the fault")
