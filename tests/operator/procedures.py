"""The manual's procedures. Each step begins and ends with a healthy cluster of three."""

import math
import re
import time

from tests.operator import commands, drills, dropped, fences, probes, remedies
from tests.operator.applications import LOCK
from tests.operator.invariants import MANUAL, NO_RETURN, require
from tests.operator.machines import BACKUPS, CONFIG, DATA, HOME, TRUST, shell
from tests.operator.remedies import Task

# A pattern in kvd.yaml, and its replacement.
EDITS = {
    "comment": (r"(?m)^(trust-dir: [^#\r\n]*)", r"\1 # the keys"),
    "quotes": (r"(?m)^(trust-dir|data-dir): (/[^\s]*)", r'\1: "\2"'),
    "crlf": (r"\r?\n", "\r\n"),
    "localhost": (r"(?m)^listen-client-urls: (?=https://10)", r"\g<0>https://127.0.0.1:2379,"),
    "nothing": (r"\Z", ""),
}
SETTING = "backup-keep: 9"


def rewrite_config(machine, pattern, replacement):
    path = machine.path(CONFIG)
    path.write_bytes(re.sub(pattern, replacement, path.read_bytes().decode()).encode())


def edit(op, machine, kind):
    op.say("%s: edit kvd.yaml (%s)" % (machine, kind))
    if not op.record.settings.get(machine):
        rewrite_config(machine, r"\Z", SETTING + "\n")
        op.record.settings[machine] = [SETTING]
    rewrite_config(machine, *EDITS[kind])


def install(op):
    """guide/install.md. It is the first step of every plan."""
    first = op.new_machine()
    commands.create(op, first)
    op.write()
    for _ in range(2):
        commands.join(op, op.new_machine())
    if op.chance("edits", 3):
        kind = op.choose("edit", *EDITS)
        for machine in op.members:
            edit(op, machine, kind)
    op.probes[first].add_user("app")
    op.must(op.applications.cron, "kvctl", "login", remedies.invite(op, "--user", "app"))
    for host in op.applications.services:
        host.copy_context(op.applications.cron)
    op.applications.addresses = {machine.address for machine in op.members}


def edit_config(op):
    """On every machine, with a rolling restart."""
    kind = op.choose("edit", *EDITS)
    for machine in op.members:
        edit(op, machine, kind)
        op.stop(machine)
        op.start(machine)
        op.await_health()


def move_member(op):
    old, _ = op.pick_member()
    commands.join(op, op.spare_machine())
    commands.remove(op, old)


def change_address(op):
    machine, _ = op.pick_member()
    old = machine.address
    op.stop(machine)
    op.each("change_address", [machine])
    rewrite_config(machine, r"(?m)^(\S+-urls: .*)%s:" % re.escape(old),
                   r"\g<1>%s:" % machine.address)
    op.start(machine)


def rebuild_database(op):
    machine, _ = op.pick_member()
    op.stop(machine)
    op.record.destroy(lambda: op.must(machine, "sh", "-c", "rm %s/state-*.db*" % DATA))
    op.start(machine)


def follow_recovery(op):
    """The applications find the recovered member."""
    if op.members[0].address not in op.applications.addresses:
        op.update_endpoints()
    op.await_applications()
    if op.chance("cron-job", 2):
        commands.run_cron_job(op)


def join_all(op, machines, have_yielded=False):
    """Only members that have not yielded may have to be stopped first."""
    for machine in machines:
        if not machine.is_on:
            op.power_on(machine)
        commands.join(op, machine, situations=["replaced"],
                      obsolete=() if have_yielded else machines)


def rejoin_all(op, machines, is_refused=True):
    """Completes a restore. `is_refused`: it ran on a machine that the dropped members know."""
    follow_recovery(op)
    boot = op.choose("boot", "at-join", "in-turn", "together") if is_refused else "at-join"
    if boot != "at-join":
        dropped.return_and_yield(op, machines, together=boot == "together")
    join_all(op, machines, have_yielded=boot != "at-join")


def collect_backups(op, target, sources):
    """Returns the directory for --from. The copies belong to root, as after scp."""
    layout = op.choose("layout", "flat", "flat", "by-machine", "nested")
    top = BACKUPS if layout == "nested" else "%s/collected-%d" % (HOME, len(op.plan))
    for source in sources:
        into = {"flat": top, "by-machine": "%s/%s" % (top, source),
                "nested": "%s/%s-%d" % (top, source, len(op.plan))}[layout]
        if layout != "nested" or source is not target:
            op.say("%s: copy the backups of %s to %s" % (target, source, into))
            shell("mkdir -p {1}; cp -r {0}/. {1}".format(source.path(BACKUPS), target.path(into)))
    return top


def restore(op):
    """All members are lost. The first may have failed before the last write."""
    first, others = op.pick_member()
    lock = fences.Lasting(op, first)
    op.await_backups(op.write())
    op.power_off(first)
    if op.chance("later-write", 2):
        op.await_backups(op.write())
    op.power_off(*others)
    options = []
    if op.choose("on", "old", "old", "new") == "old":
        target = first
        op.power_on(target)
    else:
        target = op.new_machine()
        target.path(HOME + "/ca.key").write_bytes(first.path(TRUST + "/ca.key").read_bytes())
        options = ["--ca-key", HOME + "/ca.key"]
        op.former.append(first)
    source = collect_backups(op, target, op.members)
    commands.recover(op, Task(target, "kvd", "init", "--from", source, *options))
    lock.check(op.members[0])
    rejoin_all(op, others, is_refused=target is first)


def restore_earlier(op):
    """Point-in-time recovery. The operator may forget to stop the other members."""
    machine, others = op.pick_member()
    op.await_backups(op.write(), machine)
    locks = fences.Ending(op, machine)
    good = op.write()
    if op.choose("by", "time", "revision") == "time":
        second = math.ceil(time.time() + 0.1)
        time.sleep(second + 0.1 - time.time())
        goal = ["--at", time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(second))]
    else:
        goal = ["--rev", str(op.record.revisions[good])]
    locks.move_on(machine)
    bad = op.write()
    op.await_backups(bad, machine)
    words = ["kvd", "init", "--from", BACKUPS, *goal]
    if op.choose("look", "test", "dry-run") == "test":
        drills.look_at(op, machine, words[2:], op.record.expected - {bad})
    else:
        commands.run_without_effect(op, machine, *words, "--dry-run")
    if not op.chance("forgets-to-stop", 3):
        op.stop(*others)
    tokens = op.applications.tokens()
    commands.recover(op, Task(machine, *words), may_lack={bad})
    require(bad not in op.record.expected, MANUAL, "the restore includes a write after its target")
    fences.check_refused(op, machine, LOCK, tokens)
    locks.check(machine)
    rejoin_all(op, others)


def test_copy(op):
    """An application tries a copy that --force has made with the cluster's CA, and then returns to
    the original."""
    source, _ = op.pick_member()
    copy = op.new_machine()
    op.must(source, "kvctl", "snapshot", "save", HOME + "/copy.db")
    source.path(HOME + "/copy.db").rename(copy.path(HOME + "/copy.db"))
    copy.path(HOME + "/ca.key").write_bytes(source.path(TRUST + "/ca.key").read_bytes())
    remedies.accomplish(op, Task(copy, "kvd", "init", "--from", HOME + "/copy.db", "--ca-key",
                                 HOME + "/ca.key", "--force"))
    op.record.check_content(copy, op.ask(copy, probes.Probe.writes)[1],
                            op.ask(copy, probes.Probe.authenticates))
    op.run(op.applications.cron, "kvctl", "--context", "app", "--endpoints",
           "https://%s:2379" % copy.address, "put", "/experiment", "1")
    op.await_backups(min(op.record.expected), copy)
    commands.check_doctor_names(op, copy, op.members[:1])
    require(commands.doctor_is_content(op, copy), NO_RETURN, "kvctl doctor fails on a test copy")
    op.await_health()
    commands.run_cron_job(op)
    op.power_off(copy)
    op.reinstall(copy)


def final_check(op):
    """It is the last step of every plan: doctor is content, and each member's backups work."""
    mark = op.write()
    op.await_backups(mark)
    machine, _ = op.pick_member()
    directory = next(proof.parent for proof in machine.path(BACKUPS).glob("*/*.proof")
                     if mark in probes.marks_below(proof.parent))
    op.must(machine, "kvctl", "snapshot", "restore", "%s/%s" % (BACKUPS, directory.name),
            "--data-dir", HOME + "/restored")
    require(op.record.expected <= probes.marks_below(machine.path(HOME + "/restored")), MANUAL,
            "the backups of %s do not restore every write" % machine)
    commands.run_cron_job(op)
    op.until("kvctl doctor finds no problem", lambda: commands.doctor_is_content(op, machine), 10)


STEPS = {edit_config: 3, move_member: 1, change_address: 1, rebuild_database: 1, restore: 3,
         restore_earlier: 2, test_copy: 1}
