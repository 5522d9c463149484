"""Clients that keep a lease alive, and scripts that start while a member is bad."""

import asyncio
from typing import Any, Optional

from tests.chaos.fleet.checks import ACT_SECONDS, TTL_SECONDS, require, until
from tests.chaos.fleet.locks import revoke
from tests.chaos.fleet.row import Host, Row, Step
from tests.harness.client import etcdrpc

NOT_FOUND = 4  # exit code


class Registrations(Row):
    """Each host keeps the key PREFIX/HOST alive, which must never vanish. With own_lease the
    command creates the lease and the key; otherwise it gets the lease in $LEASE. With heals it
    also brings back a deleted key."""

    def __init__(self, name: str, command: str, prefix: str, own_lease: bool, heals: bool = False,
                 **options: Any) -> None:
        super().__init__(name, command, **options)
        self.prefix = prefix
        self.own_lease = own_lease
        self.heals = heals
        self.registered: dict[Host, Any] = {}
        self.revoked: Optional[Host] = None
        self.backed_up = 0  # the lease of the first host

    def on_exit(self, host: Host, code: int) -> None:
        if host is not self.revoked or self.own_lease:
            super().on_exit(host, code)
        require(code == NOT_FOUND, host.name,
                "exited with code %d after its lease was revoked" % code)

    async def key(self, host: Host) -> Any:
        return await self.site.call(lambda client: client.get((self.prefix + host.name).encode()))

    async def register(self, host: Host) -> None:
        if self.own_lease:
            host.start()
        else:
            grant = etcdrpc.LeaseGrantRequest(TTL=TTL_SECONDS)
            lease = (await self.site.call(lambda client: client.call("Lease/LeaseGrant", grant))).ID
            put = etcdrpc.PutRequest(key=(self.prefix + host.name).encode(), lease=lease)
            await self.site.call(lambda client: client.call("KV/Put", put))
            host.start(LEASE="%x" % lease)
        await until(host.name, "registers", lambda: self.key(host), pause=0.2)
        self.registered[host] = await self.key(host)

    async def prepare(self) -> None:
        for host in self.hosts:
            if host.process is None:
                await self.register(host)
            require(await self.key(host) == self.registered[host], host.name, "was deregistered")

    async def await_renewal(self, host: Host) -> None:
        """A renewal shows as a rise of the remaining TTL."""
        request = etcdrpc.LeaseTimeToLiveRequest(ID=self.registered[host].lease)
        lowest = TTL_SECONDS

        async def renewed() -> bool:
            nonlocal lowest
            left = (await self.site.call(
                lambda client: client.call("Lease/LeaseTimeToLive", request))).TTL
            require(left >= 0, host.name, "was deregistered: its lease has expired")
            lowest = min(lowest, left)
            return left > lowest

        await until(host.name, "renews its lease", renewed, pause=0.5)

    async def change(self, step: Step) -> None:
        revokes = self.choice.random() < 0.2 and step.hold_seconds > TTL_SECONDS / 2
        await self.site.await_quorum()
        await asyncio.gather(*map(self.await_renewal, self.hosts))
        if revokes:
            await self.revoke(self.choice.choice(self.hosts))
        elif self.heals and self.choice.random() < 0.3:
            await self.delete(self.choice.choice(self.hosts))
        self.acts += 1

    async def delete(self, host: Host) -> None:
        """Deletes only the version that it knows, because the call may be repeated."""
        host.note("test: delete")
        old = self.registered[host]
        same = etcdrpc.Compare(key=old.key, target=etcdrpc.Compare.MOD,
                               mod_revision=old.mod_revision)
        request = etcdrpc.RequestOp(request_delete_range=etcdrpc.DeleteRangeRequest(key=old.key))
        await self.site.call(lambda client: client.txn([same], [request], []))
        await self.await_reaction(host)

    async def revoke(self, host: Host) -> None:
        host.note("test: revoke")
        self.revoked = host
        await revoke(self.site, self.registered[host].lease)
        await self.await_reaction(host)

    async def await_reaction(self, host: Host, restored_lease: int = 0) -> None:
        """To a lease that is gone: the host registers again, or else reports it."""
        async def reacted() -> bool:
            if not self.own_lease:
                return host.process is None
            key = await self.key(host)
            self.registered[host] = key
            return key is not None and key.lease != restored_lease

        await until(host.name, "notices that its lease is gone", reacted, pause=0.2)
        self.revoked = None

    async def change_after_backup(self) -> None:
        """The first host gets a lease that the backup lacks."""
        host = self.hosts[0]
        self.backed_up = self.registered[host].lease
        await self.revoke(host)
        await self.prepare()
        await self.await_renewal(host)  # a command that starts without a cluster exits
        self.revoked = host

    async def recover(self) -> None:
        await asyncio.gather(self.await_reaction(self.hosts[0], self.backed_up),
                             *map(self.await_renewal, self.hosts[1:]))


class Scripts(Row):
    """Started on every host at once during each fault. All must succeed, at least one must do
    its work, and no two may do it at the same time. The work prints "start HOST" and "end HOST",
    unless it is a recipe that leaves a result in the cluster."""

    shares_output = True

    def __init__(self, name: str, command: str, seconds: float,
                 result: Optional[tuple[str, str]] = None, **options: Any) -> None:
        super().__init__(name, command, discovers=False, **options)
        self.seconds = seconds  # that the work takes
        self.result = result  # key and value
        self.working: Optional[str] = None
        self.runs = 0

    def target(self, role: str) -> Optional[Host]:
        return None

    def on_line(self, host: Host, line: str) -> None:
        word, _, name = line.partition(" ")
        if word == "start":
            require(self.working is None, name,
                    "two jobs under one lock: started while %s ran" % self.working)
            self.working = name
        elif word == "end":
            self.working = None
            self.runs += 1

    def on_exit(self, host: Host, code: int) -> None:
        require(code == 0, host.name, "failed with code %d" % code)

    async def prepare(self) -> None:
        if self.result:
            await self.site.put(self.result[0], "not run")

    async def change(self, step: Step) -> None:
        runs = self.runs
        for host in self.hosts:
            host.start()
        await self.site.await_quorum()
        await until(self.name, "the script ends on every host",
                    lambda: not any(host.process for host in self.hosts),
                    self.seconds + ACT_SECONDS)
        if self.result:
            found = [kv.value.decode() for kv in await self.site.read(self.result[0])]
            require(found == [self.result[1]], self.name, "succeeded, but left %s" % found)
        else:
            require(self.runs > runs, self.name, "no host ran the job although the lock was free")
        self.acts += 1
