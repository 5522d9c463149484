"""What is measured beside the load: the disk, the members' CPU, memory and metrics; and the
load itself, run on a cluster."""

import json
import os
import re
import subprocess
import time

from tests.harness import ports

FOLDER = os.path.join(ports.ROOT, "build", "bench")
LOAD = os.path.join(ports.ROOT, "build", "rel", "bench", "load")
FSYNC_SAMPLES = 200
FSYNC_BYTES = 4096
TICKS = os.sysconf("SC_CLK_TCK")
LOAD_LIMIT_SECONDS = 600  # over its own time


class LoadFailed(Exception):
    pass


class Unsupported(Exception):
    """The server lacks what a workload measures."""


def ratio(ours, theirs):
    return "%.2f" % (ours / theirs) if theirs else "-"


# ---- the machine ------------------------------------------------------------------------


def file_system():
    """The type of the file system that holds the data."""
    best, kind = "", "unknown"
    with open("/proc/self/mounts", encoding="utf-8") as mounts:
        for line in mounts:
            _, point, fs_type = line.split()[:3]
            inside = FOLDER == point or FOLDER.startswith(point.rstrip("/") + "/")
            if inside and len(point) >= len(best):
                best, kind = point, fs_type
    return kind


def fsync_ms():
    """Median and 99th percentile of write and fdatasync of a page, as a log would do it."""
    path = os.path.join(FOLDER, "fsync")
    took = []
    file = os.open(path, os.O_CREAT | os.O_RDWR, 0o600)
    try:
        os.posix_fallocate(file, 0, FSYNC_SAMPLES * FSYNC_BYTES)
        os.fsync(file)
        for i in range(FSYNC_SAMPLES):
            start = time.perf_counter()
            os.pwrite(file, os.urandom(FSYNC_BYTES), i * FSYNC_BYTES)
            os.fdatasync(file)
            took.append((time.perf_counter() - start) * 1e3)
    finally:
        os.close(file)
        os.unlink(path)
    took.sort()
    return took[len(took) // 2], took[len(took) * 99 // 100]


# ---- the members ------------------------------------------------------------------------


def cpu_seconds(members):
    """User and system time of all these members."""
    ticks = 0
    for member in members:
        with open("/proc/%d/stat" % member.process.pid, encoding="ascii") as stat:
            fields = stat.read().rpartition(")")[2].split()
        ticks += int(fields[11]) + int(fields[12])
    return ticks / TICKS


def memory_mib(member):
    """Anonymous and whole resident memory, and the peak of the latter."""
    found = {}
    with open("/proc/%d/status" % member.process.pid, encoding="ascii") as status:
        for line in status:
            name, _, value = line.partition(":")
            if name in ("RssAnon", "VmRSS", "VmHWM"):
                found[name] = int(value.split()[0]) / 1024
    return found


def metrics(member):
    """The page of metrics: values by name and labels, as they are written there."""
    text = member.page("/metrics")
    return {name: float(value) for name, value in
            re.findall(r"^([a-zA-Z_]\S*) (\S+)$", text, re.MULTILINE)}


def turns(members):
    return [metrics(member) for member in members]


def longest_turn(before, after, kind="turn_own"):
    """Of all members between the two pages of metrics, in milliseconds: exact when it was
    the longest since the start, otherwise the upper bound of its bucket. All members and
    the load share one machine here, so the time for which a turn had no processor is left
    out; kind "turn" counts it in."""
    longest = 0
    for old, new in zip(before, after):
        top = new["kvd_%s_max_seconds" % kind]
        if top == old["kvd_%s_max_seconds" % kind]:
            prefix = 'kvd_%s_duration_seconds_bucket{le="' % kind
            count = "kvd_%s_duration_seconds_count" % kind
            n = new[count] - old[count]
            bounds = sorted((float(name[len(prefix):-2]), new[name] - old[name])
                            for name in new if name.startswith(prefix))
            top = min([top] + [bound for bound, below in bounds if below >= n])
        longest = max(longest, top)
    return longest * 1e3


class Pauses:
    """For how long the host of this machine held up all that runs on it, at most, in
    milliseconds: what took as long meanwhile may have taken nothing."""

    def __init__(self):
        self.process = subprocess.Popen([LOAD, "pauses"], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True)

    def end(self):
        """As figures: none where nobody may watch for it."""
        told, _ = self.process.communicate()
        return {"longest pause of the machine, ms": float(told)} if told else {}


def baseline(kind):
    """Requests per second of servers that do nothing but "exchange" or "replicate" bytes."""
    return float(subprocess.run([LOAD, kind], stdout=subprocess.PIPE, text=True, check=True,
                                cwd=FOLDER, timeout=60).stdout)


# ---- the load -----------------------------------------------------------------------------


def from_newest_etcd(program):
    """The path of "etcd" or "benchmark", which is built the first time."""
    return subprocess.run([os.path.join(ports.ROOT, "tests/tools/newest-etcd"), program],
                          check=True, stdout=subprocess.PIPE, text=True,
                          timeout=1800).stdout.strip()


def build_with_libkvd(name):
    """Compiles tests/bench/NAME/NAME.c, and returns the path of the program."""
    program = os.path.join(os.path.dirname(LOAD), name)
    os.makedirs(os.path.dirname(program), exist_ok=True)
    subprocess.run(["cc", "-std=c11", "-D_GNU_SOURCE", "-O2", "-Icli/lib", "-o", program,
                    "tests/bench/%s/%s.c" % (name, name), "build/libkvd.a", "-lnghttp2",
                    "-lprotobuf-c", "-lssl", "-lcrypto", "-ljansson", "-lresolv", "-lpthread"],
                   cwd=ports.ROOT, check=True)
    return program


def tls_options(member):
    """Of the load, when the member speaks TLS (tests/harness/secure.py)."""
    if not hasattr(member, "pki"):
        return []
    return [word for option, name in (("--cacert", "ca.crt"), ("--cert", "root.crt"),
                                      ("--key", "root.key"))
            for word in (option, os.path.join(member.pki, name))]


class Load:
    """One run of the generator on some members; result() waits for its end. The CPU of the
    servers is counted while it measures; measuring is called when that begins."""

    def __init__(self, members, mode, options, watched=None, hold=False, measuring=None):
        self.mode = mode
        self.watched = watched or members
        self.measuring = measuring
        self.limit = time.monotonic() + LOAD_LIMIT_SECONDS
        command = [LOAD, mode, "--endpoints", ",".join(one.endpoint for one in members)]
        command += tls_options(members[0])
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL"] + command + options + ["--hold"] * hold,
            stdin=subprocess.PIPE if hold else subprocess.DEVNULL,
            stdout=subprocess.PIPE, text=True)
        first = self.process.stdout.readline() if hold else ""
        if hold and first != "ready\n":
            with self.process:
                raise LoadFailed("the load %s could not be set up:\n%s" % (
                    mode, first + self.process.stdout.read()))

    def result(self):
        start, last, text = None, "", ""
        if self.process.stdin:
            self.process.stdin.close()
        with self.process:
            for line in self.process.stdout:
                if line == "measuring\n":
                    start = cpu_seconds(self.watched)
                    if self.measuring:
                        self.measuring()
                last = line
                text += line
                if time.monotonic() > self.limit:
                    self.process.kill()
            used = cpu_seconds(self.watched) - start if start is not None else 0
        if not last.startswith("{"):
            raise LoadFailed("the load %s ended without a result:\n%s" % (self.mode, text))
        result = json.loads(last)
        result["server_cpu_us"] = used * 1e6 / max(result["done"], 1)
        if result["errors"] or not result["done"]:
            print(text, end="", flush=True)
            result["errors"] = result["errors"] or 1
        return result

    def prepare(self):
        """For a load that only sets a workload up, whose errors no table would show."""
        if self.result()["errors"]:
            raise LoadFailed("the load %s, which sets the workload up, had errors" % self.mode)
