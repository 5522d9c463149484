"""Restores --restore-mb of deleted and compacted keys with kvctl recover --exact, from the
members' backups, while other clients put keys.

Half of the keys are in a full backup and half in the log archive. The load runs in short rounds,
because the duration is unknown. The reported p99, with and without the restore, is the one that
nine rounds in ten stay within."""

import argparse
import concurrent.futures
import contextlib
import os
import subprocess
import time
from typing import Any

from tests.bench import measure
from tests.bench.measure import Load
from tests.harness import archive, kvctl
from tests.harness.client import op_put
from tests.harness.cluster import Cluster, Member, environment, eventually

PREFIX = b"/restore/"
VALUE_BYTES = 4000
TXN_KEYS = 125
DELETE_KEYS = 10000
LIMIT_SECONDS = 1800
BASELINE_ROUNDS = 10
P99_RATIO_MAX = 5
PUTS = ["--keys", "1000", "--connections", "4", "--warm-up", "0.1", "--seconds", "1"]


def store(member: Member, numbers: range) -> int:
    revision = 0
    for first in range(0, len(numbers), TXN_KEYS):
        revision = member.client.txn(timeout=LIMIT_SECONDS, success=[
            op_put(PREFIX + b"%09d" % number, os.urandom(VALUE_BYTES))
            for number in numbers[first:first + TXN_KEYS]]).header.revision
    return revision


def prepare(cluster: Cluster, keys: int) -> int:
    """Returns the revision that had all keys."""
    member = cluster.start_and_wait().members[0]
    store(member, range(keys // 2))
    for one in cluster.members:
        one.terminate(LIMIT_SECONDS)
    folder = archive.schedule(cluster)
    cluster.start()
    cluster.wait_ready(seconds=LIMIT_SECONDS)
    for one in cluster.members:
        eventually("a backup", lambda m=one: m.metric("kvd_backups_total"), LIMIT_SECONDS, 0.5)
    revision = store(member, range(keys // 2, keys))
    for first in range(0, keys, DELETE_KEYS):
        member.client.delete(PREFIX, PREFIX + b"%09d" % (first + DELETE_KEYS), LIMIT_SECONDS)
    latest = member.client.put(b"deleted", b"", timeout=LIMIT_SECONDS)
    member.client.compact(latest, physical=True, timeout=LIMIT_SECONDS)
    for one in cluster.members:
        eventually("the archive", lambda m=one: archive.reaches(
            archive.folder_of(folder, m), latest), LIMIT_SECONDS, 0.5)
        one.client.raw("Maintenance/Defragment", b"", timeout=LIMIT_SECONDS)
    return revision


def resident_mib(pid: int, name: str, field: str) -> float:
    """0 if the process is gone or has another name."""
    with contextlib.suppress(OSError), open("/proc/%d/status" % pid, encoding="utf-8") as file:
        status = dict(line.split()[:2] for line in file if len(line.split()) > 1)
        if status["Name:"] == name:
            return int(status.get(field + ":", 0)) / 1024
    return 0


def restore(members: list[Member], revision: int) -> dict[str, float]:
    """Returns the figures. A member's peak is sampled, because its VmHWM includes the setup."""
    peaks = {"member": 0.0, "replay process": 0.0, "kvctl": 0.0}
    began = replayed = time.monotonic()
    command = kvctl.command(members, "--command-timeout=60s", "recover", PREFIX.decode(),
                            "--exact", "--yes", "--rev", str(revision))
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, env=environment()) as client:
        children: set[int] = set()
        while client.poll() is None:
            if not peaks["replay process"]:
                children = {pid for one in members for pid in archive.children(one)}
            now = {"member": max(measure.memory_mib(one)["VmRSS"] for one in members),
                   "replay process": max(resident_mib(pid, "kvd-replay", "VmHWM")
                                         for pid in children),
                   "kvctl": resident_mib(client.pid, "kvctl", "VmHWM")}
            peaks = {name: max(peak, now[name]) for name, peak in peaks.items()}
            replayed = time.monotonic() if now["replay process"] else replayed
            if time.monotonic() > began + LIMIT_SECONDS:
                client.kill()
            time.sleep(0.05)
    if client.returncode != 0:
        raise measure.LoadFailed("kvctl recover ended with %d" % client.returncode)
    return {"restore, s": time.monotonic() - began, "of that reading backups, s": replayed - began,
            **{"peak MiB of " + name: peak for name, peak in peaks.items()}}


def typical_worst(rounds: list[dict[str, Any]]) -> dict[str, Any]:
    return sorted(rounds, key=lambda one: one["p99_us"])[(len(rounds) * 9 - 1) // 10]


def online_restore(_: str, program: str, arguments: argparse.Namespace) -> dict[str, Any]:
    keys = arguments.restore_mb * 10 ** 6 // VALUE_BYTES
    options = {"--quota-backend-bytes": str(max(4 * arguments.restore_mb * 10 ** 6, 2 << 30))}
    with Cluster("online-restore", arguments.members, options, program) as cluster:
        members = cluster.members
        revision = prepare(cluster, keys)
        usual = [Load(members, "put", PUTS).result() for _ in range(BASELINE_ROUNDS)]
        before_mib = max(measure.memory_mib(one)["VmRSS"] for one in members)
        rounds = []
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            restoring = pool.submit(restore, members, revision)
            while not rounds or not restoring.done():
                rounds.append(Load(members, "put", PUTS).result())
        figures = restoring.result()
        found = members[0].client.prefix(PREFIX, count_only=True, timeout=LIMIT_SECONDS).count

    result, baseline = dict(typical_worst(rounds)), typical_worst(usual)
    ratio = result["p99_us"] / baseline["p99_us"]
    result["errors"] = sum(one["errors"] for one in usual + rounds)
    if found != keys:
        print("%d of %d keys were restored" % (found, keys))
        result["errors"] += 1
    if ratio > P99_RATIO_MAX:
        print("the restore raised put p99 %.1f times; the limit is %d" % (ratio, P99_RATIO_MAX))
        result["errors"] += 1
    result["figures"] = {
        "MB restored": keys * VALUE_BYTES / 1e6,
        **figures,
        "MiB of member before": before_mib,
        "put p99 without, us": baseline["p99_us"],
        "put p99 meanwhile, us": result["p99_us"],
        "put p99 in the worst second, us": max(one["p99_us"] for one in rounds),
        "put p99 meanwhile / without": ratio,
    }
    return result
