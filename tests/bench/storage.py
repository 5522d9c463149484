"""What writes cost the disk, and stores of a million keys."""

import time

from etcd3 import etcdrpc

from tests.bench import measure
from tests.bench.measure import Load

LIMIT_SECONDS = 120
LOCKS = 30
LOCK_TTL = 10
LOCK_SECONDS = 30  # a multiple of the time between commits of lease changes
DAY_SECONDS = 86400


def written_bytes(members):
    """To the disk, by the average member."""
    total = 0
    for member in members:
        with open("/proc/%d/io" % member.process.pid, encoding="ascii") as counts:
            total += int(dict(line.split(": ") for line in counts)["write_bytes"])
    return total / len(members)


def repeat(members, seconds, call):
    """One call at a time. call returns whether the reply was right."""
    took, errors = [], 0
    cpu, began = measure.cpu_seconds(members), time.monotonic()
    while not took or time.monotonic() < began + seconds:
        start = time.monotonic()
        errors += not call()
        took.append((time.monotonic() - start) * 1e6)
    took.sort()
    return {"per_second": len(took) / (time.monotonic() - began), "errors": errors,
            "p50_us": took[len(took) // 2], "p99_us": took[len(took) * 99 // 100],
            "p999_us": took[-1],
            "server_cpu_us": (measure.cpu_seconds(members) - cpu) * 1e6 / len(took)}


def puts(size, connections, streams=1):
    def run(_, members, arguments):
        before = []
        result = Load(members, "put", [
            "--seconds", str(arguments.seconds), "--warm-up", str(arguments.warm_up),
            "--value-size", str(size), "--connections", str(connections),
            "--streams", str(streams)],
            measuring=lambda: before.append(written_bytes(members))).result()
        result["figures"] = {"disk bytes per put and member":
                             (written_bytes(members) - before[0]) / max(result["done"], 1)}
        return result
    return run


def uniform(mode):
    """Over so many keys that no cache of the server holds their values."""
    def run(_, members, arguments):
        keys = ["--keys", str(arguments.reseed_keys), "--value-size", str(arguments.value_size)]
        there = members[0].client.prefix(b"bench/", count_only=True, timeout=LIMIT_SECONDS).count
        if there < arguments.reseed_keys:
            Load(members, "fill", keys + ["--connections", "16", "--streams", "64"]).prepare()
        return Load(members, mode, keys + ["--seconds", str(arguments.seconds),
                                           "--warm-up", str(arguments.warm_up)]).result()
    return run


def held_locks(_, members, arguments):
    """Each lease is renewed at a third of its TTL, and no two at the same moment."""
    client = members[0].client
    renew = client.channel.stream_stream(
        "/etcdserverpb.Lease/LeaseKeepAlive", etcdrpc.LeaseKeepAliveRequest.SerializeToString,
        etcdrpc.LeaseKeepAliveResponse.FromString)
    leases = [client.call("Lease/LeaseGrant", etcdrpc.LeaseGrantRequest(TTL=LOCK_TTL)).ID
              for _ in range(LOCKS)]
    for lease in leases:
        client.call("KV/Put", etcdrpc.PutRequest(key=b"lock/%x" % lease, lease=lease))

    def call():
        due = time.monotonic() + LOCK_TTL / 3 / LOCKS
        leases.append(leases.pop(0))
        reply, = renew(iter([etcdrpc.LeaseKeepAliveRequest(ID=leases[-1])]))
        time.sleep(max(0, due - time.monotonic()))
        return reply.TTL > 0

    # Leaves no checkpoint of the initial keys pending, which would count as 18 GB a day.
    for member in members:
        member.client.raw("Maintenance/Defragment", b"")
    repeat(members, arguments.warm_up, call)
    before, began = written_bytes(members), time.monotonic()
    result = repeat(members, LOCK_SECONDS, call)
    per_second = (written_bytes(members) - before) / (time.monotonic() - began)
    result["figures"] = {"GB a day per member": per_second * DAY_SECONDS / 1e9}
    return result


# etcd would need more than a minute to store these keys.
MILLION = {"cluster": "million", "system": "kvd", "released": True}

# Name, workload, and further arguments of workloads.Workload. etcd does not store keep-alives.
STORAGE = (
    ("put 4 KiB, 64", puts(4096, 64), {}),
    ("put 256 B, 64 x 16", puts(256, 64, 16), {}),
    ("put, a million keys", uniform("put"), MILLION),
    ("30 locks held", held_locks, {"system": "kvd"}),
)
