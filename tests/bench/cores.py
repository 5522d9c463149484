"""What I/O threads change: each workload runs on a cluster with them and on one without.

All load goes to the leader. The CPU time of its event loop per request does not need spare cores
to be measured, and its inverse is the ceiling: the rate at which that loop would saturate. Members
decide for themselves when to use their threads, as in production.
"""

import concurrent.futures
import glob
import json
import os
import statistics
import subprocess
import sys
from argparse import Namespace
from collections import Counter
from typing import Any, Iterator

from tests.bench import measure, reconnect
from tests.bench.measure import Load
from tests.bench.sharing import TIMEOUT_SECONDS, CarefulTeam, SharedClient, percentile
from tests.bench.targets import WATCHED_SHARE, Result, Run, timing
from tests.harness.cluster import WRAPPER, Member, eventually
from tests.harness.secure import SecureClient

CONNECTIONS = 64
GENERATORS_MAX = 8
RECONNECTING = 2000
RECONNECT_SECONDS = 5  # at least: the TTL of the lock


def leader_of(members: list[Member]) -> Member:
    def leads(member: Member) -> bool:
        status = member.client.status()
        return status.leader == status.header.member_id

    return eventually("a member leads", lambda: next(filter(leads, members)))


def cpu_us(member: Member) -> Counter[str]:
    """CPU time so far: of the event loop, the I/O threads, and all threads."""
    used: Counter[str] = Counter()
    for task in glob.glob("/proc/%d/task/*" % member.process.pid):
        try:
            with open(task + "/comm", encoding="ascii") as comm, \
                    open(task + "/schedstat", encoding="ascii") as schedstat:
                name, us = comm.read(), int(schedstat.read().split()[0]) // 1000
        except OSError:
            continue  # the thread has exited
        used["all"] += us
        used["io"] += us * name.startswith("kvd-io")
        used["loop"] += us * (os.path.basename(task) == str(member.process.pid))
    return used


def combined(results: list[Result]) -> Result:
    """Of generators that ran side by side. Latencies are those of the slowest."""
    whole = dict(results[0])
    for field in ("done", "errors", "per_second"):
        whole[field] = sum(one[field] for one in results)
    for field in ("p50_us", "p99_us", "p999_us"):
        whole[field] = max(one[field] for one in results)
    whole["server_cpu_us"] *= results[0]["done"] / max(whole["done"], 1)
    return whole


def generator_options(mode: str, connections: int, arguments: Namespace) -> list[list[str]]:
    """A generator has one thread, so gets and puts use one on each CPU of --load-cpus."""
    if mode not in ("range", "put"):
        return [[]]
    count = min(len(os.sched_getaffinity(0)), GENERATORS_MAX) if arguments.load_cpus else 1
    return [["--connections", str((connections + number) // count), "--seed", str(number + 1)]
            for number in range(count)]


def sizes(arguments: Namespace) -> list[str]:
    return ["--keys", str(arguments.keys), "--value-size", str(arguments.value_size)]


def loop_cpu(target: float, mode: str, *options: str, connections: int = CONNECTIONS) -> Run:
    def run(system: str, members: list[Member], arguments: Namespace) -> Result:
        leader = leader_of(members)
        before: list[Counter[str]] = []

        def counters() -> Counter[str]:
            used = cpu_us(leader)
            if system == "kvd" and mode == "range":
                used["rounds"] = int(leader.metric("kvd_read_rounds_total"))
            return used

        common = timing(arguments) + sizes(arguments) * (mode != "kubernetes") + list(options)
        loads = [Load([leader], mode, common + own, members,
                      measuring=lambda: before.append(counters()))
                 for own in generator_options(mode, connections, arguments)]
        with concurrent.futures.ThreadPoolExecutor(len(loads)) as pool:
            result = combined(list(pool.map(Load.result, loads)))
        if mode == "kubernetes":
            result["errors"] += result["events"] < WATCHED_SHARE * result["writes"]
        if system == "kvd" and not result["errors"]:
            used, done = counters() - before[0], result["done"]
            result["figures"] = {
                "loop CPU, us (target: %.2f)" % target: used["loop"] / done,
                "I/O threads' CPU, us": used["io"] / done,
                "leader's total CPU, us": used["all"] / done,
                "measured rate, each/s": result["per_second"],
                "calculated ceiling, each/s": done * 1e6 / used["loop"]}
            if mode == "range":
                result["figures"]["reads per ReadIndex round"] = done / used["rounds"]
        return result
    return run


def lone_client(mode: str) -> Run:
    def run(_: str, members: list[Member], arguments: Namespace) -> Result:
        options = timing(arguments) + sizes(arguments) + ["--connections", "1"]
        result = dict(Load([leader_of(members)], mode, options, members).result())
        result["figures"] = {"p50, us (target: 1.10)": result["p50_us"],
                             "p99, us": result["p99_us"]}
        return result
    return run


class SharedSecureClient(SharedClient, SecureClient):
    pass


def reconnecting(must_hold: bool) -> Run:
    """A connected client holds a lock and sends small requests. Unless must_hold, failures are
    only reported."""
    def run(system: str, members: list[Member], arguments: Namespace) -> Result:
        leader, seconds = leader_of(members), max(arguments.seconds, RECONNECT_SECONDS)
        leader.client.put(reconnect.KEY, reconnect.KEY)
        client = SharedSecureClient(leader.endpoint, leader.pki, timeout=TIMEOUT_SECONDS)
        with CarefulTeam([client]) as team:
            quiet = team.measure(arguments.seconds)
            cpu = measure.cpu_seconds(members)
            with subprocess.Popen(
                    WRAPPER + [sys.executable, reconnect.__file__, str(leader.client_port),
                               leader.pki, str(RECONNECTING)],
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as crowd:
                assert crowd.stdout is not None
                crowd.stdout.readline()
                took = team.measure(seconds)
                told = crowd.communicate()[0]
            lost = not team.holds_lock()
        if crowd.returncode != 0:
            raise measure.LoadFailed("the reconnecting clients failed")
        waves = json.loads(told)
        done = RECONNECTING * len(waves["seconds"]) - waves["failed"]
        faults = lost + len(team.errors) + waves["failed"]
        return {
            "per_second": done / sum(waves["seconds"]),
            "errors": faults if must_hold and system == "kvd" else 0,
            "server_cpu_us": (measure.cpu_seconds(members) - cpu) * 1e6 / max(done, 1),
            "p50_us": percentile(took, 0.5), "p99_us": percentile(took, 0.99),
            "p999_us": percentile(took, 0.999),
            "figures": {"quiet p99, ms": percentile(quiet, 0.99) / 1e3,
                        "p99, ms (target: under 50 ms)": percentile(took, 0.99) / 1e3,
                        "all reconnected after, s": statistics.median(waves["seconds"]),
                        "lost locks": lost, "failed requests": len(team.errors),
                        "retried reconnections": waves["retries"],
                        "failed reconnections": waves["failed"]}}
    return run


def with_threads(system: str, arguments: Namespace) -> dict[str, str]:
    return {"--io-threads": str(arguments.io_threads)} if system == "kvd" else {}


def workloads() -> Iterator[tuple[str, Run, dict[str, Any]]]:
    """Name, workload, and further arguments of workloads.Workload."""
    for secure in (False, True):
        for threads in (False, True):
            rows = (
                ("lone get, TLS", lone_client("range")),
                ("get, TLS", loop_cpu(0.33, "range")),
                ("get, 256, TLS", loop_cpu(0.33, "range", connections=256)),
                ("Kubernetes mix, TLS", loop_cpu(0.5, "kubernetes")),
                ("watch fan-out, TLS", loop_cpu(
                    0.5, "watch", "--watchers", "1000", "--keys", "1", "--connections",
                    str(CONNECTIONS), "--writers", "1")),
                ("2,000 reconnect, TLS", reconnecting(must_hold=threads)),
            ) if secure else (
                ("lone get", lone_client("range")),
                ("lone put", lone_client("put")),
                ("get, 64 x 16", loop_cpu(0.4, "range", "--streams", "16")),
                ("put, 64", loop_cpu(0.45, "put")),
            )
            shared = {"fresh": True, "secure": secure, "cluster": ("threads", secure, threads)}
            for name, run in rows:
                name, baseline = "threads: " + name, "threads: %s, without" % name
                if threads:
                    yield name, run, dict(shared, options=with_threads, baseline=baseline)
                else:
                    yield baseline, run, dict(shared, options={"--io-threads": "0"}, system="kvd")
