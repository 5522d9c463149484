"""What all clients have in common: a process on a simulated host, and the life cycle of a row."""

import dataclasses
import itertools
import os
import random
import re
import subprocess
import textwrap
from typing import Optional

from tests.chaos import world
from tests.chaos.fleet import network
from tests.chaos.fleet.checks import Violation
from tests.chaos.fleet.site import PASSWORD, USER, Machine, Site
from tests.harness.client import Client
from tests.harness.cluster import ROOT
from tests.harness.pace import PACE

BALANCED_SHARE = float(os.environ.get("BALANCED", "0.25"))  # of hosts
DISCOVERY_SECONDS = 3  # from its start until a client knows the other members
HOST_NUMBERS = itertools.count()


def recipe(heading: str, number: int = 0) -> str:
    """A code block under a heading of docs/recipes.md."""
    with open(os.path.join(ROOT, "docs", "recipes.md"), encoding="utf-8") as file:
        section = file.read().split("\n## %s\n" % heading)[1].split("\n## ")[0]
    return textwrap.dedent(re.findall(r"(?:^|\n)\n((?: {4}.*\n)+)", section)[number])


def edit(text: str, pattern: str, replacement: str) -> str:
    """Puts something of the test into a recipe, in place of the user's own program."""
    edited, count = re.subn(pattern, replacement, text, flags=re.DOTALL)
    assert count == 1, "%r is not exactly once in the recipe %r" % (pattern, text)
    return edited


class Lines:
    """A file that processes append to."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.descriptor = os.open(path, os.O_RDONLY | os.O_CREAT, 0o600)
        self.rest = b""

    def take(self) -> list[str]:
        while data := os.read(self.descriptor, 65536):
            self.rest += data
        *lines, self.rest = self.rest.split(b"\n")
        return [line.decode(errors="replace") for line in lines]


@dataclasses.dataclass
class Step:
    """What a row needs to know about the current fault."""

    hold_seconds: float  # the fault lasts at least this long
    delay_seconds: float = 0  # changes are made up to this long after its start
    action: Optional[str] = None  # on locks, if the plan names one


class Host:
    """One client: a shell command with its own directory, credentials and endpoints."""

    def __init__(self, row: "Row", number: int) -> None:
        self.row = row
        self.name = "%s-%d" % (row.name, number)
        self.folder = os.path.join(row.site.folder, "hosts", self.name)
        os.makedirs(self.folder)
        self.has_password = (number + row.parity) % 2 == 0
        self.balanced = row.choice.random() < BALANCED_SHARE  # it has only the balancer's address
        groups = network.BALANCED_GROUPS if self.balanced else network.DIRECT_GROUPS
        self.group = groups[next(HOST_NUMBERS)]
        self.output = row.shared_output or Lines(os.path.join(self.folder, "stdout"))
        self.errors = Lines(os.path.join(self.folder, "stderr"))
        self.process: Optional[subprocess.Popen[bytes]] = None
        self.discovers_until = 0.0
        self.faults: list[list[float]] = []  # start and end of those that hit its member

    def endpoints(self) -> list[Machine]:
        """One healthy member, or the voters and the spare machine in any order, often with a bad
        one first."""
        site, choice = self.row.site, self.row.choice
        if self.row.discovers and choice.random() < 0.4:
            self.discovers_until = PACE.clock() + DISCOVERY_SECONDS
            return [choice.choice(site.healthy)]
        machines = choice.sample(site.voters + [site.spare], len(site.voters) + 1)
        if choice.random() < 0.6 and site.impaired:
            machines.sort(key=lambda one: one is not site.impaired[0])
        return machines

    def start(self, command: str = "", **variables: str) -> None:
        assert self.process is None, self.name
        site, machines = self.row.site, self.endpoints()
        environment = site.client_environment(machines, self)
        environment.update(variables, HOST=self.name, ROW=self.row.name)
        if self.balanced:
            environment.update(
                KVCTL_ENDPOINTS="https://%s:%d" % (network.BALANCER, world.CLIENT_PORT))
        else:
            environment.update(DIRECTORY=site.directory)
        if self.has_password:
            environment.update(KVCTL_USER=USER, KVCTL_PASSWORD=PASSWORD)
        with open(self.output.path, "ab") as output, open(self.errors.path, "ab") as errors:
            # Popen's own group option would fork, and the child can hang in gRPC's fork handler.
            group = ["setpriv", "--regid", str(self.group), "--keep-groups"]
            self.process = subprocess.Popen(
                [*group, "bash", "-c", command or self.row.command],
                cwd=self.folder, env=environment, stdin=subprocess.DEVNULL, stdout=output,
                stderr=errors, start_new_session=True)
        self.note("started with %s and a %s" % (
            "the balancer" if self.balanced else ",".join(one.name for one in machines),
            "password" if self.has_password else "certificate"))

    def signal(self, number: int) -> None:
        assert self.process is not None, self.name
        self.process.send_signal(number)

    def note(self, text: str) -> None:
        self.row.site.note(self.name, text)


class Row:
    """One kind of client, on several hosts. Before each fault, prepare() brings the hosts to a
    known state. During the fault, change() gives them something to do and waits until they have
    done it. on_line() and on_exit() check safety all the time."""

    shares_output = False  # then the order of lines is the order of events on all hosts
    reads_files = False  # it is given the paths of its certificates, and does not renew them
    runs_throughout = True  # during every fault

    def __init__(self, name: str, command: str, hosts: int = 2, discovers: bool = True,
                 needs: str = "") -> None:
        self.name = name
        self.command = command
        self.size = hosts
        self.discovers = discovers  # whether one endpoint is enough
        self.needs = needs  # a program that is built only if its compiler is installed
        self.acts = 0  # changes that a host was seen to act on
        self.restoring = False  # the cluster is about to be restored, or just was

    def open(self, site: Site, seed: int) -> None:
        self.site = site
        self.choice = random.Random("%d %s" % (seed, self.name))
        self.parity = self.choice.randrange(2)
        self.shared_output = Lines(os.path.join(site.folder, self.name + ".stdout")) \
            if self.shares_output else None
        self.hosts = [Host(self, number + 1) for number in range(self.size)]

    def poll(self) -> None:
        """Reads exit codes first and reports them last, after all output of the process."""
        codes = [host.process and host.process.poll() for host in self.hosts]
        for host in self.hosts:
            for line in host.errors.take():
                host.note("stderr: " + line)
                self.site.check_error(host.name, line)
            for line in host.output.take():
                self.site.note(self.name if self.shares_output else host.name, "> " + line)
                self.on_line(host, line)
        for host, code in zip(self.hosts, codes):
            if code is not None:
                host.process = None
                host.note("exited with code %d" % code)
                self.on_exit(host, code)

    def host(self, name: str) -> Host:
        return next(host for host in self.hosts if host.name == name)

    def target(self, role: str) -> Optional[Host]:
        """The host in this role, whose member a fault is to hit."""
        return self.choice.choice(self.hosts) if role == "any" else None

    def describe(self, client: Client) -> list[str]:
        """This row's state in the cluster, for a failure report."""
        return []

    def on_line(self, host: Host, line: str) -> None:
        pass

    def on_exit(self, host: Host, code: int) -> None:
        raise Violation(host.name, "exited with code %d for no reason" % code)

    def delay(self, step: Step) -> float:
        return self.choice.choice((0, self.choice.uniform(0, step.delay_seconds)))

    async def prepare(self) -> None:
        raise NotImplementedError

    async def change(self, step: Step) -> None:
        raise NotImplementedError

    async def close_clients(self) -> None:
        """Closes clients at random moments, while all members are healthy."""

    async def before_backup(self, passes_lock: bool) -> None:
        """Takes a host out, so that the backup has nothing that it publishes later. With
        passes_lock, each lock gets a new holder after the backup instead."""

    async def change_after_backup(self) -> None:
        """Makes a change that the restore will undo."""

    async def recover(self) -> None:
        """Waits until the hosts agree with the restored cluster."""
