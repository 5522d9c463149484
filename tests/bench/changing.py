"""Measures membership changes under full put load, and the time to replace a member."""

import statistics
import time

from tests.bench.measure import Load
from tests.harness import cluster, kvctl

SETTLE_SECONDS = 1
LIMIT_SECONDS = 60
CHANGE_SECONDS = 4  # of load, around each change
PUT_LOAD = ["--connections", "64", "--warm-up", "1", "--seconds", str(CHANGE_SECONDS)]
HEALTHY_SECONDS = 6  # before members may be changed
AT_ONCE = {"--strict-reconfig-check=false": None}  # skips the wait for 5 s of health


def grow(members):
    new = members.new_member()
    kvctl.must(members.running(), "member", "add", new.name, "--peer-urls", new.peer_url)
    members.join(new)
    cluster.eventually("%s is a voter" % new.name, lambda: kvctl.has_vote(new), LIMIT_SECONDS)


def shrink(members):
    """Removes the leader, unless clients are connected to it."""
    first, *others = members.running()
    leader = members.leader()
    gone = leader if leader is not first else others[-1]
    kvctl.must([first], "member", "remove", gone.name)
    gone.process.wait(LIMIT_SECONDS)


def move_leader(members):
    leader = members.leader()
    others = [one for one in members.running() if one is not leader]
    kvctl.must(members.running(), "move-leader", others[0].name)


# The changes made under load. Cluster size: 1 -> 3 -> 5 -> 3 -> 1.
CHANGES = ((lambda members: None, "no change"), (grow, "1 -> 2"), (grow, "2 -> 3"),
           (move_leader, "another leader"), (grow, "3 -> 4"), (grow, "4 -> 5"),
           (shrink, "5 -> 4"), (shrink, "4 -> 3"), (move_leader, "another leader"),
           (shrink, "3 -> 2"), (shrink, "2 -> 1"))


def load_during(members, change, arguments):
    """Measures puts through the first member, which is never removed, during the change. The change
    runs on the calling thread, because a member exits with the thread that started it."""
    took = []

    def measuring():
        began = time.monotonic()
        change(members)
        took.append(time.monotonic() - began)

    options = PUT_LOAD + ["--keys", str(arguments.keys), "--value-size",
                          str(arguments.value_size)]
    result = Load(members.members[:1], "put", options, measuring=measuring).result()
    if took[0] > CHANGE_SECONDS:
        print("a change did not finish within the measurement")
        result["errors"] += 1
    return result


def changing(_, program, arguments):
    """Rates and latencies are medians over all changes; "each" is a put."""
    longest, results = {}, []
    with cluster.Cluster("changing", size=1, options=AT_ONCE, server=program) as members:
        members.start_and_wait()
        for change, name in CHANGES:
            time.sleep(SETTLE_SECONDS)
            results.append(load_during(members, change, arguments))
            longest[name] = max(longest.get(name, 0), results[-1]["max_us"] / 1e3)
    baseline, *changed = longest.values()
    found = {field: statistics.median(one[field] for one in results[1:])
             for field in ("per_second", "p50_us", "p99_us", "p999_us", "server_cpu_us")}
    found["errors"] = sum(one["errors"] for one in results)
    found["figures"] = {"longest put, %s, ms" % name: ms for name, ms in longest.items()}
    found["figures"].update({"longest put at any change, ms": max(changed),
                             "that / without a change": max(changed) / baseline})
    return found


def replace_seconds(members, old):
    """From the start of kvd on the new machine until it votes and the old member is removed."""
    new = cluster.Member("new", old.folder, old.server)
    known = ",".join("%s=%s" % (one.name, one.peer_url) for one in members + [new])
    options = new.options(known, old.options_used["--initial-cluster-token"])
    options["--initial-cluster-state"] = "existing"
    time.sleep(HEALTHY_SECONDS)
    began = time.monotonic()
    new.start(options)
    try:
        kvctl.must(members, "member", "replace", old.name, "--name", new.name,
                   "--peer-urls", new.peer_url)
        cluster.eventually("the new member votes", lambda: kvctl.has_vote(new), LIMIT_SECONDS)
        return time.monotonic() - began
    finally:
        new.close()
