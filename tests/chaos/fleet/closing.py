"""Clients that are closed at a random moment of a request for a lock or leadership."""

from tests.chaos.fleet.checks import SETUP_SECONDS, require, until
from tests.chaos.fleet.locks import revoke
from tests.chaos.fleet.row import Host, Row, Step
from tests.harness.client import etcdrpc


class Closers(Row):
    """The operator holds the lock $ROW. The command asks for it several times, with a TTL that
    outlasts the check, and closes its client each time: while it connects, logs in, creates its
    lease, joins the queue or waits. It must leave no key behind."""

    runs_throughout = False

    def __init__(self, name: str, command: str, needs: str = "") -> None:
        super().__init__(name, command, hosts=1, needs=needs)

    def target(self, role: str) -> None:
        return None

    def on_exit(self, host: Host, code: int) -> None:
        require(code == 0, host.name, "failed with code %d" % code)

    async def prepare(self) -> None:
        pass

    async def change(self, step: Step) -> None:
        """A client that cannot reach its member when it closes has to rely on the TTL."""

    async def close_clients(self) -> None:
        host = self.hosts[0]
        grant = etcdrpc.LeaseGrantRequest(TTL=4 * SETUP_SECONDS)
        lease = (await self.site.call(lambda client: client.call("Lease/LeaseGrant", grant))).ID
        holder = "%s/%x" % (self.name, lease)
        put = etcdrpc.PutRequest(key=holder.encode(), lease=lease)
        await self.site.call(lambda client: client.call("KV/Put", put))
        host.start(SEED=str(self.choice.randrange(1 << 15)))
        await until(host.name, "closes its clients", lambda: host.process is None,
                    2 * SETUP_SECONDS)
        left = [kv.key.decode() for kv in await self.site.read(self.name + "/")]
        require(left == [holder], host.name, "left a waiter or candidate behind: %s" % left)
        await revoke(self.site, lease)
        self.acts += 1
