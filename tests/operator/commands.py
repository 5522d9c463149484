"""kvd init and kvd join as a person runs them: with a dry run, Ctrl-C or a repetition."""

import re

from tests.harness.managed import RENAMES, tokens_in
from tests.operator import probes, remedies
from tests.operator.invariants import (MANUAL, NO_RETURN, REMEDY, REPEATABLE, check_unchanged,
                                       installation, require)
from tests.operator.remedies import Task

MANNERS = ("plain", "plain", "plain", "dry-run", "ctrl-c", "ctrl-c", "twice")
# Ctrl-C arrives at one of these system calls, so that the seed and not the timing chooses when.
INTERRUPTIONS = {"rename": (RENAMES, 8), "fsync": ("fsync", 30), "connect": ("connect", 6)}


def state(op, machine):
    members = {address: member.ID for address, member in op.listed().items()} \
        if len(op.serving()) > len(op.members) / 2 else None
    return dict(installation(machine), members=members)


def run_without_effect(op, machine, *words):
    """For a command that may succeed or refuse, but must not change anything."""
    before = state(op, machine)
    result = op.run(machine, *words)
    check_unchanged(before, state(op, machine), "%s on %s" % (" ".join(words[:2]), machine))
    require(result.returncode == 0 or remedies.names_a_remedy(remedies.refusal_in(result.stdout)),
            REMEDY, "the refusal names no remedy: " + result.stdout)
    return result


def interrupt(op, task):
    calls, most = INTERRUPTIONS[op.choose("at", *INTERRUPTIONS)]
    task.output += op.run(task.machine, "strace", "-qq", "-o", "/dev/null", "-e", "trace=" + calls,
                          "-e", "inject=%s:signal=INT:when=%d" % (
                              calls, op.choose("n", *range(1, most + 1))), *task.words).stdout


def set_up(op, task, manner):
    """Returns the directories that the command has set aside."""
    before = {machine: probes.set_aside(machine) for machine in op.site.machines}
    if manner == "dry-run":
        files = installation(task.machine)
        op.run(task.machine, *task.words, "--dry-run")
        after = installation(task.machine)
        check_unchanged(dict(files, running=None), dict(after, running=None), "the dry run")
    if manner == "ctrl-c":
        interrupt(op, task)
        token = task.is_a("join") and op.choose("token", "same", "same", "fresh", "only-fresh")
        if token in ("fresh", "only-fresh"):
            task.earlier_token = task.words[2] if token == "fresh" else None
            remedies.use_new_token(op, task)
        if task.is_a("init") and tokens_in(task.output):
            op.tokens = tokens_in(task.output)  # it was too late
            return probes.set_aside(task.machine) - before[task.machine]
    output = remedies.accomplish(op, task)
    if task.is_a("init"):
        op.tokens = tokens_in(output)
    require(task.machine.starts_at_boot() and not task.machine.stays_down(), REPEATABLE,
            "the command succeeded, but the member on %s is stopped or disabled" % task.machine)
    return probes.set_aside(task.machine) - before[task.machine]


def create(op, machine):
    manner = op.choose("init", *MANNERS)
    set_up(op, Task(machine, "kvd", "init"), manner)
    op.members = [machine]
    if manner == "twice":
        run_without_effect(op, machine, "kvd", "init")


def join(op, machine, token=None, manner=None, **known):
    """`known` are the arguments of Task."""
    token = token or (op.tokens.pop(0) if op.tokens else remedies.invite(op))
    task = Task(machine, "kvd", "join", token, **known)
    manner = manner or op.choose("join", *MANNERS)
    aside = set_up(op, task, manner)
    require(machine.address in op.listed(), REPEATABLE,
            "kvd join succeeded, but the cluster does not list %s" % machine)
    remedies.check_harmless(op, task, "kvd join")
    if machine not in op.members:
        op.members.append(machine)
    op.record.check_disclosure(aside, op.ask(machine, probes.Probe.writes)[1], task.output)
    if manner == "twice":
        repeat_join(op, machine, task.words[2])


def repeat_join(op, machine, token):
    result = run_without_effect(op, machine, "kvd", "join", token)
    require(result.returncode == 0, REPEATABLE,
            "kvd join fails on a healthy member of the token's cluster: " + result.stdout)


def recover(op, task, may_lack=frozenset()):
    """Replaces the cluster with one member, which must have every write but `may_lack`."""
    task.obsolete, op.members = op.members, []
    manner = op.choose("init", *MANNERS)
    aside = set_up(op, task, manner)
    adopt(op, task.machine, may_lack)
    op.record.check_disclosure(aside, op.record.expected, task.output)
    if manner == "twice":
        run_without_effect(op, task.machine, *task.words)


def adopt(op, machine, may_lack=frozenset()):
    op.members = [machine]
    marks = op.ask(machine, probes.Probe.writes)[1]
    op.record.check_content(machine, marks, op.ask(machine, probes.Probe.authenticates), may_lack)
    op.record.expected = marks


def remove(op, machine):
    name = op.listed()[machine.address].name
    op.members.remove(machine)
    remedies.accomplish(op, Task(op.members[0], "kvctl", "member", "remove", name))
    op.power_off(machine)
    op.former.append(machine)


def run_cron_job(op):
    """A single command of an application must reach the current cluster."""
    mark = op.write()
    result = op.run(op.applications.cron, "kvctl", "get", "/writes/%d" % op.record.n_marks)
    require(result.returncode == 0, MANUAL, "the cron host cannot read: " + result.stdout)
    require(mark.decode() in result.stdout, NO_RETURN, "the cron host reads another cluster")


def doctor_is_content(op, machine):
    """The operator follows its advice on an outdated context. doctor rightly reports for a day
    that a member's machine has lost power."""
    result = op.run(machine, "kvctl", "doctor")
    advice = re.search(r"kvctl (cert renew|login)", result.stdout)
    if result.returncode != 0 and advice:
        op.run(machine, *advice[0].split())
        result = op.run(machine, "kvctl", "doctor")
    problems = re.search(r"(\d+) problems? found", result.stdout)
    return result.returncode == 0 or (
        problems and int(problems[1]) == result.stdout.count("was killed, or its host failed"))


def check_doctor_names(op, host, others):
    report = op.run(host, "kvctl", "doctor").stdout
    for machine in others:
        require(machine.address + ":" in report, NO_RETURN,
                "kvctl doctor on %s does not name the second cluster on %s" % (host, machine))
