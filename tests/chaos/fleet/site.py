"""The cluster under test, and its operator.

Eight machines have a network namespace and a tmpfs each. Three of them are voters, and each new
member takes the next one in turn. Time is compressed: the history is compacted every two seconds,
auth tokens last seconds, and all certificates of members and clients expire unless renewed.

The operator has a long-lived certificate and uses only members that no fault affects, so what it
reads is the truth that clients are compared with.
"""

import asyncio
import contextlib
import math
import os
import random
import shutil
import subprocess
import threading
import time
from typing import Any, Callable, Optional

from tests.chaos import world
from tests.chaos.fleet import network
from tests.chaos.fleet.checks import SETUP_SECONDS, require, until
from tests.harness import cluster, secure
from tests.harness.client import Failed, op_put, value_is
from tests.harness.pace import PACE

MACHINES = 8
VOTERS = 3
MEMBER_LIST_SECONDS = 62  # every client fetches the member list once a minute
STANDBY = "m9"  # the target of the mirror: a cluster of one member
DISK_BYTES = 512 << 20
COMPACT_SECONDS = 2
TOKEN_SECONDS = 4
CERTIFICATE_SECONDS = 30
RENEW_SECONDS = 8
DAY_SECONDS = 86400
CALL_SECONDS = 1
USER, PASSWORD = "app", "secret"
# The common name of the first is a user. The second only opens connections for password logins.
CLIENT_CERTIFICATES = (USER, "host")
# A member that other suites starve for seconds would be a second fault. With autogroups, the
# scheduler compares sessions instead of processes, so the priority is set for both.
PRIORITY = ["setsid", "nice", "-n", "-10", "sh", "-c",
            '[ ! -w /proc/self/autogroup ] || echo -10 >/proc/self/autogroup; exec "$@"', "sh"]


class Machine(secure.SecureMember):
    def __init__(self, name: str, folder: str, server: str) -> None:
        self.place = world.Place(name, "10.99.0." + name[1:])
        self.place.make()
        super().__init__(name, folder, server)
        self.wrapper = self.place.inside(PRIORITY + self.wrapper)
        self.files = self.pki
        self.calling = threading.Lock()
        self.known_from = -math.inf  # the time at which all clients have learned of this member
        self.disk = os.path.join(folder, name)
        self.data_dir = os.path.join(self.disk, "data")
        os.mkdir(self.disk)
        world.command("mount", "-t", "tmpfs", "-o", "size=%d" % DISK_BYTES, "tmpfs", self.disk)
        self.client = secure.SecureClient(self.endpoint, self.pki, timeout=CALL_SECONDS)

    @property
    def endpoint(self) -> str:
        return "%s:%d" % (self.place.address, world.CLIENT_PORT)

    @property
    def peer_url(self) -> str:
        return "https://%s:%d" % (self.place.address, world.PEER_PORT)

    def resize_disk(self, size: int) -> None:
        world.command("mount", "-o", "remount,size=%d" % size, self.disk)

    def erase(self) -> None:
        self.kill()
        shutil.rmtree(self.data_dir)


class Site:
    def __init__(self, folder: str, signed_tokens: bool, seed: int) -> None:
        self.folder = folder
        self.choice = random.Random("%d site" % seed)
        self.early_choice = random.Random("%d early commit" % seed)
        self.programs = os.path.join(folder, "bin")
        self.pki = os.path.join(folder, "pki")
        self.signed_tokens = signed_tokens
        self.restores = 0
        self.renewals = 0
        self.compactions = 0
        self.compacted = 0  # the highest revision that a compaction was requested for
        self.revisions: list[tuple[float, int]] = []  # time and revision, at each compaction
        self.keeps_history = False
        self.compacting = asyncio.Lock()
        self.began = time.monotonic()
        self.journal = open(os.path.join(folder, "journal"), "w", encoding="utf-8", buffering=1)
        self.create_certificates()
        server = os.path.join(self.programs, "kvd")
        self.machines = [self.new_machine("m%d" % (i + 1), server) for i in range(MACHINES)]
        self.standby = Machine(STANDBY, folder, server)
        self.voters = self.machines[:VOTERS]
        self.spare = self.machines[VOTERS]
        self.impaired: list[Machine] = []  # by the current fault
        self.directory = os.path.join(folder, "endpoints")  # for scripts, like a DNS record
        self.publish()

    def new_machine(self, name: str, server: str) -> Machine:
        return Machine(name, self.folder, server)

    def pass_spare(self) -> None:
        after = self.machines.index(self.spare) + 1
        self.spare = next(one for one in self.machines[after:] + self.machines
                          if one not in self.voters)

    def publish(self) -> None:
        """Updates the load balancer and the directory. The directory has the bad member too."""
        network.balance(self.choice.choice(self.healthy).place.address,
                        (one.place.address for one in self.machines))
        listed = self.choice.sample(self.voters + [self.spare], VOTERS + 1)
        with open(self.directory + ".new", "w", encoding="ascii") as file:
            file.write(",".join(one.client_url for one in listed))
        os.rename(self.directory + ".new", self.directory)

    async def await_alternative(self, victim: Machine) -> None:
        """Waits until every client has had the time to learn of another voter."""
        known_from = min(one.known_from for one in self.voters if one is not victim)
        await asyncio.sleep(max(known_from - PACE.clock(), 0))

    @property
    def healthy(self) -> list[Machine]:
        return [one for one in self.voters if one not in self.impaired]

    def note(self, subject: str, text: str) -> None:
        print("%s %7.2f %s: %s" % (time.strftime("%T"), time.monotonic() - self.began, subject,
                                   text), file=self.journal)

    # ---- certificates ----

    def x509(self, options: str, environment: Optional[dict[str, str]] = None) -> None:
        """A renewal that other suites starve would let the certificates expire."""
        subprocess.run([*PRIORITY, "openssl", "x509", "-copy_extensions", "copy", *options.split()],
                       cwd=self.pki, env=environment, check=True, capture_output=True)

    def create_certificates(self) -> None:
        hosts = ",".join("10.99.0.%d" % number for number in range(1, 11))
        secure.cert("init", self.pki, "--members", "own", "--hosts", hosts, days=-2)
        for name in CLIENT_CERTIFICATES:
            secure.cert("client", self.pki, name)
        for name in ("own", *CLIENT_CERTIFICATES):
            self.x509("-x509toreq -in {0}.crt -key {0}.key -out {0}.csr".format(name))
        with open(os.path.join(self.pki, "token.key"), "w", encoding="ascii") as file:
            file.write(os.urandom(32).hex())
        self.renew_certificates()

    def renew_certificates(self) -> None:
        """Signs each for one day, with a clock that is almost a day behind. The keys stay, so that
        a program that starts meanwhile finds a matching pair."""
        clock = dict(secure.shifted(-1), FAKETIME="%+d" % (CERTIFICATE_SECONDS - DAY_SECONDS))
        for name in ("own", *CLIENT_CERTIFICATES):
            self.x509("-req -in %s.csr -CA ca.crt -CAkey ca.key -days 1 -out new.crt" % name, clock)
            os.rename(os.path.join(self.pki, "new.crt"), os.path.join(self.pki, name + ".crt"))

    async def keep_renewing(self) -> None:
        while True:
            await asyncio.sleep(RENEW_SECONDS)
            await asyncio.to_thread(self.renew_certificates)
            self.renewals += 1

    def needs_more_time(self) -> bool:
        """Whether the faults must continue after the end of the plan."""
        return False

    def describe_renewals(self) -> str:
        return "%d certificate renewals" % self.renewals

    def check_error(self, host: str, line: str) -> None:
        """Sees each line that a client writes to stderr."""

    # ---- members ----

    @staticmethod
    def initial_cluster(members: list[Machine]) -> str:
        return ",".join("%s=%s" % (one.name, one.peer_url) for one in members)

    def common_options(self) -> dict[str, Optional[str]]:
        options = {"--strict-reconfig-check=false": None, "--bcrypt-cost": "4",
                   "--auth-token-ttl": str(TOKEN_SECONDS)}
        if self.signed_tokens:
            options["--auth-token"] = "jwt,sign-method=HS256,priv-key=%s/token.key,ttl=%ds" % (
                self.pki, TOKEN_SECONDS)
        return options

    def draw_early_commit(self, machine: Machine) -> None:
        machine.variables["KVD_DEFAULT_EARLY_COMMIT"] = self.early_choice.choice(("true", "false"))

    def start(self, machine: Machine, joins: bool = False) -> None:
        members = [machine] if machine is self.standby else \
            [one for one in self.machines if one is machine or one in self.voters]
        options = machine.options(self.initial_cluster(members), "fleet-%d" % self.restores)
        options.update({"--initial-cluster-state": "existing" if joins else "new",
                        "--client-cert-auth": None, **self.common_options()})
        if joins:
            machine.place.set_rules("retired")
            with machine.calling:  # a connection from before the retirement may still be silent
                machine.client.close()
                machine.client.connect()
        self.draw_early_commit(machine)
        machine.start(options)

    async def add_learner(self, new: Machine) -> None:
        await self.kvctl("member", "add", new.name, "--peer-urls", new.peer_url, "--learner")
        self.start(new, joins=True)

    async def replace(self, victim: Machine, new: Machine) -> None:
        self.start(new, joins=True)
        await self.kvctl("member", "replace", victim.name, "--name", new.name,
                         "--peer-urls", new.peer_url)

    async def open(self) -> None:
        for machine in (*self.voters, self.standby):
            self.start(machine)
        await self.await_serving(*self.voters, self.standby)
        for line in ("user add root --no-password", "user grant-role root root"):
            await self.kvctl(*line.split(" "))
        await self.add_user()
        await self.kvctl("auth", "enable")

    async def add_user(self) -> None:
        for line in ("user add %s:%s" % (USER, PASSWORD), "role add apps",
                     "role grant-permission apps readwrite --prefix ",
                     "user grant-role %s apps" % USER):
            await self.kvctl(*line.split(" "))

    async def admit(self, hosts: list[Any]) -> None:
        """Prepares the credentials of the clients."""

    async def await_serving(self, *machines: Machine, serializable: bool = False) -> None:
        for machine in machines:
            async def serves() -> bool:
                require(machine.running(), "cluster", machine.name + " has exited")
                with contextlib.suppress(Failed):
                    await asyncio.to_thread(self.call_on, machine,
                                            lambda client: client.get(b"ready", serializable))
                    return True
                return False

            await until("cluster", machine.name + " serves reads", serves, SETUP_SECONDS, 0.1)

    def close(self) -> None:
        for machine in (*self.machines, self.standby):
            machine.close(keep=True)
            world.command("umount", "--lazy", machine.disk)
        self.journal.close()

    # ---- the operator ----

    def with_endpoints(self, machines: list[Machine], variables: dict[str, str]) -> dict[str, str]:
        return dict(cluster.environment(), **variables,
                    PATH=self.programs + os.pathsep + os.environ["PATH"],
                    KVCTL_ENDPOINTS=",".join(one.client_url for one in machines))

    def files(self, certificate: str) -> dict[str, str]:
        return {"KVCTL_CACERT": os.path.join(self.pki, "ca.crt"),
                "KVCTL_CERT": os.path.join(self.pki, certificate + ".crt"),
                "KVCTL_KEY": os.path.join(self.pki, certificate + ".key")}

    def operator_environment(self) -> dict[str, str]:
        return self.with_endpoints(self.healthy, self.files("root"))

    def client_environment(self, machines: list[Machine], host: Any) -> dict[str, str]:
        return self.with_endpoints(machines, self.files(CLIENT_CERTIFICATES[host.has_password]))

    async def kvctl(self, *words: str) -> str:
        done = await asyncio.to_thread(
            subprocess.run, ["kvctl", "--fixed-endpoints", "--command-timeout", "20s", *words],
            env=self.operator_environment(), stdin=subprocess.DEVNULL, text=True,
            capture_output=True, timeout=2 * SETUP_SECONDS, check=False)
        require(done.returncode == 0, "cluster", "kvctl %s exited with code %d: %s" % (
            " ".join(words), done.returncode, done.stderr.strip()))
        return done.stdout

    @staticmethod
    def call_on(machine: Machine, action: Callable[[Any], Any]) -> Any:
        """Clients reconnect by closing their channel, so they serve one thread at a time."""
        with machine.calling:
            return action(machine.client)

    async def call(self, action: Callable[[Any], Any], on: Optional[Machine] = None) -> Any:
        """Repeats an idempotent call until a healthy member serves it."""
        deadline = PACE.clock() + SETUP_SECONDS
        while True:
            try:
                return await asyncio.to_thread(self.call_on, on or self.healthy[0], action)
            except Failed as error:
                require(PACE.clock() < deadline, "cluster", "a healthy member fails: %s" % error)
            await asyncio.sleep(0.1)

    async def put(self, key: str, value: str) -> None:
        """Writes a new value exactly once."""
        pair = key.encode(), value.encode()
        await self.call(lambda client: client.txn([value_is(*pair)], [], [op_put(*pair)]))

    async def read(self, prefix: str, on: Optional[Machine] = None) -> list[Any]:
        return list((await self.call(lambda client: client.prefix(prefix.encode()), on)).kvs)

    async def await_quorum(self) -> None:
        await self.call(lambda client: client.get(b"ready"))

    async def leader(self) -> Machine:
        while True:
            for machine in self.healthy:
                status = await self.call(lambda client: client.status(), machine)
                if status.leader == status.header.member_id:
                    return machine
            await self.await_quorum()

    # ---- compaction ----

    async def keep_compacting(self) -> None:
        """Keeps one period of history; with keeps_history, drops only one revision each time."""
        while True:
            await asyncio.sleep(COMPACT_SECONDS)
            async with self.compacting:
                now = await self.call(lambda client: client.put(b"/clock", b"tick"))
                previous = self.revisions[-1][1] if self.revisions else 0
                self.revisions.append((PACE.clock(), now))
                target = min(self.compacted + 1, previous) if self.keeps_history else previous
                if target > self.compacted:
                    self.compacted = target
                    with contextlib.suppress(Failed):  # the next one makes up for it
                        await asyncio.to_thread(self.call_on, self.healthy[0],
                                                lambda client: client.compact(target))
                        self.compactions += 1

    def has_compacted(self, moment: float) -> bool:
        """Whether a revision that was written after this time may have been compacted."""
        return self.compacted > max((revision for when, revision in self.revisions
                                     if when <= moment), default=0)
