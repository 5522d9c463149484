"""Detects members that crash or exit without the test's knowledge.

A member may exit with code 0 at any time, as it does after its removal. It may exit with another
code or by SIGKILL only if the test stopped it, waits for its exit, gave it failpoints or set
`may_fail`. Any other signal, such as the SIGABRT of a failed CHECK, fails the test unless it set
`may_crash`.
"""

import os
import signal
import subprocess

STOP_SIGNALS = (signal.SIGKILL, signal.SIGTERM, signal.SIGINT)
# A wrapper such as a shell reports a signal as 128 plus its number.
CRASH_CODES = [128 + number for number in (signal.SIGABRT, signal.SIGSEGV, signal.SIGBUS,
                                           signal.SIGILL, signal.SIGFPE, signal.SIGSYS)]
CRASH_TEXTS = ("kvd: internal error at ", "Sanitizer: ", ": runtime error: ")

watched = []  # the processes whose member has not been restarted or closed yet


class MemberExited(AssertionError):
    """Polling helpers pass this on instead of trying again."""


class MemberProcess(subprocess.Popen):
    """Records whether the test asked for its exit."""

    def __init__(self, member, *arguments, **options):
        self.member = member
        self.sent = set()
        self.awaited = False
        super().__init__(*arguments, **options)
        watched.append(self)

    def send_signal(self, number):
        if number in STOP_SIGNALS and self.poll() is None:
            self.sent.add(number)
        super().send_signal(number)

    def wait(self, timeout=None):
        before, self.awaited = self.awaited, True
        try:
            return super().wait(timeout)
        except subprocess.TimeoutExpired:
            self.awaited = before
            raise

    def has_failed(self):
        code = self.poll()
        if not code or -code in self.sent or self.member.may_crash:
            return False
        if code in CRASH_CODES or (code < 0 and code != -signal.SIGKILL):
            return True
        return not (self.awaited or self.member.may_fail or has_failpoints(self.member.variables))

    def error(self):
        code = self.returncode
        how = "was ended by " + signal.Signals(-code).name if code < 0 else \
            "exited with code %d" % code
        return MemberExited("%s %s; the end of its log:\n%s" % (
            self.member.name, how, self.member.log_tail()))

    def check(self):
        if self.has_failed():
            raise self.error()

    def release(self):
        """Checks for the last time."""
        if self in watched:
            watched.remove(self)
            self.check()


def has_failpoints(variables):
    return "KVD_FAILPOINTS" in variables or "KVD_FAILPOINT_FILE" in variables


def check_all():
    for process in list(watched):
        process.check()


def check_log(name, log_path):
    """Also finds crashes of the backup process, which shares its member's log."""
    if os.path.isfile(log_path):
        with open(log_path, encoding="utf-8", errors="replace") as log:
            for line in log:
                assert not any(text in line for text in CRASH_TEXTS), \
                    "%s: %s" % (name, line.strip())
