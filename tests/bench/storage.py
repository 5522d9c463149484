"""Large reads, and what writes cost the disk. Most workloads need a cluster of their own."""

import os
import random
import struct
import subprocess
import time

from etcd3 import etcdrpc

import measure
from client import op_put, prefix_end
from measure import Load

LIMIT_SECONDS = 120
TXN_BYTES = 1 << 20
TXN_OPS = 128
LOCKS = 30
LOCK_TTL = 10
LOCK_SECONDS = 20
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


def fill_shuffled(member, keys, size):
    """Neighbouring keys lie far apart in the database, as they do after many updates."""
    numbers = random.Random(1).sample(range(keys), keys)
    step = max(1, min(TXN_OPS, TXN_BYTES // size))
    value = os.urandom(size)
    for first in range(0, keys, step):
        member.client.txn(timeout=LIMIT_SECONDS, success=[
            op_put(b"list/%08d" % number, value) for number in numbers[first:first + step]])


def listing(keys, size, streamed=False):
    """curl receives and discards the reply: Python's gRPC would take far longer than the server."""
    def run(system, members, arguments):
        version = members[0].client.status().version
        if streamed and system == "etcd" and list(map(int, version.split(".")[:2])) < [3, 7]:
            raise measure.Unsupported("etcd %s lacks RangeStream" % version)
        fill_shuffled(members[0], keys, size)
        request = etcdrpc.RangeRequest(key=b"list/", range_end=prefix_end(b"list/"))
        payload = request.SerializeToString()
        message = struct.pack(">BI", 0, len(payload)) + payload
        command = ["curl", "--silent", "--http2-prior-knowledge", "--data-binary", "@-",
                   "--header", "content-type: application/grpc", "--header", "te: trailers",
                   "--output", os.devnull, "--write-out", "%{size_download}",
                   "%s/etcdserverpb.KV/%s" % (members[0].client_url,
                                              "RangeStream" if streamed else "Range")]

        def call():
            done = subprocess.run(command, input=message, capture_output=True, check=False,
                                  timeout=LIMIT_SECONDS)
            return done.returncode == 0 and int(done.stdout) > keys * size

        time.sleep(arguments.warm_up)
        call()
        return repeat(members, arguments.seconds, call)
    return run


def large_gets(_, members, arguments):
    options = ["--keys", "16", "--value-size", str(1 << 20), "--connections", "4"]
    Load(members, "fill", options).result()
    return Load(members, "range", options + ["--seconds", str(arguments.seconds),
                                             "--warm-up", str(arguments.warm_up)]).result()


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
            Load(members, "fill", keys + ["--connections", "16", "--streams", "64"]).result()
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
    ("list 20,000 x 4 KiB", listing(20000, 4096), {}),
    ("stream 20,000 x 4 KiB", listing(20000, 4096, streamed=True), {}),
    ("list 50,000 x 256 B", listing(50000, 256), {}),
    ("get 1 MiB, 4", large_gets, {}),
    ("put 100 KiB, 16", puts(100 << 10, 16), {}),
    ("put 4 KiB, 64", puts(4096, 64), {}),
    ("put 256 B, 64 x 16", puts(256, 64, 16), {}),
    ("get, a million keys", uniform("range"), MILLION),
    ("put, a million keys", uniform("put"), MILLION),
    ("30 locks held", held_locks, {"system": "kvd"}),
)
