"""The cluster's clients: a lock holder and a waiter, a kvctl reload host, and a cron host.

Each has its own context. The first three are restarted when they exit, as by a service manager.
The cron host runs single commands, and so can miss changes of the cluster.
"""

import os
import pathlib
import shutil
import signal
import subprocess

from tests.operator import invariants
from tests.operator.machines import COMMAND_SECONDS
from tests.operator.units import signal_group

LOCK = "job"
QUEUE = b"job/"
SETTING = b"/config/generation"


class Host:
    def __init__(self, site, name, command=()):
        self.name = name
        self.command = command
        self.process = None
        self.log_path = os.path.join(site.logs, name + ".log")
        self.environment = dict(site.environment, HOME="/run/hosts/" + name)
        if command:  # it is restarted after a timeout, so the short defaults are safe
            self.environment.update(KVCTL_DIAL_TIMEOUT="", KVCTL_COMMAND_TIMEOUT="")
        os.makedirs(self.environment["HOME"])

    def __str__(self):
        return self.name

    def run(self, *words):
        return subprocess.run(words, env=self.environment, stdin=subprocess.DEVNULL, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace",
                              timeout=COMMAND_SECONDS, check=False)

    def copy_context(self, other):
        """That is cheaper than a login."""
        theirs, ours = other.environment["HOME"], self.environment["HOME"]
        shutil.copytree(theirs, ours, symlinks=True, dirs_exist_ok=True)
        for path in pathlib.Path(ours).rglob("*.json"):
            path.write_bytes(path.read_bytes().replace(theirs.encode(), ours.encode()))

    def keep_running(self):
        if self.process is None or self.process.poll() is not None:
            self.stop()
            with open(self.log_path, "ab") as log:
                self.process = subprocess.Popen(
                    self.command, env=self.environment, cwd=self.environment["HOME"],
                    stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def stop(self, number=signal.SIGKILL):
        if self.process is not None:
            self.process.send_signal(number)
            self.process.wait(COMMAND_SECONDS)
            signal_group(self.process, signal.SIGKILL)
            self.process = None


class Applications:
    def __init__(self, site):
        self.grants = pathlib.Path("/run/grants")    # lines of a host and its fencing token
        self.reloads = pathlib.Path("/run/reloads")  # lines of a revision and the setting
        self.grants.touch()
        self.reloads.touch()
        self.lockers = [Host(site, name, [
            "kvctl", "lock", LOCK, "--", "sh", "-c",
            'echo "%s $KVD_LOCK_TOKEN" >>%s; exec sleep 3600' % (name, self.grants)])
            for name in ("lock1", "lock2")]
        self.reloader = Host(site, "reload", [
            "kvctl", "reload", "--prefix", "/config", "--into", "files", "--each", "--", "sh", "-c",
            'echo "$KVD_RELOAD_REVISION $(cat files/generation)" >>%s' % self.reloads])
        self.cron = Host(site, "cron")
        self.services = [*self.lockers, self.reloader]
        self.hosts = [*self.services, self.cron]
        self.addresses = set()  # those that the operator has given them

    def keep_running(self):
        for host in self.services:
            host.keep_running()

    def stop(self, number=signal.SIGTERM):
        for host in self.services:
            host.stop(number)

    @staticmethod
    def lines(path):
        return [line.split() for line in path.read_text(encoding="ascii").splitlines()]

    def holder(self):
        """The host that got the lock last, and its token."""
        for name, token in self.lines(self.grants)[-1:]:
            return next(host for host in self.lockers if host.name == name), int(token)
        return None, 0

    def tokens(self):
        return [int(token) for _, token in self.lines(self.grants)]

    def has_loaded(self, generation):
        return [line[1:] for line in self.lines(self.reloads)[-1:]] == [[str(generation)]]

    def check(self):
        invariants.check_increasing("the revision of kvctl reload",
                                    [int(line[0]) for line in self.lines(self.reloads)])
        invariants.check_increasing("the lock's fencing token", self.tokens())
