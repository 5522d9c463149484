"""How long writes stand still when the leader changes, under 32 writers through all members."""

import statistics
import time

from tests.harness.client import Failed, etcdrpc
from tests.harness.cluster import eventually
from tests.harness.writers import Writers

WRITERS = 32
SETTLE_SECONDS = 0.3  # before a change, and after it
LIMIT_SECONDS = 30


def find_leader(members):
    for member in members:
        status = member.client.status(timeout=1)
        if status.leader == status.header.member_id:
            return member
    return None


def kill(_, leader):
    leader.kill()


def hand_over(members, leader):
    """In turns to each of the others."""
    target = members[(members.index(leader) + 1) % len(members)]
    leader.client.call("Maintenance/MoveLeader", etcdrpc.MoveLeaderRequest(
        targetID=target.client.status().header.member_id))


def wait_for_writes(members):
    eventually("the others take writes", lambda: all(
        member.client.put(b"others", b"", timeout=1) for member in members if member.running()),
               LIMIT_SECONDS)


def leader_changes(change):
    """The leader is another one again and again: the times are the longest without an
    acknowledged write at each change; "each" is a change."""
    def run(_, members, arguments):
        writers = Writers(members, WRITERS)
        still, failed = [], 0
        for _ in range(arguments.changes):
            leader = eventually("one leads", lambda: find_leader(members), LIMIT_SECONDS)
            time.sleep(SETTLE_SECONDS)
            since = time.monotonic()
            try:
                change(members, leader)
            except Failed as failure:
                print("  not changed: %s" % failure)
                failed += 1
            wait_for_writes(members)
            time.sleep(SETTLE_SECONDS)
            still.append(writers.longest_gap(since) * 1e6)
            if not leader.running():
                leader.start(leader.options_used)
                wait_for_writes(members)
        writers.finish()
        wrong = writers.miscounted(members[0].client)
        print("".join("  %s\n" % line for line in wrong), end="")
        still.sort()
        return {
            "done": len(still),
            "errors": failed + len(wrong),
            "per_second": 1e6 / statistics.mean(still),
            "p50_us": statistics.median(still),
            "p99_us": still[int(0.99 * len(still))],
            "p999_us": still[-1],
            "server_cpu_us": 0,
            "figures": {"longest write, ms": writers.longest() * 1e3},
        }
    return run
