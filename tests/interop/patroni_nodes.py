"""PostgreSQL nodes under Patroni, from Debian's packages, and a client that writes continuously.

The packages are unpacked, not installed, because they would start services. PostgreSQL refuses to
run as root, so under root the nodes run as the user nobody.
"""

import glob
import json
import os
import re
import shutil
import signal
import subprocess
import threading
import time

from tests.harness import ports
from tests.harness.cluster import WRAPPER, eventually

SCOPE = "orders"  # Patroni's cluster name
PASSWORD = "only-on-loopback"
LEASE_SECONDS = 20  # the primary's TTL: Patroni's minimum
LIMIT_SECONDS = 60  # of a command
ANSWER_SECONDS = 5  # per query; then the client tries the next node
PAUSE_SECONDS = 0.05
AS_NOBODY = ["setpriv", "--reuid", "nobody", "--regid", "nogroup", "--clear-groups"]

# PostgreSQL leaves Patroni's session and outlives it. This waits until the test exits for any
# reason, and then kills the processes that still use the data in $1.
KEEPER = """
cat
pid=$(head -n 1 "$1/postmaster.pid") && grep -qaF -- "$1" "/proc/$pid/cmdline" || exit 0
kill -QUIT "$pid"
timeout 20 tail --pid="$pid" -f /dev/null
"""


def unpack():
    """The directory with Patroni and this Debian release's PostgreSQL."""
    shown = subprocess.run(["apt-cache", "depends", "postgresql"], check=True, text=True,
                           stdout=subprocess.PIPE, timeout=LIMIT_SECONDS).stdout
    version = re.search(r"Depends: postgresql-(\d+)", shown).group(1)
    program = subprocess.run(
        [os.path.join(ports.ROOT, "tests/tools/unpacked"), "patroni", "patroni",
         "postgresql-" + version, "postgresql-client-" + version],
        check=True, text=True, stdout=subprocess.PIPE, timeout=600).stdout.strip()
    return os.path.dirname(os.path.dirname(program))


class Programs:
    """The unpacked programs, run as a user that PostgreSQL accepts."""

    def __init__(self, folder):
        self.folder = folder
        self.postgresql, = glob.glob(os.path.join(folder, "lib/postgresql/*/bin"))
        # No inherited variables: PATRONI_... and PG... would override the configuration.
        self.environment = {
            "PATH": os.environ["PATH"], "LC_ALL": "C.UTF-8",
            "PYTHONPATH": os.path.join(folder, "lib/python3/dist-packages"),
            "LD_LIBRARY_PATH": ":".join(glob.glob(os.path.join(folder, "lib/*-linux-gnu"))),
        }

    def command(self, name, *arguments):
        folder = os.path.join(self.folder, "bin") if name.startswith("patroni") else self.postgresql
        return (AS_NOBODY if os.geteuid() == 0 else []) + WRAPPER + [
            os.path.join(folder, name), *arguments]

    def run(self, name, *arguments, seconds=LIMIT_SECONDS):
        return subprocess.run(self.command(name, *arguments), env=self.environment, cwd="/",
                              stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=seconds, check=False)


class Node:
    """One PostgreSQL with its Patroni, whose "etcd3" section is `store`. Their log is beside the
    members' logs."""

    def __init__(self, name, folder, programs, store):
        self.name = name
        self.programs = programs
        self.port = ports.take()
        self.folder = os.path.join(folder, name)
        self.data_dir = os.path.join(self.folder, "data")
        self.settings = os.path.join(self.folder, "patroni.yml")
        self.log_path = os.path.join(folder, name + ".log")
        self.process = None
        self.keeper = None
        os.makedirs(self.folder)
        with open(self.settings, "w", encoding="ascii") as file:
            json.dump(self.configuration(store), file, indent=2)  # which is YAML, too
        if os.geteuid() == 0:
            shutil.chown(self.folder, "nobody")

    def configuration(self, store):
        api = "127.0.0.1:%d" % ports.take()
        address = "127.0.0.1:%d" % self.port
        return {
            "scope": SCOPE,
            "name": self.name,
            "etcd3": store,
            "restapi": {"listen": api, "connect_address": api},
            "watchdog": {"mode": "off"},
            "bootstrap": {
                "dcs": {"ttl": LEASE_SECONDS, "loop_wait": 2, "retry_timeout": 5,
                        "synchronous_mode": True, "postgresql": {"use_pg_rewind": True}},
                "initdb": [{"encoding": "UTF8"}, {"locale": "C"}, "data-checksums"],
            },
            "postgresql": {
                "listen": address,
                "connect_address": address,
                "data_dir": self.data_dir,
                "bin_dir": self.programs.postgresql,
                "pgpass": os.path.join(self.folder, "pgpass"),
                "authentication": {
                    "superuser": {"username": "postgres", "password": PASSWORD},
                    "replication": {"username": "replicator", "password": PASSWORD},
                },
                # The test's directory may be too long for a socket path.
                "parameters": {"unix_socket_directories": "/tmp", "shared_buffers": "16MB"},
                "pg_hba": ["host all all 127.0.0.1/32 scram-sha-256",
                           "host replication replicator 127.0.0.1/32 scram-sha-256"],
                "basebackup": [{"checkpoint": "fast"}],
            },
        }

    def start(self):
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                self.programs.command("patroni", self.settings), env=self.programs.environment,
                cwd="/", stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        if self.keeper is None:
            self.keeper = subprocess.Popen(
                ["sh", "-c", KEEPER, "keeper", self.data_dir], stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True)

    def kill(self):
        """Kills Patroni and PostgreSQL, as a machine failure would."""
        with open(os.path.join(self.data_dir, "postmaster.pid"), encoding="ascii") as file:
            postmaster = int(file.readline())
        self.process.kill()
        os.kill(postmaster, signal.SIGKILL)
        self.process.wait(LIMIT_SECONDS)

    def close(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait(LIMIT_SECONDS)
            self.keeper.communicate(timeout=LIMIT_SECONDS)
        shutil.rmtree(self.folder)

    def patronictl(self, *arguments):
        ended = self.programs.run("patronictl", "-c", self.settings, *arguments)
        assert ended.returncode == 0, ended.stdout + ended.stderr
        return ended.stdout


def query(nodes, statement):
    """The primary's result, one row per line."""
    where = "host=%s port=%s user=postgres password=%s dbname=postgres connect_timeout=2 " \
            "target_session_attrs=read-write" % (
                ",".join("127.0.0.1" for _ in nodes), ",".join(str(node.port) for node in nodes),
                PASSWORD)
    ended = nodes[0].programs.run("psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-d", where,
                                  "-c", statement, seconds=ANSWER_SECONDS)
    assert ended.returncode == 0, ended.stderr
    return ended.stdout.splitlines()


class Writer:
    """Inserts rows in sequence, and records those that PostgreSQL acknowledged."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.acknowledged = []
        self.last_began = 0  # the time at which the last acknowledged one was sent
        self.ended = threading.Event()
        query(nodes, "create table ledger (number int primary key)")
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()

    def work(self):
        number = 0
        while not self.ended.wait(PAUSE_SECONDS):
            number += 1
            began = time.monotonic()
            try:
                query(self.nodes, "insert into ledger values (%d)" % number)
            except (AssertionError, subprocess.TimeoutExpired):
                continue  # the outcome is unknown
            self.acknowledged.append(number)
            self.last_began = began

    def wait_acknowledged(self, seconds=LIMIT_SECONDS):
        """Until a row is written that was sent after this call; returns how long that took."""
        now = time.monotonic()
        eventually("PostgreSQL takes writes", lambda: self.last_began > now, seconds)
        return time.monotonic() - now

    def lost(self):
        """Acknowledged rows that are missing."""
        acknowledged = set(self.acknowledged)
        return acknowledged - {int(row) for row in query(self.nodes, "select number from ledger")}

    def close(self):
        self.ended.set()
        self.thread.join(LIMIT_SECONDS)
