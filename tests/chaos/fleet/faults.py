"""The faults. Each is an async context manager that leaves a healthy quorum reachable inside its
block, and restores a cluster of three healthy voters after it."""

import asyncio
import contextlib
import os
import shutil
from typing import AsyncIterator, Awaitable, Callable

from tests.chaos import world
from tests.chaos.fleet import network
from tests.chaos.fleet.checks import SETUP_SECONDS, require, until
from tests.chaos.fleet.site import DISK_BYTES, MEMBER_LIST_SECONDS, USER, Machine, Site
from tests.harness.pace import PACE

FREE_BYTES = 8 << 20  # on a full disk: below the threshold of a member
DROP_SECONDS = 1
RESET_SECONDS = 1
HUB = world.Hub()

fault = contextlib.asynccontextmanager


@fault
async def isolate(site: Site, victim: Machine) -> AsyncIterator[None]:
    """Clients can reach the member, but its peers cannot."""
    victim.place.set_rules("fleet", ["ip saddr != %s drop" % world.HUB])
    yield
    victim.place.set_rules("fleet")


@fault
async def unreachable(site: Site, victim: Machine) -> AsyncIterator[None]:
    """Peers can reach the member, but clients cannot."""
    victim.place.set_rules("fleet", ["ip saddr %s drop" % world.HUB])
    yield
    victim.place.set_rules("fleet")


@fault
async def pause(site: Site, victim: Machine) -> AsyncIterator[None]:
    victim.pause()
    yield
    victim.resume()


@fault
async def full(site: Site, victim: Machine) -> AsyncIterator[None]:
    victim.resize_disk(shutil.disk_usage(victim.disk).used + FREE_BYTES)
    yield
    page = await asyncio.to_thread(victim.page, "/readyz?verbose")
    require("[-]disk" in page, "cluster", "%s did not notice its full disk: %s" % (
        victim.name, page))
    victim.resize_disk(DISK_BYTES)


@fault
async def kill(site: Site, victim: Machine) -> AsyncIterator[None]:
    victim.kill()
    yield
    site.start(victim)


@fault
async def restart(site: Site, victim: Machine) -> AsyncIterator[None]:
    victim.process.terminate()
    yield
    code = await asyncio.to_thread(victim.process.wait, SETUP_SECONDS)
    require(code == 0, "cluster", "%s exited with code %d after SIGTERM" % (victim.name, code))
    site.start(victim)


@fault
async def learner(site: Site, victim: Machine) -> AsyncIterator[None]:
    """One endpoint is a learner, and the clients of a restarting member come across it."""
    new = site.spare
    await site.add_learner(new)
    await site.await_serving(new, serializable=True)
    site.impaired.insert(0, new)
    async with restart(site, victim):
        yield
    await site.await_serving(victim)
    await site.kvctl("member", "remove", new.name)
    new.erase()


@fault
async def replace(site: Site, victim: Machine) -> AsyncIterator[None]:
    """The member is replaced by one at another address while the clients work. Its address then
    refuses connections."""
    new = site.spare
    async with beside(site.replace(victim, new)):
        yield
    await until("cluster", victim.name + " exits after its removal",
                lambda: not victim.running(), SETUP_SECONDS)
    victim.erase()
    site.voters = [one for one in site.voters if one is not victim] + [new]
    new.known_from = PACE.clock() + MEMBER_LIST_SECONDS
    site.pass_spare()


@fault
async def retire(site: Site, victim: Machine) -> AsyncIterator[None]:
    """Like replace, but the old address is silent, as that of a deleted machine is."""
    async with replace(site, victim):
        victim.place.set_rules("retired", ["ip saddr %s drop" % world.HUB])
        yield


@fault
async def drop(site: Site, victim: Machine) -> AsyncIterator[None]:
    """Every established connection of a client goes silent. New ones work."""
    addresses = [network.BALANCER] + [one.place.address for one in site.voters]
    network.forget(one for one in network.connections()
                   if one.address in addresses and os.getpid() not in one.pids)
    yield
    network.forget([])


@fault
async def drop_replies(site: Site, victim: Machine) -> AsyncIterator[None]:
    """The member executes requests, but its replies are dropped. Then the connections break."""
    replies = "ip saddr %s tcp flags & rst == 0 " % victim.place.address

    async def reset() -> None:
        await asyncio.sleep(DROP_SECONDS)
        victim.place.set_rules("fleet", ["ip saddr %s tcp flags & rst == 0 reject with tcp reset"
                                         % world.HUB])
        await asyncio.sleep(RESET_SECONDS)
        victim.place.set_rules("fleet")
        HUB.set_rules("fleet")

    HUB.set_rules("fleet", [replies + "drop"])
    async with beside(reset()):
        yield


@fault
async def permissions(site: Site, victim: Machine) -> AsyncIterator[None]:
    """The clients' user gains and loses an unrelated role, which outdates requests under way."""
    async def change() -> None:
        await site.kvctl("role", "add", "extra")
        for _ in range(5):
            for verb in ("grant-role", "revoke-role"):
                await site.kvctl("user", verb, USER, "extra")
                await asyncio.sleep(0.1)
        await site.kvctl("role", "delete", "extra")

    async with beside(change()):
        yield


@contextlib.asynccontextmanager
async def beside(work: Awaitable[object]) -> AsyncIterator[None]:
    task = asyncio.ensure_future(work)
    try:
        yield
        await task
    finally:
        task.cancel()


async def restore(site: Site, lose: Callable[[], Awaitable[None]]) -> None:
    """Replaces the cluster with one restored from a backup. lose() makes the changes that the
    backup lacks. The new cluster has the other kind of auth token."""
    backup = os.path.join(site.folder, "backup.db")
    site.restores += 1
    await site.kvctl("snapshot", "save", backup)
    for machine in site.voters:
        await site.kvctl("snapshot", "restore", backup, "--data-dir", machine.data_dir + ".new",
                         "--name", machine.name,
                         "--initial-advertise-peer-urls", machine.peer_url,
                         "--initial-cluster", site.initial_cluster(site.voters),
                         "--initial-cluster-token", "fleet-%d" % site.restores)
    os.unlink(backup)
    await lose()
    async with site.compacting:
        site.signed_tokens = not site.signed_tokens
        for machine in site.voters:
            machine.erase()
        for machine in site.voters:
            os.rename(machine.data_dir + ".new", machine.data_dir)
            site.start(machine)
        await site.await_serving(*site.voters)


MEMBER_FAULTS = {
    "isolate": isolate, "unreachable": unreachable, "pause": pause, "full": full, "kill": kill,
    "restart": restart, "learner": learner, "replace": replace, "drop-replies": drop_replies,
    "permissions": permissions, "retire": retire, "drop": drop,
}
# "retire" is a step of "replace-all".
KINDS = (*(kind for kind in MEMBER_FAULTS if kind != "retire"),
         "restore", "restore-waiter", "close", "replace-all")
