"""The site with managed certificates: no certificate is made or copied by the test.

Members come from kvd init and kvd join. Each kvctl host has a context from kvctl login, which it
must renew itself. The libraries, the operator and the members' administrators have files that the
command of the packaged timer renews. The CA is rotated during the faults. Renewals and rotations
are counted in the files, and every handshake that fails is a violation.
"""

import asyncio
import collections
import contextlib
import dataclasses
import functools
import os
import re
import shutil
import ssl
import subprocess
import time
from typing import Any, Callable, Iterable

from tests.chaos import world
from tests.chaos.fleet import network
from tests.chaos.fleet.checks import SETUP_SECONDS, Violation, require, until
from tests.chaos.fleet.row import Host, Lines
from tests.chaos.fleet.site import CALL_SECONDS, PRIORITY, USER, Machine, Site
from tests.harness import cluster, secure
from tests.harness.pace import PACE

TIMER_COMMAND = ("cert", "renew")
TIMER_RUNS = 12  # in the lifetime of a certificate
PASSWORD_USER = "host"  # has no role; its certificate only opens connections for password logins
TLS_FAILURE = re.compile(r"certificate (has expired|verify failed|is not|is from|was)|x509|"
                         r"unknown ca|bad certificate|rejected the certificate|not listed", re.I)


@dataclasses.dataclass
class Goal:
    lifetime_seconds: int
    renewals: int
    rotations: int


class Login:
    """A contexts file with one context, in a directory of its own."""

    def __init__(self, folder: str, programs: str) -> None:
        self.environment = dict(cluster.environment(),
                                PATH=programs + os.pathsep + os.environ["PATH"],
                                KVCTL_CONTEXTS_FILE=os.path.join(folder, "contexts.json"))
        self.context: dict[str, str] = {}
        self.certificate = b""

    def kvctl(self, *words: str) -> "subprocess.CompletedProcess[str]":
        return subprocess.run([*PRIORITY, "kvctl", *words], env=self.environment, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, check=False,
                              timeout=4 * SETUP_SECONDS)

    def must(self, *words: str) -> str:
        done = self.kvctl(*words)
        require(done.returncode == 0, "cluster", "kvctl %s: %s" % (words[0], done.stderr.strip()))
        return done.stdout

    def load(self) -> None:
        """Finds the paths as an application's author does."""
        shown = self.must("context", "show")
        self.context = dict(line.split(None, 1) for line in shown.splitlines())

    def files(self) -> dict[str, str]:
        return {"KVCTL_" + name.upper(): self.context[name] for name in ("cacert", "cert", "key")}


class ManagedMachine(Machine):
    def __init__(self, name: str, folder: str, server: str, operator: Login) -> None:
        super().__init__(name, folder, server)
        self.dir = os.path.join(self.disk, "kvd")
        self.data_dir = os.path.join(self.dir, "data")
        self.administrator = Login(self.dir, os.path.dirname(server))
        self.operator = operator
        self.presented = b""  # by self.client
        self.log = Lines(self.log_path)
        world.command(*self.place.inside(
            ["sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind"]))

    def read(self, name: str) -> bytes:
        """A file of the trust directory; empty if it is missing."""
        with contextlib.suppress(FileNotFoundError):
            return secure.read(os.path.join(self.dir, "trust", name))
        return b""

    def trust(self) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self.operator.context["cacert"])
        context.load_cert_chain(self.operator.context["cert"], self.operator.context["key"])
        return context

    def refresh_client(self) -> None:
        """gRPC would reconnect with the files that it was given first."""
        paths = self.operator.context
        files = secure.read(paths["cacert"]) + secure.read(paths["cert"])
        if files != self.presented:
            self.presented = files
            self.client.close()
            self.client = secure.SecureClient(self.endpoint, os.path.dirname(paths["cert"]),
                                              "client", timeout=CALL_SECONDS)


class ManagedSite(Site):
    def __init__(self, folder: str, signed_tokens: bool, seed: int, goal: Goal) -> None:
        self.goal = goal
        self.logins: dict[str, Login] = {}
        self.operator = self.new_login(folder, "operator")
        self.hosts: list[Host] = []  # those with a context
        self.changes: collections.Counter[str] = collections.Counter()  # of certificate files
        self.rotations = 0
        self.opened = asyncio.Event()
        super().__init__(folder, signed_tokens, seed)

    def new_login(self, folder: str, name: str) -> Login:
        os.makedirs(os.path.join(folder, "logins", name))
        self.logins[name] = Login(os.path.join(folder, "logins", name), os.path.join(folder, "bin"))
        return self.logins[name]

    def new_machine(self, name: str, server: str) -> Machine:
        return ManagedMachine(name, self.folder, server, self.operator)

    def managed(self, machines: Iterable[Machine]) -> list[ManagedMachine]:
        return [one for one in machines if isinstance(one, ManagedMachine)]

    def renew_certificates(self) -> None:
        """The standby keeps the long-lived certificates of an external CA."""

    # ---- members ----

    def start(self, machine: Machine, joins: bool = False) -> None:
        if isinstance(machine, ManagedMachine):
            self.draw_early_commit(machine)
            # A member's certificate names the hosts of its URLs, and must name the balancer.
            machine.start({"--config-file": os.path.join(machine.dir, "kvd.yaml"),
                           "--listen-metrics-urls": "https://%s:2381" % network.BALANCER,
                           **self.common_options()})
        else:
            super().start(machine)

    async def set_up(self, machine: ManagedMachine, *words: str) -> None:
        """Runs kvd init or kvd join, and starts the member."""
        shutil.rmtree(machine.dir, ignore_errors=True)
        machine.place.set_rules("retired")
        done = await asyncio.to_thread(
            subprocess.run, machine.wrapper + [machine.server, *words, "--dir", machine.dir,
                                               "--name", machine.name,
                                               "--address", machine.place.address],
            env=cluster.environment(), stdin=subprocess.DEVNULL, text=True, capture_output=True,
            timeout=4 * SETUP_SECONDS, check=False)
        require(done.returncode == 0, "cluster", "kvd %s on %s: %s" % (
            words[0], machine.name, done.stderr.strip()))
        self.start(machine)

    async def join(self, machine: Machine, *options: str) -> None:
        token = await self.kvctl("invite", *options)
        await self.set_up(*self.managed([machine]), "join", token.strip())

    async def add_learner(self, new: Machine) -> None:
        """An invited member is a learner only until it has caught up."""
        await self.join(new)

    async def replace(self, victim: Machine, new: Machine) -> None:
        """An invitation replaces only a dead member."""
        victim.kill()
        await self.join(new, "--replace", victim.name)

    async def log_in(self, name: str, user: str, inviter: Login) -> None:
        login = self.logins.get(name) or self.new_login(self.folder, name)
        token = await asyncio.to_thread(inviter.must, "invite", "--user", user)
        await asyncio.to_thread(login.must, "login", token.strip())
        await asyncio.to_thread(login.load)
        login.certificate = secure.read(login.context["cert"])

    async def open(self) -> None:
        first, *others = self.managed(self.voters)
        await self.set_up(first, "init", "--cert-lifetime", "%ds" % self.goal.lifetime_seconds)
        self.start(self.standby)
        await until("cluster", first.name + " is ready",
                    lambda: first.administrator.kvctl("get", "ready").returncode == 0,
                    SETUP_SECONDS)
        await self.log_in("operator", "root", first.administrator)
        self.impaired = list(others)
        for machine in others:
            await self.join(machine)
            await self.await_serving(machine)
            self.impaired.remove(machine)
        await self.await_serving(self.standby)
        await self.add_user()
        await self.kvctl("user", "add", PASSWORD_USER, "--no-password")
        for user in (USER, PASSWORD_USER):
            await self.log_in("files-" + user, user, self.operator)

    async def admit(self, hosts: list[Any]) -> None:
        for host in hosts:
            if not host.row.reads_files:
                await self.log_in(host.name, PASSWORD_USER if host.has_password else USER,
                                  self.operator)
                self.hosts.append(host)
        self.opened.set()

    # ---- credentials ----

    def operator_environment(self) -> dict[str, str]:
        return self.with_endpoints(self.healthy, self.operator.files())

    def client_environment(self, machines: list[Machine], host: Any) -> dict[str, str]:
        if host.row.reads_files:
            files = self.logins["files-" + (PASSWORD_USER if host.has_password else USER)].files()
            return self.with_endpoints(machines, dict(files, STANDBY_PKI=self.pki))
        login = self.logins[host.name]
        return self.with_endpoints(machines, {
            "KVCTL_CONTEXTS_FILE": login.environment["KVCTL_CONTEXTS_FILE"],
            "KVCTL_CONTEXT": login.context["name"]})

    @staticmethod
    def call_on(machine: Machine, action: Callable[[Any], Any]) -> Any:
        with machine.calling:
            if isinstance(machine, ManagedMachine):
                machine.refresh_client()
            return action(machine.client)

    # ---- renewal and rotation ----

    async def run_timer(self, name: str, login: Login) -> None:
        done = await asyncio.to_thread(login.kvctl, *TIMER_COMMAND)
        if done.returncode != 0:
            self.note("timer", "%s: %s" % (name, done.stderr.strip()))

    async def keep_timing(self, name: str, find: Callable[[], list[Login]]) -> None:
        while True:
            await asyncio.sleep(self.goal.lifetime_seconds / TIMER_RUNS)
            await asyncio.gather(*(self.run_timer(name, login) for login in find()))

    def used(self, name: str) -> list[Login]:
        login = self.logins.get(name)
        return [login] if login and login.context else []

    async def keep_counting(self) -> None:
        last: dict[str, bytes] = {}
        while True:
            now = {one.name: one.read("member.crt") for one in self.managed(self.voters)}
            for name, certificate in now.items():
                self.changes["members"] += last.get(name, certificate) != certificate
            last = now
            for name, login in self.logins.items():
                if login.certificate:
                    certificate = secure.read(login.context["cert"])
                    self.changes[name] += certificate != login.certificate
                    login.certificate = certificate
            self.check_members()
            await asyncio.sleep(1)

    async def rotate(self) -> None:
        """Repeats each command until the members' files show its effect, because a fault may have
        hidden the reply."""
        def cas() -> set[bytes]:
            return {one.read("ca.crt") for one in self.managed(self.voters)}

        async def command(*words: str) -> None:
            done = await asyncio.to_thread(self.operator.kvctl, "cert", "rotate-ca", *words)
            self.note("rotation", "%s: code %d: %s" % (words, done.returncode, done.stderr.strip()))

        async def has_begun() -> bool:
            if cas() == {old}:
                await command()
            return cas() != {old}

        async def has_ended() -> bool:
            if not any(old in one for one in cas()):
                return len(cas()) == 1
            # A context renews when it is used, so an idle host needs its timer.
            await asyncio.gather(*(self.run_timer(host.name, self.logins[host.name])
                                   for host in self.hosts if host.process is None))
            await command("--finish")
            return False

        old, = cas()
        seconds = 2 * self.goal.lifetime_seconds + 4 * SETUP_SECONDS
        await until("cluster", "the CA rotation begins", has_begun, seconds, 1)
        await until("cluster", "the CA rotation ends", has_ended, seconds, 2)
        require(cas().pop().count(b"BEGIN CERTIFICATE") == 1, "cluster", "trusts no single CA")
        self.rotations += 1
        self.note("rotation", "number %d has ended" % self.rotations)

    async def keep_rotating(self) -> None:
        """Spreads the rotations over the time that the renewals take."""
        await self.opened.wait()
        seconds = self.goal.renewals * self.goal.lifetime_seconds * 2 / 3
        for _ in range(self.goal.rotations):
            await asyncio.sleep(seconds / (self.goal.rotations + 1))
            await self.rotate()

    async def keep_renewing(self) -> None:
        def administrators() -> list[Login]:
            return [one.administrator for one in self.managed(self.machines) if one.running()]

        await asyncio.gather(
            self.keep_counting(), self.keep_rotating(),
            self.keep_timing("administrators", administrators),
            *(self.keep_timing(name, functools.partial(self.used, name))
              for name in ("operator", "files-" + USER, "files-" + PASSWORD_USER)))

    # ---- checks ----

    def check_members(self) -> None:
        for machine in self.managed(self.machines):
            for line in machine.log.take():
                require('"tls-failed"' not in line, "cluster",
                        "%s logged %s" % (machine.name, line))

    def check_error(self, host: str, line: str) -> None:
        if TLS_FAILURE.search(line):
            raise Violation(host, "reports a TLS failure: " + line)

    def counts(self) -> dict[str, int]:
        """Renewals of each kind of certificate, without those that a rotation caused. A host that
        only runs now and then renews less often, so a row counts with its busiest host."""
        changes = {"members": self.changes["members"] // len(self.voters),
                   "files": min(self.changes["files-" + user] for user in (USER, PASSWORD_USER))}
        for host in self.hosts:
            if host.row.runs_throughout:
                changes[host.row.name] = max(changes.get(host.row.name, 0), self.changes[host.name])
        return {name: max(count - self.goal.rotations, 0) for name, count in changes.items()}

    def needs_more_time(self) -> bool:
        self.check_members()
        if self.rotations >= self.goal.rotations and \
                min(self.counts().values()) >= self.goal.renewals:
            return False
        seconds = (self.goal.renewals + 3 * self.goal.rotations + 1) * self.goal.lifetime_seconds
        require(time.monotonic() - self.began - PACE.lost < 2 * seconds + 10 * SETUP_SECONDS,
                "cluster", "too few renewals or rotations: " + self.describe_renewals())
        return True

    def describe_renewals(self) -> str:
        return "%d CA rotations, certificate renewals: %s" % (
            self.rotations, " ".join("%s %d" % pair for pair in self.counts().items()))
