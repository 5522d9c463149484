"""A stand-in for systemd: kvd.service on each machine, and the systemctl that controls it.

The unit restarts as deploy/system/kvd.service.in says, but sooner. It has no sandbox, and a start
does not wait for readiness.
"""

import contextlib
import os
import signal
import subprocess
import threading

from tests.harness import exits

CONFIG = "/etc/kvd/kvd.yaml"
REQUESTS = "/run/systemd-requests"
RESTART_SECONDS = 1
STOP_SECONDS = 90
ACTIVE_STATES = {"running": "active", "auto-restart": "activating", "dead": "inactive",
                 "failed": "failed"}

SYSTEMCTL = """#!/bin/sh
reply=/run/systemd-reply-$$
mkfifo "$reply"
echo "$MACHINE $reply $*" >%s
{ read -r code; while read -r line; do echo "$line"; done; } <"$reply"
exit "$code"
""" % REQUESTS


def signal_group(process, number):
    """For a process that leads its own session."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, number)


class Unit:
    """`spawn` starts the member and returns its process."""

    def __init__(self, spawn):
        self.spawn = spawn
        self.changed = threading.Condition()
        self.process = None
        self.state = "dead"
        self.enabled = False
        self.wanted = False
        self.starts = 0
        self.crash = None  # the exit code

    def start(self):
        with self.changed:
            self.wanted = True
            if self.process is None:
                self.process, self.state = self.spawn(), "running"
                self.starts += 1
                threading.Thread(target=self.supervise, args=(self.process,), daemon=True).start()

    def supervise(self, process):
        code = process.wait()
        signal_group(process, signal.SIGKILL)
        with self.changed:
            if code in exits.CRASH_CODES or (code < 0 and -code not in exits.STOP_SIGNALS):
                self.crash = code
            self.process = None
            self.state = "dead" if code == 0 or not self.wanted else \
                "failed" if code == 2 else "auto-restart"
            self.changed.notify_all()
            starts = self.starts
            if not self.changed.wait_for(
                    lambda: self.state != "auto-restart" or self.starts != starts, RESTART_SECONDS):
                self.start()

    def stop(self, number=signal.SIGTERM):
        with self.changed:
            self.wanted = False
            if self.process is not None:
                self.process.send_signal(number)
                if not self.changed.wait_for(lambda: self.process is None, STOP_SECONDS):
                    raise subprocess.TimeoutExpired("systemctl stop kvd", STOP_SECONDS)
            self.state = "dead"
            self.changed.notify_all()

    @contextlib.contextmanager
    def frozen(self):
        process = self.process
        if process is not None:
            signal_group(process, signal.SIGSTOP)
        yield
        if process is not None:
            signal_group(process, signal.SIGCONT)

    def systemctl(self, verb, options):
        """Returns the exit code and the output."""
        file_state = "enabled" if self.enabled else "disabled"
        if verb == "show":
            return 0, ("LoadState=loaded\nUser=nobody\nUnitFileState=%s\nActiveState=%s\n"
                       "SubState=%s\nExecStart={ path=/run/bin/kvd ; argv[]=/run/bin/kvd "
                       "--config-file %s ; }\n" % (file_state, ACTIVE_STATES[self.state],
                                                   self.state, CONFIG))
        if verb == "is-enabled":
            return int(not self.enabled), file_state + "\n"
        if verb == "is-active":
            return 3 * (self.state != "running"), ACTIVE_STATES[self.state] + "\n"
        if verb not in ("enable", "disable", "start", "stop", "restart", "reset-failed"):
            return 1, "the test's systemctl does not implement %s\n" % verb
        if verb in ("enable", "disable"):
            self.enabled = verb == "enable"
        if verb in ("stop", "restart") or (verb == "disable" and "--now" in options):
            self.stop()
        if verb in ("start", "restart") or (verb == "enable" and "--now" in options):
            self.start()
        return 0, ""


def serve(units):
    """Answers systemctl for the units, which are keyed by their machines' names."""
    def answer(machine, reply, *words):
        verb = next(word for word in words if not word.startswith("-"))
        code, output = units[machine].systemctl(verb, words)
        with contextlib.suppress(BrokenPipeError), open(reply, "w", encoding="ascii") as pipe:
            os.unlink(reply)
            pipe.write("%d\n%s" % (code, output))

    def listen(requests):
        for line in requests:
            threading.Thread(target=answer, args=line.split(), daemon=True).start()

    os.mkfifo(REQUESTS)
    requests = os.fdopen(os.open(REQUESTS, os.O_RDWR), encoding="ascii")
    threading.Thread(target=listen, args=(requests,), daemon=True).start()
