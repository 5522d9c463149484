"""Interrupts kvctl mirror at a chosen request while it changes the TTL of a lease."""

import enum
import json
import signal
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable

from tests.harness import kvctl
from tests.harness.api import Api
from tests.harness.cli_relay import Relay
from tests.harness.cluster import SERVER, WRAPPER, Cluster, environment, eventually
from tests.harness.process import Running

KV = "etcdserverpb.KV/"
LEASE = "etcdserverpb.Lease/"
SECONDS = 90
TTL = 300
WARNING = b"no mirror has restored all TTLs"
# The lease at whose requests the mirror is interrupted, and its ID as a protobuf varint.
CHOSEN = (1 << 56) - 1
CHOSEN_BYTES = b"\xff" * 7 + b"\x7f"


class Step(enum.IntEnum):
    """The requests that name a lease while its TTL changes, in order."""
    READ = 1
    PARK = 2
    REVOKE = 3
    GRANT = 4
    ATTACH = 5


class Gate:
    """Holds back the nth request that contains a marker, and refuses all traffic meanwhile."""

    def __init__(self, relay: Relay, nth: int, marker: bytes = CHOSEN_BYTES) -> None:
        self.relay, self.left, self.marker = relay, int(nth), marker
        self.reached, self.released = threading.Event(), threading.Event()
        self.delivers = False
        relay.on_request = self.inspect

    def inspect(self, data: bytes) -> None:
        if self.reached.is_set():
            raise ConnectionError
        if self.marker not in data:
            return
        self.left -= 1
        if self.left == 0:
            self.reached.set()
            self.released.wait(2 * SECONDS)
            if not self.delivers:
                raise ConnectionError

    def wait(self) -> None:
        eventually("the request is sent", self.reached.is_set, SECONDS)

    def bypass(self) -> None:
        """Lets other connections through."""
        self.relay.on_request = len

    def release(self, deliver: bool = True) -> None:
        self.delivers = deliver
        self.bypass()
        self.released.set()


class Site:
    def __init__(self, cluster: Cluster, api: Api) -> None:
        self.cluster, self.member = cluster, cluster.members[0]
        self.call: Callable[..., Any] = api.call
        self.stream = api.stream

    def record(self, name: bytes) -> Any:
        kvs = self.call(KV + "Range", key=b"_kvd/mirror/%s/" % name).kvs
        return kvs[0] if kvs else None

    def mark(self) -> Any:
        return json.loads(self.record(b"state").value)

    def keys(self) -> dict[bytes, tuple[int, int, bytes]]:
        return {kv.key: (kv.lease, kv.create_revision, kv.value)
                for kv in self.call(KV + "Range", key=b"/", range_end=b"0").kvs}

    def granted(self, lease: int) -> int:
        """Returns 0 if the lease does not exist."""
        return int(self.call(LEASE + "LeaseTimeToLive", ID=lease).grantedTTL)

    def add_client(self, lease: int, ttl: int = TTL) -> None:
        """Adds a held lock and a registration."""
        self.call(LEASE + "LeaseGrant", ID=lease, TTL=ttl)
        self.call(KV + "Txn", success=[
            {"request_put": {"key": key, "value": b"%d" % lease, "lease": lease}}
            for key in (b"/lock%d/%x" % (lease, lease), b"/services/%d" % lease)])


class CutoverCase(unittest.TestCase):
    """The mirror reaches the target through a relay."""

    members = 1  # of the target
    leases = 10
    login: tuple[str, ...] = ()
    failover_options: tuple[str, ...] = ()

    def target_server(self) -> str:
        return SERVER

    def setUp(self) -> None:
        self.source = self.start_site("source", 1, SERVER)
        self.target = self.start_site("target", self.members, self.target_server())
        self.relay = self.new_relay()
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(self.source.add_client, range(1, self.leases)))

    def start_site(self, role: str, size: int, server: str) -> Site:
        name = "-".join([*self.id().split(".")[-2:], role])
        cluster = self.enterContext(Cluster(name, size, server=server)).start_and_wait()
        return Site(cluster, self.enterContext(Api(cluster.members[0].endpoint)))

    def new_relay(self) -> Relay:
        relay = Relay(self.target.member)
        self.addCleanup(relay.close)
        return relay

    def keep_alive(self, lease: int) -> None:
        stream, over = self.source.stream(LEASE + "LeaseKeepAlive"), threading.Event()

        def renew() -> None:
            while not over.wait(0.2):
                stream.send(ID=lease)

        self.addCleanup(stream.cancel)
        self.addCleanup(over.set)
        threading.Thread(target=renew, daemon=True).start()

    def start(self, *words: str, program: str = kvctl.KVCTL, via: Relay | None = None) -> Running:
        endpoint = via.endpoint if via else self.target.member.endpoint
        return self.enterContext(Running(
            [*WRAPPER, program, "--endpoints", endpoint, "--fixed-endpoints", *self.login,
             "mirror", *words, "--from", self.source.member.client_url], environment()))

    def start_mirror(self, *words: str, program: str = kvctl.KVCTL) -> None:
        """Adds the chosen lease, and waits until all keys are copied."""
        self.source.add_client(CHOSEN)
        self.mirror = self.start(*words, program=program, via=self.relay)
        eventually("the mirror follows", lambda: self.target.record(b"intact"), SECONDS, 0.05)
        self.copied = self.target.keys()
        self.assertEqual(self.copied.keys(), self.source.keys().keys())

    def fail_over(self, program: str = kvctl.KVCTL, via: Relay | None = None) -> Running:
        self.source.member.kill()
        return self.start("cutover", "--source-lost", *self.failover_options, program=program,
                          via=via)

    def cut_over(self) -> Running:
        return self.start("cutover")

    def interrupt(self, step: Step, begin: Callable[[], Running]) -> tuple[Running, Gate]:
        """Starts a command, and returns when the mirror has sent that step's request."""
        gate = Gate(self.relay, step)
        command = begin()
        gate.wait()
        lease = self.target.keys()[b"/services/%d" % CHOSEN][0]
        self.assertNotEqual(lease, 0, "the key is permanent")
        self.assertEqual(lease != CHOSEN, step > Step.PARK)
        self.assertEqual(self.target.granted(CHOSEN) == 600, step <= Step.REVOKE)
        return command, gate

    def lose_mirror(self, number: int = signal.SIGKILL) -> None:
        """Also revokes its claim, which would take 15 seconds to expire."""
        self.mirror.signal(number)
        self.target.call(LEASE + "LeaseRevoke", ID=self.target.record(b"running").lease)

    def assert_promoted(self, command: Running, warns: bool = False) -> None:
        """Every key has kept its lease, value and place in its queue, and the output is true."""
        self.assertEqual(command.wait(SECONDS), 0, command.errors + self.mirror.errors)
        self.assertEqual(self.target.keys().items() ^ self.copied.items(), set())
        self.assertNotIn("parked", self.target.mark())
        self.assertEqual(WARNING in command.err, warns, command.errors + self.mirror.errors)
        for lease in () if warns else {lease for lease, _, _ in self.copied.values()}:
            self.assertLessEqual(self.target.granted(lease), TTL)

    def check_failover_survives_death(self, step: Step, deliver: bool = False) -> None:
        self.start_mirror()
        command, gate = self.interrupt(step, self.fail_over)
        self.mirror.stop()
        gate.release(deliver)
        self.lose_mirror()
        self.assert_promoted(command, warns=True)

    def check_successor_finishes(self, step: Step, program: str = kvctl.KVCTL) -> None:
        self.start_mirror()
        command, gate = self.interrupt(step, self.cut_over)
        self.mirror.stop()
        gate.release(deliver=False)
        self.mirror = self.start(program=program)
        self.assert_promoted(command)
