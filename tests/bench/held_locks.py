"""What it costs the disk to keep leases: an idle one, one client's locks, and idle holders."""

import contextlib
import resource
import subprocess
import time
from typing import Callable, ContextManager, Iterator

from etcd3 import etcdrpc

from tests.bench import measure
from tests.bench.storage import DAY_SECONDS, LOCK_SECONDS, LOCK_TTL, LOCKS, repeat, written_bytes
from tests.bench.targets import Result, Run
from tests.harness.cluster import Member
from tests.lib import drivers

# After the large writes of the setup, the 16th small one zeroes 256 KiB of the log. An idle member
# repeats that less than hourly, but within the measured time it would count as 0.75 GB a day.
SETTLE_SECONDS = 20

Acquire = Callable[[str], object]
Library = Callable[[list[str]], ContextManager[Acquire]]


@contextlib.contextmanager
def libkvd(endpoints: list[str]) -> Iterator[Acquire]:
    command = [measure.build_with_libkvd("holder"), ",".join(endpoints), str(LOCK_TTL)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True) as holder:
        def acquire(name: str) -> None:
            print(name, file=holder.stdin, flush=True)
            if holder.stdout is None or holder.stdout.readline() != "held\n":
                raise measure.LoadFailed("libkvd did not acquire " + name)

        yield acquire


@contextlib.contextmanager
def python(endpoints: list[str], command: list[str] = drivers.PYTHON) -> Iterator[Acquire]:
    with contextlib.closing(drivers.Driver(command, endpoints)) as driver:
        yield lambda name: driver("lock", name, lock=name, ttl=LOCK_TTL)


def go(endpoints: list[str]) -> ContextManager[Acquire]:
    drivers.build_go()
    return python(endpoints, drivers.GO)


def hold(members: list[Member], keys: int) -> Result:
    """Measures the writes, and checks once a second that no key has expired."""
    def all_exist() -> bool:
        time.sleep(1)
        return bool(members[0].client.prefix(b"held/", count_only=True).count == keys)

    for member in members:  # leaves no checkpoint of earlier keys pending
        member.client.raw("Maintenance/Defragment", b"")
    repeat(members, SETTLE_SECONDS, all_exist)
    before, began = written_bytes(members), time.monotonic()
    result = dict(repeat(members, LOCK_SECONDS, all_exist))
    per_second = (written_bytes(members) - before) / (time.monotonic() - began)
    result["figures"] = {"GB a day per member": per_second * DAY_SECONDS / 1e9}
    return result


def idle_lease(_: str, members: list[Member], __: object) -> Result:
    client = members[0].client
    lease = client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(TTL=DAY_SECONDS)).ID
    client.call("KV/Put", etcdrpc.PutRequest(key=b"held/idle", lease=lease))
    return hold(members, 1)


def one_client(library: Library) -> Run:
    """One lock, and then more, which are acquired at even distances within a renewal interval."""
    def run(_: str, members: list[Member], __: object) -> Result:
        with library([member.endpoint for member in members]) as acquire:
            acquire("held/0")
            one = hold(members, 1)
            for number in range(1, LOCKS):
                time.sleep(LOCK_TTL / 3 / LOCKS)
                acquire("held/%d" % number)
            result = hold(members, LOCKS)
        result["errors"] += one["errors"]
        alone, together = (each["figures"]["GB a day per member"] for each in (one, result))
        result["figures"].update({"with one lock": alone, "ratio (target: 2)": together / alone})
        return result
    return run


def idle_holders(count: int) -> Run:
    def run(_: str, members: list[Member], __: object) -> Result:
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        before: list[float] = []
        result: Result = measure.Load(members, "hold", [
            "--connections", str(count), "--ttl", str(LOCK_TTL), "--warm-up", str(LOCK_TTL),
            "--seconds", str(LOCK_SECONDS)],
            measuring=lambda: before.append(written_bytes(members))).result()
        if not result["errors"]:
            per_second = (written_bytes(members) - before[0]) / LOCK_SECONDS
            result["figures"] = {
                "GB a day per member": per_second * DAY_SECONDS / 1e9,
                "% of a core, all members": result["server_cpu_us"] * result["per_second"] / 1e4}
        return result
    return run


HELD_LOCKS = (
    ("one idle lease", idle_lease),
    ("30 locks of one libkvd client", one_client(libkvd)),
    ("30 locks of one Go client", one_client(go)),
    ("30 locks of one Python client", one_client(python)),
)
