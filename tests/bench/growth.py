"""Workloads that run on one member at two sizes, to find costs that grow faster than the work.

Each takes a scale, 1 or 10, and records its costs in a Meter."""

import contextlib
import itertools
import os
import random
import resource
import socket
import ssl
import statistics
import tempfile
import time
from argparse import Namespace
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable, Iterable, Iterator

from etcd3 import etcdrpc

from tests.bench import measure
from tests.bench.backups import enable_backups
from tests.bench.measure import Load
from tests.bench.meter import LIMIT_SECONDS, Meter
from tests.bench.targets import Result
from tests.harness import kvctl
from tests.harness.client import Failed, prefix_end
from tests.harness.cluster import Cluster, eventually
from tests.harness.secure import SecureCluster
from tests.harness.wire import message

SCALES = (1, 10)
TXN_OPS = 100
LARGE_TXN_OPS = 1000
WRITERS = 8
LARGE_WRITERS = 2  # a longer queue of large transactions can exceed etcd's request timeout
OPTIONS = {
    "--quota-backend-bytes": str(8 << 30),
    "--max-txn-ops": str(LARGE_TXN_OPS),
    "--log-level": "error",  # etcd would log every key of a slow transaction
}
REWRITE_SECONDS = 4  # within which a member begins an automatic rewrite
ARCHIVE_SECONDS = 2  # within which kvd archives a write
TRIM_SECONDS = 12  # within which kvd returns free memory
LONGEST = "longest event-loop iteration, ms"  # only kvd reports it
HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])
HTTP2_SETTINGS_ACK = bytes([0, 0, 0, 4, 1, 0, 0, 0, 0])


def key_of(prefix: bytes, number: int) -> bytes:
    return b"%s%09d" % (prefix, number)


def transactions(prefix: bytes, numbers: Iterable[int], size: int,
                 ops: int = TXN_OPS) -> Iterator[bytes]:
    """Encoded transactions that put those keys. Only the names differ between the puts."""
    sample = key_of(prefix, 0)
    put = message((2, message((2, message((1, sample), (2, os.urandom(size)))))))
    before, after = put.split(sample, 1)
    rest = iter(numbers)
    while keys := [key_of(prefix, number) for number in itertools.islice(rest, ops)]:
        yield before + (after + before).join(keys) + after


def shuffled(n: int) -> list[int]:
    return random.Random(1).sample(range(n), n)


def require(found: int, expected: int, what: str) -> None:
    if found != expected:
        raise measure.LoadFailed("%s: expected %d, but found %d" % (what, expected, found))


class Store(Meter):
    """The single member of a fresh cluster."""

    def __init__(self, cluster: Cluster, system: str, arguments: Namespace) -> None:
        super().__init__(cluster.members[0])
        self.cluster = cluster
        self.is_kvd = system == "kvd"
        self.arguments = arguments
        self.client = self.member.client
        self.client.timeout = LIMIT_SECONDS

    def write(self, txns: Iterable[bytes], writers: int = WRITERS) -> None:
        with ThreadPoolExecutor(writers) as pool:
            list(pool.map(lambda txn: len(self.client.raw("KV/Txn", txn)), txns))

    def revision(self) -> int:
        return self.client.range(b"none").header.revision

    def note_longest_iteration(self) -> None:
        """The metric covers one process, so call this before the member stops."""
        if self.is_kvd and self.member.running():
            self.costs[LONGEST] = max(self.costs.get(LONGEST, 0.0),
                                      self.member.metric("kvd_turn_own_max_seconds") * 1e3)

    def terminate(self) -> None:
        self.note_longest_iteration()
        self.member.terminate(LIMIT_SECONDS)

    def wait_ready(self) -> None:
        self.cluster.wait_ready(seconds=LIMIT_SECONDS)


# ---- the workloads ----


def resumed_watches(store: Store, scale: int) -> None:
    """The changes of each prefix are spread evenly among 100,000 x scale other writes."""
    cases = {"10 watchers of a tenth": (b"dense/", 10, 10000 * scale),
             "many watchers of 3,000 keys": (b"sparse/", 100 * scale, 3000)}
    series = [list(transactions(b"busy/", range(10000), 32)) * 10 * scale]
    series += [list(transactions(prefix, range(keys), 32)) for prefix, _, keys in cases.values()]
    store.write(txn for _, txn in sorted(
        ((number + 1) / len(one), txn) for one in series for number, txn in enumerate(one)))
    for name, (prefix, watchers, keys) in cases.items():
        store.settle()
        with store.cost(name):
            Load([store.member], "resume", [
                "--connections", "10", "--streams", str(watchers // 10), "--keys", str(keys),
                "--prefix", prefix.decode(), "--revision", "2", "--warm-up", "0.2",
                "--seconds", str(measure.LOAD_LIMIT_SECONDS)]).prepare()


def log_and_blame(store: Store, scale: int) -> None:
    keys = 30000 * scale

    def show(name: str, command: str, changes: int) -> None:
        store.settle()
        with store.cost(name):
            text = kvctl.must([store.member], command, "--prefix", "log/", seconds=LIMIT_SECONDS)
        require(text.count("log/"), changes, name)

    store.write(transactions(b"log/", range(keys), 1))
    show("log --prefix", "log", keys)
    show("blame --prefix", "blame", keys)
    store.client.delete(b"log/", prefix_end(b"log/"))
    show("log --prefix of deleted keys", "log", 2 * keys)


def previous_values(store: Store, scale: int) -> None:
    """Replays the versions of one key with prev_kv, before and after it is deleted."""
    versions, key = 4000 * scale, key_of(b"hot/", 0)
    request = etcdrpc.WatchRequest(create_request=etcdrpc.WatchCreateRequest(
        key=key, start_revision=2, prev_kv=True))
    store.write(transactions(b"hot/", [0] * versions, 32, ops=1))
    for state, expected in ("live", versions), ("deleted", versions + 1):
        store.settle()
        with store.cost("replay of a %s key" % state):
            responses = etcdrpc.WatchStub(store.client.channel).Watch(iter([request]),
                                                                      timeout=LIMIT_SECONDS)
            events = []
            while len(events) < expected:
                events += next(responses).events
            responses.cancel()
        require(sum(event.HasField("prev_kv") for event in events), expected - 1, "prev_kv")
        store.client.delete(key)


def churn(store: Store, scale: int) -> None:
    """As under Kubernetes, each period updates all objects and compacts the period before."""
    def run_periods(count: int) -> None:
        for _ in range(count):
            revision = store.revision()
            store.write(transactions(b"object/", shuffled(400 * scale), 4096))
            store.client.compact(revision)
            store.settle()
            time.sleep(REWRITE_SECONDS)
            store.settle()

    run_periods(3)  # until the file has its final size
    with store.cost("four periods", writes=True):
        run_periods(4)


def save_snapshot(store: Store) -> None:
    """The cost includes that of kvctl, which writes the file."""
    path = store.member.data_dir + "/saved.db"
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    with store.cost("backup", writes=True):
        kvctl.must([store.member], "snapshot", "save", path, seconds=LIMIT_SECONDS)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    store.costs["backup, CPU ms"] += (sum(after[:2]) - sum(before[:2])) * 1e3
    store.costs["backup, MB written"] += os.path.getsize(path) / 1e6


def evict_raft_log(data_dir: str) -> None:
    """After a restart, Linux has cached the last segment in large units, and counts a whole
    unit as written for each append. That is no cost of backups."""
    for entry in os.scandir(data_dir + "/log"):
        with open(entry.path, "rb") as segment:
            os.posix_fadvise(segment.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def automatic_backups(store: Store, scale: int) -> None:
    """etcd has none, so it saves a snapshot instead, and archives nothing."""
    numbers = shuffled(50000 * scale)
    store.write(transactions(b"key/", numbers, 256))
    store.settle()
    with tempfile.TemporaryDirectory(dir=store.cluster.folder) as directory:
        if store.is_kvd:
            enable_backups(store.member, directory + "/backups")
            store.wait_ready()
            with store.cost("backup", writes=True):
                eventually("the backup is complete",
                           lambda: store.member.metric("kvd_backups_total"), LIMIT_SECONDS, 0.5)
            evict_raft_log(store.member.data_dir)
        else:
            save_snapshot(store)
        with store.cost("update all keys", writes=True):
            store.write(transactions(b"key/", numbers, 256))
            time.sleep(ARCHIVE_SECONDS)
        eventually("the backup's copy of the database is deleted",
                   lambda: not os.path.exists(store.member.data_dir + "/copy.db"), LIMIT_SECONDS, 1)
        store.terminate()


def large_store(store: Store, scale: int) -> None:
    """Keys with values of 32 bytes, written in random order."""
    keys = store.arguments.large_keys * scale // SCALES[-1]
    numbers = shuffled(keys)
    with store.cost("load", writes=True):
        store.write(transactions(b"key/", numbers, 32, LARGE_TXN_OPS), LARGE_WRITERS)
    with store.cost("2,000 gets"):
        found = [store.client.get(key_of(b"key/", number))
                 for number in random.Random(2).choices(numbers, k=2000)]
    require(found.count(None), 0, "missing keys")
    with store.cost("list a hundredth"):
        listed = store.client.range(b"key/", key_of(b"key/", keys // 100))
    require(len(listed.kvs), keys // 100, "listed keys")
    store.write(transactions(b"key/", numbers[::10], 32, LARGE_TXN_OPS), LARGE_WRITERS)
    store.settle()
    with store.cost("compact a tenth", writes=True):
        store.client.compact(store.revision(), physical=True)
    store.terminate()
    store.cluster.start()
    store.wait_ready()
    store.settle()
    store.costs["restart, CPU ms"] = store.usage()[0]
    store.costs["anonymous memory, MiB"] = measure.memory_mib(store.member)["RssAnon"]
    require(store.client.prefix(b"key/", count_only=True).count, keys, "keys")


def idle_connections(store: Store, scale: int) -> None:
    """HTTP/2 over mutual TLS, without a call."""
    member = store.member
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(member.pki + "/ca.crt")
    context.load_cert_chain(member.pki + "/root.crt", member.pki + "/root.key")
    context.set_alpn_protocols(["h2"])
    before = measure.memory_mib(member)["RssAnon"]
    with contextlib.ExitStack() as held:
        for _ in range(90 * scale):
            connection = held.enter_context(context.wrap_socket(
                socket.create_connection(("127.0.0.1", member.client_port), LIMIT_SECONDS),
                server_hostname="127.0.0.1"))
            connection.sendall(HTTP2_PREFACE)
            require(len(connection.recv(9)), 9, "bytes of the server's first frame")
            connection.sendall(HTTP2_SETTINGS_ACK)
        time.sleep(TRIM_SECONDS)
        store.costs["anonymous memory, MiB"] = measure.memory_mib(member)["RssAnon"] - before


# ---- running and reporting ----


def at_both_sizes(work: Callable[[Store, int], None],
                  cluster_type: type[Cluster] = Cluster) -> Callable[..., Result]:
    def run(system: str, program: str, arguments: Namespace) -> Result:
        costs = []
        for scale in SCALES:
            with cluster_type(system + "-" + work.__name__, 1, OPTIONS, program) as cluster:
                store = Store(cluster.start_and_wait(), system, arguments)
                try:
                    work(store, scale)
                except Failed as failure:
                    raise measure.LoadFailed("a request failed: %s" % failure) from None
                store.note_longest_iteration()
                costs.append(store.costs)
        return {"errors": 0, "growth": {name: [one[name] for one in costs] for name in costs[0]}}
    return run


def print_growth(workload: str, results: dict[str, list[Result]]) -> None:
    """Prints the medians of each system's rounds, and their ratio at the larger size."""
    print("\n%-44s %-14s%12s%12s%12s" % (workload, "", "small", "large", "growth"))
    for name in dict.fromkeys(name for rounds in results.values() for name in rounds[0]["growth"]):
        large = {}
        for system, rounds in results.items():
            if name not in rounds[0]["growth"]:
                continue
            small, large[system] = map(statistics.median,
                                       zip(*(one["growth"][name] for one in rounds)))
            print("  %-42s %-14s%12.1f%12.1f%12s" % (
                name, system, small, large[system], measure.ratio(large[system], small)))
        if len(large) == 2:
            print("  %-42s %-14s%24s" % (name, "/".join(large), measure.ratio(*large.values())))


# Name, workload, and further arguments of workloads.Workload.
GROWTH: tuple[tuple[str, Callable[..., Result], dict[str, Any]], ...] = (
    ("resumed watches", at_both_sizes(resumed_watches), {}),
    ("log and blame", at_both_sizes(log_and_blame), {"system": "kvd"}),
    ("prev_kv", at_both_sizes(previous_values), {}),
    ("puts with compactions", at_both_sizes(churn), {}),
    ("automatic backups", at_both_sizes(automatic_backups), {}),
    ("idle TLS clients", at_both_sizes(idle_connections, SecureCluster), {}),
    ("large store", at_both_sizes(large_store), {}),
)
