"""Starts, kills, pauses and stops real members on loopback, and waits for what they do.

The program is build/kvd, or the one that the variable SERVER names: Debian's etcd takes the
same options and answers the same calls, so the tests can be held against it. Logs stay
under WORK until the next run of the same test, data only where it failed. A member that crashes or
exits unexpectedly fails the test; see exits.py.
"""

import contextlib
import functools
import itertools
import os
import shutil
import signal
import subprocess
import time
import urllib.error
import urllib.request

from tests.harness import exits, io_threads, ports
from tests.harness.client import Client

ROOT = ports.ROOT
SERVER = os.environ.get("SERVER", os.path.join(ROOT, "build", "kvd"))
# tests/run gives each suite its own directory, usually on a tmpfs.
WORK = os.environ.get("SUITE_DIR") or os.path.join(ROOT, "build", "cluster-tests", "by-hand")
WRITTEN_SECONDS = 1.5  # until what was applied is in the database's files, if little comes
READY_SECONDS = 30
LOG_TAIL = 6

# A member must not outlive the test that started it.
WRAPPER = ["setpriv", "--pdeathsig", "KILL"]
# For each new member, a command that restricts it to some CPUs; tests/bench/run replaces this.
PINNING = itertools.repeat([])


def environment():
    """Ours, without settings that were meant for another server."""
    kept = {name: value for name, value in os.environ.items()
            if not name.startswith(("ETCD_", "KVD_", "ETCDCTL_", "KVCTL_"))}
    # Without this, libfaketime ends every timed wait on the monotonic clock at once.
    kept["FAKETIME_FORCE_MONOTONIC_FIX"] = "0"
    kept.update(io_threads.variables())
    return dict(kept, KVCTL_CONTEXTS_FILE=os.path.join(WORK, "no-contexts.json"))


def is_kvd():
    """Whether SERVER is kvd: some promises are not etcd's."""
    if "SERVER" not in os.environ:
        return True
    shown = subprocess.run([SERVER, "--version"], capture_output=True, text=True, timeout=10,
                           check=False)
    return "kvd" in shown.stdout


@functools.cache
def reference_etcd():
    """Path of the etcd to compare with: Debian's, or with ETCD=newest the latest upstream
    release. Fetches it on first use, and raises if that fails."""
    tools = os.path.join(ROOT, "tests", "tools")
    command = [os.path.join(tools, "newest-etcd")] if os.environ.get("ETCD") == "newest" else \
        [os.path.join(tools, "unpacked"), "etcd-server", "etcd"]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=1200,
                          check=True).stdout.strip()


class ReferenceEtcd(os.PathLike):
    """reference_etcd() as a constant, which fetches nothing until a member needs the path."""

    def __fspath__(self):
        return reference_etcd()


def eventually(what, condition, seconds=READY_SECONDS, pause=0.02):
    """Waits until condition() is true and returns its value. An exception counts as false, because
    a member may not answer yet. Stops at once when any member has failed."""
    return poll(what, lambda: exits.check_all() or condition(), seconds, pause)


def poll(what, condition, seconds, pause):
    deadline = time.monotonic() + seconds
    last = None
    while True:
        try:
            value = condition()
            if value:
                return value
        except exits.MemberExited:
            raise
        except Exception as error:
            last = repr(error)
        if time.monotonic() > deadline:
            raise AssertionError("after %g s still not: %s%s" % (
                seconds, what, " (last error: %s)" % last if last else ""))
        time.sleep(pause)


def orphaned_backup_processes(sessions):
    """The PIDs of the backup processes in these sessions whose member has exited. Reads only
    /proc/PID/stat, because kvd hides its other files from users other than root."""
    found = {}
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with contextlib.suppress(OSError):
            if pid != os.getpid() and os.getsid(pid) in sessions:
                with open("/proc/%d/stat" % pid, "rb") as file:
                    start, _, rest = file.read().rpartition(b") ")
                state, parent = rest.split()[:2]
                if state != b"Z":
                    found[pid] = start.partition(b"(")[2], int(parent)
    return [pid for pid, (name, parent) in found.items()
            if name in (b"kvd-backup", b"exe") and parent not in found]  # "exe" while it starts


class Member:
    """One server process, its directory, its ports and a client for it."""

    def __init__(self, name, folder, server=SERVER):
        self.name = name
        self.server = os.fspath(server)
        self.folder = folder
        self.data_dir = os.path.join(folder, name)
        self.log_path = os.path.join(folder, name + ".log")
        self.client_port = ports.take()
        self.peer_port = ports.take()
        self.process = None
        self.paused = False
        self.may_fail = False  # whether the test accepts any exit code, and SIGKILL
        self.may_crash = False  # whether it accepts any exit at all
        self.variables = {}  # of its environment, beside ours
        self.wrapper = WRAPPER
        self.pinning = next(PINNING)
        self.options_used = None  # at its last start
        self.client = Client(self.endpoint)

    @property
    def endpoint(self):
        return "127.0.0.1:%d" % self.client_port

    @property
    def client_url(self):
        return "http://" + self.endpoint

    @property
    def peer_url(self):
        return "http://127.0.0.1:%d" % self.peer_port

    def options(self, initial_cluster, token):
        return {
            "--name": self.name,
            "--data-dir": self.data_dir,
            "--listen-client-urls": self.client_url,
            "--advertise-client-urls": self.client_url,
            "--listen-peer-urls": self.peer_url,
            "--initial-advertise-peer-urls": self.peer_url,
            "--initial-cluster": initial_cluster,
            "--initial-cluster-token": token,
            "--initial-cluster-state": "new",
        }

    def start(self, options):
        self.options_used = options
        command = self.pinning + self.wrapper + [self.server]
        for option, value in options.items():
            command += [option] if value is None else [option, value]
        self.spawn(command, env=dict(environment(), **self.variables))

    def spawn(self, command, **options):
        assert not self.running(), self.name + " runs already"
        if self.process is not None:
            self.process.release()
        with open(self.log_path, "ab") as log:
            self.process = exits.MemberProcess(self, command, stdin=subprocess.DEVNULL, stdout=log,
                                               stderr=log, **options)
        self.paused = False

    def running(self):
        return self.process is not None and self.process.poll() is None

    def require_running(self):
        if self.process is not None and not self.running():
            raise self.process.error()

    def kill(self):
        """SIGKILL: nothing is flushed, nobody is told."""
        self.process.check()
        self.process.kill()
        self.wait_exit()

    def terminate(self, seconds=READY_SECONDS):
        """SIGTERM; returns the exit code."""
        self.process.check()
        self.process.terminate()
        return self.wait_exit(seconds)

    def wait_exit(self, seconds=READY_SECONDS):
        """Returns the exit code once the member's files no longer change. Its backup process
        outlives it to archive the last entries, and writes to the data directory too."""
        code = self.process.wait(seconds)
        sessions = (os.getsid(0), self.process.pid)  # some wrappers start a session
        poll("the backup process of %s has exited" % self.name,
             lambda: not orphaned_backup_processes(sessions), READY_SECONDS, 0.005)
        self.process.check()
        return code

    def pause(self):
        os.kill(self.process.pid, signal.SIGSTOP)
        self.paused = True

    def resume(self):
        os.kill(self.process.pid, signal.SIGCONT)
        self.paused = False

    def close(self, keep=False):
        """Fails, and keeps the data, if the member or its backup process has crashed."""
        self.client.close()
        if self.process is not None:
            if self.paused and self.running():
                self.resume()
            try:
                if self.process in exits.watched:
                    self.kill()
            finally:
                self.process.release()
        if not self.may_crash:
            exits.check_log(self.name, self.log_path)
        if not keep:
            shutil.rmtree(self.data_dir, ignore_errors=True)

    def resident_kib(self):
        with open("/proc/%d/status" % self.process.pid, encoding="ascii") as status:
            for line in status:
                if line.startswith("VmRSS:"):
                    return int(line.split()[1])
        raise AssertionError("no VmRSS of " + self.name)

    def log_text(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as log:
            return log.read()

    def log_tail(self, lines=LOG_TAIL):
        return "".join(self.log_text().splitlines(keepends=True)[-lines:])

    def page(self, path):
        """The text of a page of the client port, whatever its status."""
        try:
            with urllib.request.urlopen(self.client_url + path, timeout=10) as reply:
                return reply.read().decode()
        except urllib.error.HTTPError as error:
            return error.read().decode()

    def metric(self, name):
        """The value of a metric. A name without labels sums the samples of all labels."""
        values = [float(line.rsplit(" ", 1)[1]) for line in self.page("/metrics").splitlines()
                  if line.startswith((name + " ", name + "{"))]
        assert values, "%s has no metric %s" % (self.name, name)
        return sum(values)

    def calls(self, method, code=None):
        """How many gRPC calls of a method have begun, or have ended with that code."""
        name = "grpc_server_%s_total{" % ("handled" if code else "started")
        labels = ['"%s"' % label for label in (method, code) if label]
        return sum(float(line.rsplit(" ", 1)[1]) for line in self.page("/metrics").splitlines()
                   if line.startswith(name) and all(label in line for label in labels))


class Cluster:
    """Some members that know each other. Use it in a with statement."""

    member_type = Member

    def __init__(self, test_name, size=3, options=None, server=SERVER):
        self.folder = os.path.join(WORK, test_name)
        self.extra = options or {}
        self.token = test_name
        shutil.rmtree(self.folder, ignore_errors=True)
        os.makedirs(self.folder)
        self.members = [self.member_type("m%d" % (i + 1), self.folder, server)
                        for i in range(size)]

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        for member in self.members:
            if kind is not None and os.path.exists(member.log_path):
                state = "running" if member.running() else "not running"
                print("--- %s (%s), end of its log:\n%s" % (
                    member.name, state, member.log_tail()), flush=True)
        self.close(keep=kind is not None)

    def close(self, keep=False):
        with contextlib.ExitStack() as stack:
            for member in reversed(self.members):
                stack.callback(member.close, keep)
            for member in self.running() if os.environ.get("VERIFY_THREADS") else ():
                io_threads.check_threads_worked(member)

    def join(self, member):
        """Starts a member that was added to the running cluster."""
        options = self.options_of(member)
        options["--initial-cluster-state"] = "existing"
        member.start(options)

    def new_member(self):
        """One more, which the others do not know yet."""
        name = "m%d" % (len(self.members) + 1)
        self.members.append(self.member_type(name, self.folder, self.members[0].server))
        return self.members[-1]

    def initial_cluster(self):
        return ",".join("%s=%s" % (member.name, member.peer_url) for member in self.members)

    def options_of(self, member):
        options = member.options(self.initial_cluster(), self.token)
        options.update(self.extra)
        return options

    def start(self, *members):
        for member in members or self.members:
            member.start(self.options_of(member))

    def start_and_wait(self):
        self.start()
        self.wait_ready()
        return self

    def running(self):
        return [member for member in self.members if member.running() and not member.paused]

    def wait_ready(self, *members, seconds=READY_SECONDS):
        """Until each of them answers a linearizable read."""
        for member in members or self.members:
            eventually("%s answers" % member.name, lambda m=member: self.answers(m), seconds)

    def answers(self, member):
        member.require_running()
        member.client.get(b"ready", timeout=2)
        return True

    def find_leader(self):
        """The member that all running members name as the leader, or None."""
        named = set()
        ids = {}
        for member in self.running():
            status = member.client.status(timeout=1)
            named.add(status.leader)
            ids[status.header.member_id] = member
        return ids.get(named.pop()) if len(named) == 1 else None

    def leader(self, seconds=READY_SECONDS):
        return eventually("the members agree on a leader", self.find_leader, seconds)

    def followers(self):
        leader = self.leader()
        return [member for member in self.running() if member is not leader]

    def wait_writable(self, member, key=b"writable", seconds=READY_SECONDS):
        """Until a write through the member is acknowledged; returns its revision."""
        def write():
            member.require_running()
            return member.client.put(key, b"yes", timeout=1)

        return eventually("%s takes writes" % member.name, write, seconds)

    def wait_equal(self, seconds=READY_SECONDS):
        """Until all running members show the same revision; returns one full copy of the data.
        Then every key, value and revision must be the same on all."""
        def same_revision():
            revisions = {member.client.range(b"\0", serializable=True).header.revision
                         for member in self.running()}
            return len(revisions) == 1

        eventually("all members are at the same revision", same_revision, seconds)
        copies = [(member, member.client.everything()) for member in self.running()]
        first_member, first = copies[0]
        for member, copy in copies[1:]:
            assert copy.header.revision == first.header.revision, "the revision moved meanwhile"
            assert list(copy.kvs) == list(first.kvs), "%s and %s differ: %s" % (
                first_member.name, member.name, first_difference(first.kvs, copy.kvs))
        return first


def first_difference(left, right):
    for one, other in zip(left, right):
        if one != other:
            return "%s / %s" % (one, other)
    return "%d keys / %d keys" % (len(left), len(right))
