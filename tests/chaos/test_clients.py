#!/usr/bin/env tests/tools/python
"""Runs every long-running client at once against members with TLS and authentication, injects one
fault after another, and checks safety and liveness. rows() lists the clients.

A fault hits a member that a client uses, and lasts until every client has acted on a change.

    SEED=7 FAULTS=100    the order of faults and changes; by default each kind of fault once
    PLAN=pause:standby:finish,restore    these faults instead: KIND[:TARGET[:ACTION]]
    CLIENTS=lock,watch   only these rows; by default all
    BALANCED=1           this share of the clients, by default 0.25, is behind a load balancer
    COMPACT=0            no compaction
    IO_THREADS=2         I/O threads serve all clients
    MANAGED=1            managed certificates (fleet/managed.py); the faults repeat until there
                         were RENEWALS=10 of certificates that last LIFETIME=60 s, and ROTATIONS=2
    BUILD=DIR            the directory of kvd, kvctl and libkvd.so; SERVER and KVCTL override it

Needs root for network namespaces. A failed run keeps its files under build/chaos/.
"""

import asyncio
import fcntl
import os
import random
import shutil
import subprocess
import sys
import time
from typing import Optional

from tests.chaos import world
from tests.chaos.fleet import faults
from tests.chaos.fleet.checks import Violation
from tests.chaos.fleet.closing import Closers
from tests.chaos.fleet.followers import Mirror, Rollout, Watchers
from tests.chaos.fleet.locks import Contest, Listeners
from tests.chaos.fleet.managed import Goal
from tests.chaos.fleet.row import Row, edit, recipe
from tests.chaos.fleet.run import Fault, Run, draw_plan, parse_plan
from tests.chaos.fleet.scripts import Registrations, Scripts
from tests.harness import io_threads, secure
from tests.harness.cluster import ROOT
from tests.harness.pace import PACE

STAGE = 3
NEEDS = ["servers", "build/libkvd.so", "build/libkvd.so.0", "chaos-tools"]

HERE = os.path.dirname(os.path.abspath(__file__))
FLEET = os.path.join(HERE, "fleet")
BUILD = os.environ.get("BUILD", os.path.join(ROOT, "build"))
GO_HOLDER = os.path.join(ROOT, "build", "drivers", "holder-go")
SETTINGS = ("SEED", "FAULTS", "PLAN", "CLIENTS", "BALANCED", "COMPACT", "BUILD", "SERVER", "KVCTL",
            "MANAGED", "LIFETIME", "RENEWALS", "ROTATIONS", *io_threads.SWITCHES)

MIRROR = """source=(--from "$KVCTL_ENDPOINTS" --from-cacert "$KVCTL_CACERT"
    --from-cert "$KVCTL_CERT" --from-key "$KVCTL_KEY" ${KVCTL_USER:+--from-user "$KVCTL_USER"})
export KVCTL_FROM_PASSWORD=$KVCTL_PASSWORD
unset KVCTL_USER KVCTL_PASSWORD
[ -z "$STANDBY_PKI" ] || export KVCTL_CACERT=$STANDBY_PKI/ca.crt KVCTL_CERT=$STANDBY_PKI/root.crt \\
    KVCTL_KEY=$STANDBY_PKI/root.key
KVCTL_ENDPOINTS=$STANDBY exec kvctl mirror "${source[@]}" """


# Each call of a script looks up the members again.
LOOK_UP = """[ -z "$DIRECTORY" ] || kvctl() { KVCTL_ENDPOINTS=$(<"$DIRECTORY") command kvctl "$@"; }
"""


def with_files(*chosen: Row) -> list[Row]:
    for row in chosen:
        row.reads_files = True
    return list(chosen)


def library_rows(name: str, program: str, hosts: int, needs: str = "",
                 registers: bool = True) -> list[Row]:
    """The same clients in each library, every one alone in its process."""
    def contest(mode: str, size: int) -> Contest:
        return Contest("%s-%s" % (name, mode), "%s %s $ROW" % (program, mode), hosts=size,
                       library=True, needs=needs)

    def registrations(mode: str) -> Row:
        return Registrations("%s-%s" % (name, mode), "%s %s /$ROW/" % (program, mode),
                             "/%s-%s/" % (name, mode), own_lease=True, heals=mode == "register",
                             hosts=1, needs=needs)

    campaign = contest("campaign", hosts)
    return with_files(
        contest("lock", hosts), contest("session", 2), campaign,
        Listeners(name + "-observe", "%s observe %s" % (program, campaign.name), campaign, hosts=1,
                  needs=needs),
        Watchers(name + "-watch", program + " watch /$ROW/key", hosts=1, needs=needs),
        Watchers(name + "-view", program + " view /$ROW/", exact=False, hosts=1, needs=needs),
        registrations("lease"), *([registrations("register")] if registers else []),
        Closers(name + "-close", program + " close $ROW", needs=needs),
    )


def rows() -> list[Row]:
    """Each command runs in bash, with the name of its row in $ROW and its own in $HOST."""
    elect, listen = recipe("Run a singleton service with failover").splitlines()
    cron = edit(recipe("Run a cron job on one host at a time"), r"^(\S+ ){5}", "")
    report = """sh -c 'echo start $HOST; sleep 0.5; echo end $HOST'"""
    singleton = Contest("elect", "exec " + edit(elect, r"-- .*", "-- job.sh"),
                        lock="/locks/app/scheduler")
    python = "PYTHONPATH=%s/cli/python exec " % ROOT
    return [
        Contest("lock", "exec kvctl lock $ROW --owner $HOST -- job.sh"),
        Contest("semaphore", "exec kvctl lock $ROW --owner $HOST --slots 2 -- job.sh", slots=2,
                hosts=4),
        singleton,
        Listeners("listen", "exec " + listen, singleton),
        Watchers("watch", "exec kvctl watch /$ROW/key"),
        Watchers("idle-watch", "exec kvctl watch /$ROW/key --state key.state", every=3),
        Watchers("reread", "exec kvctl watch --prefix /$ROW/ --on-compacted reread", exact=False),
        Rollout("reload", "exec kvctl reload --prefix /$ROW --into conf --name $HOST --at-most 1 "
                "--debounce 100ms --settle 500ms -- app.sh", at_most=1),
        *with_files(Mirror("mirror", MIRROR)),
        Registrations("keep-alive", "exec kvctl lease keep-alive $LEASE", "/alive/",
                      own_lease=False),
        Registrations("service", LOOK_UP + recipe("Service discovery") + "wait",
                      "/app/services/web/", own_lease=True, discovers=False),
        Watchers("consumer", edit(recipe("Service discovery", 1), r"\nkvctl watch",
                                  " >/dev/null\nexec kvctl watch"), key="/app/services/web/probe",
                 before="PUT /app/services/web/probe "),
        Scripts("cron", edit(cron, "/usr/local/bin/report", report), seconds=0.5),
        Scripts("deploy", recipe("Protect a deployment with a fenced lock"), seconds=5, hosts=1,
                result=("/app/prod/state", "done")),
        Closers("close", "exec close.sh"),
        *library_rows("c", "exec library", hosts=3, registers=False),
        *with_files(Rollout("c-config", "exec library config /$ROW")),
        *library_rows("go", "GORACE=halt_on_error=1 exec holder-go", hosts=3, needs="go"),
        *library_rows("py", python + "holder.py", hosts=3),
        *library_rows("aio", python + "holder_aio.py", hosts=2),
    ]


def choose_rows() -> list[Row]:
    known = {row.name: row for row in rows()}
    wanted = os.environ.get("CLIENTS", "all")
    names = list(known) if wanted == "all" else wanted.split(",")
    for name in names:
        if name not in known:
            raise ValueError("CLIENTS: %r is not one of %s" % (name, " ".join(known)))
    chosen = [known[name] for name in names]
    elections = [row.election for row in chosen if isinstance(row, Listeners)]
    return [row for row in known.values() if row in chosen + elections]


def choose_plan(seed: int) -> list[Fault]:
    if "PLAN" in os.environ:
        return parse_plan(os.environ["PLAN"])
    count = os.environ.get("FAULTS", str(len(faults.KINDS)))
    if not count.isdigit() or int(count) < 1:
        raise ValueError("FAULTS: %r is not a positive number" % count)
    return draw_plan(seed, int(count))


def choose_goal() -> Optional[Goal]:
    if os.environ.get("MANAGED") != "1":
        return None
    return Goal(*(int(os.environ.get(name, default)) for name, default in (
        ("LIFETIME", 60), ("RENEWALS", 10), ("ROTATIONS", 2))))


def install(programs: str, with_go: bool) -> None:
    """Copies the programs, so that a build during the run does not change them."""
    os.makedirs(programs)
    sources = {"kvd": os.environ.get("SERVER", BUILD + "/kvd"),
               "kvctl": os.environ.get("KVCTL", BUILD + "/kvctl"),
               "libkvd.so.0": BUILD + "/libkvd.so"}
    sources.update({name: os.path.join(FLEET, name) for name in (
        "job.sh", "app.sh", "close.sh", "holder.py", "holder_aio.py")})
    if with_go:
        sources["holder-go"] = GO_HOLDER
    for name, source in sources.items():
        shutil.copy(source, os.path.join(programs, name))
    subprocess.run(["cc", "-std=c11", "-D_DEFAULT_SOURCE", "-Wall", "-Wextra", "-Werror",
                    "-pthread", "-I", ROOT + "/cli/lib", "-o", programs + "/library",
                    FLEET + "/library.c", programs + "/libkvd.so.0", "-Wl,-rpath," + programs],
                   check=True)
    with open(programs + "/hostname", "w", encoding="ascii") as file:
        file.write('#!/bin/sh\necho "$HOST"\n')
    os.chmod(programs + "/hostname", 0o755)
    secure.KVCTL = programs + "/kvctl"


def reap_orphans() -> None:
    """Returns in a child. The first process of the namespace stays behind as its init."""
    child = os.fork()
    while child != 0:
        pid, status = os.wait()
        if pid == child:
            os._exit(0 if status == 0 else 1)


def report_failure(run: Run, violation: Violation) -> None:
    for line in run.evidence:
        print("    " + line)
    print("FAILED with seed %d: %s" % (run.seed, run.current))
    print("  %s: %s" % (violation.subject, violation))
    if PACE.lost > 0:
        print("  the machine stalled for %.1f s in total" % PACE.lost)
    print("  journal and logs: " + run.folder)
    print("  again: %s tests/chaos/test_clients.py" % " ".join(
        "%s=%s" % (name, os.environ[name]) for name in SETTINGS if name in os.environ))


def main() -> int:
    try:
        seed = int(os.environ.setdefault("SEED", str(random.randrange(1000000))))
        plan, chosen, goal = choose_plan(seed), choose_rows(), choose_goal()
    except ValueError as error:
        print(error, file=sys.stderr)
        return 2
    skipped = [row for row in chosen if row.needs and not shutil.which(row.needs)]
    chosen = [row for row in chosen if row not in skipped]
    with_go = any(row.needs == "go" for row in chosen)
    try:
        if not chosen:
            raise world.Impossible("%s is not installed" % skipped[0].needs)
        if with_go and world.INSIDE not in os.environ:  # there is no network inside
            subprocess.run(["go", "build", "-race", "-o", GO_HOLDER, FLEET + "/holder.go"],
                           cwd=os.path.join(ROOT, "cli", "go"), check=True)
        world.enter()
    except world.Impossible as error:
        print("skipped: %s\n0 passed, 0 failed, %d skipped" % (error, len(chosen + skipped)))
        return 0
    reap_orphans()
    print("SEED=%d" % seed, flush=True)
    for row in skipped:
        print("skipped: %s is not installed" % row.needs)
    folder = os.path.join(ROOT, "build", "chaos", "clients-%d-%s" % (seed, time.strftime("%H%M%S")))
    install(os.path.join(folder, "bin"), with_go)
    world.make_hub()
    run = Run(folder, seed, chosen, compacts=os.environ.get("COMPACT") != "0", goal=goal)
    with open(os.path.join(folder, "lock"), "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # for tests/chaos/clean
        try:
            asyncio.run(run.run(plan))
        except Violation as violation:
            report_failure(run, violation)
            print("0 passed, 1 failed, %d skipped" % len(skipped))
            return 1
    shutil.rmtree(folder, ignore_errors=True)  # clients may still be writing
    print("%s\n%d passed, 0 failed, %d skipped" % (run.summary(), len(chosen), len(skipped)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
