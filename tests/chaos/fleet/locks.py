"""Clients that compete for a lock or leadership, checked against a model of the wait queue.

A holder prints "start HOST TOKEN PID", and "end HOST" when its work has stopped. SIGUSR1 to that
PID finishes the work. kvctl then exits. A program that uses a library prints "result HOST CODE"
with the exit code that kvctl would have, and queues again at the next SIGUSR1.
"""

import asyncio
import dataclasses
import os
import signal
from typing import Any, Optional

from tests.chaos.fleet.checks import (ACT_SECONDS, SETUP_SECONDS, TTL_SECONDS, Violation, require,
                                      until)
from tests.chaos.fleet.row import Host, Row, Step
from tests.chaos.fleet.site import Site
from tests.harness.client import Client, Refused, etcdrpc
from tests.harness.pace import PACE

FINISHED, TERMINATED = 42, 43  # exit codes of the job
LOST = 122
OWNER_TAG = 0x0a  # of LockOwner.owner in lock.proto
RECONNECT_SECONDS = 5  # after a restore, for a holder to renew its lease or to report its loss

LIBRARY_ACTIONS = ("finish", "finish", "finish", "force", "revoke", "evict")
KVCTL_ACTIONS = LIBRARY_ACTIONS + ("terminate", "withdraw", "crash")


@dataclasses.dataclass(eq=False)
class Place:
    """One attempt of a host, from its request to its result."""

    host: Host
    key: Any = None  # the KeyValue in the cluster
    token: int = 0  # as the holder printed it
    pid: int = 0
    ended: bool = False
    removed: bool = False  # by the operator, so the next holder need not wait
    expected: Optional[int] = None  # result
    result: Optional[int] = None


def names(value: bytes, host: Host) -> bool:
    """Whether a key's value is the host's candidacy, or a lock record with the host as its owner.
    The name alone proves nothing: the Go package's hold IDs look like the hosts of its row."""
    name = host.name.encode()
    owner = bytes([OWNER_TAG, len(name)]) + name
    return value.split(b" ")[0] == name or owner in value


class Contest(Row):
    shares_output = True

    def __init__(self, name: str, command: str, lock: str = "", slots: int = 1, hosts: int = 3,
                 library: bool = False, **options: Any) -> None:
        super().__init__(name, command, hosts, **options)
        self.lock = lock or name
        self.slots = slots
        self.library = library
        self.queue: list[Place] = []
        self.crashed: list[Place] = []  # their jobs outlive kvctl for a moment
        self.leaders: list[Place] = []
        self.requeueing = False  # after a restore, waiters may replace their leases
        self.passes_lock = False  # between the backup and the restore
        self.unknown: Place  # the waiter, or the grant, that is not in the backup
        self.finished: Place  # the holder in the backup, if the lock passes on

    # ---- safety ----

    def place(self, host: Host) -> Place:
        for place in self.crashed + self.queue:
            if place.host is host:
                return place
        raise Violation(host.name, "acts although it has not asked for the lock")

    def on_line(self, host: Host, line: str) -> None:
        word, name, *rest = line.split(" ")
        place = self.place(self.host(name))
        if word == "start":
            self.on_start(place, int(rest[0]), int(rest[1]))
        elif word == "end":
            place.ended = True
            self.crashed = [one for one in self.crashed if one is not place]
        elif word == "result":
            self.on_result(place, int(rest[0]))
        else:
            raise Violation(name, "reports: " + line)

    def on_start(self, place: Place, token: int, pid: int) -> None:
        name = place.host.name
        ahead = [one for one in self.crashed + self.queue[:self.queue.index(place)]
                 if not one.ended and not one.removed]
        working = [one.host.name for one in self.crashed + self.queue
                   if one.pid and not one.ended and not one.removed]
        require(len(working) < self.slots, name,
                "two jobs under one lock: started while %s ran" % ", ".join(working))
        if not self.requeueing:
            require(len(ahead) < self.slots, name,
                    "overtook %s in the queue" % ", ".join(one.host.name for one in ahead))
            require(not place.removed, name, "started after its place in the queue was removed")
            require(place.key is None or place.key.create_revision == token, name,
                    "has the token %d, which is not that of its place in the queue" % token)
        place.token, place.pid = token, pid
        self.leaders.append(place)

    def on_result(self, place: Place, code: int) -> None:
        name = place.host.name
        if not (self.restoring and code == LOST):
            require(place.expected is not None, name,
                    "%s with code %d although nobody took the lock from it" % (
                        "gave up the lock" if place.pid else "left the queue", code))
            require(code == place.expected, name,
                    "reported code %d instead of %s" % (code, place.expected))
        if place.pid and self.restoring and not os.path.exists("/proc/%d" % place.pid):
            place.ended = True  # the outage has used up its grace period, so kvctl killed it
        if place.pid and not place.ended:
            require(code == -signal.SIGKILL, name, "reported its result before its job had ended")
            self.crashed.append(place)
        place.result = code
        self.queue.remove(place)

    def on_exit(self, host: Host, code: int) -> None:
        if self.library:
            super().on_exit(host, code)
        self.on_result(self.place(host), code)

    def describe(self, client: Client) -> list[str]:
        stored = client.prefix(self.lock.encode() + b"/").kvs
        return ["tokens in the cluster: %s" % sorted(kv.create_revision for kv in stored)]

    # ---- liveness ----

    def target(self, role: str) -> Optional[Host]:
        position = {"holder": 0, "standby": self.slots}.get(role)
        return super().target(role) if position is None else self.queue[position].host

    async def keys(self) -> list[Any]:
        return sorted(await self.site.read(self.lock + "/"), key=lambda kv: kv.create_revision)

    async def settle(self, seconds: float = ACT_SECONDS) -> None:
        """Until the cluster has the queue of the model, and those at its head are working."""
        async def agrees() -> bool:
            keys = await self.keys()
            for place in list(self.queue) if self.requeueing else ():
                self.follow_requeued(place, keys)
            return not self.crashed and all(place.pid for place in self.queue[:self.slots]) and \
                [kv.create_revision for kv in keys] == \
                [place.key.create_revision for place in self.queue]

        await until(self.name, "the next in the queue works, and no other key is left (%s)" %
                    ", ".join(place.host.name for place in self.queue), agrees, seconds, 0.1)
        for place in self.queue[:self.slots]:
            require(place.token == place.key.create_revision, place.host.name,
                    "works with the token %d, which holds nothing" % place.token)

    async def join(self, host: Host) -> None:
        known = {kv.key for kv in await self.keys()}
        place = Place(host)
        self.queue.append(place)
        if host.process is None:
            host.start()
        else:
            host.signal(signal.SIGUSR1)

        async def queued() -> bool:
            place.key = next((kv for kv in await self.keys() if kv.key not in known), None)
            return place.key is not None

        await until(host.name, "joins the queue", queued, pause=0.15)
        host.note("queued with token %d" % place.key.create_revision)

    async def prepare(self) -> None:
        for host in self.hosts:
            if not any(place.host is host for place in self.queue):
                await self.join(host)
        await self.settle()

    async def change(self, step: Step) -> None:
        actions = LIBRARY_ACTIONS if self.library else KVCTL_ACTIONS
        action, delay = self.choice.choice(actions), self.delay(step)
        if step.action is not None:
            action = step.action if step.action in actions else "finish"
        elif action == "crash" and step.hold_seconds < TTL_SECONDS:
            action = "finish"  # it would prolong the fault
        await asyncio.sleep(0 if action == "crash" else delay)
        if action in ("evict", "withdraw"):
            await self.end(self.queue[self.slots], action)
            action = "finish"
        await self.end(self.queue[0], action)
        await self.prepare()

    async def end(self, place: Place, action: str) -> None:
        """Ends a hold or a wait. Both the result and the handover are due within the limit."""
        place.host.note("test: " + action)
        await self.apply(place, action)
        await self.site.await_quorum()
        seconds = ACT_SECONDS + (TTL_SECONDS if action == "crash" else 0)
        deadline = PACE.clock() + seconds
        await until(place.host.name, "reports its result after '%s'" % action,
                    lambda: place.result is not None, seconds, 0.1)
        for one in self.queue[:self.slots]:
            await until(one.host.name, "takes the free lock",
                        lambda: one.pid, seconds, deadline=deadline)
        await self.settle(seconds)
        self.acts += 1

    def follow_requeued(self, place: Place, keys: list[Any]) -> None:
        """Moves a host to the end of the queue if it has made a new request."""
        for kv in keys:
            if kv.create_revision > place.key.create_revision and \
                    (kv.key == place.key.key or names(kv.value, place.host)):
                place.host.note("queued again with token %d" % kv.create_revision)
                place.key, place.expected, place.removed = kv, None, False
                self.queue.sort(key=lambda one: one.key.create_revision)

    async def has_left(self, place: Place) -> bool:
        """Whether the host has reported its result, or has joined the queue again."""
        if place.result is None:
            self.follow_requeued(place, await self.keys())
            if not place.removed:
                return True
        return place.result is not None

    async def apply(self, place: Place, action: str) -> None:
        if action == "finish":
            place.expected = FINISHED
            os.kill(place.pid, signal.SIGUSR1)
        elif action in ("terminate", "withdraw", "crash"):
            place.expected = {"terminate": TERMINATED, "withdraw": 128 + signal.SIGTERM,
                              "crash": -signal.SIGKILL}[action]
            place.host.signal(signal.SIGKILL if action == "crash" else signal.SIGTERM)
        else:
            place.expected, place.removed = LOST, True
            if action == "revoke":
                await revoke(self.site, place.key.lease)
            else:
                await self.site.await_quorum()
                await self.site.kvctl("lock", "release", self.lock, "--yes", "--reason", action,
                                      "--token", str(place.key.create_revision))

    async def before_backup(self, passes_lock: bool) -> None:
        self.passes_lock = passes_lock
        if not passes_lock:
            await self.end(self.queue[-1], "evict")

    async def change_after_backup(self) -> None:
        if self.passes_lock:
            self.finished = self.queue[0]
            await self.end(self.finished, "finish")
            self.unknown = self.queue[self.slots - 1]
        else:
            await self.prepare()
            self.unknown = self.queue[-1]
            self.unknown.removed = True
        self.unknown.expected = LOST
        self.requeueing = True

    async def recover(self) -> None:
        """Without a quorum, a client may have given up. Its key then expires."""
        if self.passes_lock:
            noticed = until(self.unknown.host.name, "notices that it is a waiter again",
                            lambda: self.unknown.result is not None)
        else:
            noticed = until(self.unknown.host.name,
                            "notices that the restored cluster lacks its request",
                            lambda: self.has_left(self.unknown), pause=0.2)
        await asyncio.gather(asyncio.sleep(RECONNECT_SECONDS), noticed)
        if self.passes_lock:  # nobody will release the hold that the restore has brought back
            await self.site.call(lambda client: client.delete(self.finished.key.key))
        self.restoring = False
        await self.settle(TTL_SECONDS + ACT_SECONDS)
        self.requeueing = False


async def revoke(site: Site, lease: int) -> None:
    def call(client: Any) -> None:
        try:
            client.call("Lease/LeaseRevoke", etcdrpc.LeaseRevokeRequest(ID=lease))
        except Refused as error:
            if "lease not found" not in error.text:  # an earlier attempt was applied
                raise

    await site.call(call)


class Listeners(Row):
    """Observers of an election: they print its leaders in order, and no one else."""

    def __init__(self, name: str, command: str, election: Contest, **options: Any) -> None:
        super().__init__(name, command, **options)
        self.election = election
        self.heard: dict[Host, list[str]] = {}

    def on_line(self, host: Host, line: str) -> None:
        if line.startswith(self.election.lock + "/"):
            self.heard[host].append(line)

    async def prepare(self) -> None:
        for host in self.hosts:
            if host.process is None:
                self.heard[host] = []
                host.start()
        await until(self.name, "the election has a leader", lambda: self.election.leaders
                    and self.election.leaders[-1].key, SETUP_SECONDS)
        await self.await_leader()

    def is_current(self, heard: list[str]) -> bool:
        return any(place.pid and place.key and heard[-1:] == [place.key.key.decode()]
                   for place in self.election.queue[:1])

    async def await_leader(self) -> None:
        for host, heard in self.heard.items():
            await until(host.name, "prints the current leader", lambda: self.is_current(heard))
            order = {place.key.key.decode(): index
                     for index, place in enumerate(self.election.leaders)}
            require(all(key in order for key in heard), host.name,
                    "printed a candidate that never led: %s" % heard)
            require(heard == sorted(heard, key=order.__getitem__), host.name,
                    "went back to an earlier leader: %s" % heard)
            del heard[:-1]

    async def change(self, step: Step) -> None:
        """The row of the election makes the change, and has a limit for it."""
        known = len(self.election.leaders)
        while len(self.election.leaders) == known:
            await asyncio.sleep(0.1)
        await self.await_leader()
        self.acts += 1

    async def recover(self) -> None:
        """A candidate that gave up during the outage leads until its key expires."""
        while self.election.requeueing:
            await asyncio.sleep(0.1)
        for host, heard in self.heard.items():
            if self.election.queue:
                await until(host.name, "prints the leader of the restored cluster",
                            lambda: self.is_current(heard))
                del heard[:-1]
            else:
                heard.clear()
