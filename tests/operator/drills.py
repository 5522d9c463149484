"""kvd init --from --test on the machine of a member, and the commands that it prints."""

import os
import pathlib
import re
import shlex
import signal

from tests.harness.managed import files
from tests.operator import commands, probes, remedies
from tests.operator.invariants import (HARMLESS, MANUAL, check_unchanged, installation, listed,
                                       require)
from tests.operator.machines import BACKUPS, COMMAND_SECONDS, CONFIG, DATA, HOME, TRUST
from tests.operator.remedies import Task
from tests.operator.units import signal_group

EXPERIMENT = "<write-0>"
LOOPBACK = "0100007F"  # in /proc/net/tcp
LISTENING = "0A"


def listening_addresses(pid):
    process = pathlib.Path("/proc/%d" % pid)
    sockets = {os.path.realpath(link).rpartition("socket:")[2] for link in process.glob("fd/*")}
    rows = [line.split() for table in process.glob("net/tcp*")
            for line in table.read_text(encoding="ascii").splitlines()[1:]]
    return {row[1].partition(":")[0] for row in rows
            if row[3] == LISTENING and "[%s]" % row[9] in sockets}


def use_copy(op, host, output, expected, ca_key):
    """Starts, queries, changes and removes the copy. `ca_key` is the original's."""
    printed = [shlex.split(line) for line in re.findall(r"(?m)^  (\S.*?)(?: &)?$", output)]
    start, query, remove = (next((words for words in printed if word in words), None)
                            for word in ("--config-file", "get", "rm"))
    require(start and query and remove, MANUAL, "it does not say how to use the copy: " + output)
    kvctl, directory = query[:query.index("get")], host.path(remove[-1])
    op.say("%s$ %s &" % (host, shlex.join(start)))
    server = host.spawn(*start)
    try:
        marks = set(probes.MARK.findall(op.until("the copy answers", lambda: (
            result := op.run(host, *kvctl, "get", "/writes/", "--prefix")).returncode == 0
            and [result.stdout], pause=1)[0].encode()))
        require(marks == expected, HARMLESS, "the copy has %s instead of %s" % (
            listed(marks), listed(expected)))
        require(listening_addresses(server.pid) == {LOOPBACK}, HARMLESS,
                "the copy does not listen on loopback alone")
        op.until("the copy accepts a write", lambda: op.run(
            host, *kvctl, "put", "/writes/0", EXPERIMENT).returncode == 0)
    finally:
        signal_group(server, signal.SIGTERM)
        server.wait(COMMAND_SECONDS)
    require(server.returncode in (0, -signal.SIGTERM), MANUAL, "the copy did not stop cleanly")
    require(not any(ca_key in content for content in files(directory).values()), HARMLESS,
            "the copy has the original's CA key")
    require(not any(directory.rglob("*.proof")), HARMLESS, "the copy writes backups")
    op.must(host, *remove)
    require(not directory.exists(), MANUAL, "the printed command does not remove the copy")


def production(machine):
    """A running member changes its data, and adds files to its own backups."""
    constant = [os.path.dirname(CONFIG), HOME + "/.config"] + \
        [DATA, TRUST, BACKUPS, "/var/log"] * (not machine.is_running())
    state = {"%s/%s" % (top, name): content for top in constant
             for name, content in files(machine.path(top)).items()}
    return dict(installation(machine), **state, starts=machine.unit.starts,
                backups=set(os.listdir(machine.path(BACKUPS))))


def look_at(op, machine, source, expected):
    """`source` are the arguments from --from on."""
    task = Task(machine, "kvd", "init", "--test", *source, situations=["test copy"])
    manner = op.choose("test", "plain", "plain", "own-dir", "dry-run", "ctrl-c", "forgotten")
    if op.chance("ca-key", 2):
        machine.path(HOME + "/ca.key").write_bytes(machine.path(TRUST + "/ca.key").read_bytes())
        task.words += ["--ca-key", HOME + "/ca.key"]
    before = production(machine)
    if manner == "own-dir":
        task.words += ["--dir", HOME + "/drill"]
    elif manner == "dry-run":
        op.run(machine, *task.words, "--dry-run")
    elif manner == "ctrl-c":
        commands.interrupt(op, task)
    elif manner == "forgotten" and op.serving() == op.members:
        task.words.remove("--test")  # the refusal must name it
    output = remedies.accomplish(op, task)
    check_unchanged(before, production(machine), "kvd init --test on %s" % machine, HARMLESS)
    use_copy(op, machine, output, expected, machine.path(TRUST + "/ca.key").read_bytes())
    check_unchanged(before, production(machine), "the copy on %s" % machine, HARMLESS)
    for directory in (DATA, BACKUPS):
        require(EXPERIMENT.encode() not in probes.marks_below(machine.path(directory)), HARMLESS,
                "a write to the copy has reached %s" % directory)


def drill(op):
    """guide/backups.md, also while members are down for maintenance."""
    machine, others = op.pick_member()
    kind = op.choose("source", "snapshot", "backups", "earlier", "data")
    op.await_backups(op.write(), machine)  # a new member creates its directory only then
    revision = op.record.revisions[op.write()] if kind == "earlier" else None
    expected = op.ask(machine, probes.Probe.writes)[1]
    source = ["--from", {"snapshot": HOME + "/drill.db", "data": DATA}.get(kind, BACKUPS)]
    if kind == "snapshot":
        op.must(machine, "kvctl", "snapshot", "save", source[1])
        op.write()
    elif kind == "earlier":
        source += ["--rev", str(revision)]
        op.await_backups(op.write(), machine)
    down = [machine] * (op.chance("stopped", 3) or kind == "data") + \
        others[:op.choose("others-down", 0, 1, 1, 2)]
    op.stop(*down)
    look_at(op, machine, source, expected)
    op.start(*down)


STEPS = {drill: 3}
