#!/usr/bin/env tests/tools/python
"""Measures the time and cost of a rollout to many hosts: hosts.py [HOSTS [FILES [BYTES]]].

Three members and all hosts run on this machine. Hosts are connections of one process that follow
releases with libkvd, like kvctl reload, but write no files. Times include the 1 s debounce.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request

from tests.bench.measure import build_with_libkvd
from tests.harness import kvctl
from tests.harness.cluster import ROOT, WRAPPER, Cluster, environment

LIMIT = 300  # seconds for a release
SENT = rb"\netcd_network_client_grpc_sent_bytes_total (\S+)"


def sent(cluster):
    total = 0
    for member in cluster.members:
        with urllib.request.urlopen(member.client_url + "/metrics", timeout=30) as page:
            total += float(re.search(SENT, page.read())[1])
    return total


def cpu(pids):
    """Returns the CPU time in seconds."""
    total = 0
    for pid in pids:
        with open("/proc/%d/stat" % pid, encoding="ascii") as stat:
            fields = stat.read().rsplit(")", 1)[1].split()
        total += int(fields[11]) + int(fields[12])
    return total / os.sysconf("SC_CLK_TCK")


def release(cluster, directory, name, files, size):
    for i in range(files):
        path = os.path.join(directory, "%02d" % (i % 50), "file-%05d.conf" % i)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="ascii") as file:
            file.write(("%s %05d " % (name, i)).ljust(size, "x"))
    subprocess.run(kvctl.command(cluster.members, "import", directory, "--prefix", "/app",
                                 "--release-id", name),
                   check=True, env=environment(), stdout=subprocess.DEVNULL, timeout=LIMIT)
    return time.monotonic()


def arrival_times(process, name, hosts):
    """Returns the sorted times at which the hosts received the release."""
    times = []
    deadline = time.monotonic() + LIMIT
    while len(times) < hosts:
        found, when = process.stdout.readline().split()
        assert time.monotonic() < deadline, "%d of %d hosts have %s" % (len(times), hosts, name)
        if found == name:
            times.append(int(when) / 1e6)
    return sorted(times)


def measure(cluster, process, directory, name, hosts, files, size):
    members = [member.process.pid for member in cluster.members]
    bytes_before, members_before, hosts_before = sent(cluster), cpu(members), cpu([process.pid])
    switched = release(cluster, directory, name, files, size)
    times = [when - switched for when in arrival_times(process, name, hosts)]
    traffic = sent(cluster) - bytes_before
    print("%s: %d hosts have %d files (%.1f MB) after %.1f s, half of them after %.1f s" % (
        name, hosts, files, files * size / 1e6, times[-1], times[hosts // 2]))
    print("    sent %.0f MB, %.2f MB a host; processor time %.1f s of the members, %.1f s of "
          "the hosts" % (traffic / 1e6, traffic / 1e6 / hosts, cpu(members) - members_before,
                         cpu([process.pid]) - hosts_before), flush=True)


def main():
    given = [int(word) for word in sys.argv[1:]]
    hosts, files, size = given + [1000, 5000, 200][len(given):]
    directory = tempfile.mkdtemp(dir=os.path.join(ROOT, "build"))
    try:
        with Cluster("hosts") as cluster:
            cluster.start_and_wait()
            release(cluster, directory, "v1", files, size)
            began = time.monotonic()
            with subprocess.Popen(
                    WRAPPER + [build_with_libkvd("hosts"),
                               ",".join(member.endpoint for member in cluster.members),
                               "/app", str(hosts)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                    text=True, env=environment()) as process:
                took = arrival_times(process, "v1", hosts)[-1] - began
                print("start: all %d hosts have v1 after %.1f s" % (hosts, took), flush=True)
                for name in ("v2", "v3"):
                    measure(cluster, process, directory, name, hosts, files, size)
                process.stdin.close()
    finally:
        shutil.rmtree(directory)


if __name__ == "__main__":
    main()
