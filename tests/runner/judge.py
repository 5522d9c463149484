"""Runs one test program, bounded in time, and judges it.

A program says how it went in one of three ways: Criterion's synthesis line, a last line
"N passed, N failed" with perhaps ", N skipped" behind, or nothing but its exit code, which then
counts as one test. An exit code other than 0 is never green, whatever was printed: that is how
a leak, which is found after Criterion has counted, turns a run red.

The reason for a skipped test is taken from unittest's verbose output, or from a line
"skipped: REASON".
"""

import collections
import contextlib
import os
import re
import select
import signal
import subprocess
import time

SYNTHESIS = re.compile(
    r"Synthesis: Tested: (\d+) \| Passing: (\d+) \| Failing: (\d+) \| Crashing: (\d+)")
SUMMARY = re.compile(r"^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?\s*$", re.MULTILINE)
SKIP_REASON = re.compile(r"""(?:^|\.\.\. )skipped(?:: (.+)| ['"](.*)['"])$""", re.MULTILINE)
COLOURS = re.compile(r"\x1b\[[0-9;]*m")

GRACE_SECONDS = 10  # between SIGTERM and SIGKILL

# Sanitizers must end the process, or Criterion does not notice them.
SANITIZERS = {
    "ASAN_OPTIONS":
        "abort_on_error=1:detect_leaks=1:detect_stack_use_after_return=1:handle_sigill=1",
    "UBSAN_OPTIONS": "abort_on_error=1:print_stacktrace=1",
}


class Verdict:
    """What became of one program."""

    def __init__(self, passed, failed, seconds, reason, output, cpu_seconds=0.0):
        self.passed = passed
        self.failed = failed
        self.seconds = seconds
        self.cpu_seconds = cpu_seconds  # including the descendants that were waited for
        self.reason = reason  # why it failed, beyond failed tests; or ""
        self.output = output
        self.skipped = skipped(output)


def count(output, code):
    """Returns (passed, failed, reason) from what a program printed and its exit code."""
    output = COLOURS.sub("", output)
    synthesis = SYNTHESIS.findall(output)
    summary = SUMMARY.findall(output)
    reason = ""
    if synthesis:
        passed = sum(int(row[1]) for row in synthesis)
        failed = sum(int(row[2]) for row in synthesis)
        if passed + failed == 0:
            reason = "no test ran"
    elif summary:
        passed, failed, skipped = (int(number or 0) for number in summary[-1])
        if passed + failed + skipped == 0:
            reason = "no test ran"
    else:
        passed, failed = (1, 0) if code == 0 else (0, 0)
    if code != 0 and failed == 0:
        reason = "exit code %d" % code if code > 0 else signal.Signals(-code).name
    return passed, failed + (1 if reason else 0), reason


def skipped(output):
    """Returns the number of skipped tests for each reason."""
    output = COLOURS.sub("", output)
    reasons = collections.Counter(plain or quoted for plain, quoted in SKIP_REASON.findall(output))
    summary = SUMMARY.findall(output)
    unexplained = int(summary[-1][2] or 0) - sum(reasons.values()) if summary else 0
    if unexplained > 0:
        reasons["no reason given"] = unexplained
    return reasons


def finish(process, limit_seconds):
    """Waits for a program, stops it at its time limit, and ends what it left in its process group.
    Returns whether it exited in time, and its CPU time."""
    def signal_group(number):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, number)

    exited = os.pidfd_open(process.pid)
    in_time = bool(select.select([exited], [], [], limit_seconds)[0])
    if not in_time:
        signal_group(signal.SIGTERM)
        select.select([exited], [], [], GRACE_SECONDS)
    os.close(exited)
    signal_group(signal.SIGKILL)
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    return in_time, usage.ru_utime + usage.ru_stime


def run(command, limit_seconds, log_path, variables=None, directory=None):
    """Runs a program with its output in log_path and returns the verdict."""
    environment = dict(os.environ)
    environment.pop("MAKEFLAGS", None)
    environment.pop("KVCTL_CONTEXT", None)
    environment["KVCTL_CONTEXTS_FILE"] = log_path + ".contexts"  # never the user's own
    environment.update(SANITIZERS)
    environment.update(variables or {})
    began = time.monotonic()
    os.makedirs(os.path.dirname(log_path), exist_ok=True)
    with open(log_path, "wb") as log:
        try:
            process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT,
                env=environment, cwd=directory, start_new_session=True)
        except OSError as error:
            return Verdict(0, 1, 0, "cannot be started: %s" % error, "")
        in_time, cpu_seconds = finish(process, limit_seconds)
    seconds = time.monotonic() - began
    with open(log_path, encoding="utf-8", errors="replace") as log:
        output = log.read()
    passed, failed, reason = count(output, process.returncode if in_time else 1)
    if not in_time:
        reason = "stopped after %d s" % limit_seconds
    return Verdict(passed, failed, seconds, reason, output, cpu_seconds)
