"""Latency in round trips between members. Relays delay the peer traffic, and one client beside
the leader or a follower makes one call at a time."""

from tests.bench import measure
from tests.bench.failover import find_leader
from tests.harness.cluster import Cluster, eventually
from tests.harness.traces import DistantMember

ROUND_TRIP_MS = 40
EARLY_COMMIT = {"--early-commit": None}
OPERATIONS = (
    ("put", ("put",)),
    ("linearizable get", ("range",)),
    ("lease renewal", ("keep-alive", "--leases", "1")),
    ("lock and unlock", ("lock", "--keys", "1")),
)


class DistantCluster(Cluster):
    member_type = DistantMember


def at(role, run):
    """Runs a workload through one member, the "leader" or a "follower"."""
    def delayed(system, members, arguments):
        if len(members) < 2:
            raise measure.Unsupported("one member has no peers")
        for member in members:
            member.relay.delay_s = ROUND_TRIP_MS / 2 / 1000
        leader = eventually("a member leads", lambda: find_leader(members))
        follower = next(member for member in members if member is not leader)
        result = run(system, [leader if role == "leader" else follower], arguments)
        if find_leader(members) is not leader:
            raise measure.LoadFailed("the leader changed during the measurement")
        result["figures"] = {
            "median, round trips of %d ms" % ROUND_TRIP_MS: result["p50_us"] / 1000 / ROUND_TRIP_MS}
        return result
    return delayed


def workloads(plain):
    """Name, function and further arguments of each workload."""
    shared = {"fresh": True, "cluster": "round trips", "cluster_type": DistantCluster}
    for role in ("leader", "follower"):
        for operation, load in OPERATIONS:
            yield ("round trips: %s, %s" % (operation, role),
                   at(role, plain(*load, "--connections", "1")), shared)
        yield ("round trips: kvd's lock service, " + role,
               at(role, plain("acquire", "--keys", "1", "--connections", "1")),
               dict(shared, system="kvd", beside="round trips: lock and unlock, " + role))
    early = dict(shared, cluster="early commit", options=EARLY_COMMIT, system="kvd")
    for role in ("leader", "follower"):
        for operation, load in OPERATIONS:
            name = "%s, %s" % (operation, role)
            yield ("round trips, early commit: " + name,
                   at(role, plain(*load, "--connections", "1")),
                   dict(early, beside="round trips: " + name))
    # What the option costs without a delay.
    for label, options in (("off", None), ("on", EARLY_COMMIT)):
        for mode in ("put", "mixed"):
            yield ("early commit %s: %s, 64" % (label, mode), plain(mode),
                   {"fresh": True, "cluster": label, "options": options, "system": "kvd"})
