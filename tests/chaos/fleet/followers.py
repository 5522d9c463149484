"""Clients that follow keys: watches, caches, kvctl reload and kvctl mirror."""

import asyncio
import json
import os
import re
import signal
from typing import Any, Optional

from tests.chaos.fleet.checks import SETUP_SECONDS, require, until
from tests.chaos.fleet.row import Host, Row, Step
from tests.harness.pace import PACE

DIVERGED, COMPACTED = 4, 6  # exit codes
POSITION_SECONDS = 5  # the position of an idle watch is at most this old


class Watchers(Row):
    """Each prints the values of a key as they change; they are "value-1", "value-2" and so on.

    An exact watcher prints every value once. If the history that it needs is gone it must exit
    with code 6, and only then may it. The others read the key again and continue.
    """

    def __init__(self, name: str, command: str, key: str = "", exact: bool = True,
                 every: int = 1, before: str = "", **options: Any) -> None:
        super().__init__(name, command, **options)
        self.key = key or "/%s/key" % name
        self.exact = exact
        self.every = every  # the key changes during one fault of so many
        self.before = before  # what precedes the value in a line
        self.steps = 0
        self.written = 0
        self.backed_up: Optional[int] = None
        self.seen: dict[Host, Optional[int]] = {}

    def on_line(self, host: Host, line: str) -> None:
        found = re.fullmatch(re.escape(self.before) + r"value-(\d+)", line)
        if found is None:
            return
        value, last = int(found[1]), self.seen[host]
        if last is not None and self.exact:
            require(value == last + 1, host.name, "printed value %d after %d" % (value, last))
        elif last is not None:
            require(value >= last or value == self.backed_up, host.name,
                    "went back from value %d to %d" % (last, value))
        self.seen[host] = value

    def on_exit(self, host: Host, code: int) -> None:
        if code != COMPACTED or not self.exact:
            super().on_exit(host, code)
        excused = self.restoring or any(
            PACE.clock() < end + POSITION_SECONDS and
            self.site.has_compacted(start - POSITION_SECONDS) for start, end in host.faults)
        require(excused, host.name, "exited with code 6 although it had missed nothing")

    async def write(self) -> None:
        self.written += 1
        await self.site.put(self.key, "value-%d" % self.written)

    async def await_value(self, value: int) -> None:
        await until(self.name, "every host prints value %d" % value, lambda: all(
            host.process is None or self.seen[host] == value for host in self.hosts))

    async def prepare(self) -> None:
        """A watch does not tell when it has begun, so the key changes until it prints."""
        started = [host for host in self.hosts if host.process is None]
        for host in started:
            for name in os.listdir(host.folder):
                if name.endswith(".state"):
                    os.unlink(os.path.join(host.folder, name))
            self.seen[host], host.faults = None, []
            host.start()

        async def prints() -> bool:
            await self.write()
            await asyncio.sleep(0.2)
            return all(self.seen[host] is not None for host in started)

        if started:
            await until(self.name, "a new host prints a change", prints)
            await self.await_value(self.written)

    async def change(self, step: Step) -> None:
        self.steps += 1
        if (self.steps - 1) % self.every == 0:
            await asyncio.sleep(self.delay(step))
            for _ in range(3):
                await self.write()
            await self.await_value(self.written)
            self.acts += any(host.process for host in self.hosts)

    async def change_after_backup(self) -> None:
        self.backed_up = self.written
        await self.write()
        await self.await_value(self.written)

    async def recover(self) -> None:
        if self.exact:
            await until(self.name, "every host reports that it missed events",
                        lambda: not any(host.process for host in self.hosts))
        else:
            assert self.backed_up is not None
            await self.await_value(self.backed_up)
            await self.write()  # the next backup must hold the last value written
            await self.await_value(self.written)
        self.backed_up = None


class Rollout(Row):
    """Hosts that follow releases. Their program prints "up HOST RELEASE" when it has started and
    "down HOST" when it begins to stop."""

    shares_output = True

    def __init__(self, name: str, command: str, at_most: Optional[int] = None,
                 **options: Any) -> None:
        super().__init__(name, command, **options)
        self.at_most = at_most
        self.imported = 0
        self.current = ""
        self.stopping: Optional[Host] = None
        self.runs: dict[str, str] = {}
        self.down: set[str] = set()

    def on_line(self, host: Host, line: str) -> None:
        word, name, *release = line.split(" ")
        if self.stopping and self.stopping.name == name:
            require(word == "down", name, "starts its program after SIGTERM")
        elif word == "down":
            self.down.add(name)
            require(self.runs[name] != self.current, name, "restarts although nothing changed")
            require(self.at_most is None or len(self.down) <= self.at_most, name,
                    "too many hosts restart at once: %s" % sorted(self.down))
        else:
            require(release == [self.current], name,
                    "runs %s instead of %s" % (release, self.current))
            self.down.discard(name)
            self.runs[name] = self.current

    def on_exit(self, host: Host, code: int) -> None:
        if host is not self.stopping:
            super().on_exit(host, code)

    async def release(self) -> None:
        self.imported += 1
        self.current = "v%d" % self.imported
        folder = os.path.join(self.site.folder, self.name + ".release")
        os.makedirs(folder, exist_ok=True)
        with open(os.path.join(folder, "version"), "w", encoding="ascii") as file:
            file.write(self.current)
        await self.site.await_quorum()
        await self.site.kvctl("import", folder, "--prefix", "/" + self.name, "--release-id",
                              self.current, "--keep", "3")
        self.site.note(self.name, "test: released " + self.current)

    async def reported(self) -> bool:
        """Whether all hosts report that they run the current release. None may do so early."""
        done = 0
        for kv in await self.site.read("/{0}.hosts/{0}-".format(self.name)):
            name, report = kv.key.decode().split("/")[-1], json.loads(kv.value)
            require(report["state"] == "runs", name, "reports %s" % report)
            if report["release"] == self.current and "trying" not in report:
                self.poll()
                require(self.restoring or self.runs.get(name) == self.current, name,
                        "reports %s, but runs %s" % (report, self.runs.get(name)))
                done += 1
        return done == self.size

    async def await_rollout(self) -> None:
        """With slots, the limit starts again whenever a host has had its turn."""
        for count in range(1 if self.at_most else self.size, self.size + 1):
            await until(self.name, "%d hosts run %s" % (count, self.current),
                        lambda: list(self.runs.values()).count(self.current) >= count)
        await until(self.name, "every host reports " + self.current, self.reported, pause=0.2)

    async def prepare(self) -> None:
        if not self.imported:
            await self.release()
            for host in self.hosts:
                host.start()
        await self.await_rollout()

    async def change(self, step: Step) -> None:
        await asyncio.sleep(self.delay(step) / 2)
        await self.release()
        await self.await_rollout()
        self.acts += 1

    async def before_backup(self, passes_lock: bool) -> None:
        host = self.stopping = self.hosts[-1]
        host.signal(signal.SIGTERM)
        await until(host.name, "exits after SIGTERM", lambda: host.process is None)
        report = "/%s.hosts/%s" % (self.name, host.name)
        await self.site.call(lambda client: client.delete(report.encode()))
        del self.runs[host.name]
        self.stopping = None

    async def change_after_backup(self) -> None:
        """With a new release, the hosts must go back. Without one, only a report is lost."""
        backed_up = self.current
        self.hosts[-1].start()
        await self.await_rollout()
        if self.choice.random() < 0.5:
            await self.release()
            await self.await_rollout()
        self.current = backed_up

    async def recover(self) -> None:
        await self.await_rollout()


class Mirror(Row):
    """Replicates the whole cluster. After a restore it must stop, and leave the standby alone."""

    PREFIX = "/mirrored/"

    def __init__(self, name: str, command: str) -> None:
        super().__init__(name, command, hosts=1)
        self.written = 0
        self.before_restore: list[tuple[bytes, bytes]] = []
        self.replacing = False

    def on_exit(self, host: Host, code: int) -> None:
        if not (self.restoring and code == DIVERGED or self.replacing and code == 0):
            super().on_exit(host, code)

    async def pairs(self, standby: bool) -> list[tuple[bytes, bytes]]:
        found = await self.site.read(self.PREFIX, self.site.standby if standby else None)
        return [(kv.key, kv.value) for kv in found]

    async def replicate(self) -> None:
        self.written += 1
        old = "%s%d" % (self.PREFIX, self.written - 2)
        await self.site.put("%s%d" % (self.PREFIX, self.written), "value")
        await self.site.call(lambda client: client.delete(old.encode()))
        wanted = await self.pairs(standby=False)

        async def equal() -> bool:
            return await self.pairs(standby=True) == wanted

        await until(self.name, "the standby has %s" % wanted, equal, pause=0.2)

    async def prepare(self) -> None:
        host, standby = self.hosts[0], self.site.standby.client_url
        if host.process is not None:
            return
        if self.written:
            self.replacing = True
            host.start(self.command + " --replace --once", STANDBY=standby)
            await until(self.name, "replaces the standby's keys", lambda: host.process is None,
                        SETUP_SECONDS)
            self.replacing = False
        host.start(STANDBY=standby)
        await self.replicate()

    async def change(self, step: Step) -> None:
        await asyncio.sleep(self.delay(step))
        await self.replicate()
        self.acts += 1

    async def change_after_backup(self) -> None:
        await self.replicate()
        self.before_restore = await self.pairs(standby=True)

    async def recover(self) -> None:
        await until(self.name, "exits because its source was restored",
                    lambda: self.hosts[0].process is None)
        require(await self.pairs(standby=True) == self.before_restore, self.name,
                "changed the standby after its source was restored")
