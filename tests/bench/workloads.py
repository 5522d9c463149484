"""What is measured, as a table. A workload runs the load on a cluster in its own way and
returns a dictionary of results: those that all have (rate, latencies, CPU, errors), and
"figures" of its own, by name."""

import glob
import os
import shutil
import threading
import time
import urllib.request

from tests.bench import cores, measure, round_trips
from tests.bench.backups import back_up
from tests.bench.changing import changing, replace_seconds
from tests.bench.endurance import full_load
from tests.bench.failover import hand_over, kill, leader_changes
from tests.bench.growth import GROWTH
from tests.bench.handshakes import handshakes
from tests.bench.held_locks import HELD_LOCKS, idle_holders
from tests.bench.measure import Load
from tests.bench.online_restore import online_restore
from tests.bench.resumed_watches import RESUMED_WATCHES
from tests.bench.rewrite import rewrite
from tests.bench.sharing import SHARING
from tests.bench.slow_disk import BUSY_SLOW_DISK, SLOW_DISK
from tests.bench.storage import STORAGE
from tests.bench.sustained import SUSTAINED
from tests.bench.targets import TARGETS

# Time for leases to be granted before they end together.
EXPIRE_AFTER_SECONDS = 20


def options_of(arguments, seconds=None):
    return ["--seconds", str(seconds or arguments.seconds), "--warm-up", str(arguments.warm_up),
            "--value-size", str(arguments.value_size), "--keys", str(arguments.keys)]


def fill(members, arguments):
    options = ["--connections", "6", "--streams", "16"]
    Load(members, "fill", options_of(arguments) + options).prepare()


def plain(mode, *options):
    """Just the load, with these options."""
    def run(_, members, arguments):
        return Load(members, mode, options_of(arguments) + list(options)).result()
    return run


def put_load(members, arguments, watched=None):
    options = options_of(arguments) + ["--connections", "64", "--streams", "4"]
    return Load(members, "put", options, watched).result()


def reads(_, members, arguments):
    """Beside as many exchanges of as many bytes over TCP, with nothing behind them."""
    result = plain("range")(_, members, arguments)
    floor = measure.baseline("exchange")
    result["figures"] = {"exchanges over bare TCP, each/s": floor,
                         "rate / that": result["per_second"] / floor}
    return result


def lone_puts(_, members, arguments):
    """Beside three processes that only replicate and sync as many bytes."""
    result = plain("put", "--connections", "1")(_, members, arguments)
    floor = measure.baseline("replicate")
    result["figures"] = {"bare replicated writes, each/s": floor,
                         "time / theirs": floor / max(result["per_second"], 1)}
    return result


def idle_watchers(_, members, arguments):
    """Puts with and without many watchers of other keys on the first member."""
    n = arguments.idle_watchers
    one = members[:1]
    before = put_load(members, arguments, one)
    rss_before = measure.memory_mib(one[0])["RssAnon"]
    options = ["--seconds", "1", "--warm-up", "0", "--watchers", str(n), "--keys", str(n),
               "--connections", "20", "--streams", "5", "--writers", "4"]
    watch = Load(one, "watch", options, hold=True)
    rss = measure.memory_mib(one[0])["RssAnon"]
    result = put_load(members, arguments, one)
    rss_after = measure.memory_mib(one[0])["RssAnon"]
    check = watch.result()
    after = put_load(members, arguments, one)
    cpu_without = (before["server_cpu_us"] + after["server_cpu_us"]) / 2
    rate_without = (before["per_second"] + after["per_second"]) / 2
    result["errors"] += before["errors"] + after["errors"] + check["errors"]
    result["figures"] = {
        "RssAnon before, MiB": rss_before,
        "RssAnon with watchers, MiB": rss,
        "RssAnon after the puts, MiB": rss_after,
        "bytes per watcher": (rss - rss_before) * 2**20 / n,
        "CPU us per put without": cpu_without,
        "CPU us per put with": result["server_cpu_us"],
        "CPU with / without": result["server_cpu_us"] / cpu_without,
        "puts/s with / without": result["per_second"] / rate_without,
    }
    return result


def many_leases(_, members, arguments):
    """Memory of leases. The puts before fill the caches that have a fixed size."""
    if put_load(members, arguments)["errors"]:
        raise measure.LoadFailed("the puts that fill the caches had errors")
    before = [measure.memory_mib(member)["RssAnon"] for member in members]
    result = Load(members, "grant", [
        "--leases", str(arguments.leases), "--seconds", str(arguments.limit),
        "--connections", "64", "--streams", "16"]).result()
    time.sleep(1)
    after = [measure.memory_mib(member)["RssAnon"] for member in members]
    grown = [(b - a) * 2**20 / max(result["done"], 1) for a, b in zip(before, after)]
    result["figures"] = {"leases": result["done"], "RssAnon before, MiB": max(before),
                         "RssAnon after, MiB": max(after), "bytes per lease, most": max(grown),
                         "bytes per lease, least": min(grown)}
    return result


def expiry(system, members, arguments):
    pages = []
    measuring = (lambda: pages.append(measure.turns(members))) if system == "kvd" else None
    result = Load(members, "expire", [
        "--leases", str(arguments.expiring), "--ttl", str(EXPIRE_AFTER_SECONDS),
        "--seconds", str(2 * arguments.limit), "--connections", "32", "--streams", "4"],
        measuring=measuring).result()
    result["figures"] = {"leases ended": result["ended"],
                         "all within, s": result["ended_within_s"],
                         "last after its time, ms": result["max_us"] / 1e3,
                         "longest read meanwhile, ms": result["reads_max_us"] / 1e3,
                         "p99 of reads meanwhile, ms": result["reads_p99_us"] / 1e3}
    if pages:
        after = measure.turns(members)
        result["figures"]["longest turn at most, ms"] = measure.longest_turn(pages[0], after)
        result["figures"]["turns over 10 ms"] = sum(
            new["kvd_long_turns_total"] - old["kvd_long_turns_total"]
            for old, new in zip(pages[0], after))
    return result


# A put load that leaves some of the machine idle: otherwise it is the load that is measured.
RESEED_LOAD = ("--connections", "4")
RESEED_LIMIT_SECONDS = 60
POLL_SECONDS = 0.02  # oftener, it is a load of its own


class Reseed:
    """A member whose database is gone is started: the time until
    it is ready again, and what memory it and the others needed meanwhile, at most."""

    def __init__(self, members, member):
        self.members = members
        self.member = member
        self.rss = [measure.memory_mib(one)["RssAnon"] for one in members]
        self.peak = [0] * len(members)
        self.ready_after = 0.0
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=run, daemon=True)
                        for run in (self.wait_ready, self.watch_memory)]

    def lose_database(self):
        self.member.kill()
        for path in glob.glob(os.path.join(self.member.data_dir, "state-*")):
            os.remove(path)

    def lose_disk(self):
        self.member.kill()
        shutil.rmtree(self.member.data_dir)

    def start(self, **more):
        self.member.start(dict(self.member.options_used, **more))
        for thread in self.threads:
            thread.start()

    def wait_ready(self):
        began = time.monotonic()
        while time.monotonic() < began + RESEED_LIMIT_SECONDS:
            try:
                with urllib.request.urlopen(self.member.client_url + "/readyz", timeout=1):
                    self.ready_after = time.monotonic() - began
                    break
            except OSError:
                time.sleep(POLL_SECONDS)
        self.stopping.set()

    def watch_memory(self):
        while not self.stopping.wait(POLL_SECONDS):
            for number, one in enumerate(self.members):
                now = measure.memory_mib(one).get("RssAnon", 0)
                self.peak[number] = max(self.peak[number], now)

    def finish(self):
        for thread in self.threads:
            thread.join()

    def grown(self, member):
        number = self.members.index(member)
        return self.peak[number] - self.rss[number]


def copy_seconds(member):
    """What it takes to copy a member's database and to sync the copy: the floor for any way to
    bring it to another disk."""
    source, = glob.glob(os.path.join(member.data_dir, "state-*.db"))
    target = member.data_dir + ".copy"
    began = time.monotonic()
    shutil.copyfile(source, target)
    with open(target, "rb") as copy:
        os.fsync(copy.fileno())
    took = time.monotonic() - began
    os.remove(target)
    return took


def reseed(_, members, arguments):
    """A million keys, if --reseed-keys is not told otherwise, of which one member loses all:
    first while nobody writes, then beside a load."""
    Load(members, "fill", ["--keys", str(arguments.reseed_keys), "--connections", "6",
                           "--streams", "64", "--seconds", "1", "--warm-up", "0",
                           "--value-size", str(arguments.value_size)]).prepare()
    put = list(RESEED_LOAD) + ["--keys", str(arguments.reseed_keys), "--value-size",
                               str(arguments.value_size), "--warm-up", "1", "--seconds"]
    time.sleep(2)
    lost, others = members[-1], members[:-1]
    quiet = Reseed(members, lost)
    quiet.lose_database()
    quiet.start()
    quiet.finish()
    time.sleep(2)
    harm = Reseed(members, lost)
    harm.lose_database()
    before = Load(others, "put", put + ["8"]).result()
    result = Load(others, "put", put + ["4"], measuring=harm.start).result()
    harm.finish()
    sent = [measure.metrics(one)["kvd_state_stream_sent_bytes_total"] for one in others]
    fetched = measure.metrics(lost)
    floor = copy_seconds(members[0])
    rejoining = Reseed(members, lost)
    rejoining.lose_disk()
    rejoining.start(**{"--rejoin": None})
    rejoining.finish()
    replaced = replace_seconds(members, others[-1])
    result["errors"] += before["errors"]
    if not harm.ready_after or fetched["kvd_state_fetches_completed_total"] != 1 \
            or not quiet.ready_after or not rejoining.ready_after:
        print("the member was not ready within %d s, or did not fetch the state"
              % RESEED_LIMIT_SECONDS)
        result["errors"] += 1
    result["figures"] = {
        "keys": arguments.reseed_keys,
        "MB of state": max(sent) / 1e6,
        "start to ready, s": quiet.ready_after,
        "start to ready beside puts, s": harm.ready_after,
        "a lost disk, start to ready, s": rejoining.ready_after,
        "that / copying and syncing": rejoining.ready_after / floor,
        "replaced by another, s": replaced,
        "its time / copying and syncing": replaced / floor,
        "RssAnon of it, + MiB at most": harm.grown(lost),
        "RssAnon of others, + MiB at most": max(harm.grown(one) for one in others),
        "put p99 before, us": before["p99_us"],
        "put p99 meanwhile, us": result["p99_us"],
        "put p99 meanwhile / before": result["p99_us"] / before["p99_us"],
    }
    return result


def backups(_, members, arguments):
    """Of as many keys as a member is seeded with."""
    return back_up(members, arguments.reseed_keys, arguments.value_size, copy_seconds)


class Workload:
    """fresh: on a cluster of its own; alone: it makes that itself, of the program. secure: on one
    over TLS. beside: the workload that the other system runs. cluster: fresh workloads with the
    same one share it. options: of that cluster's members, or a function of the system and the
    arguments that returns them. released: released versions of kvd run it too. baseline: the
    workload that its figures are compared with. cluster_type: the class of a fresh cluster, if
    it is not the usual one. is_filled: that cluster begins with the usual keys."""

    def __init__(self, name, run, fresh=False, alone=False, secure=False, system=None,
                 beside=None, cluster=None, options=None, released=False, baseline=None,
                 cluster_type=None, is_filled=True):
        self.name = name
        self.run = run
        self.fresh = fresh
        self.alone = alone
        self.secure = secure
        self.system = system
        self.beside = beside or name
        self.cluster = cluster or name
        self.options = options
        self.released = released
        self.baseline = baseline
        self.cluster_type = cluster_type
        self.is_filled = is_filled

    def runs_on(self, system):
        return self.system in (None, system) if system in ("kvd", "etcd") else self.released


WORKLOADS = (
    Workload("put, 1 at a time", lone_puts),
    Workload("put, 64 connections", plain("put")),
    Workload("put, 64 x 16", plain("put", "--streams", "16")),
    Workload("txn, 64 connections", plain("txn")),
    Workload("range, 1 at a time", plain("range", "--connections", "1")),
    Workload("range, 64 connections", reads),
    Workload("range, 64 x 16", plain("range", "--streams", "16")),
    Workload("range serializable, 64", plain("range", "--serializable")),
    Workload("range serializable, 64 x 16", plain("range", "--streams", "16", "--serializable")),
    Workload("half put half range, 64", plain("mixed")),
    Workload("watch one key, 1 put at a time", plain(
        "watch", "--watchers", "1000", "--keys", "1", "--connections", "12", "--streams", "4",
        "--writers", "1")),
    Workload("watch one key, 16 writers", plain(
        "watch", "--watchers", "1000", "--keys", "1", "--connections", "12", "--streams", "4",
        "--writers", "16")),
    Workload("watch one key, 100 connections", plain(
        "watch", "--watchers", "100", "--keys", "1", "--connections", "100", "--streams", "1",
        "--writers", "1")),
    Workload("watch 10k keys, 64 writers", plain(
        "watch", "--watchers", "10000", "--keys", "10000", "--connections", "12", "--streams",
        "4", "--writers", "64")),
    Workload("lock own names, 64 workers", plain("lock", "--keys", "64")),
    Workload("lock own names, kvd's service", plain("acquire", "--keys", "64"), system="kvd",
             beside="lock own names, 64 workers"),
    Workload("lock one name, 16 workers", plain("lock", "--connections", "16", "--keys", "1")),
    Workload("lock one name, kvd's service", plain(
        "acquire", "--connections", "16", "--keys", "1"), system="kvd",
        beside="lock one name, 16 workers"),
    Workload("keep-alive, 64 streams", plain("keep-alive", "--depth", "1")),
    Workload("keep-alive, 64 streams x 16", plain("keep-alive", "--depth", "16")),
    Workload("put, 64 connections, TLS", plain("put"), secure=True),
    Workload("range, 64 connections, TLS", plain("range"), secure=True),
    Workload("handshakes of TLS, 1 at a time", handshakes, secure=True),
    Workload("idle watchers, put 64 x 4", idle_watchers, fresh=True),
    *(Workload("resume: " + name, run, fresh=True, cluster="resume")
      for name, run in RESUMED_WATCHES),
    *(Workload("growth: " + name, run, alone=True, **more) for name, run, more in GROWTH),
    Workload("leases granted, 64 x 16", many_leases, fresh=True),
    Workload("leases that end at once", expiry, fresh=True),
    Workload("kill the leader", leader_changes(kill), fresh=True),
    Workload("hand leadership over", leader_changes(hand_over), fresh=True),
    Workload("members come and go, put 64", changing, alone=True, system="kvd"),
    Workload("reseed a member", reseed, fresh=True, system="kvd"),
    Workload("rewrite the database", rewrite, fresh=True, system="kvd"),
    Workload("back up and restore", backups, fresh=True, system="kvd"),
    Workload("online restore", online_restore, alone=True, system="kvd"),
    *(Workload("sharing: " + name, run, alone=True, released=name == "huge ranges")
      for name, run in SHARING),
    Workload("full load", full_load, fresh=True, system="kvd"),
    *(Workload("sustained: " + name, run, **more) for name, run, more in SUSTAINED),
    *(Workload("target: " + name, run, **more) for name, run, more in TARGETS),
    *(Workload(name, run, **more) for name, run, more in cores.workloads()),
    *(Workload(name, run, **more) for name, run, more in round_trips.workloads(plain)),
    *(Workload("storage: " + name, run, fresh=True, **more) for name, run, more in STORAGE),
    *(Workload("storage: " + name, run, fresh=True, system="kvd") for name, run in HELD_LOCKS),
    *(Workload("storage: %d idle holders" % count, idle_holders(count), fresh=True, released=True,
               is_filled=False) for count in (100, 5000)),
    *(Workload("storage: " + name, plain(*load), fresh=True, cluster="small", released=True)
      for name, load in (("small put, 1 at a time", ("put", "--connections", "1")),
                         ("small get, 64", ("range",)))),
    Workload("storage: slow disk", BUSY_SLOW_DISK, alone=True, system="kvd"),
) + tuple(Workload("slow disk: " + name, run, alone=True, system="kvd") for name, run in SLOW_DISK)
