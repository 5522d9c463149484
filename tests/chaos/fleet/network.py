"""What lies between the clients and the members: a load balancer, and a firewall that can forget
connections. Both are nftables rules in the clients' namespace."""

import dataclasses
import re
from typing import Iterable

from tests.chaos import world

BALANCER = "10.99.0.10"
# Each host runs in its own group. The latter reach the members only through the balancer.
DIRECT_GROUPS, BALANCED_GROUPS = range(4000, 5000), range(5000, 6000)
BEFORE_NAT, NAT, AFTER_NAT = -150, -100, 200  # priorities; sockets see the balancer's address


@dataclasses.dataclass
class Connection:
    address: str  # of the member or the balancer
    port: int  # the client's
    pids: list[int]
    idle_ms: int  # since it last sent data


def connections() -> list[Connection]:
    """The established connections of all clients, the last used one first."""
    found = []
    for line in world.command("ss", "-HOtnpi", "state", "established").splitlines():
        local, remote = line.split()[2:4]
        idle = re.search(r"\blastsnd:(\d+)", line)
        found.append(Connection(re.findall(r"[\d.]+", remote)[0],  # may be mapped to IPv6
                                int(local.rsplit(":", 1)[1]),
                                [int(pid) for pid in re.findall(r"pid=(\d+)", line)],
                                int(idle[1]) if idle else 0))
    return sorted(found, key=lambda one: one.idle_ms)


def set_table(name: str, *chains: str) -> None:
    rules = "table ip {0}\ndelete table ip {0}\ntable ip {0} {{\n{1}}}\n"
    world.command("nft", "-f", "-", text=rules.format(name, "".join(chains)))


def balance(backend: str, members: Iterable[str]) -> None:
    """Sends new connections to this backend. Established ones stay where they are."""
    set_table("balancer",
              world.chain("direct", "filter", "output", BEFORE_NAT, [
                  "meta skgid %d-%d ip daddr { %s } drop" % (
                      BALANCED_GROUPS[0], BALANCED_GROUPS[-1], ", ".join(members))]),
              world.chain("forward_new", "nat", "output", NAT, [
                  "ip daddr %s dnat to %s" % (BALANCER, backend)]))


def forget(dropped: Iterable[Connection]) -> None:
    """Drops all packets of these connections, and of no others, without a reset."""
    pairs = ", ".join(sorted({"%s . %d" % (one.address, one.port) for one in dropped}))
    set_table("firewall", *([
        world.chain("outgoing", "filter", "output", BEFORE_NAT,
                    ["ip daddr . tcp sport { %s } drop" % pairs]),
        world.chain("incoming", "filter", "input", AFTER_NAT,
                    ["ip saddr . tcp dport { %s } drop" % pairs])] if pairs else []))


def count_handshakes() -> None:
    """Counts TLS ClientHello records, which follow a TCP header with timestamps."""
    set_table("handshakes", "set hellos { typeof meta skgid; flags dynamic; counter; }\n",
              world.chain("count", "filter", "output", AFTER_NAT, [
                  "tcp doff 8 @th,256,16 0x1603 @th,296,8 1 add @hellos { meta skgid }"]))


def handshakes() -> dict[int, int]:
    """By group, since count_handshakes()."""
    listed = world.command("nft", "-n", "list", "set", "ip", "handshakes", "hellos")
    return {int(group): int(count)
            for group, count in re.findall(r"(\d+) counter packets (\d+)", listed)}
