"""Two teams share a cluster. One is careless (careless.py) and, on kvd, under a quota. The other
holds a lock and sends small requests: first alone, then for twice as long beside the first.

On kvd, each of these is an error: a failed request or a lost lock of the second team, a member
over the memory limit, and a kvctl top that does not rank the careless team first. For etcd they
are only reported."""

import concurrent.futures
import itertools
import json
import os
import subprocess
import sys
import threading
import time

import grpc
from etcd3 import etcdrpc

from tests.bench import careless, measure
from tests.harness import kvctl
from tests.harness.client import Client, Failed, op_put
from tests.harness.cluster import Cluster
from tests.harness.wire import find, message

MEMORY_MIB = 512
# What kvd derives from a cgroup with that limit.
CAPPED = {"--max-response-bytes": "128MiB", "--max-user-calls": "16384"}
STORE_BYTES = 256 << 20
QUOTA = ("--bytes", str(64 << 20), "--keys", "100000")
DATA_KEYS = 32768
DATA_VALUE = 1024
LOCK = b"/careful/job"
LOCK_TTL = 5
REQUESTS_PER_SECOND = 100
TIMEOUT_SECONDS = 3
ROOT = ("--user", "root:pw")


class MemoryLimit:
    """Kills a member whose anonymous memory exceeds the limit, as a container would. This needs
    no privileges, unlike a cgroup, but can miss a short peak; VmHWM has that."""

    def __init__(self, members):
        self.members = members
        self.anonymous_mib = self.resident_mib = 0
        self.stop = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        self.thread.join()

    def check(self, member):
        try:
            memory = measure.memory_mib(member)
        except OSError:
            return  # it has exited
        self.anonymous_mib = max(self.anonymous_mib, memory.get("RssAnon", 0))
        self.resident_mib = max(self.resident_mib, memory.get("VmHWM", 0))
        if memory.get("RssAnon", 0) > MEMORY_MIB:
            member.kill()

    def run(self):
        while not self.stop.wait(0.05):
            for member in self.members:
                if member.running():
                    self.check(member)


class SharedClient(Client):
    """For several threads: a failed call must not close the channel under the others."""

    def outcome(self, method, request, timeout):
        try:
            return method(request, timeout=self.timeout, metadata=self.metadata)
        except grpc.RpcError as error:
            raise Failed(error) from None


class CarefulTeam:
    """Uses its clients in turn, and retries only renewals."""

    def __init__(self, clients):
        self.clients = clients
        self.lease = self.clients[0].call("Lease/LeaseGrant",
                                          etcdrpc.LeaseGrantRequest(TTL=LOCK_TTL)).ID
        self.key = self.lock(self.clients[0], LOCK)
        self.numbers = itertools.count()
        self.errors = []
        self.stop = threading.Event()
        self.thread = threading.Thread(target=self.renew)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        self.thread.join()
        for client in self.clients:
            client.close()

    @staticmethod
    def call_lock(client, method, *fields):
        return client.outcome(client.channel.unary_unary("/v3lockpb.Lock/" + method),
                              message(*fields), None)

    def lock(self, client, name):
        return find(self.call_lock(client, "Lock", (1, name), (2, self.lease)), 2)

    def renew(self):
        pause = 0
        for client in itertools.cycle(self.clients):
            if self.stop.wait(pause):
                return
            try:
                list(etcdrpc.LeaseStub(client.channel).LeaseKeepAlive(
                    iter([etcdrpc.LeaseKeepAliveRequest(ID=self.lease)]),
                    timeout=TIMEOUT_SECONDS, metadata=client.metadata))
                pause = LOCK_TTL / 3
            except grpc.RpcError as error:
                self.errors.append("keep-alive: %s" % error.details())
                pause = 0.1

    def request(self, due):
        """Returns the microseconds since the request was due."""
        number = next(self.numbers)
        client, key = self.clients[number // 3 % len(self.clients)], None
        try:
            if number % 3 == 0:
                client.put(b"/careful/state", b"%d" % number)
            elif number % 3 == 1:
                client.get(b"/careful/state")
            else:
                key = self.lock(client, b"/careful/short-%d" % number)
        except Failed as error:
            self.errors.append(str(error))
        took = (time.monotonic() - due) * 1e6
        try:
            if key is not None:
                self.call_lock(client, "Unlock", (1, key))
        except Failed as error:
            self.errors.append(str(error))
        return took

    def measure(self, seconds):
        """Returns sorted latencies. Requests start at a fixed rate and do not wait for earlier
        ones, so a stall affects as many of them as it would in production."""
        began, started = time.monotonic(), []
        with concurrent.futures.ThreadPoolExecutor(REQUESTS_PER_SECOND * TIMEOUT_SECONDS) as pool:
            for number in range(max(int(seconds * REQUESTS_PER_SECOND), 1)):
                due = began + number / REQUESTS_PER_SECOND
                time.sleep(max(due - time.monotonic(), 0))
                started.append(pool.submit(self.request, due))
        return sorted(one.result() for one in started)

    def holds_lock(self):
        """A lock that no member confirms is lost to its holder, too."""
        for client in self.clients:
            try:
                return client.get(self.key) is not None
            except Failed:
                pass
        return False


def signed_in(member, user):
    client = SharedClient(member.endpoint, TIMEOUT_SECONDS)
    client.sign_in(user, "pw")
    return client


def set_quota(members):
    done = kvctl.run(members, "quota", "set", careless.PREFIX.decode(), *QUOTA)
    if done.returncode != 0:
        raise measure.LoadFailed("cannot set the quota: " + done.stderr)


def prepare(members, with_data):
    value = os.urandom(DATA_VALUE)
    for first in range(0, DATA_KEYS if with_data else 0, careless.TXN_OPS):
        members[0].client.txn(timeout=60, success=[
            op_put(careless.DATA["key"] + b"%d" % (first + i), value)
            for i in range(careless.TXN_OPS)])
    for name in ("root", "careless", "careful"):
        kvctl.must(members, "user", "add", name + ":pw")
        kvctl.must(members, "role", "add", name)
        kvctl.must(members, "user", "grant-role", name, name)
        if name != "root":
            kvctl.must(members, "role", "grant-permission", name, "readwrite", "/%s/" % name,
                       "--prefix")
    kvctl.must(members, "auth", "enable")


def top_names_offender(members, after_seconds):
    time.sleep(after_seconds)
    done = kvctl.run(members, *ROOT, "top", "-w", "json")
    top = json.loads(done.stdout) if done.returncode == 0 else {}
    first = [row.get("name") for table in ("users", "prefixes") for row in top.get(table, [])[:1]]
    named = first == ["careless", careless.PREFIX.decode()]
    if not named:
        print("kvctl top: " + done.stdout + done.stderr, flush=True)
    return named


def beside_careless(kind, members, team, seconds, is_kvd):
    """Returns the careful team's latencies, and figures."""
    with signed_in(members[0], "careless") as client:
        command = ["setpriv", "--pdeathsig", "KILL", sys.executable, careless.__file__, kind,
                   client.metadata[0][1], *(member.endpoint for member in members)]
    if kind == "ranges":  # else the tail measures how this client competes for the processors
        command = ["chrt", "--idle", "0"] + command
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True) as load, concurrent.futures.ThreadPoolExecutor() as pool:
        if load.stdout.readline() != "ready\n":
            raise measure.LoadFailed("the careless team did not start")
        named = pool.submit(top_names_offender, members, seconds / 2) if is_kvd else None
        took = team.measure(seconds)
        figures = {"top names the offender": named.result()} if named else {}
        if kind == "watches":
            figures["watches created"] = sum(
                measure.metrics(member)["etcd_debugging_mvcc_watcher_total"]
                for member in members if member.running())
        outcomes = json.loads(load.communicate()[0])
    if figures.get("watches created") == 0 or (kind != "stall" and not outcomes):
        raise measure.LoadFailed("the careless team's requests did not reach the cluster")
    figures.update({"careless requests " + name: outcomes.get(name, 0)
                    for name in ("accepted", "rejected")})
    return took, figures


def percentile(took, share):
    return took[int(len(took) * share)]


def sharing(kind, with_data=False):
    def run(system, program, arguments):
        options = {"--bcrypt-cost": "4", "--quota-backend-bytes": str(STORE_BYTES)}
        is_kvd, seconds = system == "kvd", 2 * arguments.seconds
        options.update(CAPPED if is_kvd else {})
        with Cluster("sharing", arguments.members, options, program) as cluster:
            members = cluster.start_and_wait().members
            if is_kvd:
                set_quota(members)
            prepare(members, with_data)
            clients = [signed_in(member, "careful") for member in members]
            with MemoryLimit(members) as memory, CarefulTeam(clients) as team:
                team.measure(arguments.warm_up)
                quiet = team.measure(arguments.seconds)
                cpu = measure.cpu_seconds(members)
                took, figures = beside_careless(kind, members, team, seconds, is_kvd)
                lost = not team.holds_lock()
            alive = cluster.running()
            cpu = measure.cpu_seconds(members) - cpu if alive == members else 0
        for error in sorted(set(team.errors))[:3]:
            print("  %s: the careful team got: %s" % (system, error[:200]), flush=True)
        faults = len(team.errors) + lost + len(members) - len(alive) + (
            memory.resident_mib > MEMORY_MIB) + (not figures.get("top names the offender"))
        return {
            "per_second": max(len(took) - len(team.errors), 0) / seconds,
            "server_cpu_us": cpu * 1e6 / len(took),
            "p50_us": percentile(took, 0.5), "p99_us": percentile(took, 0.99),
            "p999_us": percentile(took, 0.999), "errors": faults if is_kvd else 0,
            "figures": {
                "quiet p99, ms": percentile(quiet, 0.99) / 1e3,
                "p99, ms": percentile(took, 0.99) / 1e3,
                "p99 / quiet (target: 5)": percentile(took, 0.99) / percentile(quiet, 0.99),
                "lost locks": lost, "failed requests": len(team.errors),
                "members killed": len(members) - len(alive),
                "peak anonymous memory, MiB": memory.anonymous_mib,
                "peak resident memory, MiB": memory.resident_mib, **figures}}
    return run


SHARING = (
    ("fill the store", sharing("fill")),
    ("rewrite a large key", sharing("rewrite")),
    ("huge ranges", sharing("ranges", with_data=True)),
    ("stalled readers", sharing("stall", with_data=True)),
    ("heavy transactions", sharing("transactions", with_data=True)),
    ("100,000 watches", sharing("watches")),
)
