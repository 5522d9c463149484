"""Runs kvd and kvctl on one directory tree, with or without recording, and waits for them.

kvd stores paths and URLs in its files, so a state is checked with the directory and the ports of
its recording. A wait fails as soon as a member exits or logs damage; its deadline only ends a hang.
"""

import contextlib
import http.client
import json
import os
import pathlib
import select
import shutil
import signal
import subprocess
import time
from typing import Any, Callable, Iterator, Optional

from tests.harness.cluster import ROOT, SERVER, WRAPPER, environment
from tests.harness.kvctl import KVCTL
from tests.harness.rest import Rest
from tests.power.disk_model import Tree, write_tree
from tests.power.journal import Journal

OUTPUT = os.path.join(ROOT, "build", "power")
RECORDER = os.path.join(OUTPUT, "recorder.so")
DEADLINE_SECONDS = 120
CALL_SECONDS = 10
DAMAGE = {"archive-gap", "archive-set-aside", "audit-write-failed", "backup-failed",
          "database-damaged", "database-missing", "fatal", "members-damaged", "old-copy",
          "peer-protocol", "row-damaged", "start-failed", "state-differs", "state-hash-wrong",
          "state-outvoted", "stop-failed"}

Options = dict[str, str]  # of kvd, without the leading dashes


class Violation(AssertionError):
    """kvd broke a promise."""


class Unavailable(Exception):
    """A call failed, and may have taken effect."""


def require(condition: Any, problem: str) -> None:
    if not condition:
        raise Violation(problem)


def arguments(options: Options) -> list[str]:
    return ["--%s=%s" % option for option in options.items()]


def port_of(urls: str) -> int:
    return int(urls.split(",")[0].rsplit(":", 1)[1])


def children(tasks: pathlib.Path) -> list[int]:
    found = []
    for task in tasks.iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # threads come and go
            found += [int(pid) for pid in (task / "children").read_text(encoding="ascii").split()]
    return found


class Member:
    """One run of kvd."""

    def __init__(self, options: Options, log_path: str, variables: dict[str, str]) -> None:
        self.name = options["name"]
        self.options = options
        self.client_port = port_of(options["listen-client-urls"])
        self.may_exit = False
        self.events: list[dict[str, Any]] = []
        # The backup process inherits the pipe, and can outlive the member.
        self.alive, inherited = os.pipe()
        with open(log_path, "ab") as log:
            self.log_path, self.log_position = log_path, log.tell()
            self.process = subprocess.Popen(
                WRAPPER + [SERVER] + arguments(options), stdin=subprocess.DEVNULL, stdout=log,
                stderr=log, env=variables, pass_fds=[inherited])
        os.close(inherited)

    def call(self, path: str, seconds: float = CALL_SECONDS, **request: Any) -> Any:
        try:
            with Rest(self, seconds) as rest:
                status, response = rest.call(path, request)
        except (OSError, http.client.HTTPException) as error:
            raise Unavailable("%s: %s: %r" % (self.name, path, error)) from None
        if status != 200:
            raise Unavailable("%s: %s: %s" % (self.name, path, response))
        return response

    def logged(self, *names: str) -> list[dict[str, Any]]:
        with open(self.log_path, "rb") as log:
            log.seek(self.log_position)
            for line in log:
                if line.endswith(b"\n"):
                    self.log_position += len(line)
                    self.events.append(json.loads(line) if line.startswith(b"{") else
                                       {"event": "text", "text": line})
        return [event for event in self.events if event.get("event") in names]

    def exited(self) -> bool:
        return self.process.poll() is not None

    def check(self) -> None:
        if not self.may_exit:
            exited, damage = self.exited(), self.logged(*DAMAGE)
            require(not damage, "%s logged %s" % (self.name, damage[:1]))
            require(not exited, "%s exited with code %s after %s" % (
                self.name, self.process.returncode, self.events[-1:]))

    def reap(self) -> None:
        ended = select.select([self.alive], [], [], DEADLINE_SECONDS)[0]
        os.close(self.alive)
        self.process.kill()
        self.process.wait()
        assert ended, "%s or its backup process did not exit" % self.name


class Testbed:
    """Only `disk` is recorded and loses power. Logs and other files are beside it."""

    def __init__(self, home: str) -> None:
        self.home = home
        self.disk = os.path.join(home, "disk")
        self.journal: Optional[Journal] = None
        self.members: dict[str, Member] = {}
        self.phase = "recording"

    def variables(self, **more: str) -> dict[str, str]:
        if self.journal:
            more.update(POWER_ROOT=self.disk, POWER_JOURNAL=self.journal.path)
        return dict(environment(), LD_PRELOAD=RECORDER, **more)

    def log_path(self, name: str) -> str:
        return os.path.join(self.home, "%s-%s.log" % (self.phase, name))

    def start(self, options: Options, **variables: str) -> Member:
        name = options["name"]
        assert name not in self.members, name + " is running"
        self.members[name] = Member(options, self.log_path(name), self.variables(**variables))
        return self.members[name]

    def kill(self, *names: str) -> None:
        """Kills the named members, or all."""
        killed = [self.members.pop(name) for name in names or list(self.members)]
        with self.journal.locked() if self.journal else contextlib.nullcontext():
            for member in killed:
                member.process.kill()
        for member in killed:
            member.reap()

    def stop(self, name: str) -> None:
        member = self.members.pop(name)
        member.process.terminate()
        member.reap()
        require(member.process.returncode == 0, "%s stopped with exit code %s: %s" % (
            name, member.process.returncode, member.logged(*DAMAGE)))

    @contextlib.contextmanager
    def backups_paused(self, name: str) -> Iterator[None]:
        """As if the member's backup mount were slow."""
        assert self.journal
        tasks = pathlib.Path("/proc/%d/task" % self.members[name].process.pid)
        pid, = self.until("the backup process is found", lambda: children(tasks))
        try:
            with self.journal.locked():  # it must not stop while it holds the lock
                os.kill(pid, signal.SIGSTOP)
                self.until("the backup process stops", lambda: ") T " in pathlib.Path(
                    "/proc/%d/stat" % pid).read_text(encoding="ascii"))
            yield
        finally:
            os.kill(pid, signal.SIGCONT)

    def run(self, command: list[str], **variables: str) -> "subprocess.CompletedProcess[str]":
        """Runs kvd or kvctl to its end."""
        program = {"kvd": SERVER, "kvctl": KVCTL}[command[0]]
        return subprocess.run(WRAPPER + [program] + command[1:], env=self.variables(**variables),
                              text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=DEADLINE_SECONDS, check=False)

    def must(self, command: list[str]) -> str:
        done = self.run(command)
        require(done.returncode == 0, "%s: exit code %d: %s" % (
            " ".join(command[:4]), done.returncode, done.stdout[-1000:]))
        return done.stdout

    def check(self) -> None:
        for member in self.members.values():
            member.check()

    def until(self, what: str, condition: Callable[[], Any]) -> Any:
        """Returns the first true result. Unavailable counts as false."""
        deadline = time.monotonic() + DEADLINE_SECONDS
        pause, last = 0.01, None
        while time.monotonic() < deadline:
            self.check()
            try:
                if result := condition():
                    return result
            except Unavailable as error:
                last = error
            time.sleep(pause)
            pause = min(pause * 1.3, 0.1)
        raise TimeoutError("still not true: %s (last error: %s)" % (what, last))

    def call(self, member: Member, path: str, **request: Any) -> Any:
        """Repeats a call until it succeeds."""
        return self.until("%s answers %s" % (member.name, path),
                          lambda: [member.call(path, **request)])[0]

    def replace_disk(self, tree: Tree) -> None:
        assert not self.members
        shutil.rmtree(self.disk, ignore_errors=True)
        write_tree(tree, self.disk)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        try:
            yield
        finally:
            self.kill()
