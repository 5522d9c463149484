"""Measures backup and restore of a large store against copying and syncing the same bytes, and
the effect of a backup on put latency."""

import glob
import os
import shutil
import subprocess
import time

from tests.bench import measure
from tests.bench.measure import Load
from tests.harness import kvctl

LIMIT_SECONDS = 120


def timed(*command):
    began = time.monotonic()
    subprocess.run(command, check=True, capture_output=True, timeout=LIMIT_SECONDS,
                   env=kvctl.environment())
    return time.monotonic() - began


def enable_backups(member, directory):
    """Restarts the member with automatic backups; the first one starts immediately."""
    os.makedirs(directory)
    member.terminate()
    member.start(dict(member.options_used, **{"--backup-dir": directory}))


def wait_for_backup(member):
    """Returns the member's metrics once the backup is complete."""
    for _ in range(LIMIT_SECONDS * 10):
        found = measure.metrics(member) if member.running() else {}
        if found.get("kvd_backups_total"):
            return found
        time.sleep(0.1)
    raise measure.LoadFailed("no backup within %d s" % LIMIT_SECONDS)


def back_up(members, keys, value_size, copy_seconds):
    """Returns the result of the load during a backup, with the backup's figures."""
    one = members[-1]
    path, aside = one.data_dir + ".backup", one.data_dir + ".restored"
    shared = ["--keys", str(keys), "--value-size", str(value_size), "--connections", "4"]
    Load(members, "fill", shared[:4] + ["--connections", "6", "--streams", "64", "--seconds",
                                        "1", "--warm-up", "0"]).prepare()
    time.sleep(3)
    floors = [copy_seconds(one)]
    saved = timed(*kvctl.command([one], "snapshot", "save", path))
    floors.append(copy_seconds(one))
    restored = timed(kvctl.KVCTL, "snapshot", "restore", path, "--data-dir", aside)
    floors.append(copy_seconds(one))
    floor = sorted(floors)[1]
    shutil.rmtree(aside)
    put = shared + ["--warm-up", "1", "--seconds"]
    before = Load(members[:-1], "put", put + ["8"]).result()
    enable_backups(one, path + "s")
    result = Load(members[:-1], "put", put + ["12"]).result()
    made = wait_for_backup(one)
    result["errors"] += before["errors"]
    result["figures"] = {
        "keys": keys,
        "MB of backup": os.stat(path).st_size / 1e6,
        "copy and sync, s": floor,
        "snapshot save / that": saved / floor,
        "snapshot restore / that": restored / floor,
        "by itself, to write it, s": made["kvd_backup_newest_duration_seconds"],
        "put p99 before, us": before["p99_us"],
        "put p99 meanwhile, us": result["p99_us"],
        "put p99 meanwhile / before": result["p99_us"] / before["p99_us"],
    }
    one.terminate()  # it archives its log there
    for left in glob.glob(path + "*"):
        (shutil.rmtree if os.path.isdir(left) else os.remove)(left)
    del one.options_used["--backup-dir"]
    one.start(one.options_used)
    return result
