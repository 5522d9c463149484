#!/usr/bin/env tests/tools/python
"""Measures kvctl mirror, from Debian's etcd to kvd: mirror.py [KEYS [SECONDS]].

First times the copy of a million keys, compared with etcdctl make-mirror running for SECONDS
between the same clusters. Then measures replication lag while the source receives writes.
"""

import signal
import subprocess
import sys
import threading
import time

from tests.harness import kvctl
from tests.harness.api import Api
from tests.harness.cluster import SERVER, WRAPPER, Cluster, environment, eventually, reference_etcd
from tests.interop import etcdctl

KV = "etcdserverpb.KV/"
OPS = 100
VALUE = b"v" * 100
WRITERS = 4


def fill(api, keys):
    for start in range(0, keys, OPS):
        api.call(KV + "Txn", success=[{"request_put": {"key": b"key/%09d" % i, "value": VALUE}}
                                      for i in range(start, start + OPS)])


def count(api):
    return api.call(KV + "Range", key=b"key/", range_end=b"key0", count_only=True).count


def make_mirror(source, target, seconds):
    """Returns the keys per second that etcdctl make-mirror copies."""
    with Api(target.endpoint) as api:
        running = subprocess.Popen(
            WRAPPER + etcdctl.command_line(source.endpoint, ["make-mirror", target.endpoint]),
            stdout=subprocess.DEVNULL, env=etcdctl.etcdctl_environment())
        eventually("the copy has started", lambda: count(api))
        before, began = count(api), time.monotonic()
        time.sleep(seconds)
        rate = (count(api) - before) / (time.monotonic() - began)
        running.kill()
        running.wait()
        api.call(KV + "DeleteRange", key=b"key/", range_end=b"key0")
    return rate


def copy(source, target):
    began = time.monotonic()
    subprocess.run(kvctl.command([target], "mirror", "--once", "--from", source.client_url),
                   check=True, env=environment(), timeout=900)
    return time.monotonic() - began


def write(endpoint, number, over, written):
    with Api(endpoint) as api:
        while not over.is_set():
            api.call(KV + "Put", key=b"now/%d" % number, value=b"%f" % time.monotonic())
            written[number] += 1


def lags(source, target, seconds):
    """Returns the sorted replication lags in milliseconds, and the puts per second."""
    running = subprocess.Popen(
        WRAPPER + kvctl.command([target], "mirror", "--from", source.client_url),
        stderr=subprocess.DEVNULL, env=environment())
    over, written, found = threading.Event(), [0] * WRITERS, []
    writers = [threading.Thread(target=write, args=(source.endpoint, i, over, written))
               for i in range(WRITERS)]
    for writer in writers:
        writer.start()
    with Api(target.endpoint) as api:
        eventually("a put is mirrored", lambda: api.call(KV + "Range", key=b"now/0").count, 120)
        time.sleep(2)
        before, began = sum(written), time.monotonic()
        stream = api.stream("etcdserverpb.Watch/Watch")
        stream.send(create_request={"key": b"now/", "range_end": b"now0"})
        while time.monotonic() < began + seconds:
            reply = stream.read(5)
            now = time.monotonic()
            found += [(now - float(event.kv.value)) * 1000 for event in reply.events]
        rate = (sum(written) - before) / (time.monotonic() - began)
        stream.cancel()
    over.set()
    for writer in writers:
        writer.join()
    running.send_signal(signal.SIGTERM)
    running.wait()
    return sorted(found), rate


def main():
    keys = int(sys.argv[1]) if len(sys.argv) > 1 else 1000000
    seconds = float(sys.argv[2]) if len(sys.argv) > 2 else 20
    with Cluster("mirror-from", size=1, server=reference_etcd()) as one, \
            Cluster("mirror-to", size=1, server=SERVER) as other:
        source, target = (cluster.start_and_wait().members[0] for cluster in (one, other))
        with Api(source.endpoint, timeout=60) as api:
            fill(api, keys)
        rate = make_mirror(source, target, seconds)
        print("etcdctl make-mirror: %.0f keys a second" % rate, flush=True)
        took = copy(source, target)
        print("kvctl mirror: %d keys in %.1f s, %.0f a second, %.0f times as many" % (
            keys, took, keys / took, keys / took / rate), flush=True)
        found, puts = lags(source, target, seconds)
        print("lag at %.0f puts per second on the source: %.1f ms median, "
              "%.1f ms at p99" % (puts, found[len(found) // 2], found[len(found) * 99 // 100]))


if __name__ == "__main__":
    main()
