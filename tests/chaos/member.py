"""One daemon with a namespace, a disk and an environment of its own."""

import glob
import http.client
import os
import shutil
import signal
import sqlite3
import subprocess
import tempfile
import time

from tests.chaos import world
from tests.chaos.disk import Disk
from tests.harness import io_threads
from tests.harness.pace import PACE

PAGE_SECONDS = 2
FREEZE_SECONDS = 5
FAKETIME = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
HEAD_BYTES = 256 * 1024  # of a database: its schema and meta table are in the first pages
STATE_COLUMNS = ("applied_index", "applied_term", "cluster_ms", "revision", "compact_revision",
                 "seq", "state_sum", "lease_sum", "auth_enabled", "auth_revision", "auth_sum")


def copy_head(path, copy):
    """Copies the WAL and the first pages of a database; the other pages read as zeros."""
    if os.path.exists(path + "-wal"):
        shutil.copyfile(path + "-wal", copy + "-wal")
    with open(path, "rb") as source, open(copy, "wb") as target:
        target.write(source.read(HEAD_BYTES))
        target.truncate(os.fstat(source.fileno()).st_size)


def state_in(data_dir):
    """The row of a member's database that says what it has applied and the hashes of its state;
    None while it cannot be read. A running member locks its database, so this reads a copy. The
    row fits in one page: a concurrent checkpoint can make it stale, but not inconsistent."""
    try:
        with open(os.path.join(data_dir, "CURRENT"), encoding="ascii") as current:
            name = current.readline().strip()
        with tempfile.TemporaryDirectory() as folder:
            copy = os.path.join(folder, name)
            copy_head(os.path.join(data_dir, name), copy)
            database = sqlite3.connect("file:%s?mode=ro" % copy, uri=True)
            try:
                row = database.execute("SELECT %s FROM meta" % ", ".join(STATE_COLUMNS))
                return dict(zip(STATE_COLUMNS, row.fetchone()))
            finally:
                database.close()
    except (OSError, sqlite3.Error):
        return None


def environment():
    """Ours, without settings that were meant for another server."""
    return {name: value for name, value in os.environ.items()
            if not name.startswith(("ETCD_", "KVD_", "KVCTL_")) or name == "KVCTL_CONTEXTS_FILE"}


def replace(path, text):
    """The file has the new text at once or not at all."""
    with open(path + ".new", "w", encoding="ascii") as file:
        file.write(text)
    os.rename(path + ".new", path)


class Member:
    def __init__(self, number, folder, server, has_clock, planted):
        self.number = number
        self.name = "m%d" % number
        self.server = server
        self.place = world.Place(self.name, "10.99.0.%d" % number)
        self.disk = Disk(os.path.join(folder, self.name + ".img"),
                         os.path.join(folder, self.name))
        self.data_dir = os.path.join(self.disk.folder, "data")
        self.log_path = os.path.join(folder, self.name + ".log")
        self.failpoint_path = os.path.join(folder, self.name + ".failpoints")
        self.clock_path = os.path.join(folder, self.name + ".clock")
        self.has_clock = has_clock and bool(FAKETIME)
        self.planted = planted
        self.process = None
        self.paused = False
        self.joins = False    # a cluster that is there
        self.rejoins = False  # as an option may that stays in a unit file
        self.early_commit = False
        self.allowed = {}  # fault: what the last log line of an end by itself must tell

    @property
    def endpoint(self):
        return "%s:%d" % (self.place.address, world.CLIENT_PORT)

    @property
    def peer_url(self):
        return "http://%s:%d" % (self.place.address, world.PEER_PORT)

    def make(self):
        self.place.make()
        self.disk.make()
        self.arm("")
        self.set_clock(0)

    def start(self, options):
        assert not self.running(), self.name + " runs already"
        command = [self.server]
        for option, value in options.items():
            command.append("%s=%s" % (option, value))
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                self.place.inside(command), stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env=dict(environment(), **self.variables()))
        self.paused = False

    def variables(self):
        """Of its environment, beside ours."""
        found = dict(io_threads.variables(), **self.planted, KVD_FAILPOINT_FILE=self.failpoint_path)
        if self.early_commit:
            found["KVD_DEFAULT_EARLY_COMMIT"] = "true"  # which older versions ignore
        preloaded = [found["LD_PRELOAD"]] if "LD_PRELOAD" in found else []
        if self.has_clock:
            preloaded += FAKETIME[:1]
            found.update({"FAKETIME_TIMESTAMP_FILE": self.clock_path,
                          "FAKETIME_CACHE_DURATION": "1", "FAKETIME_DONT_FAKE_MONOTONIC": "1",
                          "FAKETIME_FORCE_MONOTONIC_FIX": "0"})  # or timed waits end at once
        if preloaded:
            found["LD_PRELOAD"] = ":".join(preloaded)
        return found

    def arm(self, text):
        """What its failpoints do from now on; "": nothing."""
        replace(self.failpoint_path, text + "\n")

    def set_clock(self, seconds):
        """Its wall clock becomes ours and so much."""
        replace(self.clock_path, "%+d" % seconds)

    def running(self):
        return self.process is not None and self.process.poll() is None

    def serving(self):
        return self.running() and not self.paused

    def kill(self):
        """SIGKILL: nothing is flushed, nobody is told."""
        if self.running():
            self.process.kill()
            self.process.wait(20)
        self.forget()

    def terminate(self, seconds):
        """SIGTERM; returns the exit code, None when it did not end in time."""
        deadline = PACE.clock() + seconds
        while self.running() and not self.handles_sigterm() and PACE.clock() < deadline:
            time.sleep(0.01)
        self.process.terminate()
        return self.wait_end(seconds)

    def handles_sigterm(self):
        """False just after a start, when the signal would still kill the process."""
        with open("/proc/%d/status" % self.process.pid, encoding="ascii") as status:
            caught, = (line.split()[1] for line in status if line.startswith("SigCgt:"))
        return bool(int(caught, 16) >> (signal.SIGTERM - 1) & 1)

    def wait_end(self, seconds):
        """The same for one that ends by itself."""
        deadline = PACE.clock() + seconds
        while self.process.poll() is None:
            if PACE.clock() > deadline:
                return None
            time.sleep(0.01)
        code = self.process.returncode
        self.forget()
        return code

    def lose_data(self):
        """Whoever starts here next finds an empty disk, and a cluster that is there."""
        self.kill()
        shutil.rmtree(self.data_dir, ignore_errors=True)
        self.disk.sync()
        self.joins = True

    def forget(self):
        """It is known to have ended, and why."""
        self.process = None
        self.paused = False

    def pause(self):
        if self.running():
            os.kill(self.process.pid, signal.SIGSTOP)
            self.paused = True

    def resume(self):
        if self.running():
            os.kill(self.process.pid, signal.SIGCONT)
        self.paused = False

    def freeze(self):
        """None of its threads runs its own code any more when this returns; one that is in a
        system call stops before it learns what became of it."""
        if not self.running():
            return
        self.pause()
        deadline = PACE.clock() + FREEZE_SECONDS
        while not self.thread_states() <= {"T", "D", "Z", "X"}:
            if PACE.clock() > deadline:
                raise RuntimeError("%s does not stop: %s" % (self.name, self.thread_states()))
            time.sleep(0.001)

    def thread_states(self):
        states = set()
        for path in glob.glob("/proc/%d/task/*/stat" % self.process.pid):
            try:
                with open(path, encoding="ascii", errors="replace") as stat:
                    states.add(stat.read().rsplit(") ", 1)[1][0])
            except OSError:
                continue  # that thread has ended
        return states

    def page(self, path, seconds=PAGE_SECONDS):
        """Status and text of a page of its own; (0, why) when there is no answer."""
        connection = http.client.HTTPConnection(self.endpoint, timeout=seconds)
        try:
            connection.request("GET", path)
            reply = connection.getresponse()
            return reply.status, reply.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error) or type(error).__name__
        finally:
            connection.close()

    def metric_values(self, *names):
        """The values of some metrics, None when it does not answer."""
        status, text = self.page("/metrics")
        if status != 200:
            return None
        rows = dict(line.rsplit(" ", 1) for line in text.splitlines() if line[:1] != "#")
        return [float(rows[name]) for name in names]

    def state_paths(self):
        return sorted(glob.glob(os.path.join(self.data_dir, "state-*.db*")))

    def state(self):
        return state_in(self.data_dir)

    def log_tail(self, lines):
        if not os.path.exists(self.log_path):
            return []
        with open(self.log_path, "rb") as log:
            log.seek(max(0, os.path.getsize(self.log_path) - 200 * 1024))
            return log.read().decode(errors="replace").splitlines()[-lines:]

    def log_size(self):
        return os.path.getsize(self.log_path) if os.path.exists(self.log_path) else 0

    def log_from(self, offset):
        with open(self.log_path, "rb") as log:
            log.seek(offset)
            return log.read().decode(errors="replace")

    def close(self):
        self.kill()
        self.disk.remove()
        self.place.remove()
