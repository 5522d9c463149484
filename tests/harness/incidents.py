"""The table of incidents, which defines what the probes, kvctl and the alerts must report.

Each function causes an incident, yields while it lasts, and applies the remedy. Routine work yields
when it is finished. m1 leads at the start. docs/monitoring.md has the same table.
"""

import contextlib
import glob
import itertools
import json
import os
import pathlib
import shutil
import signal
from collections.abc import Iterator
from typing import Callable, NamedTuple

from tests.harness.guided import CA_KEY, DISK_SIZE, QUOTA, GuidedCluster, Signals, power_off
from tests.harness.offsite_ledger import RESTORE_OPTIONS, OffsiteLedger
from tests.operator.machines import (  # guided sets the import path
    BACKUPS, CONFIG, DATA, Machine, empty, shell)

Steps = Iterator[None]
ALL = "m1 m2 m3"
DISASTERS = "guide/disasters.md"
RESTART_EACH = "member each -- sh -c 'MACHINE=$1 systemctl restart kvd' sh {name}"


class Incident(NamedTuple):
    title: str
    steps: Callable[[GuidedCluster, OffsiteLedger], Steps]
    during: Signals = Signals()
    after: Signals = Signals()
    passing: str = ""  # alerts that may fire on the way
    short: bool = False  # part of the short form


# ---- means ----

@contextlib.contextmanager
def stopped(*members: Machine) -> Steps:
    for member in members:
        member.stop()
    yield
    for member in members:
        member.start()


@contextlib.contextmanager
def free_space(member: Machine, megabytes: int) -> Steps:
    """As if another program had used the rest."""
    resize = "mount -o remount,size=%s " + member.disk
    shell(resize % (shutil.disk_usage(member.disk).used + (megabytes << 20)))
    yield
    shell(resize % DISK_SIZE)


@contextlib.contextmanager
def full_disk(cluster: GuidedCluster, member: Machine) -> Steps:
    with free_space(member, 8):
        cluster.wait("%s is full" % member, lambda: cluster.metric(member, "kvd_disk_full"))
        yield


@contextlib.contextmanager
def firewall(cluster: GuidedCluster, member: Machine, *others: Machine) -> Steps:
    addresses = ", ".join(other.address for other in others)
    cluster.must(member, "nft 'add table ip cut; add chain ip cut in { type filter hook input "
                         "priority 0; }; add rule ip cut in ip saddr { %s } drop'" % addresses)
    yield
    cluster.must(member, "nft delete table ip cut")


def lose(*members: Machine) -> None:
    for member in members:
        power_off(member)
    for member in members:
        member.install()


def put_large(cluster: GuidedCluster, key: str, size: int) -> str:
    return cluster.run(cluster.app, "head -c %d /dev/urandom | kvctl put %s" % (size, key)).stdout


def compact(cluster: GuidedCluster) -> None:
    revision = json.loads(cluster.kvctl("get any-key -w json"))["header"]["revision"]
    result = cluster.run(cluster.admin, "kvctl compaction %d" % revision)
    # Near the quota, the automatic compaction can be faster.
    assert result.returncode == 0 or "has been compacted" in result.stdout, result.stdout


def finish_recovery(cluster: GuidedCluster, *new_members: Machine) -> None:
    cluster.equip(*new_members)
    cluster.kvctl("cert rotate-ca --dismiss")


# ---- routine work ----

def upgrade(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    cluster.install_current_version()
    cluster.kvctl(RESTART_EACH)
    yield
    cluster.follow("upgrading.md", "Finalize the upgrade")


def restart(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    cluster.kvctl(RESTART_EACH)
    yield


def rotation(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    cluster.kvctl("cert rotate-ca")
    for machine in (*cluster.members, cluster.app, cluster.admin):
        cluster.must(machine, "kvctl cert renew")
    yield
    cluster.kvctl("cert rotate-ca --finish")
    cluster.save_ca_key()


def replacement(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    lose(cluster.m3)
    cluster.m3.power_on()
    cluster.follow(DISASTERS, "Replace a member")
    cluster.equip(cluster.m3)
    yield
    cluster.kvctl("cert rotate-ca --dismiss")


# ---- members and the network ----

def follower_stopped(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    with stopped(cluster.m3):
        yield


def leader_frozen(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    with cluster.m1.frozen():
        yield


def two_stopped(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    with stopped(cluster.m2, cluster.m3):
        yield


def followers_apart(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    with firewall(cluster, cluster.m2, cluster.m3):
        yield


def leader_isolated(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    with firewall(cluster, cluster.m1, cluster.m2, cluster.m3):
        yield


def long_downtime(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    """Small limits on the Raft log take the place of weeks of writes."""
    def is_too_late() -> bool:
        put_large(cluster, "/app/large", 256 << 10)
        compact(cluster)
        return all(cluster.metric(member, "kvd_log_first_index") > known for member in others)

    others = cluster.members[:2]
    limits = {"log-hold-entries": 20, "snapshot-count": 20, "snapshot-catchup-entries": 10}
    for member in others:
        cluster.configure(member, limits)
    with stopped(cluster.m3):
        known = cluster.metric(cluster.m1, "kvd_log_last_index") + 10
        cluster.wait("the log is truncated", is_too_late)
    cluster.wait("m3 makes a backup of the snapshot", lambda: all(
        cluster.metric(cluster.m3, name) for name in ("kvd_states_installed_total",
                                                      "kvd_backups_total")))
    yield
    for member in others:
        cluster.configure(member, dict.fromkeys(limits))


def data_lost(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    with stopped(cluster.m3):
        empty(cluster.m3.path(DATA))
    cluster.wait("m3 makes a backup", lambda: cluster.metric(cluster.m3, "kvd_backups_total"))
    cluster.wait_copied(cluster.m3)
    yield


def crash(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    cluster.m3.unit.stop(signal.SIGKILL)
    cluster.m3.start()
    yield


# ---- space ----

def disk_nearly_full(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    with free_space(cluster.m3, 200):
        yield


def one_disk_full(cluster: GuidedCluster, ledger: OffsiteLedger) -> Steps:
    with full_disk(cluster, cluster.m3):
        ledger.wait_write()
        yield


def two_disks_full(cluster: GuidedCluster, ledger: OffsiteLedger) -> Steps:
    with full_disk(cluster, cluster.m3):
        ledger.wait_write()
        with full_disk(cluster, cluster.m2):
            yield


def full_and_stopped(cluster: GuidedCluster, ledger: OffsiteLedger) -> Steps:
    with full_disk(cluster, cluster.m3):
        ledger.wait_write()
        with stopped(cluster.m2):
            yield


def quota_exceeded(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    def is_exceeded() -> bool:
        printed = put_large(cluster, "/app/old/%d" % next(numbers), QUOTA // 9)
        assert "database space exceeded" in printed, printed
        return True

    numbers = itertools.count()
    cluster.wait("the quota is exceeded", is_exceeded)
    yield
    cluster.kvctl("del --prefix /app/old/")
    compact(cluster)


def prefix_full(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    cluster.kvctl("quota set /app/few/ --keys 1")
    cluster.kvctl("put /app/few/1 x")
    yield
    cluster.kvctl("quota set /app/few/ --keys 10")


# ---- backups ----

def bucket_denies(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    cluster.bucket.denies = True
    yield
    cluster.bucket.denies = False


def backup_disk_full(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    cluster.m3.fill_backup_disk(True)
    yield
    cluster.m3.fill_backup_disk(False)


def backups_deleted(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    for folder in list(cluster.m3.path(BACKUPS).iterdir()):
        shutil.rmtree(folder.rename(folder.parent.parent / "deleted"))
    cluster.wait_copied(cluster.m3)
    yield


def sync_forgotten(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    cluster.configure(cluster.m3, {"backup-sync": None})
    yield
    cluster.equip(cluster.m3)


# ---- settings ----

def timeouts_differ(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    cluster.configure(cluster.m3, {"election-timeout": 8000})
    yield
    cluster.configure(cluster.m3, {"election-timeout": None})


def invalid_configuration(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    path = cluster.m3.path(CONFIG)
    valid = path.read_text("utf-8")
    path.write_text(valid + "log-level: loud\n", "utf-8")
    cluster.m3.unit.process.send_signal(signal.SIGHUP)
    yield
    path.write_text(valid, "utf-8")


def clock_wrong(cluster: GuidedCluster, _: OffsiteLedger) -> Steps:
    """libfaketime fails if it is loaded before the process changes its user."""
    right, wrapper = cluster.m3.environment, pathlib.Path("/run/ahead/kvd")
    wrapper.parent.mkdir()
    wrapper.write_text('#!/bin/sh\nLD_PRELOAD=%s exec /run/bin/kvd "$@"\n'
                       % glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0], "ascii")
    wrapper.chmod(0o755)
    cluster.m3.environment = dict(right, PATH="/run/ahead:" + right["PATH"], FAKETIME="+1h",
                                  FAKETIME_DONT_FAKE_MONOTONIC="1", NO_FAKE_STAT="1")
    cluster.restart(cluster.m3)
    yield
    cluster.m3.environment = right
    cluster.restart(cluster.m3)


# ---- disasters ----

def quorum_lost(cluster: GuidedCluster, ledger: OffsiteLedger) -> Steps:
    with ledger.paused():
        cluster.must(cluster.m1, "kvctl get any-key --endpoints https://10.0.0.1:2379 "
                                 "--context kvd --fixed-endpoints")  # m1 has every write
        lose(cluster.m2, cluster.m3)
    yield
    cluster.m2.power_on()
    cluster.m3.power_on()
    cluster.follow(DISASTERS, "Recover from quorum loss")
    finish_recovery(cluster, cluster.m2, cluster.m3)
    cluster.wait_copied(cluster.m1)


def all_lost(cluster: GuidedCluster, ledger: OffsiteLedger) -> Steps:
    with ledger.paused():
        ledger.wait_complete()
        lose(*cluster.members)
    yield
    for member in cluster.members:
        member.power_on()
    ledger.download(cluster.m1, len(cluster.bucket.uploads))
    cluster.m1.path(CA_KEY).write_bytes(cluster.ca_key)
    os.chmod(cluster.m1.path(CA_KEY), 0o600)
    cluster.follow(DISASTERS, "Restore a cluster", lambda command: command.replace(
        BACKUPS, "%s --ca-key %s" % (RESTORE_OPTIONS, CA_KEY)))
    finish_recovery(cluster, *cluster.members)


DOWN = "KvdMajorityAtRisk KvdMemberDown"
FULL = "KvdDiskNearlyFull KvdStoreFull"
NO_SPACE = "disk-full member-lagging"
NO_WRITES = "KvdDiskNearlyFull KvdQuorumDiskFull KvdStoreFull"
NO_QUORUM = Signals(ALL, ALL, "member-not-ready member-unreachable no-leader",
                    alerts=DOWN + " KvdNoLeader")
BACKUP_FAILS = Signals(problems="backup-fails", alerts="KvdBackupFails")
KILLED = Signals(problems="member-killed")

# The rows share one cluster. The upgrade must be first, and the crash last.
INCIDENTS = (
    Incident("A rolling upgrade awaits its finalization", upgrade,
             Signals(warnings="upgrade-unfinished"), short=True),
    Incident("A rolling restart has finished", restart),
    Incident("A CA rotation awaits its last step", rotation,
             Signals(warnings="rotation-unfinished")),
    Incident("m3 was replaced", replacement, Signals(warnings="ca-exposed"), short=True),
    Incident("m3 is stopped", follower_stopped,
             Signals("m3", "m3", "member-unreachable", alerts=DOWN)),
    Incident("m1 hangs", leader_frozen, Signals("m1", "m1", "member-unreachable", alerts=DOWN)),
    Incident("m2 and m3 are stopped", two_stopped, NO_QUORUM),
    Incident("A firewall separates m2 from m3", followers_apart,
             Signals(problems="members-apart", alerts="KvdMembersDisconnected"), short=True),
    Incident("A firewall separates m1 from both others", leader_isolated,
             Signals("m1", "m1", "member-not-ready members-apart no-leader",
                     alerts="KvdMembersDisconnected KvdNoLeader")),
    Incident("m3 has rejoined with an empty data directory", data_lost),
    Incident("m3 has 200 MiB of disk space left", disk_nearly_full,
             Signals(problems="disk-full", alerts="KvdDiskNearlyFull")),
    Incident("The disk of m3 is full", one_disk_full,
             Signals("m3", "m3", NO_SPACE, alerts=FULL)),
    Incident("The disks of m2 and m3 are full", two_disks_full,
             Signals("m2 m3", ALL, NO_SPACE, alerts=NO_WRITES), short=True),
    Incident("The disk of m3 is full, and m2 is stopped", full_and_stopped,
             Signals("m2 m3", ALL, NO_SPACE + " member-unreachable",
                     alerts=DOWN + " " + NO_WRITES)),
    Incident("A prefix has reached its quota", prefix_full,
             Signals(alerts="KvdPrefixQuotaNearlyFull")),
    Incident("The object store denies access", bucket_denies, BACKUP_FAILS),
    Incident("The backup disk of m3 is full", backup_disk_full, BACKUP_FAILS),
    Incident("m3 has resumed its backups after they were deleted", backups_deleted,
             passing="KvdBackupFails"),
    Incident("Only m3 lacks `backup-sync`", sync_forgotten,
             Signals(warnings="backup-sync-missing")),
    Incident("m3 has another election timeout", timeouts_differ,
             Signals(warnings="settings-differ")),
    Incident("m3 cannot reload its `kvd.yaml`", invalid_configuration,
             Signals(problems="reload-fails", alerts="KvdReloadFails")),
    Incident("The clock of m3 is an hour ahead", clock_wrong, Signals(problems="clock-off")),
    Incident("m3 has caught up from a snapshot", long_downtime),
    Incident("The storage quota is exceeded", quota_exceeded,
             Signals(unhealthy=ALL, problems="alarm-nospace quota-near",
                     alerts="KvdStoreFull KvdStoreNearlyFull"), short=True),
    Incident("m2 and m3 are lost", quorum_lost, NO_QUORUM),
    Incident("All members are lost", all_lost,
             Signals(ALL, ALL, "endpoint-unusable", alerts=DOWN), short=True),
    Incident("m3 has restarted after a crash", crash, KILLED, after=KILLED),
)
