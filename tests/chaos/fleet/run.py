"""One run: the plan of faults, the steps that carry it out, and the report of a failure."""

import asyncio
import collections
import concurrent.futures
import contextlib
import dataclasses
import itertools
import math
import os
import random
import re
import time
from typing import Awaitable, Iterable, Optional

from tests.chaos.fleet import faults, network
from tests.chaos.fleet.checks import POLL_SECONDS, TTL_SECONDS, Violation, require
from tests.chaos.fleet.locks import KVCTL_ACTIONS
from tests.chaos.fleet.managed import Goal, ManagedSite
from tests.chaos.fleet.row import Host, Row, Step
from tests.chaos.fleet.site import Machine, Site
from tests.chaos.fleet.usage import Handshakes, Usage
from tests.harness.client import Failed
from tests.harness.pace import PACE

TARGETS = ("standby", "holder", "any", "leader")
# How long a fault lasts at least. It also lasts until every client has acted.
HOLD_SECONDS = (3, 3, 4, 6, TTL_SECONDS + 1)
QUIET_SECONDS = 1  # between faults, for what a returning member does
EVIDENCE_LINES = 40
REPLACE_ALL_ROUNDS = 4  # it waits a minute for the clients' member lists, so it is rarer


@dataclasses.dataclass
class Fault:
    kind: str
    target: Optional[str] = None
    action: Optional[str] = None


def parse_plan(text: str) -> list[Fault]:
    """KIND[:TARGET[:ACTION]], separated by commas."""
    plan = []
    for entry in text.split(","):
        words = entry.split(":", 2)
        for word, known in zip(words, (faults.KINDS, TARGETS, KVCTL_ACTIONS)):
            if word not in known:
                raise ValueError("PLAN: %r is not one of %s" % (word, " ".join(sorted(set(known)))))
        plan.append(Fault(*words))
    return plan


def draw_plan(seed: int, count: int) -> list[Fault]:
    """Every kind once, in a random order, and then again."""
    choice = random.Random(seed)
    rounds = ([kind for kind in choice.sample(faults.KINDS, len(faults.KINDS))
               if kind != "replace-all" or number % REPLACE_ALL_ROUNDS == 0]
              for number in itertools.count())
    return [Fault(kind) for kind in itertools.islice(itertools.chain.from_iterable(rounds), count)]


async def together(work: Iterable[Awaitable[object]]) -> None:
    await asyncio.gather(*work)


class Run:
    def __init__(self, folder: str, seed: int, rows: list[Row], compacts: bool,
                 goal: Optional[Goal] = None) -> None:
        self.goal = goal
        self.folder = folder
        self.seed = seed
        self.rows = rows
        self.compacts = compacts
        self.choice = random.Random("%d faults" % seed)
        self.current = "before the first fault"
        self.evidence: list[str] = []
        self.done: collections.Counter[str] = collections.Counter()

    async def run(self, plan: list[Fault]) -> None:
        asyncio.get_running_loop().set_default_executor(concurrent.futures.ThreadPoolExecutor(32))
        settings = self.folder, self.choice.random() < 0.5, self.seed
        self.site = site = ManagedSite(*settings, self.goal) if self.goal else Site(*settings)
        PACE.measure(os.path.join(site.standby.disk, "beat"))
        tasks = [asyncio.create_task(site.keep_renewing())]
        try:
            await site.open()
            self.handshakes = Handshakes()
            for row in self.rows:
                row.open(site, self.seed)
            await site.admit(self.hosts())
            tasks += map(asyncio.create_task, [self.monitor(), self.steps(plan)])
            if self.compacts:
                tasks.append(asyncio.create_task(site.keep_compacting()))
            ended, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in ended:
                task.result()
        except Violation as violation:
            self.evidence = self.collect_evidence(violation.subject)
            raise
        except Exception as error:
            error.add_note("with seed %d: %s; see %s" % (self.seed, self.current, self.folder))
            raise
        finally:
            for task in tasks:
                task.cancel()
            site.close()

    async def monitor(self) -> None:
        while True:
            for row in self.rows:
                row.poll()
            for machine in self.site.healthy:
                require(machine.running(), "cluster", machine.name + " has exited")
            await asyncio.sleep(POLL_SECONDS)

    async def steps(self, plan: list[Fault]) -> None:
        await self.prepare()
        self.usage = Usage(self.hosts())
        for number, fault in enumerate(itertools.cycle(plan), 1):
            if number > len(plan) and not self.site.needs_more_time():
                break
            began = time.monotonic()
            self.current = "fault %d of %d, %s" % (number, max(number, len(plan)), fault.kind)
            self.site.keeps_history = number % 5 in (3, 4, 0)
            await self.inject(fault)
            await self.prepare()
            await self.usage.check()
            self.done[fault.kind] += 1
            print("%s: %.1f s" % (self.current, time.monotonic() - began), flush=True)
        self.current = "after the last fault"
        await together(row.change(Step(0)) for row in self.rows if not row.acts)
        await together(row.close_clients() for row in self.rows if not row.acts)
        for row in self.rows:
            require(row.acts > 0, row.name, "never acted on a change")
        require(self.site.compactions or not self.compacts, "cluster", "was never compacted")

    async def inject(self, fault: Fault) -> None:
        if fault.kind.startswith("restore"):
            await self.restore(passes_lock=fault.kind == "restore-waiter")
        elif fault.kind == "close":
            await together(row.close_clients() for row in self.rows)
        elif fault.kind == "replace-all":
            await self.replace_all()
        else:
            await self.impair(fault)

    async def replace_all(self) -> None:
        """Afterwards no member is at an address that a running client was started with."""
        name = self.current
        self.site.pass_spare()
        for victim in list(self.site.voters):
            await self.impair(Fault("retire"), victim)
            await self.prepare()
            self.current = name
        await self.impair(Fault("restart"))

    async def prepare(self) -> None:
        quiet_until = PACE.clock() + QUIET_SECONDS
        await together(row.prepare() for row in self.rows)
        await self.await_discovery()
        await asyncio.sleep(quiet_until - PACE.clock())

    async def await_discovery(self) -> None:
        await asyncio.sleep(max(host.discovers_until for host in self.hosts()) - PACE.clock())

    def hosts(self) -> list[Host]:
        return [host for row in self.rows for host in row.hosts]

    def connections(self) -> dict[Host, list[Machine]]:
        """The members that each client process is connected to, the last used one first."""
        members = {machine.place.address: machine for machine in self.site.voters}
        by_pid = collections.defaultdict(list)
        for one in network.connections():
            for pid in one.pids if one.address in members else ():
                by_pid[pid].append(members[one.address])
        return {host: by_pid[host.process.pid] for host in self.hosts() if host.process}

    async def aim(self, target: str, used: dict[Host, list[Machine]]) -> tuple[Machine, str]:
        """The member of a client in the wanted role, or else the leader. The role of a standby
        is tested on a follower if possible, because an election would make every client move."""
        leader = await self.site.leader()
        choice = random.Random(self.choice.random())
        found = [(machine, host) for row in choice.sample(self.rows, len(self.rows))
                 for host in [row.target(target)] if host for machine in used.get(host, [])[:1]]
        if target == "standby":
            found.sort(key=lambda pair: pair[0] is leader)
        if not found:
            return leader, "the leader"
        machine, host = found[0]
        return machine, "%s, used by %s (%s)" % (
            "the leader" if machine is leader else "a follower", host.name, target)

    async def impair(self, fault: Fault, victim: Optional[Machine] = None) -> None:
        site = self.site
        target, hold = self.choice.choice(TARGETS), self.choice.choice(HOLD_SECONDS)
        used = await asyncio.to_thread(self.connections)
        aimed, why = await self.aim(fault.target or target, used)
        victim, why = (victim, "in its turn") if victim else (aimed, why)
        self.current += " on %s, %s" % (victim.name, why)
        await site.await_alternative(victim)
        site.note("fault", self.current)
        period = [PACE.clock(), math.inf]
        for host, machines in (await asyncio.to_thread(self.connections)).items():
            if victim in machines or host.balanced or fault.kind == "drop":
                host.note("may be affected")
                host.faults.append(period)
        await asyncio.to_thread(self.handshakes.begin)
        step = Step(hold, 0 if fault.kind == "drop-replies" else hold - 2, fault.action)
        site.impaired = [victim]
        site.publish()
        async with faults.MEMBER_FAULTS[fault.kind](site, victim):
            await together([asyncio.sleep(hold), *(row.change(step) for row in self.rows)])
            site.note("fault", "healing")
        await site.await_serving(*site.voters)
        site.impaired = []
        site.publish()
        period[1] = PACE.clock()
        site.note("fault", "healed")
        self.current += ", %d handshakes" % await asyncio.to_thread(self.handshakes.check,
                                                                    self.hosts())

    async def restore(self, passes_lock: bool) -> None:
        async def lose() -> None:
            await together(row.change_after_backup() for row in self.rows)
            await self.await_discovery()
            self.site.note("fault", "the cluster stops")
            for row in self.rows:
                row.restoring = True

        async def recover(row: Row) -> None:
            await row.recover()
            row.restoring = False

        self.site.note("fault", self.current)
        await together(row.before_backup(passes_lock) for row in self.rows)
        await faults.restore(self.site, lose)
        self.site.note("fault", "the restored cluster serves")
        await together(map(recover, self.rows))

    def collect_evidence(self, subject: str) -> list[str]:
        """The end of the journal for the row of the subject, and its connections."""
        row = re.sub(r"-\d+$", "", subject)
        with open(self.site.journal.name, encoding="utf-8") as journal:
            lines = [line.rstrip() for line in journal
                     if re.match(r"\S+ +\S+ (fault|%s(-\d+)?): " % re.escape(row), line)]
        lines = lines[-EVIDENCE_LINES:]
        if subject == "cluster":
            return lines + ["%s: %s" % (one.name, line) for one in self.site.machines
                            if one.process for line in one.log_tail().splitlines()]
        for one in self.rows:
            if one.name == row:
                with contextlib.suppress(Failed):
                    lines += self.site.call_on(self.site.healthy[0], one.describe)
        return lines + ["%s is now connected to: %s" % (
            host.name, " ".join(one.name for one in machines) or "no voter")
            for host, machines in self.connections().items() if host.row.name == row]

    def summary(self) -> str:
        return ("%d faults, %d compactions, %s; largest growth of a client: "
                "%s; most handshakes in one fault: %d by %s; changes acted on: %s" % (
                    sum(self.done.values()), self.site.compactions, self.site.describe_renewals(),
                    ", ".join("%d %s" % (count, name) for name, count in self.usage.growth.items()),
                    *self.handshakes.most,
                    ", ".join("%s %d" % (row.name, row.acts) for row in self.rows)))
