#!/usr/bin/env tests/tools/python
"""Cuts the power under the real kvd and kvctl; see "Power cuts" in tests/README.md.

Each round records one scenario, builds the states that cuts at different moments could leave, and
checks that kvd recovers from each. SEED repeats the choices but not the timing, so a state that
fails is kept.

    STATES=N       number of states
    SEED=N         for the workloads, the cuts and the losses
    SCENARIOS=a,b  only these scenarios, and no self-tests
    JOBS=N         rounds that run at once
    REPLAY=DIR     checks a kept state again
"""

import collections
import concurrent.futures
import contextlib
import glob
import json
import os
import random
import re
import shutil
import sys
import tempfile
import time
import traceback
from typing import Any, Iterator, NamedTuple, Optional

from tests.power.disk_model import Disk, Loss, Promises, Tree, write_tree
from tests.power.journal import compile_recorder
from tests.power.managed import ManagedRecovery
from tests.power.recording import Recording
from tests.power.recovery import Recovery
from tests.power.scenarios import SCENARIOS
from tests.power.testbed import OUTPUT, RECORDER, Testbed, Violation

STAGE = 3
NEEDS = ["servers"]

STATES = int(os.environ.get("STATES", "180"))
SEED = os.environ.get("SEED", "1")
JOBS = int(os.environ.get("JOBS", "4"))
STATES_PER_ROUND = 40
FAILURES_PER_ROUND = 3
# Which unsynced writes and which unsynced directory changes survive.
LOSSES = (("none", "none"), ("mixed", "mixed"), ("mixed", "mixed"), ("torn", "subset"),
          ("none", "all"), ("all", "none"))
# Self-tests: a scenario, the paths whose syncs are dropped from its recording, and the promise
# after which that must be noticed.
DROPPED_SYNCS = {
    "the Raft log": ("rewrites", r"/m1/log/.*", "promise keys"),
    "the data directory's parent": ("first_start", r"/var/lib", "promise keys"),
    "the backup directory": ("backups", r"/backup", "promise facts backed-up"),
    "the trust directory": ("managed_init", r"/m1/trust", "promise keys"),
    "the trust directory's files": ("managed_init", r"/m1/trust/.*", "promise keys"),
}


class Result(NamedTuple):
    passed: int = 0
    failures: tuple[str, ...] = ()


@contextlib.contextmanager
def testbed(home: Optional[str] = None) -> Iterator[Testbed]:
    if home is None:
        in_memory = os.access("/dev/shm", os.W_OK) and shutil.disk_usage("/dev/shm").free > 1 << 30
        home = os.path.realpath(tempfile.mkdtemp(prefix="kvd-power-",
                                                 dir="/dev/shm" if in_memory else None))
    else:
        os.mkdir(home, 0o700)
    try:
        yield Testbed(home)
    finally:
        shutil.rmtree(home)


def record(bed: Testbed, scenario: str, seed: str) -> Recording:
    run = Recording(bed, seed)
    with bed.running():
        SCENARIOS[scenario](run)
        run.cut_here()
        bed.check()
    run.verify()
    bed.journal, bed.phase = None, "recovery"
    return run


def choose_cuts(run: Recording, count: int, rng: random.Random) -> dict[int, list[Loss]]:
    """By record number. Each kind of record is equally likely, however often it occurs. A missing
    sync shows best if everything unsynced is lost just after a promise, so a third of the cuts do
    that."""
    kinds = collections.defaultdict(list)
    for number, (what, disk) in enumerate(run.replay()):
        if disk.promises["facts"].get("members"):
            kinds[re.sub(r"[0-9a-f]{16}|\d+", "N", what)].append(number)
    promises = [kind for kind in kinds if kind.startswith("promise")]
    changes = [kind for kind in kinds if kind not in promises]
    rng.shuffle(promises)
    rng.shuffle(changes)
    cuts = collections.defaultdict(list)
    for number in kinds["promise cut here"][-count:]:
        cuts[number].append(Loss("none", "none"))
    for i in range(len(cuts), count):
        if i % 3 == 0:
            kind, policies = promises[i // 3 % len(promises)], LOSSES[0]
        else:
            kind, policies = changes[(i - i // 3) % len(changes)], rng.choice(LOSSES)
        cuts[rng.choice(kinds[kind])].append(Loss(*policies, rng.getrandbits(32)))
    return cuts


def keep(bed: Testbed, name: str) -> str:
    """Returns a new directory with the server logs."""
    kept = os.path.join(OUTPUT, "failed", name)
    shutil.rmtree(kept, ignore_errors=True)
    os.makedirs(kept)
    for log in glob.glob(bed.home + "/*.log"):
        shutil.copy(log, kept)
    return kept


def recover(bed: Testbed, promises: Promises, seed: int) -> None:
    kind = ManagedRecovery if promises.get("facts", {}).get("managed") else Recovery
    kind(bed, promises, seed).check()


def check_state(bed: Testbed, tree: Tree, promises: Promises, seed: int,
                name: str) -> Optional[str]:
    """Returns the failure, if any."""
    for log in glob.glob(bed.log_path("*")):
        os.remove(log)
    bed.replace_disk(tree)
    try:
        recover(bed, promises, seed)
        return None
    except Exception as error:
        kept = keep(bed, name)
        write_tree(tree, kept + "/disk")
        with open(kept + "/state.json", "w", encoding="ascii") as file:
            json.dump({"home": bed.home, "promises": promises, "seed": seed}, file, indent=1)
        return "%s: %s\n    REPLAY=%s %s" % (type(error).__name__, error, kept, sys.argv[0])


def run_round(scenario: str, number: int, count: int) -> Result:
    name = "%s-%s-%d" % (scenario, SEED, number)
    passed, failures = 0, []
    with testbed() as bed:
        try:
            run = record(bed, scenario, name)
            cuts = choose_cuts(run, count, random.Random(name))
            for at, (what, disk) in enumerate(run.replay()):
                for loss in cuts.get(at, ()):
                    failure = check_state(bed, disk.after(loss), disk.promises, at,
                                          "%s-%d" % (name, passed + len(failures)))
                    if failure:
                        failures.append("cut after %s; %s\n    %s" % (what, loss, failure))
                    else:
                        passed += 1
                if len(failures) >= FAILURES_PER_ROUND:
                    break
        except Exception:
            failures.append("%s    logs: %s" % (traceback.format_exc(), keep(bed, name)))
    return Result(passed, tuple(failures))


def notices_dropped_sync(scenario: str, paths: str, promise: str) -> Result:
    with testbed() as bed:
        run = record(bed, scenario, SEED)
        for what, disk in run.replay(re.compile(paths).fullmatch):
            if what.startswith(promise):
                bed.replace_disk(disk.after(Loss("none", "none")))
                try:
                    recover(bed, disk.promises, 0)
                except Violation as error:
                    print("as expected without syncs of %s: %.160s" % (paths, error), flush=True)
                    return Result(passed=1)
    return Result(failures=("every state passed without the syncs of " + paths,))


def notices_unrecorded_write() -> Result:
    with testbed() as bed:
        run = record(bed, "first_start", SEED)
        with open(bed.disk + "/var/lib/m1/vote", "r+b") as file:
            file.write(b"unrecorded")
        try:
            run.verify()
        except AssertionError:
            return Result(passed=1)
    return Result(failures=("the recording still matches the files",))


def replay(kept: str) -> Result:
    with open(kept + "/state.json", encoding="ascii") as file:
        state = json.load(file)
    with testbed(state["home"]) as bed:
        bed.phase = "recovery"
        failure = check_state(bed, Disk(kept + "/disk").after(Loss("all", "all")),
                              state["promises"], state["seed"], "replayed")
    return Result(failures=(failure,)) if failure else Result(passed=1)


def plan() -> dict[str, tuple[Any, ...]]:
    """By name, a function and its arguments."""
    if os.environ.get("REPLAY"):
        return {"replay": (replay, os.path.abspath(os.environ["REPLAY"]))}
    chosen = os.environ.get("SCENARIOS", "").split(",")
    names = chosen if any(chosen) else list(SCENARIOS)
    if set(names) - set(SCENARIOS):
        sys.exit("SCENARIOS: choose among " + ",".join(SCENARIOS))
    n_rounds = min(STATES, len(names) * -(-STATES // (len(names) * STATES_PER_ROUND)))
    tasks: dict[str, tuple[Any, ...]] = {}
    for i in range(n_rounds):
        scenario, number = names[i % len(names)], i // len(names) + 1
        tasks["%s %d" % (scenario, number)] = (
            run_round, scenario, number, len(range(i, STATES, n_rounds)))
    if not any(chosen):
        for name, dropped in DROPPED_SYNCS.items():
            tasks["self-test: no sync of " + name] = (notices_dropped_sync, *dropped)
        tasks["self-test: an unrecorded write"] = (notices_unrecorded_write,)
    return tasks


def main() -> None:
    compile_recorder(RECORDER)
    began = time.monotonic()
    passed = failed = 0
    with concurrent.futures.ProcessPoolExecutor(JOBS) as pool:
        names = {pool.submit(*task): name for name, task in plan().items()}
        for future in concurrent.futures.as_completed(names):
            try:
                result = future.result()
            except Exception:
                result = Result(failures=(traceback.format_exc(),))
            print("%s: %s (%d)" % (names[future], "FAILED" if result.failures else "ok",
                                   result.passed + len(result.failures)), flush=True)
            for failure in result.failures:
                print("  " + failure, flush=True)
            passed += result.passed
            failed += len(result.failures)
    used = os.times()
    print("SEED=%s: %.0f s, and %.0f s of CPU" % (SEED, time.monotonic() - began, sum(used[:4])))
    print("%d passed, %d failed" % (passed, failed))
    sys.exit(1 if failed or not passed else 0)


if __name__ == "__main__":
    main()
