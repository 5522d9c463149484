"""The workloads that have a speed target beside etcd or an earlier kvd: large reads, Kubernetes'
requests, puts, and the same through etcd's own benchmark program."""

import os
import random
import re
import subprocess
import time
from argparse import Namespace
from typing import Any, Callable, NamedTuple

from tests.bench import measure
from tests.bench.measure import Load
from tests.bench.storage import MILLION, puts, uniform
from tests.harness.client import op_put
from tests.harness.cluster import Member

Result = dict[str, Any]
Run = Callable[[str, list[Member], Namespace], Result]

LIMIT_SECONDS = 300
TXN_BYTES = 1 << 20
TXN_OPS = 128
CONNECTING_SECONDS = 2
WATCHED_SHARE = 0.9  # of the writes, at least, must reach the watches while they are measured


class Keys(NamedTuple):
    n: int
    size: int

    def prefix(self) -> str:
        return "list/%dx%d/" % self

    def store(self, member: Member) -> None:
        """Neighbouring keys lie far apart in the database, as they do after many updates."""
        prefix = self.prefix().encode()
        if member.client.prefix(prefix, count_only=True, timeout=LIMIT_SECONDS).count == self.n:
            return
        numbers = random.Random(1).sample(range(self.n), self.n)
        step = max(1, min(TXN_OPS, TXN_BYTES // self.size))
        value = os.urandom(self.size)
        for first in range(0, self.n, step):
            member.client.txn(timeout=LIMIT_SECONDS, success=[
                op_put(prefix + b"%08d" % number, value) for number in numbers[first:first + step]])


LARGE, SMALL, FEW = Keys(20000, 4096), Keys(50000, 256), Keys(500, 4096)


def timing(arguments: Namespace) -> list[str]:
    return ["--seconds", str(arguments.seconds), "--warm-up", str(arguments.warm_up)]


def listing(keys: Keys, mode: str = "list") -> Run:
    """One request at a time, to one member."""
    def run(system: str, members: list[Member], arguments: Namespace) -> Result:
        version = members[0].client.status().version
        is_old = system == "etcd" and list(map(int, version.split(".")[:2])) < [3, 7]
        if mode == "stream" and is_old:
            raise measure.Unsupported("etcd %s lacks RangeStream" % version)
        keys.store(members[0])
        result = dict(Load(members[:1], mode, timing(arguments) + [
            "--prefix", keys.prefix(), "--keys", str(keys.n), "--value-size", str(keys.size),
            "--connections", "1"], watched=members).result())
        if result["done"]:
            # The requests at both ends of the measured time are not counted, and few are between.
            rate = 1e6 / result["mean_us"]
            result["server_cpu_us"] *= result["per_second"] / rate
            result["per_second"] = rate
        return result
    return run


def large_gets(_: str, members: list[Member], arguments: Namespace) -> Result:
    options = ["--keys", "16", "--value-size", str(1 << 20), "--connections", "4"]
    Load(members, "fill", options).prepare()
    return dict(Load(members, "range", options + timing(arguments)).result())


def kubernetes(_: str, members: list[Member], arguments: Namespace) -> Result:
    result = dict(Load(members, "kubernetes", timing(arguments)).result())
    share = result["events"] / max(result["writes"], 1)
    result["figures"] = {"watch events per write": share}
    result["errors"] += share < WATCHED_SHARE
    return result


def go_benchmark(members: list[Member], total: int, options: list[str],
                 limit_seconds: float = LIMIT_SECONDS) -> Result:
    """With --sample, "seconds" has the number of requests that began in each whole second after
    the program has connected."""
    command = [measure.from_newest_etcd("benchmark"), *options, "--precise", "--total", str(total),
               "--endpoints", ",".join(one.endpoint for one in members)]
    cpu = measure.cpu_seconds(members)
    done = subprocess.run(command, capture_output=True, text=True, check=False,
                          timeout=limit_seconds)
    rate = re.search(r"Requests/sec:\s(\S+)", done.stdout)
    if done.returncode != 0 or rate is None or "Error distribution" in done.stdout:
        raise measure.LoadFailed("etcd's benchmark failed:\n" + done.stdout + done.stderr[-500:])
    seconds = re.findall(r"^\d{10},.*,(\d+)$", done.stdout, re.MULTILINE)
    result: Result = {"per_second": float(rate[1]), "errors": 0,
                      "server_cpu_us": (measure.cpu_seconds(members) - cpu) * 1e6 / total,
                      "seconds": [int(count) for count in seconds[CONNECTING_SECONDS:-1]]}
    # It omits percentiles for which there are too few requests.
    for field, label in (("p50_us", "50% in"), ("p99_us", "99% in"), ("p999_us", "99.9% in")):
        found = re.search(r" %s (\S+)" % label, done.stdout)
        found = found or re.search(r"Slowest:\s(\S+)", done.stdout)
        result[field] = float(found[1]) * 1e6 if found else 0
    return result


def go_client(per_second: int, clients: int, command: str, keys: Keys, *options: str) -> Run:
    """The program takes a number of requests: per_second is about what etcd answers."""
    def run(_: str, members: list[Member], arguments: Namespace) -> Result:
        if not arguments.has_newest:
            raise measure.Unsupported("it needs PEER=newest")
        words = [command, "--clients", str(clients), "--conns", str(min(clients, 100)), *options]
        if command == "range":
            keys.store(members[0])
            words += ["--prefix", keys.prefix()] if keys.n > 1 else [keys.prefix() + "00000000"]
            go_benchmark(members, len(members), words)  # one request warms each member up
        else:
            words += ["--val-size", str(keys.size), "--key-space-size", str(keys.n)]
        return go_benchmark(members, max(int(per_second * arguments.seconds), clients), words)
    return run


def large_puts_then_memory(system: str, members: list[Member], arguments: Namespace) -> Result:
    result = dict(puts(100 << 10, 16)(system, members, arguments))
    time.sleep(1)
    memory = [measure.memory_mib(member) for member in members]
    for kind in ("RssAnon", "VmRSS"):
        result["figures"][kind + " after all, MiB"] = max(one[kind] for one in memory)
    return result


LISTS = (("list 20,000 x 4 KiB", listing(LARGE)),
         ("stream 20,000 x 4 KiB", listing(LARGE, "stream")),
         ("list 50,000 x 256 B", listing(SMALL)),
         ("stream 50,000 x 256 B", listing(SMALL, "stream")))
SHARED = {"fresh": True, "cluster": "targets"}
UNCACHED = {"fresh": True, "cluster": "uncached", "system": "kvd",
            "options": {"--read-cache-bytes": "4MiB"}}

# Name, workload, and further arguments of workloads.Workload.
TARGETS = (
    ("put 256 B, 64", puts(256, 64), dict(SHARED, released=True)),
    *((name, run, SHARED) for name, run in LISTS),
    *((name + ", 4 MiB cache", run, dict(UNCACHED, beside="target: " + name))
      for name, run in LISTS),
    ("get 1 MiB, 4", large_gets, SHARED),
    ("Go: put 256 B, 1,000", go_client(6000, 1000, "put", Keys(10000, 256)), SHARED),
    ("Go: get 256 B, 1,000", go_client(8000, 1000, "range", Keys(1, 256)), SHARED),
    ("Go: get 1 MiB, 4", go_client(200, 4, "range", Keys(1, 1 << 20)), SHARED),
    ("Go: list 500 x 4 KiB, 4", go_client(80, 4, "range", FEW), SHARED),
    ("Go: list 20,000 x 4 KiB", go_client(3, 1, "range", LARGE), SHARED),
    ("Go: stream 20,000 x 4 KiB", go_client(3, 1, "range", LARGE, "--stream"), SHARED),
    ("Go: list 50,000 x 256 B", go_client(3, 1, "range", SMALL), SHARED),
    ("put 100 KiB, 16", large_puts_then_memory, SHARED),
    ("Kubernetes mix, TLS", kubernetes, {"secure": True}),
    ("get, a million keys", uniform("range"), dict(MILLION, fresh=True)),
)
