"""Runs ZooKeeper with its default, synced writes, and its counterparts of some workloads.

The load comes from zookeeper_load/Load.java, which uses ZooKeeper's asynchronous client. All
JVMs run each workload for WARM_UP_SECONDS before it is measured.
"""

import contextlib
import json
import os
import shutil
import socket
import statistics
import subprocess
import time
from argparse import Namespace
from typing import Any, Callable, Iterator, Optional

from tests.bench import measure
from tests.bench.failover import LIMIT_SECONDS, SETTLE_SECONDS, WRITERS
from tests.harness import ports
from tests.harness.cluster import eventually

Result = dict[str, Any]

JAVA = ["setpriv", "--pdeathsig", "KILL", "java", "-Xmx1g", "-cp",
        "/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-nop.jar"]
LOAD = os.path.join(os.path.dirname(os.path.abspath(__file__)), "zookeeper_load", "Load.java")
WARM_UP_SECONDS = 15
SETTINGS = """tickTime=2000
initLimit=10
syncLimit=5
maxClientCnxns=0
admin.enableServer=false
clientPortAddress=127.0.0.1
"""


def install() -> str:
    subprocess.run([os.path.join(ports.ROOT, "deploy", "deps"), "zookeeper"], check=True)
    return str(shutil.which("java"))


class Server:
    def __init__(self, folder: str, number: int, peers: str) -> None:
        self.port = ports.take()
        self.folder = os.path.join(folder, str(number))
        os.makedirs(self.folder)
        for name, text in (("myid", str(number)), ("zoo.cfg", "%sdataDir=%s\nclientPort=%d\n%s" % (
                SETTINGS, self.folder, self.port, peers))):
            with open(os.path.join(self.folder, name), "w", encoding="utf-8") as file:
                file.write(text)
        self.start()

    def start(self) -> None:
        with open(os.path.join(self.folder, "output"), "ab") as output:
            self.process = subprocess.Popen(
                JAVA + ["org.apache.zookeeper.server.quorum.QuorumPeerMain", "zoo.cfg"],
                cwd=self.folder, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def mode(self) -> Optional[str]:
        """leader or follower; None while it does not serve."""
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.port),
                                                                    LIMIT_SECONDS) as connection:
            connection.sendall(b"srvr")
            for line in connection.makefile(encoding="ascii"):
                if line.startswith("Mode: "):
                    return line.split()[1]
        return None


def await_all(servers: list[Server]) -> None:
    eventually("all ZooKeeper servers serve", lambda: all(one.mode() for one in servers),
               4 * LIMIT_SECONDS, 0.2)


@contextlib.contextmanager
def ensemble(arguments: Namespace) -> Iterator[list[Server]]:
    folder = os.path.join(measure.FOLDER, "zookeeper")
    shutil.rmtree(folder, ignore_errors=True)
    numbers = range(1, arguments.members + 1)
    peers = "".join("server.%d=127.0.0.1:%d:%d\n" % (number, ports.take(), ports.take())
                    for number in numbers)
    servers = [Server(folder, number, peers) for number in numbers]
    try:
        await_all(servers)
        yield servers
    finally:
        for server in servers:
            server.kill()
    shutil.rmtree(folder)


class Load:
    """A running Load.java, which has warmed up."""

    def __init__(self, servers: list[Server], arguments: Namespace, mode: str,
                 **options: int) -> None:
        options = {"keys": arguments.keys, "size": arguments.value_size, **options}
        self.process = subprocess.Popen(
            JAVA + ["-D%s=%d" % option for option in options.items()] +
            [LOAD, mode, ",".join("127.0.0.1:%d" % one.port for one in servers)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.ask()
        time.sleep(max(arguments.warm_up, WARM_UP_SECONDS))

    def __enter__(self) -> "Load":
        return self

    def __exit__(self, *_: object) -> None:
        self.process.communicate()

    def ask(self) -> Result:
        """Returns the results since the previous call."""
        with contextlib.suppress(BrokenPipeError):
            print(file=self.process.stdin, flush=True)
        line = self.process.stdout.readline() if self.process.stdout else ""
        if not line:
            raise measure.LoadFailed("ZooKeeper's load ended without a result")
        return dict(json.loads(line))


def plain(mode: str, **options: int) -> Callable[[str, list[Server], Namespace], Result]:
    def run(_: str, servers: list[Server], arguments: Namespace) -> Result:
        with Load(servers, arguments, mode, **options) as load:
            failed_before = load.ask()["errors"]
            cpu = measure.cpu_seconds(servers)
            time.sleep(arguments.seconds)
            cpu = measure.cpu_seconds(servers) - cpu
            result = load.ask()
        result["errors"] += failed_before + (result["done"] == 0)
        result["server_cpu_us"] = cpu * 1e6 / max(result["done"], 1)
        return result
    return run


def kill_leaders(_: str, servers: list[Server], arguments: Namespace) -> Result:
    """Like failover.leader_changes. Writes that a lost connection interrupts are no errors."""
    pauses = []
    with Load(servers, arguments, "put", connections=WRITERS) as load:
        for _change in range(arguments.changes):
            leader = next(one for one in servers if one.mode() == "leader")
            load.ask()
            time.sleep(SETTLE_SECONDS)
            leader.kill()
            time.sleep(SETTLE_SECONDS)
            await_all([one for one in servers if one is not leader])
            leader.start()
            await_all(servers)
            pauses.append(load.ask()["longest_pause_us"])
            eventually("writes resume", lambda: load.ask()["done"], LIMIT_SECONDS, SETTLE_SECONDS)
    pauses.sort()
    return {"errors": 0, "per_second": 1e6 / statistics.mean(pauses), "server_cpu_us": 0,
            "p50_us": statistics.median(pauses), "p99_us": pauses[int(0.99 * len(pauses))],
            "p999_us": pauses[-1]}


# By the name of kvd's workload.
WORKLOADS = {
    "put, 1 at a time": plain("put", connections=1),
    "put, 64 connections": plain("put", connections=64),
    "put, 64 x 16": plain("put", connections=64, streams=16),
    "range, 1 at a time": plain("get", connections=1),
    "range, 64 connections": plain("get", connections=64),
    "range, 64 x 16": plain("get", connections=64, streams=16),
    "watch one key, 100 connections": plain("watch", connections=1, keys=1, watchers=100),
    "watch 10k keys, 64 writers": plain("watch", connections=64, keys=10000, watchers=12),
    "lock one name, 16 workers": plain("lock", connections=16),
    "kill the leader": kill_leaders,
}
