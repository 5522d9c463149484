"""One seeded life of a three-member cluster on small volumes, checked against a model.

Each cycle grows the store under interleaved prefixes with mixed value sizes, deletes most of it
and compacts. A fault follows while the members rewrite their databases. Once the cluster has
settled, its data and all sizes are compared with the model. A client holds a lock throughout,
and another one writes steadily."""

import glob
import itertools
import os
import random
import statistics
import threading
import time
from typing import Callable

from etcd3 import etcdrpc

from tests.chaos.disk import Disk
from tests.harness import kvctl, timing
from tests.harness.api import Api
from tests.harness.client import Client, Failed, op_put, prefix_end
from tests.harness.cluster import Cluster, Member, eventually
from tests.harness.leases import Lease

MIB = 1 << 20
VOLUME_BYTES = 512 * MIB
QUOTA = 24 * MIB
OPTIONS = {"--quota-backend-bytes": str(QUOTA), "--auto-compaction-retention": "0"}
ROW_BYTES = 55  # measured in the file: what a row takes beside its key and value
USAGE_SLACK = 128 << 10  # empty tables, members, leases and the steady writer's last rows
FILE_SLACK = 5 * MIB
# 1.25 times what is retained, a growth step, and two segments.
LOG_BOUND = 2.25 * VOLUME_BYTES / 16 + 2 * VOLUME_BYTES / 1024
VALUE_SIZES = ((100, 500), (200, 300), (900, 3000), (2050, 2200), (3000, 40000))
TXN_BYTES = 256 << 10
LOCK_TTL = 20
WAIT_SECONDS = 90
SETTLE_SECONDS = 2
FAULTS = ("kill", "power cut", "full disk", "restart", "hot key")


def databases(member: Member) -> list[str]:
    return glob.glob(os.path.join(member.data_dir, "state-*.db"))


def total_size(paths: list[str]) -> int:
    total = 0
    for path in paths:
        try:
            total += os.path.getsize(path)
        except FileNotFoundError:
            pass
    return total


class SteadyWriter(threading.Thread):
    """Overwrites one key through each member in turn, and samples the size of the Raft logs."""

    def __init__(self, members: list[Member]) -> None:
        super().__init__(daemon=True)
        self.members = members
        self.stopping = threading.Event()
        self.acknowledged = 0  # revision
        self.log_peak = 0

    def run(self) -> None:
        clients = [Client(member.endpoint, timeout=1) for member in self.members]
        for member, client in itertools.cycle(zip(self.members, clients)):
            if self.stopping.wait(0.05):
                break
            if os.path.ismount(os.path.dirname(member.data_dir)) and member.running():
                self.log_peak = max(self.log_peak,
                                    total_size(glob.glob(member.data_dir + "/log/*")))
            try:
                self.acknowledged = client.put(b"steady", b"")
            except Failed:
                pass
        for client in clients:
            client.close()


class Life:
    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.cluster = cluster
        self.members = cluster.members
        self.random = random.Random(seed)
        self.model: dict[bytes, bytes] = {}
        self.numbers = itertools.count()
        self.disks: dict[Member, Disk] = {}
        self.writer = SteadyWriter(self.members)
        self.lease: Lease | None = None
        self.worst = {"usage": 0.0, "file": 0.0, "backup": 0.0}

    def begin(self) -> None:
        for member in self.members:
            disk = Disk(member.data_dir + ".img", member.data_dir + "-volume")
            disk.make(VOLUME_BYTES)
            self.disks[member] = disk
            member.data_dir = os.path.join(disk.folder, "data")
        self.cluster.start_and_wait()
        self.lease = Lease(self.cluster, LOCK_TTL)
        self.lease.keep()
        with Api(self.members[0].endpoint) as api:
            key = api.call("v3lockpb.Lock/Lock", name=b"job", lease=self.lease.id).key
        self.hold = self.members[0].client.get(key)
        self.first_put_seconds = self.put_seconds()
        self.writer.start()

    def end(self) -> None:
        self.writer.stopping.set()
        if self.writer.is_alive():
            self.writer.join()
        if self.lease is not None:
            self.lease.lost = self.lease.lost or time.monotonic()  # ends the renewals
            self.lease.abandon()
        for member, disk in self.disks.items():
            if member.running():
                member.kill()
            disk.remove()

    # ---- the workload ----

    def write(self, call: Callable[[Client], object]) -> None:
        """Leadership moves after a fault, so the call, which is idempotent, may be repeated."""
        client = self.random.choice(self.members).client
        eventually("a write succeeds", lambda: call(client) is not None, WAIT_SECONDS)

    def put_seconds(self) -> float:
        took = []
        for _ in range(30):
            began = time.monotonic()
            self.members[0].client.put(b"probe", b"", timeout=WAIT_SECONDS)
            took.append(time.monotonic() - began)
        return statistics.median(took)

    def row_bytes(self) -> int:
        return sum(len(key) + len(value) + ROW_BYTES for key, value in self.model.items())

    def grow(self, prefixes: list[bytes]) -> None:
        """To 80% of the quota, which requires that the last cycle's space was freed."""
        sizes = self.random.sample(VALUE_SIZES, self.random.randint(1, 2))
        room = QUOTA * 8 // 10 - self.row_bytes()
        while room > 0:
            pairs: dict[bytes, bytes] = {}
            goal = max(room - TXN_BYTES, 0)
            while len(pairs) < 128 and room > goal:
                key = b"%s%07d" % (self.random.choice(prefixes), next(self.numbers))
                pairs[key] = self.random.randbytes(self.random.randint(*self.random.choice(sizes)))
                room -= len(key) + len(pairs[key]) + ROW_BYTES
            puts = [op_put(key, value) for key, value in pairs.items()]
            self.write(lambda client: client.txn(success=puts, timeout=WAIT_SECONDS))
            self.model.update(pairs)

    def delete(self, prefix: bytes) -> None:
        self.write(lambda client: client.delete(prefix, prefix_end(prefix), WAIT_SECONDS))
        self.model = {key: value for key, value in self.model.items()
                      if not key.startswith(prefix)}

    def compact(self) -> None:
        self.write(lambda client: client.compact(client.put(b"probe", b""), True, WAIT_SECONDS)
                   or True)

    # ---- faults ----

    def stop_during_rewrite(self, member: Member) -> None:
        """Pauses the member while it has two databases. A rewrite is short, so further ones are
        requested until one is caught."""
        delay = self.random.uniform(0, 0.06)
        deadline = time.monotonic() + WAIT_SECONDS
        defragment = member.client.channel.unary_unary("/etcdserverpb.Maintenance/Defragment")
        call = None
        while time.monotonic() < deadline:
            if len(databases(member)) == 2:
                time.sleep(delay)
                member.pause()
                eventually("the member is paused", lambda: is_paused(member), pause=0.001)
                if len(databases(member)) == 2:
                    return
                member.resume()
                delay /= 2
            elif (call is None or call.done()) and \
                    os.path.getsize(databases(member)[0]) < 2 * self.row_bytes() + FILE_SLACK:
                call = defragment.future(b"", timeout=WAIT_SECONDS)
            time.sleep(0.002)
        raise AssertionError("%s never rewrote its database" % member.name)

    def crash(self, member: Member, cuts_power: bool) -> None:
        self.stop_during_rewrite(member)
        if cuts_power:
            self.disks[member].cut_power()
        member.kill()
        if cuts_power:
            self.disks[member].restore_power()
        self.cluster.start(member)

    def stays_full(self, member: Member, leave: int) -> bool:
        """A full member truncates its Raft log if it can, so that space is taken too."""
        self.disks[member].fill(leave)
        time.sleep(SETTLE_SECONDS)
        return bool(member.metric("kvd_disk_full")) and self.disks[member].free() < leave + MIB

    def fill_disks(self, members: list[Member]) -> None:
        left = {member: self.random.choice((4, 20)) * MIB for member in members}
        for member in members:
            self.disks[member].fill(left[member])
        for member in members:
            eventually("the disk is full", lambda: self.stays_full(member, left[member]),
                       WAIT_SECONDS)
            done = kvctl.run([member], "defrag")
            assert done.returncode != 0 and "free some disk space" in done.stderr, done
        for member in members:
            self.disks[member].make_room()

    def overwrite_hot_key(self) -> None:
        """Large writes for the Raft log, which leave no data."""
        value = self.random.randbytes(MIB)
        for number in range(48):
            self.write(lambda client: client.put(b"hot", value, WAIT_SECONDS))
            if number % 6 == 5:
                self.compact()
        self.delete(b"hot")

    def inject(self, fault: str) -> None:
        member = self.random.choice(self.members)
        if fault in ("kill", "power cut"):
            self.crash(member, fault == "power cut")
        elif fault == "full disk":
            self.fill_disks(self.random.choice(([member], self.members)))
        elif fault == "restart":
            assert member.terminate() == 0, member.log_tail()
            self.cluster.start(member)
        else:
            self.overwrite_hot_key()
        self.cluster.wait_ready(seconds=WAIT_SECONDS)

    # ---- checks ----

    def check_sizes(self, member: Member) -> bool:
        rows = self.row_bytes()
        usage = member.metric("etcd_mvcc_db_total_size_in_use_in_bytes")
        assert abs(usage - rows) <= rows / 4 + USAGE_SLACK, ("usage", usage, rows)
        path, = databases(member)
        size = max(os.path.getsize(path), member.client.status().dbSize)
        assert size <= 2 * rows + FILE_SLACK, ("file", size, rows)
        self.worst["usage"] = max(self.worst["usage"], abs(usage / rows - 1))
        self.worst["file"] = max(self.worst["file"], size / rows)
        return True

    def check_backup(self, member: Member) -> None:
        path = os.path.join(self.cluster.folder, "backup.db")
        kvctl.must([member], "snapshot", "save", path)
        kvctl.must([member], "snapshot", "status", path)
        size, rows = os.path.getsize(path), self.row_bytes()
        os.unlink(path)
        assert size <= 2 * rows + FILE_SLACK, ("backup", size, rows)
        self.worst["backup"] = max(self.worst["backup"], size / rows)

    def check_data(self, member: Member) -> None:
        acknowledged = self.writer.acknowledged
        found = member.client.prefix(b"data/", timeout=WAIT_SECONDS).kvs
        assert {pair.key: pair.value for pair in found} == self.model, member.name
        assert member.client.get(b"steady").mod_revision >= acknowledged
        assert member.client.get(self.hold.key) == self.hold, "the lock was lost"

    def check(self) -> None:
        self.compact()
        for member in self.members:
            eventually("the sizes of %s settle" % member.name, lambda: self.check_sizes(member),
                       WAIT_SECONDS, pause=0.2)
            self.check_data(member)
            assert "database-damaged" not in member.log_text(), member.name
        self.check_backup(self.random.choice(self.members))
        assert self.lease is not None and self.lease.lost is None, "the lease expired"
        assert self.writer.log_peak <= LOG_BOUND, ("Raft log", self.writer.log_peak)
        assert not self.members[0].client.call("Maintenance/Alarm", etcdrpc.AlarmRequest()).alarms
        timing.limit("a put", self.put_seconds(), 3 * self.first_put_seconds + 0.002)

    def cycle(self, number: int, fault: str) -> None:
        prefixes = [b"data/%d/%d/" % (number, i) for i in range(self.random.randint(4, 8))]
        self.grow(prefixes)
        for prefix in prefixes[1:] + [b"data/%d/" % (number - 2)]:
            self.delete(prefix)
        self.compact()
        self.inject(fault)
        self.check()


def is_paused(member: Member) -> bool:
    """Every thread is, so none is inside a sync when the power goes."""
    states = []
    for path in glob.glob("/proc/%d/task/*/stat" % member.process.pid):
        with open(path, encoding="ascii") as stat:
            states.append(stat.read().rpartition(")")[2].split()[0])
    return set(states) == {"T"}
