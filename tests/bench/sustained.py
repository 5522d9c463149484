"""What users run, for minutes: etcd's Go client as an ordinary user with a certificate, on the
cluster of kvd init with its backups, or on etcd with mutual TLS and authentication."""

import os
import statistics
import threading
from argparse import Namespace
from typing import Any

from tests.bench import measure
from tests.bench.targets import Result, Run, go_benchmark
from tests.harness import secure
from tests.harness.cluster import Cluster, Member
from tests.harness.managed import ManagedCluster

USER = "bench"
KEY = "bench/key"
CLIENTS, CONNECTIONS = 1000, 100
TRIAL_REQUESTS = 20000  # warm the members up, and show the rate
MARGIN = 1.15  # the program takes a number of requests, not a time
# The program's keys are binary numbers, so its user needs the whole keyspace.
GRANTS = (("role", "add", USER), ("role", "grant-permission", USER, "readwrite", "", "--prefix"),
          ("user", "grant-role", USER, USER))

login_options: list[str] = []  # of the running cluster


def use_login(*paths: str) -> None:
    login_options[:] = [word for pair in zip(("--cacert", "--cert", "--key"), paths)
                        for word in pair]


class Kvd(ManagedCluster):
    def start_and_wait(self) -> "Kvd":
        super().start_and_wait()
        use_login(*self.login(USER).tls_files().values())
        for command in GRANTS:
            self.kvctl(*command)
        return self


class Etcd(secure.SecureCluster):
    def start_and_wait(self) -> "Etcd":
        super().start_and_wait()
        secure.cert("client", self.pki, USER)
        use_login(*(os.path.join(self.pki, name)
                    for name in ("ca.crt", USER + ".crt", USER + ".key")))
        for command in (*(("user", "add", name, "--no-password") for name in ("root", USER)),
                        *GRANTS, ("role", "add", "root"), ("user", "grant-role", "root", "root"),
                        ("auth", "enable")):
            self.etcdctl(*command)
        return self


def cluster_of(system: str, size: int, _: Any, program: str) -> Cluster:
    if system == "etcd":
        return Etcd(system, size, {"--client-cert-auth": None, "--peer-client-cert-auth": None},
                    program)
    return Kvd(system, size, None, program)


def compact(member: Member, revisions: list[int]) -> None:
    revision = member.client.status(timeout=60).header.revision
    member.client.compact(revision, timeout=60)
    revisions.append(revision)


def sustained(*command: str) -> Run:
    """A run that turns out too short is repeated with more requests."""
    def run(_: str, members: list[Member], arguments: Namespace) -> Result:
        if not arguments.has_newest:
            raise measure.Unsupported("it needs PEER=newest")
        seconds = arguments.sustained_seconds
        words = [*command, *login_options, "--sample", "--clients", str(CLIENTS),
                 "--conns", str(CONNECTIONS)]
        members[0].client.put(KEY.encode(), os.urandom(arguments.value_size))
        if command[0] == "put":
            words += ["--val-size", str(arguments.value_size),
                      "--key-space-size", str(arguments.keys)]
        result = go_benchmark(members, TRIAL_REQUESTS, words)
        result = go_benchmark(
            members, max(TRIAL_REQUESTS, int(result["per_second"] * seconds / 20)), words)
        total = 0
        compacted: list[int] = []
        while total / result["per_second"] < seconds:
            rate = max(result["per_second"], statistics.median(result["seconds"] or [0]))
            total = int(rate * seconds * MARGIN) + CLIENTS
            compaction = threading.Timer(seconds / 2, compact, (members[0], compacted))
            if command[0] == "put":
                compaction.start()
            result = go_benchmark(members, total, words, 10 * seconds)
            compaction.cancel()
        result["errors"] += command[0] == "put" and not compacted
        result["figures"] = {
            "minutes": total / result["per_second"] / 60,
            "requests in the worst second": min(result["seconds"], default=0),
            "peak memory of a member, MiB": max(measure.memory_mib(one)["VmHWM"]
                                                for one in members)}
        return result
    return run


SHARED = {"fresh": True, "cluster": "sustained", "cluster_type": cluster_of, "is_filled": False}

SUSTAINED = (("put", sustained("put"), SHARED), ("get", sustained("range", KEY), SHARED))
