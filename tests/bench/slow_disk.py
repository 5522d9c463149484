"""Measures stalls on a typical cloud disk: 3,000 IOPS and 125 MB/s (tests/chaos/slow_disk.c).
Each case runs while a client writes continuously. The targets are event-loop iterations within
25 ms, puts within 100 ms (2 s during the delete), and no leader change."""

import glob
import os
import re
import shutil
import tempfile
import threading
import time

from etcd3 import etcdrpc

from tests.bench import measure
from tests.bench.measure import Load
from tests.harness import cluster
from tests.harness.client import Client, Failed
from tests.harness.cluster import eventually
from tests.harness.ports import ROOT

SHIM = os.path.join(ROOT, "build", "rel", "chaos", "slow_disk.so")
KEYS = 100000
MILLION = 1000000
LARGE = 1400000
N_LARGE = 60
QUOTA = {"--quota-backend-bytes": str(8 << 30)}
SETTLE_SECONDS = 3
LIMIT_SECONDS = 120
PAUSE_SECONDS = 0.002  # between puts
RARE_SECONDS = 2.7     # between puts when the members must stay idle
LEASE_TTL = 5
MEMORY = "/dev/shm"    # used if it has space, to exclude the real disk's latency
MEMORY_BYTES = 8 << 30


def fill(members, keys=KEYS, times=1, size=256, clients=6, streams=64):
    for _ in range(times):
        Load(members, "fill", ["--connections", str(clients), "--streams", str(streams),
                               "--keys", str(keys), "--value-size", str(size), "--seconds",
                               "1", "--warm-up", "0"]).prepare()


def scatter(members):
    """Spreads the newest rows of adjacent keys across the database."""
    Load(members, "put", ["--connections", "16", "--streams", "16", "--keys", str(KEYS),
                          "--seconds", "10", "--warm-up", "0"]).prepare()


# ---- cases: setup and action -------------------------------------------------------------


def nothing(members):
    time.sleep(5)


def cold_range(members):
    found = members.leader().client.range(b"\0", b"\0", limit=KEYS, timeout=LIMIT_SECONDS)
    assert len(found.kvs) == KEYS, "%d keys were found" % len(found.kvs)


def compaction(members):
    leader = members.leader().client
    leader.compact(leader.status().header.revision, physical=True, timeout=LIMIT_SECONDS)


def checkpoints(members):
    """Triggers several checkpoints. With more clients, the measured put would queue."""
    fill(members.members, 20000, 3, 2048, clients=64, streams=1)


def idle(members):
    """Puts are rare in this case, because each one ends the idle period."""
    time.sleep(20)


def fetched_state(members):
    """A follower loses its database and receives a snapshot; the quorum does not need it."""
    lost = members.followers()[-1]
    lost.kill()
    for path in glob.glob(os.path.join(lost.data_dir, "state-*")):
        os.remove(path)
    time.sleep(1)
    lost.start(lost.options_used)
    eventually("the follower has received the snapshot", lambda: measure.metrics(lost).get(
        "kvd_state_fetches_completed_total"), LIMIT_SECONDS)


def deleted(members):
    leader = members.leader().client
    assert leader.delete(b"\0", b"\0", timeout=LIMIT_SECONDS) >= MILLION


def large_values(members):
    client = members.leader().client
    for number in range(N_LARGE):
        client.put(b"large/%d" % number, os.urandom(LARGE), timeout=30)


def busy(members):
    cold_range(members)
    fill(members.members, 20000, 1, 2048, clients=64, streams=1)
    compaction(members)


def scattered(members):
    fill(members.members)
    scatter(members.members)


CASES = (
    ("nothing", lambda members: fill(members.members), nothing, {}),
    ("range of 100,000 cold keys", scattered, cold_range, {"cache_mib": 32}),
    ("compaction of a million", lambda members: fill(members.members, KEYS, MILLION // KEYS + 1),
     compaction, {}),
    ("checkpoints", lambda members: None, checkpoints, {}),
    ("idle rescan of large values", large_values, idle,
     {"cache_mib": 32, "pause": RARE_SECONDS}),
    ("a member fetches the state", lambda members: fill(members.members, KEYS, 2, 1024),
     fetched_state, {}),
    ("delete of a million keys", lambda members: fill(members.members, MILLION), deleted, {}),
)


# ---- running a case ----------------------------------------------------------------------


class Puts(threading.Thread):
    """Sequential puts of a small key through one member."""

    def __init__(self, member, pause):
        super().__init__(daemon=True)
        self.client = Client(member.endpoint, LIMIT_SECONDS)
        self.pause = pause
        self.stopping = threading.Event()
        self.failed = 0
        self.took = []
        self.start()

    def run(self):
        while not self.stopping.wait(self.pause):
            began = time.monotonic()
            try:
                self.client.put(b"small", b"x")
            except Failed as failure:
                print("  a put failed: %s" % failure)
                self.failed += 1
            self.took.append(time.monotonic() - began)
        self.client.close()

    def finish(self):
        self.stopping.set()
        self.join()
        self.took.sort()
        return self.took


class Holder(threading.Thread):
    """Renews a lease as a lock holder does. It is lost if a whole TTL passes without a reply."""

    def __init__(self, member):
        super().__init__(daemon=True)
        self.renew = member.client.channel.stream_stream(
            "/etcdserverpb.Lease/LeaseKeepAlive", etcdrpc.LeaseKeepAliveRequest.SerializeToString,
            etcdrpc.LeaseKeepAliveResponse.FromString)
        self.lease = member.client.call("Lease/LeaseGrant",
                                        etcdrpc.LeaseGrantRequest(TTL=LEASE_TTL)).ID
        self.stopping = threading.Event()
        self.kept = False
        self.start()

    def run(self):
        while not self.stopping.is_set():
            self.stopping.wait(LEASE_TTL / 3)
            reply, = self.renew(iter([etcdrpc.LeaseKeepAliveRequest(ID=self.lease)]),
                                timeout=LEASE_TTL * 2 / 3)
            if reply.TTL <= 0:
                return
        self.kept = True

    def finish(self):
        self.stopping.set()
        self.join()
        return self.kept


def longest_waits(wait_logs):
    """The longest disk wait of any event loop, in ms, by system call and file type."""
    found = {}
    for path in wait_logs:
        with open(path, encoding="utf-8") as lines:
            for line in lines:
                ms, call, file = line.split(" ", 2)
                name = "%s of %s" % (call, re.sub(r"\d+", "N", os.path.basename(file.strip())))
                found[name] = max(found.get(name, 0), float(ms))
    return found


def data_directory():
    if os.path.isdir(MEMORY) and shutil.disk_usage(MEMORY).free >= MEMORY_BYTES:
        return tempfile.mkdtemp(prefix="kvd-slow-disk-", dir=MEMORY)
    return tempfile.mkdtemp(prefix="slow-disk-", dir=measure.FOLDER)


class SlowCluster(cluster.Cluster):
    """A cluster on slow disks that records the disk waits of its event loops."""

    def __init__(self, program, cache_mib):
        super().__init__("slow-disk", options=QUOTA, server=program)
        self.data = data_directory()
        for one in self.members:
            one.data_dir = os.path.join(self.data, one.name)
            one.variables = {"LD_PRELOAD": SHIM, "SLOW_DISK_TOLD": one.data_dir + ".waits",
                             "SLOW_DISK_CACHE_MIB": str(cache_mib)}

    def close(self, keep=False):
        super().close()
        shutil.rmtree(self.data, ignore_errors=True)

    def wait_logs(self):
        return glob.glob(os.path.join(self.data, "*.waits"))


def case(prepare, act, cache_mib=1024, pause=PAUSE_SECONDS, leased=False):
    def run(_, program, arguments):
        with SlowCluster(program, cache_mib) as members:
            members.start_and_wait()
            prepare(members)
            time.sleep(SETTLE_SECONDS)
            leader = members.leader()
            term = leader.client.status().raftTerm
            for path in members.wait_logs():
                os.truncate(path, 0)
            pages = measure.turns([leader])
            writer = Puts(leader, pause)
            holder = Holder(leader) if leased else None
            pauses = measure.Pauses()
            began = time.monotonic()
            act(members)
            took = time.monotonic() - began
            time.sleep(1)
            puts = writer.finish()
            paused = pauses.end()
            kept = members.leader() is leader and leader.client.status().raftTerm == term
            figures = {"longest turn, ms": measure.longest_turn(pages, measure.turns([leader])),
                       "longest put, ms": puts[-1] * 1e3,
                       "leader kept": float(kept), "seconds": took, **paused}
            if leased:
                figures["lease kept"] = float(holder.finish())
            for name, ms in longest_waits(members.wait_logs()).items():
                figures["the loop waited for " + name] = ms
        return {"done": len(puts), "errors": writer.failed, "per_second": len(puts) / took,
                "p50_us": puts[len(puts) // 2] * 1e6, "p99_us": puts[len(puts) * 99 // 100] * 1e6,
                "p999_us": puts[len(puts) * 999 // 1000] * 1e6, "server_cpu_us": 0,
                "figures": figures}
    return run


SLOW_DISK = [(name, case(prepare, act, **more)) for name, prepare, act, more in CASES]
BUSY_SLOW_DISK = case(lambda members: fill(members.members), busy, cache_mib=32, leased=True)
