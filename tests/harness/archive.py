"""Scheduled backups: configures them, lists them and restores from them."""

import contextlib
import glob
import json
import os
import subprocess
import threading

from tests.harness import kvctl
from tests.harness.cluster import environment, eventually


def schedule(cluster, interval="1h", **more):
    """Enables scheduled backups, and returns their directory."""
    folder = os.path.join(cluster.folder, "backup")
    os.mkdir(folder)
    cluster.extra.update({"--backup-dir": folder, "--backup-interval": interval})
    cluster.extra.update({"--backup-" + name: value for name, value in more.items()})
    return folder


def start_with_backups(cluster):
    """Starts the members, and returns when each has made a full backup. A member delays that by
    up to a tenth of the interval or 10 s, so the first of two starts uses a short interval."""
    usual = cluster.extra
    cluster.extra = {**usual, "--backup-interval": "5s"}
    cluster.start_and_wait()
    for member in cluster.members:
        eventually("%s has a backup" % member.name,
                   lambda m=member: m.metric("kvd_backups_total"), 120, 0.1)
    for member in cluster.members:
        member.kill()
    cluster.extra = usual
    return cluster.start_and_wait()


def folder_of(folder, member):
    """The member's newest directory: a rollback starts one with a suffix."""
    return max(glob.glob(os.path.join(folder, member.name + "-*")))


def listed(folder):
    """One object per backup."""
    done = subprocess.run([kvctl.KVCTL, "snapshot", "list", folder, "-w", "json"], check=False,
                          capture_output=True, text=True, timeout=30, env=environment())
    return json.loads(done.stdout)["backups"] if done.returncode == 0 else []


def reaches(folder, revision):
    return any(backup["revision"] <= revision <= backup["leadsToRevision"]
               for backup in listed(folder))


def children(member):
    """The member's child processes: the backup process, and any replay process."""
    found = []
    for path in glob.glob("/proc/[0-9]*/stat"):
        with contextlib.suppress(OSError), open(path, encoding="utf-8", errors="replace") as file:
            if int(file.read().rpartition(") ")[2].split()[1]) == member.process.pid:
                found.append(int(path.split("/")[2]))
    return found


def restore(cluster, member, source, *more):
    return subprocess.run(
        [kvctl.KVCTL, "snapshot", "restore", source, "--data-dir", member.data_dir,
         "--name", member.name, "--initial-cluster", cluster.initial_cluster(),
         "--initial-advertise-peer-urls", member.peer_url, *more],
        capture_output=True, text=True, timeout=60, env=environment(), check=False)


def shown(member):
    """The line about backups in /readyz."""
    lines = member.page("/readyz?verbose").splitlines()
    return [line for line in lines if "]backup " in line][0]


class Writers:
    """Repeatedly puts and deletes some keys. Use it in a with statement."""

    def __init__(self, members):
        self.members = members
        self.stop = threading.Event()
        self.threads = [threading.Thread(target=self.write, args=(number,))
                        for number in range(len(members))]

    def write(self, number):
        client = self.members[number].client
        count = 0
        while not self.stop.is_set():
            count += 1
            key = b"w%d/%d" % (number, count % 50)
            if count % 7 == 0:
                client.delete(key)
            else:
                client.put(key, b"%d" % count * 100)

    def wait_progress(self, revisions=100):
        def revision():
            return self.members[0].client.range(b"w").header.revision

        goal = revision() + revisions
        eventually("%d more revisions" % revisions, lambda: revision() >= goal)

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        for thread in self.threads:
            thread.join()
